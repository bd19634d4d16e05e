//! SIGHUP and `pg_reload_conf()` reload the configuration.

use super::harness::{Server, TIMEOUT, value};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Waits until new sessions show this authentication_timeout.
async fn shows(server: &Server, timeout_shown: &str) {
    let changed = async {
        while value(&server.client().await, "show authentication_timeout").await != timeout_shown {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, changed).await.unwrap_or_else(|_| panic!("it never was {timeout_shown}"));
}

/// When the configuration was read last.
async fn read_at(server: &Server) -> String {
    value(&server.client().await, "select pg_conf_load_time()").await
}

fn config(file: &Path, text: &str) {
    fs::write(file, text).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_file_takes_effect_and_a_broken_one_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("phantomdb.toml");
    config(&file, "authentication-timeout = '20s'");
    let options = ["--insecure", "--config", file.to_str().unwrap()];
    let mut server = Server::start(&dir.path().join("data"), &options);
    shows(&server, "20s").await;
    let first = read_at(&server).await;
    let slots = value(&server.client().await, "show max_connections").await;

    config(&file, "authentication-timeout = '30s'\nmax-connections = 7");
    server.signal(libc::SIGHUP);
    shows(&server, "30s").await;
    assert_ne!(read_at(&server).await, first);
    assert_eq!(value(&server.client().await, "show max_connections").await, slots, "needs a new start");

    config(&file, "authentication-timeout = '40s'\nno-such-key = 1");
    server.signal(libc::SIGHUP);
    let is_logged = async {
        while !server.log().contains("unknown key \"no-such-key\"") {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, is_logged).await.expect("the log names the fault");
    shows(&server, "30s").await;
    config(&file, "authentication-timeout = '50s'");
    assert_eq!(value(&server.client().await, "select pg_reload_conf()").await, "t");
    shows(&server, "50s").await;
    assert_eq!(server.has_ended(), None);
    server.stop();
}
