//! A scan's predicates over one batch, `step` by step. A column is fetched when somebody needs it, and the rows that pass are
//! gathered once, of the columns that go out.

use super::ScanPlan;
use super::cut::Morsel;
use super::input::Part;
use super::step::{Chosen, Step};
use super::top_k::{Best, Wanted};
use crate::leaf::schema_of;
use crate::resources::error::from_df;
use crate::{Result, SqlError};
use datafusion::arrow::array::{ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{FilterBuilder, FilterPredicate};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use std::sync::Arc;
use storage::segment::Chunk;

/// Gives the batch's decoded column of that number.
pub(super) type Fetch<'f> = &'f mut dyn FnMut(usize) -> Result<ArrayRef>;

pub(super) struct ScanFilter {
    steps: Vec<Step>,
    output: Vec<usize>,
    schema: SchemaRef,
    wanted: Wanted,
    best: Arc<Best>,
}

impl ScanFilter {
    /// `schema` is that of the rows that go out.
    pub(super) fn new(plan: &ScanPlan, schema: SchemaRef, wanted: Wanted, best: Arc<Best>) -> ScanFilter {
        let (decoded, all) = (schema_of(&plan.columns), (0..plan.columns.len()).collect::<Vec<_>>());
        let own = plan.filters.iter().flat_map(|predicate| Step::all_of(predicate, &decoded, &all));
        let dynamic =
            plan.dynamic_filters.iter().flat_map(|predicate| Step::all_of(predicate, &schema, &plan.output));
        ScanFilter { steps: own.chain(dynamic).collect(), output: plan.output.clone(), schema, wanted, best }
    }

    /// Whether a sort above keeps its first rows only.
    pub(super) fn has_first_rows(&self) -> bool {
        matches!(self.wanted, Wanted::First(_))
    }

    /// Puts those first that may rule others out.
    pub(super) fn order(&self, morsels: &mut Vec<Morsel>, part: &Part) {
        self.wanted.order(morsels, part, &self.output);
    }

    /// Whether no row of a segment can pass, or is needed. `chunk` describes the decoded column of that number.
    pub(super) fn excludes<'c>(&self, rows: usize, chunk: &dyn Fn(usize) -> Option<&'c Chunk>) -> bool {
        let is_beaten = |top_k_keys| self.best.excludes(top_k_keys, rows, &|at| chunk(self.output[at]));
        matches!(&self.wanted, Wanted::Extremes(top_k_keys) if is_beaten(top_k_keys))
            || self.steps.iter().any(|step| step.excludes(rows, chunk))
    }

    /// The rows of whole columns that pass.
    pub(super) fn sift_all(&self, columns: &[ArrayRef], rows: usize) -> Result<Option<RecordBatch>> {
        self.sift(BooleanBuffer::new_set(rows), &mut |at| Ok(columns[at].clone()))
    }

    /// Those of the `chosen` rows that pass; `None`: there is none.
    pub(super) fn sift(&self, chosen: BooleanBuffer, fetch: Fetch<'_>) -> Result<Option<RecordBatch>> {
        let mut chosen = Chosen::new(chosen);
        for step in &self.steps {
            if chosen.count > 0 {
                step.narrow(&mut chosen, fetch)?;
            }
        }
        let Chosen { rows, count: count @ 1.. } = chosen else { return Ok(None) };
        let gather =
            (count < rows.len() && !self.output.is_empty()).then(|| gatherer(&rows, self.output.len()));
        let columns = self.output.iter().map(|at| gathered(fetch(*at)?, gather.as_ref()));
        let passed = batch(&self.schema, columns.collect::<Result<_>>()?, count)?;
        if let Wanted::Extremes(top_k_keys) = &self.wanted {
            self.best.note(top_k_keys, &passed);
        }
        Ok(Some(passed))
    }
}

pub(super) fn gatherer(chosen: &BooleanBuffer, columns: usize) -> FilterPredicate {
    let builder = FilterBuilder::new(&BooleanArray::new(chosen.clone(), None));
    if columns > 1 { builder.optimize().build() } else { builder.build() }
}

pub(super) fn gathered(column: ArrayRef, gather: Option<&FilterPredicate>) -> Result<ArrayRef> {
    match gather {
        Some(gather) => gather.filter(&column).map_err(of_arrow),
        None => Ok(column),
    }
}

pub(super) fn batch(schema: &SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options).map_err(of_arrow)
}

pub(super) fn of_arrow(error: ArrowError) -> SqlError {
    from_df(error.into())
}
