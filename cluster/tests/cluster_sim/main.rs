//! The simulator of a cluster: three to seven nodes of the shipped machine on simulated disks, in one thread, under one
//! seed with virtual time.
//!
//! `world` is true time and what is due. A `host` runs a process, whose loop takes its `iteration`s and waits for its disk; the
//! `net` carries what it says, snapshots go by `transfer`. The `load` proposes and reads, the `operator` changes the members,
//! `gateways` move ranges, `faults` break things; `runs`, `repairs`, `recovery` and `delegation` are the scenarios, the `report`
//! counts. `ledger`, `checks` and `availability` hold:
//!
//! | | |
//! |---|---|
//! | I1 | A group has one leader in a term. |
//! | I2 | Replicas that have applied equally far hold the same. |
//! | I3 | No acknowledged command is lost, no rejected one is applied. |
//! | I4 | Never are two leases valid, nor an epoch beside a later lease, and a read under a lease sees all that was acknowledged. |
//! | I5 | The ranges tile the keys, and take no command that was routed before a split. |
//! | I6 | Nothing of one lease is applied after the next began to serve, whose floor is above all timestamps before. |
//! | I7 | Timestamps strictly increase. |
//! | I8 | A range that is accepted or reclaimed holds all that earlier leaders ever commit. |
//! | I14 | A follower that has reached applied indexes holds all that they name. |
//! | L1 | While a majority of the voters runs and is connected, every range commits within 10 s. |
//!
//! After each storm every range commits again, often with one node still away; in the end all members hold the same and the
//! votes are where they belong. No node stops but by a fault that was injected.
//!
//! `PHANTOM_SEEDS=1000 cargo test --release --workspace --test cluster_sim -- --nocapture` prints what the runs have met;
//! `PHANTOM_SEED=n` runs one (or is the first of many), and with `PHANTOM_TRACE=1` prints every fault and message.

mod availability;
mod checks;
#[path = "../sim/clock.rs"]
mod clock;
mod delegation;
mod faults;
mod gateways;
mod host;
mod iteration;
mod ledger;
mod load;
mod net;
mod operator;
mod recovery;
mod repairs;
mod report;
mod runs;
mod transfer;
mod world;

use std::ops::Range;

use cluster::driver::InjectedBug;
use faults::MAX_DRIFT;
use report::{Counter, Report, Times};
use runs::{LeaderFault, run};
use world::{MS, SECOND, Verdict, World};

const DEFAULT_SEEDS: u64 = 60;
/// One seed of so many is run twice.
const REPLAY_EVERY: u64 = 50;
/// Calm runs are one for so many stormy ones.
const CALM_PART: u64 = 10;
/// Seeds in which each injected bug must be seen.
const BUG_SEEDS: u64 = 50;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|v| v.parse().expect("a number"))
}

fn seeds(part: u64) -> Range<u64> {
    let (first, count) = number("PHANTOM_SEED").map_or((0, DEFAULT_SEEDS), |seed| (seed, 1));
    first..first + number("PHANTOM_SEEDS").unwrap_or(count).div_ceil(part)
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
    let reports = passes(seeds.clone(), World::storms);
    for (seed, report) in seeds.zip(&reports) {
        total.add(report);
        if seed % REPLAY_EVERY == 0 {
            assert_eq!(passes(seed..seed + 1, World::storms)[0].trace, report.trace, "seed {seed} again");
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
            world.found()?;
            (0..3).map(|_| world.failover(leader_fault)).collect::<Verdict<Vec<u64>>>()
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
        world.found()?;
        [Kill, Pause, DiskStall, DiskFull, Partition, Deaf, Mute, FramesUnsent, FramesUnheard, Kill]
            .into_iter()
            .try_for_each(|m| world.follower_returns(m))
    });
}

#[test]
fn followers_whose_disks_hang_or_are_full_cost_nobody_the_lease() {
    passes(seeds(CALM_PART), |world| {
        world.found()?;
        [LeaderFault::DiskStall, LeaderFault::DiskFull]
            .into_iter()
            .try_for_each(|m| world.all_followers_suffer(m))
    });
}

#[test]
fn followers_that_have_cut_their_logs_elect_a_leader() {
    passes(seeds(2), World::leader_dies_after_cuts);
    let injected = Some(InjectedBug::CutPastTruncationPoint);
    let mut broken =
        (0..BUG_SEEDS).filter_map(|seed| run(seed, injected, World::leader_dies_after_cuts).err());
    eprintln!(
        "without truncation points: {}",
        broken.find(|why| why.contains("nobody serves")).expect("no leader")
    );
}

#[test]
fn a_healthy_majority_commits_throughout_repairs() {
    let checks = passes(seeds(1), World::repairs);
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
        caught_in(World::repairs, bug, &["L1"]);
    }
}

#[test]
fn commits_do_not_wait_for_a_follower_that_is_ready() {
    let times = Times(passes(seeds(2), World::stop_others_when_ready));
    eprintln!("the next commit after others were stopped: {times}");
    assert!(times.percentile(100) <= SECOND, "{times}");
}

#[test]
fn an_idle_cluster_quiesces() {
    passes(seeds(CALM_PART), |world| {
        world.found()?;
        world.idle()?;
        let leader = world.leading_node()?;
        let away = world.nodes().into_iter().find(|node| *node != leader).expect("there are three");
        world.befall(away, LeaderFault::Kill, 60 * SECOND)?;
        world.idle()?;
        world.heal();
        world.quiesce()
    });
}

#[test]
fn one_node_is_recovered_alone_and_others_join_it() {
    passes(seeds(2), |world| {
        world.found()?;
        world.lose_majority()
    });
}

#[test]
fn delegation_holds_the_invariants() {
    let (reports, mut total) = (passes(seeds(3), World::storms_with_gateways), Report::default());
    reports.iter().for_each(|report| total.add(report));
    eprintln!("{} seeds\n{total}", reports.len());
    if reports.len() as u64 >= DEFAULT_SEEDS / 3 {
        let rare = total.rarer_than(reports.len() as u64).into_iter().find(|what| *what >= Counter::Epoch);
        assert_eq!(rare, None, "it should happen once a seed");
    }
}

#[test]
fn delegation_as_planned_loses_no_proposal_and_waits_for_no_timer() {
    let runs = passes(seeds(CALM_PART), World::planned_moves);
    for (at, what) in ["accept", "reclaim"].into_iter().enumerate() {
        let times = Times(runs.iter().flat_map(|run| run[at].clone()).collect());
        eprintln!("{what}: {times}");
        assert!(times.0.len() > 20 && times.percentile(100) < 15 * MS, "{what}: {times}");
    }
}

#[test]
fn delegation_to_a_node_that_dies_ends_within_a_heartbeat() {
    let times = Times(passes(seeds(CALM_PART), World::gateway_dies).concat());
    eprintln!("reclaim from a dead gateway: {times}");
    assert!(!times.0.is_empty() && times.percentile(100) <= 100 * MS, "{times}");
}

#[test]
fn delegation_that_lasts_keeps_logs_short_and_followers_in_sync() {
    passes(seeds(CALM_PART), World::long_delegation);
}

#[test]
fn delegation_ends_before_a_hand_over() {
    passes(seeds(CALM_PART), World::hand_over_with_gateways);
}

#[test]
fn delegation_bugs_are_caught() {
    caught_in(World::storms_with_gateways, InjectedBug::EpochUnchecked, &["I6"]);
    caught_in(World::storms_with_gateways, InjectedBug::ReleaseBeforeGrantsExpire, &["valid epoch"]);
    caught_in(World::storms_with_gateways, InjectedBug::ReclaimBeforeApplied, &["I6", "I8"]);
}

fn caught(bug: InjectedBug, words: &[&str]) {
    caught_in(World::storms, bug, words);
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
    passes(seeds(CALM_PART), |world| world.drift_apart(MAX_DRIFT));
    let mut broken =
        (0..BUG_SEEDS).filter_map(|seed| run(seed, None, |w| w.drift_apart(2 * MAX_DRIFT)).err());
    eprintln!("twice the drift: {}", broken.find(|why| why.contains("I4")).expect("two leases at once"));
}
