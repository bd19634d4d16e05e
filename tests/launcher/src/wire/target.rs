//! The address and the login of a server, which `tokio-postgres` parses from a connection string.

use std::str::FromStr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio_postgres::config::{Config, Host};

/// Where to connect and as whom.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// Host name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// The ports of other nodes on the same host. Connections are dealt over all ports in turn.
    pub other_ports: Vec<u16>,
    /// Role.
    pub user: String,
    /// Password, sent only if the server requests it in clear text.
    pub password: Option<String>,
    /// Database.
    pub database: String,
    /// Settings of the session, as in libpq's PGOPTIONS; empty: none.
    pub options: String,
}

impl Target {
    /// Role and database `postgres` on loopback.
    pub fn local(port: u16) -> Target {
        Target {
            host: "127.0.0.1".into(),
            port,
            other_ports: vec![],
            user: "postgres".into(),
            password: None,
            database: "postgres".into(),
            options: String::new(),
        }
    }

    /// The port for a new connection.
    pub fn next_port(&self) -> u16 {
        static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
        let turn = CONNECTIONS.fetch_add(1, Relaxed) % (self.other_ports.len() + 1);
        self.other_ports.get(turn).copied().unwrap_or(self.port)
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Target, String> {
        let config: Config = text.parse().map_err(|error| format!("{text:?}: {error:?}"))?;
        let host = match config.get_hosts() {
            [] => "127.0.0.1",
            [Host::Tcp(name)] => name,
            _ => return Err(format!("{text:?}: expected one host with a TCP port")),
        };
        let user = config.get_user().unwrap_or("postgres");
        Ok(Target {
            host: host.into(),
            user: user.into(),
            password: config.get_password().map(|bytes| String::from_utf8_lossy(bytes).into()),
            database: config.get_dbname().unwrap_or(user).into(),
            options: config.get_options().unwrap_or_default().into(),
            ..Target::local(config.get_ports().first().copied().unwrap_or(5432))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_usual_forms() {
        let full: Target = "postgres://ann:pw@db:6000/shop?sslmode=disable".parse().expect("valid");
        assert_eq!((full.host.as_str(), full.port, full.database.as_str()), ("db", 6000, "shop"));
        assert_eq!(full.password.as_deref(), Some("pw"));
        let short: Target = "postgresql://127.0.0.1".parse().expect("valid");
        assert_eq!(
            (short.user.as_str(), short.port, short.database.as_str()),
            ("postgres", 5432, "postgres")
        );
        assert!("host=/tmp".parse::<Target>().is_err());
        assert!("postgres://h:notaport/db".parse::<Target>().is_err());
    }
}
