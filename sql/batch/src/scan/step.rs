//! One predicate of a scan over one batch.
//!
//! It sees only the rows that those before it have let through, unless it cannot fail and costs less than gathering them.
//! So the operands of an AND are steps of their own: DataFusion's AND would gather every column for the second one.

use super::packed::{Coded, unpack};
use super::scan_filter::{Fetch, batch, gathered, gatherer};
use super::zone;
use crate::key::is_key;
use crate::scalar::is_volatile;
use crate::slice::Slicer;
use crate::vector::oid_of;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanBufferBuilder, NullArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{FilterPredicate, concat};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal, NotExpr,
};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr, split_conjunction};
use parking_lot::Mutex;
use sql_runtime::resources::error::from_df;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use storage::segment::Chunk;

type Expr = Arc<dyn PhysicalExpr>;

/// With fewer rows left than this part, every predicate gets them gathered.
const FEW_PART: usize = 16;
/// So many values are compared faster than looked up.
const SHORT_LIST: usize = 4;
/// An optional filter that removes less than this part of a batch is skipped for this many batches.
const WORTH_PART: usize = 4;
const SKIPPED_BATCHES: u8 = 15;

pub(super) struct Step {
    predicate: Expr,
    /// By the predicate's numbers of columns: the decoded column, where it reads one.
    inputs: Vec<Option<usize>>,
    schema: SchemaRef,
    /// Of a dynamic filter, by operand of its AND.
    probations: Mutex<Vec<Probation>>,
    /// A volatile predicate has none, since it must not see a row twice.
    slicer: Option<Mutex<Slicer>>,
}

impl Step {
    /// The predicate's columns are those of `schema`, and lie at `decoded` among the scan's.
    pub(super) fn all_of(predicate: &Expr, schema: &Schema, decoded: &[usize]) -> Vec<Step> {
        let step =
            |part: &Expr| Step::new(as_comparisons(part).unwrap_or_else(|| part.clone()), schema, decoded);
        split_conjunction(predicate).into_iter().map(step).collect()
    }

    fn new(predicate: Expr, schema: &Schema, decoded: &[usize]) -> Step {
        let read: Vec<usize> = collect_columns(&predicate).iter().map(Column::index).collect();
        let width = read.iter().max().map_or(0, |last| last + 1);
        let field = |at: usize| match read.contains(&at) {
            true => schema.field(at).clone(),
            false => Field::new(schema.field(at).name(), DataType::Null, true),
        };
        Step {
            inputs: (0..width).map(|at| read.contains(&at).then(|| decoded[at])).collect(),
            schema: Arc::new(Schema::new((0..width).map(field).collect::<Vec<_>>())),
            probations: Mutex::default(),
            slicer: (!is_volatile(&predicate)).then(|| Mutex::new(Slicer::new(false))),
            predicate,
        }
    }

    pub(super) fn is_volatile(&self) -> bool {
        self.slicer.is_none()
    }

    /// Whether no row of a segment can pass. `chunk` describes the decoded column of that number.
    pub(super) fn excludes<'c>(&self, rows: usize, chunk: &dyn Fn(usize) -> Option<&'c Chunk>) -> bool {
        !zone::may_pass(&self.predicate, rows, &|at| chunk((*self.inputs.get(at)?)?))
    }

    /// Takes rows out of `chosen` for which the predicate is not true: all of them, unless it is a dynamic filter.
    pub(super) fn narrow(&self, chosen: &mut Chosen, fetch: Fetch<'_>) -> Result<()> {
        let Some(now) = zone::current(&self.predicate) else {
            return self.apply_predicate(&self.predicate, chosen, fetch);
        };
        if zone::truth(&now) == Some(true) {
            return Ok(());
        }
        let (parts, mut probations) = (split_conjunction(&now), self.probations.lock());
        probations.resize_with(parts.len(), Probation::default);
        parts.into_iter().zip(probations.iter_mut()).try_for_each(|(part, probation)| {
            probation.apply(chosen, |chosen| self.apply_predicate(part, chosen, fetch))
        })
    }

    fn apply_predicate(&self, predicate: &Expr, chosen: &mut Chosen, fetch: Fetch<'_>) -> Result<()> {
        let (all, left) = (chosen.rows.len(), chosen.count);
        *chosen = Chosen::new(if let Some(truths) = self.truths_by_code(predicate, left, fetch)? {
            &truths & &chosen.rows
        } else if left == all || left >= all / FEW_PART && is_harmless(predicate) {
            &self.truths(predicate, all, None, fetch)? & &chosen.rows
        } else {
            let gather = gatherer(&chosen.rows, self.inputs.iter().flatten().count());
            scattered(&self.truths(predicate, left, Some(&gather), fetch)?, &chosen.rows)
        });
        Ok(())
    }

    /// For all rows, from the distinct values of the only column. `None`: it is not coded, they are more than the rows that are
    /// `left`, or the predicate fails for one of them, which may be that of no such row.
    fn truths_by_code(
        &self,
        predicate: &Expr,
        left: usize,
        fetch: Fetch<'_>,
    ) -> Result<Option<BooleanBuffer>> {
        let mut inputs = self.inputs.iter().flatten();
        let (Some(input), None) = (inputs.next(), inputs.next()) else { return Ok(None) };
        let column = fetch(*input)?;
        let coded = column.as_any().downcast_ref::<Coded>();
        let Some(coded) = coded.filter(|coded| coded.values().len() < left && is_built_in(predicate)) else {
            return Ok(None);
        };
        let values = coded.values();
        let Ok(truths) = self.truths(predicate, values.len(), None, &mut |_| Ok(values.clone())) else {
            return Ok(None);
        };
        let mut by_code = [false; 1 << u8::BITS];
        truths.set_indices().for_each(|code| by_code[code] = true);
        let codes = coded.keys().values();
        Ok(Some(BooleanBuffer::collect_bool(codes.len(), |row| by_code[usize::from(codes[row])])))
    }

    fn evaluate(&self, predicate: &Expr, batch: RecordBatch) -> DfResult<ArrayRef> {
        let evaluate = |rows: &RecordBatch| predicate.evaluate(rows)?.into_array(rows.num_rows());
        let Some(slicer) = &self.slicer else { return evaluate(&batch) };
        let (mut results, mut rest) = slicer.lock().first(&batch, evaluate)?;
        while let Some(batch) = rest {
            let (more, left) = slicer.lock().first(&batch, evaluate)?;
            (results, rest) = (concat(&[&*results, &*more])?, left);
        }
        Ok(results)
    }

    fn truths(
        &self,
        predicate: &Expr,
        rows: usize,
        gather: Option<&FilterPredicate>,
        fetch: Fetch<'_>,
    ) -> Result<BooleanBuffer> {
        let unread: ArrayRef = Arc::new(NullArray::new(rows));
        let columns = self.inputs.iter().zip(self.schema.fields()).map(|(input, field)| match input {
            Some(at) => unpack(gathered(fetch(*at)?, gather)?, field.data_type()),
            None => Ok(unread.clone()),
        });
        let batch = batch(&self.schema, columns.collect::<Result<_>>()?, rows)?;
        let results = self.evaluate(predicate, batch).map_err(from_df)?;
        let results = results.as_boolean_opt();
        let results = results.ok_or_else(|| SqlError::internal("a scan predicate is not boolean"))?;
        Ok(results.nulls().map_or_else(|| results.values().clone(), |known| results.values() & known.inner()))
    }
}

/// The rows of a batch that are still in.
pub(super) struct Chosen {
    pub(super) rows: BooleanBuffer,
    pub(super) count: usize,
}

impl Chosen {
    pub(super) fn new(rows: BooleanBuffer) -> Chosen {
        Chosen { count: rows.count_set_bits(), rows }
    }
}

/// Whether a filter that an operator above does not depend on is worth its time.
#[derive(Default)]
pub(super) struct Probation {
    /// The batches for which it is still skipped.
    skips: u8,
    /// The part of the rows that it has let through last time.
    pub(super) passing: f64,
}

impl Probation {
    pub(super) fn apply(
        &mut self,
        chosen: &mut Chosen,
        filter: impl FnOnce(&mut Chosen) -> Result<()>,
    ) -> Result<()> {
        let before = chosen.count;
        if self.skips > 0 || before == 0 {
            self.skips = self.skips.saturating_sub(1);
            return Ok(());
        }
        filter(chosen)?;
        self.passing = chosen.count as f64 / before as f64;
        if before - chosen.count < before / WORTH_PART {
            self.skips = SKIPPED_BATCHES;
        }
        Ok(())
    }
}

/// A column in a short list of constants, as equalities.
fn as_comparisons(predicate: &Expr) -> Option<Expr> {
    let list = predicate.downcast_ref::<InListExpr>().filter(|list| {
        let is_plain = list.expr().is::<Column>() && list.list().iter().all(|item| item.is::<Literal>());
        is_plain && !list.negated() && list.list().len() <= SHORT_LIST
    })?;
    let binary = |left: Expr, op, right: Expr| Arc::new(BinaryExpr::new(left, op, right)) as Expr;
    let equalities = list.list().iter().map(|item| binary(list.expr().clone(), Operator::Eq, item.clone()));
    equalities.reduce(|left, right| binary(left, Operator::Or, right))
}

/// Puts one bit for each chosen row into that row's place.
fn scattered(truths: &BooleanBuffer, chosen: &BooleanBuffer) -> BooleanBuffer {
    let mut all = BooleanBufferBuilder::new(chosen.len());
    // Long runs of chosen rows: a few rows of a segment are deleted.
    if chosen.len() - truths.len() < chosen.len() / FEW_PART {
        let mut taken = 0;
        for (from, to) in chosen.set_slices() {
            all.append_n(from - all.len(), false);
            all.append_buffer(&truths.slice(taken, to - from));
            taken += to - from;
        }
        all.append_n(chosen.len() - all.len(), false);
    } else {
        all.append_n(chosen.len(), false);
        let bytes = all.as_slice_mut();
        chosen
            .set_indices()
            .zip(truths)
            .for_each(|(row, is_true)| bytes[row / 8] |= u8::from(is_true) << (row % 8));
    }
    all.finish()
}

/// Comparisons of columns and constants, and what is made of them.
fn is_harmless(expr: &Expr) -> bool {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    let own = match expr.downcast_ref::<BinaryExpr>() {
        Some(binary) => matches!(binary.op(), And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq),
        None => {
            expr.is::<Column>()
                || expr.is::<Literal>()
                || expr.is::<NotExpr>()
                || expr.is::<IsNullExpr>()
                || expr.is::<IsNotNullExpr>()
        }
    };
    own && expr.children().into_iter().all(is_harmless)
}

/// Whether it calls only vectorized functions, so that no user's code sees its values.
fn is_built_in(expr: &Expr) -> bool {
    expr.downcast_ref::<ScalarFunctionExpr>().is_none_or(|call| is_key(expr) || oid_of(call.fun()).is_some())
        && expr.children().into_iter().all(is_built_in)
}
