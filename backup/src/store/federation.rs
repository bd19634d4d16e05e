//! Google's workload identity federation: credential files of type `external_account`, which `object_store` cannot read.
//!
//! A token of another issuer, such as Kubernetes, is exchanged for an access token (RFC 8693). If the file names a service
//! account, that token is exchanged again for the account's.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use object_store::CredentialProvider;
use object_store::gcp::GcpCredential;
use reqwest::{Client, RequestBuilder, redirect};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const TIMEOUT: Duration = Duration::from_secs(30);
/// The lifetime that is requested for a service account's token, and the longest that is assumed for any.
const LIFETIME_SECONDS: u64 = 3600;
const MAX_RESPONSE_BYTES: usize = 1 << 20;

#[derive(Deserialize)]
struct ExternalAccount {
    audience: String,
    subject_token_type: String,
    token_url: String,
    service_account_impersonation_url: Option<String>,
    credential_source: CredentialSource,
}

/// Where the other issuer's token is.
#[derive(Deserialize)]
struct CredentialSource {
    file: Option<String>,
    url: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    #[serde(default)]
    format: Value,
    /// Marks an AWS source, whose `url` does not yield a token.
    environment_id: Option<String>,
}

pub(super) struct FederatedCredentials {
    account: ExternalAccount,
    client: Client,
    /// The access token, and when to renew it.
    cached: Mutex<Option<(Arc<GcpCredential>, Instant)>>,
}

impl FederatedCredentials {
    /// Returns `None` for any other file, which `object_store` reads or rejects.
    pub(super) fn read(path: &str) -> Result<Option<FederatedCredentials>, String> {
        let file = std::fs::read(path).ok().and_then(|bytes| serde_json::from_slice::<Value>(&bytes).ok());
        let Some(file) = file.filter(|file| file["type"] == "external_account") else { return Ok(None) };
        let account = serde_json::from_value(file).map_err(|error| format!("{path}: {error}"))?;
        let client = Client::builder().timeout(TIMEOUT).redirect(redirect::Policy::none()).build();
        let client = client.map_err(|error| error.to_string())?;
        Ok(Some(FederatedCredentials { account, client, cached: Mutex::default() }))
    }

    async fn credential(&self) -> Result<Arc<GcpCredential>, String> {
        let (mut cached, now) = (self.cached.lock().await, Instant::now());
        if let Some((credential, _)) = cached.as_ref().filter(|(_, renewal)| now < *renewal) {
            return Ok(credential.clone());
        }
        let (bearer, seconds) = self.exchange().await?;
        let credential = Arc::new(GcpCredential { bearer });
        *cached = Some((credential.clone(), now + Duration::from_secs(seconds.min(LIFETIME_SECONDS) / 2)));
        Ok(credential)
    }

    /// Returns an access token and its lifetime in seconds.
    async fn exchange(&self) -> Result<(String, u64), String> {
        let subject_token = self.subject_token().await?;
        let form = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
            ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token"),
            ("scope", SCOPE),
            ("audience", self.account.audience.as_str()),
            ("subject_token_type", self.account.subject_token_type.as_str()),
            ("subject_token", subject_token.as_str()),
        ];
        let response = parse(&send(self.client.post(&self.account.token_url).form(&form)).await?);
        let token = text_field(&response, "access_token")?;
        let Some(url) = &self.account.service_account_impersonation_url else {
            return Ok((token, response["expires_in"].as_u64().unwrap_or(0)));
        };
        let body = json!({ "scope": [SCOPE], "lifetime": format!("{LIFETIME_SECONDS}s") }).to_string();
        let request = self.client.post(url).bearer_auth(token).header("content-type", "application/json");
        let response = parse(&send(request.body(body)).await?);
        Ok((text_field(&response, "accessToken")?, LIFETIME_SECONDS))
    }

    /// The token is read each time, because its issuer rotates it.
    async fn subject_token(&self) -> Result<String, String> {
        let source = &self.account.credential_source;
        let text = match (&source.file, &source.url, &source.environment_id) {
            (Some(file), _, None) => {
                tokio::fs::read_to_string(file).await.map_err(|error| format!("{file}: {error}"))?
            }
            (None, Some(url), None) => {
                let mut request = self.client.get(url);
                for (name, value) in &source.headers {
                    request = request.header(name.as_str(), value.as_str());
                }
                send(request).await?
            }
            _ => {
                return Err(
                    "only a credential_source with a token in a file or at a URL is supported".to_owned()
                );
            }
        };
        match source.format["subject_token_field_name"].as_str() {
            Some(name) if source.format["type"] == "json" => text_field(&parse(&text), name),
            _ => Ok(text.trim().to_owned()),
        }
    }
}

async fn send(request: RequestBuilder) -> Result<String, String> {
    let mut response = request.send().await.map_err(|error| error.to_string())?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| error.to_string())? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(format!("the response of {} is too large", response.url()));
        }
        body.extend_from_slice(&chunk);
    }
    let text = String::from_utf8_lossy(&body).into_owned();
    if response.status().is_success() {
        return Ok(text);
    }
    let error = parse(&text);
    let reason = error["error_description"].as_str().or(error["error"]["message"].as_str());
    Err(format!("{} responds with {}: {}", response.url(), response.status(), reason.unwrap_or("no reason")))
}

/// Text that is not JSON has no fields.
fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

fn text_field(object: &Value, name: &str) -> Result<String, String> {
    object[name].as_str().map(str::to_owned).ok_or_else(|| format!("expected JSON with the field {name}"))
}

impl fmt::Debug for FederatedCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FederatedCredentials").finish_non_exhaustive()
    }
}

impl CredentialProvider for FederatedCredentials {
    type Credential = GcpCredential;

    fn get_credential<'s, 'f>(&'s self) -> BoxFuture<'f, object_store::Result<Arc<GcpCredential>>>
    where
        's: 'f,
        Self: 'f,
    {
        Box::pin(async move {
            self.credential().await.map_err(|why| object_store::Error::Generic {
                store: "GCS",
                source: format!("workload identity federation: {why}").into(),
            })
        })
    }
}
