//! More clients than the connection and file limits allow.

use super::harness::{Server, TIMEOUT, code, connect, value};
use std::process::Command;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// The usual limit of open files.
const FILES: usize = 1024;

/// A server that may open `FILES` files, whatever it requests.
fn limited(dir: &std::path::Path, options: &[&str]) -> Server {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit -n {FILES} && exec \"$@\""), "sh"]).arg(super::harness::binary());
    Server::start_by(shell, dir, options)
}

#[tokio::test(flavor = "multi_thread")]
async fn who_never_logs_in_keeps_nobody_out() {
    server::machine::raise_file_limit().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut server = limited(dir.path(), &["--insecure"]);
    let mut silent = vec![];
    for _ in 0..2 * FILES {
        // A server that is gone rejects the connection; one that has no room left accepts nobody.
        let Ok(Ok(socket)) = timeout(TIMEOUT, TcpStream::connect(server.sql)).await else { break };
        silent.push(socket);
    }
    assert_eq!(server.has_ended(), None);
    assert_eq!(silent.len(), 2 * FILES);
    assert!(server.page("/health").starts_with("HTTP/1.1 200 OK"));
    let admin = server.client().await;
    // Its files can still be written.
    admin.batch_execute("create table t as select generate_series(1, 1000) a").await.unwrap();
    assert_eq!(value(&admin, "select count(*) from t").await, "1000");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_places_are_for_superusers() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--insecure", "--max-connections", "5"]);
    let admin = server.client().await;
    assert_eq!(value(&admin, "show max_connections").await, "5");
    assert_eq!(value(&admin, "show superuser_reserved_connections").await, "3");
    admin.batch_execute("create role app login").await.unwrap();
    let mut app = server.login();
    app.user("app");
    let first = connect(&app).await.unwrap();
    let rejected = |error: tokio_postgres::Error| {
        (code(&error), error.as_db_error().map(|error| error.message().to_owned()).unwrap_or_default())
    };
    let reserved = "remaining connection slots are reserved for non-replication superuser connections";
    assert_eq!(rejected(connect(&app).await.unwrap_err()), ("53300".into(), reserved.into()));
    let mut admins = vec![];
    for _ in 0..3 {
        admins.push(server.client().await);
    }
    let full = "sorry, too many clients already";
    assert_eq!(rejected(connect(&server.login()).await.unwrap_err()), ("53300".into(), full.into()));
    drop((first, admins));
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn max_connections_is_what_there_is_room_for() {
    let dir = tempfile::tempdir().unwrap();
    let server = limited(dir.path(), &["--insecure"]);
    let admin = server.client().await;
    let max: usize = value(&admin, "show max_connections").await.parse().unwrap();
    // The log, the row engine and those who are logging in need files too.
    assert!((FILES / 2..FILES * 3 / 4).contains(&max), "{max}");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_has_its_time() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--insecure", "--authentication-timeout", "1s"]);
    let mut silent = TcpStream::connect(server.sql).await.unwrap();
    let ended = timeout(TIMEOUT, silent.read_u8()).await.expect("it ends");
    assert!(ended.is_err(), "without a word");
    let client = server.client().await;
    sleep(Duration::from_millis(1500)).await;
    assert_eq!(value(&client, "show authentication_timeout").await, "1s");
    server.stop();
}
