//! Serialization failures that a statement reports ahead of the commit. The commit validates everything again.

use super::lifecycle::Session;
use futures::future::BoxFuture;
use sql_catalog::txn_error;
use sql_runtime::access::Progress;
use sql_types::{Result, SqlState};
use std::pin::pin;

/// Statements after which a transaction's reads are checked, from its first write on. A check can cost as much as the
/// validation at commit, so one after every statement would take quadratic time.
const MAX_READ_CHECKS: u8 = 3;

impl Session {
    /// Whether the next statement of a SERIALIZABLE transaction is followed by a check.
    pub(super) fn is_read_check_due(&self) -> bool {
        self.txn.in_block()
            && self.txn.read_checks < MAX_READ_CHECKS
            && self.txn.handle.as_ref().is_some_and(|handle| !handle.is_untouched())
    }

    /// 40001 in place of a statement's outcome if the transaction cannot commit any more. That includes a unique violation
    /// after reads that are out of date: the transaction may have looked for the key, and a retry would find it.
    pub(super) fn check_serializable<'a>(
        &'a mut self,
        outcome: &'a Result<Progress>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            match outcome {
                Ok(Progress::Done(_)) if self.is_read_check_due() => self.txn.read_checks += 1,
                Err(error) if error.code() == SqlState::UNIQUE_VIOLATION => {}
                _ => return Ok(()),
            }
            let Some(handle) = &mut self.txn.handle else { return Ok(()) };
            let checked = pin!(handle.open(&self.node).check_reads());
            self.entry.handle.or_interrupt(checked).await?.map_err(txn_error)
        })
    }
}
