//! The checks that every request to the console or the API passes before its route sees it.

use super::Status;
use super::api::ApiError;
use super::port::Client;
use crate::config::{Authentication, ConsoleConfig, ConsoleMode};
use crate::proxy::tunnel::Origin;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{self, HeaderName};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use sql::SqlState;
use std::net::IpAddr;
use std::sync::Arc;

/// A proxy on this machine sets one of these. Their values are never trusted.
const PROXY_HEADERS: [&str; 4] = ["forwarded", "x-forwarded-for", "x-real-ip", "via"];

/// Defaults for every response; a route may set its own.
const RESPONSE_HEADERS: [(&str, &str); 5] = [
    ("cache-control", "no-store"),
    ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refusal {
    Remote,
    Host,
    Unencrypted,
    Origin,
    ContentType,
}

pub(super) async fn check(
    State((config, status)): State<(Arc<ConsoleConfig>, Arc<Status>)>,
    ConnectInfo(client): ConnectInfo<Client>,
    request: Request,
    next: Next,
) -> Response {
    let Some(backend) = status.get() else { return ApiError::unavailable().into_response() };
    let (authentication, headers) = (backend.shared.role.config.authentication, request.headers());
    let mut response = match admit(&config, authentication, &client.origin(), request.method(), headers) {
        Ok(()) => next.run(request).await,
        Err(Refusal::Unencrypted) if request.uri().path() == "/" => {
            let host = text(headers, header::HOST).unwrap_or_default();
            Redirect::temporary(&format!("https://{host}/")).into_response()
        }
        Err(refusal) => refusal.error().into_response(),
    };
    for (name, value) in RESPONSE_HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

fn admit(
    config: &ConsoleConfig,
    authentication: Authentication,
    origin: &Origin,
    method: &Method,
    headers: &HeaderMap,
) -> Result<(), Refusal> {
    let is_loopback = origin.peer.address().is_some_and(|peer| peer.ip().to_canonical().is_loopback());
    let is_proxied = PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
    if config.mode != ConsoleMode::On && (!is_loopback || is_proxied) {
        return Err(Refusal::Remote);
    }
    let host = text(headers, header::HOST).filter(|host| is_our_host(config, host)).ok_or(Refusal::Host)?;
    if authentication == Authentication::Password && !is_loopback && !origin.is_tls {
        return Err(Refusal::Unencrypted);
    }
    // A plain connection may come from a proxy that terminates TLS.
    let is_our_page = |page: &HeaderValue| {
        *page == format!("https://{host}") || (!origin.is_tls && *page == format!("http://{host}"))
    };
    if !headers.get_all(header::ORIGIN).iter().all(is_our_page) {
        return Err(Refusal::Origin);
    }
    // A foreign page cannot send this type without a preflight request, which is never granted.
    let media_type = text(headers, header::CONTENT_TYPE).and_then(|value| value.split(';').next());
    let is_json = media_type.is_some_and(|name| name.trim().eq_ignore_ascii_case("application/json"));
    if method == Method::POST && !is_json {
        return Err(Refusal::ContentType);
    }
    Ok(())
}

/// Stops DNS rebinding, by which a foreign page would reach this port under its own name.
fn is_our_host(config: &ConsoleConfig, host: &str) -> bool {
    let Some(authority) = host.parse::<Authority>().ok().filter(|_| !host.contains('@')) else {
        return false;
    };
    let name = authority.host();
    name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || config.hosts.iter().any(|known| known.eq_ignore_ascii_case(name))
}

pub(super) fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

impl Refusal {
    fn error(self) -> ApiError {
        let denied = |status, message| ApiError::new(status, SqlState::INSUFFICIENT_PRIVILEGE, message);
        match self {
            Refusal::Remote => {
                denied(StatusCode::FORBIDDEN, "the console serves only clients on its own machine")
                    .with_hint("Start the node with --console on, or use an SSH tunnel.")
            }
            Refusal::Host => {
                denied(StatusCode::MISDIRECTED_REQUEST, "the Host header does not name this node")
                    .with_hint("Add the name to --http-hosts.")
            }
            Refusal::Unencrypted => denied(StatusCode::FORBIDDEN, "clients on other machines must use TLS")
                .with_hint("Use https:// with the same port."),
            Refusal::Origin => denied(StatusCode::FORBIDDEN, "requests from other origins are not allowed"),
            Refusal::ContentType => ApiError::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                SqlState::PROTOCOL_VIOLATION,
                "the content type must be application/json",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Authentication::{Password, Trust};
    use ConsoleMode::{Auto, On};
    use sql::shared::Peer;

    fn config(mode: ConsoleMode) -> ConsoleConfig {
        ConsoleConfig { mode, hosts: vec!["db.test".to_owned()], dir: None }
    }

    #[test]
    fn other_machines_need_console_on_and_tls() {
        let headers = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static("db.test:8080"))]);
        for (mode, authentication, peer, is_tls, expected) in [
            (Auto, Trust, "127.0.0.1:1", false, Ok(())),
            (Auto, Password, "[::ffff:127.0.0.1]:1", false, Ok(())),
            (Auto, Trust, "192.0.2.1:1", false, Err(Refusal::Remote)),
            (Auto, Password, "192.0.2.1:1", true, Err(Refusal::Remote)),
            (On, Password, "192.0.2.1:1", false, Err(Refusal::Unencrypted)),
            (On, Password, "192.0.2.1:1", true, Ok(())),
            (On, Trust, "192.0.2.1:1", false, Ok(())),
        ] {
            let origin = Origin { is_tls, ..Origin::new(Peer::Tcp(peer.parse().unwrap())) };
            let admitted = admit(&config(mode), authentication, &origin, &Method::GET, &headers);
            assert_eq!(admitted, expected, "{mode:?} {authentication:?} {peer} {is_tls}");
        }
    }

    #[test]
    fn only_known_names_and_addresses_are_our_hosts() {
        for host in ["localhost", "LOCALHOST:1", "192.0.2.1:8080", "[::1]:8080", "DB.test"] {
            assert!(is_our_host(&config(Auto), host), "{host}");
        }
        for host in ["", "x.test", "localhost.x.test", "127.0.0.1.x.test", "x.test@localhost", "a.db.test"] {
            assert!(!is_our_host(&config(Auto), host), "{host}");
        }
    }
}
