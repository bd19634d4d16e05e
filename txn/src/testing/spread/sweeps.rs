//! Garbage collection of ranges that gateways lead.

use cluster::proto::txn::request::Kind;
use simulator::world::MS;
use storage::Ts;
use storage::engine::{Engine as _, ReadMode, Snapshot as _};

use super::cluster::request;
use super::{key, passes, seeds, table};

#[test]
fn each_leader_purges_the_keys_that_were_deleted_below_the_safe_point() {
    passes(seeds(4), |cluster| {
        let nodes @ [leader, gateways @ ..] = cluster.spread();
        let ([old, recent], db) = ([0, 1].map(|n| [0, 1, 2].map(|range| key(range, n))), cluster.db(leader));
        for (keys, is_old) in [(&old, true), (&recent, false)] {
            cluster.write(leader, keys, "row");
            let mut txn = cluster.begin(leader);
            keys.iter().for_each(|key| txn.delete(key.clone()));
            let deleted = cluster.on(leader, txn.commit()).unwrap().ts.unwrap();
            if is_old {
                cluster.on(leader, db.forget_before(deleted)).unwrap();
            }
        }
        let sent = cluster.record(|cluster| cluster.on(leader, db.remove_deleted(&table())).unwrap());
        let sweeps = sent.iter().filter(|message| matches!(request(message), Some(Kind::Sweep(_))));
        assert_eq!(Vec::from_iter(sweeps.map(|message| message.to)), gateways);
        cluster.run_for(500 * MS);
        for node in nodes {
            let engine = cluster.db(node).backend.engine().snapshot();
            let has_version = |key: &_| engine.get_le_ts(key, Ts::MAX, ReadMode::Block).unwrap().is_some();
            assert!(!old.iter().any(|key| has_version(key)) && recent.iter().all(|key| has_version(key)));
        }
    });
}
