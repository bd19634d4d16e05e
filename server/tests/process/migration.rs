//! A migration that is killed continues at the next start.

use super::harness::{Server, binary, start_words};
use crate::older::{partitions, sagas, stale_indexes, unpack};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio_postgres::Client;

/// Kills a start some time after it has begun a step that `is_wanted`, and returns that step. `None` means that it became ready first.
fn killed_start(data: &Path, after: Duration, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
    let (output, input) = std::io::pipe().unwrap();
    let mut child = Command::new(binary())
        .args(start_words(&[]))
        .args(["--insecure", "--data-dir"])
        .arg(data)
        .stdout(input.try_clone().unwrap())
        .stderr(input)
        .spawn()
        .unwrap();
    let mut log = BufReader::new(output).lines().map(Result::unwrap);
    let found = log.find_map(|line| match line.split_once("a step of the migration begins") {
        Some((_, step)) => is_wanted(step).then(|| Some(step.to_owned())),
        None => line.trim_start().starts_with("connect ").then_some(None),
    });
    std::thread::sleep(after);
    child.kill().unwrap();
    child.wait().unwrap();
    found.expect("the server starts")
}

/// Kills the migration of a fixture once in each of its steps, which include `expected`. The next start must pass `check`.
async fn kill_each_step(fixture: &str, expected: &[&str], check: impl AsyncFnOnce(&Client)) {
    let dir = tempfile::tempdir().unwrap();
    unpack(&format!("{fixture}/fixture"), dir.path());
    let (data, mut killed) = (dir.path().join("data"), Vec::<String>::new());
    while let Some(step) = killed_start(&data, Duration::ZERO, |step| killed.iter().all(|it| it != step)) {
        killed.push(step);
    }
    assert!(expected.iter().all(|name| killed.iter().any(|step| step.contains(name))), "{killed:#?}");
    let server = Server::start(&data, &["--insecure"]);
    check(&server.client().await).await;
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_in_each_step_leaves_no_wrong_index() {
    kill_each_step("stale_indexes", &["rebuild the index"], stale_indexes::assert_migrated).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_in_each_step_leaves_the_sagas_whole() {
    kill_each_step("sagas", &["convert the tables", "need no rebuild"], sagas::assert_upgraded).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_in_each_step_leaves_the_definitions_whole() {
    kill_each_step("bindings", &["bind the names"], async |client| {
        let renamed =
            "alter sequence ticket rename to token; insert into sale default values returning code || word";
        assert_eq!(crate::support::one(client, renamed).await, "A1soft");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_while_rows_move_to_their_partitions_lose_and_duplicate_nothing() {
    let dir = partitions::unpacked();
    let data = dir.path().join("data");
    let (mut begun, mut after) = (vec![], Duration::ZERO);
    // The tables of the database `other` wait for a prepared transaction.
    let moves_rows = |step: &str| step.contains("move the rows") && !step.contains("other");
    while let Some(step) = killed_start(&data, after, moves_rows) {
        begun.push(step);
        after = after * 3 / 2 + Duration::from_millis(2);
        assert!(after < Duration::from_secs(120), "{begun:#?}");
    }
    // A start begins with that table only if a kill has come before it was done.
    assert!(begun.iter().any(|step| step.contains("public.wide")), "{begun:#?}");
    let server = Server::start(&data, &["--insecure"]);
    partitions::is_migrated(&server.client().await).await;
    server.stop();
}
