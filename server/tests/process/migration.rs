//! A migration that is killed continues at the next start. One that meets a full disk continues when there is room.

use super::harness::{Server, binary, start_words};
#[cfg(target_os = "linux")]
use super::harness::{code, comes, value};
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

/// Opens `dir/data` on a disk that is full, first without and then with room for the reserve. Runs `meanwhile`, and makes room.
/// Returns when the running server has done all steps in the database `postgres` that have met the full disk.
#[cfg(target_os = "linux")]
async fn migrated_after_a_full_disk(dir: &Path, meanwhile: impl AsyncFnOnce(&Client)) -> Server {
    let dir = dir.canonicalize().unwrap();
    let (data, shim) = (dir.join("data"), dir.join("shim.so"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/disk/shim.c");
    let mut compiler = Command::new("cc");
    assert!(compiler.args(["-shared", "-fPIC", "-w", source, "-o"]).arg(&shim).status().unwrap().success());
    let command = || {
        let mut command = Command::new(binary());
        command.env("LD_PRELOAD", &shim).env("DISK_DIR", &data);
        command
    };

    let [full, low] = ["full", "low"].map(|fault| data.with_extension(fault));
    std::fs::write(&full, "").unwrap();
    let refused =
        command().args(start_words(&[])).args(["--insecure", "--data-dir"]).arg(&data).output().unwrap();
    let complaint = String::from_utf8_lossy(&refused.stderr).to_lowercase();
    assert!(!refused.status.success() && complaint.contains("no space left on device"), "{complaint}");

    std::fs::rename(&full, &low).unwrap();
    let server = Server::start_by(command(), &data, &["--insecure"]);
    let steps = |event: &str, reason: &str| {
        let log = server.log();
        let lines = log.lines().filter(|line| line.contains(event) && line.contains(reason));
        let steps =
            lines.filter_map(|line| line.split_once("database=\"postgres\" step=\"")?.1.split_once('"'));
        Vec::from_iter(steps.map(|(step, _)| step.to_owned()))
    };
    let waiting = || steps("a step of the migration waits", "No space left");
    comes("a step that waits", async || waiting().pop()).await;
    meanwhile(&server.client().await).await;

    std::fs::remove_file(&low).unwrap();
    let is_done = async || {
        let done =
            [steps("a step of the migration is done", ""), steps("a step of the migration has failed", "")]
                .concat();
        let is_idle = steps("a step of the migration begins", "").iter().all(|step| done.contains(step));
        is_idle.then_some(())
    };
    comes("the end of the steps", is_done).await;
    let client = server.client().await;
    comes("a write", async || client.batch_execute("create table room (); drop table room").await.ok()).await;
    server
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn rows_move_to_their_partitions_when_a_full_disk_has_room_again() {
    let dir = partitions::unpacked();
    let server = migrated_after_a_full_disk(dir.path(), async |client| {
        assert_eq!(code(&client.batch_execute("table reading_24").await.unwrap_err()), "55000");
    })
    .await;
    partitions::is_migrated(&server.client().await).await;
    server.stop();
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn a_stale_index_is_not_read_on_a_full_disk_and_is_rebuilt_when_there_is_room() {
    let dir = tempfile::tempdir().unwrap();
    unpack("stale_indexes/fixture", dir.path());
    let server = migrated_after_a_full_disk(dir.path(), async |client| {
        let by_letters = r"set enable_seqscan = off; select id from town where regexp_replace(name, '\W', '', 'g') = 'Umeå'";
        assert_eq!(value(client, by_letters).await, "1");
    })
    .await;
    stale_indexes::assert_migrated(&server.client().await).await;
    server.stop();
}
