//! TLS of the SQL and HTTP ports: the user's certificate, or one made at the first start, and the check of clients' certificates.
//! `binding`: channel binding.

pub(crate) mod binding;

use crate::config::Config;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::vfs::{RealVfs, is_encrypted, read_file, replace_file};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{RootCertStore, ServerConfig, version};
use x509_certificate::X509Certificate;

/// An acceptor, and the certificate's hash for channel binding if it has one.
pub struct Tls {
    pub acceptor: TlsAcceptor,
    /// The same certificate with the ALPN name of HTTP.
    pub http_acceptor: TlsAcceptor,
    pub certificate_hash: Option<Vec<u8>>,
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

/// The user's certificate, or the data directory's own.
pub(crate) fn of(config: &Config) -> Result<Tls, String> {
    let (certificate, key) = match &config.tls_files {
        Some(files) => files.clone(),
        None => {
            make(&config.data_dir).map_err(|error| format!("cannot make a certificate: {error}"))?;
            own_files(&config.data_dir)
        }
    };
    load(&certificate, &key, config.tls_client_ca.as_deref()).map_err(|error| error.to_string())
}

/// Reads certificate chain, key and the authorities of clients (PEM).
pub fn load(certificate: &Path, key: &Path, client_ca: Option<&Path>) -> Result<Tls, TlsError> {
    let chain = certificates(certificate)?;
    let certificate_hash = chain.first().and_then(|first| binding::certificate_hash(first));
    let private = private_key(key)?;
    let provider = cluster::net::crypto_provider();
    let clients = match client_ca {
        Some(file) => client_verifier(file, provider.clone())?,
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(|error| fault(certificate, error))?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, private)
        .map_err(|error| fault(certificate, error))?;
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    if client_ca.is_some() {
        // A session of TLS that is resumed would outlive its certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    let mut http = config.clone();
    http.alpn_protocols = vec![b"http/1.1".to_vec()];
    let [acceptor, http_acceptor] = [config, http].map(|config| TlsAcceptor::from(Arc::new(config)));
    Ok(Tls { acceptor, http_acceptor, certificate_hash })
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

/// An invalid certificate fails the handshake. The client's rule decides whether a certificate is required.
fn client_verifier(
    file: &Path,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(file)? {
        roots.add(authority).map_err(|error| fault(file, error))?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
    verifier.allow_unauthenticated().build().map_err(|error| fault(file, error))
}

/// The first common name of a certificate's subject. Empty, which is no role's name, if there is none to be read.
pub(crate) fn common_name(certificate: &[u8]) -> String {
    X509Certificate::from_der(certificate)
        .ok()
        .and_then(|read| read.subject_common_name())
        .unwrap_or_default()
}

/// Where the first start keeps its own certificate: chain, key.
pub fn own_files(data_dir: &Path) -> (PathBuf, PathBuf) {
    let dir = data_dir.join("certs");
    (dir.join("server.crt"), dir.join("server.key"))
}

/// Makes a self-signed certificate for this machine, unless there is one.
pub fn make(data_dir: &Path) -> io::Result<()> {
    let (certificate, key) = own_files(data_dir);
    if certificate.exists() && key.exists() {
        return Ok(());
    }
    fs::create_dir_all(certificate.parent().unwrap_or(data_dir))?;
    let mut names = vec!["localhost".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned()];
    names.extend(crate::os::host_name());
    let pair = cluster::net::new_tls_key().map_err(io::Error::other)?;
    let made = rcgen::CertificateParams::new(names).and_then(|params| params.self_signed(&pair));
    let made = made.map_err(io::Error::other)?;
    replace_file(&RealVfs, &key, pair.serialize_pem().as_bytes()).map_err(io::Error::other)?;
    fs::write(&certificate, made.pem())
}
