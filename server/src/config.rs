//! Configuration: flag over `PHANTOMDB_…` variable over TOML file over default, as one checked value. `cluster` has the
//! part that a node needs to be one of several, `password` the first password; `file` reads the file.
//! `saga_headers` reads the HTTP headers of saga calls. `console` has the options of the console and the HTTP API.

mod cluster;
mod console;
mod defaults;
mod file;
mod locale;
mod password;
pub(crate) mod saga_headers;

pub use self::cluster::ClusterConfig;
pub(crate) use self::cluster::{rpc_address, security};
pub use self::console::{ConsoleConfig, ConsoleMode};
pub use self::password::Password;
pub use crate::encryption::KeySource;
use crate::{descriptors, machine, telemetry};
use reqwest::Url;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How clients prove who they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authentication {
    /// SCRAM-SHA-256.
    Password,
    /// No client is authenticated (`--insecure`).
    Trust,
}

/// How logs look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    #[default]
    Human,
    Json,
}

/// The options of `phantomdb start`, each also a variable and a key of the file.
#[derive(Clone, Debug, Default, clap::Args, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Options {
    /// Data directory, created if missing [default: ./phantom-data]
    #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Address of the SQL port [default: 127.0.0.1:5432]
    #[arg(long, env = "PHANTOMDB_SQL_ADDR", value_name = "HOST:PORT")]
    pub sql_addr: Option<String>,
    /// Directory for a Unix socket with the number of that port [default: none]
    #[arg(long, env = "PHANTOMDB_SOCKET_DIR", value_name = "DIR")]
    pub socket_dir: Option<PathBuf>,
    /// Address of the HTTP port [default: 127.0.0.1:8080]
    #[arg(long, env = "PHANTOMDB_HTTP_ADDR", value_name = "HOST:PORT")]
    pub http_addr: Option<String>,
    /// Who may use the console and the HTTP API: clients on this machine (auto), all (on) or none (off) [default: auto]
    #[arg(long, env = "PHANTOMDB_CONSOLE", value_name = "auto|on|off", hide_possible_values = true)]
    pub console: Option<ConsoleMode>,
    /// Host names of the console, in addition to localhost, IP addresses and the advertised name [default: none]
    #[arg(long, env = "PHANTOMDB_HTTP_HOSTS", value_name = "NAME,..")]
    pub http_hosts: Option<String>,
    /// Directory with a build of the console, for its development [default: the embedded build]
    #[arg(long, env = "PHANTOMDB_CONSOLE_DIR", value_name = "DIR")]
    pub console_dir: Option<PathBuf>,
    /// Address of the port for other nodes; the node runs alone unless this, --advertise-addr or --join is given [default: 127.0.0.1:7432]
    #[arg(long, env = "PHANTOMDB_RPC_ADDR", value_name = "HOST:PORT")]
    pub rpc_addr: Option<String>,
    /// Where other nodes reach this one [default: the address of --rpc-addr]
    #[arg(long, env = "PHANTOMDB_ADVERTISE_ADDR", value_name = "HOST[:PORT]")]
    pub advertise_addr: Option<String>,
    /// Nodes of the cluster that an empty node joins [default: it bootstraps a cluster]
    #[arg(long, env = "PHANTOMDB_JOIN", value_name = "HOST:PORT,..")]
    pub join: Option<String>,
    /// Where the node runs: votes are spread over regions and zones
    #[arg(long, env = "PHANTOMDB_LOCALITY", value_name = "region=R,zone=Z")]
    pub locality: Option<String>,
    /// What joining nodes and operators have to know, at least 16 characters [default: the first node makes one]
    #[arg(long, env = "PHANTOMDB_JOIN_TOKEN", value_name = "TEXT", hide_env_values = true)]
    pub join_token: Option<String>,
    /// File that holds the join token
    #[arg(long, env = "PHANTOMDB_JOIN_TOKEN_FILE", value_name = "FILE")]
    pub join_token_file: Option<PathBuf>,
    /// Silence after which other nodes take over the votes and replicas of a node: a time with unit [default: 1min]
    #[arg(long, env = "PHANTOMDB_REPLACE_AFTER", value_name = "TIME")]
    pub replace_after: Option<String>,
    /// Silence of the leader after which the node may vote for another, from 500ms to 10s [default: 500ms]
    #[arg(long, env = "PHANTOMDB_ELECTION_TIMEOUT", value_name = "TIME")]
    pub election_timeout: Option<String>,
    /// Bytes a second at which the node fetches new replicas: a size with unit [default: 64MiB]
    #[arg(long, env = "PHANTOMDB_SNAPSHOT_RATE", value_name = "SIZE")]
    pub snapshot_rate: Option<String>,
    /// For demos and tests: simulated round-trip time to nodes of other regions, up to 200ms [default: none]
    #[arg(long, env = "PHANTOMDB_REGION_LATENCY", value_name = "TIME")]
    pub region_latency: Option<String>,
    /// Memory of the node: a size (4GiB) or a share of the machine's or its container's [default: 25%]
    #[arg(long, env = "PHANTOMDB_MEMORY", value_name = "SIZE|PERCENT")]
    pub memory: Option<String>,
    /// Processors that the node can count on, such as 0.5 or 4; its load is measured against them, but not limited [default: all that affinity and cgroup quotas allow]
    #[arg(long, env = "PHANTOMDB_CPUS", value_name = "N")]
    pub cpus: Option<f64>,
    /// How long old row versions are retained: a time with unit (ms, s, min, h, d) [default: 10min]
    #[arg(long, env = "PHANTOMDB_GC_TTL", value_name = "TIME")]
    pub gc_ttl: Option<String>,
    /// The same for tables with access method btree, if it is shorter [default: 10s]
    #[arg(long, env = "PHANTOMDB_BTREE_GC_TTL", value_name = "TIME")]
    pub btree_gc_ttl: Option<String>,
    /// Size at which a range splits [default: 512MiB while a cluster is spread, otherwise none]
    #[arg(long, env = "PHANTOMDB_RANGE_SIZE", value_name = "SIZE")]
    pub range_size: Option<String>,
    /// When range leaders and sessions spread over the nodes; the default of the setting phantom.spread [default: auto]
    #[arg(long, env = "PHANTOMDB_SPREAD", value_name = "auto|off|always")]
    pub spread: Option<String>,
    /// HTTP services that steps of sagas may call, by the names that http_post takes [default: none]
    #[arg(long, env = "PHANTOMDB_SAGA_URLS", value_name = "NAME=http[s]://HOST[:PORT][/PATH],..")]
    pub saga_urls: Option<String>,
    /// PEM file of certificate authorities that saga calls trust in addition to the system's
    #[arg(long, env = "PHANTOMDB_SAGA_TLS_CA", value_name = "FILE")]
    pub saga_tls_ca: Option<PathBuf>,
    /// TOML file of HTTP headers for saga calls, with one table per name in --saga-urls
    #[arg(long, env = "PHANTOMDB_SAGA_HEADERS_FILE", value_name = "FILE")]
    pub saga_headers_file: Option<PathBuf>,
    /// Maximum number of client connections [default: 1000 to 10000, by --memory and open files]
    #[arg(long, env = "PHANTOMDB_MAX_CONNECTIONS", value_name = "N")]
    pub max_connections: Option<usize>,
    /// How many of these connections are reserved for superusers [default: 3]
    #[arg(long, env = "PHANTOMDB_SUPERUSER_RESERVED_CONNECTIONS", value_name = "N")]
    pub superuser_reserved_connections: Option<usize>,
    /// Locale of the databases of a new cluster, and so the default of CREATE DATABASE: C, C.UTF-8 or a name like en_US.UTF-8 [default: C.UTF-8]
    #[arg(long, env = "PHANTOMDB_LOCALE", value_name = "NAME")]
    pub locale: Option<String>,
    /// Makes ICU the locale provider of those databases, with this locale, such as en-US
    #[arg(long, env = "PHANTOMDB_ICU_LOCALE", value_name = "NAME")]
    pub icu_locale: Option<String>,
    /// Time limit for logging in: a time with unit (s, min) [default: 1min]
    #[arg(long, env = "PHANTOMDB_AUTHENTICATION_TIMEOUT", value_name = "TIME")]
    pub authentication_timeout: Option<String>,
    /// File that holds the first password of postgres, used while no superuser has one [default: the node makes one]
    #[arg(long, env = "PHANTOMDB_PASSWORD_FILE", value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// That password itself; give it as the variable, since other users of the machine can see options
    #[arg(long, env = "PHANTOMDB_PASSWORD", value_name = "TEXT", hide_env_values = true)]
    pub password: Option<Password>,
    /// No TLS and no passwords; loopback addresses only, unless --insecure-anywhere
    #[arg(long, env = "PHANTOMDB_INSECURE", num_args = 0..=1, default_missing_value = "true")]
    pub insecure: Option<bool>,
    /// Allows --insecure on addresses other than loopback
    #[arg(long, env = "PHANTOMDB_INSECURE_ANYWHERE", num_args = 0..=1, default_missing_value = "true")]
    pub insecure_anywhere: Option<bool>,
    /// PEM file of the certificate chain [default: one is made in the data directory]
    #[arg(long, env = "PHANTOMDB_TLS_CERT", value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,
    /// PEM file of the certificate's private key
    #[arg(long, env = "PHANTOMDB_TLS_KEY", value_name = "FILE")]
    pub tls_key: Option<PathBuf>,
    /// Host names and IP addresses for the certificate that is made, in addition to the node's own [default: none]
    #[arg(long, env = "PHANTOMDB_TLS_HOSTS", value_name = "NAME,..")]
    pub tls_hosts: Option<String>,
    /// PEM file of the authorities that sign clients' certificates, for rules that ask for one
    #[arg(long, env = "PHANTOMDB_TLS_CLIENT_CA", value_name = "FILE")]
    pub tls_client_ca: Option<PathBuf>,
    /// File of rules for who may connect, in the format of pg_hba.conf [default: everybody with a password, from other machines by TLS]
    #[arg(long, env = "PHANTOMDB_HBA_FILE", value_name = "FILE")]
    pub hba_file: Option<PathBuf>,
    /// File of user name maps for those rules, in the format of pg_ident.conf
    #[arg(long, env = "PHANTOMDB_IDENT_FILE", value_name = "FILE")]
    pub ident_file: Option<PathBuf>,
    /// File with master keys, one a line and the newest first, under which the data directory is encrypted [default: no encryption]
    #[arg(long, env = "PHANTOMDB_ENCRYPTION_KEY_FILE", value_name = "FILE")]
    pub encryption_key_file: Option<PathBuf>,
    /// Shell command that prints these keys, such as the client of a key management service
    #[arg(long, env = "PHANTOMDB_ENCRYPTION_KEY_COMMAND", value_name = "COMMAND", hide_env_values = true)]
    pub encryption_key_command: Option<String>,
    /// Directory with the control files and scripts of extensions that are written in SQL
    #[arg(long, env = "PHANTOMDB_EXTENSION_DIR", value_name = "DIR")]
    pub extension_dir: Option<PathBuf>,
    /// Format of the log: human or json [default: human]
    #[arg(long, env = "PHANTOMDB_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// Log level, or a filter such as `info,cluster=debug` [default: info]
    #[arg(long, env = "PHANTOMDB_LOG", value_name = "FILTER")]
    pub log: Option<String>,
    /// Default of a setting for all clients, such as log_statement=ddl; repeat it, or put `;` between several
    #[arg(long, env = "PHANTOMDB_SET", value_name = "NAME=VALUE", value_delimiter = ';')]
    pub set: Vec<String>,
    /// TOML file with any of these options as keys
    #[arg(long, env = "PHANTOMDB_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
}

/// As in PostgreSQL; fewer where there are not so many.
const RESERVED_CONNECTIONS: usize = 3;

/// The checked configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub data_dir: PathBuf,
    /// `None`: the directory is not encrypted.
    pub key_source: Option<KeySource>,
    pub sql_addr: SocketAddr,
    /// Where the Unix socket is, if there is one.
    pub socket_dir: Option<PathBuf>,
    pub http_addr: SocketAddr,
    pub console: ConsoleConfig,
    /// `None`: the node is alone.
    pub cluster: Option<ClusterConfig>,
    /// Bytes.
    pub memory: u64,
    /// Thousandths of a processor that the node can count on; `None`: all that it may use.
    pub millicpus: Option<u32>,
    /// Age at which old row versions may be removed.
    pub gc_ttl: Duration,
    pub btree_gc_ttl: Duration,
    /// Bytes from which on a range splits; `None`: the balancer decides.
    pub range_size: Option<u64>,
    /// Where steps of sagas may call.
    pub saga_urls: BTreeMap<String, Url>,
    /// Additional certificate authorities for saga calls.
    pub saga_tls_ca: Option<PathBuf>,
    /// HTTP headers for saga calls, by target.
    pub saga_headers_file: Option<PathBuf>,
    pub max_connections: usize,
    /// How many of the connections are reserved for superusers.
    pub reserved_connections: usize,
    /// Of the databases of a new cluster.
    pub locale: sql::catalog::DatabaseLocale,
    /// Time that a client has to log in.
    pub authentication_timeout: Duration,
    pub authentication: Authentication,
    /// For `postgres`, while no superuser has one; `None`: the node makes one.
    pub first_password: Option<Password>,
    /// Certificate chain and key given by the user.
    pub tls_files: Option<(PathBuf, PathBuf)>,
    /// Further names in the certificate that the node makes.
    pub tls_hosts: Vec<String>,
    /// The authorities of clients' certificates.
    pub tls_client_ca: Option<PathBuf>,
    /// The file of access rules.
    pub hba_file: Option<PathBuf>,
    pub ident_file: Option<PathBuf>,
    pub extension_dir: Option<PathBuf>,
    pub log_format: LogFormat,
    pub log: String,
    /// Names and values of settings that the sessions of clients begin with.
    pub defaults: Vec<(String, String)>,
}

/// What is wrong with the configuration, in one line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub String);

fn wrong<T>(message: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError(message.into()))
}

impl Options {
    /// Reads the file, if there is one, and puts these options over it.
    pub fn load(self) -> Result<Config, ConfigError> {
        let Some(path) = self.config.clone() else { return self.check() };
        let text = std::fs::read_to_string(&path)
            .map_err(|error| ConfigError(format!("cannot read {}: {error}", path.display())))?;
        self.with_file(&path, &text)
    }

    fn with_file(self, path: &Path, text: &str) -> Result<Config, ConfigError> {
        let file = file::ConfigFile { path, text };
        self.clone().over(file.options()?).check().map_err(|error| file.locate(error, &self))
    }

    fn over(self, file: Options) -> Options {
        Options {
            data_dir: self.data_dir.or(file.data_dir),
            sql_addr: self.sql_addr.or(file.sql_addr),
            socket_dir: self.socket_dir.or(file.socket_dir),
            http_addr: self.http_addr.or(file.http_addr),
            console: self.console.or(file.console),
            http_hosts: self.http_hosts.or(file.http_hosts),
            console_dir: self.console_dir.or(file.console_dir),
            rpc_addr: self.rpc_addr.or(file.rpc_addr),
            advertise_addr: self.advertise_addr.or(file.advertise_addr),
            join: self.join.or(file.join),
            locality: self.locality.or(file.locality),
            join_token: self.join_token.or(file.join_token),
            join_token_file: self.join_token_file.or(file.join_token_file),
            replace_after: self.replace_after.or(file.replace_after),
            election_timeout: self.election_timeout.or(file.election_timeout),
            snapshot_rate: self.snapshot_rate.or(file.snapshot_rate),
            region_latency: self.region_latency.or(file.region_latency),
            memory: self.memory.or(file.memory),
            cpus: self.cpus.or(file.cpus),
            gc_ttl: self.gc_ttl.or(file.gc_ttl),
            btree_gc_ttl: self.btree_gc_ttl.or(file.btree_gc_ttl),
            range_size: self.range_size.or(file.range_size),
            spread: self.spread.or(file.spread),
            saga_urls: self.saga_urls.or(file.saga_urls),
            saga_tls_ca: self.saga_tls_ca.or(file.saga_tls_ca),
            saga_headers_file: self.saga_headers_file.or(file.saga_headers_file),
            max_connections: self.max_connections.or(file.max_connections),
            superuser_reserved_connections: self
                .superuser_reserved_connections
                .or(file.superuser_reserved_connections),
            locale: self.locale.or(file.locale),
            icu_locale: self.icu_locale.or(file.icu_locale),
            authentication_timeout: self.authentication_timeout.or(file.authentication_timeout),
            password_file: self.password_file.or(file.password_file),
            password: self.password.or(file.password),
            insecure: self.insecure.or(file.insecure),
            insecure_anywhere: self.insecure_anywhere.or(file.insecure_anywhere),
            tls_cert: self.tls_cert.or(file.tls_cert),
            tls_key: self.tls_key.or(file.tls_key),
            tls_hosts: self.tls_hosts.or(file.tls_hosts),
            tls_client_ca: self.tls_client_ca.or(file.tls_client_ca),
            hba_file: self.hba_file.or(file.hba_file),
            ident_file: self.ident_file.or(file.ident_file),
            encryption_key_file: self.encryption_key_file.or(file.encryption_key_file),
            encryption_key_command: self.encryption_key_command.or(file.encryption_key_command),
            extension_dir: self.extension_dir.or(file.extension_dir),
            log_format: self.log_format.or(file.log_format),
            log: self.log.or(file.log),
            set: [file.set, self.set].concat(),
            config: None,
        }
    }

    fn check(self) -> Result<Config, ConfigError> {
        let data_dir = self.data_dir.clone().unwrap_or_else(|| PathBuf::from("phantom-data"));
        if self.encryption_key_file.is_some() || self.encryption_key_command.is_some() {
            crate::encryption::check_layout(&data_dir, &self).map_err(ConfigError)?;
        }
        let cluster = ClusterConfig::of(&self)?;
        let first_password = Password::of(&self)?;
        let sql_addr = address("sql-addr", self.sql_addr.as_deref().unwrap_or("127.0.0.1:5432"))?;
        let http_addr = address("http-addr", self.http_addr.as_deref().unwrap_or("127.0.0.1:8080"))?;
        let console = ConsoleConfig::of(&self, http_addr)?;
        let insecure = self.insecure.unwrap_or(false);
        let rpc_addr = cluster.as_ref().map(|cluster| ("rpc-addr", cluster.rpc_addr));
        let beyond =
            [("sql-addr", sql_addr)].into_iter().chain(rpc_addr).find(|(_, a)| !a.ip().is_loopback());
        if let (true, false, Some((name, addr))) = (insecure, self.insecure_anywhere.unwrap_or(false), beyond)
        {
            return wrong(format!(
                "insecure mode listens on loopback addresses only, but {name} is {addr} (insecure-anywhere lifts this)"
            ));
        }
        if insecure && self.hba_file.is_some() {
            return wrong("insecure and hba-file exclude each other: write a rule with the method trust");
        }
        if self.extension_dir.as_ref().is_some_and(|dir| !dir.is_dir()) {
            return wrong("extension-dir is not a directory");
        }
        if self.ident_file.is_some() && self.hba_file.is_none() {
            return wrong("ident-file needs hba-file: only a rule can name a map");
        }
        if self.tls_client_ca.is_some() && self.hba_file.is_none() {
            return wrong("tls-client-ca needs hba-file: only a rule can ask a client for its certificate");
        }
        let tls_files = match (self.tls_cert, self.tls_key) {
            (Some(cert), Some(key)) => Some((cert, key)),
            (None, None) => None,
            _ => return wrong("tls-cert and tls-key go together"),
        };
        let memory = memory(self.memory.as_deref().unwrap_or("25%"))?;
        let max_connections = self.max_connections.unwrap_or_else(|| {
            // If the limit cannot be read, the start fails and says so.
            let files = machine::file_limit().unwrap_or(0);
            descriptors::default_sessions(memory, files / descriptors::per_client(cluster.is_some()))
        });
        if max_connections == 0 {
            return wrong("max-connections must be at least 1");
        }
        let reserved_connections =
            self.superuser_reserved_connections.unwrap_or(RESERVED_CONNECTIONS.min(max_connections - 1));
        if reserved_connections >= max_connections {
            return wrong("superuser-reserved-connections must be less than max-connections");
        }
        let log = self.log.unwrap_or_else(|| "info".to_owned());
        telemetry::filter(&log)?;
        Ok(Config {
            data_dir,
            key_source: KeySource::of(self.encryption_key_file, self.encryption_key_command)
                .map_err(ConfigError)?,
            sql_addr,
            socket_dir: self.socket_dir,
            http_addr,
            console,
            cluster,
            memory,
            millicpus: self.cpus.map(millicpus).transpose()?,
            gc_ttl: gc_ttl("gc-ttl", self.gc_ttl.as_deref().unwrap_or("10min"))?,
            btree_gc_ttl: gc_ttl("btree-gc-ttl", self.btree_gc_ttl.as_deref().unwrap_or("10s"))?,
            range_size: self.range_size.as_deref().map(range_size).transpose()?,
            saga_urls: urls(self.saga_urls.as_deref().unwrap_or_default())?,
            saga_tls_ca: self.saga_tls_ca,
            saga_headers_file: self.saga_headers_file,
            max_connections,
            reserved_connections,
            locale: locale::checked(self.locale, self.icu_locale)?,
            authentication_timeout: authentication_timeout(
                self.authentication_timeout.as_deref().unwrap_or("1min"),
            )?,
            authentication: if insecure { Authentication::Trust } else { Authentication::Password },
            first_password,
            tls_files,
            tls_hosts: console::hosts("tls-hosts", self.tls_hosts.as_deref())?,
            tls_client_ca: self.tls_client_ca,
            hba_file: self.hba_file,
            ident_file: self.ident_file,
            extension_dir: self.extension_dir,
            log_format: self.log_format.unwrap_or_default(),
            log,
            defaults: defaults::checked(self.spread.as_deref(), &self.set)?,
        })
    }
}

fn address(name: &str, text: &str) -> Result<SocketAddr, ConfigError> {
    use std::net::ToSocketAddrs;
    match text.to_socket_addrs().map(|mut all| all.next()) {
        Ok(Some(address)) => Ok(address),
        _ => wrong(format!("{name}: \"{text}\" is not an address like 127.0.0.1:5432")),
    }
}

fn millicpus(cpus: f64) -> Result<u32, ConfigError> {
    if !cpus.is_finite() || cpus < 0.001 {
        return wrong(format!("cpus: {cpus} is not a number of processors like 0.5 or 4"));
    }
    Ok((cpus * 1000.0).round() as u32)
}

/// `25%` of the machine's memory, or of the container's if that has less, or a size with a unit.
fn memory(text: &str) -> Result<u64, ConfigError> {
    const MIN_BYTES: u64 = 64 << 20;
    let percent = text.strip_suffix('%').map(|percent| percent.trim().parse().ok());
    let bytes = match percent {
        Some(percent) => percent.filter(|p| (1..=100).contains(p)).map(|p: u64| machine::memory() / 100 * p),
        None => size(text),
    };
    let bad = || ConfigError(format!("memory: \"{text}\" is neither a size like 4GiB nor a share like 25%"));
    let bytes = bytes.ok_or_else(bad)?;
    if bytes < MIN_BYTES {
        return wrong("memory: at least 64MiB are needed");
    }
    Ok(bytes)
}

fn range_size(text: &str) -> Result<u64, ConfigError> {
    const MIN_BYTES: u64 = 4 << 10;
    let bytes = size(text).filter(|bytes| *bytes >= MIN_BYTES);
    bytes.ok_or_else(|| {
        ConfigError(format!("range-size: \"{text}\" is not a size like 512MiB, or below 4KiB"))
    })
}

/// Parses `name=URL,..`. Errors do not quote a URL, which may contain a password.
fn urls(text: &str) -> Result<BTreeMap<String, Url>, ConfigError> {
    let mut all = BTreeMap::new();
    for (number, pair) in (1..).zip(text.split(',').map(str::trim).filter(|pair| !pair.is_empty())) {
        let bad = || {
            ConfigError(format!("saga-urls: entry {number} is not of the form name=http[s]://host:port/path"))
        };
        let (name, url) = pair.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or_else(bad)?;
        if !matches!(url.split_once("://"), Some(("http" | "https", rest)) if !rest.starts_with('/')) {
            return Err(bad());
        }
        let url = Url::parse(url).map_err(|_| bad())?;
        if url.authority().contains('@') {
            return wrong(format!("saga-urls: {name}: put credentials into saga-headers-file"));
        }
        if all.insert(name.to_owned(), url).is_some() {
            return wrong(format!("saga-urls: \"{name}\" has two addresses"));
        }
    }
    Ok(all)
}

/// Bytes of a size with a unit.
fn size(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..digits].parse().ok()?;
    let shift = match text[digits..].trim().to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "kib" | "kb" | "k" => 10,
        "mib" | "mb" | "m" => 20,
        "gib" | "gb" | "g" => 30,
        "tib" | "tb" | "t" => 40,
        _ => return None,
    };
    number.checked_mul(1 << shift)
}

/// A second at least: a statement must be able to take its snapshot before it is too old.
fn gc_ttl(option: &str, text: &str) -> Result<Duration, ConfigError> {
    let ttl = time(option, text)?;
    if ttl < Duration::from_secs(1) { wrong(format!("{option}: at least 1s is needed")) } else { Ok(ttl) }
}

/// Within PostgreSQL's bounds.
fn authentication_timeout(text: &str) -> Result<Duration, ConfigError> {
    let timeout = time("authentication-timeout", text)?;
    if (1..=600).contains(&timeout.as_secs()) && timeout.subsec_nanos() == 0 {
        return Ok(timeout);
    }
    wrong("authentication-timeout: whole seconds from 1s to 10min are possible")
}

/// A time with a unit of PostgreSQL's settings.
pub(crate) fn time(name: &str, text: &str) -> Result<Duration, ConfigError> {
    let bad = || ConfigError(format!("{name}: \"{text}\" is not a time with unit like 10min"));
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..digits].parse().map_err(|_| bad())?;
    let millis = match text[digits..].trim() {
        "ms" => 1,
        "s" => 1000,
        "min" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return Err(bad()),
    };
    Ok(Duration::from_millis(number.checked_mul(millis).ok_or_else(bad)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_wins_over_the_file_and_the_file_over_the_default() {
        let file = "sql-addr = '127.0.0.1:7000'\nmemory = '1GiB'";
        let flags = Options { memory: Some("2GiB".to_owned()), ..Options::default() };
        let config = flags.with_file(Path::new("node.toml"), file).unwrap();
        assert_eq!(config.sql_addr.port(), 7000);
        assert_eq!(config.memory, 2 << 30);
        assert_eq!(config.http_addr.port(), 8080);
        assert_eq!(config.authentication, Authentication::Password);
    }

    #[test]
    fn other_systems_have_names_and_plain_addresses() {
        let all = urls("psp=http://10.0.0.1:8000/v1/, mail=https://mail.local").unwrap();
        assert_eq!(all["psp"].as_str(), "http://10.0.0.1:8000/v1/");
        assert_eq!(all["mail"].as_str(), "https://mail.local/");
        for bad in [
            "psp",
            "psp=ftp://x",
            "=http://x",
            "a=http://",
            "a=http://x:y",
            "a=http:///x",
            "a=https://ann:hunter2@x",
            "https://ann:hunter2@x",
            "a=http://x,a=http://y",
        ] {
            assert!(!urls(bad).unwrap_err().0.contains("hunter2"), "{bad}");
        }
    }

    #[test]
    fn insecure_stays_on_loopback_and_bad_values_are_rejected() {
        let open = |anywhere| Options {
            insecure: Some(true),
            insecure_anywhere: Some(anywhere),
            sql_addr: Some("0.0.0.0:5432".to_owned()),
            ..Options::default()
        };
        assert!(open(false).check().is_err());
        assert!(open(true).check().is_ok());
        for bad in ["0%", "101%", "12XB", "", "1KiB"] {
            assert!(memory(bad).is_err(), "{bad}");
        }
        assert_eq!(range_size("64KiB").unwrap(), 64 << 10);
        for bad in ["1KiB", "25%", "much", "99999999TiB"] {
            assert!(range_size(bad).is_err(), "{bad}");
        }
        assert_eq!(gc_ttl("gc-ttl", "90 min").unwrap(), Duration::from_secs(5400));
        for bad in ["", "10", "1.5h", "-1s", "999ms", "10minutes", "99999999999999999d"] {
            assert!(gc_ttl("gc-ttl", bad).is_err(), "{bad}");
        }
        assert_eq!(authentication_timeout("2min").unwrap(), Duration::from_secs(120));
        for bad in ["0s", "1500ms", "11min", "1"] {
            assert!(authentication_timeout(bad).is_err(), "{bad}");
        }
        let places = |all, reserved| Options {
            max_connections: Some(all),
            superuser_reserved_connections: reserved,
            ..Options::default()
        };
        assert_eq!(places(2, None).check().unwrap().reserved_connections, 1);
        assert!(places(3, Some(3)).check().is_err());
    }
}
