//! Reads at a gateway that do not pass the meta leader: from another gateway directly, and at a stale snapshot.

use std::time::Duration;

use bytes::Bytes;
use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use simulator::world::{MS, SECOND};
use storage::Ts;

use super::cluster::{Cluster, request};
use super::leases::select;
use super::placed::remote_row;
use super::{key, passes, seeds};

/// Who is asked to close a timestamp, or for one, during some work.
fn asked(cluster: &mut Cluster, work: impl FnOnce(&mut Cluster)) -> Vec<NodeId> {
    let is_read = |message: &_| matches!(request(message), Some(Kind::Close(_) | Kind::Timestamp(_)));
    cluster.record(work).into_iter().filter(is_read).map(|message| message.to).collect()
}

/// The reader has no replica, whose entries would raise its snapshot.
pub(super) fn reads_see_the_last_commit(cluster: &mut Cluster) {
    let ((row, writer), leader) = (remote_row(cluster), cluster.meta_leader());
    let reader = cluster
        .world
        .nodes()
        .into_iter()
        .find(|node| ![writer, leader].contains(node))
        .expect("there are three");
    cluster.move_leader(&row, writer);
    for value in ["a", "b", "c", "d"] {
        cluster.write(writer, std::slice::from_ref(&row), value);
        let asked = asked(cluster, |cluster| assert_eq!(select(cluster, reader, &row), value, "stale read"));
        assert!(!asked.is_empty() && asked.iter().all(|node| *node == writer), "{asked:?}");
    }
}

#[test]
fn a_gateway_asks_the_leader_of_a_range_directly() {
    passes(seeds(4), reads_see_the_last_commit);
}

#[test]
fn the_meta_leader_answers_when_the_range_has_moved_or_its_leader_is_cut_off() {
    passes(seeds(4), |cluster| {
        let ([leader, reader, other], row) = (cluster.spread(), [key(2, 0)]);
        cluster.world.net.cut.extend([(reader, other), (other, reader)]);
        cluster.write(other, &row, "cut off");
        assert_eq!(select(cluster, reader, &row[0]), "cut off");
        cluster.heal();
        cluster.move_leader(&row[0], other);
        cluster.move_leader(&row[0], leader);
        cluster.write(leader, &row, "moved");
        assert_eq!(select(cluster, reader, &row[0]), "moved");
    });
}

#[test]
fn a_stale_read_waits_for_nobody_and_keeps_its_bound() {
    passes(seeds(4), |cluster| {
        let ([leader, reader, other], keys) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
        let (db, max_age) = (cluster.db(reader), Duration::from_secs(2));
        let read = |cluster: &mut Cluster| {
            let began = cluster.world.now;
            let rows = cluster
                .on(reader, async { Some(db.stale_view(max_age, Ts::ZERO)?.get_many(&keys).await.unwrap()) });
            assert_eq!(cluster.world.now, began, "it has waited");
            rows.map(|rows| rows.into_iter().flatten().collect::<Vec<_>>())
        };
        let all = |row| Some(vec![Bytes::from(row); 3]);
        cluster.write(leader, &keys, "old");
        assert_eq!(read(cluster), None);
        cluster.run_for(200 * MS);
        cluster.write(other, &keys, "new");
        assert_eq!(read(cluster), all("old"));
        cluster.run_for(SECOND);
        assert_eq!(read(cluster), all("old"));
        cluster.run_for(200 * MS);
        assert_eq!(read(cluster), all("new"));
        cluster.run_for(2 * SECOND);
        assert_eq!(read(cluster), None);
    });
}

#[test]
fn a_stale_snapshot_outlasts_the_epoch_also_where_the_gateway_has_led() {
    passes(seeds(4), |cluster| {
        let ([leader, reader, other], keys) = (cluster.spread(), [key(0, 0), key(1, 0), key(2, 0)]);
        let (db, max_age) = (cluster.db(reader), Duration::from_secs(30));
        cluster.write(leader, &keys, "old");
        assert!(cluster.on(reader, async { db.stale_view(max_age, Ts::ZERO) }).is_none());
        cluster.run_for(200 * MS);
        // It is renewed for a reader that accepts less.
        assert!(cluster.on(reader, async { db.stale_view(max_age / 300, Ts::ZERO) }).is_none());
        cluster.run_for(200 * MS);
        cluster.write(other, &keys, "newer than the snapshot");
        assert!(db.renew_stale_lease().is_none(), "the epoch has not ended");
        cluster.world.cut(60 * SECOND, |from, to| (from == reader) != (to == reader));
        cluster.run_for(15 * SECOND);
        cluster.write(other, &keys, "new");
        let rows = cluster
            .on(reader, async { db.stale_view(max_age, Ts::ZERO).unwrap().get_many(&keys).await.unwrap() });
        assert_eq!(rows, vec![Some(Bytes::from("old")); 3]);
        assert!(db.has_ended() && db.renew_stale_lease().is_some_and(|lease| lease.is_valid()));
        cluster.run_for(15 * SECOND);
        assert!(db.renew_stale_lease().is_none());
    });
}

#[test]
fn a_stale_snapshot_that_lacks_a_needed_commit_is_renewed_at_once() {
    passes(seeds(4), |cluster| {
        let ([leader, reader, _], keys) = (cluster.spread(), [key(0, 0)]);
        let (db, max_age) = (cluster.db(reader), Duration::from_secs(30));
        for row in ["first", "second"] {
            cluster.write(leader, &keys, row);
            let oldest = cluster.db(leader).snapshot_ts();
            assert!(cluster.on(reader, async { db.stale_view(max_age, oldest) }).is_none());
            cluster.run_for(200 * MS);
            let read =
                cluster.on(reader, async { db.stale_view(max_age, oldest).unwrap().get(&keys[0]).await });
            assert_eq!(read.unwrap(), Some(Bytes::from(row)));
        }
    });
}
