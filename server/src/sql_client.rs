//! The connection of a command to a running server, made as libpq makes it.
//!
//! `conninfo` parses `--url`, and `parameters` adds the service file, the `PG…` variables and the defaults. The hosts are tried in
//! turn, each with its password from the `passfile`. `tls` implements `sslmode`.

mod conninfo;
mod parameters;
mod passfile;
mod tls;

use crate::cli::SqlServer;
use crate::start::{StartError, failed};
use parameters::{Host, Parameters};
use std::error::Error;
use std::time::Duration;
use tls::Connector;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};

pub(crate) async fn connect(server: &SqlServer, application: &str) -> Result<Client, StartError> {
    let invalid = |why: String| failed(format!("invalid connection parameters: {why}"));
    let parameters =
        Parameters::resolve(server, application, &|name| std::env::var(name).ok()).map_err(invalid)?;
    let connector = Connector::new(&parameters).map_err(invalid)?;
    let mut failures = vec![];
    for host in parameters.hosts().map_err(invalid)? {
        let config = parameters.config(&host).map_err(invalid)?;
        // The driver's own timeout ends with the TCP handshake.
        let timeout = config.get_connect_timeout().copied().unwrap_or(Duration::MAX);
        match tokio::time::timeout(timeout, log_in(config, &host, &connector)).await {
            Ok(Ok(client)) => return Ok(client),
            Ok(Err(error)) => {
                failures.push(format!("{host}: {}", describe(&error)));
                if error.code() == Some(&SqlState::INVALID_PASSWORD) {
                    break;
                }
            }
            Err(_) => failures.push(format!("{host}: connect_timeout has expired")),
        }
    }
    Err(failed(format!("cannot connect: {}", failures.join("; "))))
}

async fn log_in(
    mut config: Config,
    host: &Host,
    connector: &Connector,
) -> Result<Client, tokio_postgres::Error> {
    let (first, fallback) = connector.attempts(host);
    let attempt = config.ssl_mode(first).connect(connector.clone()).await;
    let (client, connection) = match (attempt, fallback) {
        // An access rule may admit only connections with TLS, or only those without.
        (Err(error), Some(mode)) if error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION) => {
            config.ssl_mode(mode).connect(connector.clone()).await?
        }
        (attempt, _) => attempt?,
    };
    tokio::spawn(connection);
    Ok(client)
}

/// The driver's message is of little use without its source error.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), ToString::to_string)
}
