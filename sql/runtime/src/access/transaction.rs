//! One transaction of a session as executors see it: its snapshots, savepoints and commit.

use super::Caller;
use super::counters::{Lasting, TxnCounters};
use super::deferred::ConstraintState;
use super::instrument::Instrument;
use super::large_object::{OpenObjects, Since};
use super::newest::Restart;
use super::sequence_batches::SequenceBatches;
use super::subscription::origin;
use crate::node::SqlNode;
use cluster::proto::follower::Snapshot;
use smallvec::SmallVec;
use sql_catalog::catalog::store::{descriptor_key, name_key};
use sql_catalog::catalog::{CatalogSnapshot, Persistence, TableDescriptor, TxnCatalog};
use sql_plan::plan::TableUse;
use sql_state::info::locks::SessionLocks;
use sql_state::log::audit::{Audit, Outcome};
use sql_state::shared::peers::SessionJobs;
use sql_state::shared::pending_rows::Published;
use sql_state::shared::session_registry::NotifyIntent;
use sql_state::shared::{JobRecord, RunningXid};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use storage::Ts;
use txn::{Access, Lookup, ReadView, SavepointId, TableMode, Transaction, TxnOptions, Uncancellable};

/// Bytes of writes that commit quickly.
const FEW_WRITES: usize = 256 << 10;

/// Whether a schema change happens at once.
#[derive(Clone, Debug, Default)]
pub enum Steps {
    /// With the commit of the transaction, as everything else in it.
    #[default]
    One,
    /// The statement is alone in its transaction: it may leave work for after the commit.
    Several,
    /// It does: these jobs, whose rows the transaction writes.
    Begun(Vec<JobRecord>),
}

/// One transaction of a session, as executors see it. A transaction handle of the store is opened
/// by the first statement that needs one: an autocommit read never does.
pub struct TxnHandle {
    /// Its snapshot is historical or imported.
    reads_past: bool,
    open: Option<Box<Transaction>>,
    options: TxnOptions,
    catalog: TxnCatalog,
    view: Option<ReadView>,
    /// Tables whose schema cannot change before the transaction ends, and when it changed last.
    pinned: SmallVec<(Oid, Ts), 4>,
    /// When constraints are checked, and what waits for the end.
    pub constraints: ConstraintState,
    /// Tables that statements have locked, how strongly, and the newest version of the catalog when they got the lock.
    locked: SmallVec<(Oid, TableMode, Ts), 4>,
    /// Whether the body that runs may end the transaction.
    pub may_end: MayEnd,
    /// Counts the transactions that bodies have ended.
    ended: u32,
    /// New rows that others wait for, beside those that their unique keys lock.
    pub published: Option<Published>,
    locks: Arc<SessionLocks>,
    pub steps: Steps,
    /// On a gateway: the jobs that the meta leader begins with the commit.
    pub remote_jobs: Option<Box<SessionJobs>>,
    /// The session sets this right before a commit that notifies.
    pub notify_intent: Option<Box<NotifyIntent>>,
    pub(crate) large_objects: OpenObjects,
    pub(super) sequence_batches: SequenceBatches,
    pub audit: Audit,
    pub counters: TxnCounters,
    pub restart: Restart,
    /// The bodies around the running statement, the outermost first.
    pub callers: Vec<Caller>,
    /// The tables of the modifications that are in progress, the innermost last. Their triggers may not redefine them.
    pub changing: SmallVec<Oid, 2>,
    /// Of the running statement.
    pub instrument: Option<Box<Instrument>>,
    /// See `ExecContext::note_outline`.
    pub outline: Option<Arc<str>>,
    /// Of a follower read: what the leader has closed.
    pub closed_snapshot: Option<Box<Snapshot>>,
    /// It is the session's origin, or that of an apply worker, which sets it before the first write.
    pub origin: Option<Box<Origin>>,
    /// A slot or a publication is newer than one of its plans, so it logs the changes of all tables.
    pub(crate) captures_all: bool,
    /// How many of its catalog changes it has logged. `None`: it has logged nothing at all.
    pub(crate) logged_ddl: Option<usize>,
}

/// The source of a transaction that repeats the changes of another server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub name: String,
    /// The position of the commit at the source.
    pub lsn: u64,
}

/// A place to roll back to.
pub struct Savepoint {
    id: SavepointId,
    catalog: TxnCatalog,
    constraints: ConstraintState,
    /// Tables that were pinned and locked by then.
    pinned: usize,
    locked: usize,
    /// Among the session's advisory locks.
    locks: usize,
    large_objects: Since,
    audit: usize,
    counters: Vec<Lasting>,
    changing: usize,
    logged_ddl: Option<usize>,
}

/// What a statement sees, while statements of functions and triggers run inside it.
pub struct OuterStatement {
    /// Of which transaction it is.
    ended: u32,
    running: Option<txn::Statement>,
    view: Option<ReadView>,
}

impl TxnHandle {
    pub fn new(options: TxnOptions, catalog: Arc<CatalogSnapshot>, locks: Arc<SessionLocks>) -> TxnHandle {
        TxnHandle {
            reads_past: false,
            open: None,
            options,
            catalog: TxnCatalog::new(catalog),
            view: None,
            pinned: SmallVec::new(),
            constraints: ConstraintState::default(),
            locked: SmallVec::new(),
            may_end: MayEnd::No,
            ended: 0,
            published: None,
            origin: origin::of_session(&locks),
            locks,
            steps: Steps::One,
            remote_jobs: None,
            notify_intent: None,
            large_objects: OpenObjects::default(),
            sequence_batches: SequenceBatches::default(),
            audit: Audit::default(),
            counters: TxnCounters::default(),
            restart: Restart::Impossible,
            callers: Vec::new(),
            changing: SmallVec::new(),
            instrument: None,
            outline: None,
            closed_snapshot: None,
            captures_all: false,
            logged_ddl: None,
        }
    }

    pub fn options(&self) -> TxnOptions {
        self.options
    }

    /// Changes isolation or access before the first query.
    pub fn set_options(&mut self, options: TxnOptions) -> Result<()> {
        if let Some(txn) = &mut self.open {
            txn.set_isolation(options.isolation);
            txn.set_access(options.access);
        }
        if self.open.as_ref().is_some_and(|txn| txn.isolation() != options.isolation) {
            return Err(SqlError::new(
                SqlState::ACTIVE_SQL_TRANSACTION,
                "SET TRANSACTION ISOLATION LEVEL must be called before any query",
            ));
        }
        self.options = options;
        Ok(())
    }

    /// Begins a statement: under READ COMMITTED it gets a snapshot of its own.
    pub fn start_statement(&mut self) {
        self.sequence_batches.clear();
        self.view = None;
        if let Some(txn) = &mut self.open {
            txn.start_statement();
        }
    }

    /// Lets the running statement see its own writes so far. It keeps its snapshot, and cannot restart any more.
    pub fn start_next_step(&mut self) {
        self.sequence_batches.clear();
        (self.view, self.restart) = (None, Restart::Impossible);
        if let Some(txn) = &mut self.open {
            txn.advance_statement();
        }
    }

    /// The statement that has just begun only reads, and does so in this view.
    pub fn read_in(&mut self, view: ReadView) {
        self.view = Some(view);
    }

    /// Goes on with the snapshot of a statement, though a lock has opened the store's transaction since.
    pub fn keep_snapshot(&mut self, outer: OuterStatement) {
        if !self.has_statement() {
            self.start_statement();
            self.view = outer.view;
        }
    }

    /// Whether there is a running statement whose snapshot others can share.
    fn has_statement(&self) -> bool {
        self.open.as_ref().is_none_or(|txn| txn.running_statement().is_some())
    }

    /// Whether it has taken the snapshot that all its statements share.
    pub(super) fn has_lasting_snapshot(&self) -> bool {
        self.options.isolation.keeps_snapshot()
            && self.open.as_ref().is_some_and(|txn| txn.running_statement().is_some())
    }

    /// Lets the store's transaction have a running statement, which `outer_statement` can keep.
    pub(crate) fn ensure_statement(&mut self, node: &SqlNode) {
        self.open(node);
        if !self.has_statement() {
            self.start_statement();
        }
    }

    /// Must be called before others run inside the running statement.
    pub fn outer_statement(&self) -> OuterStatement {
        let running = self.open.as_ref().and_then(|txn| txn.running_statement());
        OuterStatement { ended: self.ended, running, view: self.view.clone() }
    }

    /// Goes on with the statement around those that have ended.
    pub fn resume(&mut self, outer: OuterStatement) {
        if outer.ended != self.ended {
            return;
        }
        if let (Some(txn), Some(running)) = (&mut self.open, outer.running) {
            txn.resume_statement(running);
            self.view = outer.view;
        } else if outer.view.is_some() {
            // It has read without the store's transaction.
            self.view = outer.view;
        }
    }

    /// The transaction reads at a snapshot from elsewhere. Must be called before anything else.
    pub fn read_at(&mut self, node: &SqlNode, ts: Ts) -> Result<()> {
        self.reads_past = true;
        self.begin(node).read_at(ts).map_err(sql_catalog::txn_error)?;
        self.locks.identity.reads_at(ts, None);
        Ok(())
    }

    /// The timestamp that `read_at` was given.
    pub fn past_snapshot(&self) -> Option<Ts> {
        self.open.as_deref().filter(|_| self.reads_past).map(Transaction::statement_ts)
    }

    /// Opens the store's transaction now, so that its snapshot lasts over statements.
    pub fn open(&mut self, node: &SqlNode) -> &mut Transaction {
        if self.open.is_none() {
            if self.options.isolation.keeps_snapshot() {
                let ts = self.begin(node).start_statement();
                let is_alone = node.peers.all().is_none();
                self.locks.identity.reads_at(ts, is_alone.then(|| node.xids.list(ts).ok()).flatten());
            } else {
                self.begin(node).start_statement();
            }
        }
        self.open.as_mut().expect("opened above")
    }

    /// Opens the store's transaction without a snapshot: for what comes before the first query, locks of
    /// tables and savepoints.
    pub fn begin(&mut self, node: &SqlNode) -> &mut Transaction {
        if self.open.is_none() {
            self.open = Some(Box::new(self.locks.begin(&node.db, self.options)));
            self.view = None;
        }
        self.open.as_mut().expect("opened above")
    }

    /// Reads a row by its key, as `view` shows it, in memory: never waits, and makes no view.
    pub fn read_cached<R>(&mut self, node: &SqlNode, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Lookup<R> {
        if self.options.isolation.keeps_snapshot() {
            self.open(node);
        }
        match (&self.open, &self.view) {
            (Some(txn), _) => txn.read_cached(key, read),
            (None, Some(view)) => node.db.read_cached(key, view.ts(), read),
            (None, None) => node.db.read_cached(key, node.db.snapshot_ts(), read),
        }
    }

    /// The snapshot of the running statement, with the writes of earlier statements.
    pub fn view(&mut self, node: &SqlNode) -> ReadView {
        if self.options.isolation.keeps_snapshot() {
            self.open(node);
        }
        let view = self.view.get_or_insert_with(|| match &self.open {
            Some(txn) => txn.view(),
            None => node.db.view(node.db.snapshot_ts()),
        });
        view.clone()
    }

    /// The transaction for a write; rejects in a read-only one.
    pub fn write(&mut self, node: &SqlNode, command: &str) -> Result<&mut Transaction> {
        self.check_writable(format_args!("{command}"))?;
        self.open_tagged(node)
    }

    /// As `write`, for the rows of a table. A read-only transaction may write a temporary one, unless it reads the past.
    pub fn write_table(&mut self, node: &SqlNode, table: &TableDescriptor, command: &str) -> Result<()> {
        if table.persistence != Persistence::Temporary || self.reads_past {
            return self.write(node, command).map(drop);
        }
        self.open_tagged(node).map(|txn| txn.set_access(Access::ReadWrite))
    }

    fn open_tagged(&mut self, node: &SqlNode) -> Result<&mut Transaction> {
        let xid = self.locks.identity.assign(&node.xids)?;
        let txn = self.open(node);
        txn.set_tag(xid);
        Ok(txn)
    }

    /// Rejects `command` in a read-only transaction.
    pub fn check_writable(&self, command: std::fmt::Arguments<'_>) -> Result<()> {
        if self.options.access == Access::ReadOnly {
            return Err(SqlError::new(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                format!("cannot execute {command} in a read-only transaction"),
            ));
        }
        Ok(())
    }

    /// Under SERIALIZABLE the schemas of the tables that a statement reads must last until the commit: a schema change can move
    /// a table's rows elsewhere.
    pub fn require_tables(&mut self, node: &SqlNode, tables: &[TableUse]) {
        let catalog = self.catalog.shared().clone();
        let txn = self.open(node);
        let seen = txn.statement_ts();
        for table in tables {
            txn.require(descriptor_key(table.database, table.table).into(), seen);
            // A table that joins a partition tree brings rows, and rewrites the name of its parent.
            let is_read = matches!(table.mode, TableMode::AccessShare | TableMode::RowShare);
            let head =
                catalog.table(table.table).filter(|head| is_read && catalog.heads_partition_tree(head));
            if let Some(Ok(name)) = head.and_then(|head| catalog.get(head.oid)).map(|head| name_key(head)) {
                txn.require(name.into(), seen);
            }
        }
    }

    /// Locks tables for a statement; `false`: one of them is not free.
    pub fn try_lock_tables(&mut self, node: &SqlNode, tables: &[TableUse]) -> bool {
        tables.iter().all(|table| {
            if self.has_locked(table.table, table.mode) {
                return true;
            }
            let granted = self.begin(node).try_lock_table(table.object(), table.mode);
            if granted {
                self.locked.push((table.table, table.mode, Ts(node.catalog.last_published())));
            }
            granted
        })
    }

    /// The modes of statements contain each other.
    fn has_locked(&self, table: Oid, mode: TableMode) -> bool {
        self.locked.iter().any(|(locked, held, _)| *locked == table && *held >= mode)
    }

    /// If a statement has taken ROW EXCLUSIVE on the table: a version of the catalog that has all the changes of the table
    /// that concern writers. They are published before their locks are released.
    pub fn locked_for_writing_at(&self, table: Oid) -> Option<Ts> {
        let found =
            self.locked.iter().find(|(locked, mode, _)| (*locked, *mode) == (table, TableMode::RowExclusive));
        found.map(|(.., version)| *version)
    }

    /// The transaction has got a lock that contains `mode`, one of the three that statements take.
    pub fn note_lock(&mut self, node: &SqlNode, table: Oid, mode: TableMode) {
        if !self.has_locked(table, mode) {
            self.locked.push((table, mode, Ts(node.catalog.last_published())));
        }
    }

    /// When the schema of a pinned table changed last.
    pub fn pinned(&self, table: Oid) -> Option<Ts> {
        self.pinned.iter().find(|(pinned, _)| *pinned == table).map(|(_, changed)| *changed)
    }

    /// The transaction holds the schema of a table.
    pub fn pin(&mut self, table: Oid, changed: Ts) {
        self.pinned.push((table, changed));
    }

    /// Whether statements have used a table of some kind.
    pub fn has_used(&self, is_one: impl Fn(Oid) -> bool) -> bool {
        let pinned = self.pinned.iter().map(|(table, _)| *table);
        pinned.chain(self.locked.iter().map(|(table, ..)| *table)).any(is_one)
    }

    pub fn catalog(&self) -> &TxnCatalog {
        &self.catalog
    }

    pub fn catalog_mut(&mut self) -> &mut TxnCatalog {
        &mut self.catalog
    }

    /// Whether a newer catalog would show other rows at the same snapshot: those of a table that has been read are elsewhere,
    /// or a copy that was being filled has become the table.
    fn would_lose_rows(&self, newer: &CatalogSnapshot) -> bool {
        let known = self.catalog.shared();
        let read = self
            .locked
            .iter()
            .filter(|(_, mode, _)| *mode == TableMode::AccessShare)
            .map(|(table, ..)| *table);
        read.chain(known.at_snapshot().with_shadow_tables())
            .filter_map(|table| known.table(table).zip(newer.table(table)))
            .any(|(old, new)| old.storage_id != new.storage_id)
    }

    /// Gives the transaction the latest privileges and code: the newest catalog, as far as the rows of its snapshot allow.
    /// `false`: it has them.
    pub fn follow_catalog(&mut self, node: &SqlNode) -> bool {
        let known = self.catalog.shared();
        if node.catalog.last_published() <= known.rights_version().0 {
            return false;
        }
        let newer = |newest: &Arc<CatalogSnapshot>| newest.version > known.rights_version();
        let Some(newest) = node.catalog.snapshot(known.database).filter(newer) else { return false };
        let next = match self.open.as_ref().filter(|_| self.has_lasting_snapshot()) {
            None => newest,
            Some(txn) => {
                let changed = node.catalog.replaced_since(txn.statement_ts());
                Arc::new(match self.reads_past {
                    true => known.with_rights_of(&newest, &changed),
                    false => known.followed_by(&newest, &changed),
                })
            }
        };
        self.catalog.rebase(next);
        true
    }

    /// Gives a transaction that keeps its snapshot the tables of the newest catalog, which it needs to write to them. Fails with
    /// 40001 if it would see other rows then, or if its snapshot is from elsewhere: that stays under the privileges of its time.
    pub fn adopt_tables(&mut self, newest: &Arc<CatalogSnapshot>) -> Result<()> {
        if self.reads_past || self.would_lose_rows(newest) {
            return Err(SqlError::schema_changed().without_replanning());
        }
        if self.has_lasting_snapshot() {
            let next = self.catalog.shared().replaced_by(newest);
            self.catalog.rebase(Arc::new(next));
        } else {
            self.refresh_catalog(newest);
        }
        Ok(())
    }

    /// Replaces the catalog by a newer committed one, under the transaction's own changes.
    pub fn refresh_catalog(&mut self, catalog: &Arc<CatalogSnapshot>) {
        let is_other = match self.catalog.changes() {
            [] => !Arc::ptr_eq(self.catalog.shared(), catalog),
            _ => catalog.version > self.catalog.snapshot().version,
        };
        if is_other {
            self.catalog.rebase(catalog.clone());
        }
    }

    pub fn savepoint(&mut self, node: &SqlNode) -> Savepoint {
        let id = self.begin(node).savepoint();
        Savepoint {
            id,
            catalog: self.catalog.clone(),
            constraints: self.constraints.clone(),
            pinned: self.pinned.len(),
            locked: self.locked.len(),
            locks: self.locks.mark(),
            large_objects: self.large_objects.now(),
            audit: self.audit.mark(),
            counters: self.counters.mark(),
            changing: self.changing.len(),
            logged_ddl: self.logged_ddl,
        }
    }

    /// Forgets a savepoint; what came after it stays.
    pub fn release(&mut self, savepoint: Savepoint) -> Result<()> {
        match &mut self.open {
            Some(txn) => txn.release(savepoint.id).map_err(sql_catalog::txn_error),
            None => Ok(()),
        }
    }

    /// Undoes everything since the savepoint, which stays.
    pub fn rollback_to(&mut self, savepoint: &Savepoint) -> Result<()> {
        self.catalog = savepoint.catalog.clone();
        self.constraints = savepoint.constraints.clone();
        self.view = None;
        // Locks taken since the savepoint go with it.
        self.pinned.truncate(savepoint.pinned);
        self.locked.truncate(savepoint.locked);
        self.locks.rollback_to(savepoint.locks);
        self.large_objects.rollback_to(savepoint.large_objects);
        self.audit.rollback_to(savepoint.audit);
        self.counters.rollback_to(&savepoint.counters);
        self.changing.truncate(savepoint.changing);
        self.logged_ddl = savepoint.logged_ddl;
        match &mut self.open {
            Some(txn) => txn.rollback_to(savepoint.id).map_err(sql_catalog::txn_error),
            None => Err(SqlError::internal("savepoint of a transaction that ended")),
        }
    }

    /// Whether nothing has been written and no DDL has run.
    pub fn is_untouched(&self) -> bool {
        self.catalog.changes().is_empty() && self.open.as_ref().is_none_or(|txn| !txn.has_writes())
    }

    /// Whether it has locked or written rows, or has begun to write.
    pub fn holds_locks(&self) -> bool {
        self.locks.identity.assigned_xid().is_some() || self.open.as_ref().is_some_and(|txn| txn.holds_rows())
    }

    /// Puts a new transaction in place of this one, which is given back to be ended.
    pub fn begin_next(&mut self, node: &SqlNode, database: Oid) -> Result<TxnHandle> {
        let catalog = node.catalog.snapshot(database);
        let catalog =
            catalog.ok_or_else(|| SqlError::internal("the database of a running procedure is gone"))?;
        let mut next = TxnHandle::new(self.options, catalog, self.locks.clone());
        (next.may_end, next.ended) = (self.may_end, self.ended + 1);
        next.callers = std::mem::take(&mut self.callers);
        Ok(std::mem::replace(self, next))
    }

    /// Whether a commit or rollback is quick, apart from waits: few writes, and few checks to be done.
    pub fn ends_soon(&self) -> bool {
        let few = self.open.as_ref().is_none_or(|txn| txn.buffered_bytes() <= FEW_WRITES);
        few && self.constraints.is_checked_soon()
    }

    /// Whether there is nothing to commit, since no statement needed the store's transaction.
    pub fn is_unopened(&self) -> bool {
        self.open.is_none()
    }

    /// Commits; the catalog changes become visible to new statements of every session.
    pub async fn commit(self, node: &Arc<SqlNode>) -> Result<()> {
        self.commit_then(node, || ()).await
    }

    /// As `commit`. `then` is what else follows from the commit in memory: it happens if the commit does, even if the caller is
    /// cancelled.
    pub async fn commit_then<T: Send + 'static>(
        mut self,
        node: &Arc<SqlNode>,
        then: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        if let Some(reached) = self.reached_origin() {
            self.ensure_statement(node);
            Box::pin(origin::advance_with_commit(self.open(node), &reached)).await?;
        }
        let Some(mut txn) = self.open.take() else {
            self.locks.identity.end_commit(&Ok(None));
            self.audit.settle(Outcome::Committed);
            return Ok(then());
        };
        self.audit.presume(Outcome::Unknown);
        self.settle_tag(node, &mut txn);
        self.sequence_batches.clear();
        let node = node.clone();
        let commit = async move {
            // The intent lasts until `then` has sent the notifications.
            let mut intent = self.notify_intent.take();
            if let Some(intent) = &mut intent {
                Box::pin(intent.announce()).await.inspect_err(|_| self.audit.presume(Outcome::RolledBack))?;
            }
            self.locks.identity.begin_commit(&mut txn);
            let committed = match self.catalog.changes() {
                [] => txn.commit().await.map(|commit| commit.ts),
                changes => {
                    let jobs = self.remote_jobs.take().map(|jobs| *jobs);
                    Box::pin(node.commit_catalog(*txn, changes.to_vec(), jobs))
                        .await
                        .inspect_err(|_| self.audit.presume(Outcome::RolledBack))?
                }
            };
            if let (Some(intent), Err(txn::Error::OutcomeUnknown)) = (&intent, &committed) {
                intent.lose();
            }
            self.locks.identity.end_commit(&committed);
            let role = self.locks.identity.role();
            let committed =
                committed.map(drop).map_err(|e| node.commit_error(e, self.catalog.snapshot(), role));
            self.audit.settle(Outcome::of_commit(&committed));
            committed?;
            self.counters.commit();
            // The locks are released before the commit is acknowledged.
            drop(self);
            Ok(then())
        };
        Uncancellable::new(commit).await
    }

    /// The position to which the commit moves the session's origin. As in PostgreSQL, only a transaction with an id moves it.
    fn reached_origin(&self) -> Option<Box<Origin>> {
        self.origin.as_ref()?;
        self.locks.identity.assigned_xid()?;
        origin::of_session(&self.locks).filter(|it| it.lsn > 0 && self.options.access == Access::ReadWrite)
    }

    /// On a gateway, the transaction may have got another id since its last write.
    fn settle_tag(&self, node: &SqlNode, txn: &mut Transaction) {
        if node.peers.meta_leader().is_some()
            && let Some(xid) = self.locks.identity.assigned_xid()
        {
            txn.set_tag(xid);
        }
    }

    /// Whether the transaction can be prepared: 0A000 for what cannot be persisted yet.
    pub fn check_preparable(&self) -> Result<()> {
        if !self.catalog.changes().is_empty() {
            return Err(SqlError::not_built("PREPARE TRANSACTION after DDL"));
        }
        if self.reached_origin().is_some() {
            return Err(SqlError::not_built("PREPARE TRANSACTION after pg_replication_origin_xact_setup"));
        }
        match &self.open {
            Some(txn) if !txn.can_detach() => {
                Err(SqlError::not_built("PREPARE TRANSACTION of a very large transaction"))
            }
            _ => Ok(()),
        }
    }

    /// The store's transaction alone, with its number if it has one. Its rows count as committed.
    pub fn into_transaction(mut self, node: &SqlNode) -> (Transaction, Option<RunningXid>) {
        self.begin(node);
        self.counters.commit();
        let mut txn = *self.open.take().expect("begun above");
        self.settle_tag(node, &mut txn);
        (txn, self.locks.identity.take_xid())
    }

    pub fn rollback(mut self) {
        if let Some(txn) = self.open.take() {
            txn.rollback();
        }
    }
}

impl Drop for TxnHandle {
    fn drop(&mut self) {
        self.locks.end_transaction();
    }
}

/// Whether a running body may end the transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MayEnd {
    /// It is the client's block, or a function runs.
    #[default]
    No,
    /// Only procedures and DO are between the client and the body.
    Yes,
    /// An exception handler may need to roll back to its savepoint.
    InSubtransaction,
}
