//! Each injected bug of a spread cluster fails a scenario that passes without it, and with the message that names its effect.

use super::cluster::Cluster;
use super::commits::{Fault, fault_at_each_message, referenced_row_is_deleted};
use super::leases::{Change, read_after};
use super::workload::Mix;
use super::{direct, large, locks, marks, moves, races, recalls, run, storms};
use crate::Isolation;
use crate::injected::Bug;

const SEEDS: u64 = 30;
const ANOMALIES: &[&str] = &["stale read", "wrong read", "lost update", "not serializable"];

pub(super) fn caught<T>(bug: Bug, words: &[&str], scenario: impl Fn(&mut Cluster) -> T) {
    let mut failures = (0..SEEDS).filter_map(|seed| run(seed, 3, Some(bug), &scenario).err());
    let found = failures.find(|why| words.iter().any(|word| why.contains(word)));
    eprintln!("{bug:?}: {}", found.unwrap_or_else(|| panic!("{bug:?} was not seen in {SEEDS} seeds")));
}

fn counters(cluster: &mut Cluster) {
    storms::calm(cluster, Mix::Counters, Isolation::Serializable);
}

#[test]
fn stale_snapshots() {
    caught(Bug::StaleSnapshots, &["stale read"], counters);
}

#[test]
fn direct_snapshots_stale() {
    caught(Bug::DirectSnapshotsStale, &["stale read"], direct::reads_see_the_last_commit);
}

#[test]
fn remote_ranges_unclosed() {
    caught(Bug::RemoteRangesUnclosed, ANOMALIES, counters);
}

#[test]
fn leases_not_recalled() {
    for change in Change::ALL {
        caught(Bug::LeasesNotRecalled, &["stale read"], |cluster| read_after(cluster, change));
    }
}

#[test]
fn leaders_not_latched() {
    caught(Bug::LeadersNotLatched, ANOMALIES, counters);
}

#[test]
fn unstamped_commits_passed() {
    caught(Bug::UnstampedCommitsPassed, ANOMALIES, counters);
}

#[test]
fn moves_without_draining() {
    caught(Bug::MovesWithoutDraining, ANOMALIES, counters);
}

#[test]
fn lost_parts_count() {
    caught(Bug::LostPartsCount, &["half a commit"], |cluster| {
        fault_at_each_message(cluster, &[0, 1, 2], 2, Fault::Kill)
    });
}

#[test]
fn locks_stay_behind() {
    caught(Bug::LocksStayBehind, &["two holders"], moves::locks_follow_their_range);
    caught(Bug::LocksStayBehind, &["two holders"], large::bulk_locks_follow_their_range);
}

#[test]
fn epoch_not_waited_out() {
    caught(Bug::EpochNotWaitedOut, &["two holders"], locks::advisory_lock_of_a_lost_gateway);
}

#[test]
fn deadlocks_stay_local() {
    caught(Bug::DeadlocksStayLocal, &["a deadlock lasts"], locks::deadlock_of_rows);
}

#[test]
fn epoch_not_fenced() {
    caught(Bug::EpochNotFenced, &["half a commit"], |cluster| races::late_batch(cluster, 1));
    caught(Bug::EpochNotFenced, &["is left with 1 commits"], |cluster| races::late_batch(cluster, 2));
}

#[test]
fn orphans_not_latched() {
    caught(Bug::OrphansNotLatched, &["half a commit"], races::orphaned_part);
}

#[test]
fn latches_stay_behind() {
    caught(Bug::LatchesStayBehind, &["an undecided part is read"], races::undecided_parts);
}

#[test]
fn parts_unlatch_themselves() {
    caught(Bug::PartsUnlatchThemselves, &["an undecided part is read"], races::undecided_parts);
}

#[test]
fn lost_links_unreported() {
    caught(Bug::LostLinksUnreported, &["waits for over 5 s"], |cluster| races::lost_link(cluster, false));
}

#[test]
fn latches_awaited_at_once() {
    caught(Bug::LatchesAwaitedAtOnce, &["waits for over 5 s"], races::contended_latches);
}

#[test]
fn unlocks_not_awaited() {
    caught(Bug::UnlocksNotAwaited, &["is locked after its commit"], races::late_unlatch);
}

#[test]
fn late_requests_join() {
    caught(Bug::LateRequestsJoin, &["below an earlier one"], races::late_timestamp);
}

#[test]
fn arriving_latches_missed() {
    for reader in recalls::READERS {
        caught(Bug::ArrivingLatchesMissed, &["an undecided part is read"], |cluster| {
            recalls::preempted_reader(cluster, reader);
        });
    }
}

#[test]
fn marks_commit_after_their_resolution() {
    for (bug, fault) in [
        (Bug::OtherLocksBelieved, marks::Fault::Delay),
        (Bug::LeasesNotRecalled, marks::Fault::DelayWithLease),
        (Bug::UnstampedCommitsPassed, marks::Fault::Delay),
    ] {
        caught(bug, &["has resolved to false"], |cluster| {
            marks::resolve_at_each_message(cluster, &[2], marks::Form::Local(2), fault);
        });
    }
}

#[test]
fn reserved_reads_unchecked() {
    caught(Bug::ReservedReadsUnchecked, &["not serializable"], locks::reserved_reads);
}

#[test]
fn prepared_locks_stay_home() {
    caught(Bug::PreparedLocksStayHome, &["two holders"], locks::prepared_locks_at_leaders);
}

#[test]
fn gateways_unfenced() {
    caught(Bug::GatewaysUnfenced, ANOMALIES, |cluster| counters(cluster.with_rare_paths()));
}

#[test]
fn large_unrequested() {
    caught(Bug::LargeUnrequested, &["wrong read"], large::late_timestamp);
}

#[test]
fn late_spills_keep_cache() {
    caught(Bug::LateSpillsKeepCache, &["stale read"], large::late_spilled_writes);
}

#[test]
fn retired_unreached() {
    caught(Bug::RetiredUnreached, &["stale read"], large::late_moved_writes);
}

#[test]
fn late_spills_taken() {
    caught(Bug::LateSpillsTaken, &["is left with a spill area"], large::late_spill);
}

#[test]
fn ingests_unreached() {
    caught(Bug::IngestsUnreached, &["stale read"], large::late_ingest);
}

#[test]
fn references_believed() {
    caught(Bug::ReferencesBelieved, &["a row that was deleted"], |cluster| {
        referenced_row_is_deleted(cluster, &[1, 2], false)
    });
}
