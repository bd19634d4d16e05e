//! The audit log: which role ran which DDL, with what outcome.

use super::{all_lines, line_with, of_target, shown, start};
use crate::process::harness::{connect, value};

#[tokio::test(flavor = "multi_thread")]
async fn every_ddl_statement_has_one_line_with_its_outcome() {
    let (server, _dir) = start(&["--insecure"]);
    let client = server.client().await;
    for statement in [
        "CREATE TABLE a (k int); INSERT INTO a SELECT g / 2 FROM generate_series(1, 3000) g",
        "CREATE TABLE a ()",
        "CREATE TABLE b (); SELECT 1 / 0",
        "BEGIN; CREATE ROLE c; SAVEPOINT s; GRANT SELECT /* why */ ON a\n TO c; ROLLBACK TO s; COMMIT",
        "DO $$ BEGIN CREATE TABLE d (); COMMIT; EXECUTE 'DROP TABLE ' || 'd'; ROLLBACK; END $$",
        "DO $$ BEGIN DROP TABLE d; RAISE 'no'; EXCEPTION WHEN OTHERS THEN TRUNCATE d; END $$",
        "CREATE UNIQUE INDEX ON a (k)",
        "CREATE INDEX ON a (k)",
        "BEGIN; DROP TABLE IF EXISTS z; PREPARE TRANSACTION 'p'",
    ] {
        drop(client.batch_execute(statement).await);
    }
    assert_eq!(
        of_target(&all_lines(&server, &client).await, "audit", &["outcome", "sqlstate", "statement"]),
        [
            "committed | - | CREATE TABLE a (k int)",
            "failed | 42P07 | CREATE TABLE a ()",
            "rolled back | - | CREATE TABLE b ()",
            "rolled back | - | GRANT SELECT ON a TO c",
            "committed | - | CREATE ROLE c",
            "committed | - | CREATE TABLE d ()",
            "rolled back | - | DROP TABLE d",
            "rolled back | - | DROP TABLE d",
            "committed | - | TRUNCATE d",
            "failed | 23505 | CREATE UNIQUE INDEX ON a (k)",
            "committed | - | CREATE INDEX ON a (k)",
            "prepared | - | DROP TABLE IF EXISTS z",
        ]
    );
    value(&client, "BEGIN; DROP ROLE c").await;
    drop(client);
    assert_eq!(line_with(&server, "command", "DROP ROLE").await["outcome"], "rolled back");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_names_who_logged_in_and_whose_privileges_were_used() {
    let (server, _dir) = start(&["--insecure"]);
    let made = "CREATE ROLE ann LOGIN; CREATE FUNCTION promote() RETURNS void LANGUAGE sql SECURITY DEFINER
                AS 'ALTER ROLE ann PASSWORD ''x'' SUPERUSER'";
    value(&server.client().await, made).await;
    let ann = connect(server.login().user("ann")).await.unwrap();
    ann.batch_execute("DROP FUNCTION promote").await.unwrap_err();
    value(&ann, "SELECT promote()").await;
    let fields = ["user", "role", "database", "outcome", "sqlstate"];
    let denied = line_with(&server, "statement", "DROP FUNCTION promote").await;
    assert_eq!(shown(&denied, &fields), "ann | ann | postgres | failed | 42501");
    let done = line_with(&server, "statement", "ALTER ROLE ann PASSWORD '***' SUPERUSER").await;
    assert_eq!(shown(&done, &fields), "ann | postgres | postgres | committed | -");
}

#[tokio::test(flavor = "multi_thread")]
async fn alter_system_has_its_line() {
    let (server, _dir) = start(&["--insecure"]);
    let client = server.client().await;
    value(&client, "ALTER SYSTEM SET log_statement = 'ddl'").await;
    client.batch_execute("ALTER SYSTEM RESET nothing_known").await.unwrap_err();
    assert_eq!(
        of_target(&all_lines(&server, &client).await, "audit", &["outcome", "sqlstate", "statement"]),
        [
            "committed | - | ALTER SYSTEM SET log_statement = 'ddl'",
            "failed | 42704 | ALTER SYSTEM RESET nothing_known"
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_restores_have_their_lines() {
    let (server, _dir) = start(&["--insecure"]);
    let (client, backup_dir) = (server.client().await, tempfile::tempdir().unwrap());
    for statement in [
        "CREATE TABLE a ()",
        "BACKUP CLUSTER TO '$'",
        "BACKUP DATABASE b TO '$'",
        "BEGIN; RESTORE TABLE a AS b FROM '$'; ROLLBACK",
        "DROP BACKUP SCHEDULE IF EXISTS s; SELECT 1 / 0",
        "DROP BACKUP SCHEDULE IF EXISTS s",
    ] {
        drop(client.batch_execute(&statement.replace('$', backup_dir.path().to_str().unwrap())).await);
    }
    assert_eq!(
        of_target(&all_lines(&server, &client).await, "audit", &["command", "outcome", "sqlstate"])[1..],
        [
            "BACKUP | committed | -",
            "- | failed | 3D000",
            "RESTORE TABLE | rolled back | -",
            "- | failed | 25001",
            "DROP BACKUP SCHEDULE | committed | -",
        ]
    );
}
