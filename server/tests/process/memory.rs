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
        let limited = client.batch_execute(&format!("set local temp_file_limit = '1MB'; {query}")).await;
        assert_eq!(code(&limited.expect_err(query)), "53400");
        assert_eq!(value(&client, query).await, "t", "{query}");
    }
}

#[tokio::test]
async fn a_statement_that_outgrows_the_node_fails_and_others_go_on() {
    let (server, client, _dir) = start().await;
    let other = server.client().await;
    other.batch_execute("begin; create table kept as select 1 as n").await.unwrap();
    for statement in [
        "select repeat('x', 500000000)",
        "do 'declare a text[]; begin
            for n in 1..400 loop a[n] := repeat(md5(n::text), 31250); end loop; perform pg_sleep(50);
         end'",
    ] {
        assert_eq!(code(&client.batch_execute(statement).await.expect_err(statement)), "53200");
    }
    other.batch_execute("commit").await.unwrap();
    assert_eq!(value(&client, "select n from kept").await, "1");
}
