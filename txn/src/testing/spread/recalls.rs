//! A range is recalled between two steps of a reader or a coordinator, with no message in between.

use std::pin::pin;
use std::sync::Arc;

use futures::FutureExt;
use simulator::world::MS;
use storage::Ts;

use super::cluster::Cluster;
use super::placed::remote_row;
use super::races::is_proposal;
use super::{key, passes, seeds};
use crate::distributed::reads::try_close_here;
use crate::reserved::span_of;
use crate::{Error, Isolation, Key, Lookup, TxnDb, TxnOptions};

/// Returns whether it may read a key without a wait.
pub(super) type Reader = fn(&Arc<TxnDb>, &Key, Ts) -> bool;

pub(super) const READERS: [Reader; 4] = [
    |db, key, ts| !matches!(db.read_cached(key, ts, |_| ()), Lookup::Wait),
    |db, key, ts| db.close_key(crate::key::hash(key), key, ts, None).now_or_never().is_some(),
    |db, key, ts| db.close_span(&span_of(key), ts, None).now_or_never().is_some(),
    |db, key, ts| try_close_here(db, &span_of(key), ts).is_some(),
];

/// A reader's thread has found no latch. Before it goes on, the range arrives with the latch of an undecided part.
pub(super) fn preempted_reader(cluster: &mut Cluster, reader: Reader) {
    let ([leader, a, b], keys) = (cluster.spread(), [key(1, 0), key(2, 0)]);
    let (db, txn) = (cluster.db(leader), cluster.update(a, &keys, "new"));
    cluster.spawn_until((a, b), (1, is_proposal), txn.commit());
    cluster.world.net.cut.insert((a, b));
    let ts = cluster.on(leader, db.now()).unwrap();
    let has_read = db
        .participant
        .injected
        .preempt(|| reader(&db, &keys[0], ts), || cluster.move_leader(&keys[0], leader));
    assert!(!has_read, "an undecided part is read");
}

#[test]
fn a_reader_finds_the_latches_of_a_range_that_arrives_meanwhile() {
    for reader in READERS {
        passes(seeds(12), |cluster| preempted_reader(cluster, reader));
    }
}

/// A gateway has chosen to coordinate a commit. Before it latches, a transaction that has read the key is prepared.
pub(super) fn preempted_coordinator(cluster: &mut Cluster) {
    let ((row, a), leader) = (remote_row(cluster), cluster.meta_leader());
    cluster.move_leader(&row, a);
    let options = TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() };
    let [mut prepared, mut writer] = [leader, a].map(|node| cluster.begin_with(node, options));
    cluster.on(leader, prepared.view().get(&row)).unwrap();
    prepared.put(key(0, 0), "new".into());
    writer.put(row.clone(), "new".into());

    // The commit stops at that point while its range counts as unavailable.
    let (db, mut commit) = (cluster.db(a), pin!(writer.commit()));
    db.peers.unavailable.send_replace([cluster.range_of(&row)].into());
    assert!(cluster.try_for(a, MS, commit.as_mut()).is_none());
    db.peers.unavailable.send_replace([].into());
    cluster.on(leader, prepared.verify()).unwrap();
    let outcome = cluster.on(a, commit);
    assert!(
        matches!(outcome, Err(Error::ReadConflict { .. })),
        "a reserved read is overwritten: {outcome:?}"
    );
}

#[test]
fn a_commit_whose_range_was_just_recalled_respects_reserved_reads() {
    passes(seeds(12), preempted_coordinator);
}
