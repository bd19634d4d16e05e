//! Data directories of earlier builds, stored in `older/` with what those builds returned (`make.sh` shows how). This one opens
//! them whole and returns the same. The same holds for their backups (`make-backup.sh`).

mod a1e1434e;
mod bindings;
mod clusters;
mod indexes;
pub(crate) mod partitions;
pub(crate) mod sagas;
pub(crate) mod stale_indexes;
mod virtual_columns;

use crate::support::{connect, options};
use server::cli::Restore;
use server::start::Server;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio_postgres::{Client, SimpleQueryMessage};

/// A query and its result as `psql -Ate` writes them.
async fn query_rows(client: &Client, query: &str) -> String {
    let mut text = format!("{query}\n");
    match client.simple_query(query).await {
        Ok(messages) => {
            for message in messages {
                let SimpleQueryMessage::Row(row) = message else { continue };
                let values: Vec<&str> = (0..row.len()).map(|at| row.get(at).unwrap_or_default()).collect();
                writeln!(text, "{}", values.join("|")).unwrap();
            }
        }
        Err(error) => {
            let error = error.as_db_error().expect("the server responds");
            writeln!(text, "ERROR:  {}", error.code().code()).unwrap();
        }
    }
    text
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/older")
}

pub(crate) fn unpack(name: &str, into: &Path) {
    let archive = fixtures().join(format!("{name}.tar.gz"));
    let status = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(into).status().unwrap();
    assert!(status.success());
}

/// Restores the whole cluster from the `backups` of an unpacked fixture, and returns the new data directory.
async fn restored(unpacked: &Path, passphrase_file: Option<String>) -> PathBuf {
    let (from, data) = (unpacked.join("backups").display().to_string(), unpacked.join("restored"));
    let (data_dir, keys) = (data.clone(), Default::default());
    let restore = Restore { nodes: None, from, to: None, backup: None, passphrase_file, data_dir, keys };
    server::backups::restore::run(restore).await.unwrap();
    data
}

/// The names of the fixtures with a suffix; at least one.
fn names(ending: &str) -> Vec<String> {
    let files =
        fs::read_dir(fixtures()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let names: Vec<String> = files.filter_map(|name| Some(name.strip_suffix(ending)?.to_owned())).collect();
    assert!(!names.is_empty());
    names
}

/// Runs the queries of a fixture file, one per line.
async fn results_of(queries: &str, client: &Client) -> String {
    let mut results = String::new();
    for query in fs::read_to_string(fixtures().join(queries)).unwrap().lines() {
        results += &query_rows(client, query).await;
    }
    results
}

async fn assert_results(name: &str, client: &Client) {
    let results = results_of("queries.sql", client).await;
    let expected = fs::read_to_string(fixtures().join(format!("{name}.expected"))).unwrap();
    let differs = results.lines().zip(expected.lines()).find(|(now, then)| now != then);
    assert_eq!(differs, None, "{name}: now and then");
    assert_eq!(results.len(), expected.len(), "{name}");
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_of_earlier_builds_are_restored() {
    for name in names(".backups.tar.gz") {
        let dir = tempfile::tempdir().unwrap();
        unpack(&format!("{name}.backups"), dir.path());
        let data = restored(dir.path(), Some(dir.path().join("passphrase").display().to_string())).await;
        let server = Server::start(&options(&data).load().unwrap()).await.unwrap();
        assert_results("d27c04f", &connect(&server).await).await;
        server.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn directories_of_earlier_builds_return_the_same_results() {
    for name in names(".expected") {
        let dir = tempfile::tempdir().unwrap();
        unpack(&name, dir.path());
        let server = Server::start(&options(dir.path()).load().unwrap()).await.unwrap();
        let client = connect(&server).await;
        assert_results(&name, &client).await;
        // Older releases can no longer open the directory.
        assert_eq!(fs::read_to_string(dir.path().join("STORE")).unwrap(), "phantomdb-store 3\n");
        drop(client);
        server.shutdown().await.unwrap();
    }
}

/// Without the check, a body gets into the catalog as it did in version 0.1.
#[tokio::test(flavor = "multi_thread")]
async fn stored_bodies_with_harmless_flaws_go_on_working() {
    let dir = tempfile::tempdir().unwrap();
    let server = crate::support::start(options(dir.path())).await;
    let client = connect(&server).await;
    let flawed = [
        ("() returns void", "begin return null; end", ""),
        ("(out n int)", "begin n := 1; return n; end", "1"),
        ("() returns int", "declare n int := 1; n int := 2; begin return n; end", "2"),
        ("() returns int", "begin raise notice '% %', 1; return 3; end", "3"),
    ];
    for (head, body, result) in flawed {
        let create = format!("create function f{head} language plpgsql as $${body}$$");
        assert!(client.batch_execute(&create).await.is_err(), "{body}");
        client.batch_execute(&format!("set check_function_bodies = off; {create}; reset all")).await.unwrap();
        assert_eq!(query_rows(&client, "select f()").await, format!("select f()\n{result}\n"));
        client.batch_execute("drop function f").await.unwrap();
    }
    drop(client);
    server.shutdown().await.unwrap();
}
