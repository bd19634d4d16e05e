//! What an access path to a table's rows costs, and the cheapest of several.
//!
//! A plan holds for all values of its parameters and outlives statistics. So it has the access that its predicates suggest and
//! the others as its alternatives, and each execution chooses among them. The unit is a stored row that a scan reads and
//! decodes.

use super::access::{Access, Request, TableRead};
use super::custom::custom_filter;
use super::size::{Contents, Named};
use super::table_read::{Wanted, choose};
use crate::expr::EvalContext;
use sql_catalog::statistics::StatisticsStore;
use sql_types::Result;
use txn::ReadView;

/// A row that is looked up by its key, which a list or an index has named.
pub const FETCH: f64 = 10.0;
/// An entry of an index whose row is not fetched.
pub const ENTRY: f64 = 2.0;
/// Beginning to read a span of rows or of an index.
pub const SEEK: f64 = 50.0;
/// A request to another node of the same region, and a row that such a node sends.
pub(super) const ROUND_TRIP: f64 = 1000.0;
const REMOTE_ROW: f64 = 5.0;
/// A call of a user-defined function.
pub const CALL: f64 = 20.0;
/// An operator that an inverted index serves, on one row.
pub(super) const RECHECK: f64 = 2.0;
/// A row that the row executor joins, groups or sorts, and the same in the batch executor.
pub const ROW: f64 = 3.0;
pub(super) const BATCH_ROW: f64 = 0.3;
/// A row of a large table in a batch plan, and each of its values: most belong to rows that the keys of a join filter out.
const BATCH_SCAN: f64 = 0.005;
const BATCH_VALUE: f64 = 0.0015;
/// A pair of rows that a join of the batch executor compares.
pub(super) const BATCH_PAIR: f64 = 0.2;
/// A correlated subquery that the batch executor runs again for a row, as under LATERAL or with a LIMIT.
pub(super) const BATCH_APPLY: f64 = 1000.0;
/// A row lock or a call that a worker of the batch executor requests from the session's thread.
pub(super) const BATCH_REQUEST: f64 = 200.0;
/// A byte of an out-of-line value, and the mean width from which a column is taken to have such values.
const LARGE_BYTE: f64 = 0.01;
const LARGE_WIDTH: f64 = 2048.0;
/// Planning for the batch executor, and starting it.
pub(super) const BATCH_START: f64 = 12_288.0;
/// What each further item of FROM adds to that: DataFusion plans a join again for each execution, in about a millisecond.
pub(super) const BATCH_JOIN: f64 = 20_000.0;
/// Rows or work up to which no other plan is worth looking for.
pub(super) const SMALL_JOB: f64 = 8192.0;
/// A row of a scan of columns, and what opening them costs.
const IN_COLUMNS: f64 = 0.05;
const OPEN_COLUMNS: f64 = 1000.0;
/// Rows from which a table may be read by columns.
pub(super) const LARGE_TABLE: f64 = 50_000.0;
/// What a row of such a table costs in addition when the row executor scans all of it: the scan cache holds only the first rows.
/// Lookups in it miss the caches too, so this counts only in the choice of the executor.
pub(super) const UNCACHED_ROW: f64 = 2.0;
/// A shorter list of parameters is searched about as fast as a sorted one.
const MIN_SORTED_VALUES: usize = 16;
/// Comparisons with the values of such a list that take as long as planning with them does.
const MAX_LIST_COMPARISONS: f64 = 30_000.0;
/// What an alternative has to save: less is within the error of the estimates.
pub(super) const WORTH: f64 = 500.0;
/// Added for a whole table, which may have grown since its statistics.
const GROWN: f64 = 2000.0;
/// Rows that an index is given in the batch executor while nothing is known of them.
const MAX_ASSUMED: f64 = 10_000.0;

/// Whether a filter compares `rows` with so many `values` that it needs a custom plan, which sorts them.
pub(super) fn is_worth_sorting(rows: f64, values: usize) -> bool {
    values >= MIN_SORTED_VALUES && rows * values as f64 > MAX_LIST_COMPARISONS
}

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

/// The access path of one execution.
#[derive(Debug, Default)]
pub enum AccessPath {
    #[default]
    Planned,
    /// The place of an alternative.
    Rival(usize),
    /// One that only the values of this execution allow.
    Custom(Box<TableRead>),
}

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
            // It reads all entries before it gives the first row.
            Access::Intersection(arms) => {
                let entries = || arms.iter().map(|arm| self.named(arm).rows);
                let of_all = named.rows * FETCH + entries().sum::<f64>() * ENTRY;
                // A wider arm is given up once it has cost as much as fetching the rows of the narrowest.
                let of_narrowest = entries().fold(f64::MAX, f64::min) * (ENTRY + 2.0 * FETCH);
                arms.len() as f64 * SEEK + of_all.min(of_narrowest)
            }
            // So does this, with the values of the first column. Each takes a seek to find and one to read.
            Access::Skip { index, .. } => self.first_values(*index) * 2.0 * SEEK + named.rows * FETCH,
            _ if reader == ReaderKind::FirstRows => named.rows * FETCH,
            _ if access.is_covering() => named.rows * ENTRY,
            Access::Rows(_) => self.cost_of_scan(named.rows, reader),
            Access::Sample(_) => named.rows * ENTRY,
            Access::Union(arms) => named.rows * FETCH + arms.len() as f64 * SEEK,
            Access::List(list) if list.index.is_none() && !list.whole => named.rows,
            _ => named.rows * FETCH,
        };
        // The rows of such a list do not stand for its seeks: most items may have none.
        let seeks = match access {
            Access::List(list) if list.is_narrowed() => self.items(list) * SEEK,
            _ => 0.0,
        };
        (cost + seeks, named)
    }

    /// Of one read in a nested loop. A small table is not scanned for less than a lookup: it may have grown.
    pub(super) fn cost_of_lookup(&self, access: &Access) -> f64 {
        let start = match access {
            Access::Key(_) => 0.0,
            _ if access.is_whole() => WORTH,
            _ => SEEK,
        };
        start + self.cost(access, ReaderKind::Row).0
    }

    /// Of reading so many columns in the batch executor, by an access path or in a scan, and of joining the `passing` rows.
    /// `None`: it needs whole rows.
    pub(super) fn cost_in_batches(
        &self,
        access: &Access,
        columns: Option<usize>,
        passing: f64,
        reader: ReaderKind,
    ) -> f64 {
        let joined = passing * BATCH_ROW;
        let scan = match columns {
            Some(columns) if reader == ReaderKind::Batch && self.rows >= LARGE_TABLE => {
                OPEN_COLUMNS * (columns + 1) as f64 + self.rows * (BATCH_SCAN + BATCH_VALUE * columns as f64)
            }
            Some(_) => self.rows + joined,
            None => self.rows * ROW + joined,
        };
        if access.is_whole() {
            return scan;
        }
        let ((cost, named), recheck) = (self.cost(access, ReaderKind::Row), access.recheck_cost());
        (scan + self.rows * recheck).min(cost + named.rows * recheck + joined)
    }

    /// Of fetching one row's value of a column, by its number.
    pub(super) fn cost_of_large_value(&self, number: i16) -> f64 {
        self.width(number).filter(|width| *width >= LARGE_WIDTH).map_or(0.0, |width| width * LARGE_BYTE)
    }

    /// What a read costs in addition if another node has the rows, after its first round trip. A scan gets them in pages. A row that
    /// an index or a list names takes a round trip of its own.
    pub(super) fn network_cost(&self, access: &Access) -> f64 {
        let is_paged = matches!(access, Access::Key(_) | Access::Rows(_)) || access.is_covering();
        self.named(access).rows * if is_paged { REMOTE_ROW } else { ROUND_TRIP }
    }

    /// The same in the batch executor, with the first round trip. It sends a large scan to the nodes that have the rows.
    pub(super) fn network_cost_in_batches(&self, access: &Access) -> f64 {
        ROUND_TRIP + self.network_cost(access).min(self.rows.min(LARGE_TABLE) * REMOTE_ROW)
    }

    /// The place of the alternative to take instead of the planned access path.
    pub(super) fn cheapest<'a>(
        &self,
        planned: &Access,
        rivals: impl Iterator<Item = &'a Access> + Clone,
        reader: ReaderKind,
    ) -> Option<usize> {
        let (cost, named) = self.cost(planned, reader);
        let (mut min, mut path) = (cost - WORTH, None);
        if min <= 0.0 {
            return None;
        }
        // Each access path evaluates the operators of an inverted index on all rows that it reads.
        let recheck_cost = |access: &Access| if named.is_known { access.recheck_cost() } else { 0.0 };
        let recheck = rivals.clone().map(recheck_cost).fold(recheck_cost(planned), f64::max);
        min += named.rows * recheck;
        let is_wide = named.is_known || (reader == ReaderKind::Batch && named.rows > MAX_ASSUMED);
        // An index is read by one thread, a scan of columns by all: the batch executor needs no safety margin for an alternative.
        let margin = if reader == ReaderKind::Batch { 1.0 } else { 2.0 };
        // A term without statistics may be in every row. An intersection bounds what that costs.
        let is_bounded = |access: &Access| access.arms().is_some() && access.term_search().is_some();
        let avoids_terms =
            reader != ReaderKind::FirstRows && (is_bounded(planned) || rivals.clone().any(is_bounded));
        for (at, rival) in rivals.enumerate() {
            let (cost, named) = self.cost(rival, reader);
            if avoids_terms && !named.is_known && matches!(rival, Access::Terms(_)) {
                continue;
            }
            let is_whole = rival.is_whole() && rival.index().is_none();
            let cost = margin * cost + if is_whole && reader != ReaderKind::Batch { GROWN } else { 0.0 };
            let total = cost + named.rows * recheck;
            if total < min && (is_wide || (named.is_known && !is_whole && cost <= WORTH)) {
                (min, path) = (total, Some(at));
            }
        }
        path
    }
}

impl Access {
    /// What the operators that it searches an inverted index for cost on one row.
    pub(super) fn recheck_cost(&self) -> f64 {
        match self.term_search() {
            Some(Access::Terms(search)) => search.recheck_cost(),
            _ => 0.0,
        }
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
        if self.rivals.is_empty() && self.request.is_none() {
            return Ok(AccessPath::Planned);
        }
        let contents = match self.request {
            Some(_) => Some(Contents::of(store, view, &self.codec, eval)?),
            None => Contents::analyzed(store, view, &self.codec, eval)?,
        };
        let Some(contents) = contents else { return Ok(AccessPath::Planned) };
        let path = self.cheapest_rival(&contents).map_or(AccessPath::Planned, AccessPath::Rival);
        let cost = |read: &TableRead| contents.cost(&read.access, ReaderKind::Row).0;
        let known = cost(self.by(&path));
        let Some(request) = &self.request else { return Ok(path) };
        let listed = self.by(&path).filter.as_ref().map_or(0, |filter| filter.listed_values(eval.params));
        let speeds_filter = is_worth_sorting(known, listed) || (request.may_simplify && known > WORTH);
        let is_tried = speeds_filter || request.needs_values || (request.may_narrow && known > WORTH);
        let custom = is_tried.then(|| self.custom(request, &contents, eval)).transpose()?;
        let is_better = |custom: &TableRead| match request.needs_values {
            _ if speeds_filter => cost(custom) < known + WORTH,
            true => !custom.access.is_whole() && cost(custom) < known + WORTH,
            false => cost(custom) < known / 2.0,
        };
        let custom = custom.filter(|custom| (custom.ordered || !self.ordered) && is_better(custom));
        Ok(custom.map_or(path, |custom| AccessPath::Custom(Box::new(custom))))
    }

    pub(super) fn cheapest_rival(&self, contents: &Contents<'_>) -> Option<usize> {
        let reader = if self.limited { ReaderKind::FirstRows } else { ReaderKind::Row };
        let rivals = self.rivals.iter().map(|rival| &rival.access);
        contents.cheapest(&self.access, rivals, reader).filter(|_| contents.is_analyzed())
    }

    /// The cheapest access path with the values of the parameters in the filter.
    fn custom(
        &self,
        request: &Request,
        contents: &Contents<'_>,
        eval: &EvalContext<'_>,
    ) -> Result<TableRead> {
        let filter = custom_filter(Some(&request.filter), eval)?;
        let wanted = Wanted {
            all: self.wanted.clone(),
            outputs: self.outputs.clone(),
            null_tested: self.null_tested.clone(),
        };
        let mut read =
            choose(&self.codec, request.range, filter.as_ref(), &request.order_by, self.limited, wanted)?;
        Ok(match read.cheapest_rival(contents) {
            Some(at) => read.rivals.swap_remove(at),
            None => read,
        })
    }

    /// It gives the same rows, and in the requested order if this one does.
    pub fn by<'r>(&'r self, path: &'r AccessPath) -> &'r TableRead {
        match path {
            AccessPath::Planned => self,
            AccessPath::Rival(at) => &self.rivals[*at],
            AccessPath::Custom(read) => read,
        }
    }
}
