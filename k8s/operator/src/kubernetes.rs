//! A client of the Kubernetes API. It has no cache, so a read reflects all earlier writes.

use crate::error::{Error, Result, invalid};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use ureq::tls::{PemItem, TlsConfig, parse_pem};

const ACCOUNT_DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Enough for a list of 256 large pods.
const MAX_RESPONSE_BYTES: u64 = 32 << 20;

#[derive(Clone)]
pub(crate) struct Client {
    agent: ureq::Agent,
    url: String,
    /// The directory with the service account's files.
    account: PathBuf,
    write_options: String,
}

impl Client {
    /// The kubelet sets these variables in every container, so the operator needs no DNS.
    pub(crate) fn in_cluster() -> Result<Client> {
        let url = server_url(&variable("KUBERNETES_SERVICE_HOST")?, &variable("KUBERNETES_SERVICE_PORT")?);
        Client::new(url, ACCOUNT_DIRECTORY.into())
    }

    pub(crate) fn new(url: String, account: PathBuf) -> Result<Client> {
        let mut roots = vec![];
        for item in parse_pem(account_file(&account, "ca.crt")?.as_bytes()) {
            if let PemItem::Certificate(certificate) = item? {
                roots.push(certificate);
            }
        }
        #[expect(deprecated, reason = "ring is the project's one provider (deny.toml)")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = TlsConfig::builder().root_certs(roots.into()).unversioned_rustls_crypto_provider(provider);
        let config = ureq::Agent::config_builder()
            .tls_config(tls.build())
            .proxy(None)
            .http_status_as_error(false)
            .timeout_global(Some(REQUEST_TIMEOUT));
        let write_options = "fieldManager=phantomdb-operator&fieldValidation=Strict".to_owned();
        Ok(Client { agent: config.build().into(), url, account, write_options })
    }

    /// The namespace in which the operator runs.
    pub(crate) fn namespace(&self) -> Result<String> {
        account_file(&self.account, "namespace")
    }

    /// A client whose writes Kubernetes only checks.
    pub(crate) fn dry_run(&self) -> Client {
        Client { write_options: format!("{}&dryRun=All", self.write_options), ..self.clone() }
    }

    pub(crate) fn get(&self, path: &str) -> Result<Option<Value>> {
        match self.send("GET", path, "json", "") {
            Err(Error::Api { code: 404, .. }) => Ok(None),
            response => response.map(Some),
        }
    }

    pub(crate) fn list(&self, path: &str) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(self.send("GET", path, "json", "")?["items"].take())?)
    }

    pub(crate) fn create(&self, object: &Value) -> Result<Value> {
        self.post(&collection_of(object), object)
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.write("POST", path, "json", body)
    }

    /// Fails with 409 if the object has changed since it was read.
    pub(crate) fn replace(&self, path: &str, object: &Value) -> Result<Value> {
        self.write("PUT", path, "json", object)
    }

    pub(crate) fn patch(&self, path: &str, changes: &Value) -> Result<Value> {
        self.write("PATCH", path, "merge-patch+json", changes)
    }

    /// Server-side apply: it creates the object, or sets these fields and removes those that only an earlier call had.
    pub(crate) fn apply(&self, object: &Value) -> Result<Value> {
        let path = format!("{}?{}&force=true", path_of(object), self.write_options);
        self.send("PATCH", &path, "apply-patch+yaml", &object.to_string())
    }

    /// This ignores `dry_run`, which Kubernetes expects in the options.
    pub(crate) fn delete(&self, path: &str, options: &Value) -> Result<Value> {
        self.send("DELETE", path, "json", &options.to_string())
    }

    fn write(&self, method: &str, path: &str, format: &str, body: &Value) -> Result<Value> {
        self.send(method, &format!("{path}?{}", self.write_options), format, &body.to_string())
    }

    fn send(&self, method: &str, path: &str, format: &str, body: &str) -> Result<Value> {
        // The kubelet renews the token.
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url))
            .header("Authorization", format!("Bearer {}", account_file(&self.account, "token")?.trim()))
            .header("Content-Type", format!("application/{format}"));
        let mut response = match body {
            "" => self.agent.run(request.body(()).map_err(ureq::Error::from)?)?,
            _ => self.agent.run(request.body(body).map_err(ureq::Error::from)?)?,
        };
        let body = response.body_mut().with_config().limit(MAX_RESPONSE_BYTES).read_to_string()?;
        let parsed = serde_json::from_str::<Value>(&body);
        if response.status().is_success() {
            return Ok(parsed?);
        }
        let message = parsed.map_or(body, |status| text(&status["message"]).to_owned());
        Err(Error::Api { code: response.status().as_u16(), message })
    }
}

fn server_url(host: &str, port: &str) -> String {
    if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") }
}

pub(crate) fn variable(name: &str) -> Result<String> {
    std::env::var(name).or_else(|_| invalid(format!("{name} is not set; the operator has to run in a pod")))
}

fn account_file(account: &Path, name: &str) -> Result<String> {
    let path = account.join(name);
    std::fs::read_to_string(&path)
        .or_else(|error| invalid(format!("{}: {error}; the operator has to run in a pod", path.display())))
}

pub(crate) fn path_of(object: &Value) -> String {
    format!("{}/{}", collection_of(object), text(&object["metadata"]["name"]))
}

/// All kinds that the operator writes have a regular plural.
fn collection_of(object: &Value) -> String {
    let (version, kind) = (text(&object["apiVersion"]), text(&object["kind"]).to_lowercase());
    let root = if version == "v1" { "api" } else { "apis" };
    format!("/{root}/{version}/namespaces/{}/{kind}s", text(&object["metadata"]["namespace"]))
}

/// Kubernetes omits an empty string.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Kubernetes omits an empty list.
pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(crate) fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// The bytes of a quantity such as `1.5Gi`.
pub(crate) fn bytes(quantity: &str) -> Result<u64> {
    let number = quantity.trim_end_matches(char::is_alphabetic);
    let unit = &quantity[number.len()..];
    let power =
        |base: f64, units: [&str; 6]| Some(base.powi(units.iter().position(|it| *it == unit)? as i32));
    let factor = match unit {
        "m" => Some(0.001),
        _ => {
            power(1000.0, ["", "k", "M", "G", "T", "P"]).or(power(1024.0, ["", "Ki", "Mi", "Gi", "Ti", "Pi"]))
        }
    };
    match (number.parse::<f64>(), factor) {
        (Ok(number), Some(factor)) => Ok((number * factor).round() as u64),
        _ => invalid(format!("{quantity:?} is not a size")),
    }
}

#[cfg(test)]
mod tests {
    use super::{bytes, server_url};

    #[test]
    fn the_server_may_have_an_address_of_either_family() {
        assert_eq!(server_url("127.0.0.1", "443"), "https://127.0.0.1:443");
        assert_eq!(server_url("::1", "6443"), "https://[::1]:6443");
    }

    #[test]
    fn a_quantity_equals_its_canonical_form() {
        for (given, canonical) in
            [("1.5Gi", "1536Mi"), ("1.1Gi", "1181116006400m"), ("2G", "2e9"), ("1Ki", "1024")]
        {
            assert_eq!(bytes(given).unwrap(), bytes(canonical).unwrap());
        }
        assert!(bytes("1GB").is_err() && bytes("").is_err());
    }
}
