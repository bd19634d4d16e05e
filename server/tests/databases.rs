//! State left by one session, role or database does not affect the others.

use crate::support::{connect, connect_to, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_table_that_cannot_be_read_keeps_no_node_from_starting() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let broken = "create function inner_one(int) returns int immutable language sql as 'select 1';
                  create function outer_one(int) returns int immutable language sql as 'select inner_one(1)';
                  create temp table left_over (a int); create index on left_over (outer_one(a)); drop function inner_one";
    query_rows(&connect(&server).await, broken).await.unwrap();
    server.shutdown().await.unwrap();
    let server = start(options(dir.path())).await;
    assert_eq!(
        one(&connect(&server).await, "select count(*) from pg_class where relname = 'left_over'").await,
        "0"
    );
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_that_would_break_or_change_others_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let first = "create type pg_temp.fleeting as enum ('a'); create type mood as enum ('a');
                 create table diary (m mood); create policy own on diary using (m::text = 'a');
                 create function spoken(mood) returns text language sql as 'select current_user::text';
                 create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
                 create role installer; grant create on database postgres to installer; grant create on schema public to installer";
    query_rows(&client, first).await.unwrap();
    for (statement, code) in [
        ("create table lasting (a fleeting)", "0A000"),
        ("select 'a' collate caseless intersect select 'A'", "0A000"),
        ("select array_agg(distinct 'a' collate caseless)", "0A000"),
        ("select t from (values ('a' collate caseless)) v (t) group by rollup (t)", "0A000"),
        (
            "with recursive r (t) as (select 'a' collate caseless union select upper(t) from r) table r",
            "0A000",
        ),
        ("create table parent (t text collate caseless primary key, up text references parent)", "0A000"),
        ("create table parent (t text collate caseless unique, up text references parent (t))", "0A000"),
        ("create table listed (t text collate caseless) partition by list (t)", "0A000"),
        ("create table single (t text collate caseless, exclude (t with =))", "0A000"),
        (
            "create table keyed (t text primary key); insert into keyed values ('a'), ('A');
             alter table keyed alter t type text collate caseless",
            "23505",
        ),
        (
            "set role installer; create extension pgcrypto;
          create or replace function digest(text, text) returns bytea language sql as 'select null::bytea'",
            "42501 must be owner",
        ),
    ] {
        let rejected = query_rows(&client, statement).await.unwrap_err();
        assert!(rejected.starts_with(code), "{statement}: {rejected}");
    }
    // The policy keeps the cast that it was created with.
    let cast = "create cast (mood as text) with function spoken; insert into diary values ('a');
                alter table diary enable row level security; grant select on diary to installer; set role installer";
    query_rows(&client, cast).await.unwrap();
    assert_eq!(query_rows(&client, "select m::text from diary").await.unwrap(), ["installer"]);
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_keeps_its_statistics_and_its_prepared_transactions() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    query_rows(&client, "create table notes (line text)").await.unwrap();
    query_rows(&client, "create database copy template postgres").await.unwrap();
    let copy = connect_to(&server, "copy").await;
    query_rows(&copy, "insert into notes values ('secret'), ('secret')").await.unwrap();
    query_rows(&copy, "analyze notes").await.unwrap();
    query_rows(&copy, "begin; delete from notes; prepare transaction 'open'").await.unwrap();
    drop((client, copy));
    server.shutdown().await.unwrap();

    let server = start(options(dir.path())).await;
    let (client, common) =
        (connect(&server).await, "select most_common_vals from pg_stats where tablename = 'notes'");
    assert_eq!(one(&connect_to(&server, "copy").await, common).await, "{secret}");
    assert_eq!(query_rows(&client, common).await, Ok(vec![]));
    assert!(query_rows(&client, "drop database copy with (force)").await.unwrap_err().starts_with("55006"));
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_with_a_session_keeps_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (client, rename) = (connect(&server).await, "alter database shop rename to store");
    query_rows(&client, "create database shop").await.unwrap();
    let inside = connect_to(&server, "shop").await;
    assert!(query_rows(&inside, rename).await.unwrap_err().starts_with("0A000"));
    assert!(query_rows(&client, rename).await.unwrap_err().starts_with("55006"));
    drop(inside);
    query_rows(&client, rename).await.unwrap();
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_is_copied_in_bulk_keeps_all_rows_and_index_entries() {
    let (dir, backup_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let server = start(options(dir.path())).await;
    let (client, backup_dir) = (connect(&server).await, backup_dir.path().display());
    for statement in [
        "create table big (id int primary key, a int unique, b int unique, pad text)",
        "insert into big select g, g, g, repeat('x', 400) from generate_series(1, 30000) g",
        &format!("backup cluster to '{backup_dir}'"),
        "create database copied template postgres",
        &format!("restore database postgres as restored from '{backup_dir}'"),
        "drop table big",
        &format!("restore table big from '{backup_dir}'"),
    ] {
        query_rows(&client, statement).await.unwrap();
    }
    for database in ["copied", "restored", "postgres"] {
        let client = connect_to(&server, database).await;
        assert_eq!(one(&client, "select count(pad) from big").await, "30000", "{database}");
        for column in ["id", "a", "b"] {
            let ends = format!("select count(pad) from big where {column} in (1, 15000, 30000)");
            assert_eq!(one(&client, &ends).await, "3", "{database}: {column}");
        }
    }
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_knows_all_letters_and_keeps_the_order_of_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    assert_eq!(one(&client, "select string_agg(distinct datctype, ' ') from pg_database").await, "C.UTF-8");
    let schema = "create table login (name text) partition by range (name);
        create table early partition of login for values from ('A') to ('a');
        create table late partition of login default;
        create unique index on late (lower(name)); create index by_name on late (name);
        insert into login select 'n' || n from generate_series(1, 300) n;
        insert into login values ('Zoë'), ('Émile'), ('émile') on conflict do nothing";
    crate::indexes::run(&client, schema).await;
    let prefix = "select name from late where name like 'Ém%'";
    assert_eq!(crate::indexes::read_through(&client, "by_name", prefix).await, ("Émile".into(), 1));
    for executor in ["row", "batch"] {
        crate::indexes::run(&client, &format!("set phantom.executor = {executor}")).await;
        let letters = r"select string_agg(upper(name), ' ' order by name) from login
            where name ~ '^[[:alpha:]]+$' and (name ilike 'éM%' or name ~* 'OË')";
        assert_eq!(one(&client, letters).await, "ZOË ÉMILE", "{executor}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_keeps_the_locale_that_it_was_created_with() {
    let dir = tempfile::tempdir().unwrap();
    let with_locale =
        |name: &str| server::config::Options { locale: Some(name.to_owned()), ..options(dir.path()) };
    let server = start(with_locale("sv_SE.UTF-8")).await;
    let client = connect(&server).await;
    for created in [
        "plain locale 'C'",
        "unicode locale 'C.UTF-8'",
        "english lc_collate 'en_US.utf8' lc_ctype 'C'",
        "turkish locale 'tr_TR.UTF-8'",
        "icu locale_provider icu icu_locale 'en-US'",
    ] {
        query_rows(&client, &format!("create database {created}")).await.unwrap();
    }
    query_rows(&client, "create table kept (t text)").await.unwrap();
    for (options, code) in [
        ("locale 'xx_YY.UTF-8'", "42809"),
        ("locale 'en_US.ISO-8859-1'", "42809"),
        ("locale_provider icu", "22023"),
        ("icu_locale 'en'", "42P17"),
        ("template postgres locale 'C'", "22023"),
    ] {
        let failed = query_rows(&client, &format!("create database wrong {options}")).await.unwrap_err();
        assert!(failed.starts_with(code), "{options}: {failed}");
    }
    server.shutdown().await.unwrap();

    let server = start(with_locale("C")).await;
    query_rows(&connect(&server).await, "create database later").await.unwrap();
    let shown =
        "select concat_ws(' ', current_setting('lc_collate'), string_agg(t, ',' order by t), upper('éiß'))
                 from unnest(array['Z', 'ä', 'a c', 'ab']) t";
    for (database, expected) in [
        ("postgres", "sv_SE.UTF-8 ab,a c,Z,ä ÉIß"),
        ("later", "sv_SE.UTF-8 ab,a c,Z,ä ÉIß"),
        ("plain", "C Z,a c,ab,ä éIß"),
        ("unicode", "C.UTF-8 Z,a c,ab,ä ÉIß"),
        ("english", "en_US.utf8 ä,ab,a c,Z éIß"),
        ("turkish", "tr_TR.UTF-8 ä,ab,a c,Z Éİß"),
        ("icu", "sv_SE.UTF-8 ä,a c,ab,Z ÉISS"),
    ] {
        assert_eq!(one(&connect_to(&server, database).await, shown).await, expected, "{database}");
    }
    server.shutdown().await.unwrap();
}
