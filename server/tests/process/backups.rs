//! `phantomdb backup` and `phantomdb restore`, as an operator types them.

mod overloads;
mod owner;
mod random;

use super::harness::{Server, code, comes, run, value};
use std::fs;
use std::path::Path;
use tempfile::TempDir;
use tokio_postgres::Client;

struct Workspace(TempDir);

impl Workspace {
    fn new() -> Workspace {
        Workspace(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn restore(&self, into: &str, more: &[&str]) -> Result<String, String> {
        run(&[&["restore", "--from", &self.path("backups"), "--data-dir", &self.path(into)], more].concat())
    }

    fn start(&self, name: &str) -> Server {
        Server::start(Path::new(&self.path(name)), &["--insecure"])
    }

    async fn restored(&self, into: &str, more: &[&str], query: &str) -> String {
        self.restore(into, more).unwrap();
        let server = self.start(into);
        value(&server.client().await, query).await
    }
}

/// With its first backup.
pub(super) async fn schedule(client: &Client, location: &str) {
    client.batch_execute(&format!("CREATE BACKUP SCHEDULE s TO '{location}'")).await.unwrap();
    let has_backup = "SELECT last_backup IS NOT NULL FROM pg_backup_schedules";
    comes("a backup", async || (value(client, has_backup).await == "t").then_some(())).await;
}

/// A time behind all commits so far and before all later ones.
async fn now(client: &Client) -> String {
    client.batch_execute("SELECT pg_sleep(0.02)").await.unwrap();
    value(client, "SELECT clock_timestamp()").await
}

/// Waits until the archive has all commits so far: for two segments, since one may be in progress. The clock cannot tell, for
/// timestamps are ahead of it after a failover.
pub(super) async fn archived(client: &Client) {
    let until = "SELECT archived_until FROM pg_backup_schedules";
    for _ in 0..2 {
        let before = value(client, until).await;
        client
            .batch_execute("CREATE TABLE IF NOT EXISTS ticks (); INSERT INTO ticks DEFAULT VALUES")
            .await
            .unwrap();
        comes("the archive", async || (value(client, until).await != before).then_some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn show_backups_lists_what_can_be_restored() {
    let ((server, _dir), workspace) = (Server::insecure(), Workspace::new());
    let (client, location) = (server.client().await, workspace.path("backups"));
    let show = format!("SHOW BACKUPS IN '{location}'");
    let failure = async || client.batch_execute(&show).await.unwrap_err().code().unwrap().code().to_owned();
    assert_eq!(failure().await, "22023");
    let single = value(&client, &format!("BACKUP DATABASE postgres TO '{location}'")).await;
    schedule(&client, &location).await;
    archived(&client).await;

    let rows = client.query(&show, &[]).await.unwrap();
    let time = |row: usize, column: &str| rows[row].get::<_, Option<std::time::SystemTime>>(column);
    let databases: Vec<Option<&str>> = rows.iter().map(|row| row.get("database")).collect();
    assert_eq!(databases, [Some("postgres"), None]);
    assert_eq!(rows[0].get::<_, &str>("backup"), single);
    assert_eq!(time(0, "restorable_until"), None);
    assert!(time(1, "restorable_until") > time(1, "taken_at"));

    client.batch_execute("CREATE ROLE ann; SET ROLE ann").await.unwrap();
    assert_eq!(failure().await, "42501");
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_of_both_stores_come_back() {
    let ((server, _dir), workspace) = (Server::insecure(), Workspace::new());
    let client = server.client().await;
    let tables =
        "CREATE TABLE jobs USING btree AS SELECT generate_series(1, 100) n; CREATE TABLE done (n int)";
    client.batch_execute(tables).await.unwrap();
    schedule(&client, &workspace.path("backups")).await;
    let work =
        "WITH taken AS (DELETE FROM jobs WHERE n <= 10 RETURNING n) INSERT INTO done SELECT n FROM taken";
    client.batch_execute(work).await.unwrap();
    archived(&client).await;
    server.kill();
    let both = "SELECT concat_ws(' ', (SELECT sum(n) FROM jobs), (SELECT sum(n) FROM done), amname)
                FROM pg_class c JOIN pg_am a ON a.oid = relam WHERE relname = 'jobs'";
    assert_eq!(workspace.restored("newest", &[], both).await, "4995 55 btree");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_machine_comes_back_as_of_a_time_or_with_all_that_was_archived() {
    let ((server, _dir), workspace) = (Server::insecure(), Workspace::new());
    let client = server.client().await;
    client
        .batch_execute("CREATE TABLE t (id serial PRIMARY KEY, n int UNIQUE); INSERT INTO t (n) VALUES (1)")
        .await
        .unwrap();
    schedule(&client, &workspace.path("backups")).await;
    client.batch_execute("INSERT INTO t (n) VALUES (20)").await.unwrap();
    let before = now(&client).await;
    client.batch_execute("SELECT pg_sleep(0.02); TRUNCATE t; INSERT INTO t (n) VALUES (300)").await.unwrap();
    archived(&client).await;
    server.kill();

    assert_eq!(workspace.restored("then", &["--to", &before], "SELECT sum(n) FROM t").await, "21");
    let goes_on = "INSERT INTO t (n) VALUES (4000); SELECT sum(n) || ' ' || (SELECT count(*) FROM pg_backup_schedules) FROM t";
    assert_eq!(workspace.restored("newest", &[], goes_on).await, "4300 0");
    for time in ["2020-01-01 00:00:00", "2999-01-01 00:00:00"] {
        let rejected = workspace.restore("never", &["--to", time]).unwrap_err();
        assert!(
            rejected.contains(&format!("lead to {time}")) && rejected.contains("; there is 2"),
            "{rejected}"
        );
    }
    assert!(!Path::new(&workspace.path("never")).exists());
    assert!(workspace.restore("then", &[]).unwrap_err().contains("is not empty"));
    assert!(run(&["backup", "list", &workspace.path("backups")]).unwrap().contains("any second  from "));
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_a_load_writes_before_its_commit_come_back_only_with_it() {
    let ((server, _dir), workspace) = (Server::insecure(), Workspace::new());
    let (client, loader) = (server.client().await, server.client().await);
    client
        .batch_execute("CREATE TABLE t (k int PRIMARY KEY, pad text); INSERT INTO t VALUES (0, '')")
        .await
        .unwrap();
    let load = |first: u32| {
        format!("INSERT INTO t SELECT g, repeat('x', 200) FROM generate_series({first}, {first} + 59999) g")
    };
    // The backup has the first load, and the archive the second.
    loader.batch_execute(&format!("BEGIN; TRUNCATE t; {}", load(1))).await.unwrap();
    schedule(&client, &workspace.path("backups")).await;
    loader.batch_execute(&load(60_001)).await.unwrap();
    archived(&client).await;
    let before = now(&client).await;
    loader.batch_execute("SELECT pg_sleep(0.02); COMMIT").await.unwrap();
    loader.batch_execute(&format!("BEGIN; TRUNCATE t; {}", load(1))).await.unwrap();
    archived(&client).await;
    server.kill();

    assert_eq!(workspace.restored("then", &["--to", &before], "SELECT count(*) FROM t").await, "1");
    assert_eq!(workspace.restored("newest", &[], "SELECT count(*) FROM t").await, "120000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_meets_a_flipped_file_leaves_nothing_that_starts_and_can_be_run_again() {
    let ((server, _dir), workspace) = (Server::insecure(), Workspace::new());
    let client = server.client().await;
    let fill = "CREATE TABLE t AS SELECT n, gen_random_uuid() a, gen_random_uuid() b FROM generate_series(1, 1000) n";
    client.batch_execute(fill).await.unwrap();
    let id = value(&client, &format!("BACKUP CLUSTER TO '{}'", workspace.path("backups"))).await;
    let file = workspace.path(&format!("backups/backups/{id}/rows-000000"));
    let whole = fs::read(&file).unwrap();
    fs::write(&file, [&whole[..100], &[!whole[100]], &whole[101..]].concat()).unwrap();

    let expected = format!("\"{file}\" is damaged");
    assert!(run(&["backup", "verify", &workspace.path("backups")]).unwrap_err().contains(&expected));
    assert!(workspace.restore("data", &[]).unwrap_err().contains(&expected));
    let rejected =
        run(&[&super::harness::start_words(&[])[..], &["--insecure", "--data-dir", &workspace.path("data")]]
            .concat());
    assert!(rejected.unwrap_err().contains("has not ended"));
    fs::write(&file, whole).unwrap();
    assert_eq!(workspace.restored("data", &[], "SELECT count(*) FROM t").await, "1000");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_takes_an_encrypted_backup_over_tls_that_only_its_passphrase_opens() {
    let workspace = Workspace::new();
    let [password, right, other] = ["password", "right", "other"].map(|name| {
        fs::write(workspace.path(name), format!("{name}\n")).unwrap();
        workspace.path(name)
    });
    let server = Server::start(Path::new(&workspace.path("data")), &["--password-file", &password]);
    let (url, certificate) =
        (format!("postgres://postgres:password@{}", server.sql), workspace.path("data/certs/server.crt"));
    let location = workspace.path("backups");
    let create = |file: &str| {
        let words =
            ["--url", &url, "--server-cert", &certificate, "--incremental", "--passphrase-file", file];
        run(&[&["backup", "create", &location], &words[..]].concat())
    };
    assert!(create(&right).unwrap().contains(": full, "));
    assert!(create(&right).unwrap().contains(": incremental, "));
    assert!(create(&other).unwrap_err().contains("the passphrase is not that of"));
    assert!(workspace.restore("copy", &[]).unwrap_err().contains("are encrypted"));
    assert!(
        workspace
            .restore("copy", &["--passphrase-file", &other])
            .unwrap_err()
            .contains("the passphrase is not that of")
    );
    assert_eq!(
        workspace.restored("copy", &["--passphrase-file", &right], "SELECT current_user").await,
        "postgres"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_location_that_rejects_is_an_error_and_leaves_no_schedule() {
    let ((server, dir), workspace) = (Server::insecure(), Workspace::new());
    let client = server.client().await;
    fs::write(workspace.path("file"), "").unwrap();
    let inside = dir.path().join("lsm").display().to_string();
    for (location, state) in
        [(inside, "22023"), (workspace.path("file/below"), "58030"), ("relative".to_owned(), "22023")]
    {
        for statement in ["BACKUP CLUSTER", "CREATE BACKUP SCHEDULE s"] {
            let rejected = client.batch_execute(&format!("{statement} TO '{location}'")).await.unwrap_err();
            assert_eq!(code(&rejected), state, "{rejected:?}");
        }
    }
    assert_eq!(value(&client, "SELECT count(*) FROM pg_backup_schedules").await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_location_has_one_schedule_under_all_its_names_and_gets_its_last_commits() {
    let ((server, _dir), workspace) = (Server::insecure(), Workspace::new());
    let (client, [location, link]) =
        (server.client().await, ["backups", "link"].map(|name| workspace.path(name)));
    schedule(&client, &location).await;
    std::os::unix::fs::symlink(&location, &link).unwrap();
    let rejected =
        client.batch_execute(&format!("CREATE BACKUP SCHEDULE other TO '{link}'")).await.unwrap_err();
    assert_eq!(code(&rejected), "42710");
    for statement in [
        "CREATE TABLE t AS SELECT 1 n",
        &format!("RESTORE TABLE t AS at_once FROM '{location}'"),
        "INSERT INTO t VALUES (20)",
        "DROP BACKUP SCHEDULE s",
        &format!("RESTORE TABLE t AS at_last FROM '{location}'"),
    ] {
        client.batch_execute(statement).await.unwrap();
    }
    assert_eq!(value(&client, "SELECT (TABLE at_once) || ' ' || sum(n) FROM at_last").await, "1 21");
}
