//! Access rules (`docs/operating/access.md`), as psql sees them.

mod certificates;
mod commands;
mod pause;
mod rules;
mod socket;

use super::harness::{Server, TIMEOUT, binary, start_words};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const PASSWORD: &str = "the first one";

/// The files of a server.
struct Site(TempDir);

impl Site {
    fn with_rules(rules: impl AsRef<[u8]>) -> Site {
        let site = Site(tempfile::tempdir().unwrap());
        site.write("hba", rules);
        site
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), text).unwrap();
    }

    fn start(&self, options: &[&str]) -> Server {
        let own = ["--password", PASSWORD, "--hba-file", &self.path("hba")];
        Server::start(&PathBuf::from(self.path("data")), &[&own[..], options].concat())
    }

    /// Why the server does not start.
    fn rejection(&self, options: &[&str]) -> String {
        let mut command = Command::new("timeout");
        command.arg(TIMEOUT.as_secs().to_string()).arg(binary());
        command.args(start_words(options));
        command.args(["--data-dir", &self.path("other"), "--hba-file", &self.path("hba")]);
        let output = command.args(options).output().unwrap();
        assert!(!output.status.success() && output.stdout.is_empty(), "it has started");
        String::from_utf8(output.stderr).unwrap()
    }
}

/// The response to a query, or the error. `words` are libpq's, over those of `postgres` without TLS and password.
pub(super) fn psql(server: &Server, words: &str, query: &str) -> String {
    let (port, limit) = (server.sql.port(), TIMEOUT.as_secs());
    let to = format!(
        "host=127.0.0.1 port={port} user=postgres dbname=postgres sslmode=disable connect_timeout={limit} {words}"
    );
    let output = Command::new("psql").args(["-XAtqw", "-d", &to, "-c", query]).env("LC_ALL", "C").output();
    let output = output.expect("psql is installed");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    text.rsplit("FATAL:  ").next().unwrap().trim().to_owned()
}

/// The role of a session, or why there is none.
pub(super) fn who(server: &Server, words: &str) -> String {
    psql(server, words, "SELECT current_user")
}

/// Who runs the tests.
pub(super) fn system_user() -> String {
    String::from_utf8(Command::new("id").arg("-un").output().unwrap().stdout).unwrap().trim().to_owned()
}

fn until(what: &str, is_so: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < TIMEOUT, "{what} does not come");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn logs(server: &Server, text: &str) {
    until(text, || server.log().contains(text));
}
