//! RESTORE TABLE.

use super::{BackupDir, Session, Site};

/// All that is defined about a table, without OIDs.
async fn definition(db: &Session, table: &str) -> Vec<String> {
    let mut all = vec![];
    for question in [
        "select relowner::regrole, relacl, relrowsecurity, obj_description(oid) from pg_class where oid = $",
        "select attname, format_type(atttypid, atttypmod), attnotnull, attidentity, attacl, pg_get_expr(adbin, adrelid)
         from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
         where attrelid = $ and attnum > 0 and not attisdropped order by attnum",
        "select pg_get_indexdef(indexrelid) from pg_index where indrelid = $ order by 1",
        "select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid = $ order by 1",
        "select pg_get_triggerdef(oid) from pg_trigger where tgrelid = $ and not tgisinternal order by 1",
        "select polname, polroles::regrole[], pg_get_expr(polqual, polrelid) from pg_policy where polrelid = $ order by 1",
    ] {
        all.push(db.rows(&question.replace('$', &format!("'{table}'::regclass"))).await);
    }
    all
}

const ORDERS: &str = "
    create role ann; create role bob;
    create table customer (id int primary key); insert into customer values (1), (2);
    create function twice(int) returns int immutable language sql as 'select 2 * $1';
    create function shout() returns trigger language plpgsql as 'begin new.note := upper(new.note); return new; end';
    create table orders (id serial primary key, number int generated always as identity unique, gone text,
        customer int references customer, parent int references orders, note text, amount int check (twice(amount) > 0));
    create index on orders (note) where amount > 1;
    alter table orders drop column gone;
    create trigger loud before insert on orders for each row execute function shout();
    insert into orders (customer, note, amount) select 1 + g % 2, 'n' || g, g from generate_series(1, 3000) g;
    alter table orders add column late int default 7;
    comment on table orders is 'sold'; alter table orders owner to ann;
    grant select on orders to bob; grant update (note) on orders to bob;
    alter table orders enable row level security; create policy few on orders to bob using (amount < 3)";

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_comes_back_whole() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(ORDERS).await;
    db.run("create view big as select id from orders").await;
    let sum = "select md5(string_agg(o::text, '' order by id)) from orders o";
    let before = (definition(&db, "orders").await, db.rows(sum).await);
    db.run(&format!("backup cluster to {backup_dir}")).await;
    db.run("drop table orders cascade").await;
    let notices = db.run(&format!("restore table orders from {backup_dir}")).await;
    assert_eq!(notices, ["objects that depended on the table are not restored"]);
    assert_eq!((definition(&db, "orders").await, db.rows(sum).await), before);

    let added =
        "insert into orders (note, amount) values ('new', 5) returning id > 3000, number > 3000, note";
    assert_eq!(db.rows(added).await, "t|t|NEW");
    assert_eq!(db.rows("select id from orders where number = 17").await, "17");
    db.rejects("insert into orders (number) overriding system value values (17)", "23505").await;
    db.rejects("insert into orders (amount) values (0)", "23514").await;
    db.rejects("insert into orders (parent) values (-1)", "23503").await;
    db.rejects("delete from customer", "23503").await;
    assert_eq!(db.rows("set role bob; select count(*) from orders").await, "2");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_beside_the_living_one_shares_nothing_with_it() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(ORDERS).await;
    db.run(&format!("backup database postgres to {backup_dir}")).await;
    db.run("truncate orders restart identity; delete from customer where id = 2").await;
    let notices = db.run(&format!("restore table public.orders as old from {backup_dir}")).await;
    assert_eq!(notices, ["foreign key \"orders_customer_fkey\" comes back as NOT VALID"]);
    let names = "select relname from pg_class where relname like 'old%' order by 1";
    assert_eq!(db.rows(names).await, "old old_id_seq old_note_idx old_number_key old_number_seq old_pkey");
    assert_eq!(db.rows("insert into old default values returning id > 3000").await, "t");
    assert_eq!(db.rows("insert into orders default values returning id, number").await, "1|1");
    db.run("drop table orders; insert into old (parent) values (3000); drop table customer cascade").await;
    assert_eq!(db.rows("select count(*) from old").await, "3002");

    let notices = db.run(&format!("begin; restore table orders from {backup_dir}; rollback")).await;
    assert_eq!(
        notices,
        ["foreign key \"orders_customer_fkey\" is left out: table \"public.customer\" does not exist"]
    );
    db.rejects("table orders", "42P01").await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_is_cancelled_leaves_nothing() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(ORDERS).await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    let (writer, restoring) = (site.session("postgres").await, site.session("postgres").await);
    // The foreign key waits for it, after the rows have been copied.
    writer.run("begin; insert into customer values (3)").await;
    let restore = format!("restore table orders as old from {backup_dir}");
    tokio::join!(
        restoring.rejects(&restore, "57014"),
        db.until("select pg_cancel_backend(pid) from pg_locks where not granted")
    );
    writer.run("commit").await;
    assert_eq!(db.rows("select count(*) from pg_class where relname like 'old%'").await, "0");
    restoring.run(&restore).await;
    assert_eq!(db.rows("select count(*) from old").await, "3000");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_come_along_and_an_unfinished_index_does_not() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(
        "create table log (day int, line text) partition by range (day);
         create table log_early partition of log for values from (0) to (10); create table log_rest partition of log default;
         insert into log values (1, 'a'), (20, 'b'); create table t (a int); insert into t values (1); create schema other",
    )
    .await;
    let (writer, builder) = (site.session("postgres").await, site.session("postgres").await);
    writer.run("begin; insert into t values (2)").await;
    tokio::join!(builder.run("create index concurrently half on t (a)"), async {
        db.until("select count(*) = 1 from pg_jobs").await;
        db.run(&format!("backup cluster to {backup_dir}")).await;
        writer.run("commit").await;
    });
    let notices = db.run(&format!("restore table t as other.t from {backup_dir}")).await;
    assert_eq!(notices, ["index \"half\" is left out: it was still being built"]);
    assert_eq!(
        db.rows("select a, (select count(*) from pg_indexes where schemaname = 'other') from other.t").await,
        "1|0"
    );

    db.run(&format!("restore table log as past from {backup_dir}")).await;
    db.run("drop table log; insert into past values (2, 'c')").await;
    assert_eq!(db.rows("select line from past_early order by 1").await, "a c");
    assert_eq!(db.rows("select line from past_rest").await, "b");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn in_another_cluster_everything_is_found_by_name() {
    let ((there, old), (here, db), backup_dir) = (Site::start().await, Site::start().await, BackupDir::new());
    old.run(
        "create role ann; create role bob; create role cyd; create extension citext;
         create type mood as enum ('sad', 'glad'); create type pair as (m mood, n int); create domain small as int;
         create function twice(int) returns int immutable language sql as 'select 2 * $1';
         create table member (name text, n int);
         create table diary (m mood primary key, ms mood[], p pair, n small, c citext); create index on diary (twice(n));
         insert into diary values ('sad', '{glad,sad}', '(glad,1)', 1, 'A'), ('glad', null, null, 20, 'b');
         alter table diary owner to ann; grant select on diary to bob, cyd; alter table diary enable row level security;
         create policy of_bob on diary to bob using (n in (select n from member where name = current_user));
         create policy of_cyd on diary to cyd using (true);
         create table heap (a int, keepers regrole[] default '{ann}'); insert into heap select generate_series(1, 200)",
    )
    .await;
    old.run(&format!("backup cluster to {backup_dir}")).await;
    there.stop().await;

    let restore = format!("restore table diary from {backup_dir}");
    for (error, remedy) in [
        (
            "42704 the table needs extension \"citext\"",
            "create role dan; create role bob; create extension citext",
        ),
        ("42704 the table needs type \"public.mood\"", "create type mood as enum ('glad')"),
        (
            "42804 the table needs type \"public.mood\"",
            "alter type mood add value 'sad'",
        ),
        (
            "42804 the table needs type \"public.mood\"",
            "drop type mood; create type mood as enum ('glad'); alter type mood add value 'sad' before 'glad';
             create domain small as text",
        ),
        (
            "42804 the table needs type \"public.small\"",
            "drop domain small; create domain small as int constraint low check (value < 9)",
        ),
        (
            "42883",
            "create function twice(int) returns int immutable language sql as 'select $1 + $1 + 1';
             alter function twice owner to dan",
        ),
        ("42804 the table needs function \"public.twice\"", "alter function twice owner to postgres"),
        (
            "42P01 the table needs relation \"public.member\"",
            "create table member (name text); create type pair as (m mood)",
        ),
        ("42804 the table needs type \"public.pair\"", "alter type pair add attribute n int"),
        (
            "42703 cannot restore policy",
            "drop table member; create table member (n int, name text); grant select on member to bob",
        ),
        ("42704 role \"ann\" does not exist, and owns", "create role ann"),
        ("23514", "alter domain small drop constraint low; insert into member values (20, 'bob')"),
    ] {
        db.rejects(&restore, error).await;
        db.run(remedy).await;
    }
    assert_eq!(
        db.run(&restore).await,
        [
            "role \"cyd\" of the backup does not exist",
            "policy \"of_cyd\" of table \"diary\" is left out: none of its roles exists",
        ]
    );
    let privileges = "select relowner::regrole, relacl from pg_class where relname = 'diary'";
    assert_eq!(db.rows(privileges).await, "ann|{ann=arwdDxt/ann,bob=r/ann}");
    db.run("alter type mood rename value 'glad' to 'merry'").await;
    assert_eq!(
        db.rows("select * from diary order by m").await,
        "sad|{merry,sad}|(merry,1)|1|A merry|null|null|20|b"
    );
    assert_eq!(
        db.rows("select n from diary where m = 'sad' and ms = '{merry,sad}' and p = '(merry,1)'::pair").await,
        "1"
    );
    assert_eq!(db.rows("select c from diary where twice(n) = 41").await, "b");
    assert_eq!(db.rows("set role bob; select n from diary; reset role").await, "20");

    // This cluster would have given the same row ids again.
    db.run(&format!("restore table heap from {backup_dir}")).await;
    db.run("insert into heap select generate_series(201, 400)").await;
    assert_eq!(db.rows("select count(distinct a) from heap").await, "400");
    assert_eq!(db.rows("select keepers from heap where a = 400").await, "{ann}");
    here.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_that_would_lose_its_meaning_rejects_the_new_name() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run("create table t (a int); create policy own on t using (t.a > 0); create schema other").await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    db.rejects(&format!("restore table t as u from {backup_dir}"), "42P01 cannot restore policy \"own\"")
        .await;
    db.run(&format!("restore table t as other.t from {backup_dir}")).await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_over_an_enum_that_no_column_has_follows_its_labels() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    let key = "(case when s = 'a' then 'a'::e else 'b'::e end)";
    db.run(&format!("create type e as enum ('a', 'b'); create table t (s text); create index on t ({key})"))
        .await;
    db.run("insert into t values ('a'), ('b')").await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    db.run("drop table t; drop type e; create type e as enum ('new', 'a', 'b')").await;
    db.run(&format!("restore table t from {backup_dir}")).await;
    assert_eq!(db.rows(&format!("set enable_seqscan = off; select s from t where {key} = 'a'")).await, "a");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expressions_are_bound_to_the_objects_of_today() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(
        "create type span as (gone int, low int, high int); alter type span drop attribute gone; create sequence s;
         create table t (v span, low int generated always as ((v).low) stored, code text default 'A' || nextval('s'))",
    )
    .await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    db.run("drop table t; drop type span; drop sequence s").await;
    db.run("create type span as (low int, high int); create sequence s start 7").await;
    db.run(&format!("restore table t from {backup_dir}")).await;
    assert_eq!(db.rows("insert into t values ('(1,2)') returning low, code").await, "1|A7");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_values_come_back_whether_rows_are_copied_or_rewritten() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(
        "create type mood as enum ('low');
         create table copied using btree as
             select g, repeat(g || 'a', 5000) a, repeat('-', 9000) gone, repeat(g || 'b', g * 1000) b from generate_series(1, 9) g;
         create table rewritten as select *, 'low'::mood from copied;
         alter table rewritten drop gone",
    )
    .await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    db.run("drop table copied, rewritten; drop type mood; create type mood as enum ('high', 'low')").await;
    for table in ["copied", "rewritten"] {
        db.run(&format!("restore table {table} from {backup_dir}")).await;
        let intact = "a = repeat(g || 'a', 5000) and b = repeat(g || 'b', g * 1000)";
        assert_eq!(db.rows(&format!("select count(*) from {table} where {intact}")).await, "9");
    }
    site.stop().await;
}
