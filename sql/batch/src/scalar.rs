//! A compiled expression as a function of DataFusion: the whole tree runs a row at a time over the
//! columns that it reads, so that every path gives the same values and errors.

use super::column::{ColumnReader, ValueBuilder, arrow_type, scalar_of};
use super::dictionary::map_distinct;
use super::env::QueryEnv;
use super::slice::check_column;
use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use sql_catalog::ir::{ColumnRef, Expr};
use sql_plan::expr::{Compiled, compile};
use sql_runtime::resources::error::to_df;
use sql_runtime::resources::{bytes_of, cancellable};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// One expression tree. Slots of the compiled form are the positions of its arguments.
#[derive(Debug)]
struct RowExpression {
    /// Names it apart from every other expression of the process.
    id: u64,
    name: String,
    compiled: Compiled,
    source: RowSource,
    env: Arc<QueryEnv>,
    signature: Signature,
    /// Cached results for values of the only argument that were seen before.
    memo: Mutex<Memo>,
}

/// Values of one integer-like argument and what the expression returns for them: days, keys and codes repeat, and a result
/// costs more than looking it up.
#[derive(Debug, Default)]
struct Memo {
    /// The parameters it holds for; an Apply changes them.
    params: Option<Arc<[Datum]>>,
    results: FxHashMap<i64, Datum>,
}

/// The maximum number of results that an expression caches.
const MEMO: usize = 10_000;
/// A larger result is not cached.
const MEMO_VALUE_BYTES: usize = 256;

/// A number that no other function of a plan has.
pub(super) fn next_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// An expression, and the columns that are its first arguments.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RowSource {
    pub(super) expr: Expr,
    pub(super) columns: Vec<ColumnRef>,
    /// The types of all arguments.
    pub(super) args: Vec<Oid>,
    /// Gives a new value for every row, even without arguments.
    pub(super) volatile: bool,
}

/// What a function of a plan was compiled from, if it is one of these.
pub(super) fn source_of(function: &ScalarUDF) -> Option<&RowSource> {
    function.inner().downcast_ref::<RowExpression>().map(|own| &own.source)
}

pub(super) fn row_function(source: RowSource, env: &Arc<QueryEnv>) -> Result<ScalarUDF> {
    let RowSource { expr, columns, args, volatile } = &source;
    let compiled = compile(expr, &|column| columns.iter().position(|c| *c == column))?;
    let id = next_id();
    // An expression without columns must not be computed while planning: its error may never be due.
    let volatility = if *volatile || args.is_empty() { Volatility::Volatile } else { Volatility::Immutable };
    let signature = match args.len() {
        0 => Signature::nullary(volatility),
        n => Signature::any(n, volatility),
    };
    Ok(ScalarUDF::new_from_impl(RowExpression {
        id,
        name: format!("expr{id}"),
        compiled,
        source,
        env: env.clone(),
        signature,
        memo: Mutex::default(),
    }))
}

/// Whether an expression gives something new, or does something, each time it runs.
pub(super) fn is_volatile(expr: &Arc<dyn PhysicalExpr>) -> bool {
    let found = expr.exists(|part| {
        let call = part.downcast_ref::<ScalarFunctionExpr>();
        Ok(call.and_then(|call| source_of(call.fun())).is_some_and(|source| source.volatile))
    });
    found.unwrap_or(true)
}

impl PartialEq for RowExpression {
    fn eq(&self, other: &RowExpression) -> bool {
        self.id == other.id
    }
}

impl Eq for RowExpression {}

impl Hash for RowExpression {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
    }
}

impl RowExpression {
    fn rows(&self, arrays: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let readers = arrays
            .iter()
            .zip(&self.source.args)
            .map(|(array, ty)| ColumnReader::new(array, *ty))
            .collect::<Result<Vec<_>>>()?;
        let params = self.env.params();
        let eval = self.env.eval(&params);
        let mut row = vec![Datum::Null; readers.len()];
        let mut builder = ValueBuilder::new(self.source.expr.ty.oid, rows);
        if let ([reader], false) = (&readers[..], self.source.volatile)
            && let Some(mut memo) = self.memo.try_lock()
            && reader.integer(0).is_some()
        {
            memo.hold_for(&params);
            for at in 0..rows {
                self.env.cancel.check()?;
                check_column(at, builder.bytes())?;
                let result = memo.result(reader, at, |value| self.compiled.eval(&eval, &[value]))?;
                builder.push(&result)?;
            }
            return builder.finish();
        }
        for at in 0..rows {
            self.env.cancel.check()?;
            check_column(at, builder.bytes())?;
            for (slot, reader) in row.iter_mut().zip(&readers) {
                *slot = reader.get(at)?;
            }
            builder.push(&self.compiled.eval(&eval, &row)?)?;
        }
        builder.finish()
    }
}

impl Memo {
    fn hold_for(&mut self, params: &Arc<[Datum]>) {
        if !self.params.as_ref().is_some_and(|held| Arc::ptr_eq(held, params)) {
            self.results.clear();
            self.params = Some(params.clone());
        }
    }

    fn result(
        &mut self,
        reader: &ColumnReader<'_>,
        row: usize,
        compute: impl Fn(Datum) -> Result<Datum>,
    ) -> Result<Datum> {
        let value = reader.get(row)?;
        let Some(key) = reader.integer(row).filter(|_| !value.is_null()) else { return compute(value) };
        if let Some(result) = self.results.get(&key) {
            return Ok(result.clone());
        }
        let result = compute(value)?;
        if self.results.len() < MEMO && bytes_of(&result) <= MEMO_VALUE_BYTES {
            self.results.insert(key, result.clone());
        }
        Ok(result)
    }
}

impl ScalarUDFImpl for RowExpression {
    fn name(&self) -> &str {
        cancellable::checkpoint();
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        cancellable::check()?;
        Ok(arrow_type(self.source.expr.ty.oid))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let once = !self.source.volatile && args.args.iter().all(|a| matches!(a, ColumnarValue::Scalar(_)));
        let rows = if once { 1 } else { args.number_rows };
        let arrays = args.args.iter().map(|a| a.to_array(rows)).collect::<DfResult<Vec<_>>>()?;
        let array = match &arrays[..] {
            [only] if !self.source.volatile => {
                map_distinct(only, |values| self.rows(std::slice::from_ref(values), values.len()))
            }
            _ => self.rows(&arrays, rows),
        };
        let array = array.map_err(to_df)?;
        Ok(match once {
            true => ColumnarValue::Scalar(scalar_of(&array).map_err(to_df)?),
            false => ColumnarValue::Array(array),
        })
    }
}
