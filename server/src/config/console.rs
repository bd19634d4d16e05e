//! The options of the console and the HTTP API.

use super::{ConfigError, Options, wrong};
use serde::Deserialize;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// Who may use the console and the HTTP API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum ConsoleMode {
    // Loopback clients only: an HTTP port that was opened for metrics must not expose SQL.
    #[default]
    Auto,
    On,
    Off,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleConfig {
    pub mode: ConsoleMode,
    /// Accepted names in the `Host` header, in addition to `localhost` and IP addresses.
    pub hosts: Vec<String>,
    /// `None`: the embedded files are served.
    pub dir: Option<PathBuf>,
}

impl ConsoleConfig {
    pub(super) fn of(options: &Options, http_addr: SocketAddr) -> Result<ConsoleConfig, ConfigError> {
        let mode = options.console.unwrap_or_default();
        let is_loopback_only = options.insecure == Some(true) && options.insecure_anywhere != Some(true);
        if mode == ConsoleMode::On && is_loopback_only && !http_addr.ip().is_loopback() {
            return wrong(format!(
                "insecure mode serves SQL on loopback addresses only, but console is on and http-addr is {http_addr} \
                 (insecure-anywhere lifts this)"
            ));
        }
        if let Some(dir) = options.console_dir.as_ref().filter(|dir| !dir.join("index.html").is_file()) {
            return wrong(format!("console-dir: {} has no index.html", dir.display()));
        }
        let mut hosts = hosts("http-hosts", options.http_hosts.as_deref())?;
        let advertised = options.advertise_addr.as_deref().and_then(|address| address.split(':').next());
        hosts.extend(advertised.filter(|host| is_host_name(host)).map(str::to_owned));
        Ok(ConsoleConfig { mode, hosts, dir: options.console_dir.clone() })
    }
}

/// Parses an option's list of host names and IP addresses.
pub(super) fn hosts(option: &str, list: Option<&str>) -> Result<Vec<String>, ConfigError> {
    let hosts = list.unwrap_or_default().split(',').map(str::trim).filter(|host| !host.is_empty());
    let check = |host: &str| match is_host_name(host) || host.parse::<IpAddr>().is_ok() {
        true => Ok(host.to_owned()),
        false => wrong(format!("{option}: \"{host}\" is not a host name like db.example.com")),
    };
    hosts.map(check).collect()
}

fn is_host_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insecure_console_for_other_machines_needs_insecure_anywhere() {
        let check = |console, insecure_anywhere| {
            let http_addr = Some("0.0.0.0:8080".to_owned());
            Options { insecure: Some(true), http_addr, console, insecure_anywhere, ..Options::default() }
                .check()
        };
        assert_eq!(check(None, None).unwrap().console.mode, ConsoleMode::Auto);
        assert_eq!(check(None, Some(true)).unwrap().console.mode, ConsoleMode::Auto);
        assert!(check(Some(ConsoleMode::On), None).is_err());
        assert!(check(Some(ConsoleMode::On), Some(true)).is_ok());
    }

    #[test]
    fn hosts_are_plain_names_and_include_the_advertised_one() {
        let hosts = |list: &str| {
            let (http_hosts, advertise_addr) = (Some(list.to_owned()), Some("n1.test:7432".to_owned()));
            let options = Options { http_hosts, advertise_addr, ..Options::default() };
            ConsoleConfig::of(&options, ([127, 0, 0, 1], 8080).into()).map(|config| config.hosts)
        };
        assert_eq!(hosts("a.test, b.test").unwrap(), ["a.test", "b.test", "n1.test"]);
        for bad in ["*", "a.test:8080", "https://a.test"] {
            assert!(hosts(bad).is_err(), "{bad}");
        }
    }
}
