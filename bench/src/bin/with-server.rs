//! `with-server --binary phantomdb -- COMMAND..`: runs a command beside a fresh server, or a cluster, and passes on
//! its exit code.
//!
//! The command finds the server in libpq's environment variables and in `DATABASE_URL`.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::str::FromStr;
use std::time::Duration;

use bench::launch::cluster::{self, Cluster};
use bench::launch::phantomdb::{Access, Phantomdb, wait_http_ready};
use bench::launch::postgres::{self, Postgres};
use bench::launch::{self, LaunchError, Server, last_output};
use clap::Parser;
use sqllogic::wire::Target;

/// Runs a command beside a fresh server on loopback.
#[derive(Parser)]
struct Options {
    /// PhantomDB's binary; without it PostgreSQL 15 is started.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// With a password (SCRAM) and TLS instead of trust.
    #[arg(long)]
    secure: bool,
    /// A cluster of so many nodes.
    #[arg(long, requires = "binary", value_parser = clap::value_parser!(u8).range(2..=9))]
    nodes: Option<u8>,
    /// The node whose address the command gets: `leader`, `follower`, or its number from 1.
    #[arg(long, requires = "nodes", default_value = "leader")]
    through: Through,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, requires = "binary", value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where the data directory is made; a cluster's stay there if anything fails.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    /// The command and its arguments.
    #[arg(last = true, required = true)]
    command: Vec<String>,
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
struct Ready {
    target: Target,
    password: Option<String>,
    certificate: Option<PathBuf>,
    environment: Vec<(&'static str, String)>,
}

fn main() -> ExitCode {
    match run(&Options::parse()) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("with-server: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Result<u8, String> {
    let place = launch::place("with", &options.work_dir)?;
    let (Some(binary), Some(nodes)) = (&options.binary, options.nodes) else {
        return beside_server(options, place.path());
    };
    let code = beside_cluster(options, binary, nodes.into(), place.path());
    if code != Ok(0) {
        eprintln!("with-server: the nodes' data and logs are in {}", place.keep().display());
    }
    code
}

fn beside_server(options: &Options, place: &Path) -> Result<u8, String> {
    postgres::open_to_others(place)?;
    let tail = || last_output(&place.join("data"));
    let (mut server, ready) = match &options.binary {
        Some(binary) => start_phantomdb(options, binary, place),
        None => start_postgres(options, place),
    }
    .map_err(|error| format!("{error}\n{}", tail()))?;
    let code = run_client(options, &ready)?;
    let stopped = server.stop(Duration::from_secs(60))?;
    if !stopped.success() {
        return Err(format!("the server ended with {stopped}\n{}", tail()));
    }
    Ok(code)
}

fn beside_cluster(options: &Options, binary: &Path, nodes: usize, place: &Path) -> Result<u8, String> {
    if matches!(options.through, Through::Node(at) if at >= nodes) {
        return Err(format!("--through: there are only {nodes} nodes"));
    }
    let model = Phantomdb { access: access(options), ..cluster::model(binary, place, &options.start_args)? };
    let mut cluster = Cluster::on_loopback(&model, nodes)?;
    let leader = cluster.wait_whole()?;
    let at = match options.through {
        Through::Leader => leader,
        Through::Follower => cluster.next(leader),
        Through::Node(at) => at,
    };
    let ready = Ready {
        target: cluster.target(at),
        password: options.secure.then(|| cluster.node(0).password()).transpose()?,
        certificate: options.secure.then(|| cluster.node(at).certificate()),
        environment: vec![("PHANTOMDB_HTTP_PORT", cluster.http(at).port().to_string())],
    };
    let code = run_client(options, &ready)?;
    let last = cluster.wait_whole()?;
    if last != leader {
        eprintln!("with-server: the lease went from node {} to node {} meanwhile", leader + 1, last + 1);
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

fn access(options: &Options) -> Access {
    if options.secure { Access::Password } else { Access::Trust }
}

fn start_phantomdb(options: &Options, binary: &Path, place: &Path) -> Result<(Server, Ready), LaunchError> {
    let mut node = Phantomdb::new(binary, &place.join("data"));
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

fn start_postgres(options: &Options, place: &Path) -> Result<(Server, Ready), LaunchError> {
    let programs =
        Postgres::find().ok_or_else(|| LaunchError::Failed("PostgreSQL 15 is not installed".into()))?;
    let mut postgres = Postgres::new(&programs, &place.join("data"));
    let mut certificate = None;
    if options.secure {
        let (cert, key) = self_signed(place)?;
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
        // The test client knows no SCRAM: a refused login shows that the server is up.
        std::thread::sleep(Duration::from_secs(3));
    } else {
        server.wait_ready(Duration::from_secs(60))?;
    }
    let target = server.target.clone();
    Ok((server, Ready { target, password: postgres.password, certificate, environment: Vec::new() }))
}

/// A certificate for localhost and 127.0.0.1, made by openssl.
fn self_signed(place: &Path) -> Result<(PathBuf, PathBuf), LaunchError> {
    let (cert, key) = (place.join("server.crt"), place.join("server.key"));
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

/// Answers its exit code.
fn run_client(options: &Options, ready: &Ready) -> Result<u8, String> {
    let target = &ready.target;
    let mut command = Command::new(&options.command[0]);
    command.args(&options.command[1..]);
    command.env("PGHOST", &target.host).env("PGPORT", target.port.to_string());
    command.env("PGUSER", &target.user).env("PGDATABASE", &target.database);
    command.env(
        "DATABASE_URL",
        format!("postgres://{}@{}:{}/{}", target.user, target.host, target.port, target.database),
    );
    if let Some(password) = &ready.password {
        command.env("PGPASSWORD", password);
    }
    if let Some(certificate) = &ready.certificate {
        command.env("PGSSLMODE", "verify-full").env("PGSSLROOTCERT", certificate);
    }
    command.envs(ready.environment.iter().map(|(name, value)| (name, value)));
    let status = command.status().map_err(|error| format!("{}: {error}", options.command[0]))?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}
