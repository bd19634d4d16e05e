//! The options of a cluster node, and of the commands that connect to one.

use super::{ConfigError, Options, address, size, time, wrong};
use cluster::limits::{ELECTION_TIMEOUT, MAX_ELECTION_TIMEOUT, REPLACE_AFTER, SNAPSHOT_RATE};
use cluster::members::Locality;
use cluster::net::Security;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

const RPC_PORT: u16 = 7432;
/// An attacker who impersonates a node can try tokens without a rate limit.
const MIN_TOKEN_LENGTH: usize = 16;
const MIN_SNAPSHOT_RATE: u64 = 1 << 20;
/// A lease has to outlast two round trips.
const MAX_REGION_LATENCY: Duration = Duration::from_millis(200);

/// How a node finds its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    pub rpc_addr: SocketAddr,
    /// `host` or `host:port`; `None`: the address that it listens on.
    advertise: Option<String>,
    /// Each `host:port`.
    pub join: Vec<String>,
    pub locality: Locality,
    pub security: Security,
    pub replace_after: Duration,
    pub election_timeout: Duration,
    pub snapshot_rate: u64,
    pub region_latency: Option<Duration>,
}

impl ClusterConfig {
    /// `None`: the node is alone, and opens no port for others.
    pub(super) fn of(options: &Options) -> Result<Option<ClusterConfig>, ConfigError> {
        if options.rpc_addr.is_none() && options.advertise_addr.is_none() && options.join.is_none() {
            let others = [
                ("locality", options.locality.is_some()),
                ("replace-after", options.replace_after.is_some()),
                ("election-timeout", options.election_timeout.is_some()),
                ("snapshot-rate", options.snapshot_rate.is_some()),
                ("region-latency", options.region_latency.is_some()),
                ("join-token", options.join_token.is_some()),
                ("join-token-file", options.join_token_file.is_some()),
            ];
            return match others.into_iter().find(|(_, is_given)| *is_given) {
                Some((name, _)) => {
                    wrong(format!("{name} is for a node of a cluster: give rpc-addr or join too"))
                }
                None => Ok(None),
            };
        }
        let rpc_addr =
            address("rpc-addr", options.rpc_addr.as_deref().unwrap_or(&format!("127.0.0.1:{RPC_PORT}")))?;
        match &options.advertise_addr {
            Some(advertised) => drop(with_port("advertise-addr", advertised, RPC_PORT)?),
            None if rpc_addr.ip().is_unspecified() => {
                return wrong(format!(
                    "rpc-addr is {rpc_addr}: advertise-addr has to say where other nodes reach this one"
                ));
            }
            None => {}
        }
        let join = options
            .join
            .as_deref()
            .unwrap_or_default()
            .split(',')
            .map(str::trim)
            .filter(|one| !one.is_empty());
        let locality = options.locality.as_deref().unwrap_or_default().parse();
        let token_file = options.join_token_file.as_deref();
        let election_timeout =
            options.election_timeout.as_deref().map_or(Ok(ELECTION_TIMEOUT), election_timeout)?;
        Ok(Some(ClusterConfig {
            rpc_addr,
            advertise: options.advertise_addr.clone(),
            join: join.map(|one| rpc_address("join", one)).collect::<Result<_, _>>()?,
            locality: locality.map_err(|why| ConfigError(format!("locality: {why}")))?,
            security: security(options.insecure.unwrap_or(false), options.join_token.as_deref(), token_file)?,
            replace_after: options
                .replace_after
                .as_deref()
                .map_or(Ok(REPLACE_AFTER), |text| replace_after(text, election_timeout))?,
            election_timeout,
            snapshot_rate: options.snapshot_rate.as_deref().map_or(Ok(SNAPSHOT_RATE), snapshot_rate)?,
            region_latency: options.region_latency.as_deref().map(region_latency).transpose()?,
        }))
    }

    /// Where other nodes reach this one, which listens at `bound`.
    pub(crate) fn address(&self, bound: SocketAddr) -> String {
        let advertised = self.advertise.as_ref().and_then(|host| with_port("", host, bound.port()).ok());
        advertised.unwrap_or_else(|| bound.to_string())
    }
}

pub(crate) fn security(
    insecure: bool,
    token: Option<&str>,
    file: Option<&Path>,
) -> Result<Security, ConfigError> {
    let token = match (token, file) {
        (Some(_), Some(_)) => return wrong("join-token and join-token-file exclude each other"),
        (token, None) => token.map(str::to_owned),
        (None, Some(file)) => {
            let unread =
                |error| ConfigError(format!("join-token-file: cannot read {}: {error}", file.display()));
            Some(std::fs::read_to_string(file).map_err(unread)?)
        }
    };
    match token.map(|token| token.trim_start_matches('\u{feff}').trim().to_owned()) {
        Some(_) if insecure => wrong("an insecure cluster has no join token: leave out one of the two"),
        Some(token) if token.len() < MIN_TOKEN_LENGTH => {
            let key = if file.is_some() { "join-token-file" } else { "join-token" };
            wrong(format!("{key}: at least {MIN_TOKEN_LENGTH} characters are needed"))
        }
        None if insecure => Ok(Security::Insecure),
        token => Ok(Security::Token(token)),
    }
}

/// `host:port` of a node. The name need not be known yet.
pub(crate) fn rpc_address(name: &str, text: &str) -> Result<String, ConfigError> {
    with_port(name, text, RPC_PORT)
}

fn with_port(name: &str, text: &str, usual: u16) -> Result<String, ConfigError> {
    if let Ok(ip) = text.trim_start_matches('[').trim_end_matches(']').parse() {
        return Ok(SocketAddr::new(ip, usual).to_string());
    }
    let (host, port) =
        text.rsplit_once(':').map_or((text, Some(usual)), |(host, port)| (host, port.parse().ok()));
    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    match port {
        Some(port) if is_name || text.parse::<SocketAddr>().is_ok() => Ok(format!("{host}:{port}")),
        _ => wrong(format!("{name}: {text:?} is not an address like node1.example.com:{RPC_PORT}")),
    }
}

fn snapshot_rate(text: &str) -> Result<u64, ConfigError> {
    let rate = size(text).filter(|rate| *rate >= MIN_SNAPSHOT_RATE);
    rate.ok_or_else(|| ConfigError(format!("snapshot-rate: \"{text}\" is not a size of at least 1MiB")))
}

fn region_latency(text: &str) -> Result<Duration, ConfigError> {
    let latency = time("region-latency", text)?;
    if latency > MAX_REGION_LATENCY {
        wrong("region-latency: at most 200ms are possible")
    } else {
        Ok(latency)
    }
}

/// It must be longer than the time to detect that a node is down.
fn replace_after(text: &str, election_timeout: Duration) -> Result<Duration, ConfigError> {
    let (after, min) = (time("replace-after", text)?, election_timeout * 4);
    if after < min { wrong(format!("replace-after: at least {min:?} are needed")) } else { Ok(after) }
}

fn election_timeout(text: &str) -> Result<Duration, ConfigError> {
    let timeout = time("election-timeout", text)?;
    match (ELECTION_TIMEOUT..=MAX_ELECTION_TIMEOUT).contains(&timeout) {
        true => Ok(timeout),
        false => {
            wrong(format!("election-timeout: {ELECTION_TIMEOUT:?} to {MAX_ELECTION_TIMEOUT:?} are possible"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(file: &str) -> Result<Option<ClusterConfig>, String> {
        Options::default()
            .with_file(Path::new("node.toml"), file)
            .map(|config| config.cluster)
            .map_err(|error| error.0)
    }

    #[test]
    fn addresses_get_the_usual_port_and_a_node_without_any_is_alone() {
        assert_eq!(of(""), Ok(None));
        let config = of("join = 'a.example, b:1,::1,[::2]:9'\nadvertise-addr = 'c'").unwrap().unwrap();
        assert_eq!(config.join, ["a.example:7432", "b:1", "[::1]:7432", "[::2]:9"]);
        assert_eq!(config.address("127.0.0.1:40".parse().unwrap()), "c:40");
    }

    #[test]
    fn what_cannot_work_is_rejected_by_name() {
        for (file, reported) in [
            ("locality = 'zone=a'", "locality is for a node of a cluster"),
            ("rpc-addr = '0.0.0.0:7432'", "advertise-addr has to say"),
            ("join = 'a'\nelection-timeout = '100ms'", "500ms to 10s"),
            ("join = 'a'\nelection-timeout = '2s'\nreplace-after = '5s'", "at least 8s"),
            ("join = 'a:b'", "join: \"a:b\" is not an address"),
            ("join = 'a'\nlocality = 'rack=1'", "locality: \"rack=1\""),
            ("join = 'a'\njoin-token = 'short'", "at least 16 characters"),
            ("join = 'a'\njoin-token = 'long enough for a token'\ninsecure = true", "has no join token"),
            ("rpc-addr = '0.0.0.0:1'\nadvertise-addr = 'a'\ninsecure = true", "but rpc-addr is 0.0.0.0:1"),
        ] {
            let error = of(file).unwrap_err();
            assert!(error.contains(reported), "{error}");
        }
    }
}
