//! The HTTP client for saga steps. It connects only to the URLs in `saga-urls`: it follows no redirect and uses no proxy.
//! The saga runner enforces a step's timeout by dropping the call.

use crate::config::{Config, ConfigError, saga_headers};
use axum::http::uri::PathAndQuery;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use reqwest::{Certificate, Client, Url, redirect};
use sql::saga::call::{CallError, HttpClient, Request, Response};
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

/// A longer response body leaves the outcome of the call unknown.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Per host.
const MAX_IDLE_CONNECTIONS: usize = 64;

pub(crate) struct SagaHttpClient(RwLock<Arc<SagaTargets>>);

/// The services that sagas may call, by name.
pub(crate) struct SagaTargets {
    client: Client,
    urls: BTreeMap<String, Url>,
    headers: BTreeMap<String, HeaderMap>,
}

impl SagaHttpClient {
    pub(crate) fn new(targets: SagaTargets) -> SagaHttpClient {
        SagaHttpClient(RwLock::new(Arc::new(targets)))
    }

    /// Calls in flight finish with the previous targets.
    pub(crate) fn set_targets(&self, targets: SagaTargets) {
        *self.0.write() = Arc::new(targets);
    }
}

impl HttpClient for SagaHttpClient {
    fn post(&self, request: Request) -> BoxFuture<'static, Result<Response, CallError>> {
        let targets = self.0.read().clone();
        Box::pin(async move { targets.post(request).await })
    }
}

impl SagaTargets {
    /// Reads the certificate authorities and the headers file.
    pub(crate) fn load(config: &Config) -> Result<SagaTargets, ConfigError> {
        let subject = if config.saga_tls_ca.is_some() { "saga-tls-ca" } else { "saga-urls" };
        let client =
            client(config).map_err(|error| ConfigError(format!("{subject}: {}", root_cause(&*error))))?;
        Ok(SagaTargets { client, urls: config.saga_urls.clone(), headers: saga_headers::load(config)? })
    }

    async fn post(&self, request: Request) -> Result<Response, CallError> {
        let base = self.urls.get(&request.target).ok_or_else(|| {
            let message = format!("the target \"{}\" is not among the server's saga-urls", request.target);
            CallError::Rejected(message)
        })?;
        let mut headers = self.headers.get(&request.target).cloned().unwrap_or_default();
        headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static("application/json"));
        let post = self.client.post(url_below(base, &request.path)?).headers(headers);
        let post =
            post.header(saga_headers::IDEMPOTENCY_KEY, request.key).body(request.body.unwrap_or_default());
        let response = post.send().await.map_err(|error| call_error(base, error))?;
        let status = response.status();
        let mut body = read_body(base, response).await?;
        if let Some(headers) = self.headers.get(&request.target).filter(|_| !status.is_success()) {
            body = saga_headers::redact(body, headers);
        }
        Ok(Response { status: status.as_u16(), body })
    }
}

fn client(config: &Config) -> Result<Client, Box<dyn Error>> {
    let mut builder = Client::builder()
        .redirect(redirect::Policy::none())
        .no_proxy()
        .http1_only()
        .pool_max_idle_per_host(MAX_IDLE_CONNECTIONS)
        .tls_built_in_root_certs(config.saga_urls.values().any(|url| url.scheme() == "https"));
    if let Some(file) = &config.saga_tls_ca {
        for authority in crate::tls::certificates(file)? {
            builder = builder.add_root_certificate(Certificate::from_der(&authority)?);
        }
    }
    Ok(builder.build()?)
}

/// Appends a step's path to the configured URL, and rejects a path that could leave it.
fn url_below(base: &Url, path: &str) -> Result<Url, CallError> {
    if has_parent_segment(path) {
        return Err(CallError::Rejected(format!("the path \"{path}\" must not contain a \"..\" segment")));
    }
    let invalid = |error: &dyn Error| CallError::Rejected(format!("the path \"{path}\": {error}"));
    // `Url` would read a backslash as a slash, and drop the tabs and line breaks that `PathAndQuery` rejects.
    let absolute = format!("/{}", path.strip_prefix('/').unwrap_or(path).replace('\\', "%5C"));
    let checked: PathAndQuery = absolute.parse().map_err(|error| invalid(&error))?;
    Url::parse(&format!("{}{checked}", base.as_str().trim_end_matches('/'))).map_err(|error| invalid(&error))
}

/// Whether a server or proxy could read a segment of the path as `..`. Some decode escapes more than once, take a
/// backslash for a slash, trim blanks, or cut a segment at `;`.
fn has_parent_segment(path: &str) -> bool {
    let decoded = fully_decoded(path.split_once('?').map_or(path, |(path, _)| path));
    decoded.split(|byte| b"/\\;?#\0".contains(byte)).any(|segment| segment.trim_ascii() == b"..")
}

/// Decodes percent escapes, including those that decoding produces, in one pass.
fn fully_decoded(path: &str) -> Vec<u8> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut decoded = Vec::with_capacity(path.len());
    for byte in path.bytes() {
        decoded.push(byte);
        while let [.., b'%', high, low] = decoded[..]
            && let Some((high, low)) = digit(high).zip(digit(low))
        {
            decoded.truncate(decoded.len() - 3);
            decoded.push((high * 16 + low) as u8);
        }
    }
    decoded
}

async fn read_body(base: &Url, mut response: reqwest::Response) -> Result<String, CallError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| call_error(base, error))? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(CallError::NoResponse(format!(
                "the response is longer than {MAX_RESPONSE_BYTES} bytes"
            )));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Names the host only: the path of a webhook can be a secret.
fn call_error(base: &Url, error: reqwest::Error) -> CallError {
    let error = error.without_url();
    let message = format!("{}: {}", base.authority(), root_cause(&error));
    if error.is_builder() {
        CallError::Rejected(message)
    } else if error.is_connect() {
        CallError::NotSent(message)
    } else {
        CallError::NoResponse(format!("no complete response from {message}"))
    }
}

pub(crate) fn root_cause(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
