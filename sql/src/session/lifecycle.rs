//! A session's state, the `SessionInfo` that statements get, and the start of commands and transactions.

use super::counters::SessionCounters;
use super::plan_cache::PlanCache;
use super::portals::Portals;
use super::role::Roles;
use super::run;
use super::staleness::Unanswered;
use super::statements::Statements;
use super::transaction::SessionTxn;
use super::walsender::Walsender;
use sql_catalog::cancel::CancelReason;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::privilege::member;
use sql_catalog::settings::{SettingSource, Settings};
use sql_runtime::access::TxnHandle;
use sql_runtime::node::{SessionReservation, SqlNode};
use sql_state::info::identity::Modes;
use sql_state::info::locks::SessionLocks;
use sql_state::info::{SecurityContext, SessionInfo, usable_schemas};
use sql_state::shared::session_registry::SessionEntry;
use sql_state::shared::stats::DatabaseCount;
use sql_state::shared::{Phase, SessionHandle};
use sql_types::error::Notice;
use sql_types::types::now;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// An estimate of a resting session and its connection, without prepared statements.
const RESTING_BYTES: usize = 12 << 10;
/// What a session has beyond that while it is in use: buffers, the message loop and its plan cache.
const WORKING_BYTES: usize = 48 << 10;

/// Who connected to what.
pub struct SessionStart {
    pub node: Arc<SqlNode>,
    pub entry: SessionEntry,
    pub database: Oid,
    pub database_name: Arc<str>,
    pub role: Oid,
    pub role_name: Arc<str>,
    pub superuser: bool,
}

/// How far a portal came.
#[derive(Clone, Debug)]
pub enum Step {
    /// The sink is full: empty it and continue.
    Paused,
    /// `max_rows` rows went out.
    Suspended,
    /// Finished, with the command tag.
    Done(String),
    /// The query string was empty.
    Empty,
    /// A COPY begins: the front end drives it.
    Copy(Arc<crate::copy::CopyPlan>),
}

/// One connection's state.
pub struct Session {
    pub(super) node: Arc<SqlNode>,
    pub(super) entry: SessionEntry,
    pub(super) roles: Roles,
    /// The statements of an internal session run as this owner, in a security-restricted operation. See `act_for`.
    pub(super) acts_for: Option<Oid>,
    pub(super) settings: Settings,
    /// The version of the operator's defaults in use. `None` for an internal session, to which they do not apply.
    pub(super) defaults_seen: Option<u64>,
    pub(super) txn: SessionTxn,
    pub(super) statements: Statements,
    pub(super) portals: Portals,
    pub(super) analysed: PlanCache,
    pub(super) notices: Vec<Notice>,
    pub(super) counters: SessionCounters,
    pub(super) info: Arc<SessionInfo>,
    /// The newest committed catalog, behind a session-local reference count, and the publication that it reflects.
    catalog: (u64, Arc<CatalogSnapshot>),
    /// What `info` was made from: settings and catalog versions.
    info_key: (u64, storage::Ts, u32),
    pub(super) statement_start: i64,
    /// The version of the settings whose application_name others see.
    named_under: u64,
    /// Whether it had temporary objects at that publication of the catalog.
    pub(super) temporary: (u64, bool),
    pub(super) unanswered: Unanswered,
    /// Only a replication connection has this.
    pub(super) walsender: Option<Box<Walsender>>,
    memory: SessionReservation,
    /// `None` while it rests.
    working_memory: Option<SessionReservation>,
}

impl Session {
    pub fn new(start: SessionStart) -> Session {
        let mut settings = Settings::default();
        let defaults_seen = start.entry.has_client().then(|| {
            let (version, defaults) = start.node.system.defaults();
            settings.begin_with_defaults(defaults);
            version
        });
        let catalog = start.node.catalog.snapshot(start.database).unwrap_or_default();
        let server = [
            ("lc_collate", &*catalog.locale().collate),
            ("lc_ctype", &*catalog.locale().ctype),
            ("session_authorization", &*start.role_name),
            ("is_superuser", if start.superuser { "on" } else { "off" }),
        ];
        let configured = start.entry.sessions.configured().settings;
        let configured = configured.iter().map(|(name, value)| (*name, value.as_str()));
        for (name, value) in server.into_iter().chain(configured) {
            settings
                .set_base(name, value, SettingSource::Server)
                .expect("the server's own settings are valid");
        }
        let info = SessionInfo {
            catalog: Arc::default(),
            pid: start.entry.handle.pid,
            database: start.database,
            database_name: start.database_name,
            role: start.role,
            role_name: start.role_name.clone(),
            authenticated: start.role,
            session_role: start.role,
            session_role_name: start.role_name,
            superuser: start.superuser,
            security_context: SecurityContext::Session,
            changed_from: None,
            current_cache: Default::default(),
            search_path: Arc::from(vec![Oid::PUBLIC]),
            transaction_start: 0,
            statement_start: 0,
            format: settings.live().format.clone(),
            lock_timeout: None,
            read_from: settings.live().read_from,
            tracking: settings.live().tracking,
            sequences: Arc::default(),
            pending_sleep: Arc::default(),
            effects: Arc::default(),
            random: Arc::default(),
            objects: Arc::default(),
            trigger_depth: Arc::default(),
            sessions: start.entry.sessions.clone(),
            node: Some(Arc::new(start.node.view())),
            locks: SessionLocks::new(
                start.node.db.clone(),
                start.node.prepared.clone(),
                start.entry.handle.pid,
            ),
            settings: settings.picture(),
            origins: settings.origins(),
            saga: None,
        };
        info.locks.table().into_iter().for_each(|table| start.entry.handle.show_lock_waits(table.waits()));
        start.entry.handle.show_xid(&info.locks.identity.backend_xid);
        info.introduce(&mut start.entry.handle.activity.lock());
        let database = start.node.stats.database(start.database, &start.node.catalog);
        database.add(DatabaseCount::Sessions, u64::from(start.entry.has_client()));
        Session {
            memory: start.node.session_memory.reserve(RESTING_BYTES),
            working_memory: Some(start.node.session_memory.reserve(WORKING_BYTES)),
            node: start.node,
            entry: start.entry,
            roles: Roles::new(start.role, &info.session_role_name),
            acts_for: None,
            settings,
            defaults_seen,
            txn: SessionTxn::default(),
            statements: Statements::shown_by(info.objects.clone()),
            portals: Portals::shown_by(info.objects.clone()),
            analysed: PlanCache::default(),
            notices: Vec::new(),
            counters: SessionCounters::new(database),
            info: Arc::new(info),
            catalog: (u64::MAX, Arc::default()),
            info_key: (u64::MAX, storage::Ts::default(), 0),
            statement_start: 0,
            named_under: u64::MAX,
            temporary: (u64::MAX, false),
            unanswered: Unanswered::Local,
            walsender: None,
        }
    }

    pub fn handle(&self) -> &Arc<SessionHandle> {
        &self.entry.handle
    }

    /// Whether its errors can quote rows that this node must not store.
    pub fn may_meet_regional_rows(&self) -> bool {
        self.node.catalog.snapshot(self.info.database).is_some_and(|catalog| catalog.has_strict_tablespace())
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub fn settings_mut(&mut self) -> &mut Settings {
        &mut self.settings
    }

    pub fn txn(&self) -> &SessionTxn {
        &self.txn
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    pub fn has_notices(&self) -> bool {
        !self.notices.is_empty()
    }

    pub fn superuser(&self) -> bool {
        self.info.superuser
    }

    pub(super) fn locks(&self) -> &Arc<SessionLocks> {
        &self.info.locks
    }

    pub(super) fn source(&self) -> SettingSource {
        SettingSource::Session { superuser: self.info.superuser }
    }

    /// The `SessionInfo` for a statement.
    pub fn info(&mut self) -> Result<Arc<SessionInfo>> {
        self.refresh_info()?;
        Ok(self.info.clone())
    }

    /// What the `SessionInfo`, apart from its timestamps, depends on: versions of the settings and of the catalog.
    fn picture_key(&mut self) -> Result<(u64, storage::Ts, u32)> {
        let settings = self.settings.live().version;
        let catalog = match &self.txn.handle {
            Some(handle) => run::snapshot(handle),
            None => self.newest_catalog()?,
        };
        Ok((settings, catalog.version, catalog.local_version))
    }

    /// As `refresh_info`, where the times do not matter: Bind comes before the statement begins.
    pub(super) fn refresh_names(&mut self) -> Result<()> {
        if self.picture_key()? == self.info_key { Ok(()) } else { self.refresh_info() }
    }

    /// Rebuilds the `SessionInfo` after a change.
    pub(super) fn refresh_info(&mut self) -> Result<()> {
        let key = self.picture_key()?;
        let (transaction_start, statement_start) = (self.txn.start, self.statement_start);
        if key == self.info_key {
            let same = (self.info.transaction_start, self.info.statement_start)
                == (transaction_start, statement_start);
            if same {
                return Ok(());
            }
            if let Some(info) = Arc::get_mut(&mut self.info) {
                info.transaction_start = transaction_start;
                info.statement_start = statement_start;
            } else {
                let info =
                    SessionInfo { transaction_start, statement_start, ..SessionInfo::clone(&self.info) };
                self.info = Arc::new(info);
            }
            return Ok(());
        }
        let catalog = match &self.txn.handle {
            Some(handle) => run::snapshot(handle).clone(),
            None => self.newest_catalog()?.clone(),
        };
        let acting = self.acting(&catalog);
        let info = SessionInfo {
            security_context: SecurityContext::Session,
            search_path: usable_schemas(
                &catalog,
                &self.settings.live().search_path,
                acting.role,
                &acting.name,
            ),
            superuser: member::is_superuser(&catalog, acting.role),
            role: acting.role,
            role_name: acting.name,
            session_role: acting.session_role,
            session_role_name: acting.session_name,
            catalog,
            transaction_start,
            statement_start,
            format: self.settings.live().format.clone(),
            lock_timeout: self.settings.live().lock_timeout,
            read_from: self.settings.live().read_from,
            tracking: self.settings.live().tracking,
            settings: self.settings.picture(),
            origins: self.settings.origins(),
            ..SessionInfo::clone(&self.info)
        };
        self.info = Arc::new(match self.acts_for {
            Some(owner) => info.acting_as(&info.catalog, owner, SecurityContext::Delegated),
            None => info,
        });
        self.info_key = key;
        self.info.locks.identity.acts_as(self.info.role);
        self.entry.handle.activity.lock().application_name = self.info.application_name().to_owned();
        Ok(())
    }

    /// Runs the next statements as an owner, or as the session's role again. Deferred checks can run an owner's code, so those
    /// that wait run first.
    pub(crate) async fn act_for(&mut self, owner: Option<Oid>) -> Result<()> {
        if owner == self.acts_for {
            return Ok(());
        }
        self.check_deferred().await?;
        self.info.effects.take().into_iter().try_for_each(|effect| self.apply(effect))?;
        (self.acts_for, self.info_key.0) = (owner, u64::MAX);
        self.refresh_info()
    }

    /// DISCARD SEQUENCES: `currval` and `lastval` know nothing any more.
    pub(super) fn forget_sequences(&mut self) {
        Arc::make_mut(&mut self.info).sequences = Arc::default();
    }

    /// The session waits for its client: a cancel from now on comes too late.
    pub fn idle(&mut self) {
        self.entry.handle.cancel.set_idle();
        self.settle_latency();
        self.follow_transaction_timeout();
        let mut activity = self.entry.handle.activity.lock();
        activity.set_idle(self.txn.phase);
        let settings = self.settings.live().version;
        if self.named_under != settings {
            self.named_under = settings;
            activity.application_name = self.settings.show("application_name").unwrap_or_default();
        }
    }

    /// The client is silent: frees what the next statement can rebuild, and recounts the session's memory.
    pub fn rest(&mut self) {
        self.analysed = PlanCache::default();
        self.memory = self.node.session_memory.reserve(RESTING_BYTES + self.statements.bytes());
        self.working_memory = None;
    }

    /// Ends `rest`.
    pub fn wake(&mut self) {
        self.working_memory = Some(self.node.session_memory.reserve(WORKING_BYTES));
    }

    /// Begins a command: records its start time, opens the implicit transaction.
    pub fn begin_command(&mut self) {
        self.entry.handle.cancel.begin();
        if self.entry.handle.is_terminated() {
            self.entry.handle.interrupt(CancelReason::Shutdown);
        }
        self.entry.handle.place.reclaim();
        self.statement_start = now();
        if self.txn.phase == Phase::Idle {
            self.follow_defaults();
            self.begin_transaction(Phase::Implicit);
        }
        (self.txn.is_plan_outdated, self.txn.was_refused) = (false, false);
        self.follow_catalog();
        self.follow_transaction_timeout();
    }

    /// Publishes the running query's text to other sessions.
    pub(super) fn show_text(&self, text: &str) {
        self.entry.handle.activity.lock().run(text, self.statement_start, self.txn.start);
        self.entry.handle.show_query_id(0);
    }

    pub(super) fn begin_transaction(&mut self, phase: Phase) {
        let live = self.settings.live();
        self.txn.modes = Modes {
            isolation: live.default_isolation,
            read_only: live.default_read_only,
            deferrable: live.default_deferrable,
        };
        self.txn.phase = phase;
        self.txn.start = self.statement_start;
        self.txn.undo = Some(self.settings.layers());
        self.txn.has_queried = false;
        self.txn.has_run_utility = false;
        self.txn.unlocked_plan = None;
        self.txn.read_checks = 0;
        self.txn.as_of = None;
        self.txn.unsealed = None;
    }

    /// The store's transaction for a statement that is about to run or to be planned.
    pub(super) fn ensure_handle(&mut self) -> Result<()> {
        if self.txn.handle.is_none() {
            let catalog = self.newest_catalog()?.clone();
            let options = run::options(&self.txn.modes);
            self.txn.handle = Some(TxnHandle::new(options, catalog, self.info.locks.clone()));
        }
        Ok(())
    }

    pub(super) fn newest_catalog(&mut self) -> Result<&Arc<CatalogSnapshot>> {
        let last_published = self.node.catalog.last_published();
        if self.catalog.0 != last_published {
            let newest = run::catalog(&self.node, self.info.database)?;
            self.catalog = (last_published, Arc::new(CatalogSnapshot::clone(&newest)));
        }
        Ok(&self.catalog.1)
    }

    /// Lets the next statement be analysed with the catalog entries that it will run with.
    pub(super) fn follow_catalog(&mut self) {
        if let Some(handle) = &mut self.txn.handle {
            handle.follow_catalog(&self.node);
        }
    }

    /// Gives the newest catalog to the transaction, with the newest storage of every table.
    pub(super) fn refresh_catalog(&mut self) -> Result<()> {
        self.newest_catalog()?;
        let keeps_snapshot = !self.sees_newest();
        match &mut self.txn.handle {
            Some(handle) if keeps_snapshot => handle.adopt_tables(&self.catalog.1)?,
            Some(handle) => handle.refresh_catalog(&self.catalog.1),
            None => {}
        }
        Ok(())
    }

    /// Whether the next statement gets a snapshot of its own.
    pub(super) fn sees_newest(&self) -> bool {
        !self.txn.has_queried || !self.txn.modes.isolation.keeps_snapshot()
    }

    /// Begins a query in the transaction: a new snapshot under READ COMMITTED.
    pub(super) fn start_query(&mut self) -> Result<()> {
        self.ensure_handle()?;
        if self.sees_newest() {
            self.refresh_catalog()?;
        } else {
            self.follow_catalog();
        }
        let keeps = self.txn.modes.isolation.keeps_snapshot() && self.txn.in_block();
        let handle = self.txn.handle.as_mut().expect("ensured above");
        if keeps {
            handle.open(&self.node);
        }
        self.info.locks.identity.begin_statement(self.node.db.snapshot_ts());
        handle.start_statement();
        self.info.locks.identity.enter(self.txn.modes, self.txn.savepoints.len());
        self.info.pending_sleep.clear();
        self.info.locks.clear();
        self.txn.has_queried = true;
        self.unanswered = Unanswered::Fresh;
        Ok(())
    }
}
