//! Functions over whole columns, for those that analytical queries call most.
//!
//! The scalar kernels (`kernels`) define what a function answers; a form here gives the same answer for
//! every row, which the tests compare. A function is found by PostgreSQL's internal name, so one line
//! serves every signature. What has no line runs a row at a time (`scalar`).

mod datetime;
mod float;
mod numeric;
#[cfg(test)]
mod tests;
mod text;

use super::column::arrow_type;
use crate::registry::Registry;
use crate::resources::error::to_df;
use crate::{Oid, Result};
use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::scalar::ScalarValue;
use rustc_hash::FxHashMap;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

/// Computes a strict function for `rows` rows.
type VectorFn = fn(args: &[Arg], rows: usize) -> Result<ArrayRef>;

/// An argument: a column, or an array of one value that stands for all rows.
pub(super) struct Arg {
    pub(super) array: ArrayRef,
    pub(super) constant: bool,
}

impl Arg {
    fn row(&self, row: usize) -> usize {
        if self.constant { 0 } else { row }
    }
}

/// Rows for which an argument is null, as the result's nulls.
fn nulls_of(args: &[Arg], rows: usize) -> Option<NullBuffer> {
    let of = |arg: &Arg| match (arg.constant, arg.array.logical_nulls()) {
        (_, None) => None,
        (false, nulls) => nulls,
        (true, Some(nulls)) => nulls.is_null(0).then(|| NullBuffer::new_null(rows)),
    };
    args.iter().map(of).reduce(|a, b| NullBuffer::union(a.as_ref(), b.as_ref())).flatten()
}

/// Whether a row can end in an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    Never,
    Possible,
}

type Line = (&'static str, VectorFn);

/// The form of a function for columns, if there is one.
pub(super) fn find(function: Oid) -> Option<&'static Vector> {
    static VECTORS: OnceLock<FxHashMap<Oid, Vector>> = OnceLock::new();
    let vectors = VECTORS.get_or_init(|| {
        let lines: FxHashMap<&str, VectorFn> = [numeric::TABLE, float::TABLE, datetime::TABLE, text::TABLE]
            .into_iter()
            .flatten()
            .copied()
            .collect();
        let found = Registry::get().procs().iter().filter_map(|row| {
            let run = *lines.get(row.src)?;
            Some((row.oid, Vector { function: row.oid, name: row.src, returns: row.ret, run }))
        });
        found.collect()
    });
    vectors.get(&function)
}

/// The cast of an integer type to numeric.
pub(super) fn integer_to_numeric(ty: Oid) -> Option<ScalarUDF> {
    let casts = Registry::get().procs_named("numeric");
    let cast = casts.iter().find(|row| *row.args == [ty])?;
    find(cast.oid).map(Vector::function)
}

/// The operator that a function of a plan computes, for EXPLAIN.
pub(super) fn operator_of(function: &ScalarUDF) -> Option<&'static str> {
    let call = function.inner().downcast_ref::<VectorCall>()?;
    Registry::get().operators().iter().find(|o| o.function == call.vector.function).map(|o| o.name)
}

pub(super) struct Vector {
    function: Oid,
    name: &'static str,
    returns: Oid,
    run: VectorFn,
}

impl Vector {
    /// Arithmetic may overflow, comparisons never fail.
    pub(super) fn failure(&self) -> Failure {
        match self.name {
            "numeric_mul" | "numeric_add" | "numeric_sub" => Failure::Possible,
            name if float::ARITHMETIC.contains(&name) => Failure::Possible,
            _ => Failure::Never,
        }
    }

    /// Whether the form is for that many arguments.
    pub(super) fn takes(&self, args: usize) -> bool {
        Registry::get().proc(self.function).is_some_and(|row| row.args.len() == args)
    }

    /// The function in a plan of DataFusion.
    pub(super) fn function(&'static self) -> ScalarUDF {
        ScalarUDF::new_from_impl(VectorCall {
            vector: self,
            signature: Signature::variadic_any(Volatility::Immutable),
        })
    }
}

struct VectorCall {
    vector: &'static Vector,
    signature: Signature,
}

impl std::fmt::Debug for VectorCall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.vector.name)
    }
}

impl PartialEq for VectorCall {
    fn eq(&self, other: &VectorCall) -> bool {
        self.vector.function == other.vector.function
    }
}

impl Eq for VectorCall {}

impl Hash for VectorCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.vector.function.hash(state);
    }
}

impl ScalarUDFImpl for VectorCall {
    fn name(&self) -> &str {
        self.vector.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(arrow_type(self.vector.returns))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let constant = args.args.iter().all(|a| matches!(a, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let mut columns = vec![];
        for arg in args.args {
            columns.push(match arg {
                ColumnarValue::Array(array) => Arg { array, constant: false },
                ColumnarValue::Scalar(value) => Arg { array: value.to_array()?, constant: true },
            });
        }
        let array = (self.vector.run)(&columns, rows).map_err(to_df)?;
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&array, 0)?),
            false => ColumnarValue::Array(array),
        })
    }
}
