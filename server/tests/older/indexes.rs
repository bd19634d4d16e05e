//! Older releases gave some indexes no entries, or not all. The migration builds them. Each fixture's `make.sh` says which it has.

use crate::indexes::{read_through, run};
use crate::support::{connect, options, query_rows, start};
use tokio_postgres::Client;

async fn with_fixture(name: &str, test: impl AsyncFnOnce(&Client)) {
    let dir = tempfile::tempdir().unwrap();
    super::unpack(&format!("{name}/fixture"), dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    test(&connect(&server).await).await;
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gin_index_gets_entries() {
    with_fixture("gin", async |client| {
        run(client, r#"insert into doc values (400, '{"n": 7}', '{7}'); delete from doc where id = 107"#)
            .await;
        for (index, predicate) in [("doc_body", r#"body @> '{"n": 7}'"#), ("doc_tags", "tags && '{7}'")] {
            let query = format!("select id from doc where {predicate} order by id");
            assert_eq!(read_through(client, index, &query).await, ("7 207 400".into(), 3));
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gist_index_gets_entries_for_ranges() {
    with_fixture("ranges", async |client| {
        for table in ["stay", "parted"] {
            run(client, &format!("update {table} set during = '[0,)' where id = 7")).await;
            let query = format!("select id from {table} where during @> 100 order by id");
            assert_eq!(
                read_through(client, &format!("{table}_during"), &query).await,
                ("7 98 99 100".into(), 5)
            );
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gist_and_brin_indexes_get_entries_for_other_types() {
    with_fixture("gist", async |client| {
        run(client, "insert into thing select 100, n, p, b, r, a, l, t, v from thing where id = 7").await;
        for (index, search) in [
            ("thing_n", "where n = 7 order by id"),
            ("thing_p", "order by p <-> point(7, 7) limit 2"),
            ("thing_b", "where b @> point(7, 7)"),
            ("thing_a", "where a <<= '10.0.0.7'"),
            ("thing_l", "where l <@ '7'"),
            ("thing_t", "where t like '%x7x%'"),
            ("thing_v", "where v @@ '7'"),
        ] {
            let query = format!("select n from thing {search}");
            let (rows, read) = read_through(client, index, &query).await;
            assert_eq!(rows, "7 7", "{query}");
            assert!((2..=4).contains(&read), "{query} read {read} entries");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_gets_the_order_of_its_collation() {
    with_fixture("collated", async |client| {
        let duplicate = query_rows(client, "insert into word values (1, 'B101')").await;
        assert!(duplicate.unwrap_err().starts_with("23505"));
        for table in ["word", "parted"] {
            run(client, &format!("update {table} set word = 'b102' where id = 200")).await;
            let page =
                format!("select word from {table} where word between 'b' and 'b106' order by word limit 9");
            assert_eq!(
                read_through(client, &format!("{table}_word"), &page).await,
                ("B101 b102 B105".into(), 3)
            );
        }
    })
    .await;
}
