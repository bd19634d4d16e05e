//! RESTORE DATABASE.

use super::{BackupDir, Session, Site};

const SHOP: &str = "
    create schema sales; create extension hstore; create collation plain (locale = 'C');
    create type mood as enum ('sad', 'glad'); create type pair as (m mood, n int); create type span as range (subtype = int2);
    create domain small as int check (value < 100);
    create function twice(int) returns int immutable language sql as 'select 2 * $1';
    create function whose() returns text security definer language sql as 'select current_user::text';
    create function number_of(mood) returns int language sql as 'select length($1::text)';
    create cast (mood as int) with function number_of;
    create function add(int, int) returns int language sql as 'select $1 + $2';
    create aggregate total(int) (sfunc = add, stype = int, initcond = '0');
    create table sales.item (id serial primary key, ms mood[], p pair, s span, h hstore, n small check (twice(n) > 0),
        t text collate plain);
    create index on sales.item (twice(n));
    create table heap (item int references sales.item);
    insert into sales.item values (default, '{glad}', '(sad,1)', '[1,5)', 'a=>b', 4, 'x');
    insert into heap select 1 from generate_series(1, 100);
    create view shown as select id, twice(n), (p).m::int, 'sad'::mood from sales.item;
    create materialized view kept as select ms from sales.item;
    create temp table passing (a int);
    select lo_from_bytea(777, 'large'); alter large object 777 owner to ann; grant select on large object 777 to bob;
    alter function whose owner to ann; alter view shown owner to ann; grant select on shown, heap to bob;
    grant select on sales.item to ann;
    alter database shop set work_mem = '7MB'; revoke connect on database shop from public";

async fn shop(site: &Site, db: &Session, backup_dir: &BackupDir) -> Session {
    db.run("create role ann; create role bob").await;
    db.run("create database shop owner ann").await;
    let shop = site.session("shop").await;
    shop.run(SHOP).await;
    db.run(&format!("backup database shop to {backup_dir}")).await;
    shop
}

async fn assert_works(shop: &Session) {
    for (query, expected) in [
        ("table sales.item", "1|{glad}|(sad,1)|[1,5)|\"a\"=>\"b\"|4|x"),
        ("select id from sales.item where twice(n) = 8 and ms = '{glad}' and p = '(sad,1)'::pair", "1"),
        ("select ms || 'sad'::mood, to_json(ms) from kept", "{glad,sad}|[\"glad\"]"),
        ("table shown", "1|8|3|sad"),
        ("insert into sales.item (n, s) values (1, span(1::int2, 2::int2)) returning id > 1", "t"),
        ("insert into heap select 1 from generate_series(1, 100); select total(item) from heap", "200"),
        ("select encode(lo_get(777), 'escape'), current_setting('work_mem')", "large|7MB"),
        (
            "select has_table_privilege('bob', 'heap', 'select'), has_database_privilege('bob', current_database(), 'connect')",
            "t|f",
        ),
        ("select count(*) from pg_class where relname = 'passing'", "0"),
    ] {
        assert_eq!(shop.rows(query).await, expected, "{query}");
    }
    shop.rejects("insert into heap values (-1)", "23503").await;
    shop.rejects("insert into sales.item (n) values (0)", "23514").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_comes_back_beside_the_living_one() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    let living = shop(&site, &db, &backup_dir).await;
    living.run("truncate sales.item restart identity cascade").await;
    assert_eq!(db.run(&format!("restore database shop as before from {backup_dir}")).await, [""; 0]);
    let before = site.session("before").await;
    assert_works(&before).await;
    let same = "select 'sales.item'::regclass::oid, whose()";
    assert_eq!(before.rows(same).await, living.rows(same).await);
    assert_eq!(living.rows("select nextval('sales.item_id_seq'), count(*) from heap").await, "1|0");

    db.run(&format!("restore table shop.public.heap from {backup_dir}")).await;
    assert_eq!(db.rows("select count(*) from heap").await, "100");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn in_another_cluster_roles_have_the_oids_of_its_objects() {
    let ((there, old), (here, db), backup_dir) = (Site::start().await, Site::start().await, BackupDir::new());
    let last = shop(&there, &old, &backup_dir).await.rows("select 'kept'::regclass::oid").await;
    there.stop().await;
    let roles = last.parse::<u32>().unwrap() - 16383;
    db.run(&(0..roles).map(|n| format!("create role r{n};")).collect::<String>()).await;
    db.run("alter role r5 rename to bob").await;
    let restore = format!("restore database shop from {backup_dir}");
    db.rejects(&restore, "42704 role \"ann\" does not exist, and owns").await;
    db.run("alter role r6 rename to ann").await;
    assert_eq!(db.run(&restore).await, [""; 0]);
    let shop = here.session("shop").await;
    assert_works(&shop).await;
    let count = "select count(*) from pg_roles";
    assert_eq!(shop.rows(count).await, db.rows(count).await);
    let large = "select lomowner::regrole, lomacl from pg_largeobject_metadata";
    assert_eq!(shop.rows(large).await, "ann|{ann=rw/ann,bob=r/ann}");
    assert_eq!(shop.rows("set role bob; select whose()").await, "ann");
    here.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_waits_for_an_uncommitted_role_with_the_oid_of_one_of_its_objects() {
    let ((there, old), (here, db), backup_dir) = (Site::start().await, Site::start().await, BackupDir::new());
    let oid = old.rows("create table t as select 7 as a; select 't'::regclass::oid").await;
    old.run(&format!("backup cluster to {backup_dir}")).await;
    there.stop().await;
    let (creator, watcher) = (here.session("postgres").await, here.session("postgres").await);
    assert_eq!(creator.rows("begin; create role ann; select 'ann'::regrole::oid").await, oid);
    let restore = format!("restore database postgres as copy from {backup_dir}");
    tokio::join!(db.run(&restore), async {
        watcher.until("select exists (select from pg_stat_activity where wait_event_type = 'Lock')").await;
        creator.run("commit").await;
    });
    let both = "select a, rolname, oid = 't'::regclass from t, pg_roles where rolname = 'ann'";
    assert_eq!(here.session("copy").await.rows(both).await, "7|ann|f");
    here.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tablespaces_are_matched_by_name() {
    let ((there, old), (here, db), backup_dir) = (Site::start().await, Site::start().await, BackupDir::new());
    old.run("create tablespace eu with (regions = 'eu')").await;
    old.run("create table t (a int) tablespace eu; create index i on t (a) tablespace pg_default").await;
    old.run(&format!("backup cluster to {backup_dir}")).await;
    there.stop().await;
    let database = format!("restore database postgres as copy from {backup_dir}");
    let table = format!("restore table t from {backup_dir}");
    db.rejects(&database, "42704 tablespace \"eu\" does not exist, and holds").await;
    db.rejects(&table, "42704 tablespace \"eu\" does not exist, and holds").await;
    db.run("create tablespace eu").await;
    db.run(&database).await;
    db.run(&table).await;
    let places = "select t.tablespace, i.tablespace from pg_tables t join pg_indexes i using (tablename) where tablename = 't'";
    assert_eq!(here.session("copy").await.rows(places).await, "eu|pg_default");
    assert_eq!(db.rows(places).await, "eu|pg_default");
    here.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sagas_come_back_only_where_their_roles_are_the_same() {
    let ((there, old), (here, db), backup_dir) = (Site::start().await, Site::start().await, BackupDir::new());
    old.run("create role ann; create table t (a int); create saga s(n int) as (step one do $$ insert into t values ($n) $$)").await;
    old.run(&format!("backup cluster to {backup_dir}")).await;
    db.run("create role bob").await;
    for (site, session, fate, count) in
        [(&there, &old, "go on where the backup has them", "1"), (&here, &db, "are left out", "0")]
    {
        let notices = session.run(&format!("restore database postgres as copy from {backup_dir}")).await;
        assert_eq!(notices, [format!("the sagas of database \"copy\" {fate}")]);
        assert_eq!(site.session("copy").await.rows("select count(*) from pg_saga.definition").await, count);
    }
    there.stop().await;
    here.stop().await;
}
