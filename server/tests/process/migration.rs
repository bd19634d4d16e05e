//! A migration of partitioned tables that is killed continues at the next start.

use super::harness::{Server, binary, start_words};
use crate::older::partitions::{is_migrated, unpacked};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Kills a start a while after it has begun with its first table; the log's line about that, `None`: it had none.
fn killed_start(data: &Path, after: Duration) -> Option<String> {
    let mut command = Command::new(binary());
    command.args(start_words(&[])).arg("--insecure").arg("--data-dir").arg(data);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    // The tables that wait for a prepared transaction come last.
    let line = log.find(|line| line.contains("are being moved") || line.contains("is closed until"));
    std::thread::sleep(after);
    child.kill().unwrap();
    child.wait().unwrap();
    Some(line.expect("the server starts")).filter(|line| line.contains("are being moved"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeatedly_killed_migration_loses_and_duplicates_nothing() {
    let dir = unpacked();
    let data = dir.path().join("data");
    let (mut begun, mut after) = (vec![], Duration::ZERO);
    while let Some(line) = killed_start(&data, after) {
        begun.push(line);
        after = after * 3 / 2 + Duration::from_millis(2);
        assert!(after < Duration::from_secs(120), "{begun:#?}");
    }
    // A start begins with that table only if a kill has come before it was done.
    assert!(begun.iter().any(|line| line.contains("postgres.public.wide")), "{begun:#?}");
    let server = Server::start(&data, &["--insecure"]);
    is_migrated(&server.client().await).await;
    server.stop();
}
