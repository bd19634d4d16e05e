//! The notice for an index that no query will use.

use super::run;
use crate::support::{options, start};
use futures::StreamExt;
use tokio_postgres::{AsyncMessage, NoTls};

#[tokio::test(flavor = "multi_thread")]
async fn only_an_index_without_entries_gives_a_notice() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let login = format!("host=127.0.0.1 port={} user=postgres", server.sql_addr.port());
    let (client, mut connection) = tokio_postgres::connect(&login, NoTls).await.unwrap();
    let text = |message| {
        let Ok(AsyncMessage::Notice(notice)) = message else { return None };
        Some(format!("{}: {} {}", notice.severity(), notice.message(), notice.detail()?))
    };
    let messages = futures::stream::poll_fn(move |cx| connection.poll_message(cx));
    let notices = messages.filter_map(move |message| std::future::ready(text(message)));
    let notices = tokio::spawn(notices.collect::<Vec<_>>());
    for statement in [
        "create extension btree_gist; create type span as range (subtype = text)",
        "create table t (n int, tags int[], docs json[], during daterange, names span) partition by hash (n)",
        "create table p partition of t for values with (modulus 1, remainder 0)",
        "create index on t (n); create index on t using hash (n); create index on t using gin (tags)",
        "create index on t using gist (n, during); create index on t using spgist (during)",
        "create index on t using brin (n)",
        "create index by_block on t using brin (during)",
        "create index concurrently by_number on p using gist (n)",
        "create index on p using spgist (names)",
        "create index by_docs on p using gin (docs)",
    ] {
        run(&client, statement).await;
    }
    drop(client);
    let reason = "is not implemented for its operator classes";
    let expected =
        [("by_block", "brin"), ("by_number", "gist"), ("p_names_idx", "spgist"), ("by_docs", "gin")];
    let notice = |(index, method)| {
        format!(r#"NOTICE: index "{index}" will not be used by queries Access method "{method}" {reason}."#)
    };
    assert_eq!(notices.await.unwrap(), expected.map(notice));
    server.shutdown().await.unwrap();
}
