//! Functions over whole columns, for those that analytical queries call most.
//!
//! The scalar kernels (`functions`) define what a function returns. A vectorized implementation gives the same result for every
//! row, which the tests compare, or none: a batch with a row that fails, or with arguments that it is not made for, goes to the
//! scalar kernel, so errors have one home. A function is found by PostgreSQL's internal name, so one line serves every
//! signature. What has no line runs a row at a time (`scalar`).
//!
//! - `input`: arguments, and the loops over them.
//! - The implementations by type: `integer`, `float`, `numeric`, `datetime`, `text`, `pattern`, `json`, `distance`.

mod datetime;
mod distance;
mod float;
mod input;
mod integer;
mod json;
mod numeric;
mod pattern;
#[cfg(test)]
mod tests;
mod text;

pub(super) use input::widened;

use super::column::{ColumnReader, ValueBuilder, arrow_type};
use super::env::QueryEnv;
use super::slice::check_column;
use datafusion::arrow::array::{ArrayRef, new_null_array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::scalar::ScalarValue;
use input::{Arg, Input};
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_functions::{self, ScalarFn};
use sql_runtime::resources::cancellable;
use sql_runtime::resources::error::to_df;
use sql_types::registry::{ProcRow, Registry};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock};

/// Computes a strict function. `None`: this batch is for the scalar kernel.
type VectorFn = fn(&Input<'_>) -> Option<ArrayRef>;

type Line = (&'static str, VectorFn);

/// Whether a row can end in an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    Never,
    Possible,
}

const TABLES: &[(Failure, &[Line])] = &[
    (Failure::Never, integer::SAFE),
    (Failure::Possible, integer::FALLIBLE),
    (Failure::Never, float::SAFE),
    (Failure::Possible, float::FALLIBLE),
    (Failure::Never, numeric::SAFE),
    (Failure::Possible, numeric::FALLIBLE),
    (Failure::Never, datetime::SAFE),
    (Failure::Possible, datetime::FALLIBLE),
    (Failure::Never, text::SAFE),
    (Failure::Possible, text::FALLIBLE),
    (Failure::Never, pattern::SAFE),
    (Failure::Possible, pattern::FALLIBLE),
    (Failure::Never, json::SAFE),
    (Failure::Possible, json::FALLIBLE),
    (Failure::Possible, distance::FALLIBLE),
];

/// The vectorized implementation of a function, if there is one.
pub(super) fn find(function: Oid) -> Option<&'static Vector> {
    static VECTORS: LazyLock<FxHashMap<Oid, Vector>> = LazyLock::new(|| {
        let lines = TABLES
            .iter()
            .flat_map(|(failure, table)| table.iter().map(move |(name, run)| (*name, (*failure, *run))));
        let found = sql_functions::by_oid(lines).filter_map(|(oid, (failure, run))| {
            let row = Registry::get().proc(oid).filter(|row| row.strict)?;
            Some((oid, Vector { row, failure, run, scalar: sql_functions::scalar(oid)? }))
        });
        found.collect()
    });
    VECTORS.get(&function)
}

/// The operator that a function of a plan computes, for EXPLAIN.
pub(super) fn operator_of(function: &ScalarUDF) -> Option<&'static str> {
    let function = oid_of(function)?;
    Registry::get().operators().iter().find(|o| o.function == function).map(|o| o.name)
}

/// What a function of a plan is the vectorized implementation of.
pub(super) fn oid_of(function: &ScalarUDF) -> Option<Oid> {
    function.inner().downcast_ref::<VectorCall>().map(|call| call.vector.row.oid)
}

pub(super) struct Vector {
    row: &'static ProcRow,
    pub(super) failure: Failure,
    run: VectorFn,
    scalar: ScalarFn,
}

impl Vector {
    /// Whether the implementation accepts columns of these types.
    pub(super) fn fits(&self, args: impl Iterator<Item = Oid>, returns: Oid) -> bool {
        args.map(arrow_type).eq(self.row.args.iter().copied().map(arrow_type))
            && arrow_type(returns) == arrow_type(self.row.ret)
    }

    /// Whether this collation of an argument changes the result. Vectorized patterns know only the letters of the database,
    /// and vectorized searches compare bytes.
    pub(super) fn depends_on(&self, collation: Oid, catalog: &CatalogSnapshot) -> bool {
        let own = catalog.locale().collation().ctype;
        catalog.collation(collation).is_some_and(|it| match self.row.src {
            "textpos" | "replace_text" | "split_part" => !it.deterministic,
            _ => it.ctype != own && sql_functions::regexp::takes_pattern(self.row),
        })
    }

    /// The function in a plan of DataFusion.
    pub(super) fn function(&'static self, env: &Arc<QueryEnv>) -> ScalarUDF {
        let signature = Signature::variadic_any(Volatility::Immutable);
        ScalarUDF::new_from_impl(VectorCall { vector: self, env: env.clone(), signature })
    }
}

struct VectorCall {
    vector: &'static Vector,
    env: Arc<QueryEnv>,
    signature: Signature,
}

impl VectorCall {
    fn columns(&self, args: &[Arg], rows: usize) -> Result<ArrayRef> {
        // A join may make batch after batch without asking a scan for more.
        self.env.cancel.check()?;
        if rows == 0 || args.iter().any(|arg| arg.array.null_count() == arg.array.len()) {
            return Ok(new_null_array(&arrow_type(self.vector.row.ret), rows));
        }
        let zone = &self.env.eval(&[]).call.fmt.time_zone;
        let letters = self.env.catalog.locale().collation().ctype;
        match (self.vector.run)(&Input::new(args, rows, (zone, letters), &self.env.cancel)) {
            Some(array) => Ok(array),
            None => self.rows(args, rows),
        }
    }

    fn rows(&self, args: &[Arg], rows: usize) -> Result<ArrayRef> {
        let Vector { row: proc, scalar, .. } = self.vector;
        let readers = args.iter().zip(&proc.args).map(|(arg, ty)| ColumnReader::new(&arg.array, *ty));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let call = self.env.eval(&[]).call;
        let cx = call.kernel(&proc.args, proc.ret);
        let mut values = vec![Datum::Null; args.len()];
        let mut builder = ValueBuilder::new(proc.ret, rows);
        for row in 0..rows {
            self.env.cancel.check()?;
            check_column(row, builder.bytes())?;
            for ((value, reader), arg) in values.iter_mut().zip(&readers).zip(args) {
                *value = reader.get(arg.row(row))?;
            }
            match values.iter().any(Datum::is_null) {
                true => builder.push(&Datum::Null)?,
                false => builder.push(&scalar(&cx, &values)?)?,
            }
        }
        builder.finish()
    }
}

impl std::fmt::Debug for VectorCall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.vector.row.src)
    }
}

impl PartialEq for VectorCall {
    fn eq(&self, other: &VectorCall) -> bool {
        self.vector.row.oid == other.vector.row.oid
    }
}

impl Eq for VectorCall {}

impl Hash for VectorCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.vector.row.oid.hash(state);
    }
}

impl ScalarUDFImpl for VectorCall {
    /// Overloads share the SQL name; that of the source tells them apart.
    fn name(&self) -> &str {
        cancellable::checkpoint();
        self.vector.row.src
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        // One rule of DataFusion merges a whole chain of projections, and asks this of each call after each merge.
        cancellable::check()?;
        Ok(arrow_type(self.vector.row.ret))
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
        let array = self.columns(&columns, rows).map_err(to_df)?;
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&array, 0)?),
            false => ColumnarValue::Array(array),
        })
    }
}
