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
