//! Connection parameters, in libpq's order of precedence: the connection string, its service, the environment, the defaults.

use super::conninfo::{self, Keywords};
use super::passfile;
use crate::cli::SqlServer;
use rand::seq::SliceRandom;
use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use tokio_postgres::Config;
use transfer::Conninfo;

pub(super) const DEFAULT_HOST: &str = "127.0.0.1";
const DEFAULT_PORT: u16 = 5432;

/// Each keyword with its variable. Unsupported ones that restrict a connection are listed too, so that they fail by name.
const VARIABLES: [(&str, &str); 25] = [
    ("application_name", "PGAPPNAME"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("dbname", "PGDATABASE"),
    ("gssencmode", "PGGSSENCMODE"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("options", "PGOPTIONS"),
    ("passfile", "PGPASSFILE"),
    ("password", "PGPASSWORD"),
    ("port", "PGPORT"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslkey", "PGSSLKEY"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("user", "PGUSER"),
];

type Environment<'e> = &'e dyn Fn(&str) -> Option<String>;

pub(super) struct Parameters {
    keywords: Keywords,
    home: Option<PathBuf>,
}

pub(super) struct Host {
    /// This is a host name, an IP address, or the directory of a Unix socket.
    pub(super) name: String,
    /// `hostaddr` replaces the lookup of the name.
    address: Option<String>,
    pub(super) port: u16,
}

impl Host {
    pub(super) fn is_socket(&self) -> bool {
        self.address.is_none() && self.name.starts_with('/')
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} port {}", self.name, self.port)
    }
}

impl Parameters {
    pub(super) fn resolve(
        server: &SqlServer,
        application: &str,
        env: Environment<'_>,
    ) -> Result<Parameters, String> {
        let keywords = conninfo::parse(server.url.as_deref().unwrap_or_default())?;
        let mut all = Parameters { keywords, home: env("HOME").map(PathBuf::from) };
        let service = all.keywords.remove("service").or_else(|| env("PGSERVICE"));
        if let Some(service) = service.filter(|name| !name.is_empty()) {
            all.add_service(&service, env)?;
        }
        for (keyword, variable) in VARIABLES {
            all.set_default(keyword, &env(variable).unwrap_or_default());
        }
        all.keywords.retain(|_, value| !value.is_empty());
        let fallback = all.keywords.remove("fallback_application_name");
        all.set_default("application_name", fallback.as_deref().unwrap_or(application));
        if server.url.is_none() {
            all.set_default("user", "postgres");
            all.set_default("dbname", "postgres");
        } else if all.get("user").is_none() {
            all.set_default("user", &system_user().ok_or("no user is given")?);
        }
        if let Some(file) = &server.server_cert {
            all.keywords.insert("sslmode".to_owned(), "verify-full".to_owned());
            all.keywords.insert("sslrootcert".to_owned(), file.display().to_string());
        }
        Ok(all)
    }

    /// A script may choose the database, as `dbname='…'` in a dump does, but cannot send the password to another host.
    pub(super) fn apply(&mut self, login: &shell::Login) -> Result<(), String> {
        let mut database = login.database.clone();
        if let Some(text) = login.database.as_ref().filter(|text| text.contains('=') || text.contains("://"))
        {
            let mut keywords = conninfo::parse(text)?;
            database = keywords.remove("dbname");
            if !keywords.is_empty() {
                return Err("only --url takes parameters other than dbname".to_owned());
            }
        }
        let given =
            [("dbname", database), ("user", login.user.clone()), ("password", login.password.clone())];
        self.keywords
            .extend(given.into_iter().filter_map(|(keyword, value)| Some((keyword.to_owned(), value?))));
        Ok(())
    }

    pub(super) fn set_default(&mut self, keyword: &str, value: &str) {
        self.keywords.entry(keyword.to_owned()).or_insert_with(|| value.to_owned());
    }

    fn add_service(&mut self, service: &str, env: Environment<'_>) -> Result<(), String> {
        let file = env("PGSERVICEFILE").map(PathBuf::from).or_else(|| self.in_home(".pg_service.conf"));
        let file =
            file.ok_or_else(|| format!("service {service} needs ~/.pg_service.conf or PGSERVICEFILE"))?;
        let (path, header) = (file.display(), format!("[{service}]"));
        let text = std::fs::read_to_string(&file).map_err(|error| format!("{path}: {error}"))?;
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.find(|line| *line == header).ok_or_else(|| format!("{path} has no service {service}"))?;
        for line in lines.take_while(|line| !line.starts_with('[')) {
            let (keyword, value) =
                line.split_once('=').ok_or_else(|| format!("{path}: a line has no value"))?;
            self.set_default(keyword.trim_end(), value);
        }
        Ok(())
    }

    pub(super) fn get(&self, keyword: &str) -> Option<&str> {
        self.keywords.get(keyword).map(String::as_str)
    }

    /// Returns the file that a keyword names, or else the default one in the home directory if that exists.
    pub(super) fn file(&self, keyword: &str, default: &str) -> Option<PathBuf> {
        self.get(keyword).map(PathBuf::from).or_else(|| self.in_home(default))
    }

    fn in_home(&self, name: &str) -> Option<PathBuf> {
        Some(self.home.as_ref()?.join(name)).filter(|file| file.exists())
    }

    /// Returns the hosts in the order in which to try them.
    pub(super) fn hosts(&self) -> Result<Vec<Host>, String> {
        let length = |keyword: &str| self.get(keyword).map(|list| list.split(',').count());
        let count = length("hostaddr").or(length("host")).unwrap_or(1);
        let ports = length("port").unwrap_or(1);
        if length("host").is_some_and(|names| names != count) || (ports != 1 && ports != count) {
            return Err("the lists host, hostaddr and port differ in length".to_owned());
        }
        let mut hosts = vec![];
        for at in 0..count {
            let (address, port) = (self.item("hostaddr", at), self.item("port", at % ports));
            hosts.push(Host {
                name: self.item("host", at).or(address).unwrap_or(DEFAULT_HOST).to_owned(),
                address: address.map(str::to_owned),
                port: port.map_or(Ok(DEFAULT_PORT), str::parse::<u16>).map_err(|_| "a port is invalid")?,
            });
        }
        if self.get("load_balance_hosts") == Some("random") {
            hosts.shuffle(&mut rand::rng());
        }
        Ok(hosts)
    }

    fn item(&self, keyword: &str, at: usize) -> Option<&str> {
        self.get(keyword)?.split(',').nth(at).filter(|item| !item.is_empty())
    }

    /// Describes a login that has succeeded with `config`, whose password may come from a file.
    pub(super) fn into_conninfo(mut self, config: &Config) -> Conninfo {
        // libpq's default is a Unix socket.
        if self.get("hostaddr").is_none() {
            self.set_default("host", DEFAULT_HOST);
        }
        self.keywords
            .retain(|keyword, _| !["application_name", "passfile", "password"].contains(&keyword.as_str()));
        let password = config.get_password().map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let pairs = self.keywords.iter().map(|(keyword, value)| (keyword.as_str(), value.as_str()));
        let with_password =
            conninfo::write(pairs.clone().chain(password.as_deref().map(|text| ("password", text))));
        let named = self.hosts().into_iter().flatten().filter(|_| self.get("hostaddr").is_none());
        let hosts = named.map(|host| (host.name, host.port)).collect();
        Conninfo { with_password, without_password: conninfo::write(pairs), password, hosts }
    }

    /// Returns the driver's configuration for one host, without `sslmode`. The driver refuses unknown keywords by name.
    pub(super) fn config(&self, host: &Host) -> Result<Config, String> {
        let pairs = self.keywords.iter().filter_map(|(keyword, value)| for_driver(keyword, value));
        let pairs = pairs.chain(host.address.as_deref().map(|address| ("hostaddr", address)));
        let mut config = conninfo::write(pairs)
            .parse::<Config>()
            .map_err(|error| error.source().map_or_else(|| error.to_string(), ToString::to_string))?;
        config.host(host.name.as_str()).port(host.port);
        let user = self.get("user").unwrap_or_default();
        if config.get_password().is_none()
            && let Some(file) = self.file("passfile", ".pgpass")
            && let Some(password) = passfile::password(&file, host, self.get("dbname").unwrap_or(user), user)
        {
            config.password(password);
        }
        Ok(config)
    }
}

/// Translates a parameter for the driver, unless it is handled here or asks for what holds anyway.
fn for_driver<'p>(keyword: &'p str, value: &'p str) -> Option<(&'p str, &'p str)> {
    match (keyword, value) {
        ("host" | "hostaddr" | "port" | "passfile" | "sslmode" | "sslrootcert" | "sslcert" | "sslkey", _)
        | ("replication", _)
        | ("gssencmode", "disable" | "prefer")
        | ("client_encoding", "auto" | "UTF8" | "utf8" | "UTF-8" | "utf-8")
        | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2")
        | ("ssl_max_protocol_version", "TLSv1.3")
        | ("sslcompression", "0")
        | ("sslsni", "1")
        // Every node presents itself as a primary.
        | ("target_session_attrs", "primary" | "prefer-standby") => None,
        ("keepalives_count", _) => Some(("keepalives_retries", value)),
        _ => Some((keyword, value)),
    }
}

fn system_user() -> Option<String> {
    // SAFETY: the call takes no argument and cannot fail.
    crate::pgwire::user_name(unsafe { libc::geteuid() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(url: Option<&str>, variables: &[(&str, &str)]) -> Parameters {
        let server = SqlServer { url: url.map(str::to_owned), server_cert: None };
        let env = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        Parameters::resolve(&server, "test", &env).unwrap()
    }

    fn hosts(parameters: &Parameters) -> Vec<String> {
        parameters.hosts().unwrap().iter().map(Host::to_string).collect()
    }

    #[test]
    fn the_url_overrides_the_service_and_the_service_the_environment() {
        let home = tempfile::tempdir().unwrap();
        let services = "[a]\nport=1\n[b]\n# comment\nuser=service\ndbname=service\n[c]\nport=3\n";
        std::fs::write(home.path().join(".pg_service.conf"), services).unwrap();
        let variables = [("HOME", home.path().to_str().unwrap()), ("PGDATABASE", "env"), ("PGPORT", "7")];
        let all = resolve(Some("postgres://url@h?service=b"), &variables);
        assert_eq!([all.get("user"), all.get("dbname")], [Some("url"), Some("service")]);
        assert_eq!(hosts(&all), ["h port 7"]);
    }

    #[test]
    fn hosts_get_their_ports() {
        assert_eq!(hosts(&resolve(None, &[])), ["127.0.0.1 port 5432"]);
        assert_eq!(hosts(&resolve(None, &[("PGHOST", "a,b"), ("PGPORT", "1")])), ["a port 1", "b port 1"]);
        assert_eq!(hosts(&resolve(Some("postgres://u@a:1,b"), &[])), ["a port 1", "b port 5432"]);
        assert!(resolve(None, &[("PGPORT", "1,2")]).hosts().is_err());
    }
}
