//! Runs the steps of `ddl::migrate`, each in a transaction of its own. The header of that module describes the migration.

use super::Session;
use futures::future::BoxFuture;
use sql_catalog::catalog::migrate::{erase_obsolete_signatures, is_complete, set_complete};
use sql_catalog::catalog::{Change, Descriptor};
use sql_catalog::txn_error;
use sql_ddl::ddl::migrate::{Definitions, Step, pending};
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use sql_syntax::Isolation;
use sql_types::{Oid, Result, SqlState};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use txn::TxnOptions;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a step has met a full disk or an unavailable range, in multiples of its duration: each attempt may block its table
/// and fill the disk again.
const PAUSE_FACTOR: u32 = 10;
/// This is short, because sessions queue behind a step while it waits for a lock.
const LOCK_TIMEOUT: &str = "200ms";
const TRANSIENT_ERRORS: [SqlState; 6] = [
    SqlState::DISK_FULL,
    // An unavailable range has this code.
    SqlState::SYSTEM_ERROR,
    SqlState::LOCK_NOT_AVAILABLE,
    SqlState::OBJECT_IN_USE,
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
];

/// Migrates all databases, before a leader takes sessions. Steps that are blocked follow in the background.
pub(crate) async fn at_start(node: &Arc<SqlNode>) -> Result<()> {
    let is_complete = is_complete(&node.db.view(node.db.snapshot_ts())).await?;
    let definitions = if is_complete { Definitions::Current } else { Definitions::MayBeOld };
    Migration { definitions, ..Migration::new(None, Arc::default()) }.start(node.clone()).await;
    Ok(())
}

/// Erases obsolete name rows. No transaction may create a function meanwhile, so this precedes the sessions of gateways too.
pub(crate) async fn before_gateways(node: &SqlNode) {
    // A full disk must not keep the node from serving.
    if let Err(error) = erase_obsolete_signatures(&node.db, &node.catalog.all()).await {
        tracing::warn!(%error, "could not erase obsolete function signatures; the next leader retries");
    }
}

impl Session {
    /// Returns the databases that the open transaction has restored or copied.
    pub(super) fn new_databases(&self) -> Vec<Oid> {
        let changes = self.txn.handle.iter().flat_map(|handle| handle.catalog().changes());
        let written = changes.filter_map(|change| match change {
            Change::Put(object) if matches!(**object, Descriptor::Database(_)) => Some(object.oid()),
            _ => None,
        });
        written.filter(|database| self.node.catalog.snapshot(*database).is_none()).collect()
    }

    /// Migrates them after the commit. That goes on if the session ends.
    pub(super) fn migrate_databases(&self, databases: Vec<Oid>) -> BoxFuture<'static, ()> {
        let migration = Migration::new(Some(databases), self.entry.sessions.clone());
        let task = tokio::spawn(migration.start(self.node.clone()));
        Box::pin(async move { drop(task.await) })
    }
}

struct Migration {
    /// `None` stands for all.
    databases: Option<Vec<Oid>>,
    definitions: Definitions,
    sessions: Arc<Sessions>,
    /// An attempt may block a table for long, so only the next start repeats these.
    failed: HashSet<(Oid, Step)>,
    /// The steps that were blocked in the last round, each with the reason that the log has.
    blocked: HashMap<(Oid, Step), String>,
    /// The time from the last round to the next.
    pause: Duration,
}

impl Migration {
    fn new(databases: Option<Vec<Oid>>, sessions: Arc<Sessions>) -> Migration {
        let (failed, blocked) = Default::default();
        Migration {
            databases,
            definitions: Definitions::Current,
            sessions,
            failed,
            blocked,
            pause: RETRY_INTERVAL,
        }
    }

    /// Runs the first round, and leaves the others to a task.
    fn start(mut self, node: Arc<SqlNode>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let is_last = self.has_no_old_writer(&node);
            if self.round(&node, is_last).await {
                return;
            }
            let (stops, node) = (node.stops(), Arc::downgrade(&node));
            let retries = async move {
                loop {
                    tokio::time::sleep(self.pause).await;
                    let Some(node) = node.upgrade() else { return };
                    let is_last = self.has_no_old_writer(&node);
                    if (is_last || !self.blocked.is_empty()) && self.round(&node, is_last).await {
                        return;
                    }
                }
            };
            tokio::spawn(async move {
                tokio::select! {
                    () = retries => {}
                    () = stops => {}
                }
            });
        })
    }

    /// Whether no more old forms can be committed, by a node of the previous release or by a transaction that it has prepared.
    fn has_no_old_writer(&self, node: &SqlNode) -> bool {
        self.definitions == Definitions::Current
            || node.db.format() == cluster::Format::CURRENT
                && node.prepared.list().is_ok_and(|all| all.is_empty())
    }

    /// Attempts each pending step once. Returns whether the migration is over.
    async fn round(&mut self, node: &Arc<SqlNode>, is_last: bool) -> bool {
        let was_blocked = std::mem::take(&mut self.blocked);
        self.pause = RETRY_INTERVAL;
        let mut databases = self
            .databases
            .clone()
            .unwrap_or_else(|| node.catalog.all().iter().map(|it| it.database).collect());
        databases.sort_unstable();
        let mut attempted = self.failed.clone();
        for database in databases {
            while let Some(catalog) = node.catalog.snapshot(database) {
                let mut steps = pending(&catalog, self.definitions);
                steps.retain(|step| attempted.insert((database, *step)));
                if steps.is_empty() {
                    break;
                }
                for step in steps {
                    self.attempt(node, (database, step), was_blocked.get(&(database, step))).await;
                }
            }
        }
        let is_over = is_last && self.blocked.is_empty();
        if is_over && self.failed.is_empty() && self.definitions == Definitions::MayBeOld {
            let mut txn = node.db.begin(TxnOptions::default());
            txn.start_statement();
            set_complete(&mut txn);
            match txn.commit().await.map_err(txn_error) {
                Ok(_) => tracing::info!("the migration is complete"),
                Err(error) => tracing::warn!(%error, "the end of the migration was not recorded"),
            }
        }
        is_over
    }

    async fn attempt(&mut self, node: &Arc<SqlNode>, key: (Oid, Step), last_reason: Option<&String>) {
        let Some(catalog) = node.catalog.snapshot(key.0) else { return };
        let (database, step) = (catalog.get(key.0).map_or("", |it| it.name()), &*key.1.describe(&catalog));
        if last_reason.is_none() {
            tracing::info!(database, step, "a step of the migration begins");
        }
        let began = Instant::now();
        match self.commit(node, key).await {
            Ok(()) => tracing::info!(database, step, "a step of the migration is done"),
            Err(error) if TRANSIENT_ERRORS.contains(&error.code()) => {
                if [SqlState::DISK_FULL, SqlState::SYSTEM_ERROR].contains(&error.code()) {
                    self.pause += began.elapsed() * PAUSE_FACTOR;
                }
                let reason = error.to_string();
                if last_reason != Some(&reason) {
                    tracing::warn!(database, step, reason, "a step of the migration waits");
                }
                self.blocked.insert(key, reason);
            }
            Err(error) => {
                tracing::error!(database, step, %error, "a step of the migration has failed; the next start repeats it");
                self.failed.insert(key);
            }
        }
    }

    async fn commit(&self, node: &Arc<SqlNode>, (database, step): (Oid, Step)) -> Result<()> {
        let mut session = Session::of_role(node, &self.sessions, database, Oid::BOOTSTRAP_ROLE)?;
        let timeouts = [("statement_timeout", "0"), ("lock_timeout", LOCK_TIMEOUT)];
        session.apply_startup(&[], &timeouts.map(|(name, value)| (name.to_owned(), value.to_owned())))?;
        let info = session.begin_alone(Isolation::ReadCommitted, "migration").await?;
        let done = async { step.run(&mut session.context(&info)?).await }.await;
        session.end_alone(done).await?;
        step.committed(node, database).await;
        Ok(())
    }
}
