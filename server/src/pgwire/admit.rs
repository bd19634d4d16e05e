//! Client admission: finds the matching rule (`access`) and runs the authentication that it requires.

use super::auth::{self, Rejection};
use super::listener::Shared;
use super::sign_on::SignOn;
use super::startup::Startup;
use crate::access::{ClientCert, Method, Provider, ProviderOptions, Transport, UserMap, maps_to};
use crate::config::Authentication;
use crate::proxy::client_connection::ClientConnection;
use crate::proxy::tunnel::Origin;
use crate::role::Services;
use sql::session::run::{self, Login};
use sql::{SqlError, SqlState};
use std::io;
use std::sync::Arc;

/// The credentials that a client must present.
struct AuthRequirement {
    method: Method,
    client_cert: Option<ClientCert>,
    options: ProviderOptions,
    map: Option<Arc<UserMap>>,
    /// Of the rule, if there is one.
    line: Option<i32>,
}

/// A client that may start a session.
pub(super) struct Admission {
    pub(super) login: Login,
    pub(super) method: Method,
    /// The value of SYSTEM_USER.
    pub(super) system_user: Option<String>,
}

pub(super) async fn admit(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    services: &Services,
    startup: &Startup,
) -> io::Result<Result<Admission, Rejection>> {
    let found = run::login(&services.sql, &startup.database, &startup.user)
        .and_then(|login| Ok((demand(&client_conn.handshake.origin, shared, startup, &login)?, login)));
    let (demand, login) = match found {
        Ok(found) => found,
        Err(error) => return Ok(Err(error.into())),
    };
    let (method, rule) = (demand.method, demand.line);
    let system_user = match prove(client_conn, shared, services, startup, &login, demand).await? {
        Ok(name) => name.map(|name| format!("{}:{name}", method.name())),
        Err(rejection) => return Ok(Err(Rejection { rule, ..rejection })),
    };
    Ok(login
        .checked(&startup.database, &startup.user)
        .map(|login| Admission { login, method, system_user })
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
            options: ProviderOptions::default(),
            map: None,
            line: None,
        });
    };
    let is_member_of = |role: &str| login.groups.iter().any(|group| group == role);
    match rules.iter().find(|rule| rule.fits(origin.identity(startup), is_member_of)) {
        Some(rule) => Ok(AuthRequirement {
            method: rule.method,
            client_cert: rule.client_cert,
            options: rule.options.clone(),
            map: rule.map.clone(),
            line: Some(rule.line),
        }),
        None => Err(not_authorized(format!("no pg_hba.conf entry for {}", described(origin, startup)))),
    }
}

fn without_rules(transport: Transport, shared: &Shared) -> Result<Method, SqlError> {
    match shared.role.config.authentication {
        Authentication::Trust => Ok(Method::Trust),
        Authentication::Password => require_encryption(transport).map(|()| Method::Scram),
    }
}

/// Passwords and data leave the machine only encrypted.
fn require_encryption(transport: Transport) -> Result<(), SqlError> {
    match transport {
        Transport::Plain(address) if !address.to_canonical().is_loopback() => {
            Err(not_authorized(format!("connections from {address} must use TLS"))
                .with_hint("Connect with sslmode=require or stronger."))
        }
        _ => Ok(()),
    }
}

/// Returns the name that the client has proved to be its own, if any.
async fn prove(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    services: &Services,
    startup: &Startup,
    login: &Login,
    AuthRequirement { method, client_cert, options, map, .. }: AuthRequirement,
) -> io::Result<Result<Option<String>, Rejection>> {
    let (origin, user) = (&client_conn.handshake.origin, &startup.user);
    if client_cert.is_some() && origin.client_name.is_none() {
        return Ok(Err(not_authorized("connection requires a valid client certificate".to_owned()).into()));
    }
    let map = map.as_deref();
    let is_user = |name: &Option<String>| name.as_ref().is_some_and(|name| maps_to(map, name, user));
    let is_another = client_cert == Some(ClientCert::VerifyFull) && !is_user(&origin.client_name);
    let proved = match method {
        Method::Trust => Ok(None),
        Method::Cert => Ok(origin.client_name.as_ref().map(|name| format!("CN={name}"))),
        Method::Reject => Err(failed(method, origin, startup).into()),
        Method::Scram | Method::Md5 => {
            auth::password(client_conn, shared, startup, (login, method), services)
                .await?
                .map(|()| Some(user.clone()))
        }
        Method::Ldap | Method::OAuth | Method::Jwt => {
            if let Err(error) = require_encryption(origin.transport()) {
                return Ok(Err(error.into()));
            }
            let error = failed(method, origin, startup);
            let Ok(Some(provider)) = Provider::parse(method, options) else {
                return Ok(Err(Rejection::because(
                    error,
                    "this node does not understand the rule's options",
                )));
            };
            let sign_on = SignOn { shared, provider: &provider, role: user, map, error };
            Box::pin(sign_on.run(client_conn, method)).await?.map(Some)
        }
        Method::Peer if is_user(&origin.system_user) => Ok(origin.system_user.clone()),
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
        Method::Ldap => format!("LDAP authentication failed for user \"{user}\""),
        Method::OAuth => format!("OAuth bearer authentication failed for user \"{user}\""),
        Method::Jwt => format!("JWT authentication failed for user \"{user}\""),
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
