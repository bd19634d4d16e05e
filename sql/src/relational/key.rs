//! Columns that compare as PostgreSQL compares: bytes in order, equal exactly for equal values.
//!
//! Where Arrow's own order is PostgreSQL's, the column itself is the key. For the rest the key is the
//! store's key form (see `table::nested` and `storage::key`).

use super::column::{ColumnReader, arrow_type};
use super::env::QueryEnv;
use super::error::to_df;
use crate::catalog::CatalogSnapshot;
use crate::registry::Registry;
use crate::table::{key_kind, push_item, push_value};
use crate::types::{Datum, TypeRef, format_type};
use crate::{Oid, Result, SqlError, SqlState};
use datafusion::arrow::array::BinaryViewBuilder;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// How values of a type are compared inside a running query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyClass {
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
pub(super) fn key_class(ty: Oid, catalog: &CatalogSnapshot) -> Result<KeyClass> {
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
        | Oid::CHAR
        | Oid::UNKNOWN
        | Oid::BYTEA
        | Oid::UUID => return Ok(KeyClass::Native),
        Oid::RECORD | Oid::ACLITEM | Oid::PG_NODE_TREE => return Ok(KeyClass::Encoded),
        Oid::JSON | Oid::XML => {
            return Err(SqlError::new(
                SqlState::UNDEFINED_FUNCTION,
                format!("could not identify an ordering operator for type {}", format_type(ty, -1)),
            ));
        }
        _ => {}
    }
    if arrow_type(ty) == DataType::UInt32 {
        return Ok(KeyClass::Native);
    }
    let encoded = match element_of(ty, catalog) {
        Some(element) => key_class(element, catalog).is_ok(),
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
/// bytes, though their order is not that of the bytes.
pub(super) fn group_class(ty: TypeRef, catalog: &CatalogSnapshot) -> Result<KeyClass> {
    match ty.oid {
        Oid::BPCHAR if ty.typmod > 0 => Ok(KeyClass::Native),
        oid => key_class(oid, catalog),
    }
}

fn element_of(ty: Oid, catalog: &CatalogSnapshot) -> Option<Oid> {
    let Some(row) = Registry::get().type_by_oid(ty) else { return catalog.user_array_element(ty) };
    (row.elem != Oid::NONE && row.category == 'A').then_some(row.elem)
}

fn is_enum(ty: Oid, catalog: &CatalogSnapshot) -> bool {
    catalog.type_by_oid(ty).is_some_and(|ty| ty.enum_labels().is_some())
}

/// A key over several values, nulls equal: for DISTINCT, hash tables and set operations.
pub(crate) fn row_key(values: &[(Oid, &Datum)], out: &mut Vec<u8>) -> Result<()> {
    values.iter().try_for_each(|(ty, value)| push_item(value, *ty, out))
}

/// The expression to compare `expr` by.
pub(super) fn key_expr(expr: Expr, ty: Oid, env: &Arc<QueryEnv>) -> Result<Expr> {
    Ok(match key_class(ty, &env.catalog)? {
        KeyClass::Native => expr,
        KeyClass::Encoded => ScalarUDF::new_from_impl(KeyFunction::new(ty)).call(vec![expr]),
    })
}

/// The key of a column, as a function of DataFusion.
#[derive(Debug)]
struct KeyFunction {
    ty: Oid,
    signature: Signature,
}

impl KeyFunction {
    fn new(ty: Oid) -> KeyFunction {
        KeyFunction { ty, signature: Signature::any(1, Volatility::Immutable) }
    }
}

impl PartialEq for KeyFunction {
    fn eq(&self, other: &KeyFunction) -> bool {
        self.ty == other.ty
    }
}

impl Eq for KeyFunction {}

impl Hash for KeyFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.ty.hash(state);
    }
}

impl ScalarUDFImpl for KeyFunction {
    fn name(&self) -> &str {
        "key"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::BinaryView)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let [array] = &arrays[..] else { return Err(to_df(SqlError::internal("key of several columns"))) };
        let reader = ColumnReader::new(array, self.ty).map_err(to_df)?;
        let mut builder = BinaryViewBuilder::with_capacity(array.len());
        let mut key = vec![];
        for row in 0..array.len() {
            match reader.get(row).map_err(to_df)? {
                Datum::Null => builder.append_null(),
                value => {
                    key.clear();
                    push_value(&value, self.ty, &mut key).map_err(to_df)?;
                    builder.append_value(&key);
                }
            }
        }
        Ok(ColumnarValue::Array(Arc::new(builder.finish())))
    }
}
