//! A follower that cannot respond, and a leader that does not want the result any more.

use super::pair::{Health, Pair};
use crate::support::{Client, comes};
use cluster::proto::follower::{Response, response::Kind};
use prost::Message;
use sql::cancel::CancelReason;
use sql::session::Portal;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use txn::Limits;

const SETUP: &str = "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 1000)";

/// A portal that has given one row of many more than a stream holds.
async fn begun(pair: &Pair, client: &mut Client) -> Portal {
    client.parse("long", "SELECT k, repeat('x', 2000) FROM t").await;
    let (before, mut portal) = (pair.statements(), client.bind("long", &[]).unwrap());
    client.fetch(&mut portal, Some(1)).await.unwrap();
    assert_eq!(pair.statements(), before + 1);
    portal
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_runs_the_query_when_the_follower_cannot() {
    let pair = Pair::start().await;
    let (mut client, count) = (pair.client("follower"), "SELECT count(*) FROM t");
    client.rows(SETUP).await;
    for health in [Health::Silent, Health::Behind, Health::Absent] {
        *pair.follower.health.lock() = health;
        assert_eq!(client.rows(count).await, "1000", "{health:?}");
    }
    assert_eq!(pair.statements(), 0);
    *pair.follower.health.lock() = Health::Well;
    assert_eq!(pair.there(&mut client, count).await, "1000");
    pair.follower.break_streams();
    comes("the end of the streams", || pair.follower.has_no_streams()).await;
    assert_eq!(client.rows(count).await, "1000");
    assert_eq!(pair.there(&mut client, count).await, "1000");
    pair.follower.reader.stop().await;
    let before = pair.statements();
    assert_eq!((client.rows(count).await.as_str(), pair.statements()), ("1000", before));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_first_row_the_statement_fails_with_its_follower() {
    let pair = Pair::start().await;
    pair.client("leader").rows(SETUP).await;
    let failures: [&dyn Fn(); 2] = [&|| pair.follower.break_streams(), &|| pair.follower.replica.replaced()];
    for trouble in failures {
        let mut client = pair.client("follower");
        let mut portal = begun(&pair, &mut client).await;
        trouble();
        assert_eq!(client.fetch(&mut portal, None).await.unwrap_err().code().code(), "40001");
    }
    assert_eq!(pair.there(&mut pair.client("follower"), "SELECT count(*) FROM t").await, "1000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_and_a_portal_that_goes_end_the_work_of_the_follower() {
    let pair = Pair::start().await;
    let mut client = pair.client("follower");
    client.rows(SETUP).await;
    pair.there(&mut client, "SELECT count(*) FROM t").await;
    // Whatever reads holds the transactions of the follower.
    let readers = || Arc::strong_count(pair.follower.replica.db());
    let (idle, handle) = (readers(), client.0.handle().clone());
    let cancel = async {
        comes("the statement", || pair.statements() == 2).await;
        // Longer than a follower may be silent: one that is at work is waited for.
        tokio::time::sleep(Duration::from_millis(1500)).await;
        assert!(!pair.follower.has_no_streams());
        handle.interrupt(CancelReason::StatementTimeout);
    };
    let endless = "SELECT sum(a.k # b.k # c.k # d.k) FROM t a, t b, t c, t d";
    assert_eq!(tokio::join!(client.error(endless), cancel).0, "57014");
    comes("the end of the query", || pair.follower.has_no_streams() && readers() <= idle).await;
    drop(begun(&pair, &mut client).await);
    comes("the end of the portal", || pair.follower.has_no_streams() && readers() <= idle).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_portals_hold_only_so_many_streams_and_the_leader_runs_the_others() {
    let pair = Pair::start().await;
    let (mut client, mut portals) = (pair.client("follower"), vec![]);
    client.rows(SETUP).await;
    client.rows("BEGIN").await;
    client.parse("all", "SELECT k FROM t").await;
    for _ in 0..70 {
        let mut portal = client.bind("all", &[]).unwrap();
        client.fetch(&mut portal, Some(1)).await.unwrap();
        portals.push(portal);
    }
    assert_eq!(pair.statements(), 64);
    assert_eq!(client.fetch(&mut portals[69], None).await.unwrap().0.lines().count(), 999);
    portals.clear();
    assert_eq!(pair.there(&mut client, "SELECT count(*) FROM t").await, "1000");
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_collection_waits_for_the_follower_and_old_catalogs_are_found_after_it() {
    let pair = Pair::with(Limits { gc_ttl: Duration::ZERO, ..Limits::default() }).await;
    let (mut writer, mut client, db) = (pair.client("leader"), pair.client("follower"), &pair.node.db);
    writer.rows(SETUP).await;
    writer.rows("DELETE FROM t WHERE k = 1").await;
    comes("the safe point", || {
        pair.follower.catch_up();
        pair.follower.replica.tidy().unwrap();
        pair.follower.replica.db().gc_safe_point() == db.snapshot_ts()
    })
    .await;
    let mut portal = begun(&pair, &mut client).await;
    let snapshot = db.snapshot_ts();
    writer.rows("DELETE FROM t").await;
    db.advance_gc(Duration::from_secs(3600)).await.unwrap();
    // The node's own work may have committed between the portal's snapshot and this one.
    assert!(db.gc_safe_point() <= snapshot && snapshot < db.snapshot_ts());
    assert_eq!(client.fetch(&mut portal, None).await.unwrap().0.lines().count(), 998);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_no_request_is_declined() {
    let pair = Pair::start().await;
    // An empty query, a malformed one, and one of release 0.1.0.
    for (sent, is_declined) in
        [(&b"\0\0\0\0"[..], true), (b"\0\0\0\x01x", true), (b"Q\0\0\0\x06\0\0\0\x02{}", false)]
    {
        let (mut near, far) = tokio::io::duplex(1024);
        near.write_all(sent).await.unwrap();
        pair.follower.reader.serve(far, |_| panic!("no read index was named")).await;
        let mut response = vec![];
        near.read_to_end(&mut response).await.unwrap();
        let kind = response.get(4..).map(|body| Response::decode(body).unwrap().kind);
        assert_eq!(kind.map(|kind| matches!(kind, Some(Kind::Declined(_)))), is_declined.then_some(true));
    }
}
