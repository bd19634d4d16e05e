//! Steers the target's subscription, and shows its progress.

use super::command::Migration;
use super::server::{number, wait_until};
use super::tables;
use crate::import::{PROGRESS_STEPS, progress_bar};
use crate::print::count;
use indicatif::{HumanBytes, ProgressBar};
use std::time::{Duration, Instant};
use transfer::{Error, Result};

/// With this `stop_lsn`, a subscription copies tables but applies no changes.
pub(super) const PAUSED: &str = "'0/1'";
/// Lost connections, conflicts, a slot that its last reader still holds, and shutdowns begin with these SQLSTATEs.
const TRANSIENT_ERRORS: [&str; 4] = ["08", "40", "55006", "57"];
/// The command reports a transient error that lasts this long. The subscription retries at least every 5 s.
const RETRY_PERIOD: Duration = Duration::from_secs(15);

impl Migration<'_, '_> {
    fn progress_row(&self) -> String {
        format!("pg_subscription_progress WHERE subname = '{}'", self.state.name())
    }

    pub(super) fn alter_subscription(&mut self, action: &str) -> Result<()> {
        self.target.execute(&format!("ALTER SUBSCRIPTION {} {action}", self.state.name()))
    }

    pub(super) fn stop_at(&mut self, lsn: &str) -> Result<()> {
        self.alter_subscription(&format!("SET (stop_lsn = {lsn})"))
    }

    pub(super) fn unpause(&mut self) -> Result<()> {
        let paused = format!("{} AND stop_lsn IS NOT NULL", self.progress_row());
        if self.target.exists(&paused)? { self.stop_at("NONE") } else { Ok(()) }
    }

    /// Leaves a healthy subscription alone, because any change restarts the copy of its unfinished tables.
    pub(super) fn restart_if_failed(&mut self) -> Result<()> {
        let failed = format!("{} AND state IN ('failed', 'disabled')", self.progress_row());
        if self.target.exists(&failed)? {
            let connection = self.source.connection_clause(self.options.subscription_url.as_deref());
            self.alter_subscription(&connection)?;
            self.alter_subscription("ENABLE")?;
        }
        Ok(())
    }

    /// Returns a summary, such as `5 rows of 2 tables`.
    pub(super) fn await_copy(&mut self) -> Result<String> {
        let sql = format!(
            "SELECT count(*), count(*) FILTER (WHERE state IN ('copied', 'ready')), coalesce(sum(rows_copied), 0),
               coalesce(sum(greatest(rows_copied, rows_estimated)), 0)
             FROM pg_subscription_tables WHERE subname = '{}'",
            self.state.name()
        );
        let mut summary = String::new();
        self.watch("copying", |this, bar| {
            let [tables, copied, rows, expected] = this.target.row::<4>(&sql)?.map(|text| number(&text));
            let (tables, copied, rows) = (tables?, copied?, rows?);
            bar.set_position(rows * u64::from(PROGRESS_STEPS) / expected?.max(1));
            bar.set_message(format!("{}, {copied} of {}", count(rows, "row"), count(tables, "table")));
            summary = format!("{} of {}", count(rows, "row"), count(tables, "table"));
            Ok(copied == tables)
        })?;
        Ok(summary)
    }

    /// Waits until all commits below an LSN, which is given as a literal, are applied.
    pub(super) fn await_lsn(&mut self, lsn: &str) -> Result<()> {
        let row = self.progress_row();
        let sql =
            format!("SELECT greatest({lsn}::pg_lsn - applied_lsn, 0) FROM {row} AND applied_lsn IS NOT NULL");
        let mut largest = 1;
        self.watch("catching up", |this, bar| {
            let Some(lag) = this.target.query(&sql)?.scalar().map(number).transpose()? else {
                return Ok(false);
            };
            largest = lag.max(largest);
            bar.set_position((largest - lag).saturating_mul(PROGRESS_STEPS.into()) / largest);
            bar.set_message(format!("{} of WAL behind", HumanBytes(lag)));
            Ok(lag == 0)
        })
    }

    /// Polls until `is_done`, or until the source or the subscription fails.
    fn watch(
        &mut self,
        activity: &'static str,
        mut is_done: impl FnMut(&mut Self, &ProgressBar) -> Result<bool>,
    ) -> Result<()> {
        let (bar, mut last_healthy) = (progress_bar().with_prefix(activity), Instant::now());
        wait_until(|| {
            if is_done(self, &bar)? {
                return Ok(true);
            }
            self.check_slot()?;
            let Some(error) = self.failure()? else {
                last_healthy = Instant::now();
                return Ok(false);
            };
            let is_transient = TRANSIENT_ERRORS.iter().any(|start| error.code.starts_with(*start));
            if is_transient && last_healthy.elapsed() < RETRY_PERIOD {
                return Ok(false);
            }
            // A changed table is the better explanation.
            tables::imported(&mut self.source, &mut self.target)?;
            Err(error)
        })
    }

    fn failure(&mut self) -> Result<Option<Error>> {
        let sql = format!(
            "SELECT state, error_code, concat_ws(': ', 'table ' || error_table, error_message), error_detail, error_hint
             FROM {}",
            self.progress_row()
        );
        let [state, code, message, detail, hint] = self.target.row(&sql)?;
        let mut error = match state.as_str() {
            "failed" => Error::input(format!("subscription {} has failed: {message}", self.state.name())),
            "disabled" => Error::input(format!("subscription {} was disabled", self.state.name())),
            _ => return Ok(None),
        };
        error.code = code;
        error.detail = (!detail.is_empty()).then_some(detail);
        error.hint = (!hint.is_empty()).then_some(hint);
        Ok(Some(error))
    }
}
