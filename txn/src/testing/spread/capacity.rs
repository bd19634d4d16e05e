//! What the `applications` cost on 3 to 24 nodes: one transaction at a time, and with processors that are the limit.
//! `make long T=sim-capacity` prints both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use rand::SeedableRng;
use rand::rngs::StdRng;
use simulator::processors::{Usage, Work};
use simulator::world::{MS, SECOND};

use super::applications::Application;
use super::cluster::{Cluster, request};
use super::passes_on;

/// Zones of different sizes would keep replicas from where the applications want them.
const SEED: std::ops::Range<u64> = 1..2;
const SIZES: [usize; 4] = [3, 6, 12, 24];
const LONE_TRANSACTIONS: u32 = 96;
const LONE_INTERVAL: u64 = 10 * MS;
const SESSIONS: u64 = 32;

/// Of one transaction, beyond what an idle cluster spends, and until it is idle again.
#[derive(Debug)]
struct LoneCost {
    messages: f64,
    packets: f64,
    micros: f64,
    meta_leader_requests: f64,
}

impl Cluster {
    fn usage_of(&mut self, work: impl FnOnce(&mut Cluster)) -> BTreeMap<NodeId, Usage> {
        self.world.processors.usage.clear();
        work(self);
        std::mem::take(&mut self.world.processors.usage)
    }
}

fn total(usage: &BTreeMap<NodeId, Usage>, work: Work) -> f64 {
    usage.values().map(|usage| usage.of(work)).sum::<u64>() as f64
}

/// Sessions of all nodes take turns.
fn lone_cost(cluster: &mut Cluster, application: Application) -> LoneCost {
    let (nodes, mut rng) = (application.install(cluster), StdRng::seed_from_u64(1));
    let (count, window) = (nodes.len() as u32, u64::from(LONE_TRANSACTIONS) * LONE_INTERVAL + 2 * SECOND);
    let idle = cluster.usage_of(|cluster| cluster.run_for(window));
    let (until, mut sent) = (cluster.world.now + window, vec![]);
    let busy = cluster.usage_of(|cluster| {
        sent = cluster.record(|cluster| {
            for serial in 0..LONE_TRANSACTIONS {
                let (node, next) = (nodes[(serial % count) as usize], cluster.world.now + LONE_INTERVAL);
                cluster
                    .on(node, application.run(&cluster.db(node), (serial % count, count), serial, &mut rng));
                cluster.run_for(next.saturating_sub(cluster.world.now));
            }
            cluster.run_for(until - cluster.world.now);
        });
    });
    let each = |work| (total(&busy, work) - total(&idle, work)) / f64::from(LONE_TRANSACTIONS);
    let micros =
        |usage: &BTreeMap<NodeId, Usage>| usage.values().map(Usage::nanos).sum::<u64>() as f64 / 1000.0;
    let asked = sent.iter().filter(|message| message.to == cluster.meta_leader()).filter_map(request);
    LoneCost {
        messages: each(Work::Message) / 2.0,
        packets: each(Work::Packet) / 2.0,
        micros: (micros(&busy) - micros(&idle)) / f64::from(LONE_TRANSACTIONS),
        meta_leader_requests: asked.filter(|kind| !matches!(kind, Kind::Renew(_))).count() as f64
            / f64::from(LONE_TRANSACTIONS),
    }
}

/// The limits are a tenth above the counts. The meta leader gets requests for numbers, and its share of the others.
fn assert_lone_costs(application: Application, limits: [(f64, f64, f64); 4]) {
    for (nodes, (messages, packets, requests)) in SIZES.into_iter().zip(limits) {
        let cost = passes_on(nodes, SEED, |cluster| lone_cost(cluster, application)).remove(0);
        let LoneCost { messages: sent, packets: carriers, micros, .. } = cost;
        eprintln!(
            "{application:?}, {nodes} nodes, one at a time: {sent:.1} messages in {carriers:.1} packets, {micros:.0} µs"
        );
        assert!(cost.messages <= messages && cost.packets <= packets, "{nodes} nodes: {cost:.1?}");
        assert!(cost.meta_leader_requests <= requests, "{nodes} nodes: {cost:.1?}");
    }
}

#[test]
fn the_messages_of_a_tenants_transaction() {
    assert_lone_costs(
        Application::Tenant,
        [(9.8, 7.8, 1.0), (11.1, 9.9, 1.0), (13.1, 13.1, 1.0), (16.2, 16.2, 1.0)],
    );
}

#[test]
fn the_messages_of_an_orms_transaction() {
    assert_lone_costs(
        Application::Orm { schemas: 1 },
        [(62.5, 35.2, 5.4), (73.7, 52.1, 5.3), (83.5, 69.6, 4.8), (94.4, 87.1, 4.5)],
    );
}

/// Commits a second, when each session begins its next transaction at once.
fn throughput(cluster: &mut Cluster, application: Application) -> f64 {
    let (nodes, begun) = (application.install(cluster), Arc::new(AtomicU32::new(0)));
    cluster.world.processors.is_timed = true;
    for (at, node) in (0..).zip(&nodes) {
        for session in 0..SESSIONS {
            let (db, begun, place) = (cluster.db(*node), begun.clone(), (at, nodes.len() as u32));
            let mut rng = StdRng::seed_from_u64(u64::from(at) * SESSIONS + session);
            cluster.spawn(*node, async move {
                loop {
                    application.run(&db, place, begun.fetch_add(1, Relaxed), &mut rng).await;
                }
            });
        }
    }
    // Whole intervals of the cleanup, once that has caught up.
    cluster.run_for(if application == Application::Tenant { 100 * MS } else { 1250 * MS });
    let (before, window) =
        (begun.load(Relaxed), if application == Application::Tenant { 400 * MS } else { SECOND });
    let usage = cluster.usage_of(|cluster| cluster.run_for(window));
    let (commits, nanos) = (f64::from(begun.load(Relaxed) - before), usage.values().map(Usage::nanos));
    let (all, busiest) = (nanos.clone().sum::<u64>() as f64, nanos.max().unwrap_or(0) as f64);
    let rate = commits * SECOND as f64 / window as f64;
    eprintln!(
        "{application:?}, {} nodes: {rate:.0} commits a second, each {:.0} µs and {:.1} packets; the busiest node has {:.2} \
         times the mean, the meta leader {:.2}",
        nodes.len(),
        all / commits / 1000.0,
        total(&usage, Work::Packet) / 2.0 / commits,
        busiest * nodes.len() as f64 / all,
        usage[&cluster.meta_leader()].nanos() as f64 * nodes.len() as f64 / all,
    );
    rate
}

/// The gain of each doubling.
fn gains(application: Application, sizes: &[usize]) -> Vec<f64> {
    let rate = |nodes: &usize| passes_on(*nodes, SEED, |cluster| throughput(cluster, application)).remove(0);
    let rates = Vec::from_iter(sizes.iter().map(rate));
    let gains = Vec::from_iter(rates.windows(2).map(|pair| pair[1] / pair[0]));
    eprintln!("{application:?}: each doubling gives {gains:.2?}");
    gains
}

#[test]
fn six_nodes_run_nearly_twice_the_tenants_of_three() {
    assert!(gains(Application::Tenant, &SIZES[..2])[0] >= 1.8);
}

#[test]
#[ignore = "minutes: make long T=sim-capacity"]
fn tenants_scale_to_24_nodes_and_an_orm_to_12() {
    assert!(gains(Application::Tenant, &SIZES).iter().all(|gain| *gain >= 1.8));
    // An ORM's transactions use all channels, whose batches shrink with each doubling. The last one gains next to nothing.
    for schemas in [1, 8] {
        assert!(gains(Application::Orm { schemas }, &SIZES)[..2].iter().all(|gain| *gain >= 1.25));
    }
}
