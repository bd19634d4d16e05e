//! Runs a query in one snapshot with the columnar copy, without it, and on the row executor, and counts what it saw.

use std::fmt;

use bench::tpch::peer::Rows;
use launcher::running::Running;
use launcher::wire::WireError;

use super::session::{Session, is_conflict};

const WITH_COPY: &str = "SET LOCAL phantom.columnar = on; SET LOCAL phantom.executor = batch";
const WITHOUT_COPY: &str = "SET LOCAL phantom.columnar = off; SET LOCAL phantom.executor = batch";
const MIXED: &str = "SET LOCAL phantom.columnar = on; SET LOCAL phantom.executor = random";
const BY_ROWS: &str = "SET LOCAL phantom.columnar = off; SET LOCAL phantom.executor = row";
const READ: &str = "phantomdb_columnar_segments_read_total";
const SKIPPED: &str = "phantomdb_columnar_segments_skipped_total";
/// Of so many queries one is watched in the metrics, which take longer than it does.
const WATCH_EVERY: u64 = 5;
/// Rows of a difference that are shown.
const SHOWN: usize = 3;

/// What the queries so far have shown.
#[derive(Default)]
pub(super) struct Stats {
    /// Queries whose rows were compared.
    pub(super) compared: u64,
    with_rows: u64,
    by_row_executor: u64,
    watched: u64,
    /// Watched queries that read a segment, that skipped one, and that read one although that was disabled.
    read: u64,
    skipped: u64,
    disobeyed: u64,
}

impl Stats {
    /// Compares a query's results in a session whose transaction holds a snapshot. Rows are compared as text, in no order.
    pub(super) fn compare(
        &mut self,
        node: &Running,
        session: &mut Session<'_>,
        sql: &str,
    ) -> Result<(), String> {
        let is_watched = self.compared.is_multiple_of(WATCH_EVERY);
        let counts = || -> Result<(u64, u64), String> {
            let Some(metrics) = is_watched.then(|| node.metrics()).transpose()? else { return Ok((0, 0)) };
            Ok((metrics.count(READ)?, metrics.count(SKIPPED)?))
        };
        let before = counts()?;
        let Some(expected) = run_query(session, WITHOUT_COPY, sql)? else { return Ok(()) };
        let between = counts()?;
        let Some(found) = run_query(session, WITH_COPY, sql)? else { return Ok(()) };
        let after = counts()?;
        agree(session.name(), sql, &expected, &found, "with the columnar copy")?;
        if let Some(found) = run_query(session, BY_ROWS, sql)? {
            agree(session.name(), sql, &expected, &found, "in the row executor")?;
            self.by_row_executor += 1;
        }
        if let Some(found) = run_query(session, MIXED, sql)? {
            agree(session.name(), sql, &expected, &found, "with random boundaries between the executors")?;
        }
        self.compared += 1;
        self.with_rows += u64::from(!expected.is_empty());
        self.watched += u64::from(is_watched);
        self.disobeyed += u64::from(between.0 > before.0);
        self.read += u64::from(after.0 > between.0);
        self.skipped += u64::from(after.1 > between.1);
        Ok(())
    }

    /// Fails if the run has not compared what it is there to compare.
    pub(super) fn check(&self) -> Result<(), String> {
        let fault = if self.read * 3 < self.watched {
            "fewer than a third of the queries read a segment"
        } else if self.skipped == 0 {
            "no query skipped a segment"
        } else if self.disobeyed * 10 > self.watched {
            // A few are no fault: the scan of a query that had its rows early may still be counted.
            "queries read segments with phantom.columnar = off"
        } else if self.by_row_executor * 2 < self.compared {
            "fewer than half of the queries ran in the row executor"
        } else {
            return Ok(());
        };
        Err(format!("{fault}: {self}"))
    }
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Stats { compared, with_rows, by_row_executor, watched, read, skipped, .. } = self;
        write!(
            f,
            "{compared} queries alike, {with_rows} with rows, {by_row_executor} also in the row executor; "
        )?;
        write!(f, "of {watched} watched ones {read} read segments and {skipped} skipped some")
    }
}

/// Sorted rows. `None`: the snapshot is too old for the table, or the row executor does not take the query.
fn run_query(session: &mut Session<'_>, settings: &str, sql: &str) -> Result<Option<Rows>, String> {
    let failed = |error: WireError| format!("{settings}; {sql};\n  {error}");
    session.read(&format!("SAVEPOINT probe; {settings}")).map_err(failed)?;
    let result = session.read(sql);
    let ended = session.read("ROLLBACK TO probe; RELEASE probe");
    let mut rows = match result {
        Ok(rows) => rows,
        Err(error) if settings == BY_ROWS && error.sqlstate() == Some("0A000") => return Ok(None),
        Err(error) if settings == WITHOUT_COPY && is_conflict(&error) => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    rows.sort();
    ended.map(|_| Some(rows)).map_err(failed)
}

fn agree(session: &str, sql: &str, expected: &Rows, found: &Rows, how: &str) -> Result<(), String> {
    if expected == found {
        return Ok(());
    }
    let only = |these: &Rows, those: &Rows| {
        let rows = these.iter().filter(|row| those.binary_search(row).is_err()).take(SHOWN);
        rows.map(|row| format!("\n    {:.500}", format!("{row:?}"))).collect::<String>()
    };
    Err(format!(
        "/* {session} */ {sql};\n  {} rows {how}, among them{}\n  {} rows in the batch executor without the copy, among them{}",
        found.len(),
        only(found, expected),
        expected.len(),
        only(expected, found),
    ))
}
