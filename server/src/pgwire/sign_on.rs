//! Asks a client for the credentials that an identity provider checks: as a cleartext password, or by SASL OAUTHBEARER (RFC 7628).

use super::auth::{Rejection, crowded, flush, gone, malformed, password_message, sasl_initial};
use super::encode;
use super::listener::Shared;
use crate::access::{Denial, Issuer, LoginSource, Method, Provider, UserMap};
use crate::proxy::client_connection::ClientConnection;
use pgwire::messages::startup::Authentication as Request;
use sql::SqlError;
use std::io;

pub(crate) const OAUTHBEARER: &str = "OAUTHBEARER";

/// One client's login by a provider.
pub(super) struct SignOn<'a> {
    pub(super) shared: &'a Shared,
    pub(super) provider: &'a Provider,
    pub(super) role: &'a str,
    pub(super) map: Option<&'a UserMap>,
    /// All that a rejected client is told.
    pub(super) error: SqlError,
}

/// The name under which the provider knows the client.
type Outcome = Result<String, Rejection>;

impl SignOn<'_> {
    pub(super) async fn run(&self, client: &mut ClientConnection, method: Method) -> io::Result<Outcome> {
        if let (Method::OAuth, Provider::Issuer(issuer)) = (method, self.provider) {
            return self.bearer(client, issuer).await;
        }
        let response = ask(client, &Request::CleartextPassword).await?;
        let password = response.strip_suffix(b"\0").filter(|text| !text.contains(&0));
        Ok(match password.map(std::str::from_utf8) {
            Some(Ok(password)) => self.verify(client.handshake.origin.source(), password).await,
            Some(Err(_)) => Err(Rejection::because(self.error.clone(), "the password is not UTF-8")),
            None => Err(malformed("invalid password packet size").into()),
        })
    }

    async fn bearer(&self, client: &mut ClientConnection, issuer: &Issuer) -> io::Result<Outcome> {
        let first = ask(client, &Request::SASL(vec![OAUTHBEARER.to_owned()])).await?;
        let message = sasl_initial(&first).filter(|(mechanism, _)| mechanism == OAUTHBEARER);
        let outcome = match message.as_ref().and_then(|(_, message)| bearer_token(message)) {
            None => return Ok(Err(malformed("malformed OAUTHBEARER message").into())),
            Some("") => Err(Rejection::because(self.error.clone(), "the client has asked for the issuer")),
            Some(token) => self.verify(client.handshake.origin.source(), token).await,
        };
        if outcome.is_err() {
            let status = serde_json::json!({
                "status": "invalid_token", "openid-configuration": issuer.discovery_url(), "scope": issuer.scope,
            });
            // The rejection is logged whether or not the client acknowledges this.
            drop(ask(client, &Request::SASLContinue(status.to_string().into())).await);
        }
        Ok(outcome)
    }

    /// The first delay spares the provider. The second one hands out the verdicts of concurrent guesses one by one.
    async fn verify(&self, source: LoginSource, secret: &str) -> Outcome {
        let Shared { pauses, issuer_keys, .. } = self.shared;
        pauses.throttle(&source, self.role, || (), |()| false).await.map_err(|_| crowded())?;
        let verdict = self.provider.verify(self.role, self.map, secret, issuer_keys).await;
        let is_wrong = matches!(verdict, Err(Denial::Invalid(_)));
        pauses.throttle(&source, self.role, || (), |()| is_wrong).await.map_err(|_| crowded())?;
        verdict.map_err(|(Denial::Invalid(why) | Denial::Unavailable(why))| {
            Rejection::because(self.error.clone(), why)
        })
    }
}

async fn ask(client: &mut ClientConnection, request: &Request) -> io::Result<Vec<u8>> {
    encode::authentication(&mut client.out, request);
    flush(&mut client.socket, &mut client.out).await?;
    password_message(&mut client.socket, &mut client.input).await??.ok_or_else(gone)
}

/// The token in a client's first message. It is empty if the client wants to know where to get one.
fn bearer_token(message: &str) -> Option<&str> {
    let pairs = message.strip_prefix(['n', 'y'])?.strip_prefix(",,\x01")?.strip_suffix("\x01\x01")?;
    let mut values = pairs.split('\x01').filter_map(|pair| pair.strip_prefix("auth="));
    let (Some(value), None) = (values.next(), values.next()) else { return None };
    match value.split_once(' ') {
        Some((scheme, token)) => scheme.eq_ignore_ascii_case("bearer").then(|| token.trim_start()),
        None => value.is_empty().then_some(""),
    }
}
