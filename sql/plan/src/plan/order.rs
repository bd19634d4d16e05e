//! The order and the equality of rows, the same for both executors.

use sql_catalog::catalog::keys::element_of;
use sql_catalog::catalog::{CatalogSnapshot, key_kind};
use sql_functions::fold_citext;
use sql_types::registry::Registry;
use sql_types::types::scalar::is_oid_like;
use sql_types::types::{Datum, TypeRef, format_type};
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::table::push_item;

pub use crate::expr::{CallOrder, compare_keys};

/// How values of a type are compared inside a running query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyClass {
    /// Arrow's order of the column is PostgreSQL's.
    Native,
    /// Through `push_value`.
    Encoded,
}

/// Whether values of a type have an order.
pub(crate) fn is_sortable(ty: Oid, catalog: &CatalogSnapshot) -> bool {
    key_class(ty, catalog).is_ok()
}

/// Fails for a type that has no order, or none yet.
pub fn key_class(ty: Oid, catalog: &CatalogSnapshot) -> Result<KeyClass> {
    match ty {
        Oid::BOOL
        | Oid::INT2
        | Oid::INT4
        | Oid::INT8
        | Oid::DATE
        | Oid::TIME
        | Oid::TIMESTAMP
        | Oid::TIMESTAMPTZ
        | Oid::TEXT
        | Oid::VARCHAR
        | Oid::NAME
        | Oid::UNKNOWN
        | Oid::BYTEA
        | Oid::UUID => return Ok(KeyClass::Native),
        Oid::RECORD | Oid::RECORD_ARRAY | Oid::ACLITEM | Oid::PG_NODE_TREE => return Ok(KeyClass::Encoded),
        Oid::JSON | Oid::XML => {
            return Err(SqlError::new(
                SqlState::UNDEFINED_FUNCTION,
                format!("could not identify an ordering operator for type {}", format_type(ty, -1)),
            ));
        }
        _ => {}
    }
    if is_oid_like(ty) {
        return Ok(KeyClass::Native);
    }
    let encoded = match element_of(ty, catalog) {
        Some(element) => key_class(catalog.base_type(TypeRef::of(element)).oid, catalog).is_ok(),
        None => {
            let nested = ty == Oid::JSONB || Registry::get().range(ty).is_some();
            nested || key_kind(ty).is_some() || is_enum(ty, catalog) || catalog.is_row_type(ty)
        }
    };
    if !encoded {
        return Err(SqlError::not_built(format!(
            "grouping or sorting values of type {}",
            format_type(ty, -1)
        )));
    }
    Ok(KeyClass::Encoded)
}

/// As `key_class`, for equality alone: values of one `char(n)` are padded alike, so equal ones have equal
/// bytes, though their order is not that of the bytes. A `"char"` above 127 is held as its escape, `\200`.
pub fn group_class(ty: TypeRef, catalog: &CatalogSnapshot) -> Result<KeyClass> {
    match ty.oid {
        Oid::BPCHAR if ty.typmod > 0 => Ok(KeyClass::Native),
        Oid::CHAR => Ok(KeyClass::Native),
        oid => key_class(oid, catalog),
    }
}

fn is_enum(ty: Oid, catalog: &CatalogSnapshot) -> bool {
    catalog.type_by_oid(ty).is_some_and(|ty| ty.enum_labels().is_some())
}

/// Appends the key by which GROUP BY, DISTINCT and set operations compare several values. Nulls are equal.
pub fn group_key(values: &[(Oid, &Datum)], catalog: &CatalogSnapshot, out: &mut Vec<u8>) -> Result<()> {
    let ctype = || catalog.locale().collation().ctype;
    values.iter().try_for_each(|(ty, value)| push_item(&*fold_citext(*ty, value, ctype)?, *ty, out))
}

/// As `group_key`, for sort keys and the operands of comparisons, where the binder has put collation keys in place of `citext`.
pub fn row_key(values: &[(Oid, &Datum)], out: &mut Vec<u8>) -> Result<()> {
    values.iter().try_for_each(|(ty, value)| push_item(value, *ty, out))
}

/// Appends the key of a value in a hash join, the same for equal values of types that are compared without a cast.
pub fn hash_key(value: &Datum, ty: Oid, out: &mut Vec<u8>) -> Result<()> {
    match (value, ty) {
        (Datum::Int2(value), _) => push_item(&Datum::Int8(i64::from(*value)), Oid::INT8, out),
        (Datum::Int4(value), _) => push_item(&Datum::Int8(i64::from(*value)), Oid::INT8, out),
        (_, Oid::VARCHAR | Oid::NAME) => push_item(value, Oid::TEXT, out),
        _ => push_item(value, ty, out),
    }
}
