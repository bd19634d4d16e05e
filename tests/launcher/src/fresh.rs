//! Runs a client against a temporary server or cluster, then checks that every node shuts down cleanly.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;

use crate::cluster::{self, Cluster};
use crate::phantomdb::{Access, Phantomdb, wait_http_ready};
use crate::postgres::{self, Postgres};
use crate::wire::Target;
use crate::{LaunchError, Server, last_output};

/// The server or cluster to start.
#[derive(Args)]
pub struct ServerOptions {
    /// PhantomDB's binary.
    #[arg(long)]
    pub binary: Option<PathBuf>,
    /// With a password (SCRAM) and TLS instead of trust.
    #[arg(long)]
    secure: bool,
    /// A cluster of this many nodes.
    #[arg(long, requires = "binary", value_parser = clap::value_parser!(u8).range(2..=9))]
    nodes: Option<u8>,
    /// Sessions and range leaders on all nodes: `--spread=always`, and small ranges.
    #[arg(long, requires = "nodes")]
    spread: bool,
    /// Tables in placed ranges. With more than three nodes, some nodes then read them from others.
    #[arg(long, requires = "nodes", conflicts_with = "secure")]
    placed: bool,
    /// The node whose address the client gets: `leader`, `follower`, or its number from 1.
    #[arg(long, requires = "nodes", default_value = "leader")]
    through: Through,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, requires = "binary", value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where the data directory is made; a cluster's stay there if anything fails.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

#[derive(Clone, Copy)]
enum Through {
    Leader,
    Follower,
    /// By its place, from 0.
    Node(usize),
}

impl FromStr for Through {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Through, Self::Err> {
        match (text, text.parse::<usize>()) {
            ("leader", _) => Ok(Through::Leader),
            ("follower", _) => Ok(Through::Follower),
            (_, Ok(number @ 1..)) => Ok(Through::Node(number - 1)),
            _ => Err("expected leader, follower or a number from 1"),
        }
    }
}

/// What the clients of a started server need to know.
pub struct Ready {
    /// The SQL address and the role.
    pub target: Target,
    /// The role's password, with `--secure`.
    pub password: Option<String>,
    /// The certificate to trust, with `--secure`.
    pub certificate: Option<PathBuf>,
    /// Further environment variables for a client process.
    pub environment: Vec<(&'static str, String)>,
}

/// Starts the servers, calls `client`, and stops them. Returns the exit code of `client`.
pub fn run(options: &ServerOptions, client: impl FnOnce(&Ready) -> Result<u8, String>) -> Result<u8, String> {
    let dir = crate::temp_dir("with", &options.work_dir)?;
    let (Some(binary), Some(nodes)) = (&options.binary, options.nodes) else {
        return beside_server(options, dir.path(), client);
    };
    let code = beside_cluster(options, binary, nodes.into(), dir.path(), client);
    if code != Ok(0) {
        eprintln!("the nodes' data and logs are in {}", dir.keep().display());
    }
    code
}

fn beside_server(
    options: &ServerOptions,
    dir: &Path,
    client: impl FnOnce(&Ready) -> Result<u8, String>,
) -> Result<u8, String> {
    postgres::open_to_others(dir)?;
    let tail = || last_output(&dir.join("data"));
    let (mut server, ready) = match &options.binary {
        Some(binary) => start_phantomdb(options, binary, dir),
        None => start_postgres(options, dir),
    }
    .map_err(|error| format!("{error}\n{}", tail()))?;
    let code = client(&ready)?;
    let stopped = server.stop(Duration::from_secs(60))?;
    if !stopped.success() {
        return Err(format!("the server ended with {stopped}\n{}", tail()));
    }
    Ok(code)
}

fn beside_cluster(
    options: &ServerOptions,
    binary: &Path,
    nodes: usize,
    dir: &Path,
    client: impl FnOnce(&Ready) -> Result<u8, String>,
) -> Result<u8, String> {
    if matches!(options.through, Through::Node(at) if at >= nodes) {
        return Err(format!("--through: there are only {nodes} nodes"));
    }
    let arguments = cluster::arguments(&options.start_args, options.spread);
    let model = Phantomdb { access: access(options), ..cluster::model(binary, dir, &arguments)? };
    let mut cluster = Cluster::on_loopback(&model, nodes)?;
    if options.placed {
        cluster.place_ranges()?;
    }
    let leader = cluster.wait_healthy()?;
    let at = match options.through {
        Through::Leader => leader,
        Through::Follower => cluster.next(leader),
        Through::Node(at) => at,
    };
    let ready = Ready {
        target: if options.spread { cluster.dealt_target(at) } else { cluster.target(at) },
        password: options.secure.then(|| cluster.node(0).password()).transpose()?,
        certificate: options.secure.then(|| cluster.node(at).certificate()),
        environment: vec![("PHANTOMDB_HTTP_PORT", cluster.http(at).port().to_string())],
    };
    let code = client(&ready)?;
    let last = cluster.wait_healthy()?;
    if last != leader {
        eprintln!("the lease went from node {} to node {} meanwhile", leader + 1, last + 1);
    }
    for at in cluster.nodes() {
        let stopped = cluster.terminate(at)?;
        if !stopped.success() {
            let tail = last_output(&cluster.node(at).data_dir);
            return Err(format!("node {} ended with {stopped}\n{tail}", at + 1));
        }
    }
    Ok(code)
}

fn access(options: &ServerOptions) -> Access {
    if options.secure { Access::Password } else { Access::Trust }
}

fn start_phantomdb(
    options: &ServerOptions,
    binary: &Path,
    dir: &Path,
) -> Result<(Server, Ready), LaunchError> {
    let mut node = Phantomdb::new(binary, &dir.join("data"));
    node.access = access(options);
    node.arguments.clone_from(&options.start_args);
    let (mut server, http) = node.start_with_http()?;
    if options.secure {
        wait_http_ready(http, Duration::from_secs(60))?;
    } else {
        server.wait_ready(Duration::from_secs(60))?;
    }
    let ready = Ready {
        target: server.target.clone(),
        password: options.secure.then(|| node.password()).transpose()?,
        certificate: options.secure.then(|| node.certificate()),
        environment: vec![("PHANTOMDB_HTTP_PORT", http.to_string())],
    };
    Ok((server, ready))
}

fn start_postgres(options: &ServerOptions, dir: &Path) -> Result<(Server, Ready), LaunchError> {
    let programs =
        Postgres::find().ok_or_else(|| LaunchError::Failed("PostgreSQL 15 is not installed".into()))?;
    let mut postgres = Postgres::new(&programs, &dir.join("data"));
    let mut certificate = None;
    if options.secure {
        let (cert, key) = self_signed(dir)?;
        postgres.give(&cert)?;
        postgres.give(&key)?;
        postgres.auth = "scram-sha-256".into();
        postgres.password = Some("a password with spaces".into());
        postgres.settings = vec![
            "ssl=on".into(),
            format!("ssl_cert_file={}", cert.display()),
            format!("ssl_key_file={}", key.display()),
        ];
        certificate = Some(cert);
    }
    postgres.init()?;
    let mut server = postgres.start()?;
    if options.secure {
        // The test client knows no SCRAM: a rejected login shows that the server is up.
        std::thread::sleep(Duration::from_secs(3));
    } else {
        server.wait_ready(Duration::from_secs(60))?;
    }
    let target = server.target.clone();
    Ok((server, Ready { target, password: postgres.password, certificate, environment: Vec::new() }))
}

/// A certificate for localhost and 127.0.0.1, made by openssl.
fn self_signed(dir: &Path) -> Result<(PathBuf, PathBuf), LaunchError> {
    let (cert, key) = (dir.join("server.crt"), dir.join("server.key"));
    let output = Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
            "-days",
            "2",
        ])
        .args(["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"])
        .args(["-addext", "basicConstraints=critical,CA:FALSE"])
        .arg("-out")
        .arg(&cert)
        .arg("-keyout")
        .arg(&key)
        .output();
    match output {
        Ok(output) if output.status.success() => Ok((cert, key)),
        Ok(output) => Err(LaunchError::Failed(String::from_utf8_lossy(&output.stderr).into_owned())),
        Err(source) => Err(LaunchError::Io { what: "running openssl".into(), source }),
    }
}
