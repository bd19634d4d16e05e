//! What rustls asks during a handshake, answered for certificates of any version.

use super::certificate::{Certificate, Purpose};
use super::chain::Roots;
use rustls::client::WantsClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, Error,
    InconsistentKeys, SignatureScheme,
};
use std::sync::Arc;

/// What a client demands of a server's certificate. The server must always have its key, on which channel binding relies.
#[derive(Debug)]
pub(crate) enum ServerCheck {
    None,
    Chain(Arc<Roots>),
    ChainAndName(Arc<Roots>),
}

/// An invalid certificate fails the handshake. The client's rule decides whether a certificate is required.
#[derive(Debug)]
pub(super) struct ClientCheck {
    roots: Arc<Roots>,
    subjects: Vec<DistinguishedName>,
}

/// Returns the chain that this end presents, with its key. Fails if the key is not that of the first certificate.
pub(crate) fn identity(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<SingleCertAndKey>, Error> {
    let key = cluster::net::crypto_provider().key_provider.load_private_key(key)?;
    let first = Certificate::parse(chain.first().ok_or(Error::NoCertificatesPresented)?)?;
    if key.public_key() != first.public_key() {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

impl ServerCheck {
    pub(crate) fn into_config(self) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
        let builder = ClientConfig::builder_with_provider(cluster::net::crypto_provider());
        let builder = builder.with_safe_default_protocol_versions()?;
        Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(self)))
    }
}

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self {
            ServerCheck::None => {}
            ServerCheck::Chain(roots) => roots.verify(certificate, sent, Purpose::Server, None, now)?,
            ServerCheck::ChainAndName(roots) => {
                roots.verify(certificate, sent, Purpose::Server, Some(name), now)?
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

impl ClientCheck {
    pub(super) fn new(roots: Arc<Roots>) -> ClientCheck {
        ClientCheck { subjects: roots.to_store().subjects(), roots }
    }
}

impl ClientCertVerifier for ClientCheck {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.roots.verify(certificate, sent, Purpose::Client, None, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    cluster::net::crypto_provider().signature_verification_algorithms
}

/// In TLS 1.2 a scheme does not name the curve, so it stands for several algorithms.
fn check_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = Certificate::parse(certificate)?;
    let named = algorithms().mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    match named
        .flat_map(|(_, all)| all.iter())
        .any(|it| certificate.verifies(*it, message, signed.signature()))
    {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

fn check_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = Certificate::parse(certificate)?.public_key().ok_or(CertificateError::BadSignature)?;
    verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms())
}
