//! A blocked log does not block the server.

use crate::process::harness::{Server, TIMEOUT, binary, value};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Command;

/// A server whose standard error is that file, and which has logged more than its queue holds.
async fn flooded(dir: &Path, log: &Path) -> Server {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" \"$@\" 2<>\"$LOG\""]).arg(binary()).env("LOG", log);
    let server = Server::start_by(command, &dir.join("data"), &["--insecure", "--set", "log_statement=all"]);
    let (client, long) = (server.client().await, format!("SELECT 1 -- {}", "x".repeat(8000)));
    for _ in 0..700 {
        assert_eq!(value(&client, &long).await, "1");
    }
    value(&client, "CREATE ROLE late").await;
    while server.page("/metrics").contains("phantomdb_stderr_dropped_lines_total 0\n") {
        tokio::task::yield_now().await;
    }
    server
}

fn pipe(dir: &Path) -> std::path::PathBuf {
    let pipe = dir.join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    pipe
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_serves_and_stops_with_a_log_that_is_full_or_unread() {
    for is_full in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let log = if is_full { "/dev/full".into() } else { pipe(dir.path()) };
        tokio::time::timeout(TIMEOUT, flooded(dir.path(), &log)).await.unwrap().stop();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_reader_gets_the_audit_and_the_count_of_dropped_lines() {
    let dir = tempfile::tempdir().unwrap();
    let pipe = pipe(dir.path());
    let server = tokio::time::timeout(TIMEOUT, flooded(dir.path(), &pipe)).await.unwrap();
    let lines = BufReader::new(std::fs::File::open(&pipe).unwrap()).lines();
    let reader = std::thread::spawn(|| lines.map(Result::unwrap).collect::<Vec<_>>());
    server.stop();
    let lines = reader.join().unwrap();
    assert!(lines.iter().any(|line| line.contains(" audit: ") && line.contains("CREATE ROLE late")));
    let report = lines.iter().rfind(|line| line.contains("lines of the log were dropped")).unwrap();
    let dropped: usize = report.rsplit_once("total=").unwrap().1.parse().unwrap();
    let statements = lines.iter().filter(|line| line.contains(" statement: ")).count();
    // The few lines of the shutdown are dropped too if they come before the reader has made room.
    assert!((701..=705).contains(&(statements + dropped)), "{statements} written, {dropped} dropped");
}
