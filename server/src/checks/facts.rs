//! What the checks judge, and how it is measured. Nothing here writes, and nothing scans a user's table.

use super::fallback::{Stop, Waits};
use super::probe::Fact;
use super::trends::{self, Counters, Recent, Trends};
use crate::machine;
use crate::role::{Role, Services, node_rows};
use cluster::health::FailureTolerance;
use cluster::net::RangeNote;
use parking_lot::Mutex;
use sql::access::{sequence, subscription::progress};
use sql::catalog::{CatalogSnapshot, SequenceDescriptor, schema_name};
use sql::node::SqlNode;
use sql::quote::quote_identifier;
use sql::saga_runner::{StuckSaga, stuck_sagas};
use sql::shared::backups::{Backups, ScheduleRow};
use sql::shared::{JobRecord, NodeRow, PreparedInfo};
use sql::types::now;
use sql::{Oid, Result, SqlError};
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;
use storage::engine::RangeId;
use storage::vfs::DiskSpace;

/// A check reports at most this many findings.
pub(super) const MAX_FINDINGS: usize = 1000;
/// A statement that has run for this long is reported while it waits for a lock.
pub(super) const LONG_LOCK_WAIT: Duration = Duration::from_secs(10);
/// The state of a range whose replicas cannot be where its policy wants them.
pub(super) const UNMET: &str = "unmet";
/// The blockers of only so many sessions are looked up, because each lookup may ask all gateways.
const MAX_BLOCKER_LOOKUPS: usize = 10;

/// The sizes of slots may be in an unavailable range. Which slots are lost must be known even then.
const SLOT_SIZE_TIMEOUT: Duration = Duration::from_secs(2);

/// Only the meta leader knows more than `machine`.
pub(super) struct Facts {
    pub(super) machine: Fact<Machine>,
    pub(super) cluster: Fact<ClusterState>,
    pub(super) sessions: Fact<Vec<OpenTransaction>>,
    pub(super) slots: Fact<Vec<Slot>>,
    pub(super) sagas: Fact<Vec<(Database, StuckSaga)>>,
    pub(super) subscriptions: Fact<Vec<FailingSubscription>>,
    pub(super) sequences: Fact<Vec<Sequence>>,
}

/// This node's machine and process. A value is `None` if the system does not report it.
pub(super) struct Machine {
    pub(super) node: u64,
    pub(super) disk: Option<DiskSpace>,
    /// The open file descriptors, and their limit.
    pub(super) files: Option<(usize, usize)>,
    pub(super) resident_bytes: Option<u64>,
    pub(super) budget_bytes: u64,
    pub(super) clock_offset_millis: i64,
    /// The node has no master key, though another member has one.
    pub(super) lacks_key: bool,
    pub(super) recent: Recent,
}

/// What the meta leader has in memory.
pub(super) struct ClusterState {
    /// The members that have not been removed.
    pub(super) nodes: Vec<NodeRow>,
    pub(super) tolerance: FailureTolerance,
    /// The placed ranges that are not as they should be.
    pub(super) ranges: Vec<RangeNote>,
    pub(super) schedules: Vec<ScheduleRow>,
    /// The timestamps of the schedules are compared with this one.
    pub(super) clock: Ts,
    pub(super) jobs: Vec<JobRecord>,
    /// Each prepared transaction comes with its age.
    pub(super) prepared: Vec<(PreparedInfo, Duration)>,
    pub(super) connections: usize,
    pub(super) max_connections: usize,
}

pub(super) struct OpenTransaction {
    pub(super) pid: i32,
    pub(super) role: Oid,
    pub(super) age: Duration,
    /// It is set if the session has a long lock wait. The list of blockers is empty if they were not looked up.
    pub(super) blockers: Option<Vec<u64>>,
}

pub(super) struct Slot {
    pub(super) name: String,
    pub(super) is_lost: bool,
    /// The part of its limit that it retains, unless that could not be measured.
    pub(super) share: Option<f64>,
    /// It is set if the slot belongs to a fallback that has stopped.
    pub(super) fallback_stop: Option<Stop>,
}

#[derive(Clone)]
pub(super) struct Database {
    pub(super) oid: Oid,
    pub(super) name: String,
}

pub(super) struct FailingSubscription {
    pub(super) database: Database,
    pub(super) name: String,
    pub(super) error: String,
}

/// A sequence that does not cycle, and has been used.
pub(super) struct Sequence {
    pub(super) database: Database,
    /// The name is qualified and quoted.
    pub(super) name: String,
    pub(super) owner: Oid,
    pub(super) last: i64,
    /// The bound that it moves away from, and the one at which it ends.
    pub(super) bounds: (i64, i64),
}

/// `time` is in microseconds since 2000-01-01 UTC.
fn age(time: i64) -> Duration {
    Duration::from_micros(u64::try_from(now().saturating_sub(time)).unwrap_or(0))
}

fn databases(node: &SqlNode) -> Vec<(Database, Arc<CatalogSnapshot>)> {
    let with_name = |catalog: Arc<CatalogSnapshot>| {
        let name = catalog.get(catalog.database)?.name().to_owned();
        Some((Database { oid: catalog.database, name }, catalog))
    };
    let mut all = Vec::from_iter(node.catalog.all().into_iter().filter_map(with_name));
    all.sort_unstable_by_key(|(database, _)| database.oid);
    all
}

/// Blocks on the file system.
pub(super) fn machine(role: &Role, trends: &Mutex<Trends>) -> Machine {
    let (counters, members) = (Counters::of(role), role.node.cluster.members().present());
    let recent = trends.lock().recent(trends::time(role), &counters);
    Machine {
        node: role.node.cluster.id().0,
        disk: counters.disk,
        files: machine::open_files().ok().zip(machine::file_limit().ok()),
        resident_bytes: machine::resident_memory(),
        budget_bytes: role.node.budget.all as u64,
        clock_offset_millis: role.node.cluster.cluster_clock().own_offset_millis(),
        lacks_key: role.node.key_rotation.is_none() && members.iter().any(|it| it.profile.is_encrypted),
        recent,
    }
}

/// Takes time in proportion to the number of ranges.
pub(super) fn cluster(role: &Role, leading: &Services) -> Result<ClusterState> {
    let (node, sql) = (&role.node.cluster, &leading.sql);
    let not_leader = || -> SqlError { sql::txn_error(txn::Error::NotLeader) };
    let leader = leading.of_leader().ok_or_else(not_leader)?;
    let (mut nodes, mut ranges) = (node_rows(node), leader.balancer.range_notes());
    ranges.extend(hidden_unmet(&sql.db, &ranges));
    nodes.retain(|node| node.state != "removed");
    // This comes after the nodes and ranges, which are incomplete if the lease has ended meanwhile.
    let tolerance = node.health().ok_or_else(not_leader)?.failure_tolerance();
    let with_age = |prepared: PreparedInfo| {
        let age = age(prepared.at);
        (prepared, age)
    };
    Ok(ClusterState {
        nodes,
        tolerance,
        ranges,
        schedules: leader.backups.schedules()?,
        clock: sql.db.clock(),
        jobs: sql.jobs.list().iter().map(|job| job.record()).collect(),
        prepared: sql.prepared.list()?.into_iter().map(with_age).collect(),
        connections: leading.sessions.clients() + role.directory.other_sessions(),
        max_connections: role.config.max_connections,
    })
}

/// A range has only its worst state. This returns a further note for each one whose state hides that it is outside its regions.
fn hidden_unmet(db: &txn::TxnDb, notes: &[RangeNote]) -> Vec<RangeNote> {
    let statuses = db.placed_ranges();
    let unmet = |note: &RangeNote| {
        let status = statuses.get(&RangeId(note.range)).filter(|it| !it.policy.regions.is_empty())?;
        Some(RangeNote { range: note.range, state: UNMET.to_owned(), reason: status.unmet.clone()? })
    };
    notes.iter().filter(|note| note.state != UNMET).filter_map(unmet).collect()
}

/// Blocks on the gateways.
pub(super) fn sessions(leading: &Services) -> Result<Vec<OpenTransaction>> {
    let (mut all, mut open, mut waiting) = (leading.sessions.all_activity()?, vec![], 0);
    all.sort_unstable_by_key(|(pid, _)| *pid);
    for (pid, activity) in all {
        let Some(start) = activity.transaction_start else { continue };
        let waits = activity.wait.is_some_and(|wait| wait.names().0 == "Lock")
            && activity.query_start.is_some_and(|start| age(start) > LONG_LOCK_WAIT);
        waiting += usize::from(waits);
        let blockers = waits.then(|| match waiting <= MAX_BLOCKER_LOOKUPS {
            true => leading.sql.db.blockers_of(u64::from(pid.unsigned_abs())),
            false => vec![],
        });
        open.push(OpenTransaction { pid, role: activity.role, age: age(start), blockers });
    }
    Ok(open)
}

pub(super) async fn slots(node: Arc<SqlNode>, waits: Arc<Mutex<Waits>>) -> Result<Vec<Slot>> {
    let mut stored = node.slots().await?;
    stored.retain(|slot| !node.is_obsolete_slot(slot));
    // The default limit depends on the size of the disk, and a query of that may block.
    let own = node.clone();
    let limit = tokio::task::spawn_blocking(move || own.max_slot_bytes()).await;
    let limit = limit.map_err(|error| SqlError::internal(error.to_string()))?.unwrap_or(u64::MAX);
    let (deadline, mut slots) = (tokio::time::Instant::now() + SLOT_SIZE_TIMEOUT, vec![]);
    for slot in stored {
        let is_lost = slot.invalidation.is_some();
        let retained = match is_lost {
            true => Some(0),
            false => {
                tokio::time::timeout_at(deadline, node.retained_bytes(&slot)).await.ok().and_then(Result::ok)
            }
        };
        let fallback_stop = waits.lock().stop_of(&node, &slot);
        slots.push(Slot {
            fallback_stop,
            name: slot.name,
            is_lost,
            share: retained.map(|bytes| bytes as f64 / limit.max(1) as f64),
        });
    }
    Ok(slots)
}

pub(super) async fn sagas(node: Arc<SqlNode>) -> Result<Vec<(Database, StuckSaga)>> {
    let mut stuck = vec![];
    for (database, _) in databases(&node) {
        let sagas = stuck_sagas(&node, database.oid, MAX_FINDINGS.saturating_sub(stuck.len())).await?;
        stuck.extend(sagas.into_iter().map(|saga| (database.clone(), saga)));
    }
    Ok(stuck)
}

pub(super) async fn subscriptions(node: Arc<SqlNode>) -> Result<Vec<FailingSubscription>> {
    node.refresh().await?;
    let (view, mut failing) = (node.db.view(node.db.snapshot_ts()), vec![]);
    for (database, catalog) in databases(&node) {
        let enabled = Vec::from_iter(catalog.subscriptions().filter(|it| it.enabled));
        for subscription in enabled {
            if let Some(failure) = progress::read(&view, subscription.oid).await?.and_then(|it| it.failure) {
                let (database, name) = (database.clone(), subscription.name.clone());
                failing.push(FailingSubscription { database, name, error: failure.error.message });
            }
        }
    }
    Ok(failing)
}

/// The column that owns a sequence may hold fewer values than the sequence has.
fn bounds(sequence: &SequenceDescriptor, catalog: &CatalogSnapshot) -> (i64, i64) {
    let column = sequence.owned_by.and_then(|(table, number)| catalog.table(table)?.column(number));
    let highest = match column.map(|column| column.ty.oid) {
        Some(Oid::INT2) => i64::from(i16::MAX),
        Some(Oid::INT4) => i64::from(i32::MAX),
        _ => i64::MAX,
    };
    let (min, max) = (sequence.min.max(-highest - 1), sequence.max.min(highest));
    if sequence.increment > 0 { (min, max) } else { (max, min) }
}

pub(super) async fn sequences(node: Arc<SqlNode>) -> Result<Vec<Sequence>> {
    node.refresh().await?;
    let (view, mut used) = (node.db.view(node.db.snapshot_ts()), vec![]);
    for (database, catalog) in databases(&node) {
        let finite = Vec::from_iter(sequence::all(&catalog).filter(|it| !it.cycle));
        for it in finite {
            let state = node.sequences.state(&view, it).await?;
            used.extend(
                state.called.then(|| Sequence {
                    database: database.clone(),
                    name: [&schema_name(&catalog, it.schema), &it.name]
                        .map(|name| quote_identifier(name))
                        .join("."),
                    owner: it.owner,
                    last: state.last,
                    bounds: bounds(it, &catalog),
                }),
            );
        }
    }
    Ok(used)
}
