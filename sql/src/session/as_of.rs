//! Historical reads (AS OF SYSTEM TIME) and imported snapshots (SET TRANSACTION SNAPSHOT): the transaction gets its snapshot
//! from elsewhere, with the schema of that timestamp. The latest privileges and code apply.
//!
//! A historical read starts in two steps, since planning cannot wait: `read_as_of` gives snapshot and catalog entries, and
//! before the first row is read `seal_as_of` ensures that nothing commits at or below the timestamp any more.

use super::lifecycle::Session;
use super::run;
use super::utility::{Outcome, done};
use futures::future::BoxFuture;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::txn_error;
use sql_ddl::jobs::invalidate::require_intact;
use sql_plan::plan::prepared::constant;
use sql_runtime::access::TxnHandle;
use sql_state::info::identity::Modes;
use sql_state::shared::Phase;
use sql_state::shared::backup_values::ts_of;
use sql_syntax::{Body, Isolation, SessionStatement, Statement, TransactionModes};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use storage::Ts;

/// A timestamp that a transaction has entered and not sealed yet.
#[derive(Clone, Copy)]
pub(super) struct Unsealed {
    ts: Ts,
    /// `CatalogStore::last_published` before its catalog entries were looked up.
    published: u64,
}

impl Session {
    /// A statement with AS OF SYSTEM TIME reads in a transaction of its own.
    pub(super) fn enter_as_of(&mut self, statement: &Statement) -> Result<()> {
        let Some(as_of) = &statement.as_of else { return Ok(()) };
        if self.txn.in_block() {
            let message = "AS OF SYSTEM TIME of a query cannot be used inside a transaction block";
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message)
                .with_hint("Begin the transaction with BEGIN READ ONLY AS OF SYSTEM TIME."));
        }
        if self.txn.as_of.is_none() {
            self.read_as_of(as_of)?;
            self.txn.as_of = Some(as_of.clone());
        }
        Ok(())
    }

    /// Up to the end of its query string, or to Sync, such a transaction takes no statement that means another timestamp.
    pub(super) fn check_as_of(&self, statement: &Statement) -> Result<()> {
        if self.txn.as_of.is_none() || self.txn.phase != Phase::Implicit || self.txn.as_of == statement.as_of
        {
            return Ok(());
        }
        match &statement.body {
            Body::Session(session) if !takes_snapshot(session) => Ok(()),
            _ => {
                let message = "a query AS OF SYSTEM TIME cannot share its transaction with a statement at another timestamp";
                Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message)
                    .with_hint("Send it by itself, or follow it with COMMIT."))
            }
        }
    }

    /// BEGIN AS OF SYSTEM TIME.
    pub(super) async fn begin_as_of(&mut self, modes: &TransactionModes, as_of: &str) -> Result<()> {
        if modes.read_only == Some(false) {
            let message = "a transaction AS OF SYSTEM TIME cannot be READ WRITE";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        self.read_as_of(as_of)?;
        self.seal_as_of().await?;
        let Some(ts) = self.past_snapshot() else { return Ok(()) };
        require_intact(&self.node, ts).await
    }

    /// The timestamp of a historical read or an imported snapshot. Each statement has to pass `require_intact` with it.
    pub(super) fn past_snapshot(&self) -> Option<Ts> {
        self.txn.handle.as_ref()?.past_snapshot()
    }

    /// From here on the transaction reads what was committed at a timestamp, and changes nothing.
    fn read_as_of(&mut self, as_of: &str) -> Result<()> {
        let ts = self.evaluate_as_of(as_of)?;
        if ts > self.node.db.present() {
            let message = "AS OF SYSTEM TIME lies in the future";
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
                .with_hint("An interval is added to the time of now: write '-10s' for ten seconds ago."));
        }
        let published = self.node.catalog.last_published();
        let catalog = self.catalog_at(ts)?;
        let modes = Modes { isolation: Isolation::RepeatableRead, read_only: true, ..self.txn.modes };
        self.read_at(ts, catalog, modes).map_err(|error| match error.code() {
            SqlState::SNAPSHOT_TOO_OLD => {
                let retention = self.node.db.gc_ttl().as_secs();
                too_old("AS OF SYSTEM TIME is before the oldest retained state")
                    .with_detail(format!("Old versions of rows are kept for {retention} seconds."))
                    .with_hint("The server's option --gc-ttl says for how long.")
            }
            _ => error,
        })?;
        self.txn.unsealed = Some(Unsealed { ts, published });
        Ok(())
    }

    /// Makes rows and catalog entries of the transaction's timestamp final.
    pub(super) fn seal_as_of(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Some(Unsealed { ts, published }) = self.txn.unsealed else { return Ok(()) };
            self.with_context(async move |cx| {
                cx.node.db.seal(ts).await.map_err(txn_error)?;
                cx.node.catalog.await_published(ts).await;
                Ok(())
            })
            .await?;
            if self.node.catalog.last_published() != published {
                let catalog = self.catalog_at(ts)?;
                self.txn.handle.as_mut().expect("it has just been lent").refresh_catalog(&catalog);
            }
            self.txn.unsealed = None;
            Ok(())
        })
    }

    pub(super) fn catalog_at(&self, ts: Ts) -> Result<Arc<CatalogSnapshot>> {
        let then = self.node.catalog.as_of(self.info.database, ts).ok_or_else(|| {
            too_old("AS OF SYSTEM TIME lies before the oldest known catalog version").with_detail(
                "They go back to the creation of the database, or to their last change before the server's start \
                 or a failover.",
            )
        })?;
        self.with_latest_rights(then, ts)
    }

    fn with_latest_rights(&self, then: Arc<CatalogSnapshot>, ts: Ts) -> Result<Arc<CatalogSnapshot>> {
        let now = run::catalog(&self.node, self.info.database)?;
        if (then.version, then.local_version) == (now.version, 0) {
            return Ok(then);
        }
        Ok(Arc::new(then.with_rights_of(&now, &self.node.catalog.replaced_since(ts))))
    }

    pub(super) fn read_at(&mut self, ts: Ts, catalog: Arc<CatalogSnapshot>, modes: Modes) -> Result<()> {
        if self.txn.has_queried || self.txn.handle.as_ref().is_some_and(|handle| !handle.is_unopened()) {
            let message = "the snapshot of a transaction must be set before any query";
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        let mut handle = TxnHandle::new(run::options(&modes), catalog, self.info.locks.clone());
        handle.read_at(&self.node, ts)?;
        self.txn.handle = Some(handle);
        self.txn.modes = modes;
        // Isolation and snapshot are fixed.
        self.txn.has_queried = true;
        Ok(())
    }

    /// The timestamp that an expression means: a time, or an interval from now on.
    fn evaluate_as_of(&mut self, text: &str) -> Result<Ts> {
        self.ensure_handle()?;
        let info = self.info()?;
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("ensured above")).clone();
        let (ty, value) = constant(&catalog, &info, text)?;
        let is_interval = match (&value, ty) {
            (Datum::Text(text), _) => text.trim_start().starts_with(['-', '+']),
            (_, ty) => ty == Oid::INTERVAL,
        };
        let text = match is_interval {
            true => format!("now() + ({text})::interval"),
            false => format!("({text})::timestamptz"),
        };
        let (_, value) = constant(&catalog, &info, &text)?;
        let Datum::Timestamp(micros) = value else {
            let message = "AS OF SYSTEM TIME must be a time, not null";
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        };
        let (timeline, time) = (self.node.db.timeline(), ts_of(micros));
        match is_interval {
            true => Ok(timeline.relative_timestamp(time)),
            false => self.only_timestamp(&timeline.timestamps_at(time)),
        }
    }

    /// Of the timestamps at which the clock has shown a time, the one that can be read. If none can, any shows why.
    fn only_timestamp(&self, candidates: &[Ts]) -> Result<Ts> {
        let db = &self.node.db;
        let retained = db.gc_safe_point()..=db.present();
        let readable: Vec<Ts> = candidates.iter().copied().filter(|ts| retained.contains(ts)).collect();
        let message = match (&readable[..], candidates) {
            ([ts], _) | ([], [ts, ..]) => return Ok(*ts),
            ([], []) => "AS OF SYSTEM TIME names a time that the clock has skipped",
            _ => "AS OF SYSTEM TIME is ambiguous, because the clock was set back",
        };
        Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
            .with_hint("An interval, such as '-10s', does not depend on the steps of the clock."))
    }

    /// SET TRANSACTION SNAPSHOT.
    pub(super) fn import_snapshot(&mut self, id: &str) -> Result<Outcome> {
        if !self.txn.in_block() {
            self.warn(
                SqlState::NO_ACTIVE_SQL_TRANSACTION,
                "SET TRANSACTION can only be used in transaction blocks",
            );
        }
        let rejected = |code, message: &str| Err(SqlError::new(code, message));
        if self.txn.has_queried || !self.txn.savepoints.is_empty() {
            let message = "SET TRANSACTION SNAPSHOT must be called before any query";
            return rejected(SqlState::ACTIVE_SQL_TRANSACTION, message);
        }
        let modes = self.txn.modes;
        if !modes.isolation.keeps_snapshot() {
            let message =
                "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ";
            return rejected(SqlState::FEATURE_NOT_SUPPORTED, message);
        }
        let exported = self.node.exported.find(id, &self.node.peers)?;
        if modes.isolation == Isolation::Serializable {
            if exported.isolation != Isolation::Serializable {
                let message =
                    "a serializable transaction cannot import a snapshot from a non-serializable transaction";
                return rejected(SqlState::FEATURE_NOT_SUPPORTED, message);
            }
            if exported.read_only && !modes.read_only {
                let message = "a non-read-only serializable transaction cannot import a snapshot from a read-only transaction";
                return rejected(SqlState::FEATURE_NOT_SUPPORTED, message);
            }
        }
        if exported.database != self.info.database {
            let message = "cannot import a snapshot from a different database";
            return rejected(SqlState::FEATURE_NOT_SUPPORTED, message);
        }
        if self.txn.phase == Phase::Block {
            let ts = exported.view.ts();
            self.read_at(ts, self.with_latest_rights(exported.catalog, ts)?, modes)?;
        }
        done("SET")
    }
}

/// Whether it would read at the transaction's timestamp, or make that last.
fn takes_snapshot(statement: &SessionStatement) -> bool {
    matches!(
        statement,
        SessionStatement::Begin { .. } | SessionStatement::Declare { .. } | SessionStatement::Execute { .. }
    )
}

fn too_old(message: &str) -> SqlError {
    SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message)
}
