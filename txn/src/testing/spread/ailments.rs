//! A minority is sick, or links are cut, for longer than the others may pause. The `probes` of the healthy nodes go on, and timestamps
//! stay near the majority's time. Beside them runs either the `workload`, or garbage collection while a range is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use cluster::NodeId;
use cluster::driver::InjectedBug;
use cluster::placement::{Policy, Replicas};
use simulator::ailments::{Affliction, Ailment, PROGRESS_BOUND};
use simulator::world::{MS, SECOND, World};
use storage::engine::Span;

use super::cluster::{Cluster, TIMEOUT, holds};
use super::placed::{NODES, kind_of};
use super::probes::Probes;
use super::role::Services;
use super::storms::{finish, start};
use super::workload::THINK_TIME;
use super::{key, run, seeds, sleep, table};
use crate::injected::Bug;
use crate::testing::report::Report;

const EPISODES: usize = 2;
/// An ailment begins at the workload's full pace. At other times the sessions think for longer, which saves most of a run's time.
const SLOW_THINK_TIME: u64 = 600 * MS;
/// A range counts as unavailable within 5 s. Then collection has as long as other work, of which its retention takes a second.
const COLLECTION_BOUND: u64 = 2 * PROGRESS_BOUND;
/// Each fix that is reverted must fail one of so many seeds.
const BUG_SEEDS: u64 = 30;

/// The ailments of one moment, from their beginning until all nodes work again.
struct Episode<'e> {
    probes: &'e Probes,
    affliction: Affliction,
    /// It runs with the checks of the probes and the timestamps.
    check: &'e dyn Fn(&World),
}

impl Episode<'_> {
    fn run(&self, cluster: &mut Cluster, lasts: u64, report: &mut Report) {
        let until = cluster.world.now + lasts;
        self.watch(cluster, lasts + TIMEOUT, |world| (world.now < until).then(String::new));
        cluster.world.heal();
        let healed_at = cluster.world.now;
        self.watch(cluster, TIMEOUT, |world| self.probes.lacks_success(world, healed_at));
        self.affliction.ailments().for_each(|ailment| report.add(&format!("{ailment:?}"), 1));
    }

    fn watch(&self, cluster: &mut Cluster, limit: u64, lacking: impl Fn(&World) -> Option<String>) {
        let waited = cluster.world.wait(limit, |world| {
            self.probes.check(world, &self.affliction);
            holds(world.check_timestamps().map_err(|why| format!("{why}, beside {}", self.affliction)));
            (self.check)(world);
            lacking(world).or(world.leader().is_none().then(|| "nobody serves".to_owned()))
        });
        holds(waited.map_err(|why| format!("after {}: {why}", self.affliction)));
    }
}

fn start_probes(cluster: &mut Cluster) -> Arc<Probes> {
    let probes = Probes::start(cluster);
    let lull = cluster.world.random(SECOND..2 * SECOND);
    cluster.run_for(lull);
    probes
}

fn beside_workload(cluster: &mut Cluster, seed: u64, kinds: &[Ailment]) -> Report {
    let ((mix, isolation), mut report) = (kind_of(seed / 2), Report::default());
    let workload = start(cluster, mix, isolation, true);
    workload.state.lock().think_time = SLOW_THINK_TIME;
    let probes = start_probes(cluster);
    for _ in 0..EPISODES {
        workload.state.lock().think_time = THINK_TIME;
        cluster.run_for(SLOW_THINK_TIME);
        workload.state.lock().think_time = SLOW_THINK_TIME;
        let lasts = PROGRESS_BOUND + cluster.world.random(SECOND..3 * SECOND);
        let affliction = holds(cluster.world.afflict(kinds, None, lasts));
        Episode { probes: &probes, affliction, check: &|_| {} }.run(cluster, lasts, &mut report);
    }
    probes.stop(&mut report);
    report.add_all(&finish(cluster, &workload));
    report
}

/// Gives the last range of the table one replica, and returns its node.
fn leave_one_replica(cluster: &mut Cluster) -> NodeId {
    cluster.place();
    let policy = |lo: &[u8], hi: &[u8], count| {
        let policy = Policy { replicas: Replicas::Count(count), ..Policy::default() };
        (Span { lo: lo.to_vec(), hi: hi.to_vec() }.into(), Arc::new(policy))
    };
    cluster.services.placements.lock().as_mut().expect("ranges are placed").policies =
        vec![policy(&table().lo, &key(2, 0), 3), policy(&key(2, 0), &table().hi, 1)];
    let db = cluster.db(cluster.meta_leader());
    let is_large = || db.ranges().find(&key(2, 0)).filter(|range| range.replicas.len() > 1);
    holds(cluster.world.wait(TIMEOUT, |_| is_large().map(|range| format!("{range:?} keeps its replicas"))));
    cluster.voters(&key(2, 0))[0]
}

/// Advances the safe point while this node is the meta leader, on a clock that makes the retention last a second.
async fn collect(services: Arc<Services>, node: NodeId, safe_millis: Arc<AtomicU64>) {
    loop {
        sleep(200 * MS).await;
        let Some(it) = services.of(node).filter(|it| it.db.epoch() == 0) else { continue };
        let now = it.node.env().mono().mul_f64(it.db.gc_ttl().as_secs_f64());
        if let Ok(safe) = it.db.advance_gc(now).await {
            safe_millis.fetch_max(safe.millis(), Relaxed);
        }
    }
}

/// The workload's checks need all old versions, so it does not run here.
fn beside_collection(cluster: &mut Cluster) -> Report {
    let (holder, mut report) = (leave_one_replica(cluster), Report::default());
    let safe_millis = Arc::new(AtomicU64::new(cluster.world.wall_millis()));
    let (services, shared) = (cluster.services.clone(), safe_millis.clone());
    cluster.run_on_all(move |node| collect(services.clone(), node, shared.clone()));
    let probes = start_probes(cluster);

    // Collection may also stop only once the range counts as unavailable.
    let lasts = COLLECTION_BOUND + 7 * SECOND;
    let affliction = holds(cluster.world.afflict(&Ailment::ALL, Some(holder), lasts));
    report.add("lost ranges", affliction.is_sick(holder).into());
    let check = |world: &World| {
        let age = world.wall_millis().saturating_sub(safe_millis.load(Relaxed));
        assert!(
            age * MS <= COLLECTION_BOUND,
            "no collection: the safe point is {age} ms old beside {affliction}"
        );
    };
    Episode { probes: &probes, affliction: affliction.clone(), check: &check }.run(
        cluster,
        lasts,
        &mut report,
    );
    probes.stop(&mut report);
    cluster.await_cleanup();
    report
}

/// Runs all seeds, and fails for those that have.
fn passes(scenario: impl Fn(u64) -> Result<Report, String>) {
    let (seeds, mut total, mut failures) = (seeds(2), Report::default(), vec![]);
    for outcome in seeds.clone().map(scenario) {
        outcome.map_or_else(|why| failures.push(why), |report| total.add_all(&report));
    }
    eprintln!("seeds {seeds:?}\n{total}");
    assert!(failures.is_empty(), "{} seeds failed:\n{}", failures.len(), failures.join("\n"));
    for ailment in Ailment::ALL {
        assert!(total.get(&format!("{ailment:?}")) >= (seeds.end - seeds.start) / 20, "too few {ailment:?}");
    }
}

#[test]
fn work_goes_on_beside_any_ailment() {
    passes(|seed| {
        let nodes = [3, NODES][seed as usize % 2];
        run(seed, nodes, None, |cluster| beside_workload(cluster, seed, &Ailment::ALL))
    });
}

#[test]
fn collection_goes_on_while_a_range_is_lost() {
    passes(|seed| run(seed, NODES, None, beside_collection));
}

#[track_caller]
fn caught(words: &str, scenario: impl Fn(u64) -> Result<Report, String>) {
    let found = (0..BUG_SEEDS).filter_map(|seed| scenario(seed).err()).find(|why| why.contains(words));
    eprintln!("{}", found.unwrap_or_else(|| panic!("none of {BUG_SEEDS} seeds has failed with {words:?}")));
}

fn with_bug_in_cluster(
    seed: u64,
    nodes: usize,
    bug: InjectedBug,
    ailment: Ailment,
) -> Result<Report, String> {
    run(seed, nodes, None, |cluster| {
        cluster.world.injected = Some(bug);
        beside_workload(cluster, seed, &[ailment])
    })
}

#[test]
fn a_leader_that_trusts_its_own_clock_is_caught() {
    caught("I8", |seed| with_bug_in_cluster(seed, 3, InjectedBug::OwnClockTrusted, Ailment::Clock));
}

#[test]
fn a_gateway_that_renews_with_a_hung_disk_is_caught() {
    let bug = Some(Bug::SickGatewayRenews);
    caught("no progress", |seed| run(seed, 3, bug, |it| beside_workload(it, seed, &[Ailment::HungDisk])));
}

#[test]
fn a_leader_that_keeps_ranges_beyond_its_links_is_caught() {
    let bug = InjectedBug::LeaderKeepsUnreachedRanges;
    caught("no progress", |seed| with_bug_in_cluster(seed, NODES, bug, Ailment::CutLinks));
}

#[test]
fn collection_that_waits_for_a_lost_range_is_caught() {
    caught("no collection", |seed| run(seed, NODES, Some(Bug::GcWaitsForLostRanges), beside_collection));
}
