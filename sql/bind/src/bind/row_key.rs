//! Rows that are compared or sorted as one value. Under a linguistic collation their texts are replaced by collation keys, as
//! texts on their own are (`locale`).

use super::Binder;
use super::coerce::place;
use super::collation::output_type;
use super::locale::indeterminate;
use crate::catalog::CatalogSnapshot;
use crate::ir::{CastKind, Expr, ExprKind};
use crate::types::TypeRef;
use crate::{Oid, Result, SqlError};

/// The type `record`. If a field is sorted by collation, the type has a collation too, so code that cannot see the fields knows that
/// byte order is wrong. It is the default one only if all texts in the record have that.
pub(super) fn record_of(catalog: &CatalogSnapshot, fields: impl IntoIterator<Item = TypeRef>) -> TypeRef {
    let (mut is_sorted, mut other) = (catalog.sort_collation(Oid::DEFAULT_COLLATION).is_some(), None);
    for field in fields {
        let sorted = catalog.key_collation(field).is_some();
        is_sorted |= sorted;
        other = catalog
            .inexact_collation(field)
            .and_then(|it| catalog.other_collation(it))
            .or(other)
            .or(catalog.other_collation(field.collation).filter(|_| sorted || field.oid != Oid::NAME));
    }
    let collation = if is_sorted { other.unwrap_or(Oid::DEFAULT_COLLATION) } else { Oid::NONE };
    TypeRef { collation, ..TypeRef::of(Oid::RECORD) }
}

impl Binder<'_> {
    pub(super) fn is_row(&self, value: &Expr) -> bool {
        value.ty.oid == Oid::RECORD || self.catalog.is_row_type(value.ty.oid)
    }

    /// The comparison keys of rows.
    pub(super) fn row_keys(&self, rows: Vec<Expr>) -> Result<Vec<Expr>> {
        let is_sorted = |row: &Expr| self.locale_collation_in(row.ty).is_some();
        if rows.iter().any(is_sorted)
            && rows.iter().all(|row| self.has_only_default_collation(row.ty))
            && !rows.iter().all(|row| self.fields_of(row).is_some())
        {
            return rows.into_iter().map(|row| self.nested_key(row)).collect();
        }
        let collations = rows.iter().map(|row| self.row_collations(row)).collect::<Result<Vec<_>>>()?;
        if collations.windows(2).any(|pair| pair[0] != pair[1]) {
            return Err(indeterminate("string comparison"));
        }
        let keys = rows.into_iter().zip(collations);
        Ok(keys
            .map(
                |(row, collations)| {
                    if collations.is_empty() { row } else { row.row_collation_key(collations) }
                },
            )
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
                Some(_) if !self.has_collation_key(field) && !self.has_only_default_collation(field) => {
                    return Err(self.no_order(field, row));
                }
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
        let own = match (ty.oid, ty.collation) {
            (Oid::JSONB | Oid::JSONB_ARRAY | Oid::RECORD | Oid::RECORD_ARRAY, Oid::NONE) => {
                Oid::DEFAULT_COLLATION
            }
            (_, collation) => collation,
        };
        self.catalog
            .key_collation(TypeRef { collation: own, ..ty })
            .or_else(|| if self.is_user_defined(ty.oid) { in_row() } else { None })
    }

    /// Whether all texts in values of a type, other than names, have the default collation.
    fn has_only_default_collation(&self, ty: TypeRef) -> bool {
        let fields = self.row_columns(self.element_of(ty.oid).unwrap_or(ty.oid));
        let is_name = ty.oid == Oid::NAME && ty.collation == Oid::C_COLLATION;
        (is_name || matches!(ty.collation, Oid::NONE | Oid::DEFAULT_COLLATION))
            && fields.into_iter().flatten().all(|(_, field)| self.has_only_default_collation(field))
    }

    /// The key of a value with texts anywhere inside. Their collations are not known at run time, so all must be the default.
    pub(super) fn nested_key(&self, value: Expr) -> Result<Expr> {
        if !self.has_only_default_collation(value.ty) {
            return Err(self.no_order(value.ty, &value));
        }
        Ok(value.row_collation_key(vec![]))
    }

    /// 0A000 for values that are sorted by their bytes only.
    pub(super) fn no_order(&self, ty: TypeRef, value: &Expr) -> SqlError {
        let label = self.type_label(ty.oid);
        place(SqlError::not_built(format!("an order of {label} by collation")), value.at)
    }
}
