//! Window functions over the rows of their partitions.

use super::{Found, Row, Search, Stop};
use sql_plan::expr::{CallContext, Compiled, EvalContext};
use sql_plan::plan::{CallOrder, WindowPlan, compare_keys};
use sql_runtime::window::{PartitionRun, SortedRows, WindowInput};
use sql_types::Result;
use sql_types::types::Datum;

/// The cost of a value that a call reads. An aggregate that cannot drop rows reads its whole frame for each row.
const READ: f64 = 0.1;

/// Rows with their partition and sort keys. Other values are computed when a call needs them, as in PostgreSQL.
struct KeyedRows<'r> {
    rows: &'r [Row],
    /// The positions in `rows`, in the window's order.
    places: &'r [usize],
    /// `width` keys for each row.
    keys: &'r [Datum],
    width: usize,
    reads: &'r [Compiled],
    call: CallContext<'r>,
    values_read: u64,
}

impl SortedRows for KeyedRows<'_> {
    fn value(&mut self, row: usize, read: usize) -> Result<Datum> {
        let place = self.places[row];
        self.values_read += 1;
        match read < self.width {
            true => Ok(self.keys[place * self.width + read].clone()),
            false => self.reads[read].eval(&EvalContext { call: self.call, params: &self.rows[place] }, &[]),
        }
    }
}

impl Search<'_, '_> {
    /// Sorts rows by partition and order, and appends their results.
    pub(super) fn window(&mut self, plan: &WindowPlan, mut rows: Vec<Row>) -> Found<Vec<Row>> {
        let (WindowPlan { work, reads }, width) = (plan, plan.work.keys());
        let ascending = |ty: &sql_types::Oid| CallOrder { ty: *ty, descending: false, nulls_first: false };
        let order: Vec<CallOrder> = work.partition.iter().map(ascending).chain(work.order.clone()).collect();
        let keys = self.all_keys(reads[..width].iter(), &rows)?;
        let compare = |order: &[CallOrder], a: usize, b: usize| {
            compare_keys(order, &keys[a * width..][..order.len()], &keys[b * width..][..order.len()])
        };
        let mut places = Vec::from_iter(0..rows.len());
        places.sort_by(|a, b| compare(&order, *a, *b));

        let (call, cancel, engine) = (self.call, self.cx.cancel, &self.cx.node.engine);
        let mut keyed =
            KeyedRows { rows: &rows, places: &places, keys: &keys, width, reads, call, values_read: 0 };
        let (mut results, mut start, before) = (vec![], 0, self.allocated());
        for partition in places.chunk_by(|a, b| compare(&order[..work.partition.len()], *a, *b).is_eq()) {
            let input = &mut WindowInput { work, rows: &mut keyed, call, cancel, engine };
            let mut run = PartitionRun::new(start..start + partition.len(), input)?;
            while !run.is_done() {
                run.push_next(
                    &mut WindowInput { work, rows: &mut keyed, call, cancel, engine },
                    &mut results,
                )?;
                self.check_growth(before)?;
                if keyed.values_read as f64 * READ > self.budget && self.can_restart {
                    return Err(Stop::TooMany);
                }
            }
            start += partition.len();
        }
        self.spend(keyed.values_read as f64 * READ)?;
        let mut results = results.into_iter();
        let extended = places.into_iter().map(|place| {
            let mut row = std::mem::take(&mut rows[place]);
            row.extend(results.by_ref().take(work.calls.len()));
            row
        });
        Ok(extended.collect())
    }
}
