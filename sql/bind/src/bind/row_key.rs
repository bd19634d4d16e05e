//! Rows that are compared or sorted as one value. Under a linguistic collation their texts are replaced by collation keys, as
//! texts on their own are (`locale`).

use super::Binder;
use super::coerce::place;
use super::collation::output_type;
use super::locale::{indeterminate, locale_collation};
use crate::ir::{CastKind, Expr, ExprKind, ROW_COLLATION_KEY};
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result, SqlError};

/// The type `record`. Its collation is the first linguistic one among the fields, if any, so code that cannot see the fields
/// knows that byte order is wrong.
pub(super) fn record_of(fields: impl IntoIterator<Item = TypeRef>) -> TypeRef {
    let collation = fields.into_iter().find_map(|field| locale_collation(field.collation));
    TypeRef { collation: collation.unwrap_or(Oid::NONE), ..TypeRef::of(Oid::RECORD) }
}

impl Binder<'_> {
    pub(super) fn is_row(&self, value: &Expr) -> bool {
        value.ty.oid == Oid::RECORD || self.catalog.is_row_type(value.ty.oid)
    }

    /// The comparison keys of rows.
    pub(super) fn row_keys(&self, rows: Vec<Expr>) -> Result<Vec<Expr>> {
        let collations = rows.iter().map(|row| self.row_collations(row)).collect::<Result<Vec<_>>>()?;
        if collations.windows(2).any(|pair| pair[0] != pair[1]) {
            return Err(indeterminate("string comparison"));
        }
        let keys = rows.into_iter().zip(collations);
        Ok(keys
            .map(|(row, collations)| if collations.is_empty() { row } else { row_key(row, collations) })
            .collect())
    }

    /// The linguistic collation of each field, `Oid::NONE` for fields without; empty when no field has one.
    fn row_collations(&self, row: &Expr) -> Result<Vec<Oid>> {
        let fields: Vec<TypeRef> = match &row.kind {
            ExprKind::Row(fields) => fields.iter().map(output_type).collect(),
            ExprKind::Cast { kind: CastKind::Relabel, arg, .. } if row.ty.oid == Oid::RECORD => {
                return self.row_collations(arg);
            }
            _ => self.fields_of(row).into_iter().flatten().map(|(_, field)| field.ty).collect(),
        };
        if fields.is_empty() && row.ty.collation != Oid::NONE {
            return Err(self.no_order(row.ty, row));
        }
        let mut collations = Vec::with_capacity(fields.len());
        for field in fields {
            collations.push(match self.locale_collation_in(field) {
                Some(_) if !self.has_collation_key(field) => return Err(self.no_order(field, row)),
                collation => collation.unwrap_or(Oid::NONE),
            });
        }
        if collations.iter().all(|collation| *collation == Oid::NONE) {
            collations.clear();
        }
        Ok(collations)
    }

    /// A linguistic collation that texts in values of a type have.
    pub(super) fn locale_collation_in(&self, ty: TypeRef) -> Option<Oid> {
        let in_row = || {
            let fields = self.row_columns(self.element_of(ty.oid).unwrap_or(ty.oid))?;
            fields.into_iter().find_map(|(_, field)| self.locale_collation_in(field))
        };
        locale_collation(ty.collation).or_else(|| if self.is_user_defined(ty.oid) { in_row() } else { None })
    }

    /// 0A000 for values that are sorted by their bytes only.
    pub(super) fn no_order(&self, ty: TypeRef, value: &Expr) -> SqlError {
        let label = self.type_label(ty.oid);
        place(SqlError::not_built(format!("an order of {label} by collation")), value.at)
    }
}

fn row_key(row: Expr, collations: Vec<Oid>) -> Expr {
    let at = row.at;
    let collations = Datum::array(Oid::REGCOLLATION, collations.into_iter().map(Datum::Oid).collect());
    let args = vec![row, Expr::constant(collations, TypeRef::of(Oid::REGCOLLATION_ARRAY))];
    let kind = ExprKind::Call { function: ROW_COLLATION_KEY, operator: Oid::NONE, args };
    Expr::new(kind, TypeRef::of(Oid::RECORD)).with_at(at)
}
