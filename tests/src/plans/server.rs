//! One case on one server, in a transaction that is rolled back: its result and the rows that it read.

use std::time::Duration;

use launcher::wire::{QueryResult, Target, Wire, WireError};

use super::case::Case;

/// A server that is silent for longer hangs. Loading is the longest step.
const READ_TIMEOUT: Duration = Duration::from_secs(1800);

/// The rows of sequential scans and the entries of index scans, which include those of index-only scans. These functions
/// show the session's counts at once; the views lag.
const POSTGRES_ROWS_READ: &str = "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class \
                                  WHERE oid >= 16384 AND relkind IN ('r', 'i')";
const PHANTOMDB_ROWS_READ: &str =
    "SELECT tup_returned FROM pg_stat_database WHERE datname = current_database()";

pub(super) struct Outcome {
    /// The rows and command tags, or the error.
    pub(super) result: Result<Vec<String>, WireError>,
    pub(super) rows_read: u64,
}

pub(super) struct Server {
    pub(super) wire: Wire,
    rows_read: &'static str,
}

impl Server {
    pub(super) fn postgres(target: &Target) -> Result<Server, WireError> {
        // The reads of parallel workers would not be counted.
        Server::connect(target, "SET jit = off; SET max_parallel_workers_per_gather = 0", POSTGRES_ROWS_READ)
    }

    pub(super) fn phantomdb(target: &Target) -> Result<Server, WireError> {
        Server::connect(target, "SET track_counts = on", PHANTOMDB_ROWS_READ)
    }

    fn connect(target: &Target, settings: &str, rows_read: &'static str) -> Result<Server, WireError> {
        let mut wire = Wire::connect(target, READ_TIMEOUT)?;
        wire.simple(&format!("SET TIME ZONE 'UTC'; {settings}"))?;
        Ok(Server { wire, rows_read })
    }

    /// Fails if the connection does; an error of the statement is an outcome.
    pub(super) fn run(&mut self, case: &Case) -> Result<Outcome, WireError> {
        self.run_after("BEGIN", case)
    }

    /// The same with the boundaries between our executors at random places. `None`: it has timed out, as a plan
    /// may that ignores the costs.
    pub(super) fn run_mixed(&mut self, case: &Case) -> Result<Option<Outcome>, WireError> {
        let begin = "BEGIN; SET LOCAL phantom.executor = random; SET LOCAL statement_timeout = '10s'";
        let outcome = self.run_after(begin, case)?;
        let is_late = outcome.result.as_ref().is_err_and(|error| error.sqlstate() == Some("57014"));
        Ok((!is_late).then_some(outcome))
    }

    fn run_after(&mut self, begin: &str, case: &Case) -> Result<Outcome, WireError> {
        self.wire.simple(begin)?;
        let outcome = match self.measure(case) {
            Err(error @ WireError::Db(_)) => Outcome { result: Err(error), rows_read: 0 },
            other => other?,
        };
        self.wire.simple("ROLLBACK")?;
        Ok(outcome)
    }

    fn measure(&mut self, case: &Case) -> Result<Outcome, WireError> {
        let before = self.count()?;
        let mut result = lines(self.send("", case)?);
        let rows_read = self.count()?.saturating_sub(before);
        if !case.is_ordered() {
            result.sort();
        }
        if let Some(check) = &case.check {
            result.extend(self.wire.simple(check)?.into_iter().flat_map(lines));
        }
        Ok(Outcome { result: Ok(result), rows_read })
    }

    /// The output of `EXPLAIN (ANALYZE, FORMAT JSON)`.
    pub(super) fn analyze(&mut self, case: &Case) -> Result<serde_json::Value, WireError> {
        self.wire.simple("BEGIN")?;
        let plan = self.send("EXPLAIN (ANALYZE, FORMAT JSON) ", case)?;
        self.wire.simple("ROLLBACK")?;
        serde_json::from_str(plan.single().unwrap_or_default())
            .map_err(|error| WireError::Protocol(error.to_string()))
    }

    /// The plan, or why there is none.
    pub(super) fn explain(&mut self, case: &Case) -> Vec<String> {
        match self.send("EXPLAIN ", case) {
            Ok(plan) => plan.rows.into_iter().flatten().flatten().collect(),
            Err(error) => vec![error.to_string()],
        }
    }

    fn send(&mut self, prefix: &str, case: &Case) -> Result<QueryResult, WireError> {
        let sql = format!("{prefix}{}", case.sql);
        match &case.parameters {
            None => Ok(self.wire.simple(&sql)?.pop().unwrap_or_default()),
            Some(values) => {
                self.wire.extended(&sql, &values.iter().map(|it| Some(it.as_str())).collect::<Vec<_>>())
            }
        }
    }

    fn count(&mut self) -> Result<u64, WireError> {
        let results = self.wire.simple(self.rows_read)?;
        let count = results.last().and_then(QueryResult::single).and_then(|text| text.parse().ok());
        count.ok_or_else(|| WireError::Protocol(format!("{} gives no number", self.rows_read)))
    }
}

fn lines(result: QueryResult) -> Vec<String> {
    let line = |row: Vec<Option<String>>| {
        row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join("|")
    };
    result.rows.into_iter().map(line).chain([result.tag]).collect()
}
