//! What statements and commits cost in a spread cluster: the tables of `docs/operating/cluster-modes.md`.
//!
//! Calls take far longer here than anything else, so the virtual time of a step tells how many round trips it makes in a row.

use std::collections::{BTreeMap, BTreeSet};

use cluster::NodeId;
use cluster::keys::META;
use cluster::proto::rpc;
use cluster::proto::txn::request::Kind;
use simulator::channels::Message;
use simulator::world::MS;

use super::cluster::{Cluster, TIMEOUT, holds, request, split};
use super::leases::lease_table;
use super::{ADVISORY, TABLE, WAIT, key, passes, passes_on, seeds, table};
use crate::reserved::span_of;
use crate::{Key, LockMode, LockScope, LockSession, TableMode};

const LATENCY: u64 = 20 * MS;

/// Round trips in a row, and messages, until the client has its answer.
type Cost = (u64, usize);

/// The meta leader, the gateway of the session, and the other gateway.
fn spread(cluster: &mut Cluster) -> [NodeId; 3] {
    let nodes = cluster.spread();
    slow_down_calls(cluster);
    nodes
}

fn slow_down_calls(cluster: &mut Cluster) {
    cluster.world.hosts.values_mut().for_each(|host| host.sync_micros = 200);
    (cluster.world.channels.latency, cluster.world.task_delays) = (LATENCY..LATENCY + 1, 0);
}

/// The requests and their responses. Renewals go on whatever the sessions do.
fn without_renewals(mut messages: Vec<Message>) -> Vec<Message> {
    let mut calls = BTreeSet::new();
    messages.retain(|message| match request(message) {
        Some(Kind::Renew(_) | Kind::Ping(_)) => false,
        Some(_) => {
            calls.insert((message.from, message.to, message.envelope.call));
            true
        }
        None => {
            message.envelope.kind() == rpc::Kind::Response
                && calls.contains(&(message.to, message.from, message.envelope.call))
        }
    });
    messages
}

fn measure<T>(
    cluster: &mut Cluster,
    node: NodeId,
    step: impl Future<Output = crate::Result<T>>,
) -> (u64, Vec<Message>) {
    cluster.run_for(500 * MS);
    let begin = cluster.world.now;
    let messages = cluster.record(|cluster| drop(cluster.on(node, step).expect("a step without faults")));
    ((cluster.world.now - begin) / (2 * LATENCY), without_renewals(messages))
}

fn cost<T>(cluster: &mut Cluster, node: NodeId, step: impl Future<Output = crate::Result<T>>) -> Cost {
    let (round_trips, messages) = measure(cluster, node, step);
    (round_trips, messages.len())
}

/// A READ COMMITTED statement that reads these keys.
fn read(cluster: &mut Cluster, node: NodeId, keys: &[Key]) -> Cost {
    let db = cluster.db(node);
    // Otherwise the node's snapshot may be closed already.
    cluster.on(node, db.now()).expect("the oracle answers");
    cost(cluster, node, async {
        db.refresh_for(&Vec::from_iter(keys.iter().map(span_of))).await?;
        db.view(db.snapshot_ts()).get_many(keys).await
    })
}

fn lock(cluster: &mut Cluster, node: NodeId, key: &Key) -> Cost {
    let mut txn = cluster.begin(node);
    cost(cluster, node, txn.lock_row(key, LockMode::Update, WAIT))
}

/// With the entries that it has added to the logs of tables.
fn commit(cluster: &mut Cluster, node: NodeId, keys: &[Key]) -> (Cost, u64) {
    let entries = |cluster: &Cluster| {
        let mut newest = BTreeMap::new();
        for (range, index) in cluster.world.processes().flat_map(|process| process.driver.applied()) {
            newest.insert(range, index.max(newest.get(&range).copied().unwrap_or(0)));
        }
        newest.into_iter().filter(|(range, _)| *range != META).map(|(_, index)| index).sum::<u64>()
    };
    cluster.await_cleanup();
    let (mut txn, before) = (cluster.update(node, keys, "new"), entries(cluster));
    (cost(cluster, node, txn.commit_before_unlock()), entries(cluster) - before)
}

#[test]
fn a_cluster_that_is_gathered_sends_no_call_for_the_sessions_of_its_meta_leader() {
    passes(seeds(12), |cluster| {
        let ([leader, ..], keys) = (spread(cluster), [key(0, 0), key(1, 0), key(2, 0)]);
        cluster.on(leader, cluster.db(leader).recall_all()).unwrap();
        assert_eq!([read(cluster, leader, &keys), lock(cluster, leader, &keys[1])], [(0, 0); 2]);
        assert_eq!(commit(cluster, leader, &keys[..1]), ((0, 0), 1));
        assert_eq!(commit(cluster, leader, &keys), ((0, 0), 3));
    });
}

#[test]
fn the_round_trips_of_reads_and_row_locks() {
    passes(seeds(12), |cluster| {
        let [leader, gateway, _] = spread(cluster);
        // The session's node, and the range.
        let places = [(leader, 0), (leader, 1), (gateway, 1), (gateway, 0), (gateway, 2)];
        let costs = [(0, 0), (1, 2), (0, 0), (1, 2), (1, 2)];
        assert_eq!(places.map(|(node, range)| read(cluster, node, &[key(range, 0)])), costs);
        assert_eq!(places.map(|(node, range)| lock(cluster, node, &key(range, 0))), costs);
        let many = |range| Vec::from_iter((0..1000).map(|n| key(range, n)));
        // The meta leader needs no call for its snapshot, so it gets the first row before it has the index closed.
        let costs = [(0, 0), (2, 4), (0, 0), (1, 2), (1, 2)];
        assert_eq!(places.map(|(node, range)| read(cluster, node, &many(range))), costs);
        let snapshots = [leader, gateway].map(|node| cost(cluster, node, cluster.db(node).refresh()));
        assert_eq!(snapshots, [(0, 0), (1, 2)]);
    });
}

#[test]
fn a_read_under_a_lease_sends_no_call_and_the_next_commit_recalls_it() {
    passes(seeds(12), |cluster| {
        let ([leader, gateway, _], keys) = (lease_table(cluster), [key(0, 0)]);
        slow_down_calls(cluster);
        assert_eq!(read(cluster, gateway, &keys), (0, 0));
        assert_eq!([(); 2].map(|()| commit(cluster, leader, &keys)), [((1, 4), 1), ((0, 0), 1)]);
    });
}

#[test]
fn a_statement_over_a_thousand_rows_sends_at_most_ten_messages_per_node() {
    passes(seeds(12), |cluster| {
        let nodes = spread(cluster);
        let keys = Vec::from_iter((0..3).flat_map(|range| (0..334).map(move |n| key(range, n))));
        for (node, round_trips) in [(nodes[0], 4), (nodes[1], 5)] {
            let (db, mut txn) = (cluster.db(node), cluster.begin(node));
            let (took, messages) = measure(cluster, node, async {
                db.refresh_for(&[table()]).await?;
                txn.start_statement();
                txn.view().get_many(&keys).await?;
                txn.lock(&keys, LockMode::Update, WAIT).await
            });
            let sent = nodes.map(|node| messages.iter().filter(|message| message.from == node).count());
            assert!(sent.iter().all(|count| (1..=10).contains(count)), "{sent:?} from {node:?}");
            assert_eq!(took, round_trips);
            drop(txn);
            let few = commit(cluster, node, &[key(0, 0), key(1, 0), key(2, 0)]);
            assert_eq!(commit(cluster, node, &keys), few);
        }
    });
}

#[test]
fn the_round_trips_of_commits() {
    passes(seeds(12), |cluster| {
        let [leader, gateway, _] = spread(cluster);
        // The session's node, the ranges, the cost, and the entries.
        let table: [(NodeId, &[u32], Cost, u64); 7] = [
            (leader, &[0], (0, 0), 1),
            (gateway, &[1], (1, 2), 1),
            (gateway, &[0], (1, 2), 1),
            (leader, &[1], (2, 5), 1),
            (gateway, &[2], (3, 7), 1),
            (leader, &[0, 1, 2], (2, 10), 3),
            (gateway, &[0, 1, 2], (3, 12), 3),
        ];
        for (node, ranges, cost, entries) in table {
            let keys = Vec::from_iter(ranges.iter().flat_map(|range| [key(*range, 0), key(*range, 1)]));
            assert_eq!(commit(cluster, node, &keys), (cost, entries), "{ranges:?} from {node:?}");
        }
    });
}

#[test]
fn the_round_trips_of_table_and_advisory_locks() {
    passes(seeds(12), |cluster| {
        let [leader, gateway, _] = spread(cluster);
        let modes = [TableMode::RowExclusive, TableMode::ShareUpdateExclusive, TableMode::AccessExclusive];
        for (node, costs) in [(leader, [(0, 0), (0, 0), (1, 6)]), (gateway, [(0, 0), (1, 2), (3, 8)])] {
            let lock_table = |mode| {
                let mut txn = cluster.begin(node);
                cost(cluster, node, txn.lock_table(TABLE, mode, WAIT))
            };
            assert_eq!(modes.map(lock_table), costs);
            let session = LockSession::new(cluster.db(node), 1);
            let advisory = session.lock(ADVISORY, TableMode::Exclusive, LockScope::Session, WAIT);
            assert_eq!(cost(cluster, node, advisory), costs[1]);
        }
    });
}

/// The transaction reads a row of another gateway, refers to a second one, and changes a third and one of its own node.
#[test]
fn a_whole_transaction_asks_the_meta_leader_only_for_timestamps_however_many_nodes_there_are() {
    for count in [3, 5] {
        passes_on(count, seeds(12), |cluster| {
            cluster.await_gateways();
            let (leader, mut gateways) = (cluster.meta_leader(), cluster.world.nodes());
            gateways.retain(|node| *node != leader);
            for range in 0..=gateways.len() as u32 {
                cluster.on(leader, split(&cluster.db(leader), &key(range, 0))).unwrap();
            }
            cluster.place_all();
            cluster.services.placements.lock().take();
            for (range, node) in (0..).zip(&gateways) {
                cluster.set_voters(&key(range, 0), [leader, *node, gateways[usize::from(range == 0)]].into());
                cluster.move_leader(&key(range, 0), *node);
            }
            let (node, db) = (gateways[0], cluster.db(gateways[0]));
            cluster.write(gateways[1], &[key(1, 2)], "referenced");
            // A coordinator that has yet to apply a split repeats its `Latch`.
            let ranges = cluster.db(leader).ranges().all();
            holds(
                cluster.world.wait(TIMEOUT, |_| {
                    (db.ranges().all() != ranges).then(|| "a split is unknown".to_owned())
                }),
            );
            let messages = without_renewals(cluster.record(|cluster| {
                cluster.on(node, db.refresh_for(&[table()])).unwrap();
                let mut txn = cluster.update(node, &[key(0, 0), key(1, 0)], "new");
                cluster.on(node, txn.view().get(&key(1, 1))).unwrap();
                cluster.on(node, txn.lock_row(&key(1, 2), LockMode::KeyShare, WAIT)).unwrap();
                cluster.on(node, txn.commit()).unwrap();
                // The cleanup counts too.
                cluster.run_for(1500 * MS);
            }));
            let asked = |node: NodeId| {
                let requests = messages.iter().filter(|it| it.to == node).filter_map(request);
                let name =
                    |kind: Kind| format!("{kind:?}").chars().take_while(char::is_ascii_alphabetic).collect();
                requests.map(name).collect::<Vec<String>>().join(" ")
            };
            assert_eq!(asked(leader), "Timestamp Timestamp");
            assert_eq!(asked(gateways[1]), "Lock Get Lock Latch Propose Unlatch Unlock Propose");
            assert_eq!(messages.len(), 18);
        });
    }
}

/// Five nodes lead and store the rows, and the meta leader is far from them.
#[test]
fn a_commit_within_a_region_takes_one_distant_round_trip_however_many_ranges_it_has() {
    passes_on(6, seeds(12), |cluster| {
        cluster.await_gateways();
        let (leader, mut near) = (cluster.meta_leader(), cluster.world.nodes());
        near.retain(|node| *node != leader);
        let keys = Vec::from_iter((0..10).map(|range| key(range, 0)));
        for key in keys.iter().rev() {
            cluster.on(leader, split(&cluster.db(leader), key)).unwrap();
        }
        cluster.place_all();
        cluster.services.placements.lock().take();
        for (at, key) in keys.iter().enumerate() {
            let voters = [0, 1, 2].map(|next| near[(at + next) % near.len()]);
            cluster.set_voters(key, voters.into());
            cluster.move_leader(key, voters[0]);
        }
        cluster.world.hosts.values_mut().for_each(|host| host.sync_micros = 200);
        cluster.world.task_delays = 0;
        cluster.world.net.distances.insert(leader, LATENCY);
        cluster.write(near[0], &keys, "first");
        for count in [1, 2, 5, 9] {
            let mut txn = cluster.update(near[0], &keys[..count], "new");
            cluster.on(near[0], txn.lock_row(&keys[9], LockMode::KeyShare, WAIT)).unwrap();
            assert_eq!(measure(cluster, near[0], txn.commit()).0, 1, "{count} ranges");
        }
    });
}
