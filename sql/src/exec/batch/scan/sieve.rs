//! A scan's conditions over one batch. A column is fetched when somebody needs it, and the rows that pass are gathered
//! once, of the columns that go out.
//!
//! A condition sees only the rows that those before it have let through, unless it cannot fail and costs less than
//! gathering them.

use super::ScanPlan;
use super::zone;
use crate::exec::batch::leaf::schema_of;
use crate::resources::error::from_df;
use crate::{Result, SqlError};
use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, BooleanBufferBuilder, NullArray, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{FilterBuilder, FilterPredicate};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, IsNotNullExpr, IsNullExpr, Literal, NotExpr,
};
use datafusion::physical_expr::utils::collect_columns;
use std::sync::Arc;
use storage::segment::Chunk;

/// With fewer rows left than this part, every condition gets them gathered.
const FEW_PART: usize = 16;

/// Gives the batch's decoded column of that number.
pub(super) type Fetch<'f> = &'f mut dyn FnMut(usize) -> Result<ArrayRef>;

pub(super) struct Sieve {
    steps: Vec<Step>,
    output: Vec<usize>,
    schema: SchemaRef,
}

/// One condition.
struct Step {
    condition: Arc<dyn PhysicalExpr>,
    /// By the condition's numbers of columns: the decoded column, where it reads one.
    inputs: Vec<Option<usize>>,
    schema: SchemaRef,
    is_harmless: bool,
}

impl Sieve {
    /// `schema` is that of the rows that go out.
    pub(super) fn new(plan: &ScanPlan, schema: SchemaRef) -> Sieve {
        let (decoded, all) = (schema_of(&plan.columns), (0..plan.columns.len()).collect::<Vec<_>>());
        let own = plan.filters.iter().map(|condition| Step::new(condition, &decoded, &all));
        let dynamic =
            plan.dynamic_filters.iter().map(|condition| Step::new(condition, &schema, &plan.output));
        Sieve { steps: own.chain(dynamic).collect(), output: plan.output.clone(), schema }
    }

    /// Whether no row of a segment can pass. `chunk` describes the decoded column of that number.
    pub(super) fn excludes<'c>(&self, rows: usize, chunk: &dyn Fn(usize) -> Option<&'c Chunk>) -> bool {
        self.steps.iter().any(|step| {
            let input = |at: usize| chunk((*step.inputs.get(at)?)?);
            !zone::may_pass(&step.condition, rows, &input)
        })
    }

    /// The rows of whole columns that pass.
    pub(super) fn sift_all(&self, columns: &[ArrayRef], rows: usize) -> Result<Option<RecordBatch>> {
        self.sift(BooleanBuffer::new_set(rows), &mut |at| Ok(columns[at].clone()))
    }

    /// Those of the `chosen` rows that pass; `None`: there is none.
    pub(super) fn sift(&self, mut chosen: BooleanBuffer, fetch: Fetch<'_>) -> Result<Option<RecordBatch>> {
        let mut left = chosen.count_set_bits();
        for step in &self.steps {
            if left > 0 && !zone::is_open(&step.condition) {
                chosen = step.narrow(&chosen, left, fetch)?;
                left = chosen.count_set_bits();
            }
        }
        if left == 0 {
            return Ok(None);
        }
        let gather =
            (left < chosen.len() && !self.output.is_empty()).then(|| gatherer(&chosen, self.output.len()));
        let columns = self.output.iter().map(|at| gathered(fetch(*at)?, gather.as_ref()));
        batch(&self.schema, columns.collect::<Result<_>>()?, left).map(Some)
    }
}

impl Step {
    fn new(condition: &Arc<dyn PhysicalExpr>, schema: &Schema, decoded: &[usize]) -> Step {
        let read: Vec<usize> = collect_columns(condition).iter().map(Column::index).collect();
        let width = read.iter().max().map_or(0, |last| last + 1);
        let field = |at: usize| match read.contains(&at) {
            true => schema.field(at).clone(),
            false => Field::new(schema.field(at).name(), DataType::Null, true),
        };
        Step {
            inputs: (0..width).map(|at| read.contains(&at).then(|| decoded[at])).collect(),
            schema: Arc::new(Schema::new((0..width).map(field).collect::<Vec<_>>())),
            is_harmless: is_harmless(condition),
            condition: condition.clone(),
        }
    }

    /// `left` rows are `chosen`; answers those of them for which the condition is true.
    fn narrow(&self, chosen: &BooleanBuffer, left: usize, fetch: Fetch<'_>) -> Result<BooleanBuffer> {
        let all = chosen.len();
        if left == all || self.is_harmless && left >= all / FEW_PART {
            return Ok(&self.truths(all, None, fetch)? & chosen);
        }
        let gather = gatherer(chosen, self.inputs.iter().flatten().count());
        let truths = self.truths(left, Some(&gather), fetch)?;
        Ok(scattered(&truths, chosen))
    }

    fn truths(
        &self,
        rows: usize,
        gather: Option<&FilterPredicate>,
        fetch: Fetch<'_>,
    ) -> Result<BooleanBuffer> {
        let unread: ArrayRef = Arc::new(NullArray::new(rows));
        let columns = self.inputs.iter().map(|input| match input {
            Some(at) => gathered(fetch(*at)?, gather),
            None => Ok(unread.clone()),
        });
        let batch = batch(&self.schema, columns.collect::<Result<_>>()?, rows)?;
        let answers =
            self.condition.evaluate(&batch).and_then(|answers| answers.into_array(rows)).map_err(from_df)?;
        let answers = answers.as_boolean_opt();
        let answers = answers.ok_or_else(|| SqlError::internal("condition of a scan that is no boolean"))?;
        Ok(answers.nulls().map_or_else(|| answers.values().clone(), |known| answers.values() & known.inner()))
    }
}

/// Puts one bit for each chosen row into that row's place.
fn scattered(truths: &BooleanBuffer, chosen: &BooleanBuffer) -> BooleanBuffer {
    let mut all = BooleanBufferBuilder::new(chosen.len());
    // Long runs of chosen rows: a few rows of a segment have changed.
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
        chosen.set_indices().zip(truths).for_each(|(row, is_true)| all.set_bit(row, is_true));
    }
    all.finish()
}

/// Comparisons of columns and constants, and what is made of them.
fn is_harmless(expr: &Arc<dyn PhysicalExpr>) -> bool {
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

fn gatherer(chosen: &BooleanBuffer, columns: usize) -> FilterPredicate {
    let builder = FilterBuilder::new(&BooleanArray::new(chosen.clone(), None));
    if columns > 1 { builder.optimize().build() } else { builder.build() }
}

fn gathered(column: ArrayRef, gather: Option<&FilterPredicate>) -> Result<ArrayRef> {
    match gather {
        Some(gather) => gather.filter(&column).map_err(of_arrow),
        None => Ok(column),
    }
}

fn batch(schema: &SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options).map_err(of_arrow)
}

pub(super) fn of_arrow(error: ArrowError) -> SqlError {
    from_df(error.into())
}
