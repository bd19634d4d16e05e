//! Connection URLs. tokio-postgres can neither replace a configuration's hosts nor read `verify-full`, so they are split here.

use crate::Error;
use percent_encoding::percent_decode_str;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use tokio_postgres::Config;

const DEFAULT_PORT: u16 = 5432;

/// `{scheme_and_user}{seeds}/{database}?{params}`, still percent-encoded. It has no `Debug`, because it has the password.
pub(crate) struct Url {
    scheme_and_user: String,
    pub(crate) seeds: Vec<String>,
    database: String,
    params: Vec<(String, String)>,
}

fn invalid() -> Error {
    Error::Config("the connection URL is invalid".to_owned())
}

impl Url {
    pub(crate) fn parse(text: &str) -> Result<Url, Error> {
        let rest = ["postgresql://", "postgres://"].iter().find_map(|scheme| text.strip_prefix(scheme));
        let rest = rest.ok_or_else(invalid)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (user, hosts) = authority.split_at(authority.find('@').map_or(0, |at| at + 1));
        // Signs of a badly escaped password, which a driver might quote.
        if database.contains('@') || !text.split('%').skip(1).all(starts_with_hex_byte) {
            return Err(invalid());
        }
        let params = query.split('&').filter(|param| !param.is_empty()).map(|param| {
            let (name, value) =
                param.split_once('=').filter(|(name, _)| !["host", "hostaddr", "port"].contains(name))?;
            Some((name.to_owned(), value.to_owned()))
        });
        let url = Url {
            scheme_and_user: format!("postgresql://{user}"),
            seeds: hosts.split(',').map(address).collect::<Option<_>>().ok_or_else(invalid)?,
            database: database.to_owned(),
            params: params.collect::<Option<_>>().ok_or_else(invalid)?,
        };
        url.seeds.iter().try_for_each(|seed| url.config(seed).map(drop))?;
        Ok(url)
    }

    /// The URL of one node, with the parameters to `keep` after the `defaults`.
    pub(crate) fn of_node(&self, node: &str, keep: impl Fn(&str) -> bool, defaults: &str) -> String {
        let kept = self.params.iter().filter(|(name, _)| keep(name));
        let query: String = kept.map(|(name, value)| format!("&{name}={value}")).collect();
        format!("{}{node}/{}?{defaults}{query}", self.scheme_and_user, self.database)
    }

    pub(crate) fn config(&self, node: &str) -> Result<Config, Error> {
        let mode =
            if self.param("sslmode") == Some("disable") { "sslmode=disable" } else { "sslmode=require" };
        self.of_node(node, |name| !["sslmode", "sslrootcert"].contains(&name), mode)
            .parse()
            .map_err(|_| invalid())
    }

    /// Every mode but `disable` verifies the certificate and the host name.
    pub(crate) fn tls(&self) -> Result<ClientConfig, Error> {
        let failed = |error: &dyn std::fmt::Display| Error::Config(format!("sslrootcert: {error}"));
        let mut roots = RootCertStore::empty();
        if self.param("sslmode") != Some("disable") {
            let path =
                self.param("sslrootcert").ok_or_else(|| failed(&"it is required unless sslmode=disable"))?;
            let path = percent_decode_str(path).decode_utf8_lossy();
            for certificate in CertificateDer::pem_file_iter(&*path).map_err(|error| failed(&error))? {
                roots.add(certificate.map_err(|error| failed(&error))?).map_err(|error| failed(&error))?;
            }
        }
        #[expect(
            deprecated,
            reason = "the server uses ring too, and `Options::tls` takes any other provider"
        )]
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().map_err(|error| failed(&error))?;
        Ok(builder.with_root_certificates(roots).with_no_client_auth())
    }

    fn param(&self, name: &str) -> Option<&str> {
        self.params.iter().rev().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }
}

fn starts_with_hex_byte(text: &str) -> bool {
    text.as_bytes().first_chunk::<2>().is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
}

/// `host:port` or `[host]:port`, from one of these with or without the port.
pub(crate) fn address(text: &str) -> Option<String> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, port.parse().ok()?),
        _ => (text, DEFAULT_PORT),
    };
    let is_valid = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)),
    };
    is_valid.then(|| format!("{host}:{port}"))
}
