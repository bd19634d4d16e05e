//! GiST and SP-GiST indexes over ranges.

use super::{read_through, run};
use crate::support::{connect, options, query_rows, start};

/// Stays of ten days that begin on each of 3,000 days; 300 more that never end, and an empty one.
const STAYS: &str = "create extension btree_gist;
    create table stay (id int primary key, room int, during int4range);
    insert into stay select n, n % 5, int4range(n, n + 10) from generate_series(1, 3000) n;
    insert into stay select 3000 + n, 9, '[5000,)' from generate_series(1, 300) n;
    insert into stay values (0, 9, 'empty');
    create index stay_during on stay using gist (room, during);
    analyze stay";

#[tokio::test(flavor = "multi_thread")]
async fn only_rows_that_touch_the_operand_are_fetched() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, STAYS).await;
    for executor in ["auto", "batch"] {
        run(&client, &format!("set phantom.executor = {executor}")).await;
        // An exclusive bound counts as inclusive until the row is checked.
        for (predicate, rows, fetched) in [
            ("during && '[100,105)'", 14, 16),
            ("during && '[100,105)' and room = 2", 3, 3),
            ("during && '{[100,101), [2000,2001)}'::int4multirange", 20, 24),
            ("during @> 100", 10, 11),
            ("during @> 6000", 300, 300),
            ("int4range(100, 105) <@ during", 6, 6),
            ("during <@ '[100,112)'", 4, 4),
            ("during = '[100,110)'", 1, 1),
            ("during = 'empty'", 1, 1),
            ("during && '(,3)'", 2, 3),
        ] {
            let query = format!("select count(*) from stay where {predicate}");
            let found = read_through(&client, "stay_during", &query).await;
            assert_eq!(found, (rows.to_string(), fetched), "{executor}: {predicate}");
            let plan = run(&client, &format!("explain {query}")).await;
            assert!(plan.contains("Index Scan using stay_during on stay"), "{plan}");
        }
    }
    run(&client, "reset phantom.executor").await;
    run(&client, "prepare covering (int4range) as select count(*) from stay where during @> $1").await;
    for (query, rows, fetched) in [
        ("execute covering ('[7,16)')", "2", 2),
        ("execute covering ('empty')", "3301", 0),
        ("execute covering (null)", "0", 0),
        ("select count(*) from stay a join stay b on b.during && a.during where a.id = 50", "19", 21),
    ] {
        assert_eq!(read_through(&client, "stay_during", query).await, (rows.to_owned(), fetched), "{query}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_serializable_search_conflicts_with_new_matches() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (client, other) = (connect(&server).await, connect(&server).await);
    run(&client, &format!("{STAYS}; create table noted (n int)")).await;
    for (id, during, conflicts) in
        [(-1, "[200,210)", false), (-2, "[104,105)", true), (-3, "[-1000000,101)", true), (-4, "(,)", true)]
    {
        run(&client, "begin isolation level serializable; select from stay where during && '[100,105)'")
            .await;
        run(&other, &format!("insert into stay values ({id}, 1, '{during}')")).await;
        let ended = query_rows(&client, "insert into noted values (1); commit").await;
        assert_eq!(ended.is_err_and(|error| error.starts_with("40001")), conflicts, "{during}");
        run(&client, "rollback").await;
    }
    drop((client, other));
    server.shutdown().await.unwrap();
}
