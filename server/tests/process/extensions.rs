//! Extensions from control files (`docs/using/extensions.md`). Their files are in `extensions/`.

use super::harness::Server;
use std::path::Path;
use std::process::Command;

fn with_files(data: &Path) -> Server {
    let files = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/process/extensions");
    Server::start(data, &["--insecure", "--extension-dir", files])
}

/// Returns what one of PostgreSQL's clients prints.
fn run(server: &Server, program: &str, args: &[&str]) -> String {
    let to = ["-h", "127.0.0.1", "-U", "postgres", "-p", &server.sql.port().to_string()];
    let output = Command::new(program).args(to).args(args).env("LC_ALL", "C").output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn psql(server: &Server, database: &str, query: &str) -> String {
    run(server, "psql", &["-XAtq", "-v", "VERBOSITY=terse", "-d", database, "-c", query])
}

/// Each line of the transcript that starts with `>` runs in a session of its own. The responses are PostgreSQL 15's.
#[test]
fn extensions_are_installed_updated_and_dropped_as_in_postgres() {
    let dir = tempfile::tempdir().unwrap();
    let server = with_files(dir.path());
    for step in include_str!("extensions/transcript.txt").split("> ").skip(1) {
        let (query, expected) = step.split_once('\n').unwrap();
        assert_eq!(psql(&server, "postgres", query), expected, "{query}");
    }
    assert!(
        psql(&server, "postgres", r#"CREATE EXTENSION "../extensions/tools""#).contains("is not available")
    );
}

#[test]
fn dumps_and_backups_keep_an_extension_with_its_rows_and_privileges() {
    const STATE: &str = "SELECT bank.total(), nextval('bank.account_id_seq'), has_table_privilege('pg_monitor', 'bank.account', 'SELECT')";
    let dir = tempfile::tempdir().unwrap();
    let [dump, backup] = ["dump", "backup"].map(|name| dir.path().join(name).display().to_string());
    let server = with_files(&dir.path().join("data"));
    let setup = "SET client_min_messages = error; CREATE EXTENSION ledger CASCADE;
        INSERT INTO bank.account (name) VALUES ('rent'); REVOKE SELECT ON bank.account FROM pg_monitor";
    assert_eq!(psql(&server, "postgres", setup), "");

    assert_eq!(run(&server, "pg_dump", &["-f", &dump, "postgres"]), "");
    assert_eq!(psql(&server, "postgres", "CREATE DATABASE dumped"), "");
    assert_eq!(run(&server, "psql", &["-Xq", "-o", "/dev/null", "-d", "dumped", "-f", &dump]), "");
    assert_eq!(psql(&server, "dumped", STATE), "2|3|f\n");

    // A server without the files restores the backup, and still knows the members.
    psql(&server, "postgres", &format!("BACKUP DATABASE postgres TO '{backup}'"));
    let (other, _data) = Server::insecure();
    let restored =
        psql(&other, "postgres", &format!("RESTORE DATABASE postgres AS restored FROM '{backup}'"));
    assert_eq!(psql(&other, "restored", "SELECT bank.total()"), "2\n", "{restored}");
    assert!(psql(&other, "restored", "DROP VIEW bank.doubled").contains("extension ledger requires it"));
    assert_eq!(psql(&other, "restored", "DROP EXTENSION ledger, tools, citext; DROP SCHEMA bank"), "");
}
