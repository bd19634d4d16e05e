//! `pg_drops`, and the restore of the state just before one of its commits.

use super::{BackupDir, Site};
use crate::support::{options, start};

const DROPS: &str = "select command, schemaname || '.' || tablename from pg_drops order by commit_id, 2, 1";

#[tokio::test(flavor = "multi_thread")]
async fn committed_drops_are_listed_by_the_names_that_a_backup_has() {
    let (site, db) = Site::start().await;
    db.run(
        "create schema s; create table t (a int primary key); create table s.t (a int); create table s.u (a int);
        create table child (a int references t); create table old (a int); create table kept (a int);
        create table p (a int) partition by list (a); create table p1 partition of p for values in (1);
        create table p2 partition of p default; create table s.last (a int); create temp table passing (a int);
        create materialized view s.m as select 1",
    )
    .await;
    for statement in [
        "begin; drop table kept; rollback",
        "begin; savepoint s; truncate kept; rollback to s; create table own (a int); drop table own; commit",
        "alter table kept alter a type text; drop table passing",
        "set search_path = s, public; drop table t, u; reset search_path",
        "truncate t cascade; truncate child",
        "alter table old rename to new; drop table new",
        "drop table p1",
        "drop table p",
        "drop schema s cascade",
    ] {
        db.run(statement).await;
    }
    assert_eq!(
        db.rows(DROPS).await,
        "DROP|s.t DROP|s.u TRUNCATE|public.child TRUNCATE|public.t DROP|public.old DROP|public.p1 DROP|public.p DROP|s.last"
    );
    assert_eq!(db.rows("select count(distinct commit_id) from pg_drops").await, "6");

    db.run("create role ann; create role watcher in role pg_monitor; alter table kept owner to ann").await;
    db.run("set role ann; drop table kept").await;
    assert_eq!(db.rows("select tablename, usename from pg_drops").await, "kept|ann");
    assert_eq!(db.rows("set role watcher; select count(*) from pg_drops").await, "9");
    db.run("reset role").await;
    db.run("create database other").await;
    assert_eq!(site.session("other").await.rows(DROPS).await, "");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_state_before_a_drop_has_the_last_commit() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(&format!("create backup schedule s to {backup_dir}")).await;
    db.until("select last_backup is not null from pg_backup_schedules").await;
    db.run("create table t (a int); create table u (a int)").await;
    db.run("insert into t values (1); commit; truncate t; commit; insert into t values (2); commit; drop table t").await;
    for (command, rows) in [("TRUNCATE", "1"), ("DROP", "2")] {
        let id = db.rows(&format!("select commit_id from pg_drops where command = '{command}'")).await;
        db.run(&format!("restore table t as t{rows} from {backup_dir} with (before_commit = {id})")).await;
        assert_eq!(db.rows(&format!("table t{rows}")).await, rows);
    }
    let restore = format!("restore table t from {backup_dir}");
    db.rejects(&format!("{restore} with (before_commit = 'last')"), "22023 before_commit").await;
    db.rejects(&format!("{restore} with (before_commit = 1, at = 'now')"), "42601 conflicting").await;

    // The time is that of the commit, not of the statement.
    let before = db.rows("begin; drop table u; select clock_timestamp() from pg_sleep(0.02)").await;
    db.run("select pg_sleep(0.02); commit").await;
    assert_eq!(
        db.rows(&format!("select committed > '{before}' from pg_drops where tablename = 'u'")).await,
        "t"
    );

    db.run("drop backup schedule s").await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    let data = tempfile::tempdir().unwrap();
    let (from, data_dir) = (backup_dir.0.path().display().to_string(), data.path().to_owned());
    let keys = Default::default();
    let whole = server::cli::Restore {
        nodes: None,
        from,
        to: None,
        backup: None,
        passphrase_file: None,
        data_dir,
        keys,
    };
    server::backups::restore::run(whole).await.unwrap();
    let restored = Site { server: start(options(data.path())).await, _dir: data };
    assert_eq!(restored.session("postgres").await.rows(DROPS).await, "");
    restored.stop().await;
    site.stop().await;
}
