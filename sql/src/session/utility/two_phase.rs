//! PREPARE TRANSACTION and what ends it.

use super::{Outcome, done};
use crate::session::deferred::Deferred;
use crate::session::lifecycle::Session;
use crate::session::run;
use sql_state::log::audit;
use sql_state::shared::{Finisher, Phase, PreparedInfo};
use sql_syntax::words::Ending;
use sql_types::{Result, SqlError, SqlState};
use std::pin::pin;
use txn::Uncancellable;

impl Session {
    /// Takes the block's transaction away from the session. A failed block ends as with ROLLBACK.
    pub(super) async fn prepare_transaction(&mut self, gid: &str) -> Result<Outcome> {
        self.txn.check_not_guarded("PREPARE TRANSACTION")?;
        match self.txn.phase() {
            Phase::Block => {}
            Phase::Failed => {
                self.rollback();
                return done("ROLLBACK");
            }
            Phase::Idle | Phase::Implicit => {
                self.warn(SqlState::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress");
                return done("ROLLBACK");
            }
        }
        // As for a COMMIT that fails, nothing is left of the transaction.
        if let Err(error) = self.make_preparable().await {
            self.rollback();
            return Err(error);
        }
        let info = self.info()?;
        self.ensure_handle()?;
        let mut handle = self.txn.handle.take().expect("ensured above");
        let mut audited = std::mem::take(&mut handle.audit);
        let (txn, xid) = handle.into_transaction(&self.node);
        let prepared = PreparedInfo {
            gid: gid.to_owned(),
            number: xid.as_ref().map_or_else(|| txn.number(), |running| running.xid as u32),
            at: info.statement_start,
            owner: info.role,
            database: info.database,
        };
        let node = self.node.clone();
        let prepare = async move {
            let prepared = node.prepared.prepare(&node.db, prepared, txn, xid).await;
            audited.settle(match audit::Outcome::of_commit(&prepared) {
                audit::Outcome::Committed => audit::Outcome::Prepared,
                other => other,
            });
            prepared
        };
        let outcome = self.await_own_commit(Uncancellable::new(prepare)).await;
        match outcome {
            Ok(()) => self.leave_transaction(),
            Err(_) => self.rollback(),
        }
        outcome?;
        done("PREPARE TRANSACTION")
    }

    async fn make_preparable(&mut self) -> Result<()> {
        if self.txn.handle.as_ref().is_some_and(|handle| handle.constraints.has_waiting()) {
            Box::pin(self.with_context(async |cx| sql_exec::write::check_for_prepare(cx).await)).await?;
        }
        self.check_preparable()?;
        self.node.await_failover(&self.entry.handle).await?;
        match &mut self.txn.handle {
            Some(handle) => crate::commit_mark::lock_fences(handle.begin(&self.node)).await,
            None => Ok(()),
        }
    }

    /// What a prepared transaction cannot keep.
    fn check_preparable(&self) -> Result<()> {
        let rejected = |what: &str| {
            let message = format!("cannot PREPARE a transaction that has {what}");
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        };
        // Sagas are found without a notification too.
        if self.txn.deferred.iter().any(|deferred| *deferred != Deferred::Sagas) {
            return rejected("executed LISTEN, UNLISTEN, or NOTIFY");
        }
        if !self.portals.holding().is_empty() {
            return rejected("created a cursor WITH HOLD");
        }
        if self.has_used_temporary_tables() {
            return rejected("operated on temporary objects");
        }
        if self.locks().has_transaction_locks() {
            return Err(SqlError::not_built("PREPARE TRANSACTION with advisory locks of the transaction"));
        }
        match &self.txn.handle {
            Some(handle) => handle.check_preparable(),
            None => Ok(()),
        }
    }

    fn has_used_temporary_tables(&self) -> bool {
        let Some(handle) = &self.txn.handle else { return false };
        let catalog = run::snapshot(handle);
        let Some(own) = self.info.temporary_schema(catalog) else { return false };
        handle.has_used(|table| catalog.table(table).is_some_and(|table| table.schema == own))
    }

    /// COMMIT PREPARED and ROLLBACK PREPARED.
    pub(super) async fn finish_prepared(&mut self, gid: &str, ending: Ending) -> Result<Outcome> {
        let command = match ending {
            Ending::Commit => "COMMIT PREPARED",
            Ending::Rollback => "ROLLBACK PREPARED",
        };
        self.txn.require_own_transaction(command)?;
        let info = self.info()?;
        let may = Finisher { role: info.role, superuser: info.superuser, database: info.database };
        let (node, gid) = (self.node.clone(), gid.to_owned());
        node.await_failover(&self.entry.handle).await?;
        let finish = async move { node.prepared.finish(&node.db, &gid, ending, may).await };
        self.await_own_commit(Uncancellable::new(finish)).await?;
        done(command)
    }

    /// Waits for a statement that commits by itself, as long as for a COMMIT. The work must go on when its future is dropped.
    pub(super) async fn await_own_commit(&mut self, commit: impl Future<Output = Result<()>>) -> Result<()> {
        let limit = self.settings.live().statement_timeout;
        self.node.await_commit(&self.entry.handle, limit, pin!(commit)).await
    }
}
