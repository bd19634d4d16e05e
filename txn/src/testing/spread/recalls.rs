//! A range is recalled between two steps of a reader, with no message in between.

use std::sync::Arc;

use futures::FutureExt;
use storage::Ts;

use super::cluster::Cluster;
use super::races::is_proposal;
use super::{key, passes, seeds};
use crate::distributed::reads::try_close_here;
use crate::reserved::span_of;
use crate::{Key, Lookup, TxnDb};

/// Returns whether it may read a key without a wait.
pub(super) type Reader = fn(&Arc<TxnDb>, &Key, Ts) -> bool;

pub(super) const READERS: [Reader; 4] = [
    |db, key, ts| !matches!(db.read_cached(key, ts, |_| ()), Lookup::Wait),
    |db, key, ts| db.close_key(txn_keys::hash(key), key, ts, None).now_or_never().is_some(),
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
