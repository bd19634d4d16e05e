//! Parses the lines of a long COPY on several threads, in batches. The COPY takes the batches in their order, and does all that
//! depends on it: defaults, checks and keys.
//!
//! A parser stops at the first line that it cannot read. The COPY reads that line again, and so reports the first error.

use super::fields::Fields;
use super::insert::{Read, modify_of};
use super::plan::CopyPlan;
use super::stored::Stored;
use super::text::{Line, Target};
use sql_plan::expr::CallContext;
use sql_plan::plan::{ColumnSource, ModifyAction};
use sql_plan::table::RowEncoder;
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::task::JoinHandle;

/// Input of a batch: about two milliseconds of work.
const BATCH_BYTES: usize = 256 << 10;
/// What a line counts for beside its bytes.
const LINE_OVERHEAD: usize = 32;
/// A parser leaves the rest of a batch to the COPY once its rows take so much: `char(n)` pads short input.
const MAX_PARSED_BYTES: usize = 16 * BATCH_BYTES;

pub(super) struct Parsers {
    recipe: Arc<Recipe>,
    open: Batch,
    running: VecDeque<JoinHandle<(Batch, Parsed)>>,
    /// Of the batches that are running.
    bytes: usize,
}

/// What all parsers need.
struct Recipe {
    plan: Arc<CopyPlan>,
    info: Arc<SessionInfo>,
    stored: Vec<Option<Stored>>,
    /// The table's positions of these columns.
    stored_columns: Vec<usize>,
    /// The other copied columns.
    by_value: Vec<usize>,
    /// If the input alone makes up the stored row: each of `by_value` with its position in the table.
    completion: Option<Vec<(usize, usize)>>,
}

/// Consecutive lines.
#[derive(Default)]
pub(super) struct Batch {
    text: Vec<u8>,
    /// The number and the length of each.
    lines: Vec<(u64, usize)>,
}

/// The rows of the first lines of a batch.
pub(super) struct Parsed {
    recipe: Arc<Recipe>,
    /// Those of `Recipe::by_value`, row after row.
    values: VecDeque<Datum>,
    encoded: Vec<u8>,
    /// Where each row ends in there, and where the next one starts.
    ends: VecDeque<usize>,
    start: usize,
}

impl Parsers {
    pub(super) fn new(plan: &Arc<CopyPlan>, info: &Arc<SessionInfo>, stored: &[Option<Stored>]) -> Parsers {
        let recipe = Recipe {
            plan: plan.clone(),
            info: info.clone(),
            stored: stored.to_vec(),
            stored_columns: stored.iter().flatten().map(|stored| stored.column).collect(),
            by_value: (0..stored.len()).filter(|at| stored[*at].is_none()).collect(),
            completion: completion(plan, stored),
        };
        Parsers { recipe: Arc::new(recipe), open: Batch::default(), running: VecDeque::new(), bytes: 0 }
    }

    pub(super) fn push(&mut self, line: Line<'_>) {
        self.open.text.extend_from_slice(line.bytes);
        self.open.lines.push((line.number, line.bytes.len()));
        if self.open.bytes() >= BATCH_BYTES {
            self.start_batch();
        }
    }

    /// Whether a batch has to be taken before more lines are pushed.
    pub(super) fn are_busy(&self) -> bool {
        self.bytes >= (storage::cpu::load_threads() + 1) * BATCH_BYTES
    }

    /// The oldest lines that have not been taken.
    pub(super) async fn next(&mut self) -> Result<Option<(Batch, Parsed)>> {
        if !self.open.lines.is_empty() {
            self.start_batch();
        }
        let Some(oldest) = self.running.pop_front() else { return Ok(None) };
        let (batch, parsed) = oldest
            .await
            .map_err(|error| SqlError::internal(format!("a parser of COPY ended early: {error}")))?;
        self.bytes -= batch.bytes();
        Ok(Some((batch, parsed)))
    }

    fn start_batch(&mut self) {
        let next =
            Batch { text: Vec::with_capacity(BATCH_BYTES), lines: Vec::with_capacity(self.open.lines.len()) };
        let (batch, recipe) = (std::mem::replace(&mut self.open, next), self.recipe.clone());
        self.bytes += batch.bytes();
        self.running.push_back(tokio::task::spawn_blocking(move || {
            let values =
                VecDeque::with_capacity(batch.bytes().min(batch.lines.len() * recipe.by_value.len()));
            let mut parsed = Parsed {
                recipe,
                values,
                encoded: Vec::with_capacity(2 * BATCH_BYTES),
                ends: VecDeque::new(),
                start: 0,
            };
            // See the module documentation.
            let _ = parsed.fill(&batch);
            (batch, parsed)
        }));
    }
}

/// See `Recipe::completion`. Without stored columns, the row may be generated in part, or a partition's.
fn completion(plan: &CopyPlan, stored: &[Option<Stored>]) -> Option<Vec<(usize, usize)>> {
    let modify = modify_of(plan).ok().filter(|_| stored.iter().any(Option::is_some))?;
    let ModifyAction::Insert { columns, .. } = &modify.action else { return None };
    let (mut row, mut completion) = (modify.codec.encoder().ok()?, vec![]);
    for (column, source) in columns.iter().filter(|(column, _)| row.column(*column).is_some()) {
        let ColumnSource::Input(at) = source else { return None };
        completion.extend(stored[*at].is_none().then_some((*at, *column)));
    }
    Some(completion)
}

impl Batch {
    pub(super) fn iter(&self) -> impl Iterator<Item = Line<'_>> + Send {
        let mut start = 0;
        self.lines.iter().map(move |&(number, length)| {
            start += length;
            Line { bytes: &self.text[start - length..start], number }
        })
    }

    fn bytes(&self) -> usize {
        self.text.len() + LINE_OVERHEAD * self.lines.len()
    }
}

impl Parsed {
    fn fill(&mut self, batch: &Batch) -> Result<()> {
        let Recipe { plan, info, stored, stored_columns, by_value, completion } = &*self.recipe;
        let call = CallContext::new(info, &plan.plan.catalog);
        let (io, mut row) = (call.io(), modify_of(plan)?.codec.encoder()?);
        let (mut fields, mut input, mut texts) = (Fields::default(), vec![Datum::Null; stored.len()], 0);
        for line in batch.iter() {
            let read =
                line.read(&mut fields, plan, &io, &mut Target { input: &mut input, stored, row: &mut row })?;
            texts += input
                .iter()
                .map(|value| if let Datum::Text(text) = value { text.len() } else { 0 })
                .sum::<usize>();
            if read != Read::Stored || self.encoded.len() + texts > MAX_PARSED_BYTES {
                break;
            }
            completion.iter().flatten().for_each(|(at, column)| row.set(*column, &input[*at]));
            if !stored_columns.is_empty() {
                row.finish(&mut self.encoded)?;
            }
            self.values.extend(by_value.iter().map(|at| std::mem::replace(&mut input[*at], Datum::Null)));
            self.ends.push_back(self.encoded.len());
        }
        Ok(())
    }

    /// Does for the next line what `Line::read` would. `None`: it was not parsed.
    pub(super) fn take_row(
        &mut self,
        input: &mut [Datum],
        row: &mut RowEncoder<'_>,
    ) -> Result<Option<Read<'_>>> {
        let Some(end) = self.ends.pop_front() else { return Ok(None) };
        let Recipe { plan, stored_columns, by_value, completion, .. } = &*self.recipe;
        for at in by_value {
            input[*at] = self.values.pop_front().expect("each row has its values");
        }
        let encoded = &self.encoded[std::mem::replace(&mut self.start, end)..end];
        if completion.is_some() {
            return Ok(Some(Read::Encoded(encoded)));
        }
        if !stored_columns.is_empty() {
            row.copy(&modify_of(plan)?.codec, (&[], encoded), stored_columns)?;
        }
        Ok(Some(Read::Stored))
    }
}
