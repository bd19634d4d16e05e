//! Runs the plans of `plan::nested`. `clauses` takes a query from its joined rows to its result. `join` is the nested loop, with
//! `hash` and `full_join` for its hash tables and `scan` to read one item. `subplans` evaluates subqueries, `group` collects aggregates,
//! `window` computes window functions, `lock` locks rows, `deferred` decodes rows in two steps, `measure` counts for EXPLAIN.
//!
//! All rows are found before the first is returned. So a query that exceeds its budget or its memory can start over in the batch
//! executor: it has had no effect but row locks, which it would take there too. Only a call with side effects rules that
//! out. From the first one on, the query has no budget, and only the memory limit of its statement. Once a stable function has
//! used a sequence or a session-level lock, the query restarts only for lack of memory.

mod clauses;
mod deferred;
mod full_join;
mod group;
mod hash;
mod join;
mod lock;
mod measure;
mod scan;
mod subplans;
mod window;

pub use measure::{Measurements, Stage};

use deferred::DeferredRows;
use hash::HashTables;
use rustc_hash::FxHashMap;
use sql_batch::GivenRows;
use sql_plan::expr::{CallContext, Compiled, EvalContext};
use sql_plan::plan::{Calls, NestedQuery, RowRun, TableUse};
use sql_runtime::access::CatalogReads;
use sql_runtime::access::{ExecContext, child_tables};
use sql_runtime::resources::{HeldBytes, bytes_of};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::pin::Pin;
use std::sync::Arc;
use subplans::Memory;
use txn::ReadView;

/// Bytes of rows that a query holds without an account, and at most. The batch executor can spill them.
const FREE_BYTES: usize = 1 << 20;
const MAX_BYTES: usize = 64 << 20;
/// One clause may compute this many bytes of keys and values, beside twice the size of the rows that are held.
const COMPUTED_BYTES: usize = 16 << 20;

/// What a row has so far: see `NestedQuery`.
type Row = Vec<Datum>;

/// The result of a query.
#[derive(Default)]
pub struct Rows {
    rows: std::vec::IntoIter<Row>,
    _held: HeldBytes,
}

impl Iterator for Rows {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        self.rows.next()
    }
}

pub enum Outcome {
    Rows(Rows),
    /// It took more work or memory than it may.
    TooMany,
    /// A value could not be computed. The batch executor sends the rows before it, and may not need it at all.
    Failed,
}

/// Why a query ends before its result.
enum Stop {
    TooMany,
    Failed(SqlError),
    /// A restart would hide this error.
    Fatal(SqlError),
}

impl From<SqlError> for Stop {
    fn from(error: SqlError) -> Stop {
        Stop::Failed(error)
    }
}

type Found<T> = std::result::Result<T, Stop>;
type Finding<'f, T> = Pin<Box<dyn Future<Output = Found<T>> + Send + 'f>>;

pub async fn run(
    run: &RowRun,
    eval: EvalContext<'_>,
    given: &GivenRows,
    measurements: &Measurements,
    cx: &mut ExecContext<'_>,
) -> Result<Outcome> {
    let query = &run.plan.query;
    let mut first = eval.params.to_vec();
    first.resize(query.given, Datum::Null);
    let (view, calls) = (cx.txn.view(cx.node), run.plan.calls);
    let mut search = Search {
        // The statements of a function take newer snapshots.
        view: if calls == Calls::None { view } else { view.pinned() },
        calls,
        can_restart: true,
        has_lasting_effect: false,
        without_row: Some(query),
        call: eval.call,
        cx,
        given,
        measurements,
        params: query.given,
        budget: run.budget,
        bytes: 0,
        held: HeldBytes::default(),
        memory: Memory::default(),
        hash_tables: HashTables::default(),
        work_table: Arc::default(),
        catalogs: FxHashMap::default(),
        child_tables: vec![],
        deferred: DeferredRows::default(),
    };
    match search.all_rows(query, first, u64::MAX).await {
        Ok(rows) => {
            let Search { child_tables: mut read, held, .. } = search;
            read.sort_unstable_by_key(|child_table| child_table.table);
            read.dedup();
            child_tables::enter(cx, eval.call.catalog, &read).await?;
            Ok(Outcome::Rows(Rows { rows: rows.into_iter(), _held: held }))
        }
        Err(Stop::TooMany) => Ok(Outcome::TooMany),
        Err(Stop::Failed(error)) if search.has_lasting_effect => Err(error),
        Err(Stop::Failed(error)) if search.can_restart && error.is_of_data() => Ok(Outcome::Failed),
        Err(Stop::Failed(error)) if calls == Calls::Repeatable && !ends_statement(&error) => {
            Ok(Outcome::Failed)
        }
        Err(Stop::Failed(error) | Stop::Fatal(error)) => Err(error),
    }
}

struct Search<'s, 'c> {
    view: ReadView,
    call: CallContext<'s>,
    cx: &'s mut ExecContext<'c>,
    /// The outermost query, until the select list of its first row is computed.
    without_row: Option<&'s NestedQuery>,
    given: &'s GivenRows,
    measurements: &'s Measurements,
    /// The statement's parameters, which every row begins with.
    params: usize,
    /// The work that is left, in the unit of `plan::cost`.
    budget: f64,
    calls: Calls,
    can_restart: bool,
    /// A function has done something that a restart would repeat.
    has_lasting_effect: bool,
    /// Of all rows that were kept for later.
    bytes: usize,
    held: HeldBytes,
    memory: Memory,
    hash_tables: HashTables,
    /// The last round of the innermost recursive query.
    work_table: Arc<Vec<Row>>,
    /// System catalogs that were read.
    catalogs: FxHashMap<Oid, CatalogReads>,
    /// Child tables that were read.
    child_tables: Vec<TableUse>,
    deferred: DeferredRows,
}

impl<'s> Search<'s, '_> {
    /// What expressions of the statement see.
    fn over<'r>(&self, row: &'r [Datum]) -> EvalContext<'r>
    where
        's: 'r,
    {
        EvalContext { call: self.call, params: row }
    }

    fn passes(&self, predicate: Option<&Compiled>, row: &[Datum]) -> Result<bool> {
        predicate.map_or(Ok(true), |predicate| predicate.passes(&self.over(row), &[]))
    }

    fn spend(&mut self, work: f64) -> Found<()> {
        self.cx.cancel.check()?;
        self.budget -= work;
        if self.budget < 0.0 && self.can_restart && !self.has_lasting_effect {
            Err(Stop::TooMany)
        } else {
            Ok(())
        }
    }

    /// Returns the statement's memory by the allocator's count.
    fn allocated(&self) -> usize {
        self.cx.cancel.account().bytes()
    }

    /// Gives up if a clause has computed too much since `allocated` returned `before`.
    fn check_growth(&self, before: usize) -> Found<()> {
        if self.allocated() > before + COMPUTED_BYTES + 2 * self.bytes && self.can_restart {
            Err(Stop::TooMany)
        } else {
            Ok(())
        }
    }

    /// To be called for rows that are kept for later.
    fn hold(&mut self, rows: &[Row]) -> Found<()> {
        self.hold_bytes(size_of_val(rows) + rows.iter().flatten().map(bytes_of).sum::<usize>())
    }

    fn hold_bytes(&mut self, bytes: usize) -> Found<()> {
        self.bytes += bytes;
        let fits = self.bytes <= FREE_BYTES
            || !self.can_restart
            || (self.bytes <= MAX_BYTES && self.held.set(&self.cx.node.engine, self.bytes).is_ok());
        if fits { Ok(()) } else { Err(Stop::TooMany) }
    }
}

/// Whether an error comes from the transaction or the server, and not from what the function computes.
pub(crate) fn ends_statement(error: &SqlError) -> bool {
    let classes = [
        SqlState::CONNECTION_FAILURE,
        SqlState::SERIALIZATION_FAILURE,
        SqlState::OUT_OF_MEMORY,
        SqlState::QUERY_CANCELED,
        SqlState::IO_ERROR,
        SqlState::INTERNAL_ERROR,
    ];
    error.code() == SqlState::LOCK_NOT_AVAILABLE
        || classes.map(SqlState::class).contains(&error.code().class())
}
