//! A scan's predicates over one batch, `step` by step. A column is fetched when somebody needs it, and the rows that pass are
//! gathered once, of the columns that go out. The keys of joins come first, as they cost least.

use super::ScanPlan;
use super::cut::Morsel;
use super::input::Part;
use super::key_set::KeySet;
use super::packed::unpack;
use super::step::{Chosen, Probation, Step};
use super::top_k::{Best, Wanted};
use crate::leaf::schema_of;
use datafusion::arrow::array::{ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{FilterBuilder, FilterPredicate};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use parking_lot::Mutex;
use sql_runtime::resources::error::from_df;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use storage::segment::Chunk;

/// Gives the batch's decoded column of that number. It may be `packed`.
pub(super) type Fetch<'f> = &'f mut dyn FnMut(usize) -> Result<ArrayRef>;

/// Rows that have passed. Their columns stay `packed` until an operator asks for them, so that it finds them in the CPU's cache.
pub(super) struct Passed {
    columns: Vec<ArrayRef>,
    pub(super) rows: usize,
}

impl Passed {
    pub(super) fn into_batch(self, schema: &SchemaRef) -> Result<RecordBatch> {
        let columns = self
            .columns
            .into_iter()
            .zip(schema.fields())
            .map(|(column, field)| unpack(column, field.data_type()));
        batch(schema, columns.collect::<Result<_>>()?, self.rows)
    }
}

struct KeyFilter {
    keys: Arc<KeySet>,
    /// Among the decoded columns.
    column: usize,
    probation: Probation,
}

pub(super) struct ScanFilter {
    /// The most selective one is first.
    key_filters: Mutex<Vec<KeyFilter>>,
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
        let (steps, output) = (own.chain(dynamic).collect(), plan.output.clone());
        ScanFilter { key_filters: Mutex::default(), steps, output, schema, wanted, best }
    }

    /// Adds the keys that joins want in the columns that go out. A volatile predicate has to see the other rows too.
    pub(super) fn with_keys(mut self, sets: &[(usize, Arc<KeySet>)]) -> ScanFilter {
        let filters =
            sets.iter().filter(|_| !self.steps.iter().any(Step::is_volatile)).map(|(output, keys)| {
                KeyFilter {
                    keys: keys.clone(),
                    column: self.output[*output],
                    probation: Probation::default(),
                }
            });
        self.key_filters = Mutex::new(filters.collect());
        self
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
    pub(super) fn sift_all(&self, columns: &[ArrayRef], rows: usize) -> Result<Option<Passed>> {
        self.sift(BooleanBuffer::new_set(rows), &mut |at| Ok(columns[at].clone()))
    }

    /// Those of the `chosen` rows that pass; `None`: there is none.
    pub(super) fn sift(&self, chosen: BooleanBuffer, fetch: Fetch<'_>) -> Result<Option<Passed>> {
        let mut chosen = Chosen::new(chosen);
        self.narrow_to_keys(&mut chosen, fetch)?;
        for step in &self.steps {
            if chosen.count > 0 {
                step.narrow(&mut chosen, fetch)?;
            }
        }
        let Chosen { rows, count: count @ 1.. } = chosen else { return Ok(None) };
        let gather =
            (count < rows.len() && !self.output.is_empty()).then(|| gatherer(&rows, self.output.len()));
        let columns = self.output.iter().map(|at| gathered(fetch(*at)?, gather.as_ref()));
        let passed = Passed { columns: columns.collect::<Result<_>>()?, rows: count };
        let Wanted::Extremes(top_k_keys) = &self.wanted else { return Ok(Some(passed)) };
        let batch = passed.into_batch(&self.schema)?;
        self.best.note(top_k_keys, &batch);
        Ok(Some(Passed { columns: batch.into_parts().1, rows: count }))
    }

    fn narrow_to_keys(&self, chosen: &mut Chosen, fetch: Fetch<'_>) -> Result<()> {
        let mut filters = self.key_filters.lock();
        for KeyFilter { keys, column, probation } in filters.iter_mut() {
            probation.apply(chosen, |chosen| {
                if let Some(rows) = keys.among(&fetch(*column)?, &chosen.rows) {
                    *chosen = Chosen::new(rows);
                }
                Ok(())
            })?;
        }
        filters.sort_by(|a, b| a.probation.passing.total_cmp(&b.probation.passing));
        Ok(())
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
