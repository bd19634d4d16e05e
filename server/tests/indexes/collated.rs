//! B-tree indexes under linguistic collations.

use super::{read_through, run};
use crate::support::{connect, connect_to, options, start};
use tokio_postgres::Client;

const PEOPLE: &str = r#"create table person (id int primary key, firm int, town varchar(9) collate "en-x-icu",
        name text collate "en-x-icu", plain text);
    insert into person select n, n % 2, substr('xY', 1 + n % 2, 1), name, name
        from generate_series(1000, 3999) n, concat(substr('aBcD', 1 + n % 4, 1), n) name"#;

/// The query has this result, and reads the first rows of the index in their order.
async fn assert_page(client: &Client, index: &str, query: &str, expected: &str) {
    let (result, read) = read_through(client, index, query).await;
    assert_eq!(result, expected, "{query}");
    assert!((1..=64).contains(&read), "{read} rows for {query}");
    let plan = run(client, &format!("explain {query}")).await;
    assert!(plan.contains(&format!("using {index} on")) && !plan.contains("Sort"), "{plan}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_is_read_in_the_order_of_the_index() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, &format!("{PEOPLE}; analyze person")).await;
    for (columns, clauses, expected) in [
        ("name", "order by name desc limit 2", "D3999 D3995"),
        ("name", "where name > 'b' order by name limit 2", "B1001 B1005"),
        ("name", "where name between 'C1' and 'C1007' order by name", "c1002 c1006"),
        ("name", "where name in ('c1002', 'C1006')", "c1002"),
        (
            "name desc, id desc",
            "where (name, id) < ('c1002', 1002) order by name desc, id desc limit 1",
            "B3997",
        ),
        ("firm, name", "where firm = 1 order by name desc limit 1", "D3999"),
        ("town, name", "where town = 'x' and name > 'B' order by name limit 1", "c1002"),
        ("town, name", "where town = 'Y' order by name limit 1", "B1001"),
        ("upper(name)", "order by upper(name) limit 1", "a1000"),
        (r#"plain collate "sv-x-icu""#, r#"order by plain collate "sv-x-icu" limit 1"#, "a1000"),
    ] {
        run(&client, &format!("create index by_it on person ({columns})")).await;
        assert_page(&client, "by_it", &format!("select name from person {clauses}"), expected).await;
        run(&client, "drop index by_it").await;
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_is_read_for_extremes_and_narrow_ranges() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, &format!("{PEOPLE}; create index by_name on person (name); analyze person")).await;
    assert_page(&client, "by_name", "select min(name), max(name) from person", "a1000|D3999").await;
    assert_page(&client, "by_name", "select max(name) from person where name < 'c'", "B3997").await;
    for (predicate, rows, read) in [("name > 'd39'", "25", 25), ("name > 'a2'", "2750", 0)] {
        let query = format!("select count(*) from person where {predicate}");
        assert_eq!(read_through(&client, "by_name", &query).await, (rows.to_owned(), read), "{predicate}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_order_survives_rebuilds_and_copies() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(&dir.path().join("data"))).await;
    run(&connect(&server).await, "create database shop").await;
    let client = connect_to(&server, "shop").await;
    run(&client, &format!("{PEOPLE}; create unique index by_plain on person (plain)")).await;
    let (query, backups) =
        ("select plain from person where plain > 'b' order by plain limit 1", dir.path().display());
    for (statements, expected) in [
        (r#"alter table person alter plain type text collate "en-x-icu""#, "B1001"),
        ("reindex index concurrently by_plain; delete from person where id = 1001", "B1005"),
        ("alter table person alter plain type text; alter table person drop constraint person_pkey", "c1002"),
        (r#"alter table person alter plain type varchar(5) collate "sv-x-icu""#, "B1005"),
        (
            &format!(
                "backup cluster to '{backups}/b'; drop table person; restore table person from '{backups}/b'"
            ),
            "B1005",
        ),
    ] {
        for statement in statements.split(';') {
            run(&client, statement).await;
        }
        assert_page(&client, "by_plain", query, expected).await;
    }
    run(&client, &format!("restore database shop as restored from '{backups}/b'")).await;
    assert_page(&connect_to(&server, "restored").await, "by_plain", query, "B1005").await;
    // The rows of a primary key are in byte order.
    run(&client, "alter table person add primary key using index by_plain").await;
    assert_eq!(run(&client, query).await, "B1005");
    drop(client);
    server.shutdown().await.unwrap();
}
