//! Plants markers behind views, policies and column grants, and looks for them in diagnostic output.
//!
//! The reader must find none. The owner of the tables runs the same statements and must find them, which shows that the outputs
//! do carry values. `DISCLOSURE_SEEDS=1000` runs more generated cases.

mod generator;

use crate::support;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use server::start::Server;
use std::collections::BTreeSet;
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

/// The second is the first in hexadecimal, as a key shows it.
const MARKERS: [&str; 3] = ["m4rker", "6d34726b6572", "918273645"];
const DEFAULT_SEEDS: u64 = 40;
pub(crate) const SCHEMA: &str = include_str!("disclosure/schema.sql");

/// Each has its name, its executor, and the options of its EXPLAIN.
const PLANS: [(&str, &str, &str); 6] = [
    ("estimate", "auto", "verbose"),
    ("generic plan", "auto", "generic_plan"),
    ("row plan", "row", "analyze, verbose, functions"),
    ("batch plan", "batch", "analyze, verbose"),
    ("sample", "auto", "analyze, sample 20"),
    ("followed row", "auto", "analyze, follow 'r.id = 7'"),
];

struct Site {
    admin: Client,
    owner: Client,
    reader: Client,
    _server: Server,
    _dir: TempDir,
}

async fn start() -> Site {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let admin = support::connect(&server).await;
    admin.batch_execute(SCHEMA).await.unwrap();
    let (owner, reader) = (log_in(&server, "keeper").await, log_in(&server, "reader").await);
    Site { admin, owner, reader, _server: server, _dir: dir }
}

async fn log_in(server: &Server, user: &str) -> Client {
    let login = format!("host=127.0.0.1 port={} user={user} dbname=postgres", server.sql_addr.port());
    let (client, connection) = tokio_postgres::connect(&login, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

fn has_marker(output: &str) -> bool {
    MARKERS.iter().any(|marker| output.contains(marker))
}

/// Returns the rows of a statement that is rolled back, or all fields of its error, whose code must begin with one of `codes`.
async fn output(client: &Client, sql: &str, codes: &[&str]) -> String {
    let result = client.simple_query(&format!("begin; {sql}")).await;
    client.batch_execute("rollback").await.unwrap();
    let line = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => {
            Vec::from_iter((0..row.len()).filter_map(|at| row.get(at))).join("|") + "\n"
        }
        _ => String::new(),
    };
    match result {
        Ok(messages) => messages.iter().map(line).collect(),
        Err(error) => {
            let error = error.as_db_error().expect("the server responds");
            assert!(codes.iter().any(|code| error.code().code().starts_with(code)), "{sql}: {error:?}");
            format!("{error:?}")
        }
    }
}

/// Returns the statements that make each diagnostic output of a case, with the output's name.
fn diagnostics(name: &str, statement: &str, format: &str) -> Vec<(&'static str, String)> {
    let mut all = Vec::from(PLANS.map(|(kind, executor, options)| {
        (
            kind,
            format!(
                "set local phantom.executor = {executor}; explain ({options}, format {format}) {statement}"
            ),
        )
    }));
    if !statement.starts_with("create") {
        let run = format!("set local phantom.executor = batch; {statement}");
        let capture = format!(
            "select pg_capture(queryid, '0') from pg_stat_statements where query like '%{name}%' and query !~ 'explain|create|grant';
             {run}; select * from pg_captures(now(), 'infinity')"
        );
        let advice = format!("select * from pg_index_advice($${statement}$$)");
        all.extend([("result", run), ("capture", capture), ("advice", advice)]);
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_statements_show_markers_only_to_the_owner() {
    let site = start().await;
    run_generated(&site.owner, &site.reader, DEFAULT_SEEDS, &["batch plan", "capture", "sample"]).await;
}

/// Runs generated cases on `SCHEMA`. The owner has to find markers in the outputs that `controls` names.
pub(crate) async fn run_generated(owner: &Client, reader: &Client, seeds: u64, controls: &[&'static str]) {
    let seeds = std::env::var("DISCLOSURE_SEEDS").map_or(seeds, |count| count.parse().unwrap());
    let (controls, mut shown) = (BTreeSet::from_iter(controls.iter().copied()), BTreeSet::new());
    for seed in 0..seeds {
        let (name, mut random) = (format!("case{seed}x"), StdRng::seed_from_u64(seed));
        let generator::Case { definitions, statement } = generator::case(&name, &mut random);
        owner.batch_execute(&definitions).await.unwrap();
        let format = ["text", "json", "xml", "yaml"].choose(&mut random).unwrap();
        for (kind, sql) in diagnostics(&name, &statement, format) {
            let seen = output(reader, &sql, &["42501", "0A000"]).await;
            assert!(!has_marker(&seen), "seed {seed}:\n{definitions};\n{sql}\n{seen}");
            if !controls.is_subset(&shown) && has_marker(&output(owner, &sql, &["0A000"]).await) {
                shown.insert(kind);
            }
        }
    }
    assert!(controls.is_subset(&shown), "the owner has found markers only in {shown:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_and_traces_show_markers_only_to_the_owner() {
    let site = start().await;
    for sql in [
        "update partial set n = null where id = 7",
        "update partial set n = -1 where id = 7",
        "merge into partial p using open o on p.id = o.id when matched then update set n = -1",
        "delete from partial where id = 12",
        "update writable set n = -1",
        "update routed set n = 5",
        "update secured set n = 3 - id",
        "insert into secured values (7, 'new', 0, 0) on conflict (id) do update set n = -1",
        "select label::int from secured where id = 7",
        "update pairs set n = 1",
        "update spans set n = 1",
        "update parent set id = -1 where id = 1",
        "update parent set id = 100 where id = 1",
        "delete from parent",
        "set local phantom.executor = batch; explain select * from compared",
        "set local phantom.executor = batch; explain update compared set n = 2",
        "set local phantom.executor = batch; prepare unused (int, int) as table compared; explain analyze execute unused(1, 2)",
        "explain (analyze, trace) select has_long_label(7)",
        "explain (analyze, trace) select is_long(label) from secured",
        "explain (analyze, trace) do 'begin perform has_long_label(7); end'",
    ] {
        let seen = output(&site.reader, sql, &["23", "42501"]).await;
        assert!(!has_marker(&seen), "{sql}\n{seen}");
        let seen = output(&site.owner, sql, &["22", "23"]).await;
        assert!(has_marker(&seen), "{sql}\n{seen}");
    }
}

/// Leaves markers in a conflict of the reader, in the bounds of a range, and in the owner's statements.
async fn leave_markers(Site { admin, owner, reader, .. }: &Site) {
    let update = "update partial set n = 2 where id = 7";
    reader.batch_execute("begin isolation level repeatable read; table open").await.unwrap();
    owner.batch_execute(update).await.unwrap();
    reader.batch_execute(update).await.unwrap_err();
    reader.batch_execute("rollback").await.unwrap();
    admin.batch_execute("select pg_split_range('secured', 'm4rker7')").await.unwrap();
    let lookup = "select id from private where label = 'm4rker7'";
    let request = "select pg_capture(queryid, '0') from pg_plans where query like 'select id from private%'";
    for sql in ["do $$ begin perform 'm4rker7'; end $$", lookup, request, lookup] {
        owner.batch_execute(sql).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_system_view_shows_a_marker_to_the_reader() {
    let site = start().await;
    // As in PostgreSQL, `pg_stats` asks for no USAGE on the schema.
    site.admin.batch_execute("drop table unusable.granted").await.unwrap();
    leave_markers(&site).await;
    let listed = "select oid::regclass from pg_class where relname like 'pg\\_%' and (relkind = 'v' or relkind = 'r' and relname like 'pg_stat%')";
    let mut views = support::query_rows(&site.admin, listed).await.unwrap();
    views.push("pg_index_advice()".to_owned());
    for view in &views {
        let seen = output(&site.reader, &format!("select * from {view}"), &["42501", "0A000"]).await;
        assert!(!has_marker(&seen), "{view}\n{seen}");
    }
    for (view, client) in [
        ("pg_stat_activity", &site.admin),
        ("pg_ranges", &site.admin),
        ("pg_range_spans", &site.admin),
        ("pg_stats", &site.owner),
        ("pg_conflicts", &site.owner),
        ("pg_captures", &site.owner),
        ("pg_stat_statements", &site.owner),
    ] {
        assert!(views.iter().any(|listed| listed == view), "{view}");
        assert!(has_marker(&output(client, &format!("table {view}"), &[]).await), "{view}");
    }
}
