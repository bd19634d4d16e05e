//! Client admission: finds the matching rule (`access`) and runs the authentication that it requires.

use super::auth::{self, Rejection};
use super::listener::Shared;
use super::startup::Startup;
use crate::access::{ClientCert, Method, Transport};
use crate::config::Authentication;
use crate::proxy::client_connection::ClientConnection;
use crate::proxy::tunnel::Origin;
use crate::role::Services;
use sql::session::run::{self, Login};
use sql::{SqlError, SqlState};
use std::io;

/// The credentials that a client must present.
#[derive(Clone, Copy)]
struct AuthRequirement {
    method: Method,
    client_cert: Option<ClientCert>,
    /// Of the rule, if there is one.
    line: Option<i32>,
}

/// Returns the client's role, database and authentication method, or the reason for its rejection.
pub(super) async fn admit(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    services: &Services,
    startup: &Startup,
) -> io::Result<Result<(Login, Method), Rejection>> {
    let found = run::login(&services.sql, &startup.database, &startup.user)
        .and_then(|login| Ok((demand(&client_conn.handshake.origin, shared, startup, &login)?, login)));
    let (demand, login) = match found {
        Ok(found) => found,
        Err(error) => return Ok(Err(error.into())),
    };
    if let Err(rejection) = prove(client_conn, shared, services, startup, &login, demand).await? {
        return Ok(Err(Rejection { rule: demand.line, ..rejection }));
    }
    Ok(login
        .checked(&startup.database, &startup.user)
        .map(|login| (login, demand.method))
        .map_err(Rejection::from))
}

fn demand(
    origin: &Origin,
    shared: &Shared,
    startup: &Startup,
    login: &Login,
) -> Result<AuthRequirement, SqlError> {
    let Some(rules) = &origin.rules else {
        return without_rules(origin.transport(), shared).map(|method| AuthRequirement {
            method,
            client_cert: None,
            line: None,
        });
    };
    let is_member_of = |role: &str| login.groups.iter().any(|group| group == role);
    match rules.iter().find(|rule| rule.fits(origin.identity(startup), is_member_of)) {
        Some(rule) => {
            Ok(AuthRequirement { method: rule.method, client_cert: rule.client_cert, line: Some(rule.line) })
        }
        None => Err(not_authorized(format!("no pg_hba.conf entry for {}", described(origin, startup)))),
    }
}

/// Passwords and data leave the machine only encrypted.
fn without_rules(transport: Transport, shared: &Shared) -> Result<Method, SqlError> {
    match (shared.role.config.authentication, transport) {
        (Authentication::Trust, _) => Ok(Method::Trust),
        (Authentication::Password, Transport::Plain(address)) if !address.is_loopback() => {
            Err(not_authorized(format!("connections from {address} must use TLS"))
                .with_hint("Connect with sslmode=require or stronger."))
        }
        (Authentication::Password, _) => Ok(Method::Scram),
    }
}

async fn prove(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    services: &Services,
    startup: &Startup,
    login: &Login,
    AuthRequirement { method, client_cert, .. }: AuthRequirement,
) -> io::Result<Result<(), Rejection>> {
    let (origin, user) = (&client_conn.handshake.origin, &startup.user);
    if client_cert.is_some() && origin.client_name.is_none() {
        return Ok(Err(not_authorized("connection requires a valid client certificate".to_owned()).into()));
    }
    let is_another = client_cert == Some(ClientCert::VerifyFull) && origin.client_name.as_ref() != Some(user);
    let proved = match method {
        Method::Trust | Method::Cert => Ok(()),
        Method::Reject => Err(failed(method, origin, startup).into()),
        Method::Scram | Method::Md5 => {
            auth::password(client_conn, shared, startup, (login, method), services).await?
        }
        Method::Peer if origin.system_user.as_ref() == Some(user) => Ok(()),
        Method::Peer => {
            Err(Rejection::because(failed(method, origin, startup), "the system's user has another name"))
        }
    };
    if proved.is_ok() && is_another {
        let error = failed(method, &client_conn.handshake.origin, startup);
        return Ok(Err(Rejection::because(error, "the certificate has another common name")));
    }
    Ok(proved)
}

fn failed(method: Method, origin: &Origin, startup: &Startup) -> SqlError {
    let user = &startup.user;
    not_authorized(match method {
        Method::Scram | Method::Md5 => return auth::wrong_password(user),
        Method::Reject => format!("pg_hba.conf rejects connection for {}", described(origin, startup)),
        Method::Trust => format!("\"trust\" authentication failed for user \"{user}\""),
        Method::Cert => format!("certificate authentication failed for user \"{user}\""),
        Method::Peer => format!("Peer authentication failed for user \"{user}\""),
    })
}

fn described(origin: &Origin, Startup { user, database, .. }: &Startup) -> String {
    let host = match origin.transport() {
        Transport::Local => "[local]".to_owned(),
        Transport::Plain(address) | Transport::Tls(address) => address.to_canonical().to_string(),
    };
    let encryption = if origin.is_tls { "SSL encryption" } else { "no encryption" };
    format!("host \"{host}\", user \"{user}\", database \"{database}\", {encryption}")
}

fn not_authorized(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
}
