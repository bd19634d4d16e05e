//! What a running statement may know about its session: an immutable picture, taken when the
//! statement starts, so that kernels, executors and remote fragments need no session lock.

use crate::Oid;
use crate::catalog::CatalogSnapshot;
use crate::node::{SequenceState, SqlNode};
use crate::privilege::object::require_schema;
use crate::session::effects::Effects;
use crate::session::hub::Sessions;
use crate::session::kept::Kept;
use crate::session::locks::SessionLocks;
use crate::session::random::Random;
use crate::session::settings::split_identifiers;
use crate::types::format::OutputFormat;
use crate::words::Privileges;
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
    /// Who logged in.
    pub authenticated: Oid,
    /// Who acts where SET ROLE has not changed that.
    pub session_role: Oid,
    pub session_role_name: Arc<str>,
    pub superuser: bool,
    pub behalf: Behalf,
    /// While a function runs that has changed settings: the version of `effects` that this is, and what it began as.
    pub changed_from: Option<(u64, Arc<SessionInfo>)>,
    /// Schemas of `search_path` that exist, in order, without the implicit `pg_catalog`.
    pub search_path: Arc<[Oid]>,
    /// Start of the transaction, microseconds since 2000-01-01 UTC: `now()`.
    pub transaction_start: i64,
    /// Start of the statement, same unit: `statement_timestamp()`.
    pub statement_start: i64,
    pub format: OutputFormat,
    /// `None`: wait for locks without limit.
    pub lock_timeout: Option<std::time::Duration>,
    /// What `currval` and `lastval` answer.
    pub sequences: Arc<SessionSequences>,
    /// What `pg_sleep` asked for and the executor has still to wait.
    pub nap: Arc<Nap>,
    /// What functions asked for and the session has still to do.
    pub effects: Arc<Effects>,
    pub random: Arc<Random>,
    /// Prepared statements and cursors.
    pub kept: Arc<Kept>,
    /// `pg_trigger_depth`.
    pub trigger_depth: Arc<TriggerDepth>,
    /// All sessions of the node, this one among them.
    pub sessions: Arc<Sessions>,
    /// What the node knows of its storage; `None` where there is no node (tests).
    pub node: Option<Arc<SqlNode>>,
    /// Advisory locks, held and asked for.
    pub locks: Arc<SessionLocks>,
    /// Every setting by lower-case name, for `current_setting` and `pg_settings`.
    pub settings: Arc<std::collections::HashMap<String, String>>,
    /// The step of a saga that the statement belongs to.
    pub saga: Option<Arc<crate::saga::RunningStep>>,
}

/// On whose behalf a statement runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behalf {
    /// That of the session's role.
    #[default]
    Session,
    /// That of an owner: of a table, while its rows follow those that they refer to, or of a SECURITY DEFINER function.
    Owner,
    /// That of a relation's owner, whatever role keeps the relation in order: PostgreSQL's security-restricted operation.
    /// Nothing of the session's own may change by what it runs.
    Upkeep,
}

impl Behalf {
    /// Where the session's roles cannot be changed, in the words of PostgreSQL's errors; `None`: they can.
    pub(crate) fn keeps_role(self) -> Option<&'static str> {
        match self {
            Behalf::Session => None,
            Behalf::Owner => Some("security-definer function"),
            Behalf::Upkeep => Some("security-restricted operation"),
        }
    }
}

/// Settings that decide what a plan does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlanSettings {
    /// `row_security`: queries leave out the rows that policies hide, rather than fail.
    pub hides_rows: bool,
    /// `session_replication_role`: foreign keys and ordinary triggers have done their work elsewhere.
    pub is_replica: bool,
}

impl SessionInfo {
    pub(crate) fn plan_settings(&self) -> PlanSettings {
        PlanSettings {
            hides_rows: self.settings.get("row_security").is_none_or(|value| value == "on"),
            is_replica: self.settings.get("session_replication_role").is_some_and(|value| value == "replica"),
        }
    }

    /// Nobody's session: for expressions of the catalog that mean the same to everybody.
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
            behalf: Behalf::Session,
            changed_from: None,
            search_path: Arc::from([Oid::PUBLIC]),
            transaction_start: 0,
            statement_start: 0,
            format: OutputFormat::default(),
            lock_timeout: None,
            sequences: Arc::default(),
            nap: Arc::default(),
            locks: Arc::default(),
            effects: Arc::default(),
            random: Arc::default(),
            kept: Arc::default(),
            trigger_depth: Arc::default(),
            sessions: Arc::default(),
            node: None,
            settings: Arc::default(),
            saga: None,
        }
    }

    pub fn application_name(&self) -> &str {
        self.settings.get("application_name").map_or("", String::as_str)
    }

    /// The schema of the session's temporary objects, once there is one.
    pub fn temporary_schema(&self, catalog: &CatalogSnapshot) -> Option<Oid> {
        catalog.schema(&self.temporary_schema_name())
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
        let own = self.temporary_schema(catalog).filter(|own| !schemas.contains(own));
        schemas.splice(0..0, own);
        schemas
    }

    /// Its name: sessions have numbers of their own.
    pub fn temporary_schema_name(&self) -> String {
        format!("pg_temp_{}", self.pid)
    }

    /// Waits for what functions have asked for so far: time to pass, locks. To be called before a row
    /// that they stand in goes out.
    pub async fn settle(&self) -> crate::Result<()> {
        self.nap.wait().await;
        self.locks.settle(self.lock_timeout).await
    }
}

/// The schemas of `search_path` that exist and that a role may use.
pub(crate) fn schemas_of(
    catalog: &CatalogSnapshot,
    settings: &std::collections::HashMap<String, String>,
    role: Oid,
    role_name: &str,
) -> Arc<[Oid]> {
    let path = settings.get("search_path").and_then(|path| split_identifiers(path)).unwrap_or_default();
    usable_schemas(catalog, &path, role, role_name)
}

pub(super) fn usable_schemas(
    catalog: &CatalogSnapshot,
    path: &[String],
    role: Oid,
    role_name: &str,
) -> Arc<[Oid]> {
    let mut found = Vec::new();
    for name in path {
        if name == "pg_temp" {
            found.push(Oid::PG_TEMP);
            continue;
        }
        let name = if name == "$user" { role_name } else { name.as_str() };
        if let Some(oid) = catalog.schema(name)
            && !found.contains(&oid)
            // Nobody's session reads what definitions mean.
            && (role == Oid::NONE || require_schema(catalog, role, oid, Privileges::USAGE).is_ok())
        {
            found.push(oid);
        }
    }
    found.into()
}

/// Time that a statement has still to sleep. Kernels do not wait; they ask here, and the executor
/// waits before the rows go out, where a cancel or a timeout reaches it.
#[derive(Debug, Default)]
pub struct Nap(std::sync::atomic::AtomicU64);

impl Nap {
    pub fn ask(&self, time: std::time::Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let add = |sum: u64| Some(sum.saturating_add(micros));
        let order = std::sync::atomic::Ordering::Relaxed;
        // The closure always answers: there is no failure to look at.
        let _ = self.0.fetch_update(order, order, add);
    }

    /// Waits for what was asked so far.
    pub async fn wait(&self) {
        if self.0.load(std::sync::atomic::Ordering::Relaxed) == 0 {
            return;
        }
        let micros = self.0.swap(0, std::sync::atomic::Ordering::Relaxed);
        tokio::time::sleep(std::time::Duration::from_micros(micros)).await;
    }

    /// A new statement owes nothing.
    pub fn clear(&self) {
        self.0.store(0, std::sync::atomic::Ordering::Relaxed);
    }
}

/// Triggers that run inside of each other.
#[derive(Debug, Default)]
pub struct TriggerDepth(std::sync::atomic::AtomicI32);

impl TriggerDepth {
    /// One more, until the guard goes.
    pub(crate) fn enter(&self) -> InTrigger<'_> {
        self.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        InTrigger(self)
    }

    pub(crate) fn now(&self) -> i32 {
        self.0.load(std::sync::atomic::Ordering::Relaxed)
    }
}

/// A running trigger.
pub(crate) struct InTrigger<'a>(&'a TriggerDepth);

impl Drop for InTrigger<'_> {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, std::sync::atomic::Ordering::Relaxed);
    }
}

/// The values that `nextval` gave to this session.
#[derive(Debug, Default)]
pub struct SessionSequences(parking_lot::Mutex<SequenceValues>);

#[derive(Debug, Default)]
struct SequenceValues {
    by_sequence: std::collections::HashMap<Oid, i64>,
    last: Option<Oid>,
    /// Values fetched for calls of `nextval` that are still to come.
    fetched: std::collections::HashMap<Oid, std::collections::VecDeque<i64>>,
    /// What `setval` asked for and the statement has still to store.
    unstored: Vec<(Oid, SequenceState)>,
}

impl SessionSequences {
    pub fn record(&self, sequence: Oid, value: i64) {
        let mut values = self.0.lock();
        values.by_sequence.insert(sequence, value);
        values.last = Some(sequence);
    }

    /// `currval`; `None`: not yet defined in this session.
    pub fn current(&self, sequence: Oid) -> Option<i64> {
        self.0.lock().by_sequence.get(&sequence).copied()
    }

    /// `lastval`.
    pub fn last(&self) -> Option<i64> {
        let values = self.0.lock();
        values.last.and_then(|sequence| values.by_sequence.get(&sequence).copied())
    }

    /// `nextval` inside an expression: a value that was fetched for it. `None`: there is none left.
    pub fn give(&self, sequence: Oid) -> Option<i64> {
        let value = self.0.lock().fetched.get_mut(&sequence)?.pop_front()?;
        self.record(sequence, value);
        Some(value)
    }

    /// How many values are fetched and not given yet.
    pub fn fetched(&self, sequence: Oid) -> usize {
        self.0.lock().fetched.get(&sequence).map_or(0, std::collections::VecDeque::len)
    }

    pub fn add_fetched(&self, sequence: Oid, values: Vec<i64>) {
        self.0.lock().fetched.entry(sequence).or_default().extend(values);
    }

    /// `setval` inside an expression: `currval` answers at once, the statement stores it at its end.
    pub fn set(&self, sequence: Oid, state: SequenceState) {
        let mut values = self.0.lock();
        values.fetched.remove(&sequence);
        if state.called {
            values.by_sequence.insert(sequence, state.last);
        }
        values.unstored.push((sequence, state));
    }

    /// Whether the statement has set the sequence and not stored it.
    pub fn is_unstored(&self, sequence: Oid) -> bool {
        self.0.lock().unstored.iter().any(|(oid, _)| *oid == sequence)
    }

    /// What is to be stored, in the order of the calls.
    pub fn take_unstored(&self) -> Vec<(Oid, SequenceState)> {
        std::mem::take(&mut self.0.lock().unstored)
    }

    /// DISCARD SEQUENCES.
    pub fn clear(&self) {
        *self.0.lock() = SequenceValues::default();
    }
}
