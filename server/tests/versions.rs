//! Sessions of PostgreSQL 15 and 18 in one database. What a single version does is in `sqllogic/suites/postgres18`.

use crate::support::{self, one, query_rows};
use bytes::Bytes;
use futures::SinkExt;
use tokio_postgres::Client;

#[tokio::test(flavor = "multi_thread")]
async fn sessions_of_both_versions_share_a_database() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let old = support::connect(&server).await;
    run(&old, "alter database postgres set phantom.postgres_version = 18").await;
    let new = support::connect(&server).await;
    assert_eq!(both([&old, &new], "show server_version_num").await, ["150018", "180006"]);
    plans_follow_the_version([&old, &new]).await;
    definitions_keep_their_meaning([&old, &new]).await;
    the_catalogs_of_15_keep_dumps_whole([&old, &new]).await;
    names_of_users_come_first(&old).await;
    newer_words_remain_names(&old).await;
    copy_takes_defaults_and_skips_rows(&old).await;
    the_rest_is_refused(&new).await;
    domain_checks_are_always_enforced(&new).await;
    a_grant_without_set_gives_no_objects_away(&new).await;
    newer_objects_work_under_15([&old, &new]).await;
    login_triggers_run_first(&server, &old).await;
}

async fn run(client: &Client, sql: &str) {
    query_rows(client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

/// The rows, or the SQLSTATE.
async fn outcome(client: &Client, sql: &str) -> String {
    query_rows(client, sql).await.map_or_else(|error| error[..5].to_owned(), |rows| rows.join(" "))
}

async fn both([old, new]: [&Client; 2], sql: &str) -> [String; 2] {
    [outcome(old, sql).await, outcome(new, sql).await]
}

async fn plans_follow_the_version(clients: [&Client; 2]) {
    let setup = "create table t (a int not null);
        create function to_bin(int) returns text language sql as $$ select 'mine' $$;
        create function calls() returns text language plpgsql as $$ begin return to_bin(2) || (select to_bin(3) from pg_am limit 1); end $$;
        prepare kept as select to_bin(2)";
    run(clients[0], setup).await;
    for _ in 0..3 {
        assert_eq!(
            both(clients, "select to_bin(2), pg_catalog.to_bin(2), calls()").await,
            ["mine|10|minemine", "10|10|1011"]
        );
        assert_eq!(both(clients, "select count(*) from pg_constraint where contype = 'n'").await, ["0", "1"]);
        assert_eq!(
            both(clients, "select attstattarget from pg_attribute where attname = 'a'").await,
            ["-1", "null"]
        );
        assert_eq!(both(clients, "select '0x10'::int").await, ["22P02", "16"]);
    }
    assert_eq!(one(clients[0], "execute kept").await, "mine");
    assert_eq!(
        one(clients[0], "begin; set local phantom.postgres_version = 18; execute kept; commit").await,
        "10"
    );
    assert_eq!(one(clients[0], "execute kept").await, "mine");
}

async fn definitions_keep_their_meaning(clients: [&Client; 2]) {
    for (client, name, expected) in
        [(clients[0], "older", "mine|-1|mine"), (clients[1], "newer", "10|null|11")]
    {
        let definitions = format!(
            "create view {name} as select to_bin(2), * from pg_attribute where attname = 'a';
            create table {name}_rows (b text default to_bin(3))"
        );
        run(client, &definitions).await;
        let query = format!(
            "with r as (insert into {name}_rows default values returning b) select to_bin, attstattarget, b from {name}, r"
        );
        assert_eq!(both(clients, &query).await, [expected; 2]);
    }
}

async fn the_catalogs_of_15_keep_dumps_whole(clients: [&Client; 2]) {
    run(clients[0], "create table k (id int, during daterange, twice int generated always as (id * 2), unique (id, during without overlaps))").await;
    assert_eq!(
        both(clients, "select attgenerated from pg_attribute where attname = 'twice'").await,
        ["s", "v"]
    );
    assert_eq!(
        both(clients, "select contype from pg_constraint where conrelid = 'k'::regclass").await,
        ["x", "u"]
    );
    run(clients[0], "create table alone (b int not null no inherit); set application_name = pg_dump").await;
    assert_eq!(outcome(clients[0], "select inhrelid from pg_inherits").await, "0A000");
    run(clients[0], "drop table alone; select inhrelid from pg_inherits; reset application_name").await;
}

async fn a_grant_without_set_gives_no_objects_away(client: &Client) {
    run(client, "create role chief superuser; create role aide; grant chief to aide with set false").await;
    run(client, "set session authorization aide").await;
    assert_eq!(outcome(client, "reassign owned by aide to chief").await, "42501");
    run(client, "alter default privileges for role chief grant select on tables to aide").await;
    run(client, "reset session authorization").await;
}

async fn newer_words_remain_names(client: &Client) {
    let setup = "create table at as select 1 as at;
        create function old(at int) returns int language sql as $$ update at set at = 2 returning old.at $$;
        create function labeled() returns int language plpgsql as
            $$ <<new>> declare z int = 7; r int; begin update at set at = 3 returning new.z into r; return r; end $$";
    run(client, setup).await;
    assert_eq!(one(client, "select old(99), labeled()").await, "99|7");
    run(client, "update at local set at = 4").await;
    assert_eq!(one(client, "select distinct on (at) at local from at").await, "4");
}

async fn domain_checks_are_always_enforced(client: &Client) {
    assert_eq!(outcome(client, "create domain lax int check (value > 0) not enforced").await, "42601");
    run(client, "create domain lax int").await;
    assert_eq!(outcome(client, "alter domain lax add check (value > 0) not enforced").await, "0A000");
}

async fn names_of_users_come_first(old: &Client) {
    let setup =
        "create function random(min numeric, max numeric) returns text language sql as $$ select 'mine' $$;
        create function uuidv7() returns text language sql as $$ select 'mine' $$;
        grant execute on function uuidv7 to public;
        create table pg_stat_io as select 'mine' as who;
        create table log (a int);
        create function note() returns trigger language plpgsql as
            $$ begin insert into log values (0) returning new.a + 1 into new.a; return new; end $$;
        create trigger note before insert on t for each row execute function note();
        alter table t drop constraint if exists t_a_not_null";
    run(old, setup).await;
    assert_eq!(
        one(old, "select random(1, 2), random(min => 1, max => 2), uuidv7(), who from pg_stat_io").await,
        "mine|mine|mine|mine"
    );
    assert_eq!(one(old, "select count(*) from pg_proc where proname = 'uuidv7'").await, "1");
    assert_eq!(one(old, "insert into t values (5) returning a").await, "6");
    assert_eq!(outcome(old, "insert into t values (null)").await, "23502");
    assert_eq!(one(old, "drop function uuidv7(); select uuid_extract_version(uuidv7())").await, "7");
}

/// The number of rows, or the SQLSTATE.
async fn copy(client: &Client, options: &str, data: &'static str) -> String {
    let copied = async {
        let sql = format!("copy loaded from stdin (format csv, {options})");
        let mut sink = std::pin::pin!(client.copy_in::<_, Bytes>(sql.as_str()).await?);
        sink.send(Bytes::from(data)).await?;
        sink.finish().await
    };
    copied.await.map_or_else(|error| error.code().unwrap().code().to_owned(), |rows| rows.to_string())
}

async fn copy_takes_defaults_and_skips_rows(client: &Client) {
    run(client, "create domain small as int check (value < 10); create table loaded (id serial primary key, s text default 'none', n small)").await;
    for (options, data, expected) in [
        ("default 'D'", "D,D,1\nD,\"D\",2\n", "2"),
        ("default 'D'", "9,a,D\n", "22P04"),
        ("default 'D'", "x,a,1\n", "22P02"),
        ("on_error ignore, reject_limit 2, force_null *", "x,a,1\n3,\"\",3\n4,a,10\n", "1"),
        ("on_error ignore, reject_limit 1", "x,a,1\n5,a,3\n6,a,10\n", "22P02"),
        ("on_error ignore", "7,a\n", "22P04"),
        ("on_error ignore", "1,a,1\n", "23505"),
    ] {
        assert_eq!(copy(client, options, data).await, expected, "{options}: {data}");
    }
    assert_eq!(outcome(client, "select * from loaded order by id").await, "1|none|1 2|D|2 3|null|3");
    assert_eq!(outcome(client, "copy loaded from stdin (reject_limit 1)").await, "22023");
}

async fn the_rest_is_refused(new: &Client) {
    for sql in
        ["select xmlserialize(document '<a/>' as text indent)", "update log set a = 1 returning old.xmin"]
    {
        assert_eq!(outcome(new, sql).await, "0A000", "{sql}");
    }
}

async fn newer_objects_work_under_15(clients @ [old, new]: [&Client; 2]) {
    let [digits, word] = both(clients, "select interval '-infinity'").await;
    assert_eq!(word, "-infinity");
    assert_eq!(one(new, &format!("select interval '{digits}'")).await, word);
    assert_eq!(
        both(clients, "select count(*) from pg_roles where rolname = 'pg_maintain'").await,
        ["0", "1"]
    );
    run(old, "create collation unicode (locale = 'C')").await;
    assert_eq!(
        one(old, "select 'B' < 'a' collate unicode, system_user from (select 1 as system_user) s").await,
        "t|1"
    );
    run(new, "create table whole (id int generated always as identity) partition by list (id); create table part partition of whole default").await;
    assert_eq!(one(old, "insert into part default values returning id").await, "1");
    run(old, "alter table whole alter id drop identity").await;
    assert_eq!(outcome(old, "insert into part default values").await, "23502");
    run(old, "reindex database").await;
}

async fn login_triggers_run_first(server: &server::start::Server, admin: &Client) {
    let setup = "create table logins (who text primary key);
        create function record_login() returns event_trigger language plpgsql as
            $$ begin insert into logins values (concat(tg_tag, system_user)); set application_name = greeted; end $$;
        create event trigger record_login on login execute function record_login();
        alter role aide login";
    run(admin, setup).await;
    let greeted = support::connect(server).await;
    assert_eq!(
        one(&greeted, "select who, current_setting('application_name') from logins").await,
        "LOGIN|greeted"
    );
    for (role, triggers, refusal) in
        [("postgres", "on", Some("23505")), ("aide", "off", Some("42501")), ("postgres", "off", None)]
    {
        let target = format!(
            "host=127.0.0.1 port={} dbname=postgres user={role} options=--event_triggers={triggers}",
            server.sql_addr.port()
        );
        let error = tokio_postgres::connect(&target, tokio_postgres::NoTls).await.err();
        assert_eq!(error.as_ref().map(|error| error.code().unwrap().code()), refusal);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_table_chooses_the_stems_of_all_sessions() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let (old, new) = (support::connect(&server).await, support::connect(&server).await);
    run(&new, "set phantom.postgres_version = 18").await;
    let (clients, stem) = ([&old, &new], "select strip(to_tsvector('english', 'added'))");
    assert_eq!(both(clients, stem).await, ["'ad'", "'add'"]);
    for (first, second, expected) in [(&old, &new, "'ad'"), (&new, &old, "'add'")] {
        run(first, "begin; create table first ()").await;
        assert_eq!(outcome(second, "set lock_timeout = 1; create table early ()").await, "55P03");
        run(first, "commit").await;
        let note = "create table note (body text, words tsvector generated always as (to_tsvector('english', body)) stored);
            create index on note using gin (to_tsvector('english', body)); drop table first";
        run(second, note).await;
        both(clients, "insert into note values ('added')").await;
        assert_eq!(both(clients, stem).await, [expected; 2]);
        for words in ["words", "to_tsvector('english', body)"] {
            let search =
                format!("select count(*) from note where {words} @@ to_tsquery('english', 'adding')");
            assert_eq!(both(clients, &search).await, ["2"; 2]);
        }
        run(first, "drop table note").await;
    }
}

/// PostgreSQL 18 accepts these indexes, but computes their entries with a null for the column.
#[tokio::test(flavor = "multi_thread")]
async fn an_index_cannot_read_a_virtual_column_through_the_whole_row() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    client.batch_execute("create table t (a int, b int generated always as (a * 2) virtual)").await.unwrap();
    for index in ["unique index on t ((t is null))", "index on t (a) where t is not null"] {
        let error = client.batch_execute(&format!("create {index}")).await.unwrap_err();
        assert_eq!(error.code().unwrap().code(), "0A000", "{index}");
    }
    client.batch_execute("alter table t drop b; create unique index on t ((t is null))").await.unwrap();
}
