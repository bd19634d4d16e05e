//! What packages and deployments rely on: a given first password, service manager notifications, completions and man pages.

use super::harness::{Server, TIMEOUT, binary, code, connect, value};
use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

async fn lets_in(server: &Server, password: &str) -> bool {
    match connect(server.login().password(password)).await {
        Ok(client) => value(&client, "select 1").await == "1",
        Err(error) => {
            assert_eq!(code(&error), "28P01");
            false
        }
    }
}

/// Runs the program to its end: what it prints, or its error.
fn run(dir: &Path, words: &[&str]) -> Result<String, String> {
    let output = Command::new(binary()).args(words).current_dir(dir).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_password_comes_from_a_file_and_is_shown_nowhere() {
    const PASSWORD: &str = " it's \\ größer ";
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("password"), dir.path().join("data"));
    let options = ["--password-file", file.to_str().unwrap(), "--log", "debug"];
    fs::write(&file, format!("{PASSWORD}\r\n")).unwrap();
    let server = Server::start(&data, &options);
    assert!(lets_in(&server, PASSWORD).await);
    assert!(!lets_in(&server, PASSWORD.trim()).await);
    assert!(server.status_block.contains("postgresql://postgres@"), "{}", server.status_block);
    assert!(!server.log().contains("it'"));
    assert!(!data.join("postgres-password").exists());
    server.stop();

    fs::write(&file, "second").unwrap();
    let server = Server::start(&data, &options);
    assert!(lets_in(&server, PASSWORD).await, "only the first one counts");
    assert!(server.log().contains("the given password is not used"));
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_from_a_variable_takes_the_place_of_one_that_no_longer_holds() {
    let dir = tempfile::tempdir().unwrap();
    let (server, file) = (Server::start(dir.path(), &[]), dir.path().join("postgres-password"));
    let client = connect(server.login().password(fs::read_to_string(&file).unwrap().trim())).await.unwrap();
    value(&client, "ALTER ROLE postgres PASSWORD NULL").await;
    server.stop();
    let mut command = Command::new(binary());
    command.env("PHANTOMDB_PASSWORD", "given");
    let server = Server::start_by(command, dir.path(), &[]);
    assert!(lets_in(&server, "given").await);
    assert!(!file.exists());
    server.stop();
}

#[test]
fn a_password_that_cannot_be_meant_is_a_rejection_to_start() {
    let dir = tempfile::tempdir().unwrap();
    let long = "31337".repeat(1000);
    let files: [(&str, &[u8]); 6] = [
        ("empty", b"\r\n"),
        ("lines", b"31337\n31337\n"),
        ("latin", b"31337\xe4"),
        ("long", long.as_bytes()),
        ("good", b"31337"),
        ("toml", b"password = 31337"),
    ];
    for (name, bytes) in files {
        fs::write(dir.path().join(name), bytes).unwrap();
    }
    for (options, expected) in [
        ("--password-file missing", "cannot read missing"),
        ("--password-file .", "cannot read ."),
        ("--password-file empty", "password-file empty is empty"),
        ("--password=", "password is empty"),
        ("--password-file lines", "is not one line"),
        ("--password-file latin", "is not UTF-8"),
        ("--password-file long", "more than 4096 bytes"),
        ("--password-file good --password 31337", "exclude each other"),
        ("--password-file good --insecure", "asks for no password"),
        ("--config toml", "password needs quotes"),
    ] {
        // A node that took the password would still end, with another error: its directory is a file.
        let line = format!("start --data-dir good --sql-addr 127.0.0.1:0 --http-addr 127.0.0.1:0 {options}");
        let error = run(dir.path(), &line.split(' ').collect::<Vec<_>>()).unwrap_err();
        assert!(error.contains(expected) && !error.contains("31337"), "{options}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_service_manager_hears_of_readiness_and_of_the_end() {
    let dir = tempfile::tempdir().unwrap();
    let manager = UnixDatagram::bind(dir.path().join("notify")).unwrap();
    manager.set_read_timeout(Some(TIMEOUT)).unwrap();
    let heard = || {
        let mut message = [0; 256];
        let length = manager.recv(&mut message).unwrap();
        String::from_utf8_lossy(&message[..length]).into_owned()
    };
    let mut command = Command::new(binary());
    command.env("NOTIFY_SOCKET", dir.path().join("notify"));
    let server = Server::start_by(command, &dir.path().join("data"), &["--insecure"]);
    assert_eq!(heard(), format!("READY=1\nSTATUS=SQL at {}\n", server.sql));
    assert_eq!(value(&server.client().await, "select 1").await, "1");
    server.stop();
    assert_eq!(heard(), "STOPPING=1\n");
}

#[test]
fn completions_and_man_pages_know_the_options() {
    let dir = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish"] {
        assert!(run(dir.path(), &["completions", shell]).unwrap().contains("password-file"), "{shell}");
    }
    run(dir.path(), &["man-pages", "man1"]).unwrap();
    let page = |name| fs::read_to_string(dir.path().join("man1").join(name)).unwrap();
    assert!(page("phantomdb.1").contains("phantomdb\\-start(1)"));
    assert!(page("phantomdb-start.1").contains("PHANTOMDB_PASSWORD_FILE"));
    assert!(page("phantomdb-node-drain.1").contains("join\\-token"));
    assert!(run(dir.path(), &["man-pages", "man1/phantomdb.1"]).unwrap_err().contains("cannot write to"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_and_pg_nodes_show_the_same_build() {
    let (server, dir) = Server::insecure();
    let version = value(&server.client().await, "SELECT version FROM pg_nodes").await;
    let commit = std::env::var("PHANTOMDB_BUILD_COMMIT").unwrap_or_default();
    assert_eq!(version.split_once('+').unwrap_or((&version, "")), (env!("CARGO_PKG_VERSION"), &*commit));
    assert_eq!(run(dir.path(), &["--version"]), Ok(format!("phantomdb {version}\n")));
    assert!(run(dir.path(), &["version"]).unwrap().contains(&version));
    server.stop();
}
