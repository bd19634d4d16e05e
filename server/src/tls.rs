//! TLS of the SQL and HTTP ports: the user's certificate or the node's `own`, and the check of clients' certificates.
//!
//! The commands, subscriptions and LDAP check certificates in the same way. A `certificate` is parsed, its `chain` is followed to a root,
//! and `verifier` offers that to rustls. `binding` has channel binding, and `url` the URL that a server prints.

pub(crate) mod binding;
mod certificate;
mod chain;
pub(crate) mod own;
mod url;
mod verifier;

pub(crate) use chain::Roots;
pub(crate) use url::connect_url;
pub(crate) use verifier::{ServerCheck, identity};

use crate::config::Config;
use cluster::net::SqlTrust;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::vfs::{RealVfs, is_encrypted, read_file};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{ServerConfig, version};
use verifier::ClientCheck;
use x509_certificate::X509Certificate;

/// An acceptor, and the certificate's hash for channel binding if it has one.
pub struct Tls {
    pub acceptor: TlsAcceptor,
    /// The same certificate with the ALPN name of HTTP.
    pub http_acceptor: TlsAcceptor,
    pub certificate_hash: Option<Vec<u8>>,
    /// `None`: the certificate is the user's.
    own: Option<OwnCertificate>,
}

/// What decides the node's own certificate.
#[derive(Clone)]
struct OwnCertificate {
    data_dir: PathBuf,
    hosts: Vec<String>,
    client_ca: Option<PathBuf>,
    trust: SqlTrust,
}

/// What is wrong with the certificate or its key: names the file.
#[derive(Debug, thiserror::Error)]
#[error("TLS: {file}: {cause}")]
pub struct TlsError {
    file: String,
    cause: String,
}

fn fault(file: &Path, cause: impl ToString) -> TlsError {
    TlsError { file: file.display().to_string(), cause: cause.to_string() }
}

/// The user's certificate, or the node's own.
pub(crate) fn of(config: &Config, trust: SqlTrust) -> Result<Tls, TlsError> {
    let (data_dir, client_ca) = (config.data_dir.clone(), config.tls_client_ca.clone());
    match &config.tls_files {
        Some((certificate, key)) => load(certificate, key, client_ca.as_deref()),
        None => OwnCertificate { data_dir, hosts: hosts(config), client_ca, trust }.load(),
    }
}

/// The names and addresses under which clients may reach this node.
fn hosts(config: &Config) -> Vec<String> {
    let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    let bound = [config.sql_addr.ip(), config.http_addr.ip()].into_iter().filter(|ip| !ip.is_unspecified());
    let advertised = config.cluster.iter().map(|cluster| cluster.address(cluster.rpc_addr));
    let host_of = |address: String| Some(address.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned());
    hosts.extend(crate::os::host_name());
    hosts.extend(bound.map(|ip| ip.to_string()).chain(advertised.filter_map(host_of)));
    hosts.extend(config.console.hosts.iter().chain(&config.tls_hosts).cloned());
    hosts.into_iter().filter(|host| !host.is_empty()).collect()
}

impl OwnCertificate {
    fn load(self) -> Result<Tls, TlsError> {
        let dir = own::directory(&self.data_dir);
        let pem = own::certificate(&self.data_dir, &self.hosts, &self.trust).map_err(|it| fault(&dir, it))?;
        let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>();
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|it| fault(&dir, it))?;
        let tls = acceptors(&dir, chain.map_err(|it| fault(&dir, it))?, key, self.client_ca.as_deref())?;
        Ok(Tls { own: Some(self), ..tls })
    }
}

impl Tls {
    /// What takes its place after the cluster's authorities have changed. `None`: it stays.
    pub(crate) fn following(&self, trust: SqlTrust) -> Result<Option<Tls>, TlsError> {
        let outdated = self.own.clone().filter(|own| own.trust != trust);
        outdated.map(|own| OwnCertificate { trust, ..own }.load()).transpose()
    }
}

/// Reads certificate chain, key and the authorities of clients (PEM).
pub fn load(certificate: &Path, key: &Path, client_ca: Option<&Path>) -> Result<Tls, TlsError> {
    acceptors(certificate, certificates(certificate)?, private_key(key)?, client_ca)
}

/// Errors name the file `certificate`.
fn acceptors(
    certificate: &Path,
    chain: Vec<CertificateDer<'static>>,
    private: PrivateKeyDer<'static>,
    client_ca: Option<&Path>,
) -> Result<Tls, TlsError> {
    let certificate_hash = chain.first().and_then(|first| binding::certificate_hash(first));
    let provider = cluster::net::crypto_provider();
    let clients: Arc<dyn ClientCertVerifier> = match client_ca {
        Some(file) => Arc::new(ClientCheck::new(Roots::read(file)?)),
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(|error| fault(certificate, error))?
        .with_client_cert_verifier(clients)
        .with_cert_resolver(identity(chain, private).map_err(|error| fault(certificate, error))?);
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    if client_ca.is_some() {
        // A session of TLS that is resumed would outlive its certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    let mut http = config.clone();
    http.alpn_protocols = vec![b"http/1.1".to_vec()];
    let [acceptor, http_acceptor] = [config, http].map(|config| TlsAcceptor::from(Arc::new(config)));
    Ok(Tls { acceptor, http_acceptor, certificate_hash, own: None })
}

fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let key = match is_encrypted(file) {
        true => {
            PrivateKeyDer::from_pem_slice(&read_file(&RealVfs, file).map_err(|error| fault(file, error))?)
        }
        false => PrivateKeyDer::from_pem_file(file),
    };
    key.map_err(|error| fault(file, error))
}

/// At least one.
pub(crate) fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Vec<_> = CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect)
        .map_err(|error| fault(file, error))?;
    if all.is_empty() { Err(fault(file, "no certificate in it")) } else { Ok(all) }
}

/// The first common name of a certificate's subject. Empty, which is no role's name, if there is none to be read.
pub(crate) fn common_name(certificate: &[u8]) -> String {
    X509Certificate::from_der(certificate)
        .ok()
        .and_then(|read| read.subject_common_name())
        .unwrap_or_default()
}
