//! The connection of a command to a running server, made as libpq makes it.
//!
//! `conninfo` parses `--url`, and `parameters` adds the service file, the `PG…` variables and the defaults. The hosts are tried in
//! turn, each with its password from the `passfile`. An `endpoint` opens the socket, `tls` implements `sslmode`, and `login` authenticates.
//! `publisher` offers such connections to subscriptions.

mod conninfo;
mod endpoint;
mod login;
mod parameters;
mod passfile;
mod publisher;
mod tls;

pub(crate) use publisher::Publishers;

use crate::cli::{SqlServer, WithServer};
use crate::start::{StartError, failed};
use endpoint::Endpoint;
use login::Session;
use parameters::Parameters;
use shell::Login;
use sql::SqlState;
use std::time::Duration;
use tls::Connector;
use transfer::{Connection, Error, Wire};

const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn connect(server: &SqlServer, application: &str) -> Result<Wire, StartError> {
    let parameters = resolve(server, application, &Login::default()).map_err(failed)?;
    try_hosts(&parameters).await.map(|(session, _)| session.wire).map_err(failed)
}

/// Runs a command of the crate `shell`, and exits with its code.
pub(crate) fn run(
    name: &str,
    WithServer { command, server }: &WithServer<impl shell::Command>,
) -> Result<(), String> {
    crate::machine::raise_file_limit()
        .map_err(|error| format!("cannot raise the limit of open files: {error}"))?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the runtime: {error}"))?;
    let exit = shell::Client::run(command, runtime.handle().clone(), &|login| {
        let parameters = resolve(server, &format!("phantomdb {name}"), login)?;
        let (Session { wire, cancel_request, .. }, endpoint) = runtime.block_on(try_hosts(&parameters))?;
        let conninfo = parameters.into_conninfo(&endpoint.config);
        let handle = runtime.handle().clone();
        // A request that fails is repeated for as long as the statement runs.
        let cancel = move || {
            _ = handle.block_on(async {
                tokio::time::timeout(CANCEL_TIMEOUT, endpoint.send(&cancel_request)).await
            })
        };
        let mut connection = Connection::new(wire, runtime.handle().clone(), Box::new(cancel));
        connection.conninfo = conninfo;
        Ok(connection)
    });
    crate::machine::exit(exit as i32)
}

fn invalid(why: String) -> Error {
    Error::connection(format!("invalid connection parameters: {why}"))
}

fn resolve(server: &SqlServer, application: &str, login: &Login) -> transfer::Result<Parameters> {
    let other = login.other_url.clone().map(|url| SqlServer { url: Some(url), server_cert: None });
    // The files have an entry for each server. The other variables, such as PGPASSWORD, are meant for one.
    let applies = |name: &str| other.is_none() || ["HOME", "PGPASSFILE", "PGSERVICEFILE"].contains(&name);
    let env = |name: &str| std::env::var(name).ok().filter(|_| applies(name));
    let mut parameters =
        Parameters::resolve(other.as_ref().unwrap_or(server), application, &env).map_err(invalid)?;
    parameters.apply(login).map_err(invalid)?;
    Ok(parameters)
}

async fn try_hosts(parameters: &Parameters) -> transfer::Result<(Session, Endpoint)> {
    let connector = Connector::new(parameters).map_err(invalid)?;
    let mut failures = vec![];
    for host in parameters.hosts().map_err(invalid)? {
        let config = parameters.config(&host).map_err(invalid)?;
        let timeout = config.get_connect_timeout().copied().unwrap_or(Duration::MAX);
        let replication = parameters.get("replication").map(str::to_owned);
        let mut endpoint = Endpoint { host, config, replication, connector: connector.clone(), peer: None };
        match tokio::time::timeout(timeout, log_in(&mut endpoint)).await {
            Ok(Ok(session)) => return Ok((session, endpoint)),
            Ok(Err(error)) => {
                failures.push(format!("{}: {}", endpoint.host, describe(&error)));
                if error.code == SqlState::INVALID_PASSWORD.code() {
                    break;
                }
            }
            Err(_) => failures.push(format!("{}: connect_timeout has expired", endpoint.host)),
        }
    }
    Err(Error::connection(format!("cannot connect: {}", failures.join("; "))))
}

async fn log_in(endpoint: &mut Endpoint) -> transfer::Result<Session> {
    let (first, fallback) = endpoint.connector.attempts(&endpoint.host);
    endpoint.config.ssl_mode(first);
    match (Session::open(endpoint).await, fallback) {
        // An access rule may admit only connections with TLS, or only those without.
        (Err(error), Some(mode)) if error.code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION.code() => {
            endpoint.config.ssl_mode(mode);
            Session::open(endpoint).await
        }
        (attempt, _) => attempt,
    }
}

/// Puts the severity before an error of the server.
pub(crate) fn describe(error: &Error) -> String {
    if error.severity.is_empty() { error.to_string() } else { format!("{}: {error}", error.severity) }
}
