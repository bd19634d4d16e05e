//! BACKUP, and what all the statements reject.

use super::{BackupDir, Site};
use crate::support::{options, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_returns_one_row_by_both_protocols() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run("create table t (a int primary key); insert into t select generate_series(1, 500)").await;
    let full = db.rows(&format!("backup database postgres to {backup_dir}")).await;
    let full: Vec<&str> = full.split('|').collect();
    assert_eq!((full.len(), full[1]), (5, "full"));
    assert!(full[3].parse::<i64>().unwrap() > 500);

    db.run("insert into t select generate_series(501, 510)").await;
    let incremental = format!("backup database postgres to {backup_dir} with (incremental)");
    let row = db.client.query_one(&incremental, &[]).await.unwrap();
    let names: Vec<&str> = row.columns().iter().map(|column| column.name()).collect();
    assert_eq!(names, ["backup", "kind", "taken_at", "entries", "bytes"]);
    assert_eq!(row.get::<_, &str>("kind"), "incremental");
    assert!(row.get::<_, i64>("entries") < 100);

    db.client.execute(&format!("restore table t as newest from {backup_dir}"), &[]).await.unwrap();
    db.run(&format!("restore table t as oldest from {backup_dir} with (backup = '{}')", full[0])).await;
    assert_eq!(
        db.rows("select (select count(*) from oldest), (select count(*) from newest)").await,
        "500|510"
    );
    assert_eq!(db.rows("select count(*) from pg_stat_progress_backup").await, "0");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_statements_are_rejected() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run("create table t (a int); create view v as table t; create database other").await;
    db.run(&format!("backup database postgres to {backup_dir}")).await;
    for (statement, error) in [
        ("backup to $", "42601"),
        ("backup cluster to $ with ()", "42601"),
        ("backup cluster to $ with (at = 'now')", "42601 option \"at\" not recognized"),
        ("backup cluster to $ with (incremental, incremental off)", "42601 conflicting"),
        ("backup cluster to $ with (incremental = 'perhaps')", "42601 incremental requires a Boolean"),
        ("backup cluster to $ with (passphrase_file)", "42601 passphrase_file requires a parameter"),
        ("backup database nowhere to $", "3D000"),
        ("restore table a.b.c.d from $", "42601 improper qualified name"),
        ("restore table t as a.b.c from $", "42601 improper qualified name"),
        ("restore table t as u from $ with (at = 'teatime')", "22007"),
        ("restore table nothing from $", "42P01 relation \"nothing\" does not exist in the backup"),
        ("restore table v as w from $", "42809"),
        ("restore table t from $", "42P07"),
        ("restore table t as nowhere.t from $", "3F000"),
        ("restore table t as pg_catalog.t from $", "42501"),
        ("restore table t as pg_temp.t from $", "42501"),
        ("restore database postgres from $", "42P04"),
        ("restore database other as more from $", "22023"),
        ("restore table t as u from $ with (at = '2001-01-01')", "22023"),
        ("restore table t as u from $ with (backup = 'none')", "22023"),
        ("backup cluster to 'not/absolute'", "22023"),
        ("begin; backup cluster to $", "25001"),
        ("begin; restore database postgres as copy from $", "25001"),
        ("begin; create backup schedule s to $", "25001"),
        ("begin read only; restore table t as u from $", "25006"),
        ("do 'begin execute ''backup cluster to ''''/nowhere''''''; end'", "25001"),
    ] {
        db.rejects(&statement.replace('$', &backup_dir.to_string()), error).await;
        db.run("rollback").await;
    }
    db.run("create role ann createdb; grant all on schema public to ann; set role ann").await;
    for statement in [
        "backup cluster to $",
        "backup database postgres to $",
        "restore table t as u from $",
        "restore database postgres as copy from $",
        "create backup schedule s to $",
        "drop backup schedule if exists s",
    ] {
        db.rejects(&statement.replace('$', &backup_dir.to_string()), "42501 must be superuser").await;
    }
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_names_its_backup_and_warns_when_that_is_not_the_newest() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    let back_up = async || {
        db.rows(&format!("backup cluster to {backup_dir}")).await.split('|').next().unwrap().to_owned()
    };
    db.run("create extension pgcrypto; create table t as select gen_random_bytes(1000)").await;
    let older = back_up().await;
    // The second part of the backup is one that only the rows need.
    db.run("insert into t select gen_random_bytes(1000) from generate_series(1, 9000)").await;
    let newest = back_up().await;
    std::fs::write(backup_dir.0.path().join(format!("backups/{newest}/rows-000001")), "damaged").unwrap();
    for what in ["table t as back", "database postgres as back"] {
        db.rejects(&format!("restore {what} from {backup_dir} with (backup = '{newest}')"), "XX001").await;
        let warnings = db.run(&format!("restore {what} from {backup_dir}")).await;
        assert!(warnings[0].starts_with(&format!("backup {newest} is skipped")), "{warnings:?}");
        assert!(warnings[1].starts_with("commits after") && db.notices.lock()[2].contains(&older));
    }
    assert_eq!(db.rows("select count(*) from back").await, "1");

    let data = tempfile::tempdir().unwrap();
    let (from, data_dir) = (backup_dir.0.path().display().to_string(), data.path().to_owned());
    let restore = server::cli::Restore {
        nodes: None,
        from,
        to: None,
        backup: None,
        passphrase_file: None,
        data_dir,
        keys: Default::default(),
    };
    server::backups::restore::run(restore).await.unwrap();
    let restored = Site { server: start(options(data.path())).await, _dir: data };
    assert_eq!(restored.session("postgres").await.rows("select count(*) from t").await, "1");
    restored.stop().await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overloaded_functions_and_a_bulk_load_fit_in_one_transaction() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    let rows = "select n, lpad('', 1000) from generate_series(1, 6000) n";
    db.run(&format!("create extension pgcrypto; create table t as {rows}")).await;
    db.run(&format!("backup database postgres to {backup_dir}")).await;
    db.run(&format!("restore database postgres as back from {backup_dir}")).await;
    db.run("create database copy template back").await;
    assert_eq!(site.session("copy").await.rows("select count(gen_salt('bf', 4)) from t").await, "6000");
    site.stop().await;
}
