//! Schedules as jobs, and a restore to a second between backups.

use super::{BackupDir, Site};

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_is_a_job_that_superusers_control() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    for (options, error) in [
        ("every = '10 ms'", "22023 \"every\""),
        ("every = '-1 hour'", "22023 \"every\""),
        ("every = '2 hours', full_every = '1 hour'", "22023 \"full_every\""),
        ("keep = '0 days'", "22023 \"keep\" must be greater"),
        ("keep = 7", "22023 \"keep\" needs a unit"),
        ("keep = 'long'", "22007"),
    ] {
        db.rejects(&format!("create backup schedule s to {backup_dir} with ({options})"), error).await;
    }
    db.run(&format!("create backup schedule nightly to {backup_dir}")).await;
    db.rejects(&format!("create backup schedule nightly to {}", BackupDir::new()), "42710").await;
    let terms = "select name, every, full_every, keep, archive, encrypted, paused from pg_backup_schedules";
    assert_eq!(db.rows(terms).await, "nightly|01:00:00|1 day|7 days|t|f|f");
    db.until("select last_backup = last_full_backup from pg_backup_schedules").await;

    let location = "select quote_literal(location) from pg_backup_schedules";
    db.run("create role ann; create role watcher in role pg_monitor; set role ann").await;
    assert_eq!(db.rows(location).await, "'<insufficient privilege>'");
    db.run("set role watcher").await;
    assert_eq!(db.rows(location).await, backup_dir.to_string());
    db.rejects("select pg_cancel_job(jobid) from pg_jobs", "42501").await;
    db.run("reset role").await;

    let state = "select command, state, paused from pg_jobs join pg_backup_schedules using (jobid)";
    assert_eq!(db.rows("select pg_pause_job(jobid) from pg_jobs").await, "t");
    assert_eq!(db.rows("select pg_pause_job(jobid) from pg_jobs").await, "f");
    assert_eq!(db.rows(state).await, "BACKUP SCHEDULE nightly|paused|t");
    assert_eq!(db.rows("select pg_resume_job(jobid) from pg_jobs").await, "t");
    assert_eq!(db.rows(state).await, "BACKUP SCHEDULE nightly|running|f");
    assert_eq!(db.rows("select pg_cancel_job(jobid) from pg_jobs").await, "t");
    assert_eq!(db.rows(state).await, "");
    db.rejects("select pg_cancel_job(1)", "42704").await;
    db.rejects("drop backup schedule nightly", "42704").await;
    let skipped = db.run("drop backup schedule if exists nightly").await;
    assert_eq!(skipped, ["backup schedule \"nightly\" does not exist, skipping"]);
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_comes_back_from_the_archive() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(&format!("create backup schedule s to {backup_dir}")).await;
    db.until("select last_backup is not null from pg_backup_schedules").await;
    db.run("create table t (id serial primary key, a text); insert into t (a) values ('x'), ('y')").await;
    // Timestamps are of milliseconds.
    db.run("select pg_sleep(0.01)").await;
    let then = db.rows("select clock_timestamp()").await;
    db.run("select pg_sleep(0.01)").await;
    db.run("drop table t").await;
    let dropped = db.rows("select clock_timestamp()").await;
    db.until(&format!("select archived_until > '{dropped}' from pg_backup_schedules")).await;
    db.rejects(&format!("restore table t from {backup_dir}"), "42P01").await;
    db.run(&format!("restore table t from {backup_dir} with (at = '{then}')")).await;
    db.run("insert into t (a) values ('z')").await;
    assert_eq!(db.rows("select a from t order by id").await, "x y z");
    db.run("drop backup schedule s").await;
    assert_eq!(db.rows("select count(*) from pg_backup_schedules").await, "0");
    site.stop().await;
}
