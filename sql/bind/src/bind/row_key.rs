//! Rows that are compared or sorted as one value. Under a linguistic collation their texts are replaced by collation keys, as
//! texts on their own are (`locale`).

use super::Binder;
use super::coerce::place;
use super::collation::output_type;
use super::locale::indeterminate;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::types::record::{NESTED_END, NESTED_START};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::borrow::Cow;

/// The type `record`. If a field is sorted by collation, the type has a collation too, so code that cannot see the fields knows that
/// byte order is wrong. It is the default one only if all texts in the record have that.
pub(super) fn record_of(catalog: &CatalogSnapshot, fields: impl IntoIterator<Item = TypeRef>) -> TypeRef {
    let (mut is_sorted, mut other) = (catalog.sort_collation(Oid::DEFAULT_COLLATION).is_some(), None);
    for field in fields {
        let field = match catalog.field_types(field.oid) {
            Some(nested) => record_of(catalog, nested),
            None => catalog.with_element_collation(field),
        };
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
        // No field is compared with a null, whose type may be a bare `record`.
        if rows.len() > 1 && rows.iter().any(|row| matches!(row.kind, ExprKind::Const(Datum::Null))) {
            return Ok(rows);
        }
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

    /// The comparison keys of a row, and of the rows in an array that it is compared with.
    pub(super) fn row_and_element_keys(&self, row: Expr, rows: Expr) -> Result<[Expr; 2]> {
        let collations = self.row_collations(&row)?;
        let is_known = rows.ty.oid != Oid::RECORD_ARRAY || matches!(rows.kind, ExprKind::Array { .. });
        if is_known && self.row_collations(&rows)? != collations {
            return Err(indeterminate("string comparison"));
        }
        if collations.is_empty() {
            return Ok([row, rows]);
        }
        Ok([row.row_collation_key(collations.clone()), rows.row_collation_keys(collations)])
    }

    /// The collations that `row_collation_key` needs for a row or an array of rows; empty when no field has a linguistic one.
    fn row_collations(&self, row: &Expr) -> Result<Vec<Oid>> {
        let of_type = |ty: TypeRef| Expr::constant(Datum::Null, ty).with_at(row.at);
        let fields: Cow<'_, [Expr]> = match &row.kind {
            ExprKind::Row(fields) if row.ty.oid == Oid::RECORD => Cow::Borrowed(&fields[..]),
            ExprKind::Cast { kind: CastKind::Relabel, arg, .. } if row.ty.oid == Oid::RECORD => {
                return self.row_collations(arg);
            }
            ExprKind::Array { items, .. } if row.ty.oid == Oid::RECORD_ARRAY => {
                let first = items.iter().find(|item| !matches!(item.kind, ExprKind::Const(Datum::Null)));
                return first.map_or(Ok(vec![]), |first| self.row_collations(first));
            }
            _ => match self.catalog.field_types(row.ty.oid) {
                Some(types) => types.into_iter().map(of_type).collect(),
                None => {
                    self.fields_of(row).into_iter().flatten().map(|(_, field)| of_type(field.ty)).collect()
                }
            },
        };
        if fields.is_empty() && row.ty.collation != Oid::NONE {
            return Err(self.no_order(row.ty, row));
        }
        let mut collations = Vec::with_capacity(fields.len());
        for field in fields.iter() {
            collations.extend(self.field_collations(field, output_type(field))?);
        }
        if collations.iter().all(|collation| *collation == Oid::NONE) {
            collations.clear();
        }
        Ok(collations)
    }

    /// The entry of one field among those collations. An array has the same entry as its elements.
    pub(super) fn field_collations(&self, field: &Expr, ty: TypeRef) -> Result<Vec<Oid>> {
        Ok(match self.locale_collation_in(ty) {
            Some(_) if !self.has_collation_key(ty) && !self.has_only_default_collation(ty) => {
                [vec![NESTED_START], self.row_collations(field)?, vec![NESTED_END]].concat()
            }
            collation => vec![collation.unwrap_or(Oid::NONE)],
        })
    }

    /// A linguistic collation that texts in values of a type have.
    pub(super) fn locale_collation_in(&self, ty: TypeRef) -> Option<Oid> {
        let ty = self.catalog.with_element_collation(ty);
        let in_row = || {
            self.catalog.field_types(ty.oid)?.into_iter().find_map(|field| self.locale_collation_in(field))
        };
        let own = match (ty.oid, ty.collation) {
            (Oid::JSONB | Oid::JSONB_ARRAY | Oid::RECORD | Oid::RECORD_ARRAY, Oid::NONE) => {
                Oid::DEFAULT_COLLATION
            }
            (_, collation) => collation,
        };
        self.catalog.key_collation(TypeRef { collation: own, ..ty }).or_else(in_row)
    }

    /// Whether all texts in values of a type, other than names, have the default collation.
    fn has_only_default_collation(&self, ty: TypeRef) -> bool {
        let (ty, fields) = (self.catalog.with_element_collation(ty), self.catalog.field_types(ty.oid));
        let is_name = ty.oid == Oid::NAME && ty.collation == Oid::C_COLLATION;
        (is_name || matches!(ty.collation, Oid::NONE | Oid::DEFAULT_COLLATION))
            && fields.into_iter().flatten().all(|field| self.has_only_default_collation(field))
    }

    /// The key of a value with texts anywhere inside. Unless it is an array of named rows, all must have the default collation.
    pub(super) fn nested_key(&self, value: Expr) -> Result<Expr> {
        if self.has_only_default_collation(value.ty) {
            return Ok(value.row_collation_key(vec![]));
        }
        self.keys_of_rows(value)
    }

    /// The keys of the elements of an array of named rows.
    pub(super) fn keys_of_rows(&self, rows: Expr) -> Result<Expr> {
        let collations = self.row_collations(&rows)?;
        if collations.is_empty() || self.is_row(&rows) {
            return Err(self.no_order(rows.ty, &rows));
        }
        Ok(rows.row_collation_keys(collations))
    }

    /// 0A000 for values that are sorted by their bytes only.
    pub(super) fn no_order(&self, ty: TypeRef, value: &Expr) -> SqlError {
        let label = self.type_label(ty.oid);
        place(SqlError::not_built(format!("an order of {label} by collation")), value.at)
    }
}
