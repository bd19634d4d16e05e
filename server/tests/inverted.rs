//! GIN, range and collated indexes give the results of a scan, whatever has written their table, and are read
//! (`docs/using/indexes.md`).

mod generator;

use crate::indexes::run;
use crate::support::{connect, one, options, query_rows, start};
use futures::SinkExt;
use generator::{COLUMNS, Generator, INDEXES};
use server::start::Server;
use std::pin::pin;
use tempfile::TempDir;
use tokio_postgres::Client;

const NAMES: &str = "kind, body, paths, tags, words, note, during";
/// Keys of `doc` lie below.
const KEYS: usize = 200;

async fn started() -> (TempDir, Server, Client) {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    run(&client, "create extension pg_trgm; create extension btree_gin").await;
    (dir, server, client)
}

/// The rows that an index has returned since the counters were reset.
async fn named_by(client: &Client, index: &str) -> usize {
    let tree = format!("select '{index}'::regclass union select relid from pg_partition_tree('{index}')");
    let sum = format!("select sum(idx_tup_read) from pg_stat_user_indexes where indexrelid in ({tree})");
    one(client, &sum).await.parse().unwrap()
}

/// Queries each index with some predicates. No index serves `IS TRUE`.
async fn compare(client: &Client, generator: &mut Generator, each: usize) {
    for index in 0..INDEXES.len() {
        for round in 0..each {
            let predicate = generator.predicate(index);
            let scanned =
                run(client, &format!("select id from doc where ({predicate}) is true order by id")).await;
            let executor = if round % 4 == 3 { "batch" } else { "auto" };
            let query = format!("select id from doc where {predicate} order by id");
            let found = format!("set phantom.executor = {executor}; {query}; reset phantom.executor");
            assert_eq!(run(client, &found).await, scanned, "{executor}: {query}");
        }
    }
}

/// As `compare`, and every index has returned rows.
async fn compare_and_count(client: &Client, generator: &mut Generator) {
    run(client, "select pg_stat_reset()").await;
    compare(client, generator, 12).await;
    for (name, _) in INDEXES {
        assert!(named_by(client, name).await > 0, "{name}");
    }
}

async fn copy(client: &Client, generator: &mut Generator, keys: std::ops::Range<usize>) {
    let line = |id| {
        let texts: Vec<String> = generator.texts().into_iter().map(|it| it.unwrap_or("\\N".into())).collect();
        format!("{id}\t{}\n", texts.join("\t"))
    };
    let lines: String = keys.map(line).collect();
    let mut sink = pin!(client.copy_in(&format!("copy doc (id, {NAMES}) from stdin")).await.unwrap());
    sink.send(bytes::Bytes::from(lines)).await.unwrap();
    sink.finish().await.unwrap();
}

fn change(generator: &mut Generator) -> String {
    let (id, other, values) = (generator.below(KEYS), generator.below(KEYS), generator.values());
    let insert = format!("insert into doc (id, {NAMES}) values ({id}, {values})");
    let index = generator.below(INDEXES.len());
    let some = format!("id % 16 = {} and {}", id % 16, generator.predicate(index));
    match generator.below(9) {
        0 | 1 => format!("{insert} on conflict do nothing"),
        2 => format!("{insert} on conflict (id) do update set ({NAMES}) = ({values})"),
        3 => format!(
            "merge into doc using (select {id} n) s on id = n when matched and kind = 0 then delete
             when matched then update set ({NAMES}) = ({values})
             when not matched then insert (id, {NAMES}) values (n, {values})"
        ),
        4 => format!("update doc set body = paths, paths = body, tags = tags || {} where {some}", id % 6),
        5 => format!("update doc set kind = (kind + 1) % 3 where {some}"),
        6 => format!(
            "update doc set id = {other} where id = {id} and not exists (select from doc where id = {other})"
        ),
        7 => format!("delete from doc where id < {id} and {some}"),
        _ => format!("delete from owner where id = {id}; insert into owner values ({id})"),
    }
}

async fn create_tables(client: &Client, partitioning: &str) {
    run(client, &format!("create table owner as select generate_series(0, {KEYS}) id")).await;
    run(client, "alter table owner add primary key (id)").await;
    let key = "id int primary key references owner on delete cascade";
    run(client, &format!("create table doc ({key}, {COLUMNS}) {partitioning}")).await;
}

async fn create_indexes(client: &Client, how: &str) {
    for (name, definition) in INDEXES {
        run(client, &format!("create index {how} {name} on doc {definition}")).await;
    }
}

/// Changes in transactions that read their own writes, and roll back some of them.
async fn change_and_compare(client: &Client, generator: &mut Generator) {
    for end in ["commit", "rollback to half; commit", "rollback", "commit"] {
        run(client, "begin").await;
        for round in 0..40 {
            run(client, &change(generator)).await;
            if round == 20 {
                run(client, "savepoint half").await;
            }
        }
        compare(client, generator, 4).await;
        run(client, end).await;
    }
    compare_and_count(client, generator).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn results_match_a_scan_after_every_kind_of_change() {
    let ((_dir, server, client), generator) = (started().await, &mut Generator::new(1));
    create_tables(&client, "").await;
    copy(&client, generator, 0..80).await;
    create_indexes(&client, "").await;
    copy(&client, generator, 80..160).await;
    change_and_compare(&client, generator).await;
    let backup_dir = tempfile::tempdir().unwrap();
    let backup_dir = backup_dir.path().display();
    run(&client, &format!("backup cluster to '{backup_dir}'")).await;
    for statements in [
        "reindex table doc".to_owned(),
        "alter table doc alter id type int8, alter kind type int2".to_owned(),
        format!("drop table doc; restore table doc from '{backup_dir}'"),
    ] {
        for statement in statements.split(';') {
            run(&client, statement).await;
        }
        compare_and_count(&client, generator).await;
    }
    run(&client, "truncate doc").await;
    copy(&client, generator, 50..150).await;
    compare_and_count(&client, generator).await;
    // An entry that was left behind would now point at no row.
    run(&client, "delete from doc").await;
    compare(&client, generator, 12).await;
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_take_their_entries_from_partition_to_partition() {
    let ((_dir, server, client), generator) = (started().await, &mut Generator::new(2));
    create_tables(&client, "partition by range (id)").await;
    run(&client, "create table low partition of doc for values from (0) to (100)").await;
    copy(&client, generator, 0..80).await;
    create_indexes(&client, "").await;
    run(&client, "create table high partition of doc default").await;
    copy(&client, generator, 80..160).await;
    change_and_compare(&client, generator).await;
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_are_built_beside_a_writer() {
    let ((_dir, server, client), generator) = (started().await, &mut Generator::new(3));
    create_tables(&client, "").await;
    copy(&client, generator, 0..KEYS).await;
    let (writer, is_built) = (connect(&server).await, std::cell::Cell::new(false));
    let writing = async {
        let generator = &mut Generator::new(4);
        while !is_built.get() {
            let (id, values) = (generator.below(KEYS), generator.values());
            run(&writer, &format!("update doc set ({NAMES}) = ({values}) where id = {id}")).await;
        }
    };
    let building = async {
        create_indexes(&client, "concurrently").await;
        run(&client, "reindex index concurrently by_note").await;
        run(&client, "alter table doc alter kind type int8").await;
        run(&client, "alter table doc set access method btree").await;
        is_built.set(true);
    };
    tokio::join!(writing, building);
    compare_and_count(&client, generator).await;
    run(&client, "delete from doc").await;
    compare(&client, generator, 12).await;
    drop((client, writer));
    server.shutdown().await.unwrap();
}

/// 3,000 rows that all have the term `common`; every 500th is `rare`. With statistics, common terms would lead to a scan.
async fn fill_wide(client: &Client) {
    let table = "create table wide (id int primary key, body jsonb, words tsvector)
          with (autovacuum_enabled = off);
        insert into wide select n, jsonb_build_object('common', true, 'rare', n % 500 = 0, 'odd', n % 2),
            format('common w%s wide%s', n, n % 2)::tsvector from generate_series(1, 3000) n;
        create index wide_terms on wide using gin (body, words)";
    run(client, table).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_rows_with_all_terms_are_fetched() {
    let (_dir, server, client) = started().await;
    fill_wide(&client).await;
    let few = r#"body @> '{"common": true, "rare": true}'"#;
    for executor in ["auto", "batch"] {
        run(&client, &format!("set phantom.executor = {executor}")).await;
        for (predicate, rows) in [
            (few, 6),
            (r#"body @> '{"odd": 1}' and words @@ 'w299:*'"#, 6),
            (r#"body @> '{"odd": 1}' and words @@ 'wide0'"#, 0),
            ("words @@ 'w:* & wide1'", 1500),
        ] {
            run(&client, "select pg_stat_reset()").await;
            assert_eq!(
                run(&client, &format!("select id from wide where {predicate}"))
                    .await
                    .split_whitespace()
                    .count(),
                rows
            );
            assert_eq!(named_by(&client, "wide_terms").await, rows, "{executor}: {predicate}");
        }
        let plan = run(&client, &format!("explain select id from wide where {few}")).await;
        assert!(plan.contains("Index Scan using wide_terms on wide"), "{plan}");
    }
    run(
        &client,
        "reset phantom.executor; prepare having_it (jsonb) as select count(*) from wide where body @> $1",
    )
    .await;
    for (operand, rows, named) in [(r#"'{"rare": true}'"#, "6", 6), ("'{}'", "3000", 0), ("null", "0", 0)] {
        run(&client, "select pg_stat_reset()").await;
        assert_eq!(run(&client, &format!("execute having_it ({operand})")).await, rows);
        assert_eq!(named_by(&client, "wide_terms").await, named, "{operand}");
    }
    // A policy hides rows before an operator that is not leakproof sees them: so does the count of those that it found.
    let policy =
        "create role guest; grant select on wide to guest; alter table wide enable row level security;
        create policy low on wide using (id + 0 < 1000); select pg_stat_reset()";
    run(&client, policy).await;
    assert_eq!(
        run(&client, &format!("set role guest; select id from wide where {few}; reset role")).await,
        "500"
    );
    assert_eq!(named_by(&client, "wide_terms").await, 0);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_transaction_finds_its_own_entries() {
    let (_dir, server, client) = started().await;
    run(&client, "create table long (id int primary key, tags int[]); create index on long using gin (tags)")
        .await;
    run(&client, "begin").await;
    // More entries than go through a transaction's buffer.
    let tags = |id: usize| (id..id + 100).map(|tag| tag.to_string()).collect::<Vec<_>>().join(",");
    let lines: String = (0..1500).map(|id| format!("{id}\t{{{}}}\n", tags(id))).collect();
    let mut sink = Box::pin(client.copy_in("copy long from stdin").await.unwrap());
    sink.send(bytes::Bytes::from(lines)).await.unwrap();
    sink.as_mut().finish().await.unwrap();
    drop(sink);
    let search = "select id from long where tags @> '{700,797}'";
    for (change, found) in [
        ("savepoint loaded", "698 699 700"),
        ("delete from long where id = 699; update long set tags = tags || 700 where id = 710", "698 700 710"),
        ("rollback to loaded; update long set tags = '{700}' where id = 698", "699 700"),
        ("commit", "699 700"),
    ] {
        run(&client, change).await;
        assert_eq!(run(&client, search).await, found, "{change}");
    }
    assert_eq!(named_by(&client, "long_tags_idx").await, 10);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_serializable_search_conflicts_with_new_matches() {
    let (_dir, server, client) = started().await;
    fill_wide(&client).await;
    run(&client, "create table noted (n int)").await;
    let other = connect(&server).await;
    let search = r#"select count(*) from wide where body @> '{"common": true, "rare": true}'"#;
    for (change, conflicts) in [
        (r#"insert into wide values (4000, '{"other": 1}')"#, false),
        (r#"insert into wide values (4001, '{"common": true, "rare": true}')"#, true),
        (r#"update wide set body = body || '{"rare": true}' where id = 777"#, true),
        (r#"update wide set body = '{"rare": true}' where id = 500"#, true),
        (r#"update wide set body = body || '{"common": true}' where id = 500"#, true),
    ] {
        run(&client, &format!("begin isolation level serializable; {search}")).await;
        run(&other, change).await;
        let ended = query_rows(&client, "insert into noted values (1); commit").await;
        assert_eq!(
            ended.err().map(|error| error[..5].to_owned()),
            conflicts.then(|| "40001".into()),
            "{change}"
        );
        run(&client, "rollback").await;
    }
    // So many seeks that the transaction reads on instead.
    let many = "select count(*) from wide where words @@ 'common & wide1'";
    assert_eq!(run(&client, &format!("begin isolation level serializable; {many}; commit")).await, "1500");
    drop((client, other));
    server.shutdown().await.unwrap();
}
