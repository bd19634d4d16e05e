//! Statements, their durations and their waits; who decides that.

use super::{all_lines, line_with, of_target, shown, start};
use crate::process::harness::{binary, code, connect, value};
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn log_statement_takes_the_classes_of_postgresql() {
    let classes = [
        ("ddl", "CREATE TEMP TABLE t (k int PRIMARY KEY)"),
        ("mod", "INSERT INTO t VALUES (1)"),
        ("mod", "INSERT INTO t VALUES (2)"),
        ("all", "SELECT k FROM t WHERE k = 1"),
        ("all", "EXPLAIN DELETE FROM t"),
        ("mod", "EXPLAIN ANALYZE DELETE FROM t"),
        ("mod", "WITH w AS (SELECT 3) INSERT INTO t SELECT * FROM w"),
        ("mod", "PREPARE p AS DELETE FROM t"),
        ("mod", "EXECUTE p"),
        ("mod", "SELECT 1; TRUNCATE t"),
        ("all", "DO $$ BEGIN END $$"),
        ("ddl", "GRANT SELECT ON t TO PUBLIC"),
    ];
    let (server, _dir) = start(&["--insecure"]);
    let mut wanted = vec![];
    for (setting, takes) in [("none", ""), ("ddl", "ddl"), ("mod", "ddl mod"), ("all", "ddl mod all")] {
        let client = connect(server.login().options(format!("-c log_statement={setting}"))).await.unwrap();
        for (class, statement) in classes {
            value(&client, statement).await;
            wanted.extend(takes.contains(class).then(|| format!("query | {statement}")));
        }
        client.execute("INSERT INTO t VALUES ($1)", &[&9]).await.unwrap();
        wanted.extend(takes.contains("mod").then(|| "execute | INSERT INTO t VALUES ($1)".to_owned()));
    }
    let lines = all_lines(&server, &server.client().await).await;
    assert_eq!(of_target(&lines, "statement", &["step", "statement"]), wanted);
}

#[tokio::test(flavor = "multi_thread")]
async fn durations_come_with_the_statement_unless_that_is_there() {
    let (server, _dir) = start(&["--insecure"]);
    for options in [
        "-c log_min_duration_statement=1h",
        "-c log_min_duration_statement=0",
        "-c log_duration=on",
        "-c log_min_duration_statement=0 -c log_statement=all",
    ] {
        let client = connect(server.login().options(options)).await.unwrap();
        value(&client, "SELECT 1").await;
        client.execute("SELECT $1::int", &[&7]).await.unwrap();
    }
    let slow = connect(server.login().options("-c log_min_duration_statement=20ms")).await.unwrap();
    value(&slow, "SELECT pg_sleep(0.03)").await;
    let lines = all_lines(&server, &slow).await;
    assert_eq!(
        of_target(&lines, "statement", &["message", "step", "statement"]),
        [
            "duration | query | SELECT 1",
            "duration | parse | SELECT $1::int",
            "duration | bind | SELECT $1::int",
            "duration | execute | SELECT $1::int",
            "duration | query | -",
            "duration | parse | -",
            "duration | bind | -",
            "duration | execute | -",
            "statement | query | SELECT 1",
            "duration | query | -",
            "duration | parse | SELECT $1::int",
            "duration | bind | SELECT $1::int",
            "statement | execute | SELECT $1::int",
            "duration | execute | -",
            "duration | query | SELECT pg_sleep(0.03)",
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_lock_wait_is_logged_while_it_lasts() {
    for (takes, lock) in [
        ("UPDATE t SET v = 1 WHERE k = 1", "a row"),
        ("LOCK TABLE t", "AccessExclusiveLock on relation"),
        ("SELECT pg_advisory_xact_lock(7)", "ExclusiveLock on advisory lock [5,0,7,1]"),
    ] {
        let (server, _dir) =
            start(&["--insecure", "--set", "log_lock_waits=on", "--set", "deadlock_timeout=20ms"]);
        let (holder, waiter) = (server.client().await, server.client().await);
        value(&holder, "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)").await;
        let pids = [
            value(&waiter, "SELECT pg_backend_pid()").await,
            value(&holder, "SELECT pg_backend_pid()").await,
        ];
        let statement = format!("BEGIN; {takes}");
        value(&holder, &statement).await;
        let lets_go = async {
            let line = line_with(&server, "message", "still waiting for a lock").await;
            value(&holder, "COMMIT").await;
            line
        };
        let (_, line) = tokio::join!(value(&waiter, &statement), lets_go);
        let fields = shown(&line, &["session", "blocked_by", "statement", "lock"]);
        assert!(
            fields.starts_with(&format!("{} | [{}] | {statement} | {lock}", pids[0], pids[1])),
            "{fields}"
        );
        assert_eq!(line_with(&server, "message", "lock wait ended").await["session"], line["session"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn defaults_come_from_the_operator_and_users_cannot_change_them() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("phantomdb.toml");
    std::fs::write(&file, "set = ['log_statement = ddl', 'log_duration = on']").unwrap();
    let (server, _dir) =
        start(&["--insecure", "--config", file.to_str().unwrap(), "--set", "log_duration=off"]);
    let client = server.client().await;
    let both = "SELECT current_setting('log_statement') || ' ' || current_setting('log_duration')";
    assert_eq!(value(&client, &format!("SET log_statement = 'all'; RESET ALL; {both}")).await, "ddl off");
    value(&client, "CREATE ROLE ann LOGIN; ALTER ROLE ann SET log_statement = 'mod'").await;
    let ann = connect(server.login().user("ann")).await.unwrap();
    assert_eq!(value(&ann, both).await, "mod off");
    assert_eq!(code(&ann.batch_execute("SET log_statement = 'none'").await.unwrap_err()), "42501");
    assert_eq!(code(&client.batch_execute("SET log_connections = on").await.unwrap_err()), "55P02");

    std::fs::write(&file, "set = ['log_statement = all']").unwrap();
    server.signal(libc::SIGHUP);
    let changed = async { while value(&server.client().await, both).await != "all off" {} };
    tokio::time::timeout(crate::process::harness::TIMEOUT, changed).await.unwrap();

    for (wrong, expected) in [
        ("log_statement", "not of the form name=value"),
        ("log_statment=all", "unrecognized configuration parameter"),
        ("log_statement=some", "invalid value for parameter"),
        ("max_connections=5", "cannot be changed"),
        ("ROLE=ann", "cannot be set for all sessions"),
    ] {
        let output =
            Command::new(binary()).current_dir(dir.path()).args(["start", "--set", wrong]).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
    }
}
