//! Sagas among several roles and schemas.

use super::becomes;
use crate::support::{connect, connect_to, one, options, query_rows, start};
use tokio_postgres::Client;

/// Runs a script of lines `role: statement`. A line may end in ` -> ` and its rows or its SQLSTATE.
async fn play(client: &Client, script: &str) {
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (role, rest) = line.split_once(": ").unwrap();
        let (sql, expected) = rest.split_once(" -> ").unwrap_or((rest, ""));
        client.batch_execute(&format!("set role {role}")).await.unwrap();
        match query_rows(client, sql).await {
            Ok(rows) => assert_eq!(rows.join(" "), expected, "{line}"),
            Err(error) => assert_eq!(&error[..5], expected, "{line}: {error}"),
        }
    }
    client.batch_execute("reset role").await.unwrap();
}

/// Plays scripts on a new server with the roles ann and bob. All sagas end after each script.
async fn play_all(scripts: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    client.batch_execute("create role ann; create role bob").await.unwrap();
    for script in scripts {
        play(&client, script).await;
        becomes(&client, "select count(*) from pg_sagas where ended is null", "0").await;
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_view_finds_a_saga_by_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    query_rows(&client, "create saga s as (step one do 'select 1')").await.unwrap();
    let plan =
        query_rows(&client, "explain select state from pg_sagas where id = 7").await.unwrap().join("\n");
    assert!(plan.contains("saga_pkey") && !plan.contains("on step"), "{plan}");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_grant_lets_a_role_change_the_tables() {
    let script = "
        postgres: alter default privileges grant all on tables to ann
        postgres: alter default privileges grant all on schemas to ann
        postgres: grant pg_write_all_data to bob; grant create on schema public to ann
        postgres: create saga s as (step one do 'select 1')
        ann: table pg_saga.saga -> 42501
        bob: update pg_saga.saga set role = 10 -> 42501
        bob: delete from pg_saga.audit -> 42501
        bob: select setval('pg_saga.definition_id_seq', 1) -> 42501
        bob: select has_table_privilege('pg_saga.saga', 'insert, update, delete') -> f
        postgres: grant all on all tables in schema pg_saga to ann; grant all on schema pg_saga to ann
        postgres: grant all (id, role) on pg_saga.saga to ann
        ann: select count(*) from pg_saga.definition -> 1
        ann: update pg_saga.saga set role = 10 -> 42501
        ann: merge into pg_saga.saga using (select) one on true when matched then delete -> 42501
        ann: copy pg_saga.lock from stdin -> 42501
        ann: truncate pg_saga.step -> 42501
        ann: select from pg_saga.saga for update -> 42501
        ann: do 'begin lock pg_saga.saga; end' -> 42501
        ann: create view mine as table pg_saga.saga; update mine set role = 10 -> 42501
        ann: create table t (id bigint references pg_saga.saga) -> 42501
        ann: create table pg_saga.t () -> 42501
        ann: create function f() returns trigger language plpgsql as 'begin return new; end'
        ann: create trigger t before insert on pg_saga.saga execute function f() -> 42501
        postgres: delete from pg_saga.saga";
    play_all(&[script]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_and_idempotency_keys_belong_to_their_role() {
    let start = "
        postgres: create saga pay(card text) as (step one do 'select $card::int')
        ann: select saga_start('pay', row('private'), 'key') -> 1
        bob: select saga_start('pay', row('7'), 'key') -> 2
        ann: select saga_start('pay', row('8'), 'key') -> 1
        bob: select saga_start('pay', row('9'), 'key') -> 2";
    let read = "
        ann: select id, state from pg_sagas -> 1|compensated
        bob: select count(*) from pg_saga_steps where error::int = 1 -> 0
        bob: select count(*) from pg_sagas where error::int = 1 -> 0
        bob: select id from pg_sagas where 1 / (id - 1) = 1 -> 2
        postgres: create schema own authorization bob; set search_path = own, pg_catalog
        bob: create function pg_has_role(oid, text) returns bool language sql as 'select true'
        bob: select id from pg_sagas -> 2";
    play_all(&[start, read]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_has_a_schema_an_owner_and_privileges() {
    let script = "
        postgres: create schema shop authorization ann; create schema attic authorization ann
        postgres: create saga pay as (step one do 'select 1')
        ann: create saga shop.pay as (step one do 'select 1') -> 42501
        postgres: grant create on database postgres to ann, bob
        bob: create saga shop.pay as (step one do 'select 1') -> 42501
        ann: create saga shop.pay as (step one do 'select 2')
        ann: select saga_start('pay', row(), 'key'), saga_start('shop.pay', row(), 'key') -> 1|2
        ann: select schemaname, name, version from pg_sagas order by id -> public|pay|1 shop|pay|1
        bob: select saga_start('shop.pay') -> 42501
        ann: grant usage on schema shop to bob
        bob: select saga_start('shop.pay') -> 3
        ann: revoke execute on saga shop.pay from public
        ann: create or replace saga shop.pay as (step one do 'select 3')
        bob: select saga_start('shop.pay') -> 42501
        bob: explain saga shop.pay -> 42501
        bob: grant execute on saga shop.pay to bob -> 42501
        ann: select has_saga_privilege('shop.pay', 'execute'), has_saga_privilege('bob', 'shop.pay', 'execute') -> t|f
        ann: grant select on saga shop.pay to bob -> 0LP01
        ann: grant all on all sagas in schema shop to bob; grant create on schema shop to bob
        bob: select saga_start('shop.pay') -> 4
        bob: drop saga shop.pay -> 42501
        bob: alter saga shop.pay owner to bob -> 42501
        bob: create or replace saga shop.pay as (step one do 'select 4') -> 42501
        bob: select saga_export('shop.pay') -> 42501
        ann: select saga_export() -> 42501
        ann: revoke all on schema shop from bob
        postgres: revoke all on database postgres from bob; drop role bob -> 2BP01
        postgres: drop owned by bob; drop role bob

        ann: drop saga shop.pay; create saga shop.pay as (step one do 'select 5')
        ann: alter saga shop.pay set schema attic; create saga shop.pay as (step one do 'select 6')
        ann: select saga_start('attic.pay', row(), 'key'), saga_start('shop.pay', row(), 'key') > 4 -> 2|t
        ann: alter saga attic.pay set schema shop -> 42710
        ann: alter saga attic.pay rename to paid -> 0A000
        ann: alter default privileges revoke all on sagas from public -> 0A000
        ann: create saga pg_temp.pay as (step one do 'select 1') -> 0A000
        ann: drop schema attic -> 2BP01
        ann: drop schema attic, shop cascade
        postgres: select count(*) from pg_saga.definition where is_current -> 1

        ann: create saga shared as (step one do 'select 1')
        postgres: create saga shared as (step one do 'select 1') -> 42710
        postgres: reassign owned by ann to postgres
        ann: select schemaname, name, owner from pg_saga_definitions order by 2 -> public|pay|postgres pg_saga|shared|postgres";
    play_all(&[
        script,
        "postgres: drop schema pg_saga cascade; select count(*) from pg_saga_definitions -> 0",
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_creates_the_same_sagas_in_another_database() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let source = connect(&server).await;
    let tables =
        r#"postgres: create schema "a.B"; grant all on schema "a.B" to public; create table "a.B".t (n int)"#;
    play(&source, tables).await;
    let sagas = r#"
        postgres: create database other
        postgres: create role ann; create role "b;ob"; create role eve; set search_path = "a.B"
        postgres: grant create on database postgres to ann
        ann: create saga "it's ""odd"""(n int) deadline '1h' as (step one do $$ insert into t values ($n) $$) -- end
        ann: comment on saga "it's ""odd""" is 'a \ and a '' too'
        ann: revoke all on all sagas in schema "a.B" from public
        ann: grant execute on all sagas in schema "a.B" to "b;ob" with grant option
        "b;ob": grant execute on all sagas in schema "a.B" to eve
        postgres: set search_path = ''; create saga shared as (step one do 'select 1')"#;
    play(&source, sagas).await;
    let target = connect_to(&server, "other").await;
    play(&target, tables).await;
    query_rows(&target, &one(&source, "select saga_export()").await).await.unwrap();
    for query in [
        "select saga_export()",
        "table pg_saga_definitions order by name",
        r#"explain saga "a.B"."it's ""odd""""#,
    ] {
        assert_eq!(query_rows(&target, query).await.unwrap(), query_rows(&source, query).await.unwrap());
    }
    one(&target, r#"select saga_start('"a.B"."it''s ""odd"""', row(7))"#).await;
    becomes(&target, r#"select max(n) from "a.B".t"#, "7").await;
    drop((source, target));
    server.shutdown().await.unwrap();
}
