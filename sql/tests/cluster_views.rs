//! `pg_nodes`, `pg_ranges` and `pg_stat_replication` over a cluster that is made up.

use crate::support::{Client, options, sessions, store};
use futures::future::BoxFuture;
use sql::shared::{Cluster, NodeRole, NodeRow, RangeRow, Stream};
use std::sync::Arc;
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

struct Four;

impl Cluster for Four {
    fn nodes(&self) -> Vec<NodeRow> {
        let node = |id, address: &str, role, live: bool| NodeRow {
            id,
            address: Some(address.into()),
            sql_address: None,
            locality: "zone=a".into(),
            state: "active".into(),
            role,
            live,
            lag: live.then_some(id),
            is_caught_up: id < 3,
            can_stop: Some(id > 2),
            reason: (id < 3).then(|| "needed".into()),
            version: Some("0.1.0".into()),
            clock_offset_ms: Some(-2),
            is_gateway: id == 2,
            led_ranges: u64::from(id == 1),
            sessions: 10 * u64::from(live),
        };
        vec![
            node(1, "127.0.0.1:1", NodeRole::Leader, true),
            node(2, "[::1]:2", NodeRole::Voter, true),
            node(3, "127.0.0.1:3", NodeRole::Voter, false),
            node(4, "localhost:4", NodeRole::Learner, true),
        ]
    }

    fn ranges(&self) -> Vec<RangeRow> {
        vec![RangeRow {
            id: 2,
            start_key: vec![3, 255],
            end_key: vec![],
            leader: Some(1),
            voters: vec![1, 2, 3],
            learners: vec![],
            applied_index: 17,
            bytes: Some(4096),
            commits_per_second: 0.0,
            placed: None,
        }]
    }

    fn follower(&self) -> BoxFuture<'static, Option<(u64, Box<dyn Stream>)>> {
        Box::pin(async { None })
    }

    fn log_position(&self) -> u64 {
        17
    }

    fn has_follower(&self) -> bool {
        false
    }
}

#[tokio::test]
async fn the_views_show_the_cluster_and_keys_only_to_who_reads_all_statistics() {
    let db = TxnDb::new(store(SimVfs::new(1)), Limits::default()).unwrap();
    let node = sql::start(db, options(Arc::new(Four))).await.unwrap();
    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("CREATE ROLE ann; CREATE ROLE watcher IN ROLE pg_read_all_stats; SET ROLE watcher").await;
    let ranges =
        "SELECT id, start_key, end_key, leader, voters, learners, applied_index, bytes FROM pg_ranges";
    let standbys = "SELECT application_name, client_addr, client_hostname, client_port, state, sync_state
                    FROM pg_stat_replication";
    assert_eq!(
        client.rows(standbys).await,
        "node 2|::1|NULL|2|streaming|quorum\nnode 4|NULL|localhost|4|catchup|async"
    );
    assert_eq!(client.rows(ranges).await, r"2|\x03ff|NULL|1|{1,2,3}|{}|17|4096");
    let behind = "SELECT pg_current_wal_lsn(), flush_lsn, pg_wal_lsn_diff(pg_current_wal_lsn(), replay_lsn)
                  FROM pg_stat_replication";
    assert_eq!(client.rows(behind).await, "0/11|0/F|2\n0/11|0/D|4");
    client.rows("SET ROLE ann").await;
    assert_eq!(client.rows(behind).await, "0/11|NULL|NULL\n0/11|NULL|NULL");
    assert_eq!(
        client.rows(standbys).await,
        "node 2|NULL|NULL|NULL|NULL|NULL\nnode 4|NULL|NULL|NULL|NULL|NULL"
    );
    assert_eq!(client.rows(ranges).await, "2|NULL|NULL|1|{1,2,3}|{}|17|4096");
    assert_eq!(
        client.rows("SELECT * FROM pg_nodes WHERE id IN (1, 3)").await,
        "1|127.0.0.1:1|NULL|zone=a|active|leader|t|1|0.1.0|-2|f|1|10|t|f|needed\n3|127.0.0.1:3|NULL|zone=a|active|voter|f|NULL|0.1.0|-2|f|0|0|f|t|NULL"
    );
}
