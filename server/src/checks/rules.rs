//! The conditions and thresholds of the checks. Each function is pure, and is named like its check in `list`.

use super::facts::{Database, Facts, Machine, UNMET};
use super::fallback::Stop;
use cluster::latency::bucket;
use cluster::proto::history::Finding;
use sql::Oid;
use sql::quote::{quote_identifier, quote_literal};
use sql::shared::backups::ScheduleRow;
use sql::shared::{JobState, NodeRow};
use std::collections::BTreeSet;
use std::time::Duration;
use storage::Ts;
use storage::vfs::DiskSpace;

/// The findings of a check, or the reason why it is unknown.
pub(super) type Verdict = Result<Vec<Finding>, String>;

const MAX_ERROR_CHARS: usize = 1000;
const MAX_LEASE_CHANGES: usize = 5;
const MAX_CLOCK_OFFSET_MILLIS: u64 = 500;
const MIN_FREE_DISK_SHARE: f64 = 0.1;
const MIN_FREE_DISK_BYTES: u64 = 2 << 30;
/// A disk with more free space than this share is not reported, however fast it fills.
const FILLING_DISK_SHARE: f64 = 0.4;
const FILLING_DISK_HORIZON: Duration = Duration::from_hours(24);
/// A latency, and the share of operations that may exceed it.
const SLOW_SYNCS: (Duration, f64) = (Duration::from_millis(100), 0.01);
const SLOW_COMMITS: (Duration, f64) = (Duration::from_millis(500), 0.1);
/// On a node that is almost idle, one slow operation would exceed any share.
const MIN_SLOW_OPERATIONS: u64 = 3;
const MAX_ARCHIVE_LAG: Duration = Duration::from_mins(1);
const MAX_SLOT_SHARE: f64 = 0.5;
const LONG_TRANSACTION: Duration = Duration::from_mins(10);
const MAX_COMMITS_WITHOUT_GC: u64 = 100;
const MAX_CONNECTION_SHARE: f64 = 0.8;
const MAX_SEQUENCE_SHARE: f64 = 0.9;
const MAX_FILE_SHARE: f64 = 0.9;
/// The program's code and idle sessions are outside the budget.
const MEMORY_ALLOWANCE_BYTES: u64 = 256 << 20;

fn finding(text: String) -> Finding {
    Finding { text, ..Finding::default() }
}

fn labeled(subject: &str, text: String) -> Finding {
    Finding { subject: Some(subject.to_owned()), ..finding(text) }
}

fn owned(owner: Oid, text: String) -> Finding {
    Finding { owner: Some(owner.0), ..finding(text) }
}

fn in_database(database: &Database, finding: Finding) -> Finding {
    Finding { database: Some(database.oid.0), ..finding }
}

fn with_error(error: Option<&str>, finding: Finding) -> Finding {
    Finding { error: error.map(|error| error.chars().take(MAX_ERROR_CHARS).collect()), ..finding }
}

fn when(fails: bool, text: String) -> Verdict {
    Ok(Vec::from_iter(fails.then(|| finding(text))))
}

fn percent(share: f64) -> String {
    format!("{:.0}%", 100.0 * share)
}

fn size(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

fn span(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

fn not_reported(what: &str) -> String {
    format!("the system does not report {what}")
}

fn each_node(facts: &Facts, judge: impl Fn(&NodeRow) -> Option<String>) -> Verdict {
    let found = |node: &NodeRow| Some(labeled(&node.id.to_string(), judge(node)?));
    Ok(facts.cluster.clone()?.nodes.iter().filter_map(found).collect())
}

pub(super) fn node_down(facts: &Facts) -> Verdict {
    each_node(facts, |node| {
        (!node.live).then(|| format!("node {} does not respond, or its disk is full", node.id))
    })
}

pub(super) fn leader_changes(facts: &Facts) -> Verdict {
    let Machine { node, recent, .. } = &*facts.machine.clone()?;
    let changes = recent.lease_changes;
    when(
        changes > MAX_LEASE_CHANGES,
        format!("node {node} has seen {changes} changes of the leader in 15 minutes"),
    )
}

fn ranges(facts: &Facts, state: &str, description: &str) -> Verdict {
    let cluster = facts.cluster.clone()?;
    let ranges = cluster.ranges.iter().filter(|it| it.state == state);
    Ok(ranges.map(|it| finding(format!("range {} is {description}: {}", it.range, it.reason))).collect())
}

pub(super) fn range_unavailable(facts: &Facts) -> Verdict {
    ranges(facts, "unavailable", "unavailable")
}

pub(super) fn range_under_replicated(facts: &Facts) -> Verdict {
    ranges(facts, "under-replicated", "under-replicated")
}

pub(super) fn range_moving(facts: &Facts) -> Verdict {
    ranges(facts, "moving", "moving")
}

pub(super) fn placement_unmet(facts: &Facts) -> Verdict {
    ranges(facts, UNMET, "not placed as asked, so rows may be outside their regions")
}

pub(super) fn single_point_of_failure(facts: &Facts) -> Verdict {
    let cluster = facts.cluster.clone()?;
    if cluster.nodes.len() == 1 {
        return Ok(vec![]);
    }
    if cluster.nodes.iter().any(|node| node.live && node.can_stop.is_none()) {
        return Err("the leader cannot tell yet which nodes may stop".to_owned());
    }
    each_node(facts, |node| {
        let reason = node.reason.as_deref().filter(|_| node.live && node.can_stop == Some(false))?;
        Some(format!("one more failure would stop statements, since node {} cannot stop: {reason}", node.id))
    })
}

pub(super) fn failure_tolerance_reduced(facts: &Facts) -> Verdict {
    let cluster = facts.cluster.clone()?;
    let (current, nominal) = (cluster.tolerance.current, cluster.tolerance.nominal);
    when(current < nominal, format!("{current} more nodes may fail, instead of {nominal}"))
}

pub(super) fn replication_lags(facts: &Facts) -> Verdict {
    each_node(facts, |node| {
        (node.live && !node.is_caught_up).then(|| format!("node {} is catching up", node.id))
    })
}

pub(super) fn mixed_versions(facts: &Facts) -> Verdict {
    let cluster = facts.cluster.clone()?;
    let live = cluster.nodes.iter().filter(|node| node.live);
    let versions = Vec::from_iter(BTreeSet::from_iter(live.filter_map(|node| node.version.as_deref())));
    when(versions.len() > 1, format!("the nodes run {}", versions.join(" and ")))
}

pub(super) fn clock_wrong(facts: &Facts) -> Verdict {
    let Machine { node, clock_offset_millis: offset, .. } = *facts.machine.clone()?;
    when(
        offset.unsigned_abs() > MAX_CLOCK_OFFSET_MILLIS,
        format!("the clock of node {node} is off by {offset} ms"),
    )
}

/// Returns the node's id, its free bytes, and their share of the disk.
fn disk(facts: &Facts) -> Result<(u64, u64, f64), String> {
    let machine = facts.machine.clone()?;
    let DiskSpace { free, total } = machine.disk.ok_or_else(|| not_reported("the size of the disk"))?;
    Ok((machine.node, free, free as f64 / total as f64))
}

pub(super) fn disk_almost_full(facts: &Facts) -> Verdict {
    let (node, _, share) = disk(facts)?;
    when(share < MIN_FREE_DISK_SHARE, format!("node {node} has {} of its disk left", percent(share)))
}

pub(super) fn disk_low(facts: &Facts) -> Verdict {
    let (node, free, _) = disk(facts)?;
    when(free < MIN_FREE_DISK_BYTES, format!("node {node} has {} free", size(free)))
}

pub(super) fn disk_fills_up(facts: &Facts) -> Verdict {
    let (node, free, share) = disk(facts)?;
    let loss = facts.machine.clone()?.recent.disk_bytes_lost_per_second * FILLING_DISK_HORIZON.as_secs_f64();
    let text = format!("at this rate the disk of node {node} is full within a day");
    when(share < FILLING_DISK_SHARE && loss > free as f64, text)
}

pub(super) fn writes_refused(facts: &Facts) -> Verdict {
    let Machine { node, recent, .. } = &*facts.machine.clone()?;
    when(
        recent.refused_writes > 0,
        format!("the log of node {node} has lately rejected {} writes", recent.refused_writes),
    )
}

fn slow(node: u64, operations: &str, counts: &[u64], (limit, max_share): (Duration, f64)) -> Verdict {
    let (slow, all) = (counts.iter().skip(bucket(limit) + 1).sum::<u64>(), counts.iter().sum::<u64>());
    let text = format!(
        "{slow} of the last {all} {operations} of node {node} took more than {} ms",
        limit.as_millis()
    );
    when(slow >= MIN_SLOW_OPERATIONS && slow as f64 > max_share * all as f64, text)
}

pub(super) fn slow_disk(facts: &Facts) -> Verdict {
    let machine = facts.machine.clone()?;
    slow(machine.node, "fsyncs", &machine.recent.syncs, SLOW_SYNCS)
}

pub(super) fn slow_commits(facts: &Facts) -> Verdict {
    let machine = facts.machine.clone()?;
    slow(machine.node, "commits", &machine.recent.commits, SLOW_COMMITS)
}

pub(super) fn node_without_key(facts: &Facts) -> Verdict {
    let Machine { node, lacks_key, .. } = *facts.machine.clone()?;
    when(lacks_key, format!("node {node} has no master key, though other nodes have one"))
}

/// `judge` gets a schedule and a function that gives the age of a timestamp. It returns what is wrong with the schedule.
fn each_schedule(
    facts: &Facts,
    judge: impl Fn(&ScheduleRow, &dyn Fn(Ts) -> Duration) -> Option<Finding>,
) -> Verdict {
    let cluster = facts.cluster.clone()?;
    // Timestamps may be ahead of the clock.
    let age = |ts: Ts| Duration::from_millis(cluster.clock.millis().saturating_sub(ts.millis()));
    Ok(cluster.schedules.iter().filter_map(|row| judge(row, &age)).collect())
}

fn of_schedule(row: &ScheduleRow, state: &str) -> Finding {
    labeled(
        &row.schedule.name,
        format!("the backup schedule {} {state}", quote_identifier(&row.schedule.name)),
    )
}

pub(super) fn no_backup_schedule(facts: &Facts) -> Verdict {
    when(
        facts.cluster.clone()?.schedules.iter().all(|row| row.paused),
        "no backup schedule is active".to_owned(),
    )
}

pub(super) fn backup_paused(facts: &Facts) -> Verdict {
    each_schedule(facts, |row, _| row.paused.then(|| of_schedule(row, "is paused")))
}

pub(super) fn backup_never_taken(facts: &Facts) -> Verdict {
    each_schedule(facts, |row, _| row.last_backup.is_none().then(|| of_schedule(row, "has no backup yet")))
}

pub(super) fn backup_overdue(facts: &Facts) -> Verdict {
    each_schedule(facts, |row, age| {
        let age = row.last_backup.map(age).filter(|age| *age > row.schedule.every.saturating_mul(2))?;
        Some(of_schedule(row, &format!("took its last backup {} ago", span(age))))
    })
}

pub(super) fn archive_lags(facts: &Facts) -> Verdict {
    each_schedule(facts, |row, age| {
        let lag = row.archived_until.map(age).filter(|lag| *lag > MAX_ARCHIVE_LAG)?;
        Some(of_schedule(row, &format!("has not archived the commits of the last {}", span(lag))))
    })
}

pub(super) fn backup_failing(facts: &Facts) -> Verdict {
    each_schedule(facts, |row, _| {
        row.error.is_some().then(|| with_error(row.error.as_deref(), of_schedule(row, "fails")))
    })
}

pub(super) fn job_failed(facts: &Facts) -> Verdict {
    let cluster = facts.cluster.clone()?;
    let failed = cluster.jobs.iter().filter_map(|job| {
        let JobState::Failed(error) = &job.state else { return None };
        let finding = with_error(Some(error), owned(job.owner, format!("job {} has failed", job.id.0)));
        Some(Finding { database: Some(job.database.0), ..finding })
    });
    Ok(failed.collect())
}

pub(super) fn saga_stuck(facts: &Facts) -> Verdict {
    let sagas = facts.sagas.clone()?;
    let stuck = sagas.iter().map(|(database, saga)| {
        let text = format!("saga {} ({}) is stuck in {}", saga.id, saga.name, database.name);
        in_database(database, with_error(saga.error.as_deref(), owned(saga.role, text)))
    });
    Ok(stuck.collect())
}

pub(super) fn slot_lost(facts: &Facts) -> Verdict {
    let slots = facts.slots.clone()?;
    let lost = slots.iter().filter(|slot| slot.is_lost);
    Ok(lost.map(|slot| labeled(&slot.name, format!("slot {} has lost its changes", slot.name))).collect())
}

pub(super) fn slot_lags(facts: &Facts) -> Verdict {
    let (slots, mut lagging) = (facts.slots.clone()?, vec![]);
    for slot in slots.iter() {
        let share =
            slot.share.ok_or_else(|| format!("the size of slot {} could not be measured", slot.name))?;
        if share > MAX_SLOT_SHARE {
            lagging.push(labeled(
                &slot.name,
                format!("slot {} retains {} of its limit", slot.name, percent(share)),
            ));
        }
    }
    Ok(lagging)
}

pub(super) fn fallback_stopped(facts: &Facts) -> Verdict {
    let slots = facts.slots.clone()?;
    let stopped = slots.iter().filter_map(|slot| {
        let state = match slot.fallback_stop? {
            Stop::Disconnected => "is not connected".to_owned(),
            Stop::Unconfirmed(time) => format!("has confirmed nothing for {}", span(time)),
        };
        Some(labeled(&slot.name, format!("the fallback of slot {} {state}", slot.name)))
    });
    Ok(stopped.collect())
}

pub(super) fn subscription_failing(facts: &Facts) -> Verdict {
    let subscriptions = facts.subscriptions.clone()?;
    let failing = subscriptions.iter().map(|it| {
        let text = format!("subscription {} fails in {}", quote_identifier(&it.name), it.database.name);
        in_database(&it.database, with_error(Some(&it.error), finding(text)))
    });
    Ok(failing.collect())
}

pub(super) fn long_transaction(facts: &Facts) -> Verdict {
    let sessions = facts.sessions.clone()?;
    let long = sessions.iter().filter(|it| it.age > LONG_TRANSACTION).map(|it| {
        owned(it.role, format!("session {} has been in a transaction for {}", it.pid, span(it.age)))
    });
    Ok(long.collect())
}

pub(super) fn lock_wait(facts: &Facts) -> Verdict {
    let sessions = facts.sessions.clone()?;
    let waiting = sessions.iter().filter_map(|it| {
        // As in `pg_blocking_pids`, 0 stands for a prepared transaction.
        let name = |pid: &u64| {
            if *pid == 0 { "a prepared transaction".to_owned() } else { format!("session {pid}") }
        };
        let blockers = Vec::from_iter(it.blockers.as_ref()?.iter().map(name)).join(" and ");
        let awaited = if blockers.is_empty() { "a lock" } else { &blockers };
        Some(owned(it.role, format!("session {} waits for {awaited}", it.pid)))
    });
    Ok(waiting.collect())
}

pub(super) fn old_prepared_transaction(facts: &Facts) -> Verdict {
    let cluster = facts.cluster.clone()?;
    let old = cluster.prepared.iter().filter(|(_, age)| *age > LONG_TRANSACTION).map(|(it, age)| {
        finding(format!("the transaction {} has been prepared for {}", quote_literal(&it.gid), span(*age)))
    });
    Ok(old.collect())
}

pub(super) fn garbage_held_back(facts: &Facts) -> Verdict {
    let commits = facts.machine.clone()?.recent.commits_without_gc;
    when(commits > MAX_COMMITS_WITHOUT_GC, "old row versions have not been released for an hour".to_owned())
}

pub(super) fn connections_near_limit(facts: &Facts) -> Verdict {
    let cluster = facts.cluster.clone()?;
    let (used, limit) = (cluster.connections, cluster.max_connections);
    when(
        used as f64 > MAX_CONNECTION_SHARE * limit as f64,
        format!("{used} of {limit} connections are in use"),
    )
}

pub(super) fn sequence_near_end(facts: &Facts) -> Verdict {
    let sequences = facts.sequences.clone()?;
    let ending = sequences.iter().filter_map(|it| {
        let (first, end) = it.bounds;
        let is_near_end = first.abs_diff(it.last) as f64 > MAX_SEQUENCE_SHARE * first.abs_diff(end) as f64;
        let text =
            is_near_end.then(|| format!("{} is at {} of {end} in {}", it.name, it.last, it.database.name))?;
        Some(in_database(&it.database, owned(it.owner, text)))
    });
    Ok(ending.collect())
}

pub(super) fn files_near_limit(facts: &Facts) -> Verdict {
    let Machine { node, files, .. } = *facts.machine.clone()?;
    let (open, limit) = files.ok_or_else(|| not_reported("the open files"))?;
    when(
        open as f64 > MAX_FILE_SHARE * limit as f64,
        format!("node {node} has {open} of {limit} file descriptors open"),
    )
}

pub(super) fn memory_above_budget(facts: &Facts) -> Verdict {
    let Machine { node, resident_bytes, budget_bytes: budget, .. } = *facts.machine.clone()?;
    let resident = resident_bytes.ok_or_else(|| not_reported("the memory of the process"))?;
    let text = format!("node {node} holds {}, though --memory is {}", size(resident), size(budget));
    when(resident > budget + budget / 4 + MEMORY_ALLOWANCE_BYTES, text)
}

pub(super) fn internal_errors(facts: &Facts) -> Verdict {
    let Machine { node, recent, .. } = &*facts.machine.clone()?;
    let internal = recent.errors.iter().filter(|(code, _)| code.starts_with("XX") || code.starts_with("58"));
    Ok(internal
        .map(|(code, _)| labeled(code, format!("clients of node {node} have lately got the error {code}")))
        .collect())
}

pub(super) fn log_lines_dropped(facts: &Facts) -> Verdict {
    let Machine { node, recent, .. } = &*facts.machine.clone()?;
    when(
        recent.dropped_lines > 0,
        format!("node {node} has lately dropped {} lines of its log", recent.dropped_lines),
    )
}
