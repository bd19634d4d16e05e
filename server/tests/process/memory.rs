//! `--memory` is a limit. `system-tests query-memory` has many more kinds of statement.

use super::harness::{Server, code, value};
use tempfile::TempDir;
use tokio_postgres::Client;

const MEMORY_MIB: u64 = 64;

/// The view `wide` has 60 MB, and operators get 32 MiB.
async fn start() -> (Server, Client, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--insecure", "--memory", &format!("{MEMORY_MIB}MiB")]);
    let client = server.client().await;
    let view =
        "create view wide as select id, repeat(md5(id::text), 3125) as body from generate_series(1, 600) id";
    client.batch_execute(view).await.unwrap();
    (server, client, dir)
}

/// Returns the first value of a statement, which must need a temporary file.
async fn spilled(client: &Client, statement: &str) -> String {
    let limited = client.batch_execute(&format!("set local temp_file_limit = '1MB'; {statement}")).await;
    assert_eq!(code(&limited.expect_err(statement)), "53400", "{statement}");
    value(client, statement).await
}

#[tokio::test]
async fn batches_are_bounded_by_bytes_and_rows_share_long_values() {
    let (server, client, _dir) = start().await;
    // Each query would have a batch of 400 MB.
    for rows in [
        "select repeat(md5(id::text), 3125) from generate_series(1, 4000) id",
        "select string_agg(repeat('x', 25), '') over () from generate_series(1, 4000) id",
        "select body from generate_series(1, 4000) a (id) full join
            (select id, repeat(md5(id::text), 3125) as body from generate_series(1, 4000) id) b using (id)",
    ] {
        let query = format!("select sum(octet_length(body)) from ({rows}) s (body)");
        assert_eq!(value(&client, &query).await, "400000000", "{rows}");
    }
    let join = "select count(*) from generate_series(1, 2) a, generate_series(1, 4000) b
        where a < b and starts_with(repeat(md5((a * b)::text), 3125), md5(b::text))";
    assert_eq!(value(&client, join).await, "3999");
    assert_within_limit(&server);
}

#[tokio::test]
async fn a_large_array_is_reserved_before_it_is_copied() {
    let (server, client, _dir) = start().await;
    // The items share one text until the array is encoded.
    let query = |items: usize| {
        format!(
            "set phantom.executor = batch; select sum(octet_length(a[n]) * cardinality(a)) from (
            select n, array(select repeat('x', 1000000) from generate_series(1, n)) as a
            from unnest(array[1, {items}, 1]) n offset 0) s"
        )
    };
    assert_eq!(value(&client, &query(3)).await, "5000000");
    assert_eq!(code(&client.batch_execute(&query(400)).await.unwrap_err()), "53200");
    assert_within_limit(&server);
}

#[tokio::test]
async fn a_call_whose_result_explodes_fails_before_it_allocates() {
    let (server, client, _dir) = start().await;
    let nested = |levels: usize| format!("{}'a b'{}", "row(".repeat(levels), ")".repeat(levels));
    let (row, deep) =
        (nested(31), "(repeat('[', 100) || repeat('1,', 500000) || '1' || repeat(']', 100))::jsonb");
    for (statement, expected) in [
        (format!("select length({row}::text)"), "54000"),
        (format!("select length({}::text)", nested(28)), "53200"),
        (format!("select {row}"), "54000"),
        (format!("select array_to_string(array[{row}], '')"), "54000"),
        (format!("do $$ begin raise notice '%', {row}; end $$"), "54000"),
        ("do $$ declare r record; begin select repeat('a', 999) a into r; loop select r a, r b into r; end loop; end $$".into(), "53200"),
        ("select array_fill(1e100000, '{9000}')".into(), "53200"),
        (format!("select jsonb_pretty({deep})"), "53200"),
        (r"select regexp_match('a', repeat('(a)', 10000) || '\1')".into(), "2201B"),
        ("select regexp_match(repeat('a', 15000000), repeat('(', 30) || '.*' || repeat(')', 30))".into(), "53200"),
    ] {
        assert_eq!(code(&client.batch_execute(&statement).await.expect_err(&statement)), expected, "{statement}");
    }
    let groups = "select cardinality(regexp_match(repeat('a', 10000), repeat('(a)', 10000)))";
    assert_eq!(value(&client, groups).await, "10000");
    assert_within_limit(&server);
}

fn assert_within_limit(server: &Server) {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let peak_kib: u64 =
        status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1).unwrap().parse().unwrap();
    assert!(peak_kib >> 10 <= MEMORY_MIB + 256, "{peak_kib} KiB");
}

#[tokio::test]
async fn windows_groups_and_ctes_spill_up_to_temp_file_limit() {
    let (_server, client, _dir) = start().await;
    for query in [
        "select count(*) = 300 from (select id, lead(body, 300) over () as later from wide) s
         where starts_with(later, md5((id + 300)::text))",
        "select count(*) = 300 from (select min(id) as first, array_agg(body) as a from wide group by id % 300) s
         where starts_with(a[1], md5(first::text)) and starts_with(a[2], md5((first + 300)::text))",
        "with recursive r as (select * from wide union all select -id, body from r where id > 0)
         select count(*) = 1200 from r where starts_with(body, md5(abs(id)::text))",
    ] {
assert_eq!(spilled(&client, query).await, "t", "{query}");
}
}

#[tokio::test]
async fn cursors_spill_and_move_in_both_directions() {
    let (_server, client, _dir) = start().await;
    let declare = "declare c scroll cursor with hold for select id, lpad(id::text, 5000, '0') from generate_series(1, 1000) id";
    assert_eq!(spilled(&client, &format!("{declare}; fetch last from c")).await, "1000");
    for (direction, ids) in [
        ("backward all", Vec::from_iter((1..1000).rev())),
        ("absolute 500", vec![500]),
        ("relative -400", vec![100]),
        ("relative 0", vec![100]),
        ("all", Vec::from_iter(101..=1000)),
        ("relative 0", vec![]),
        ("backward 2", vec![1000, 999]),
    ] {
        let rows = client.query(&format!("fetch {direction} from c"), &[]).await.unwrap();
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.get::<_, i32>(0))), ids, "{direction}");
        assert!(rows.iter().zip(ids).all(|(row, id)| row.get::<_, &str>(1) == format!("{id:05000}")));
    }
}

#[tokio::test]
async fn returned_rows_spill() {
    let (_server, client, _dir) = start().await;
    client
        .batch_execute("create table t as select generate_series(1, 60) as id, 0 as updates")
        .await
        .unwrap();
    for id in ["id", "(select max(n) from generate_series(1, id) n)"] {
        let update =
            format!("update t set updates = updates + 1 returning id, repeat(md5({id}::text), 3125) as body");
        assert_eq!(spilled(&client, &update).await, "1");
        let read =
            format!("with u as ({update}) select sum(id) from u where starts_with(body, md5(id::text))");
        assert_eq!(spilled(&client, &read).await, "1830");
    }
    assert_eq!(value(&client, "select count(*) from t where updates = 4").await, "60");
}

#[tokio::test]
async fn quantified_subqueries_spill() {
    let (_server, client, _dir) = start().await;
    // Several of these keys share a page.
    let short = "select repeat(md5(n::text), 1 + n / 600 * 3124) from generate_series(1, 999) n";
    for (test, expected) in [
        ("body not in (select body from wide)".to_owned(), "{t,f,f,NULL}"),
        ("body not in (select body from wide union all select null)".to_owned(), "{NULL,f,f,NULL}"),
        (format!("md5(id::text) not in ({short})"), "{t,f,t,NULL}"),
        ("(id, body) not in (select nullif(id, 7), body from wide)".to_owned(), "{t,NULL,f,NULL}"),
        ("(id, body) >= all (table wide)".to_owned(), "{f,f,t,NULL}"),
    ] {
        let rows = "select id, repeat(md5(id::text), 3125) as body from unnest(array[0, 7, 600, null]) id";
        let query = format!("select array_agg({test} order by id) from ({rows}) s");
        assert_eq!(spilled(&client, &query).await, expected, "{test}");
    }
}

#[tokio::test]
async fn joins_without_an_equality_spill() {
    let (_server, client, _dir) = start().await;
    // The limit makes the long values inputs of the join.
    let side = "create view side as select id, repeat(md5(id::text), 12500) as body from generate_series(1, 100) id limit 100";
    client.batch_execute(side).await.unwrap();
    let on = "a.id > b.id + 97 and a.body <> b.body";
    let pairs = |join: &str| {
        format!("select array[count(*), sum(a.id), sum(b.id)] from side a {join} side b on {on}")
    };
    let rows =
        |test: &str| format!("select sum(id) from side a where {test} (select from side b where {on})");
    for (query, expected) in [
        (pairs("join"), "{3,299,4}"),
        (pairs("left join"), "{101,5150,4}"),
        (pairs("right join"), "{101,299,5051}"),
        (rows("exists"), "199"),
        (rows("not exists"), "4851"),
        ("select count(a.body) + count(b.body) from side a, side b".to_owned(), "20000"),
    ] {
        assert_eq!(spilled(&client, &query).await, expected, "{query}");
    }
}

#[tokio::test]
async fn small_inserts_without_a_primary_key_spill_the_write_buffer() {
    let (server, client, _dir) = start().await;
    let inserts = "begin; create table t (body text); alter table t alter body set storage external;
        do 'begin for n in 1..80 loop insert into t values (repeat(md5(n::text), 3125)); end loop; end'";
    client.batch_execute(inserts).await.unwrap();
    let metrics = server.page("/metrics");
    let bytes = metrics.lines().find_map(|line| line.strip_prefix("phantomdb_txn_spilled_bytes_total "));
    assert!(bytes.unwrap().parse::<f64>().unwrap() > 0.0);
    assert_eq!(value(&client, "commit; select count(distinct left(body, 32)) from t").await, "80");
}

#[tokio::test]
async fn a_statement_that_outgrows_the_node_fails_and_others_go_on() {
    let (server, client, _dir) = start().await;
    let other = server.client().await;
    other.batch_execute("begin; create table kept as select 1 as n").await.unwrap();
    for statement in [
        "select repeat('x', 500000000)",
        "select format('%500000000s', 'x')",
        "select regexp_replace(repeat('a', 500), 'a', repeat('x', 1000000), 'g')",
        "do 'declare a text[]; begin
            for n in 1..400 loop a[n] := repeat(md5(n::text), 31250); end loop; perform pg_sleep(50);
         end'",
    ] {
        assert_eq!(code(&client.batch_execute(statement).await.expect_err(statement)), "53200");
    }
    other.batch_execute("commit").await.unwrap();
    assert_eq!(value(&client, "select n from kept").await, "1");
}
