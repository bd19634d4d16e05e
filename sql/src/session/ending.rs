//! The ends of a transaction: commit, rollback, and the statement that fails in it.

use super::deferred::Deferred;
use super::lifecycle::Session;
use super::run;
use futures::future::{BoxFuture, OptionFuture, join};
use sql_exec::write::check_waiting;
use sql_runtime::access::Cursor;
use sql_runtime::node::Sagas;
use sql_state::shared::WaitEvent;
use sql_state::shared::session_registry::NotifyIntent;
use sql_state::shared::stats::DatabaseCount;
use sql_state::shared::{Notification, Phase, SessionHandle, Sessions};
use sql_types::Result;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// How long a session that has been cancelled still waits for other nodes to release its locks. A healthy node needs far less.
const CANCELLED_PEER_WAIT: Duration = Duration::from_millis(250);

/// LISTEN, NOTIFY and the like of a transaction: they belong to its commit.
struct Announcements {
    deferred: Vec<Deferred>,
    database: u32,
    sessions: Arc<Sessions>,
    session: Arc<SessionHandle>,
    sagas: Arc<Sagas>,
}

impl Announcements {
    fn notify_intent(&self) -> Option<Box<NotifyIntent>> {
        let channels = self.deferred.iter().filter_map(|deferred| match deferred {
            Deferred::Notify { channel, .. } => Some(&**channel),
            _ => None,
        });
        self.sessions.intend_notify(self.database, channels.collect())
    }

    fn send(self) {
        let Announcements { deferred, database, sessions, session, sagas } = self;
        let mut notifications = vec![];
        for deferred in deferred {
            match deferred {
                Deferred::Listen(channel) => sessions.listen(database, &channel, &session),
                Deferred::Sagas => sagas.ring(),
                Deferred::Unlisten(channel) => sessions.unlisten(channel.as_deref(), &session),
                Deferred::Notify { channel, payload } => {
                    notifications.push(Notification { pid: session.pid, channel, payload });
                }
            }
        }
        sessions.notify(database, session.pid, notifications);
    }
}

impl Session {
    /// Commits. On an error everything of the transaction is gone and the session is idle.
    pub(super) async fn commit(&mut self) -> Result<()> {
        self.commit_then(|| ()).await
    }

    /// As `commit`. `then` happens if the commit does, also when the session is gone by then.
    pub(super) async fn commit_then<T: Send + 'static>(
        &mut self,
        then: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let new_databases = self.new_databases();
        let committed = self.commit_store(then).await;
        match &committed {
            Ok(_) => self.committed(),
            Err(_) => self.rollback(),
        }
        if !new_databases.is_empty() && committed.is_ok() {
            self.migrate_databases(new_databases).await;
        }
        committed
    }

    /// Ends the implicit transaction of statements that only read. `false`: there is something to wait for.
    pub fn sync_now(&mut self) -> bool {
        self.commit_now() && !self.is_ahead_of_peers()
    }

    fn commit_now(&mut self) -> bool {
        if self.txn.phase != Phase::Implicit {
            return true;
        }
        let reads =
            self.txn.handle.as_ref().is_none_or(|handle| handle.is_unopened() && handle.audit.is_empty());
        if !reads || self.portals.has_holding() {
            return false;
        }
        self.locks().identity.end_commit(&Ok(None));
        self.txn.handle = None;
        if let Some(announcements) = self.announcements() {
            announcements.send();
        }
        self.committed();
        true
    }

    /// Whether the session's unlocks or notifications are still on their way to other nodes. Its client must not go on before them.
    pub(super) fn is_ahead_of_peers(&self) -> bool {
        self.node.peers.all().is_some()
            && (self.entry.handle.has_undelivered()
                || self.locks().table().is_ok_and(|locks| locks.has_pending_unlocks()))
    }

    /// After a cancel they may arrive later.
    pub(super) fn await_peers(&self) -> BoxFuture<'static, ()> {
        let (session, locks) = (self.entry.handle.clone(), self.locks().clone());
        let sender = session.clone();
        let mut arrived = Box::pin(async move {
            let unlocked = OptionFuture::from(locks.table().ok().map(|table| table.await_unlocks()));
            join(sender.await_delivery(), unlocked).await;
        });
        Box::pin(async move {
            if session.or_interrupt(arrived.as_mut()).await.is_err()
                && tokio::time::timeout(CANCELLED_PEER_WAIT, arrived.as_mut()).await.is_err()
            {
                // Dropping the requests would cancel them.
                tokio::spawn(arrived);
            }
        })
    }

    /// Whether the transaction can end quickly, apart from waits.
    pub fn ends_soon(&self) -> bool {
        self.txn.handle.as_ref().is_none_or(|handle| handle.ends_soon()) && !self.portals.has_holding()
    }

    /// The same for the whole session.
    pub fn closes_soon(&self) -> bool {
        self.ends_soon() && self.analysed.is_small()
    }

    fn committed(&mut self) {
        self.counters.database.add(DatabaseCount::Commits, 1);
        self.settings.end_transaction(None);
        self.portals.committed();
        self.end();
    }

    async fn commit_store<T: Send + 'static>(
        &mut self,
        then: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        self.check_deferred().await?;
        for name in self.portals.holding() {
            let mut cursor = Cursor::take(&self.info.objects, &name)?;
            let read = self.materialize_cursor(&mut cursor).await;
            cursor.bring_back(&self.info.objects);
            read?;
            // Its functions may have written rows.
            self.check_deferred().await?;
        }
        if let Some(handle) = &self.txn.handle
            && self.info.temporary_schema(run::snapshot(handle)).is_some()
        {
            self.run_on_commit_actions().await?;
        }
        let announcements = self.announcements();
        if let (Some(handle), Some(announcements)) = (&mut self.txn.handle, &announcements) {
            handle.notify_intent = announcements.notify_intent();
        }
        let then = || {
            announcements.into_iter().for_each(Announcements::send);
            then()
        };
        match self.txn.handle.take() {
            Some(handle) => {
                self.entry.handle.place.begin_commit();
                let _shown = self.entry.handle.show_wait(WaitEvent::Commit);
                let limit = self.settings.live().statement_timeout;
                self.node
                    .await_commit(&self.entry.handle, limit, pin!(handle.commit_then(&self.node, then)))
                    .await
            }
            None => Ok(then()),
        }
    }

    /// Runs the deferred constraint checks.
    pub(super) async fn check_deferred(&mut self) -> Result<()> {
        // Rarely needed work is boxed, to keep the future of every commit small.
        if self.txn.handle.as_ref().is_some_and(|handle| handle.constraints.has_waiting()) {
            self.run_deferred_checks().await?;
        }
        Ok(())
    }

    fn materialize_cursor<'a>(&'a mut self, cursor: &'a mut Cursor) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_context(async move |cx| cursor.read_to_end(cx).await))
    }

    fn run_on_commit_actions(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.with_context(async |cx| sql_ddl::ddl::at_commit(cx).await))
    }

    fn run_deferred_checks(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.with_context(async |cx| check_waiting(cx, true).await))
    }

    /// The announcements to make after the commit, if any.
    fn announcements(&mut self) -> Option<Announcements> {
        if self.txn.deferred.is_empty() {
            return None;
        }
        Some(Announcements {
            deferred: self.txn.deferred.take(),
            database: self.info.database.0,
            sessions: self.entry.sessions.clone(),
            session: self.entry.handle.clone(),
            sagas: self.node.sagas.clone(),
        })
    }

    /// The client has left: what is open is rolled back, and its temporary objects go.
    pub fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.rollback();
            self.measure_session();
            self.locks().temporary_slots.lock().clear();
            *self.locks().origin.lock() = None;
            let database = self.info.database;
            let Some(catalog) = self.node.catalog.snapshot(database) else { return };
            if let Some(schema) = self.info.temporary_schema(&catalog) {
                // What cannot be dropped now is dropped when the node restarts.
                let _ = self.node.drop_temporary(database, schema).await;
            }
        })
    }

    /// The transaction has gone elsewhere: what the session did in it stays.
    pub(super) fn leave_transaction(&mut self) {
        self.counters.database.add(DatabaseCount::Commits, 1);
        self.txn.deferred.clear();
        self.settings.end_transaction(None);
        self.end();
    }

    /// Rolls back and forgets the transaction.
    pub(super) fn rollback(&mut self) {
        self.counters.database.add(DatabaseCount::Rollbacks, u64::from(self.txn.phase != Phase::Idle));
        if let Some(handle) = self.txn.handle.take() {
            handle.rollback();
        }
        self.txn.deferred.clear();
        self.settings.end_transaction(self.txn.undo.take());
        self.end();
    }

    fn end(&mut self) {
        self.txn.phase = Phase::Idle;
        self.txn.undo = None;
        self.txn.timeout = None;
        self.txn.is_guarded = false;
        self.txn.savepoints.clear();
        self.portals.end_transaction();
        self.release_place();
    }

    /// A statement failed: an implicit transaction is rolled back, a block goes to its failed state.
    pub fn fail(&mut self) {
        drop(self.info.effects.take());
        self.info.effects.take_notices(&mut self.notices);
        self.info.objects.close_since(0);
        self.adopt_objects();
        match self.txn.phase {
            Phase::Idle => {}
            Phase::Implicit => self.rollback(),
            Phase::Block | Phase::Failed => self.fail_block(),
        }
    }

    /// Undoes what came after the newest savepoint (or all of it) and waits for the client to
    /// roll back.
    fn fail_block(&mut self) {
        if self.txn.phase == Phase::Failed {
            return;
        }
        self.txn.phase = Phase::Failed;
        self.portals.undo_to(self.txn.savepoints.len());
        match self.txn.savepoints.last() {
            Some(savepoint) => {
                self.settings.restore(savepoint.settings.clone());
                self.txn.deferred.truncate(savepoint.deferred);
                if let (Some(handle), Some(txn_savepoint)) = (&mut self.txn.handle, &savepoint.txn_savepoint)
                {
                    // A savepoint the store has lost stays failed: the client can only roll back.
                    let _ = handle.rollback_to(txn_savepoint);
                }
            }
            None => {
                if let Some(undo) = self.txn.undo.clone() {
                    self.settings.restore(undo);
                }
                self.txn.deferred.clear();
                if let Some(handle) = self.txn.handle.take() {
                    handle.rollback();
                }
                self.release_place();
            }
        }
    }
}
