//! SELECT in the row executor: a cursor, a filter, a projection, straight into the sink.

use super::select_list::select_list;
use bytes::Bytes;
use sql_catalog::statistics::StatisticsStore;
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, Compiled, EvalContext};
use sql_plan::plan::outline::listed;
use sql_plan::plan::{Access, AccessPath, Bound, Plan, SelectPlan, TableRead};
use sql_plan::table::is_out_of_line;
use sql_runtime::access::instrument::Measured;
use sql_runtime::access::lock::{prefetch_selected, prefetch_window, take_found};
use sql_runtime::access::out_of_line::decode_if_passes;
use sql_runtime::access::read::{Cursor, whole_key};
use sql_runtime::access::{ExecContext, Progress, RowSink};
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::time::Instant;
use txn::{Key, Lookup, ReadView};

/// Rows between two checks of the cancel token.
const CANCEL_EVERY: u64 = 256;

#[derive(Default)]
pub enum SelectState {
    #[default]
    Start,
    Running(Box<Running>),
    /// The only row went out under a row limit of one.
    Exhausted,
}

pub struct Running {
    cursor: Option<Cursor>,
    /// The one that the cursor takes.
    path: AccessPath,
    /// The table's row, then the output row: reused from row to row.
    values: Vec<Datum>,
    output: Vec<Datum>,
    skip: u64,
    /// `None`: no LIMIT.
    left: Option<u64>,
    /// Rows since the portal was last suspended: what the command tag counts.
    pub(super) sent: u64,
    /// Since the last `report`: of the table, and of the result.
    read: Measured,
    given: Measured,
}

impl SelectState {
    /// Rows since the portal was last suspended.
    pub fn sent(&self) -> u64 {
        match self {
            SelectState::Running(running) => running.sent,
            SelectState::Start | SelectState::Exhausted => 0,
        }
    }
}

/// Runs or goes on.
pub async fn run(
    state: &mut SelectState,
    plan: &Plan,
    select: &SelectPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let info = cx.info;
    let eval = EvalContext { call: CallContext::new(info, &plan.catalog), params };
    let since = cx.now_if_measured();
    if let SelectState::Start = state {
        if let (Some(read), None, None, None) = (&select.read, &select.limit, &select.offset, since)
            && let Access::Key(bounds) = &read.access
        {
            let progress = point(read, bounds, select, &eval, cx, max_rows, sink).await;
            *state = SelectState::Exhausted;
            return progress;
        }
        let running = Box::pin(open(select, &eval, cx)).await?;
        *state = SelectState::Running(Box::new(running));
    }
    let SelectState::Running(running) = state else { return Ok(Progress::Done("SELECT 0".into())) };
    // A cancel may drop this future: the instrument then knows at least that the scan has begun.
    running.report(select, select.read.as_ref(), since, cx);
    let since = cx.now_if_measured();
    let progress = match (&select.read, running.cursor.is_some()) {
        (Some(read), true) => Box::pin(scan(running, read, select, &eval, cx, max_rows, sink)).await,
        _ => constant_row(running, select, &eval, cx, sink).await,
    };
    running.report(select, select.read.as_ref(), since, cx);
    progress
}

/// One row by its key, from memory: the fast path, without cursor, state or pause. `None`: nothing has happened, `run` may wait
/// for the row.
pub fn run_now(
    plan: &Plan,
    select: &SelectPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Option<Result<Progress>> {
    let read = select.read.as_ref().filter(|_| select.immediate)?;
    let Access::Key(bounds) = &read.access else { return None };
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    let key = match whole_key(&read.codec, bounds, &eval) {
        Ok(Some(key)) => key,
        Ok(None) => return Some(Ok(Progress::Done("SELECT 0".into()))),
        Err(error) => return Some(Err(error)),
    };
    let mut values = vec![Datum::Null; read.codec.width()];
    let decode = |row: &[u8]| {
        (!is_out_of_line(row, &read.wanted)).then(|| read.codec.decode(&key, row, &read.wanted, &mut values))
    };
    let found = cx.txn.read_cached(cx.node, &key, decode);
    if !matches!(found, Lookup::Wait | Lookup::Found(None)) {
        read.codec.count_lookup(cx.info, matches!(found, Lookup::Found(_)));
    }
    Some(match found {
        Lookup::Wait | Lookup::Found(None) => return None,
        Lookup::Absent => Ok(Progress::Done("SELECT 0".into())),
        Lookup::Found(Some(decoded)) => decoded.and_then(|()| match passes(read, &eval, &values)? {
            true => send_one(&output_of(select, &eval, &values)?, max_rows, sink),
            false => Ok(Progress::Done("SELECT 0".into())),
        }),
    })
}

/// As `run_now`, for a row that may have to be waited for and expressions that may wait.
async fn point(
    read: &TableRead,
    bounds: &[Bound],
    select: &SelectPlan,
    eval: &EvalContext<'_>,
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let none = || Ok(Progress::Done("SELECT 0".into()));
    let Some(mut key) = whole_key(&read.codec, bounds, eval)? else { return none() };
    let view = cx.txn.view(cx.node);
    let found = view.get(&key).await.map_err(txn_error)?;
    read.codec.count_lookup(cx.info, found.is_some());
    let Some(row) = found else { return none() };
    let mut values = vec![Datum::Null; read.codec.width()];
    let passes = match is_out_of_line(&row, &read.wanted) {
        true => Box::pin(decode_if_passes(read, &view, (&key, &row), eval, &mut values)).await?,
        false => decode_and_test(read, read.needed_columns(), (&key, &row), eval, &mut values)?,
    };
    drop(view);
    if !passes {
        return none();
    }
    if let Some(lock) = &select.lock {
        match Box::pin(take_found(cx, read, lock, key, eval, &mut values)).await? {
            Some(locked) => key = locked,
            None => return none(),
        }
    }
    let mut output = Vec::with_capacity(select.targets.len());
    select_list(select, cx, eval, &values, &mut output).await?;
    if select.shows_key {
        output.push(Datum::Bytes(Bytes::copy_from_slice(&key)));
    }
    send_one(&output, max_rows, sink)
}

/// Whether the filter lets a row pass.
pub(crate) fn passes(read: &TableRead, eval: &EvalContext<'_>, values: &[Datum]) -> Result<bool> {
    read.filter.as_ref().map_or(Ok(true), |filter| filter.passes(eval, values))
}

/// Returns whether a row passes the filter, and decodes it if so. Its wanted columns must be in line.
#[inline]
pub(crate) fn decode_and_test(
    read: &TableRead,
    columns: &[usize],
    (key, row): (&[u8], &[u8]),
    eval: &EvalContext<'_>,
    values: &mut [Datum],
) -> Result<bool> {
    let tested = read.filter_columns();
    // A row that passes is opened twice, which pays only if most columns can wait.
    if read.filter.is_some() && 2 * tested.len() < columns.len() {
        read.codec.decode(key, row, tested, values)?;
        if !passes(read, eval, values)? {
            return Ok(false);
        }
        return read.codec.decode(key, row, columns, values).map(|()| true);
    }
    read.codec.decode(key, row, columns, values)?;
    passes(read, eval, values)
}

fn output_of(select: &SelectPlan, eval: &EvalContext<'_>, values: &[Datum]) -> Result<Vec<Datum>> {
    let mut output = Vec::with_capacity(select.targets.len());
    project(&select.targets, eval, values, &mut output)?;
    Ok(output)
}

/// Sends the only row.
fn send_one(output: &[Datum], max_rows: Option<u64>, sink: &mut dyn RowSink) -> Result<Progress> {
    sink.row(output)?;
    // With a row limit of one, PostgreSQL stops at the limit before it learns that there is no more.
    Ok(if max_rows == Some(1) { Progress::Suspended } else { Progress::Done("SELECT 1".into()) })
}

async fn open(select: &SelectPlan, eval: &EvalContext<'_>, cx: &mut ExecContext<'_>) -> Result<Running> {
    let mut running = Running::new(select, eval)?;
    if let Some(read) = &select.read {
        running.begin(read, &cx.node.statistics, cx.txn.view(cx.node), eval).await?;
        note_path(read, &running.path, eval, cx);
    }
    Ok(running)
}

/// Tells the history of an access path that the values of this execution have chosen.
pub(crate) fn note_path(
    read: &TableRead,
    path: &AccessPath,
    eval: &EvalContext<'_>,
    cx: &mut ExecContext<'_>,
) {
    if !matches!(path, AccessPath::Planned) {
        cx.note_outline(|| listed("row", [read.by(path).outline(eval.call.catalog)].into_iter()).into());
    }
}

impl Running {
    pub(super) fn new(select: &SelectPlan, eval: &EvalContext<'_>) -> Result<Running> {
        let left = row_count(select.limit.as_ref(), eval, "LIMIT")?;
        let skip = row_count(select.offset.as_ref(), eval, "OFFSET")?.unwrap_or(0);
        let output = Vec::with_capacity(select.targets.len());
        let (read, given) = (Measured::default(), Measured { loops: 1, ..Measured::default() });
        Ok(Running {
            cursor: None,
            path: AccessPath::Planned,
            values: vec![],
            output,
            skip,
            left,
            sent: 0,
            read,
            given,
        })
    }

    /// Gives its counts to the instrument, as those of `part`.
    pub(super) fn report<T>(
        &mut self,
        part: &T,
        read: Option<&TableRead>,
        since: Option<Instant>,
        cx: &mut ExecContext<'_>,
    ) {
        if let Some(read) = read {
            cx.measure(part, read.codec.table.oid, since, std::mem::take(&mut self.read));
        }
        cx.measure(part, Oid::NONE, since, std::mem::take(&mut self.given));
    }

    /// The next rows come from a table.
    pub(super) async fn begin(
        &mut self,
        read: &TableRead,
        store: &StatisticsStore,
        view: ReadView,
        eval: &EvalContext<'_>,
    ) -> Result<()> {
        self.path = read.cheapest(store, &view, eval)?;
        let cursor = self.cursor.insert(Cursor::open(read.by(&self.path), view, eval).await?);
        if let Some(left) = self.left {
            let rows = left.saturating_add(self.skip);
            match read.by(&self.path).filter {
                Some(_) => cursor.expect_rows(rows),
                // Only a row that is locked or has changed can be left out.
                None => cursor.read_ahead(usize::try_from(rows).unwrap_or(usize::MAX).saturating_mul(2)),
            }
        }
        self.values = vec![Datum::Null; read.codec.width()];
        self.read.loops += u64::from(!self.has_enough());
        Ok(())
    }

    pub(super) fn has_enough(&self) -> bool {
        self.left == Some(0)
    }
}

/// The value of LIMIT or OFFSET; null means none.
pub(super) fn row_count(
    expr: Option<&Compiled>,
    eval: &EvalContext<'_>,
    clause: &str,
) -> Result<Option<u64>> {
    let Some(expr) = expr else { return Ok(None) };
    let count = match expr.eval(eval, &[])? {
        Datum::Null => return Ok(None),
        Datum::Int8(v) => v,
        Datum::Int4(v) => i64::from(v),
        other => return Err(SqlError::internal(format!("{clause} of {other:?}"))),
    };
    let code = match clause {
        "LIMIT" => SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE,
        _ => SqlState::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE,
    };
    u64::try_from(count).map(Some).map_err(|_| SqlError::new(code, format!("{clause} must not be negative")))
}

/// SELECT without FROM: one row, or none.
async fn constant_row(
    running: &mut Running,
    select: &SelectPlan,
    eval: &EvalContext<'_>,
    cx: &ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let passes = select.filter.as_ref().map_or(Ok(true), |f| f.passes(eval, &[]))?;
    if passes && running.skip == 0 && running.left != Some(0) && running.sent == 0 {
        select_list(select, cx, eval, &[], &mut running.output).await?;
        sink.row(&running.output)?;
        (running.sent, running.given.rows) = (1, 1);
    }
    Ok(Progress::Done(format!("SELECT {}", running.sent)))
}

pub(super) async fn scan(
    running: &mut Running,
    read: &TableRead,
    select: &SelectPlan,
    eval: &EvalContext<'_>,
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let Running { cursor: Some(cursor), path, values, output, skip, left, sent, read: counts, given } =
        running
    else {
        return Err(SqlError::internal("select without cursor"));
    };
    let (read, mut now) = (read.by(path), 0);
    loop {
        let read = read.of_block(cursor.is_exact());
        while let Some(((key, row), view)) = cursor.next_with_view() {
            if *left == Some(0) {
                return Ok(Progress::Done(format!("SELECT {sent}")));
            }
            let passes = match is_out_of_line(row, &read.wanted) {
                // Nothing reads the values of this row.
                _ if *skip > 0 && read.filter.is_none() && select.lock.is_none() => true,
                true => {
                    cx.cancel.check()?;
                    Box::pin(decode_if_passes(read, view, (key, row), eval, values)).await?
                }
                false => decode_and_test(read, read.needed_columns(), (key, row), eval, values)?,
            };
            if !passes {
                counts.removed += 1;
                continue;
            }
            counts.rows += 1;
            let locked: Key;
            let mut key = key;
            if let Some(lock) = &select.lock {
                let found = Key::copy_from_slice(key);
                if let Some(window) = prefetch_window(cx, lock, &found).filter(|_| !select.is_volatile) {
                    let wanted = left.iter().copied().chain(max_rows.map(|max| max - now)).min();
                    let wanted =
                        wanted.map_or(window, |rows| rows.saturating_add(*skip).min(window as u64) as usize);
                    let keys = upcoming(read, eval, &found, cursor, wanted);
                    Box::pin(prefetch_selected(cx, lock, keys)).await?;
                }
                match Box::pin(take_found(cx, read, lock, found, eval, values)).await? {
                    Some(now) => locked = now,
                    None => continue,
                }
                key = &locked;
            }
            if *skip > 0 {
                *skip -= 1;
                continue;
            }
            select_list(select, cx, eval, values, output).await?;
            if select.shows_key {
                output.push(Datum::Bytes(Bytes::copy_from_slice(key)));
            }
            sink.row(output)?;
            now += 1;
            *sent += 1;
            given.rows += 1;
            *left = left.map(|n| n - 1);
            if max_rows == Some(now) {
                *sent = 0;
                return Ok(Progress::Suspended);
            }
            if sent.is_multiple_of(CANCEL_EVERY) {
                cx.cancel.check()?;
            }
            if sink.is_full() {
                return Ok(Progress::Paused);
            }
        }
        cx.cancel.check()?;
        if *left == Some(0) || !cursor.refill(&read.codec).await? {
            return Ok(Progress::Done(format!("SELECT {sent}")));
        }
    }
}

/// The keys of at most `max` rows that pass the filter, from the current one on. An error is left to its row.
fn upcoming(
    read: &TableRead,
    eval: &EvalContext<'_>,
    current: &Key,
    cursor: &Cursor,
    max: usize,
) -> Vec<Key> {
    let mut values = vec![Datum::Null; read.codec.width()];
    let passing = cursor.rest_of_block().map_while(|(key, row)| {
        read.codec.decode(key, row, read.filter_columns(), &mut values).ok()?;
        Some(passes(read, eval, &values).ok()?.then(|| Key::copy_from_slice(key)))
    });
    std::iter::once(current.clone()).chain(passing.flatten()).take(max).collect()
}

pub(crate) fn project(
    targets: &[Compiled],
    eval: &EvalContext<'_>,
    row: &[Datum],
    out: &mut Vec<Datum>,
) -> Result<()> {
    out.clear();
    for target in targets {
        out.push(target.eval(eval, row)?);
    }
    Ok(())
}

/// The text of a row for error details: `(1, abc, null)`.
pub(crate) fn row_text(values: impl Iterator<Item = (Oid, Datum)>, eval: &EvalContext<'_>) -> String {
    let texts: Vec<String> = values
        .map(|(ty, value)| match value {
            Datum::Null => "null".to_owned(),
            value => {
                let Ok(_memory) = sql_types::memory::reserve_nested_output(&value) else {
                    return "...".to_owned();
                };
                let mut text = vec![];
                types::output(ty, &value, eval.call.fmt, &mut text);
                String::from_utf8_lossy(&text).into_owned()
            }
        })
        .collect();
    format!("({})", texts.join(", "))
}
