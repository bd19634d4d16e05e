//! Moves of leaders, and splits among them.

use std::collections::BTreeSet;

use cluster::proto::txn::request::Kind;
use simulator::host::Ending;
use simulator::world::{MS, SECOND};

use super::cluster::{Cluster, holds, request, split};
use super::locks::is_row_locked;
use super::{WAIT, key, passes, seeds};
use crate::distributed::MAX_CONCURRENT_RECALLS;
use crate::{LockMode, WaitPolicy};

/// Sessions of all nodes hold rows of a range that goes to each node in turn.
pub(super) fn locks_follow_their_range(cluster: &mut Cluster) {
    let nodes = cluster.spread();
    let holders = [0, 1, 2].map(|at| cluster.update(nodes[at as usize], &[key(1, at)], "new"));
    for to in [2, 0, 1] {
        cluster.move_leader(&key(1, 0), nodes[to]);
        for (node, at) in nodes.into_iter().flat_map(|node| [0, 1, 2].map(|at| (node, at))) {
            assert!(is_row_locked(cluster, node, &key(1, at)), "two holders of row {at} after a move");
        }
    }
    for (node, txn) in nodes.into_iter().zip(holders) {
        cluster.on(node, txn.commit()).unwrap();
    }
    cluster.await_cleanup();
}

#[test]
fn row_locks_follow_their_range() {
    passes(seeds(3), locks_follow_their_range);
}

#[test]
fn a_range_moves_right_after_its_split() {
    passes(seeds(3), |cluster| {
        let nodes = cluster.spread();
        let db = cluster.db(nodes[0]);
        for n in 1..5 {
            let to = nodes[1 + n as usize % 2];
            let moved = cluster.on(nodes[0], async {
                let child = split(&db, &key(2, n)).await?;
                db.move_leader(child, to).await.map(|()| child)
            });
            assert_eq!(db.leaders().get(&moved.unwrap()), Some(&to));
        }
    });
}

/// The gateway gets no entries, so it takes the keys of the new range for the old one's.
#[test]
fn row_locks_survive_a_move_to_a_node_that_has_not_seen_the_split() {
    passes(seeds(3), |cluster| {
        let ([leader, a, b], rows) = (cluster.spread(), [key(0, 5), key(0, 6)]);
        let (db, own) = (cluster.db(leader), cluster.update(a, &rows[..1], "new"));
        let mut foreign = cluster.begin(b);
        cluster.on(b, foreign.lock_row(&rows[1], LockMode::Share, WAIT)).unwrap();
        cluster.world.net.skewed.insert((a, cluster.range_of(&rows[0])));
        let child = cluster.on(leader, split(&db, &rows[0])).unwrap();
        cluster.run_for(50 * MS);
        let moved = cluster.spawn(leader, async move { db.move_leader(child, a).await });
        cluster.run_for(3 * SECOND);
        assert!(moved.try_recv().expect("the move has ended").is_err());
        cluster.world.net.skewed.clear();
        for (node, row) in [leader, a, b].into_iter().flat_map(|node| rows.each_ref().map(|row| (node, row)))
        {
            assert!(is_row_locked(cluster, node, row), "two holders of {row:?}, one on node {}", node.0);
        }
        cluster.on(b, foreign.lock_row(&rows[1], LockMode::Update, WaitPolicy::NoWait)).unwrap();
        drop((own, foreign));
        cluster.await_cleanup();
    });
}

#[test]
fn the_ranges_of_a_gateway_whose_connection_breaks_take_commits_before_it_counts_as_dead() {
    passes(seeds(3), |cluster| {
        let [leader, a, _] = cluster.spread();
        cluster.world.hosts.values_mut().for_each(|host| host.sync_micros = 200);
        cluster.run_for(SECOND);
        let killed_at = cluster.world.now;
        holds(cluster.world.end(a, Ending::Kill, 60 * SECOND));
        cluster.world.reset_channels(leader, a, 0);
        cluster.write(leader, &[key(1, 0)], "new");
        let (took, timeout) = (cluster.world.now - killed_at, cluster::limits::SILENCE);
        assert!(u128::from(took) < timeout.as_micros() * 3 / 4, "{} ms", took / MS);
    });
}

#[test]
fn a_split_recalls_only_its_own_range() {
    passes(seeds(6), |cluster| {
        let [leader, _, b] = cluster.spread();
        let db = cluster.db(leader);
        cluster.on(leader, split(&db, &key(1, 5))).unwrap();
        assert_eq!(db.leaders(), [(cluster.range_of(&key(2, 0)), b)].into());
    });
}

#[test]
fn many_ranges_are_recalled_some_at_a_time() {
    passes(seeds(12), |cluster| {
        let [leader, a, _] = cluster.spread();
        let (db, keys) = (cluster.db(leader), (1..MAX_CONCURRENT_RECALLS as u32 + 5).map(|n| key(0, n)));
        for key in keys.clone() {
            cluster.on(leader, split(&db, &key)).unwrap();
        }
        for key in keys {
            // The moves so far may have left the node behind, and then it gets no further range.
            cluster.await_gateways();
            cluster.move_leader(&key, a);
        }
        let messages = cluster.record(|cluster| cluster.on(leader, db.recall_all()).unwrap());
        let (mut open, mut max) = (BTreeSet::new(), 0);
        for message in messages {
            match request(&message) {
                Some(Kind::Recall(_)) => drop(open.insert((message.to, message.envelope.call))),
                None => drop(open.remove(&(message.from, message.envelope.call))),
                Some(_) => {}
            }
            max = max.max(open.len());
        }
        assert_eq!((max, db.leaders().len()), (MAX_CONCURRENT_RECALLS, 0));
    });
}
