//! A saga's `DEADLINE` counts only the time in which the cluster runs. So neither a step of the clock nor a start with a wrong clock
//! makes it pass.
//!
//! The column `deadline` is therefore no wall-clock time. It is the timestamp of the saga's start plus the `DEADLINE`.

use super::definition::Definition;
use super::machine::Timestamp;
use sql_state::shared::backup_values::{micros_of, ts_of};
use txn::TxnDb;

impl Definition {
    /// The stored deadline of a saga that starts now.
    pub(super) fn new_deadline(&self, db: &TxnDb) -> Option<Timestamp> {
        Some(micros_of(db.clock()).saturating_add(self.allowed_micros()?))
    }

    /// The microseconds until a stored deadline passes. They are negative afterwards.
    pub(crate) fn micros_left(&self, deadline: Timestamp, db: &TxnDb) -> Option<i64> {
        let allowed = self.allowed_micros()?;
        let elapsed = db.timeline().elapsed(ts_of(deadline.saturating_sub(allowed)), db.clock());
        Some(allowed - i64::try_from(elapsed.as_micros()).unwrap_or(i64::MAX))
    }

    fn allowed_micros(&self) -> Option<i64> {
        i64::try_from(self.deadline?.as_micros()).ok()
    }
}
