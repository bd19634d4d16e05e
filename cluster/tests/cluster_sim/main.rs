//! Runs of the `simulator` with three to seven nodes. `runs`, `repairs`, `ailments`, `recovery`, `timeouts` and `span_moves` are the
//! scenarios; the invariants that the messages name are listed in that crate.
//!
//! After each storm every range commits again, often with one node still away; in the end all members hold the same and the
//! votes are where they belong. No node stops but by a fault that was injected.
//!
//! `PHANTOM_SEEDS=1000 cargo test --release --workspace --test cluster_sim -- --nocapture` prints what the runs have met;
//! `PHANTOM_SEED=n` runs one (or is the first of many), and with `PHANTOM_TRACE=1` prints every fault and message.

mod ailments;
mod clocks;
mod recovery;
mod repairs;
mod runs;
mod span_moves;
mod timeouts;

use std::ops::Range;

use cluster::driver::InjectedBug;
use simulator::ailments::Ailment;
use simulator::faults::MAX_DRIFT;
use simulator::report::{Counter, Report, Times};
use simulator::world::{MS, SECOND, Verdict, World};

use crate::ailments::ailments;
use crate::recovery::lose_majority;
use crate::repairs::{repairs, stop_others_when_ready};
use crate::runs::{
    LeaderFault, all_followers_suffer, befall, drift_apart, failover, follower_returns, found, idle,
    leader_dies_after_cuts, leading_node, quiesce, run, storms,
};
use crate::span_moves::spans_move_past_lagging_logs;

const DEFAULT_SEEDS: u64 = 60;
/// One seed of so many is run twice.
const REPLAY_EVERY: u64 = 50;
/// Calm runs are one for so many stormy ones.
const CALM_PART: u64 = 10;
/// Seeds in which each injected bug must be seen.
const BUG_SEEDS: u64 = 50;

fn seeds(part: u64) -> Range<u64> {
    simulator::seeds(DEFAULT_SEEDS, part)
}

/// Runs all of the seeds, and then fails for those that have.
fn passes<T>(seeds: Range<u64>, course: impl Fn(&mut World) -> Verdict<T>) -> Vec<T> {
    let verdicts = seeds.map(|seed| run(seed, None, &course));
    let (good, bad): (Vec<_>, Vec<_>) = verdicts.partition(Result::is_ok);
    let bad: Vec<String> = bad.into_iter().filter_map(Result::err).collect();
    assert!(bad.is_empty(), "{} seeds failed:\n{}", bad.len(), bad.join("\n"));
    good.into_iter().flatten().collect()
}

#[test]
fn seeds_hold_the_invariants() {
    let (seeds, mut total) = (seeds(1), Report::default());
    let reports = passes(seeds.clone(), storms);
    for (seed, report) in seeds.zip(&reports) {
        total.add(report);
        if seed % REPLAY_EVERY == 0 {
            assert_eq!(passes(seed..seed + 1, storms)[0].trace, report.trace, "seed {seed} again");
        }
    }
    let count = reports.len() as u64;
    eprintln!("{count} seeds, trace {:016x}\n{total}", total.trace);
    if count >= DEFAULT_SEEDS {
        assert_ne!(reports[0].trace, reports[1].trace, "the trace tells runs apart");
        let rare = total.rarer_than(count).into_iter().find(|what| *what < Counter::Epoch);
        assert_eq!(rare, None, "it should happen once a seed");
        assert!(total.of(Counter::Commit) > total.of(Counter::Rejected) + total.of(Counter::Unknown));
    }
}

/// The bounds are in virtual time, which no load of the machine moves.
#[test]
fn another_node_takes_over() {
    use LeaderFault::{
        Deaf, DiskFull, DiskStall, FramesUnheard, FramesUnsent, HandOver, Kill, Mute, Partition, Pause,
    };
    let bounds = [
        (Kill, SECOND),
        (Pause, SECOND),
        (Partition, SECOND),
        (Mute, SECOND),
        (DiskStall, SECOND),
        (DiskFull, SECOND),
        (Deaf, 2 * SECOND),
        (HandOver, 200 * MS),
        (FramesUnsent, 4 * SECOND),
        (FramesUnheard, 4 * SECOND),
    ];
    for (leader_fault, median) in bounds {
        let course = |world: &mut World| {
            found(world)?;
            (0..3).map(|_| failover(world, leader_fault)).collect::<Verdict<Vec<u64>>>()
        };
        let times = Times(passes(seeds(CALM_PART), course).concat());
        eprintln!("writes resume after {leader_fault:?} of the leader: {times}");
        let worst = (median + SECOND).max(3 * SECOND);
        assert!(
            times.percentile(50) <= median && times.percentile(100) <= worst,
            "{leader_fault:?}: {times}"
        );
    }
}

#[test]
fn a_follower_that_leaves_and_returns_costs_nobody_the_lease() {
    use LeaderFault::{Deaf, DiskFull, DiskStall, FramesUnheard, FramesUnsent, Kill, Mute, Partition, Pause};
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        [Kill, Pause, DiskStall, DiskFull, Partition, Deaf, Mute, FramesUnsent, FramesUnheard, Kill]
            .into_iter()
            .try_for_each(|m| follower_returns(world, m))
    });
}

#[test]
fn followers_whose_disks_hang_or_are_full_cost_nobody_the_lease() {
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        [LeaderFault::DiskStall, LeaderFault::DiskFull]
            .into_iter()
            .try_for_each(|m| all_followers_suffer(world, m))
    });
}

#[test]
fn followers_that_have_cut_their_logs_elect_a_leader() {
    passes(seeds(2), leader_dies_after_cuts);
    let injected = Some(InjectedBug::CutPastTruncationPoint);
    let mut broken = (0..BUG_SEEDS).filter_map(|seed| run(seed, injected, leader_dies_after_cuts).err());
    eprintln!(
        "without truncation points: {}",
        broken.find(|why| why.contains("nobody serves")).expect("no leader")
    );
}

#[test]
fn a_healthy_majority_commits_throughout_repairs() {
    let checks = passes(seeds(1), repairs);
    eprintln!(
        "{} seeds, {} checks of liveness with a voter missing",
        checks.len(),
        checks.iter().sum::<u64>()
    );
    // In some seeds a spare node takes every missing vote before the bound is reached.
    let degraded = checks.iter().filter(|count| **count > 0).count();
    assert!(degraded >= checks.len() / 2, "only {degraded} seeds put the majority to the test");
}

#[test]
fn repairs_that_stop_commits_are_caught() {
    for bug in [InjectedBug::UnionOfVoters, InjectedBug::TruncationNeedsCheckpoint] {
        caught_in(repairs, bug, &["L1"]);
    }
}

#[test]
fn a_healthy_majority_commits_beside_any_ailment() {
    passes(seeds(2), |world| ailments(world, &Ailment::ALL));
}

#[test]
fn commits_do_not_wait_for_a_follower_that_is_ready() {
    let times = Times(passes(seeds(2), stop_others_when_ready));
    eprintln!("the next commit after others were stopped: {times}");
    assert!(times.percentile(100) <= SECOND, "{times}");
}

#[test]
fn an_idle_cluster_quiesces() {
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        idle(world)?;
        let leader = leading_node(world)?;
        let away = world.nodes().into_iter().find(|node| *node != leader).expect("there are three");
        befall(world, away, LeaderFault::Kill, 60 * SECOND)?;
        idle(world)?;
        world.heal();
        quiesce(world)
    });
}

#[test]
fn one_node_is_recovered_alone_and_others_join_it() {
    passes(seeds(2), |world| {
        found(world)?;
        lose_majority(world)
    });
}

#[test]
fn no_epoch_outlasts_its_lease() {
    let storms_with_epochs = |world: &mut World| world.renew_epochs().and_then(|()| storms(world));
    let reports = passes(seeds(6), storms_with_epochs);
    assert!(reports.iter().all(|report| report.of(Counter::Epoch) > 0));
    caught_in(storms_with_epochs, InjectedBug::ReleaseBeforeGrantsExpire, &["valid epoch"]);
}

#[test]
fn spans_move_in_the_order_of_their_logs() {
    passes(seeds(CALM_PART), spans_move_past_lagging_logs);
    caught_in(spans_move_past_lagging_logs, InjectedBug::MoveOvertakesSource, &["I9"]);
}

fn caught(bug: InjectedBug, words: &[&str]) {
    caught_in(storms, bug, words);
}

/// One of the first seeds must violate an invariant, and say so in one of these words.
fn caught_in<T>(course: fn(&mut World) -> Verdict<T>, bug: InjectedBug, words: &[&str]) {
    let mut broken = (0..BUG_SEEDS).filter_map(|seed| run(seed, Some(bug), course).err());
    let found = broken.find(|why| words.iter().any(|word| why.contains(word)));
    eprintln!("{bug:?}: {}", found.unwrap_or_else(|| panic!("{bug:?} was not seen in {BUG_SEEDS} seeds")));
}

#[test]
fn an_acknowledgement_before_the_sync_is_caught() {
    caught(InjectedBug::AckBeforeSync, &["I2", "I3", "older than what the node has acknowledged"]);
}

#[test]
fn files_that_travel_by_name_are_caught() {
    caught(InjectedBug::FilesByName, &["I2", "name of a staged file"]);
}

#[test]
fn a_proposal_under_another_lease_is_caught() {
    caught(InjectedBug::TermUnchecked, &["I6"]);
}

#[test]
fn a_lease_that_never_lapses_is_caught() {
    caught(InjectedBug::LeaseNeverLapses, &["I4"]);
}

#[test]
fn a_lease_ack_forgotten_in_a_restart_is_caught() {
    caught(InjectedBug::RestartForgetsLeaseAck, &["I4"]);
}

#[test]
fn an_entry_that_is_sent_and_rejected_is_caught() {
    caught(InjectedBug::SentBeforeRejected, &["rejected"]);
}

#[test]
fn leases_bear_the_drift_that_is_allowed_and_not_much_more() {
    passes(seeds(CALM_PART), |world| drift_apart(world, MAX_DRIFT));
    let mut broken =
        (0..BUG_SEEDS).filter_map(|seed| run(seed, None, |w| drift_apart(w, 2 * MAX_DRIFT)).err());
    eprintln!("twice the drift: {}", broken.find(|why| why.contains("I4")).expect("two leases at once"));
}
