//! An OpenID Connect issuer: what its tokens must claim, and the discovery of its keys.

use super::token::{Claims, Key, Token};
use super::trust::{Authorities, is_loopback};
use super::{Denial, ProviderOptions};
use crate::access::{Method, UserMap, maps_to};
use crate::http_client::root_cause;
use parking_lot::Mutex;
use reqwest::{Client, Url, redirect};
use serde::Deserialize;
use sql::types::datetime::calendar::{UNIX_EPOCH_MICROS, now};
use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A key that the issuer has withdrawn is accepted for at most so long.
const KEY_LIFETIME: Duration = Duration::from_secs(600);
/// Anybody can present a token with an unknown key, so fetches are at least so far apart.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DOCUMENT_BYTES: usize = 1 << 20;
const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Issuer {
    url: String,
    audience: String,
    /// The claim that holds the client's name.
    claim: String,
    /// What a client without a token is told to ask the issuer for.
    pub(crate) scope: String,
    authorities: Authorities,
}

/// The keys of each issuer that a rule has named.
#[derive(Default)]
pub(crate) struct KeyCache(Mutex<HashMap<(String, Authorities), Arc<IssuerKeys>>>);

#[derive(Default)]
struct IssuerKeys {
    fetched: Mutex<Option<(Instant, Arc<[Key]>)>>,
    /// Held during a fetch. Tokens of known keys do not wait for it.
    last_fetch: tokio::sync::Mutex<Option<(Instant, Result<(), String>)>>,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Key>,
}

impl Issuer {
    pub(super) fn parse(method: Method, options: &mut ProviderOptions) -> Result<Issuer, String> {
        let url = options.require(method, "issuer")?;
        secure_url(&url)?;
        Ok(Issuer {
            url,
            audience: options.require(method, "audience")?,
            claim: options.take("claim").unwrap_or_else(|| "sub".to_owned()),
            scope: if method == Method::OAuth { options.require(method, "scope")? } else { String::new() },
            authorities: Authorities::parse(options),
        })
    }

    /// Clients are told this URL. libpq derives the issuer from it and compares that exactly, so a final slash must stay.
    pub(crate) fn discovery_url(&self) -> String {
        format!("{}{DISCOVERY_PATH}", self.url)
    }

    /// Returns the client's name.
    pub(super) async fn verify(
        &self,
        role: &str,
        map: Option<&UserMap>,
        text: &str,
        cache: &KeyCache,
    ) -> Result<String, Denial> {
        let invalid = |why: &str| Denial::Invalid(format!("the token {why}"));
        let token = Token::parse(text).ok_or_else(|| invalid("is not a JWT"))?;
        let keys = cache.0.lock().entry((self.url.clone(), self.authorities.clone())).or_default().clone();
        let mut claims = token.verify(&keys.current());
        if claims.is_none() {
            // In a task of its own, a fetch counts even if its login is given up.
            let fetched = tokio::spawn(keys.clone().refresh(self.clone())).await;
            fetched.unwrap_or_else(|error| Err(error.to_string())).map_err(Denial::Unavailable)?;
            claims = token.verify(&keys.current());
        }
        let claims = claims.ok_or_else(|| invalid("is not signed by a key of the issuer"))?;
        if let Some(why) = self.objection(claims) {
            return Err(invalid(why));
        }
        let name = claims.text(&self.claim).filter(|name| !name.contains('\0') && maps_to(map, name, role));
        name.map(str::to_owned).ok_or_else(|| invalid("names another role"))
    }

    fn objection(&self, claims: &Claims) -> Option<&'static str> {
        let now = (now() + UNIX_EPOCH_MICROS) as f64 / 1e6;
        let conditions = [
            (claims.is("iss", &self.url), "is from another issuer"),
            (claims.includes("aud", &self.audience), "is for another audience"),
            (claims.is_current(now), "has expired or is not valid yet"),
            (self.claim != "email" || claims.is_true("email_verified"), "has an unverified email address"),
        ];
        conditions.into_iter().find(|(holds, _)| !holds).map(|(_, why)| why)
    }

    async fn fetch_keys(&self) -> Result<Vec<Key>, Failure> {
        let tls = self.authorities.https_config().await?;
        let builder = Client::builder().redirect(redirect::Policy::none()).no_proxy().http1_only();
        let client = builder.timeout(REQUEST_TIMEOUT).use_preconfigured_tls(tls).build()?;
        // OpenID Connect Discovery 1.0, 4.1 removes a final slash.
        let document = format!("{}{DISCOVERY_PATH}", self.url.trim_end_matches('/'));
        let discovery: Discovery = serde_json::from_slice(&get(&client, &document).await?)?;
        if discovery.issuer != self.url {
            return Err("its discovery document names another issuer".into());
        }
        if self.url.starts_with("https:") && !discovery.jwks_uri.starts_with("https:") {
            return Err("its jwks_uri is not an https URL".into());
        }
        Ok(serde_json::from_slice::<KeySet>(&get(&client, &discovery.jwks_uri).await?)?.keys)
    }
}

impl IssuerKeys {
    fn current(&self) -> Arc<[Key]> {
        let fetched = self.fetched.lock().clone();
        fetched.filter(|(at, _)| at.elapsed() < KEY_LIFETIME).map(|(_, keys)| keys).unwrap_or_default()
    }

    async fn refresh(self: Arc<Self>, issuer: Issuer) -> Result<(), String> {
        let mut last = self.last_fetch.lock().await;
        if let Some((_, outcome)) = last.as_ref().filter(|(at, _)| at.elapsed() < FETCH_INTERVAL) {
            return outcome.clone();
        }
        let keys = issuer.fetch_keys().await;
        let keys = keys.map_err(|error| format!("issuer {}: {}", issuer.url, root_cause(&*error)));
        let outcome = keys.map(|keys| *self.fetched.lock() = Some((Instant::now(), keys.into())));
        *last = Some((Instant::now(), outcome.clone()));
        outcome
    }
}

fn secure_url(text: &str) -> Result<Url, String> {
    let is_local = |url: &Url| url.scheme() == "http" && url.host_str().is_some_and(is_loopback);
    let url = Url::parse(text).ok().filter(|url| url.scheme() == "https" || is_local(url));
    url.ok_or_else(|| format!("\"{text}\" is not an https URL"))
}

async fn get(client: &Client, url: &str) -> Result<Vec<u8>, Failure> {
    let mut response = client.get(secure_url(url)?).send().await?;
    if !response.status().is_success() {
        return Err(format!("{url} answers with {}", response.status()).into());
    }
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_DOCUMENT_BYTES {
            return Err(format!("{url} is longer than {MAX_DOCUMENT_BYTES} bytes").into());
        }
    }
    Ok(body)
}
