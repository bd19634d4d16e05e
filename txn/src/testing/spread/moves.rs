//! Moves of leaders, and splits among them.

use super::cluster::{Cluster, split};
use super::locks::is_row_locked;
use super::{key, passes, seeds};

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
