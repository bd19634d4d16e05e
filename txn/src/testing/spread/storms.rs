//! The `workload` at each isolation level: under faults, and with nothing but splits and moves.

use std::sync::Arc;

use cluster::placement::{Policy, Replicas};
use simulator::faults::FaultKind;
use simulator::host::Ending;
use simulator::report::Counter;
use simulator::world::{MS, SECOND};

use super::cluster::{Cluster, TIMEOUT, holds};
use super::workload::{Mix, Workload};
use super::{LEASE_DELAY, change_log, history, passes, placed, seeds};
use crate::Isolation;
use crate::testing::report::Report;

const STORM: u64 = 12 * SECOND;
const CALM: u64 = 5 * SECOND;

const FAULTS: [FaultKind; 17] = [
    FaultKind::End(Ending::Kill),
    FaultKind::End(Ending::Kill),
    FaultKind::End(Ending::PowerCut),
    FaultKind::End(Ending::Clean),
    FaultKind::Pause,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::OneWay,
    FaultKind::Ring,
    FaultKind::Link,
    FaultKind::Muffle,
    FaultKind::NetworkFaults,
    FaultKind::Drift,
    FaultKind::Jump,
    FaultKind::Stall,
    FaultKind::Full,
    FaultKind::HandOver,
];

pub(super) fn storm(cluster: &mut Cluster, mix: Mix, isolation: Isolation) -> Report {
    let workload = start(cluster, mix, isolation, true);
    let until = cluster.world.now + STORM;
    while cluster.world.now < until {
        let lull = cluster.world.random(0..2 * SECOND);
        cluster.run_for(lull);
        let world = &mut cluster.world;
        if world.chance(25) {
            let ([node, peer], unnoticed) =
                ([(); 2].map(|()| world.pick(&world.nodes())), world.random(0..SECOND));
            world.reset_channels(node.expect("there are three"), peer.expect("there are three"), unnoticed);
        } else {
            holds(world.any_fault(&FAULTS));
        }
        if world.chance(30) {
            let outage = world.random(0..SECOND);
            cluster.run_for(outage);
            cluster.world.heal();
        }
    }
    finish(cluster, &workload)
}

pub(super) fn calm(cluster: &mut Cluster, mix: Mix, isolation: Isolation) -> Report {
    let workload = start(cluster, mix, isolation, false);
    cluster.run_for(CALM);
    finish(cluster, &workload)
}

/// On the processes that run now, and on all later ones.
pub(super) fn start(
    cluster: &mut Cluster,
    mix: Mix,
    isolation: Isolation,
    has_faults: bool,
) -> Arc<Workload> {
    let is_placed = cluster.world.operator.nodes == placed::NODES;
    match is_placed {
        true => cluster.place(),
        false if cluster.stays_global => cluster.split_table(),
        false => _ = cluster.spread(),
    }
    let seed = cluster.world.random(0..u64::MAX);
    cluster.run_for(LEASE_DELAY);
    let mut workload = Workload::new(cluster.services.clone(), seed, mix, isolation, has_faults);
    (workload.logs_changes, workload.takes_rare_paths) = (cluster.logs_changes, cluster.takes_rare_paths);
    workload.reshapes = is_placed;
    workload.kills_meta_leaders = cluster.kills_meta_leaders;
    let workload = Arc::new(workload);
    let shared = workload.clone();
    cluster.run_on_all(move |node| shared.clone().run(node));
    workload
}

pub(super) fn finish(cluster: &mut Cluster, workload: &Workload) -> Report {
    workload.state.lock().is_stopped = true;
    cluster.heal();
    let hangs = || workload.state.lock().running.first().map(|txn| format!("transaction {txn} hangs"));
    holds(cluster.world.wait(TIMEOUT, |_| hangs()));
    if cluster.services.placements.lock().is_some() {
        cluster.set_policy(Policy { replicas: Replicas::Count(3), ..Policy::default() });
        cluster.await_replicas(3);
    }
    cluster.await_cleanup();
    for node in cluster.world.nodes() {
        let versions = cluster.on(node, history::versions(&cluster.db(node))).expect("a read without faults");
        workload.state.lock().history.check(&versions);
        let received = workload.state.lock().consumers.remove(&node);
        if let Some(received) = received {
            cluster
                .on(node, change_log::check(&cluster.db(node), received, &versions))
                .expect("a read without faults");
        }
    }
    let mut report = std::mem::take(&mut workload.state.lock().report);
    for metrics in
        cluster.world.processes().map(|process| process.node.metrics()).filter(|it| it.replicas_removed > 0)
    {
        report.add("remote reads", metrics.remote_reads);
        report.add("fetched replicas", metrics.replicas_fetched);
        report.add("removed replicas", metrics.replicas_removed);
    }
    report.add("messages", cluster.world.channels.sent);
    report.add("failovers", cluster.world.report.of(Counter::Lease) - 1);
    report.trace(&[cluster.world.report.trace, cluster.world.now / MS]);
    report
}

/// Runs that never meet a thing prove nothing about it.
pub(super) fn assert_covers(reports: &[Report], once_a_seed: &[&str]) {
    let mut total = Report::default();
    reports.iter().for_each(|report| total.add_all(report));
    eprintln!("{} runs\n{total}", reports.len());
    let common =
        ["commits across ranges", "commits in one range", "commits of gateways", "audits", "moves", "splits"];
    for what in common.iter().chain(once_a_seed).filter(|_| reports.len() >= 8) {
        assert!(total.get(what) >= reports.len() as u64, "too few {what}");
    }
}

/// A seed's number picks the mix and the level, so each seed runs one storm.
fn storms_at(isolation: Isolation) {
    let levels = [Isolation::ReadCommitted, Isolation::RepeatableRead, Isolation::Serializable];
    let runs = [(0, Mix::Bank), (1, Mix::Counters)].map(|(parity, mix)| {
        let is_own = |seed: &u64| seed % 2 == parity && levels[(seed / 2 % 3) as usize] == isolation;
        passes(seeds(1).filter(is_own), |cluster| storm(cluster, mix, isolation))
    });
    assert_covers(&Vec::from_iter(runs.into_iter().flatten()), &["cancelled", "failovers", "leased reads"]);
}

#[test]
fn read_committed_holds_in_storms() {
    storms_at(Isolation::ReadCommitted);
}

#[test]
fn repeatable_read_holds_in_storms() {
    storms_at(Isolation::RepeatableRead);
}

/// With this seed the meta leader's lease ends while a gateway's read waits there for a commit across ranges.
#[test]
fn a_read_does_not_pass_a_commit_that_its_lease_has_left_undecided() {
    passes([50].into_iter(), |cluster| storm(cluster, Mix::Bank, Isolation::RepeatableRead));
}

/// With this seed the operator repeats the split of a range that is closed. Without a pause, no other task would run again.
#[test]
fn a_split_that_is_refused_at_once_lets_time_pass() {
    passes([91].into_iter(), |cluster| storm(cluster, Mix::Counters, Isolation::ReadCommitted));
}

#[test]
fn serializable_holds_in_storms() {
    storms_at(Isolation::Serializable);
}

#[test]
fn isolation_holds_in_storms_while_spans_move_between_global_ranges() {
    let runs = seeds(4).flat_map(|seed| {
        let (mix, isolation) = placed::kind_of(seed);
        passes([seed].into_iter(), move |cluster| {
            cluster.stays_global = true;
            storm(cluster, mix, isolation)
        })
    });
    assert!(runs.map(|report| report.get("span moves")).sum::<u64>() > 0);
}

#[test]
fn moves_and_splits_fail_no_statement() {
    let kinds = [
        (Mix::Bank, Isolation::ReadCommitted),
        (Mix::Bank, Isolation::RepeatableRead),
        (Mix::Counters, Isolation::Serializable),
    ];
    let runs = kinds.map(|(mix, isolation)| passes(seeds(12), |cluster| calm(cluster, mix, isolation)));
    assert_covers(&Vec::from_iter(runs.into_iter().flatten()), &[]);
}

/// The replay runs on another thread, whose thread-local state differs. The trace covers every byte of every call.
#[test]
fn a_seed_replays_its_run() {
    let run = || passes(seeds(6).take(20), |cluster| storm(cluster, Mix::Counters, Isolation::Serializable));
    let (first, second) = (run(), std::thread::spawn(run).join().expect("it has passed before"));
    assert_eq!(first, second);
    assert!(first.windows(2).all(|pair| pair[0] != pair[1]), "the trace tells runs apart");
}
