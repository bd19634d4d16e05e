//! A server process and an async client for `#[test]` functions. Every failure is a panic that prints the server's log.
//!
//! The server chooses its own ports and stays in the test's process group, so a test runner that ends the test ends it too.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tempfile::{NamedTempFile, TempDir};
use tokio_postgres::{Client, Config, NoTls};

/// Far above what anything here takes: a server that does not respond fails the test instead of holding it up.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Server {
    child: Child,
    log: NamedTempFile,
    pub sql: SocketAddr,
    pub http: SocketAddr,
    /// The status block that the server printed at startup.
    pub status_block: String,
}

impl Server {
    /// In a new directory, open to everybody on this machine.
    pub fn insecure() -> (Server, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        (Server::start(dir.path(), &["--insecure"]), dir)
    }

    pub fn start(dir: &Path, options: &[&str]) -> Server {
        Server::start_by(Command::new(binary()), dir, options)
    }

    /// Appends the server's arguments to `command` and runs it.
    pub fn start_by(mut command: Command, dir: &Path, options: &[&str]) -> Server {
        command.args(start_words(options));
        let log = NamedTempFile::new().unwrap();
        command.arg("--data-dir").arg(dir).args(options).stdout(Stdio::piped()).stderr(log.reopen().unwrap());
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut status_block = String::new();
        let mut address = |name: &str| loop {
            let line = lines.next().expect("the server starts").unwrap();
            status_block += &format!("{line}\n");
            if let Some(rest) = line.trim().strip_prefix(name) {
                break rest.trim().trim_start_matches("http://").parse().unwrap();
            }
        };
        let (sql, http) = (address("SQL "), address("HTTP "));
        // The block's last lines come with the same write.
        while !status_block.contains(if options.contains(&"--rpc-addr") { "  node " } else { "  connect " }) {
            status_block += &format!("{}\n", lines.next().unwrap().unwrap());
        }
        Server { child, log, sql, http, status_block }
    }

    /// What it has logged.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: i32) {
        // SAFETY: a child that has not been waited for.
        assert_eq!(unsafe { libc::kill(self.child.id() as i32, signal) }, 0);
    }

    /// Waits for the process to exit by itself.
    pub fn ends(&mut self) -> ExitStatus {
        self.child.wait().unwrap()
    }

    pub fn has_ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().unwrap()
    }

    /// Ends it as SIGTERM does.
    pub fn stop(mut self) {
        self.signal(libc::SIGTERM);
        assert!(self.child.wait().unwrap().success());
    }

    /// Ends it at once.
    pub fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    pub fn login(&self) -> Config {
        let mut config = Config::new();
        config.host(self.sql.ip().to_string()).port(self.sql.port()).user("postgres").dbname("postgres");
        config
    }

    pub async fn client(&self) -> Client {
        tokio::time::timeout(TIMEOUT, connect(&self.login())).await.expect("a login gets a response").unwrap()
    }

    /// An HTTP response, with its headers.
    pub fn page(&self, path: &str) -> String {
        crate::http::get(self.http, path, TIMEOUT).expect("the server responds")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("the server's log:\n{}", self.log());
        }
    }
}

/// What comes before the `options` of a start: ports that the system chooses, unless they name one.
pub fn start_words(options: &[&str]) -> Vec<&'static str> {
    let usual = [["--sql-addr", "127.0.0.1:0"], ["--http-addr", "127.0.0.1:0"], ["--memory", "256MiB"]];
    ["start"]
        .into_iter()
        .chain(usual.into_iter().filter(|[flag, _]| !options.contains(flag)).flatten())
        .collect()
}

/// The server's program.
pub fn binary() -> std::ffi::OsString {
    let variables = ["PHANTOM_BIN", "CARGO_BIN_EXE_phantomdb", "NEXTEST_BIN_EXE_phantomdb"];
    variables.into_iter().find_map(std::env::var_os).expect("run the test through Cargo, or set PHANTOM_BIN")
}

pub async fn connect(login: &Config) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = login.connect(NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// The SQLSTATE of an error, or what else it is.
pub fn code(error: &tokio_postgres::Error) -> String {
    error.code().map_or_else(|| error.to_string(), |code| code.code().to_owned())
}

/// The only value of a query.
pub async fn value(client: &Client, query: &str) -> String {
    let result = tokio::time::timeout(TIMEOUT, client.simple_query(query)).await.expect("a response");
    let rows = result.unwrap();
    let row = rows.iter().find_map(|message| match message {
        tokio_postgres::SimpleQueryMessage::Row(row) => Some(row.get(0).unwrap_or_default().to_owned()),
        _ => None,
    });
    row.unwrap_or_default()
}

/// Polls until there is a result.
pub async fn comes<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(began.elapsed() < TIMEOUT, "{what} does not come");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Runs the program to its end: what it prints, or its one line of error.
pub fn run(words: &[&str]) -> Result<String, String> {
    let output = Command::new(binary()).args(words).output().unwrap();
    let last = String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().to_owned();
    if output.status.success() { Ok(String::from_utf8(output.stdout).unwrap()) } else { Err(last) }
}
