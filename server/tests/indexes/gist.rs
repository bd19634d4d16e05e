//! GiST indexes on other types than ranges, and BRIN. `sqllogic/suites/select/gist_indexes.slt` has their edge cases.

use super::{read_through, run};
use crate::support::{connect, options, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_search_reads_only_the_rows_that_match() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, "create extension earthdistance cascade; create extension ltree; create extension pg_trgm")
        .await;
    run(&client, "create table t as select n from generate_series(1, 2000) n").await;
    for (index, predicate, rows) in [
        ("brin (n)", "n between 5 and 7", 3),
        ("gist (point(n % 50, n / 50))", "point(n % 50, n / 50) <@ box '(7,7),(8,9)'", 6),
        (
            "gist (ll_to_earth(n % 50, n / 50))",
            "earth_box(ll_to_earth(7, 7), 99) @> ll_to_earth(n % 50, n / 50)",
            1,
        ),
        ("spgist ((inet '10.0.0.0' + n))", "inet '10.0.0.0' + n << '10.0.1.0/29'", 8),
        ("gist (text2ltree((n / 10.0)::text))", "text2ltree((n / 10.0)::text) <@ '12'", 10),
        ("gist (md5(n::text) gist_trgm_ops)", "md5(n::text) like '%4238a0b923%'", 1),
    ] {
        run(&client, &format!("create index concurrently i on t using {index}")).await;
        let query = format!("select count(*) from t where {predicate}");
        assert_eq!(read_through(&client, "i", &query).await, (rows.to_string(), rows), "{index}");
        run(&client, "drop index i").await;
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_and_statistics_bound_what_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, "create table t as select n, point(n % 50, n / 50) p from generate_series(1, 3000) n").await;
    run(&client, "create index i on t using gist (p)").await;
    run(&client, "analyze t").await;
    for (query, rows, entries) in [
        ("select n from t order by p <-> '(7.2,7.1)' limit 3", "357 358 407", 3..=6),
        ("select n from t order by p <-> '(7,7)', n desc limit 3", "357 407 358", 5..=40),
        ("select n from t where p <@ box '(30,0),(50,60)' order by p <-> '(0,7)' limit 1", "380", 1..=40),
        (
            "select (select n from t order by p <-> point(k, 1) limit 1) from generate_series(1, 2) k",
            "51 52",
            2..=8,
        ),
        ("select count(*) from t where p <@ box '(0,1),(49,8)'", "400", 400..=400),
        ("select count(*) from t where p <@ box '(0,0),(50,60)'", "3000", 0..=0),
    ] {
        let (found, read) = read_through(&client, "i", query).await;
        assert_eq!(found, rows, "{query}");
        assert!(entries.contains(&read), "{query} read {read} entries");
    }
    run(&client, "create role guest; grant select on t to guest; alter table t enable row level security")
        .await;
    run(&client, "create policy even on t using (n % 2 = 0)").await;
    let query = "set role guest; select n from t order by p <-> '(7.1,7.1)' limit 2; reset role";
    let (found, read) = read_through(&client, "i", query).await;
    assert_eq!(found, "358 356");
    assert!((2..=100).contains(&read), "read {read} entries");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_order_holds_when_the_keys_of_equal_points_exceed_the_memory() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, "create table crowd (name text primary key, id int, p point)").await;
    let row = "n || repeat('x', 20000), n, point(least(n, 3) + n / 480, 0)";
    run(&client, &format!("insert into crowd select {row} from generate_series(1, 490) n")).await;
    run(&client, "create index on crowd using gist (p)").await;
    let distances = run(&client, "select p <-> '(0,0)' from crowd order by 1 limit 482").await;
    assert_eq!(distances, format!("1 2 {}4 4 4", "3 ".repeat(477)));
    assert_eq!(run(&client, "select sum(id) from crowd where p <@ box '(2,0),(4,0)'").await, "120294");
    drop(client);
    server.shutdown().await.unwrap();
}
