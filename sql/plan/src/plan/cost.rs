//! What an access path to a table's rows costs, and the cheapest of several.
//!
//! A plan holds for all values of its parameters and outlives statistics. So it has the access that its predicates suggest and
//! the others as its alternatives, and each execution chooses among them. The unit is a stored row that a scan reads and
//! decodes.

use super::access::{Access, TableRead};
use super::size::{Contents, Named};
use crate::Result;
use crate::expr::EvalContext;
use crate::statistics::StatisticsStore;
use txn::ReadView;

/// A row that is looked up by its key, which a list or an index has named.
const FETCH: f64 = 10.0;
/// A row of a scan of columns, and what opening them costs.
const IN_COLUMNS: f64 = 0.05;
const OPEN_COLUMNS: f64 = 1000.0;
/// Rows from which a table may be read by columns.
pub(super) const LARGE_TABLE: f64 = 50_000.0;
/// What an alternative has to save: less is within the error of the estimates.
const WORTH: f64 = 500.0;
/// Added for a whole table, which may have grown since its statistics.
const GROWN: f64 = 2000.0;
/// Rows that an index is given in the batch executor while nothing is known of them.
const MAX_ASSUMED: f64 = 10_000.0;

/// Who reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReaderKind {
    Row,
    /// The row executor under a LIMIT: it is not known in advance how soon a wider access path finds the first rows.
    FirstRows,
    Batch,
}

impl ReaderKind {
    /// A SERIALIZABLE transaction conflicts with all that it reads: a wide scan is costly for it.
    pub fn of_batches(view: &ReadView) -> ReaderKind {
        if view.remembers_reads() { ReaderKind::Row } else { ReaderKind::Batch }
    }
}

/// The place of an alternative; `None`: the planned access.
pub type AccessPath = Option<usize>;

impl Contents<'_> {
    /// Of reading so many rows in the order of their keys.
    pub(super) fn cost_of_scan(&self, rows: f64, reader: ReaderKind) -> f64 {
        match reader == ReaderKind::Batch && self.rows >= LARGE_TABLE {
            true => rows.min(OPEN_COLUMNS + rows * IN_COLUMNS),
            false => rows,
        }
    }

    pub(super) fn cost(&self, access: &Access, reader: ReaderKind) -> (f64, Named) {
        let named = self.named(access);
        let cost = match access {
            _ if reader == ReaderKind::FirstRows => named.rows * FETCH,
            Access::Rows(_) => self.cost_of_scan(named.rows, reader),
            Access::List(list) if list.index.is_none() && !list.whole => named.rows,
            _ => named.rows * FETCH,
        };
        (cost, named)
    }

    pub(super) fn cheapest<'a>(
        &self,
        planned: &Access,
        rivals: impl Iterator<Item = &'a Access>,
        reader: ReaderKind,
    ) -> AccessPath {
        let (cost, named) = self.cost(planned, reader);
        let (mut min, mut path) = (cost - WORTH, None);
        if min <= 0.0 {
            return None;
        }
        let is_wide = named.is_known || (reader == ReaderKind::Batch && named.rows > MAX_ASSUMED);
        // An index is read by one thread, a scan of columns by all: the batch executor needs no safety margin for an alternative.
        let margin = if reader == ReaderKind::Batch { 1.0 } else { 2.0 };
        for (at, rival) in rivals.enumerate() {
            let (cost, named) = self.cost(rival, reader);
            let is_whole = rival.is_whole() && rival.index().is_none();
            let cost = margin * cost + if is_whole && reader != ReaderKind::Batch { GROWN } else { 0.0 };
            if cost < min && (is_wide || (named.is_known && !is_whole && cost <= WORTH)) {
                (min, path) = (cost, Some(at));
            }
        }
        path
    }
}

impl TableRead {
    /// The access path for one execution in the row executor. Without statistics it is the planned one.
    pub fn cheapest(
        &self,
        store: &StatisticsStore,
        view: &ReadView,
        eval: &EvalContext<'_>,
    ) -> Result<AccessPath> {
        if self.rivals.is_empty() {
            return Ok(None);
        }
        let Some(contents) = Contents::analyzed(store, view, &self.codec, eval)? else { return Ok(None) };
        let reader = if self.limited { ReaderKind::FirstRows } else { ReaderKind::Row };
        Ok(contents.cheapest(&self.access, self.rivals.iter().map(|rival| &rival.access), reader))
    }

    /// It gives the same rows, and in the requested order if this one does.
    pub fn by(&self, path: AccessPath) -> &TableRead {
        path.and_then(|at| self.rivals.get(at)).unwrap_or(self)
    }
}
