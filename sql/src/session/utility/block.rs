//! BEGIN, COMMIT, ROLLBACK, savepoints and the modes of a transaction.

use sql_state::shared::Phase;
use sql_syntax::{Isolation, TransactionModes};
use sql_types::{Result, SqlError, SqlState};

use super::{Outcome, done};
use crate::session::lifecycle::Session;
use crate::session::run;
use crate::session::transaction::NamedSavepoint;

impl Session {
    pub(in crate::session) fn begin(
        &mut self,
        modes: &TransactionModes,
        start: bool,
    ) -> Result<&'static str> {
        if self.txn.phase == Phase::Block {
            self.warn(SqlState::ACTIVE_SQL_TRANSACTION, "there is already a transaction in progress");
        }
        // A BEGIN that fails leaves no block behind.
        self.apply_modes(modes)?;
        self.txn.phase = Phase::Block;
        Ok(if start { "START TRANSACTION" } else { "BEGIN" })
    }

    pub(super) fn apply_modes(&mut self, modes: &TransactionModes) -> Result<()> {
        if let Some(isolation) = modes.isolation {
            // READ UNCOMMITTED reads committed rows here, as in PostgreSQL.
            if self.txn.has_queried && isolation != self.txn.modes.isolation {
                return Err(SqlError::new(
                    SqlState::ACTIVE_SQL_TRANSACTION,
                    "SET TRANSACTION ISOLATION LEVEL must be called before any query",
                ));
            }
            self.txn.modes.isolation = isolation;
        }
        if let Some(read_only) = modes.read_only {
            if !read_only && self.txn.modes.read_only && self.txn.has_queried {
                return Err(SqlError::new(
                    SqlState::ACTIVE_SQL_TRANSACTION,
                    "transaction read-write mode must be set before any query",
                ));
            }
            self.txn.modes.read_only = read_only;
        }
        if let Some(deferrable) = modes.deferrable {
            self.txn.modes.deferrable = deferrable;
        }
        let options = run::options(&self.txn.modes);
        match &mut self.txn.handle {
            Some(handle) => handle.set_options(options),
            None => Ok(()),
        }
    }

    pub(super) fn set_transaction(&mut self, modes: &TransactionModes, session: bool) -> Result<Outcome> {
        if !session {
            if !self.txn.in_block() {
                self.warn(
                    SqlState::NO_ACTIVE_SQL_TRANSACTION,
                    "SET TRANSACTION can only be used in transaction blocks",
                );
            }
            self.apply_modes(modes)?;
            return done("SET");
        }
        let on_off = |on: bool| if on { "on" } else { "off" };
        let source = self.source();
        let isolation = modes.isolation.map(Isolation::name);
        let defaults = [
            ("default_transaction_isolation", isolation),
            ("default_transaction_read_only", modes.read_only.map(on_off)),
            ("default_transaction_deferrable", modes.deferrable.map(on_off)),
        ];
        for (name, value) in defaults {
            if value.is_some() {
                self.settings.set(name, value, false, source)?;
            }
        }
        done("SET")
    }

    pub(super) async fn commit_block(&mut self, chain: bool) -> Result<Outcome> {
        self.txn.check_not_guarded("COMMIT")?;
        if chain {
            self.txn.require_block("COMMIT AND CHAIN")?;
        }
        let modes = self.txn.modes;
        let tag = match self.txn.phase {
            Phase::Failed => {
                self.rollback();
                "ROLLBACK"
            }
            Phase::Block => {
                self.commit().await?;
                "COMMIT"
            }
            Phase::Idle | Phase::Implicit => {
                self.warn(SqlState::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress");
                self.commit().await?;
                "COMMIT"
            }
        };
        if chain {
            self.begin_transaction(Phase::Block);
            self.txn.modes = modes;
        }
        done(tag)
    }

    pub(super) fn rollback_block(&mut self, chain: bool) -> Result<Outcome> {
        self.txn.check_not_guarded("ROLLBACK")?;
        if chain {
            self.txn.require_block("ROLLBACK AND CHAIN")?;
        }
        let modes = self.txn.modes;
        if !self.txn.in_block() {
            self.warn(SqlState::NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress");
        }
        self.rollback();
        if chain {
            self.begin_transaction(Phase::Block);
            self.txn.modes = modes;
        }
        done("ROLLBACK")
    }

    pub(super) fn savepoint(&mut self, name: &str) -> Result<Outcome> {
        self.txn.require_block("SAVEPOINT")?;
        self.ensure_handle()?;
        let txn_savepoint = self.txn.handle.as_mut().map(|handle| handle.savepoint(&self.node));
        self.txn.savepoints.push(NamedSavepoint {
            name: name.to_owned(),
            txn_savepoint,
            settings: self.settings.layers(),
            deferred: self.txn.deferred.len(),
            modes: self.txn.modes,
        });
        done("SAVEPOINT")
    }

    pub(super) fn release(&mut self, name: &str) -> Result<Outcome> {
        self.txn.require_block("RELEASE SAVEPOINT")?;
        let at = self.txn.find_savepoint(name)?;
        // READ ONLY ends with the savepoint in which it was set.
        let modes = self.txn.savepoints[at].modes;
        let outermost = self.txn.savepoints.drain(at..).find_map(|savepoint| savepoint.txn_savepoint);
        if let (Some(handle), Some(savepoint)) = (&mut self.txn.handle, outermost) {
            handle.release(savepoint)?;
        }
        self.portals.lift_to(at);
        if self.txn.modes.read_only && !modes.read_only {
            self.txn.modes.read_only = false;
            self.apply_modes(&TransactionModes::default())?;
        }
        done("RELEASE")
    }

    pub(super) fn rollback_to(&mut self, name: &str) -> Result<Outcome> {
        self.txn.require_block("ROLLBACK TO SAVEPOINT")?;
        let at = self.txn.find_savepoint(name)?;
        self.txn.savepoints.truncate(at + 1);
        self.portals.undo_to(at + 1);
        let savepoint = &self.txn.savepoints[at];
        if let (Some(handle), Some(txn_savepoint)) = (&mut self.txn.handle, &savepoint.txn_savepoint) {
            handle.rollback_to(txn_savepoint)?;
        }
        self.txn.deferred.truncate(savepoint.deferred);
        self.txn.modes = savepoint.modes;
        self.settings.restore(savepoint.settings.clone());
        self.txn.phase = Phase::Block;
        done("ROLLBACK")
    }
}
