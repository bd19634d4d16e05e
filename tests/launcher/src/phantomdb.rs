//! Starting PhantomDB: `phantomdb start` with everything on loopback.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::http::{Metrics, is_ready};
use crate::wire::Target;
use crate::{LaunchError, Server, free_port, io_error};

/// How a node is to be started.
#[derive(Debug, Clone)]
pub struct Phantomdb {
    /// The binary.
    pub binary: PathBuf,
    /// Its data directory; kept over restarts.
    pub data_dir: PathBuf,
    /// Authentication and TLS.
    pub access: Access,
    /// More arguments for `start`.
    pub arguments: Vec<String>,
    /// More environment.
    pub environment: Vec<(String, String)>,
}

/// Who may connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// `--insecure`: trust, no TLS.
    Trust,
    /// The default of the server: SCRAM over TLS with certificates it makes itself.
    Password,
}

impl Phantomdb {
    /// A node without password, for tests that speak the protocol themselves.
    pub fn new(binary: &Path, data_dir: &Path) -> Phantomdb {
        Phantomdb {
            binary: binary.to_owned(),
            data_dir: data_dir.to_owned(),
            access: Access::Trust,
            arguments: Vec::new(),
            environment: Vec::new(),
        }
    }

    /// Starts the node on free ports; what it prints is appended to `server.out` beside the data directory.
    pub fn start(&self) -> Result<Server, LaunchError> {
        self.start_with_http().map(|(server, _)| server)
    }

    /// As `start`, with the HTTP port too.
    pub fn start_with_http(&self) -> Result<(Server, u16), LaunchError> {
        let (sql, http) = (free_port()?, free_port()?);
        Ok((self.start_at(loopback(sql), loopback(http))?, http))
    }

    /// As `start`, on given addresses.
    pub fn start_at(&self, sql: SocketAddr, http: SocketAddr) -> Result<Server, LaunchError> {
        let mut command = Command::new(&self.binary);
        command.arg("start").arg("--data-dir").arg(&self.data_dir);
        for (flag, address) in [("--sql-addr", sql), ("--http-addr", http)] {
            command.arg(flag).arg(address.to_string());
        }
        if self.access == Access::Trust {
            command.arg("--insecure");
        }
        // Results and speeds are compared with those of `Postgres`, which has this locale. `--locale` takes precedence.
        command.env("PHANTOMDB_LOCALE", "C");
        command.args(&self.arguments).envs(self.environment.iter().map(|(name, value)| (name, value)));
        let (out, err) = self.output()?;
        command.stdin(Stdio::null()).stdout(out).stderr(err);
        let target = Target { host: sql.ip().to_string(), ..Target::local(sql.port()) };
        Server::spawn("phantomdb", command, target)
    }

    fn output(&self) -> Result<(File, File), LaunchError> {
        let path = self.data_dir.with_extension("out");
        let open = || File::options().create(true).append(true).open(&path);
        let first = open().map_err(io_error(format!("opening {}", path.display())))?;
        let second = open().map_err(io_error(format!("opening {}", path.display())))?;
        Ok((first, second))
    }

    /// The password that the first start wrote into the data directory.
    pub fn password(&self) -> Result<String, LaunchError> {
        let path = self.data_dir.join("postgres-password");
        let text = fs::read_to_string(&path).map_err(io_error(format!("reading {}", path.display())))?;
        Ok(text.trim().to_owned())
    }

    /// The certificate of the SQL port, which clients are to trust.
    pub fn certificate(&self) -> PathBuf {
        self.data_dir.join("certs/server.crt")
    }
}

/// Waits until `/ready` returns 200.
pub fn wait_http_ready(port: u16, limit: Duration) -> Result<Duration, LaunchError> {
    let began = Instant::now();
    loop {
        if is_ready(loopback(port)) {
            return Ok(began.elapsed());
        }
        if began.elapsed() > limit {
            return Err(LaunchError::NotReady("phantomdb", limit));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// How many of a node's commits changed several ranges: a line for the reports of benchmarks.
pub fn range_spanning_commits(http: u16) -> Result<String, LaunchError> {
    let metrics = Metrics::read(loopback(http))?;
    let all = metrics.count("phantomdb_txn_commits_total")?;
    let several = metrics.count("phantomdb_txn_range_spanning_commits_total")?;
    let percent = 100.0 * several as f64 / all.max(1) as f64;
    Ok(format!("phantomdb: {several} of {all} commits changed several ranges ({percent:.1} %)"))
}
