//! Engines that run queries: servers on the wire, and libraries behind `bench/tpch/peer.py`.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use launcher::wire::{Target, Wire, WireError};
use serde::Deserialize;

/// Rows in text format.
pub type Rows = Vec<Vec<Option<String>>>;

/// How a query ended.
pub enum Outcome {
    /// Milliseconds and rows.
    Response(f64, Rows),
    /// It took longer than allowed.
    TimedOut,
    /// It failed.
    Error(String),
}

/// An engine with the data loaded.
pub trait Peer {
    /// What the report calls it.
    fn name(&self) -> &'static str;
    /// Runs one query.
    fn run(&mut self, sql: &str) -> Outcome;
}

/// A server that speaks PostgreSQL's protocol.
pub struct Server {
    name: &'static str,
    target: Target,
    wire: Option<Wire>,
    limit: Duration,
}

impl Server {
    /// `limit` is the time that a query may take.
    pub fn new(name: &'static str, target: &Target, limit: Duration) -> Server {
        Server { name, target: target.clone(), wire: None, limit }
    }

    fn result(&mut self, sql: &str) -> Result<(f64, Rows), WireError> {
        if self.wire.is_none() {
            let mut wire = Wire::connect(&self.target, self.limit + Duration::from_secs(10))?;
            wire.simple(&format!("SET statement_timeout = {}", self.limit.as_millis()))?;
            self.wire = Some(wire);
        }
        let wire = self.wire.as_mut().expect("connected above");
        let began = Instant::now();
        let mut results = wire.simple(sql)?;
        let taken = began.elapsed().as_secs_f64() * 1e3;
        Ok((taken, results.pop().unwrap_or_default().rows))
    }
}

impl Peer for Server {
    fn name(&self) -> &'static str {
        self.name
    }

    fn run(&mut self, sql: &str) -> Outcome {
        match self.result(sql) {
            Ok((taken, rows)) => Outcome::Response(taken, rows),
            Err(error) if error.sqlstate() == Some("57014") => Outcome::TimedOut,
            Err(error) => {
                if error.sqlstate().is_none() {
                    self.wire = None;
                }
                Outcome::Error(error.to_string())
            }
        }
    }
}

/// A library in a Python process.
pub struct Library {
    name: &'static str,
    child: Child,
    requests: ChildStdin,
    results: BufReader<ChildStdout>,
}

#[derive(Deserialize)]
struct Response {
    #[serde(default)]
    ms: f64,
    #[serde(default)]
    rows: Rows,
    error: Option<String>,
}

impl Library {
    /// Starts the process and waits until it has the data, which is named as `peer.py` describes.
    pub fn start(name: &'static str, python: &Path, data: &[&Path]) -> Result<Library, String> {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tpch/peer.py");
        let mut command = Command::new(python);
        command.arg(script).arg(name).args(data).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("{}: {error}", python.display()))?;
        let (Some(requests), Some(results)) = (child.stdin.take(), child.stdout.take()) else {
            return Err("no pipes".into());
        };
        let mut library = Library { name, child, requests, results: BufReader::new(results) };
        library.receive()?;
        Ok(library)
    }

    fn receive(&mut self) -> Result<Response, String> {
        let mut line = String::new();
        match self.results.read_line(&mut line) {
            Ok(0) => Err(format!("{} ended", self.name)),
            Ok(_) => serde_json::from_str(&line).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Peer for Library {
    fn name(&self) -> &'static str {
        self.name
    }

    fn run(&mut self, sql: &str) -> Outcome {
        let request = serde_json::json!({ "sql": sql });
        if let Err(error) = writeln!(self.requests, "{request}") {
            return Outcome::Error(error.to_string());
        }
        match self.receive() {
            Ok(Response { error: Some(error), .. }) => Outcome::Error(error),
            Ok(Response { ms, rows, .. }) => Outcome::Response(ms, rows),
            Err(error) => Outcome::Error(error),
        }
    }
}

impl Drop for Library {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
