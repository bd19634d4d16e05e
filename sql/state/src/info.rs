//! What a running statement may know about its session: an immutable snapshot, taken when the statement starts, so that
//! kernels, executors and remote fragments need no session lock.
//!
//! - `role`: the roles that it may assume; `security_context`: running as an object's owner.
//! - `identity`: its transaction. `locks`: its advisory locks. `sequences`: its values of sequences.
//! - `effects`: changes that functions request. `objects`: its prepared statements and cursors; `opened`: its cursors;
//!   `stats`: its counters. `event`: its running event triggers. `plan_cache_key`: the state that its plans depend on.
//! - `profiler`: the times and steps of its functions, under EXPLAIN.

pub mod effects;
pub mod event;
pub mod identity;
pub mod locks;
pub mod objects;
pub mod opened;
mod plan_cache_key;
pub mod profiler;
pub mod role;
mod security_context;
pub mod sequences;
mod stats;

pub use plan_cache_key::PlanCacheKey;
pub use security_context::SecurityContext;

use crate::shared::activity::Activity;
use crate::shared::{NodeView, Sessions, WaitEvent};
use effects::{CurrentCache, Effects};
use locks::SessionLocks;
use objects::SessionObjects;
use sequences::SessionSequences;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::privilege::object::require_schema;
use sql_catalog::settings::{Origins, ReadFrom, SettingsSnapshot, Tracking, split_identifiers};
use sql_functions::random::Random;
use sql_syntax::words::Privileges;
use sql_types::types::format::OutputFormat;
use sql_types::version::{Behavior, PostgresVersion};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// Shared by every part of one statement's execution.
#[derive(Clone, Debug)]
pub struct SessionInfo {
    /// Process id as the client sees it (BackendKeyData).
    pub pid: i32,
    /// The catalog as of the statement: values that name objects are read and printed through it.
    pub catalog: Arc<CatalogSnapshot>,
    pub database: Oid,
    pub database_name: Arc<str>,
    pub role: Oid,
    pub role_name: Arc<str>,
    /// The authenticated role.
    pub authenticated: Oid,
    /// The session role, which applies without SET ROLE.
    pub session_role: Oid,
    pub session_role_name: Arc<str>,
    pub superuser: bool,
    pub security_context: SecurityContext,
    /// While a function runs that has changed settings: the version of `effects` that this is, and what it began as.
    pub changed_from: Option<(u64, Arc<SessionInfo>)>,
    pub current_cache: CurrentCache,
    /// Schemas of `search_path` that exist, in order, without the implicit `pg_catalog`.
    pub search_path: Arc<[Oid]>,
    /// Start of the transaction, microseconds since 2000-01-01 UTC: `now()`.
    pub transaction_start: i64,
    /// Start of the statement, same unit: `statement_timestamp()`.
    pub statement_start: i64,
    pub format: OutputFormat,
    /// `None`: wait for locks without limit.
    pub lock_timeout: Option<std::time::Duration>,
    pub read_from: ReadFrom,
    pub tracking: Tracking,
    /// What `currval` and `lastval` return.
    pub sequences: Arc<SessionSequences>,
    /// The sleep that `pg_sleep` requested and the executor has yet to perform.
    pub pending_sleep: Arc<PendingSleep>,
    /// Effects that functions requested and the session has yet to apply.
    pub effects: Arc<Effects>,
    pub random: Arc<Random>,
    /// Prepared statements and cursors.
    pub objects: Arc<SessionObjects>,
    /// `pg_trigger_depth`.
    pub trigger_depth: Arc<TriggerDepth>,
    /// All sessions of the node, this one among them.
    pub sessions: Arc<Sessions>,
    /// `None` in the internal session.
    pub node: Option<Arc<NodeView>>,
    /// Advisory locks, held and requested.
    pub locks: Arc<SessionLocks>,
    /// Every setting by lower-case name, for `current_setting` and `pg_settings`.
    pub settings: Arc<SettingsSnapshot>,
    pub origins: Origins,
    /// The step of a saga that the statement belongs to.
    pub saga: Option<Arc<RunningStep>>,
}

/// Settings that decide what a plan does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlanSettings {
    /// `row_security`: queries leave out the rows that policies hide, rather than fail.
    pub hides_rows: bool,
    /// `session_replication_role`: foreign keys and ordinary triggers do not fire on a replica.
    pub is_replica: bool,
    /// `phantom.read_from`: the plan has to record whether it can run elsewhere.
    pub may_travel: bool,
    /// It decides what the names of functions and of catalog columns mean.
    pub postgres_version: PostgresVersion,
}

impl SessionInfo {
    /// Fails after a cancel request or a timeout, for work that has no token. It locks the session table.
    pub fn check_cancel(&self) -> Result<()> {
        self.sessions.find(self.pid).map_or(Ok(()), |handle| handle.cancel.check_with_deadline())
    }

    /// `phantom.postgres_version`.
    pub fn postgres_version(&self) -> PostgresVersion {
        self.format.postgres_version
    }

    /// What depends on that version.
    pub fn behavior(&self) -> &'static Behavior {
        self.postgres_version().behavior()
    }

    pub fn plan_settings(&self) -> PlanSettings {
        PlanSettings {
            hides_rows: self.settings.has_row_security(),
            is_replica: self.settings.is_replica(),
            may_travel: self.read_from != ReadFrom::Leader,
            postgres_version: self.postgres_version(),
        }
    }

    /// The internal session, for catalog expressions that do not depend on a session.
    pub fn neutral() -> SessionInfo {
        let nobody: Arc<str> = Arc::from("");
        SessionInfo {
            pid: 0,
            catalog: Arc::default(),
            database: Oid::NONE,
            database_name: nobody.clone(),
            role: Oid::NONE,
            role_name: nobody.clone(),
            authenticated: Oid::NONE,
            session_role: Oid::NONE,
            session_role_name: nobody,
            superuser: false,
            security_context: SecurityContext::Session,
            changed_from: None,
            current_cache: CurrentCache::default(),
            search_path: Arc::from([Oid::PUBLIC]),
            transaction_start: 0,
            statement_start: 0,
            format: OutputFormat::default(),
            lock_timeout: None,
            read_from: ReadFrom::Leader,
            tracking: Tracking::default(),
            sequences: Arc::default(),
            pending_sleep: Arc::default(),
            locks: Arc::default(),
            effects: Arc::default(),
            random: Arc::default(),
            objects: Arc::default(),
            trigger_depth: Arc::default(),
            sessions: Arc::default(),
            node: None,
            settings: Arc::default(),
            origins: Origins::default(),
            saga: None,
        }
    }

    /// Publishes the session's identity: the role that logged in, whatever role it acts as later.
    pub fn introduce(&self, activity: &mut Activity) {
        activity.database = self.database;
        activity.database_name = self.database_name.clone();
        activity.role = self.authenticated;
        activity.role_name = self.role_name.clone();
        activity.application_name = self.application_name().to_owned();
    }

    pub fn application_name(&self) -> &str {
        self.settings.get("application_name").map_or("", String::as_str)
    }

    /// The schema of the session's temporary objects, once there is one.
    pub fn temporary_schema(&self, catalog: &CatalogSnapshot) -> Option<Oid> {
        let is_visible = self.security_context != SecurityContext::Delegated;
        catalog.schema(&self.temporary_schema_name()).filter(|_| is_visible)
    }

    /// Whether a schema holds the temporary objects of another session.
    pub fn is_others_schema(&self, schema: Oid, catalog: &CatalogSnapshot) -> bool {
        catalog.is_temporary(schema) && self.temporary_schema(catalog) != Some(schema)
    }

    /// The schemas of a search path, the session's own where the path names it.
    pub fn schemas(&self, path: &[Oid], catalog: &CatalogSnapshot) -> Vec<Oid> {
        let one = |schema: &Oid| match *schema {
            Oid::PG_TEMP => self.temporary_schema(catalog),
            schema => Some(schema),
        };
        path.iter().filter_map(one).collect()
    }

    /// Where an unqualified relation or type is looked for: the session's own come first, unless the path says where.
    pub fn searched(&self, path: &[Oid], catalog: &CatalogSnapshot) -> Vec<Oid> {
        let mut schemas = self.schemas(path, catalog);
        if !schemas.contains(&Oid::PG_CATALOG) {
            schemas.insert(0, Oid::PG_CATALOG);
        }
        let own = self.temporary_schema(catalog).filter(|own| !schemas.contains(own));
        schemas.splice(0..0, own);
        schemas
    }

    /// The schemas that a search path lists before `pg_catalog`. Only their objects hide built-in types and system catalogs.
    pub fn before_pg_catalog(&self, path: &[Oid], catalog: &CatalogSnapshot) -> Vec<Oid> {
        self.schemas(&path[..path.iter().position(|it| *it == Oid::PG_CATALOG).unwrap_or(0)], catalog)
    }

    /// The name of the temporary schema: sessions have numbers of their own.
    pub fn temporary_schema_name(&self) -> String {
        temporary_schema_of(self.pid)
    }

    /// A count that changes with each effect that no rollback undoes: on a sequence, or on a session-level advisory lock.
    pub fn lasting_effects(&self) -> u64 {
        self.sequences.calls() + self.locks.session_calls.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Waits for the sleeps and locks that functions have requested so far. Call it before sending a row that they computed.
    pub async fn settle(&self) -> sql_types::Result<()> {
        if self.pending_sleep.is_requested() {
            // Unlike a wait for a lock, a sleep is no sign of overload.
            let session = self.sessions.find(self.pid);
            let _shown =
                session.as_ref().inspect(|it| it.place.lend()).map(|it| it.show_wait(WaitEvent::Sleep));
            self.pending_sleep.wait().await;
        }
        self.locks.settle(self.lock_timeout()).await
    }
}

/// A search path with `pg_catalog`, which comes first unless the path lists it.
pub fn with_pg_catalog(path: &[Oid]) -> impl Iterator<Item = Oid> {
    let implicit = (!path.contains(&Oid::PG_CATALOG)).then_some(Oid::PG_CATALOG);
    implicit.into_iter().chain(path.iter().copied())
}

/// The name of a session's temporary schema.
pub fn temporary_schema_of(pid: i32) -> String {
    // Each commit asks for it, and this takes a third of the instructions of `format!`.
    String::with_capacity(32) + "pg_temp_" + pid.format_into(&mut core::fmt::NumBuffer::new())
}

/// The schemas of `search_path` that exist and that a role may use.
pub(crate) fn schemas_of(
    catalog: &CatalogSnapshot,
    settings: &SettingsSnapshot,
    role: Oid,
    role_name: &str,
) -> Arc<[Oid]> {
    let path = settings.get("search_path").and_then(|path| split_identifiers(path)).unwrap_or_default();
    usable_schemas(catalog, &path, role, role_name)
}

pub fn usable_schemas(catalog: &CatalogSnapshot, path: &[String], role: Oid, role_name: &str) -> Arc<[Oid]> {
    let mut found = Vec::new();
    for name in path {
        if name == "pg_temp" {
            found.push(Oid::PG_TEMP);
            continue;
        }
        let name = if name == "$user" { role_name } else { name.as_str() };
        if let Some(oid) = catalog.schema(name)
            && !found.contains(&oid)
            // The internal session only binds stored definitions.
            && (role == Oid::NONE || require_schema(catalog, role, oid, Privileges::USAGE).is_ok())
        {
            found.push(oid);
        }
    }
    found.into()
}

/// Time that a statement has still to sleep. Kernels do not wait; they record the request here, and the executor waits before
/// the rows go out, where a cancel or a timeout reaches it.
#[derive(Debug, Default)]
pub struct PendingSleep(std::sync::atomic::AtomicU64);

impl PendingSleep {
    pub fn request(&self, time: std::time::Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let add = |sum: u64| Some(sum.saturating_add(micros));
        let order = std::sync::atomic::Ordering::Relaxed;
        // The closure always returns a value, so the update cannot fail.
        let _ = self.0.try_update(order, order, add);
    }

    fn is_requested(&self) -> bool {
        self.0.load(std::sync::atomic::Ordering::Relaxed) > 0
    }

    /// Sleeps for the time requested so far.
    async fn wait(&self) {
        let micros = self.0.swap(0, std::sync::atomic::Ordering::Relaxed);
        tokio::time::sleep(std::time::Duration::from_micros(micros)).await;
    }

    /// A new statement starts without a pending sleep.
    pub fn clear(&self) {
        self.0.store(0, std::sync::atomic::Ordering::Relaxed);
    }
}

/// The nesting of triggers. Event triggers do not count for the depth.
#[derive(Debug, Default)]
pub struct TriggerDepth {
    depth: std::sync::atomic::AtomicI32,
    pub events: event::FiredEvents,
}

impl TriggerDepth {
    /// Increments the depth until the guard is dropped.
    pub fn enter(&self) -> InTrigger<'_> {
        self.depth.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        InTrigger(self)
    }

    pub fn now(&self) -> i32 {
        self.depth.load(std::sync::atomic::Ordering::Relaxed)
    }
}

/// A running trigger.
pub struct InTrigger<'a>(&'a TriggerDepth);

impl Drop for InTrigger<'_> {
    fn drop(&mut self) {
        self.0.depth.fetch_sub(1, std::sync::atomic::Ordering::Relaxed);
    }
}

/// The step that a statement belongs to.
#[derive(Debug)]
pub struct RunningStep {
    pub saga: i64,
    /// The same for every attempt, and for no other step: `saga_step_key()`.
    pub key: String,
}

/// 55000 outside a step.
pub fn running_step<'s>(session: &'s SessionInfo, function: &str) -> Result<&'s RunningStep> {
    session.saga.as_deref().ok_or_else(|| {
        let message = format!("{function}() can only be called by a step of a saga");
        SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    })
}
