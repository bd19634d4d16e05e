//! A query of any shape, and the choice of its executor. Every statement finds its rows through one of these, unless it reads a
//! single table in the order in which they are wanted.
//!
//! The generic plan holds for all parameter values, until the statistics or the sizes of its tables change. Where it costs more
//! than planning does, each execution gets a custom plan for its values, unless these have not been worth it. The batch executor runs the query if it is estimated
//! to be cheaper, or if the row executor has spent as much as that estimate.
//!
//! Most large queries run only once, and planning is most of their time. So their first execution makes one plan, for its values.

use super::access::{Access, TableRead};
use super::choose::{executor, forced_to_rows};
use super::cost::{FETCH, ROW, ReaderKind, SMALL_JOB, is_worth_sorting};
use super::custom::{custom_query, is_open_document_filter};
use super::function_scan::FunctionScan;
use super::nearest::distance_key;
use super::nested::{Calls, NestedPlan, NestedQuery, NestedSource, Rewritten, Sizes, plan_nested, rewritten};
use super::size::{Contents, rows_of};
use super::stable_calls::StableCalls;
use crate::expr::{EvalContext, fold};
use parking_lot::Mutex;
use sql_catalog::ir::{FromKind, Query, rewrite};
use sql_types::types::{Datum, order};
use sql_types::{Oid, Result};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, OnceLock};

/// What planning a query costs, in the unit of `cost`.
const PLANNING: f64 = 2000.0;
/// The work that the row executor may do beyond the estimates, and all that it may do against them.
const ALLOWANCE: f64 = 2.0 * SMALL_JOB;
/// A generic plan is renewed when a table has grown or shrunk by this factor.
const RESIZED: f64 = 2.0;
/// It does not serve values that select more or fewer rows than it assumes by this factor.
const MISJUDGED: f64 = 4.0;
/// After so many custom plans in a row that saved less than planning costs, a generic plan of moderate cost is used.
const MAX_FUTILE: u8 = 5;
/// A query that cannot restart holds its whole result, so its LIMIT must be at most this.
const MAX_HELD_ROWS: i64 = 1000;
/// A query is large if it has more items of FROM than this, or more expression nodes in WHERE. Its subqueries count.
const MAX_SMALL_ITEMS: usize = 2;
const MAX_SMALL_NODES: usize = 48;

#[derive(Debug)]
pub struct QueryPlan {
    pub query: Query,
    stable_calls: OnceLock<Option<Box<StableCalls>>>,
    function_scan: OnceLock<Option<Arc<FunctionScan>>>,
    /// `None`: only the batch executor can run it.
    rewritten: OnceLock<Option<Rewritten>>,
    /// A plan for tables of any size, for what has to be known of a statement before it runs. A large query has none until it runs
    /// again.
    shape: OnceLock<Option<Arc<NestedPlan>>>,
    has_run: AtomicBool,
    generic: Mutex<Option<Generic>>,
    /// The generic plan has once cost far more than estimated, or cannot know its filter of documents.
    needs_values: AtomicBool,
    /// The last custom plans that were no better than the generic one.
    futile: AtomicU8,
    /// Nothing happens between its rows, so their side effects may all come before the first one goes out.
    is_read_at_once: bool,
}

#[derive(Debug)]
struct Generic {
    /// The version of the statistics, and how a scan is costed.
    made_for: (u64, ReaderKind),
    plan: Option<Arc<NestedPlan>>,
}

/// An execution in the row executor.
pub struct RowRun {
    pub plan: Arc<NestedPlan>,
    /// The work after which the batch executor takes over, in the unit of `cost`.
    pub budget: f64,
    /// Tables that look too large, and that this run finds the size of: see `statistics::size_probes`.
    pub probed: Vec<Oid>,
}

impl QueryPlan {
    pub fn new(query: Query) -> QueryPlan {
        let (rewritten, generic, needs_values, futile) = Default::default();
        QueryPlan {
            query,
            stable_calls: OnceLock::new(),
            function_scan: OnceLock::new(),
            rewritten,
            shape: OnceLock::from(None),
            has_run: AtomicBool::new(false),
            generic,
            needs_values,
            futile,
            is_read_at_once: false,
        }
    }

    /// One that has a `shape` if the row executor can run it.
    pub(super) fn shaped(query: Query, eval: &EvalContext<'_>) -> Result<QueryPlan> {
        let plan = QueryPlan { shape: OnceLock::new(), ..QueryPlan::new(query) };
        if !is_large(&plan.query) || executor(eval.call.session) == "row" {
            plan.plan_shape(eval)?;
        }
        Ok(plan)
    }

    /// Makes the `shape` that a large query has put off.
    pub(super) fn plan_shape(&self, eval: &EvalContext<'_>) -> Result<()> {
        if self.shape.get().is_none() {
            let shape = self.rewritten(eval)?.map(|query| plan_nested(query, eval, None)).transpose()?;
            self.shape.get_or_init(|| shape.flatten().map(Arc::new));
        }
        Ok(())
    }

    /// Whether only the batch executor is known to be able to run it.
    pub(super) fn needs_batches(&self) -> bool {
        matches!(self.shape.get(), Some(None))
    }

    fn shape_if(&self, test: impl FnOnce(&NestedQuery) -> bool) -> Option<Arc<NestedPlan>> {
        self.shape.get()?.as_ref().filter(|shape| test(&shape.query)).cloned()
    }

    /// The same plan, for a SELECT statement.
    pub(super) fn for_client(self) -> QueryPlan {
        QueryPlan { is_read_at_once: true, ..self }
    }

    /// The same plan, out of which no calls are taken.
    pub(super) fn with_calls_in_place(self) -> QueryPlan {
        QueryPlan { stable_calls: OnceLock::from(None), ..self }
    }

    /// The calls that run first, with the plan that then runs instead of this one.
    pub fn stable_calls(&self, eval: &EvalContext<'_>) -> Result<Option<&StableCalls>> {
        if let Some(known) = self.stable_calls.get() {
            return Ok(known.as_deref());
        }
        let found = StableCalls::of(&self.query, eval)?.map(Box::new);
        Ok(self.stable_calls.get_or_init(|| found).as_deref())
    }

    /// What runs in place of an executor, if the query only calls a function.
    pub fn function_scan(&self, eval: &EvalContext<'_>) -> Result<Option<&Arc<FunctionScan>>> {
        let scan = match self.function_scan.get() {
            Some(known) => known,
            None => {
                let found = FunctionScan::of(&self.query)?.map(Arc::new);
                self.function_scan.get_or_init(|| found)
            }
        };
        Ok(scan.as_ref().filter(|_| executor(eval.call.session) != "batch"))
    }

    /// Whether it is a SELECT statement that was planned to run as such a call.
    pub(super) fn is_function_scan(&self) -> bool {
        self.is_read_at_once && FunctionScan::of(&self.query).is_ok_and(|scan| scan.is_some())
    }

    pub fn shape(&self) -> Option<&NestedQuery> {
        self.shape.get()?.as_ref().map(|plan| &plan.query)
    }

    fn rewritten(&self, eval: &EvalContext<'_>) -> Result<Option<&Rewritten>> {
        if let Some(known) = self.rewritten.get() {
            return Ok(known.as_ref());
        }
        let made = rewritten(&self.query, eval)?;
        Ok(self.rewritten.get_or_init(|| made).as_ref())
    }

    /// `None`: the batch executor runs it. `may_probe` says whether a table's size is to be found out now.
    pub fn choose(
        &self,
        sizes: Sizes<'_>,
        eval: &EvalContext<'_>,
        may_probe: &dyn Fn(Oid) -> bool,
    ) -> Result<Option<RowRun>> {
        let executor = executor(eval.call.session);
        if executor == "batch" {
            return Ok(None);
        }
        if let Some(plan) = self.shape_if(|shape| reads_narrow_range(shape, eval.params)) {
            return Ok(Some(RowRun { plan, budget: ALLOWANCE, probed: vec![] }));
        }
        let Some(plan) = self.row_plan(sizes, eval)? else { return Ok(None) };
        if plan.vector_indexes.iter().any(|index| index.effort(eval.call.session).is_none()) {
            return Ok(None);
        }
        if plan.calls == Calls::WithSideEffects
            && !(self.is_read_at_once && has_small_result(&plan.query, eval))
        {
            return Ok(None);
        }
        let (cost, of_batches) = (plan.query.cost.total(), plan.batch_cost);
        let forced = forced_to_rows(executor, &self.query);
        if forced.unwrap_or_else(|| plan.beats_batches()) {
            let budget = ALLOWANCE + of_batches.max(2.0 * cost) + searched_rows(&plan) * ROW;
            return Ok(Some(RowRun { plan, budget, probed: vec![] }));
        }
        let probed = doubtful_tables(&plan, sizes);
        let probes = forced.is_none()
            && !plan.locks_rows
            && plan.calls == Calls::None
            && !probed.is_empty()
            && probed.iter().all(|table| may_probe(*table));
        Ok(probes.then_some(RowRun { plan, budget: ALLOWANCE, probed }))
    }

    /// Whether its last generic plan costs less than planning, and has never been found wrong.
    pub(super) fn is_cheap(&self) -> bool {
        let generic = self.generic.lock();
        let plan = generic
            .as_ref()
            .and_then(|generic| generic.plan.as_ref())
            .filter(|plan| plan.calls == Calls::None && plan.vector_indexes.is_empty());
        // A system catalog may have to be built first.
        plan.is_some_and(|plan| plan.query.cost.total() < PLANNING && plan.query.finds_its_rows(&|_| true))
            && !self.needs_values.load(Ordering::Relaxed)
    }

    /// Whether the row executor can run it, and reads nothing but stored rows for it.
    pub(super) fn only_scans(&self) -> bool {
        self.shape().is_some_and(|shape| shape.finds_its_rows(&|_| true))
    }

    /// Whether it wants the nearest rows of one table that has a vector index. Where the values of its parameters matter, it gets
    /// a custom plan.
    pub fn is_vector_search(&self) -> bool {
        let Some([step]) = self.shape().map(|shape| &shape.steps[..]) else { return false };
        distance_key(&self.query).is_some()
            && step.planned().source.stored().is_some_and(|TableRead { codec, .. }| {
                !codec.vector_indexes.is_empty()
                    && codec.vector_indexes.iter().all(|index| index.predicate.is_none())
                    && codec.indexes.iter().all(|index| index.predicate.is_none())
            })
    }

    /// The row executor has used up its budget.
    pub fn report_overrun(&self) {
        self.needs_values.store(true, Ordering::Relaxed);
    }

    /// The row executor's plan for any values.
    pub fn generic_plan(&self, sizes: Sizes<'_>, eval: &EvalContext<'_>) -> Result<Option<Arc<NestedPlan>>> {
        self.rewritten(eval)?.map_or(Ok(None), |query| self.generic(query, sizes, eval))
    }

    /// The row executor's cheapest plan for one execution.
    pub fn row_plan(&self, sizes: Sizes<'_>, eval: &EvalContext<'_>) -> Result<Option<Arc<NestedPlan>>> {
        let is_first = !self.has_run.load(Ordering::Relaxed);
        match is_first {
            true => self.has_run.store(true, Ordering::Relaxed),
            false => self.plan_shape(eval)?,
        }
        if let Some(shape) = self.shape_if(reads_by_keys) {
            return Ok(Some(shape));
        }
        let Some(query) = self.rewritten(eval)? else { return Ok(None) };
        let custom = || plan_nested(&Rewritten::new(custom_query(&query.query, eval)?), eval, Some(sizes));
        if is_first && query.params > 0 && is_large(&self.query) {
            return Ok(custom()?.map(Arc::new));
        }
        let Some(generic) = self.generic(query, sizes, eval)? else { return Ok(None) };
        let (cost, futile) = (generic.query.cost.total(), self.futile.load(Ordering::Relaxed));
        // Later values may allow a far better plan. The limit bounds what is lost then.
        let max_cost = if futile < MAX_FUTILE { PLANNING } else { SMALL_JOB };
        let is_costly = cost > max_cost
            || self.needs_values.load(Ordering::Relaxed)
            || is_worth_sorting(cost, generic.listed_values(eval.params));
        if query.params == 0 || !(is_costly || is_misjudged(&generic, sizes, eval)?) {
            return Ok(Some(generic));
        }
        let custom = custom()?;
        let is_futile = custom.as_ref().is_some_and(|plan| {
            // The costs of two searches without a filter differ only by the assumed limit.
            let is_same_search = plan.query.is_approximate
                && generic.query.is_approximate
                && self.query.filter.is_none()
                && self.is_vector_search();
            is_same_search || (plan.query.cost.total() - cost).abs() < PLANNING
        });
        self.futile.store(if is_futile { futile.saturating_add(1) } else { 0 }, Ordering::Relaxed);
        Ok(custom.map(Arc::new))
    }

    fn generic(
        &self,
        query: &Rewritten,
        sizes: Sizes<'_>,
        eval: &EvalContext<'_>,
    ) -> Result<Option<Arc<NestedPlan>>> {
        let made_for = (sizes.store.version(), ReaderKind::of_batches(sizes.view));
        let known =
            self.generic.lock().as_ref().filter(|it| it.made_for == made_for).map(|it| it.plan.clone());
        if let Some(known) = known
            && known.as_ref().map_or(Ok(true), |plan| has_sizes(plan, sizes))?
        {
            return Ok(known);
        }
        let mut folded = Rewritten { query: query.query.clone(), params: query.params };
        rewrite::query(&mut folded.query, 0, &mut |e, _| {
            if is_open_document_filter(e) {
                self.needs_values.store(true, Ordering::Relaxed);
            }
            fold(e, &EvalContext { params: &[], ..*eval })
        })?;
        let plan = plan_nested(&folded, eval, Some(sizes))?.map(Arc::new);
        self.futile.store(0, Ordering::Relaxed);
        *self.generic.lock() = Some(Generic { made_for, plan: plan.clone() });
        Ok(plan)
    }
}

fn is_large(query: &Query) -> bool {
    let (mut items, mut nodes) = (0, 0);
    query.for_each_query(0, &mut |query, _| {
        items += query.ranges.iter().filter(|entry| !matches!(entry.kind, FromKind::Join { .. })).count();
        nodes += query.filter.as_ref().map_or(0, |filter| filter.size().1);
    });
    items > MAX_SMALL_ITEMS || nodes > MAX_SMALL_NODES
}

/// Returns the rows of the tables that a plan reads through inverted indexes. A term may be far more common than estimated, and
/// the batch executor would then fetch the same rows again.
fn searched_rows(plan: &NestedPlan) -> f64 {
    let mut rows = 0.0;
    plan.query.for_each_query(&mut |query| {
        let reads = query.steps.iter().filter_map(|step| step.planned().source.stored());
        for read in reads.filter(|read| read.access.term_search().is_some()) {
            rows += plan
                .tables
                .iter()
                .find(|(codec, _)| codec.table.oid == read.codec.table.oid)
                .map_or(0.0, |(_, rows)| *rows);
        }
    });
    rows
}

fn has_small_result(query: &NestedQuery, eval: &EvalContext<'_>) -> bool {
    let limit = query.limit.as_ref().and_then(|limit| limit.eval(eval, &[]).ok());
    limit.as_ref().and_then(order::integer).is_some_and(|rows| rows <= MAX_HELD_ROWS)
        || query.finds_its_rows(&TableRead::is_single)
}

/// Whether every item is one row by its primary key: no other plan is cheaper.
fn reads_by_keys(query: &NestedQuery) -> bool {
    let is_key = |read: &TableRead| matches!(read.access, Access::Key(_)) && !read.is_of_partitions();
    let mut has_few_rows = true;
    query.for_each_query(&mut |query| has_few_rows &= query.steps.iter().all(|step| step.rows <= 1.0));
    has_few_rows && query.finds_its_rows(&is_key)
}

/// Whether it reads one table, and parameters limit it to so few rows that planning would take longer than reading.
fn reads_narrow_range(query: &NestedQuery, params: &[Datum]) -> bool {
    let ([step], [], [], [_, ..]) = (&query.steps[..], &query.subplans[..], &query.inner[..], params) else {
        return false;
    };
    let NestedSource::Stored(TableRead { access: Access::Rows(range), codec, filter: None, .. }) =
        &step.planned().source
    else {
        return false;
    };
    range.few_integers(codec, params).is_some()
}

/// Whether its tables still have about the rows that it was planned for.
fn has_sizes(plan: &NestedPlan, sizes: Sizes<'_>) -> Result<bool> {
    for (codec, then) in &plan.tables {
        let now = rows_of(sizes.store, sizes.view, codec)?;
        if now.max(*then) > RESIZED * now.min(*then) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the values of this execution select far more or far fewer rows of a table than a generic plan assumes, and enough
/// to matter: the rare value of a skewed column, a wide range.
fn is_misjudged(plan: &NestedPlan, sizes: Sizes<'_>, eval: &EvalContext<'_>) -> Result<bool> {
    for assumed in &plan.assumptions {
        let contents = Contents::of(sizes.store, sizes.view, &assumed.codec, eval)?;
        let rows = contents.rows * contents.share_passing(&assumed.predicates.iter().collect::<Vec<_>>());
        let (fewer, more) = (rows.min(assumed.rows), rows.max(assumed.rows));
        if more > MISJUDGED * fewer && more * FETCH > PLANNING {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The tables that a plan scans, unless statistics confirm that one of them is large.
fn doubtful_tables(plan: &NestedPlan, sizes: Sizes<'_>) -> Vec<Oid> {
    let mut scanned = vec![];
    plan.query.for_each_query(&mut |query| {
        let reads = query.steps.iter().filter_map(|step| step.planned().source.model());
        scanned.extend(reads.filter(|read| read.access.is_whole()).map(|read| &read.codec.table));
    });
    let is_large =
        |table| sizes.store.of(table).is_some_and(|known| known.is_of(table) && known.rows >= SMALL_JOB);
    if scanned.iter().any(|table| is_large(table)) {
        vec![]
    } else {
        scanned.iter().map(|table| table.oid).collect()
    }
}
