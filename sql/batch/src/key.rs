//! Columns that compare as PostgreSQL compares: bytes in order, equal exactly for equal values.
//!
//! Where Arrow's own order is PostgreSQL's, the column itself is the key. Floats and numerics have keys of their own
//! (`number`). For the rest the key is the store's key encoding (see `table::nested` and `storage::key`).

mod number;

use super::column::ColumnReader;
use super::dictionary::map_distinct;
use super::env::QueryEnv;
use datafusion::arrow::array::{ArrayRef, AsArray, BinaryViewBuilder};
use datafusion::arrow::datatypes::{DataType, Float32Type, Float64Type, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use number::{float_key, numeric_keys, numeric_text};
use sql_catalog::catalog::DatabaseLocale;
use sql_functions::fold_citext;
use sql_plan::plan::order::{KeyClass, key_class};
use sql_plan::table::push_value;
use sql_runtime::resources::error::to_df;
use sql_types::types::{Datum, TypeRef, input};
use sql_types::{Oid, Result, SqlError};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The expression to compare `expr` by.
pub(super) fn key_expr(expr: Expr, ty: Oid, env: &Arc<QueryEnv>) -> Result<Expr> {
    Ok(match key_class(ty, &env.catalog)? {
        KeyClass::Native => expr,
        KeyClass::Encoded => key_function(ty, env).call(vec![expr]),
    })
}

pub(super) fn key_function(ty: Oid, env: &QueryEnv) -> ScalarUDF {
    let (locale, signature) = (env.catalog.locale().clone(), Signature::any(1, Volatility::Immutable));
    ScalarUDF::new_from_impl(KeyFunction { ty, locale, signature })
}

/// The type whose keys a function computes, if it is such a function.
pub(super) fn key_type(function: &ScalarUDF) -> Option<Oid> {
    function.inner().downcast_ref::<KeyFunction>().map(|key| key.ty)
}

/// Returns a `numeric` or `char(n)` that has this key. `None`: it is a special number, or one with many digits.
pub(super) fn value_of_key(key: &[u8], ty: Oid) -> Option<Datum> {
    match ty {
        Oid::NUMERIC => input(TypeRef::of(ty), &numeric_text(key)?, &Default::default()).ok(),
        _ => Some(Datum::text(std::str::from_utf8(key.strip_suffix(&[0])?).ok()?)),
    }
}

/// Whether it is the key of its only child.
pub(super) fn is_key(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.downcast_ref::<ScalarFunctionExpr>().is_some_and(|call| key_type(call.fun()).is_some())
}

/// The key of a column, as a function of DataFusion.
#[derive(Debug)]
struct KeyFunction {
    ty: Oid,
    /// It says which letters `citext` has.
    locale: DatabaseLocale,
    signature: Signature,
}

impl KeyFunction {
    fn keys(&self, array: &ArrayRef) -> Result<ArrayRef> {
        if let Some(floats) = array.as_primitive_opt::<Float64Type>() {
            return Ok(Arc::new(floats.unary::<_, Int64Type>(float_key)));
        }
        if let Some(floats) = array.as_primitive_opt::<Float32Type>() {
            return Ok(Arc::new(floats.unary::<_, Int64Type>(|value| float_key(value.into()))));
        }
        if self.ty == Oid::NUMERIC {
            return numeric_keys(array);
        }
        map_distinct(array, |values| self.encoded(values))
    }

    fn encoded(&self, array: &ArrayRef) -> Result<ArrayRef> {
        let reader = ColumnReader::new(array, self.ty)?;
        let mut builder = BinaryViewBuilder::with_capacity(array.len());
        let (mut key, mut bytes, ctype) = (vec![], 0, self.locale.collation().ctype);
        for row in 0..array.len() {
            super::slice::check_column(row, bytes)?;
            match reader.get(row)? {
                Datum::Null => builder.append_null(),
                value => {
                    key.clear();
                    push_value(&*fold_citext(self.ty, &value, || ctype)?, self.ty, &mut key)?;
                    builder.append_value(&key);
                    bytes += key.len();
                }
            }
        }
        Ok(Arc::new(builder.finish()))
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
        Ok(if matches!(self.ty, Oid::FLOAT4 | Oid::FLOAT8) { DataType::Int64 } else { DataType::BinaryView })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let [array] = &arrays[..] else { return Err(to_df(SqlError::internal("key of several columns"))) };
        self.keys(array).map(ColumnarValue::Array).map_err(to_df)
    }
}
