//! `/metrics`: what every layer counts, written to a `page`; `backups` has those of schedules, `spread` those of gateways.
//! `pools` has those of pooling, and `checks` the outcomes of the checks.
//!
//! `docs/reference/metrics.md` and the directory `monitoring` are made from this page, by `tests/reference.rs`.

mod backups;
mod checks;
mod page;
mod pools;
mod slots;
mod spread;
mod vector_indexes;

use crate::pgwire::Shared;
use crate::role::{Role, Services};
use crate::{machine, telemetry};
use cluster::latency::{BOUNDS, Latencies};
use cluster::proto::history::CheckOutcome;
pub(crate) use page::CONTENT_TYPE;
use page::Page;
use std::sync::atomic::Ordering::Relaxed;

/// The page as it is now. The counters of sessions exist on the nodes that run them, and restart with each lease or epoch.
/// Queries the file system, which may take its time.
pub(crate) fn page(shared: &Shared, outcomes: &[CheckOutcome]) -> String {
    let (mut page, node) = (Page::default(), &shared.role.node.cluster);
    if let Some(services) = shared.role.services() {
        sessions_and_transactions(&mut page, &shared.role, &services);
        pools::write(&mut page, &services);
        columnar_work(&mut page, &services);
    }
    if let Some(leading) = shared.role.leading() {
        connections(&mut page, &shared.role, &leading);
        garbage(&mut page, &leading);
        sagas(&mut page, &leading);
        slots::write(&mut page, &leading.sql);
        schedules(&mut page, &leading);
        followers(&mut page, node);
    }
    log_and_engine(&mut page, node);
    vector_indexes::write(&mut page, shared.role.node.vectors.store().metrics());
    process(&mut page, &shared.role);
    clock(&mut page, node);
    lease(&mut page, shared);
    network(&mut page, shared);
    spread::write(&mut page, &shared.role);
    encryption(&mut page, &shared.role);
    errors_and_lines(&mut page);
    checks::write(&mut page, outcomes);
    page.text()
}

fn encryption(page: &mut Page, role: &Role) {
    let help = "With encryption at rest: bytes of files that are plaintext or have a retired key";
    let bytes = role.node.key_rotation.as_ref().map(|rotation| rotation.pending_bytes() as f64);
    page.known_gauge("phantomdb_encryption_pending_bytes", help, bytes);
}

fn connections(page: &mut Page, role: &Role, leading: &Services) {
    page.gauge(
        "phantomdb_connections",
        "Clients that have a session, at any node",
        (leading.sessions.clients() + role.directory.other_sessions()) as f64,
    );
    let help = "Maximum number of clients that may have a session: `max_connections`";
    page.gauge("phantomdb_connections_limit", help, role.config.max_connections as f64);
}

fn schedules(page: &mut Page, leading: &Services) {
    let backups = leading.sql.options.backups.as_ref();
    // A gateway would repeat the meta leader's.
    let own = backups.filter(|_| leading.sql.db.meta_leader().is_none());
    let listed = own.and_then(|it| Some((it.schedules().ok()?, it.progress().ok()?.len())));
    let (schedules, running) = listed.unwrap_or_default();
    backups::write(page, &schedules, running, leading.sql.db.clock());
}

/// A value that the system does not report has no sample.
fn process(page: &mut Page, role: &Role) {
    let disk = storage::vfs::DiskSpace::at(&role.config.data_dir).ok();
    let help = "Bytes that can still be written to the file system of the data directory";
    page.known_gauge("phantomdb_disk_free_bytes", help, disk.map(|disk| disk.free as f64));
    let help = "Size of the file system of the data directory";
    page.known_gauge("phantomdb_disk_total_bytes", help, disk.map(|disk| disk.total as f64));
    let open = machine::open_files().ok().map(|open| open as f64);
    page.known_gauge("phantomdb_open_files", "File descriptors that the process has open", open);
    let limit = machine::file_limit().ok().map(|limit| limit as f64);
    page.known_gauge(
        "phantomdb_open_files_limit",
        "Maximum number of file descriptors that it may have open",
        limit,
    );
    let resident = machine::resident_memory().map(|bytes| bytes as f64);
    let help = "Bytes of memory that the process holds, its program's included";
    page.known_gauge("phantomdb_memory_resident_bytes", help, resident);
    page.gauge("phantomdb_memory_budget_bytes", "The option `--memory`", role.node.budget.all as f64);
}

fn clock(page: &mut Page, node: &cluster::Node) {
    let help = "Unix time by this machine's wall clock";
    page.gauge("phantomdb_clock_seconds", help, node.env().wall_millis() as f64 / 1000.0);
    let help = "How far that clock is ahead of the cluster's time; 0 while it is within a second of it";
    page.gauge(
        "phantomdb_clock_offset_seconds",
        help,
        node.cluster_clock().own_offset_millis() as f64 / 1000.0,
    );
}

fn latencies(page: &mut Page, name: &str, help: &str, times: Latencies) {
    page.histogram(name, help, &BOUNDS, &times.counts, times.sum);
}

/// The counters are those of `services` alone: a sum would fall when an elected gateway ends.
fn sessions_and_transactions(page: &mut Page, role: &Role, services: &Services) {
    let total = services.sql.db.metrics();
    page.known_gauge(
        "phantomdb_sql_sessions",
        "Open client sessions",
        role.sum(|it| it.sessions.len() as f64),
    );
    let help = "Time of a statement, with its commit if it is a transaction of its own";
    latencies(page, "phantomdb_sql_statement_duration_seconds", help, services.sql.stats.latencies.read());
    let help = "Bytes of memory that hold changes of open transactions";
    page.known_gauge("phantomdb_txn_held_bytes", help, role.sum(|it| it.sql.db.gauges().held_bytes as f64));
    let help = "Rows that are locked or waited for";
    page.gauge("phantomdb_txn_locked_rows", help, services.sql.db.gauges().locked_keys as f64);
    let help = "Transactions that wait for a lock";
    page.known_gauge("phantomdb_txn_waiting", help, role.sum(|it| it.sql.db.gauges().waiting_txns as f64));
    page.counter("phantomdb_txn_commits", "Transactions that committed changes", total.commits);
    let help = "Time of a commit of changes, until it is durable on a majority and visible";
    latencies(page, "phantomdb_txn_commit_duration_seconds", help, services.sql.db.commit_latencies());
    let help = "Transactions that committed changes in more than one range";
    page.counter("phantomdb_txn_range_spanning_commits", help, total.range_spanning_commits);
    let help = "Commits that this gateway has sent to the meta leader";
    page.counter("phantomdb_txn_forwarded_commits", help, total.forwarded_commits);
    let help = "Requests that statements have sent to another node for locks, rows or a snapshot";
    page.counter("phantomdb_txn_remote_requests", help, total.remote_requests);
    let help = "Times that this meta leader has given a range to a gateway or taken one back";
    page.counter("phantomdb_range_leader_transfers", help, total.leader_transfers);
    page.counter("phantomdb_txn_aborts", "Transactions with changes that were rolled back", total.aborts);
    page.counter(
        "phantomdb_txn_conflicts",
        "Commits rejected with 40001: what they had read or wanted to change had changed",
        total.conflicts,
    );
    let help = "Conflicts under READ COMMITTED: a lock was lost, or a checked table had changed";
    page.counter("phantomdb_txn_read_committed_conflicts", help, total.read_committed_conflicts);
    page.counter("phantomdb_txn_lock_waits", "Requests for a lock that had to wait", total.lock_waits);
    page.counter("phantomdb_txn_deadlocks", "Deadlocks, each ended by an error 40P01", total.deadlocks);
    let help = "Commits that changed temporary tables only, which are not logged";
    page.counter("phantomdb_txn_unlogged_commits", help, total.unlogged_commits);
    page.counter(
        "phantomdb_txn_dead_keys",
        "Deleted rows and index entries that reads stepped over",
        total.tombstones_skipped,
    );
    page.counter(
        "phantomdb_txn_spilled_bytes",
        "Bytes of changes written to temporary files because memory was short",
        total.spilled_bytes,
    );
    page.counter(
        "phantomdb_txn_in_place_bytes",
        "Bytes of loads into new storage, which were written only once",
        total.in_place_bytes,
    );
    page.counter(
        "phantomdb_row_cache_misses",
        "Rows that were not in the row cache and were read from the engine",
        total.cache_misses,
    );
    page.counter(
        "phantomdb_scan_cache_hits",
        "Blocks of scans that came from the scan cache",
        total.scan_cache_hits,
    );
}

fn log_and_engine(page: &mut Page, node: &cluster::Node) {
    let total = node.metrics();
    page.counter("phantomdb_log_entries", "Entries appended to the raft log", total.entries);
    page.counter("phantomdb_log_syncs", "Calls of fsync for the raft log", total.fsyncs);
    page.seconds("phantomdb_log_sync_seconds", "Seconds spent in fsync of the raft log", total.sync_nanos);
    latencies(
        page,
        "phantomdb_log_sync_duration_seconds",
        "Time of an fsync of the raft log",
        node.sync_latencies(),
    );
    page.counter(
        "phantomdb_engine_applied_bytes",
        "Bytes of committed entries applied to the storage engine",
        total.bytes,
    );
    page.seconds(
        "phantomdb_engine_apply_seconds",
        "Seconds spent applying entries to the storage engine",
        total.apply_nanos,
    );
    page.counter("phantomdb_engine_checkpoints", "Checkpoints of the storage engine", total.checkpoints);
    page.counter(
        "phantomdb_proposals_refused",
        "Proposals rejected because of overload or a full disk",
        total.rejected,
    );
    let ranges = node.ranges().count();
    page.gauge(
        "phantomdb_ranges",
        "Ranges of this node, the one of its own metadata included",
        ranges as f64,
    );
    page.gauge(
        "phantomdb_proposals_bytes",
        "Bytes of proposals that wait for the raft log",
        total.queued_bytes as f64,
    );
}

fn garbage(page: &mut Page, leading: &Services) {
    let (now, total) = (leading.sql.db.gauges(), leading.sql.db.metrics());
    let help = "Garbage collection removes row versions that were replaced before this Unix time";
    let safe_point = leading.sql.db.timeline().time_of(now.gc_safe_point);
    page.gauge("phantomdb_gc_safe_point_seconds", help, safe_point.millis() as f64 / 1000.0);
    page.counter(
        "phantomdb_gc_versions_removed",
        "Row versions removed by garbage collection",
        now.collected.versions,
    );
    page.counter(
        "phantomdb_gc_bytes_removed",
        "Bytes of row versions removed by garbage collection",
        now.collected.bytes,
    );
    let help = "Bytes that compactions have read";
    page.counter("phantomdb_engine_compacted_bytes", help, now.collected.compacted);
    page.counter(
        "phantomdb_gc_spans_erased",
        "Dropped tables and indexes whose storage was freed",
        total.erased_spans,
    );
}

fn columnar_work(page: &mut Page, services: &Services) {
    let (work, now) =
        (&services.sql.columnar, services.sql.db.copies().map(|copies| copies.totals()).unwrap_or_default());
    page.gauge(
        "phantomdb_columnar_segments",
        "Segments of columnar copies on this node",
        now.segments as f64,
    );
    page.gauge("phantomdb_columnar_file_bytes", "Bytes of their files", now.file_bytes as f64);
    page.gauge(
        "phantomdb_columnar_delta_bytes",
        "Bytes of memory that name their changed rows",
        now.delta_bytes as f64,
    );
    for (name, help, count) in [
        ("phantomdb_columnar_segments_built", "Segments that were made from rows", &work.segments_built),
        ("phantomdb_columnar_segments_read", "Segments that scans have read", &work.segments_read),
        (
            "phantomdb_columnar_segments_skipped",
            "Segments that scans ruled out by the bounds of their columns",
            &work.segments_skipped,
        ),
        (
            "phantomdb_columnar_segments_damaged",
            "Segments whose file was damaged or missing; they are rebuilt",
            &work.segments_damaged,
        ),
    ] {
        page.counter(name, help, count.load(std::sync::atomic::Ordering::Relaxed));
    }
}

fn sagas(page: &mut Page, leading: &Services) {
    let sagas = leading.sql.sagas.metrics();
    page.gauge("phantomdb_sagas_running", "Sagas that are running", sagas.running as f64);
    page.gauge("phantomdb_sagas_compensating", "Sagas that are being compensated", sagas.compensating as f64);
    page.gauge("phantomdb_sagas_stuck", "Sagas that wait for an operator", sagas.stuck as f64);
    page.counter("phantomdb_sagas_completed", "Sagas that completed all steps", sagas.completed);
    page.counter("phantomdb_sagas_compensated", "Sagas whose steps were all compensated", sagas.compensated);
}

fn lease(page: &mut Page, shared: &Shared) {
    let (node, leading) = (&shared.role.node.cluster, shared.role.leading());
    page.gauge("phantomdb_node_id", "Id of this node", node.id().0 as f64);
    page.gauge("phantomdb_leader", "1 on the meta leader, else 0", f64::from(leading.is_some()));
    let term = node.leaseholder().borrow().term().map_or(0, |term| term.0);
    page.gauge(
        "phantomdb_lease_term",
        "Term of the lease that this node knows of, 0 without a leader",
        term as f64,
    );
    let remaining = leading.and_then(|leading| leading.lease.remaining()).unwrap_or_default();
    let help = "How long this node's lease is valid without new acknowledgements, 0 if it has none or is the only voter";
    page.gauge("phantomdb_lease_remaining_seconds", help, remaining.as_secs_f64());
    page.counter("phantomdb_leases", "Leases that this node has begun", node.metrics().leases);
    page.counter(
        "phantomdb_elections",
        "Elections in which this node was a candidate",
        node.metrics().elections,
    );
}

fn followers(page: &mut Page, node: &cluster::Node) {
    let health = node.health();
    let mut nodes = node.status_with(health.as_ref());
    nodes.retain(|node| node.state != cluster::members::MemberState::Removed);
    page.gauge("phantomdb_nodes", "Members of the cluster", nodes.len() as f64);
    let live = nodes.iter().filter(|node| node.live == Some(true)).count();
    page.gauge(
        "phantomdb_nodes_live",
        "Members that the leader has heard within a second, itself included",
        live as f64,
    );
    let voters = nodes.iter().filter(|node| matches!(node.role.as_str(), "leader" | "voter")).count();
    page.gauge("phantomdb_voters", "Members that vote", voters as f64);
    let lags = nodes.iter().filter_map(|node| Some((node.id.0.to_string(), node.lag? as f64)));
    let help = "Log entries that the member `node` lacks, in all its ranges";
    page.gauges("phantomdb_replication_lag_entries", help, "node", lags);
    let lags = nodes.iter().filter_map(|node| Some((node.id.0.to_string(), node.lag_bytes? as f64)));
    let help = "Bytes of log that the member `node` lacks, in all its ranges";
    page.gauges("phantomdb_replication_lag_bytes", help, "node", lags);
    let live = nodes.iter().filter(|node| node.live == Some(true));
    let caught_up = live.filter_map(|node| Some((node.id.0.to_string(), f64::from(node.caught_up?))));
    let help = "1 if the live member `node` has caught up, 0 if commits that needed it would wait for it";
    page.gauges("phantomdb_replication_caught_up", help, "node", caught_up);
    let tolerance = health.map(|health| health.failure_tolerance());
    let help = "Further nodes that may fail while every range goes on committing";
    page.known_gauge("phantomdb_failure_tolerance", help, tolerance.as_ref().map(|it| it.current as f64));
    let help = "Nodes that may fail when all voters are live and have caught up";
    page.known_gauge("phantomdb_failure_tolerance_nominal", help, tolerance.map(|it| it.nominal as f64));
}

fn network(page: &mut Page, shared: &Shared) {
    let (role, total) = (&shared.role, shared.role.node.cluster.metrics());
    let net = role.node.net.as_ref().map(|net| net.metrics()).unwrap_or_default();
    page.counter(
        "phantomdb_snapshots_sent",
        "Snapshots of this node that others have installed",
        total.snapshots_sent,
    );
    page.counter(
        "phantomdb_replicas_fetched",
        "Replicas of placed ranges that this node has fetched",
        total.replicas_fetched,
    );
    let help = "Pauses that this node has made in fetching replicas, to yield to clients";
    page.counter("phantomdb_replica_fetch_yields", help, total.fetch_yields);
    page.counter(
        "phantomdb_replicas_removed",
        "Replicas of placed ranges that this node has removed",
        total.replicas_removed,
    );
    page.counter(
        "phantomdb_remote_reads",
        "Requests for rows or snapshots that other nodes store",
        total.remote_reads,
    );
    page.counter(
        "phantomdb_snapshots_installed",
        "Snapshots that this node has installed",
        total.snapshots_installed,
    );
    page.counter(
        "phantomdb_rpc_sent_bytes",
        "Bytes of log, snapshots and heartbeats sent to other nodes",
        net.sent_bytes,
    );
    let help = "Frames between nodes dropped because a node was away or a queue was full";
    page.counter("phantomdb_rpc_dropped_frames", help, net.dropped_frames);
    let help = "Clients of this node whose sessions run on another node";
    page.gauge("phantomdb_relayed_sessions", help, shared.relayed.load(Relaxed) as f64);
    page.counter(
        "phantomdb_follower_reads",
        "Statements that this node has run for the leader",
        role.follower_reads(),
    );
    let tasks = role.tasks.as_ref().map(|tasks| tasks.metrics()).unwrap_or_default();
    let help = "Plans that this node has coordinated across nodes, restarts included";
    page.counter("phantomdb_distributed_queries", help, tasks.queries);
    let help = "Distributed queries that this node has restarted after a task failed";
    page.counter("phantomdb_distributed_retries", help, tasks.retries);
    page.counter(
        "phantomdb_distributed_tasks",
        "Tasks of distributed queries that this node has run",
        tasks.tasks,
    );
    let help = "Distributed queries that hold a snapshot, memory or files on this node";
    page.gauge("phantomdb_distributed_open_queries", help, tasks.open_queries as f64);
}

fn errors_and_lines(page: &mut Page) {
    let help = "Errors that this node has made for clients, by `sqlstate`; codes that RAISE makes up count as `other`";
    page.counters("phantomdb_sql_errors", help, "sqlstate", telemetry::errors::counts());
    let help = "Lines of the server's log that were dropped because standard error did not take them";
    page.counter("phantomdb_stderr_dropped_lines", help, telemetry::dropped_lines());
}
