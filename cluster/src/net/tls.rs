//! TLS authentication between the nodes of a secure cluster.
//!
//! The first node creates a certificate authority, which signs a certificate for each node: its only name is
//! `node-<id>.phantomdb`. Every member has the authority's key, since any may become leader and admit others. So a node
//! also signs its own certificate: at each start, and whenever the last one is a third through its life (`MemberTls`). A removed
//! node is rejected by its id. The certificate in the stored credentials never expires.
//! During a `rotation` there are two authorities.
//!
//! Guests, which are joining nodes and operators, have no certificate and can check none. They and their host each prove
//! that they know the join token, by an HMAC of keys of that very TLS session: of no use to anybody in between.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use ring::hmac;
use serde::{Deserialize, Serialize};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::rotation::Successor;
use super::verifier::AnyCertificate;
use super::{ClusterId, SqlAuthority};
use crate::NodeId;
use crate::rotation::RotationStep;

/// The name that every node accepts: whom a connection has reached is checked by its certificate afterwards.
const ANY_NODE: &str = "node.phantomdb";

const LIFETIME: Duration = Duration::from_secs(90 * 24 * 3600);
/// The rest of the lifetime allows for wrong clocks.
const RENEW_AFTER: Duration = Duration::from_secs(30 * 24 * 3600);

/// Both ends of connections between members. Open connections outlast the certificate that they began with.
pub(super) struct MemberTls {
    /// Locked after `ends`.
    stored: Mutex<Credentials>,
    identity: (ClusterId, NodeId),
    /// With the time of their certificate.
    ends: Mutex<Option<(SystemTime, (TlsConnector, TlsAcceptor))>>,
}

impl MemberTls {
    pub(super) fn new(stored: Credentials, cluster: ClusterId, node: NodeId) -> io::Result<MemberTls> {
        let tls = MemberTls { stored: stored.into(), identity: (cluster, node), ends: Mutex::default() };
        tls.ends().map(|_| tls)
    }

    pub(super) fn credentials(&self) -> Credentials {
        self.stored.lock().clone()
    }

    /// Later handshakes use these credentials.
    pub(super) fn replace(&self, stored: Credentials) {
        let mut ends = self.ends.lock();
        *self.stored.lock() = stored;
        *ends = None;
    }

    pub(super) fn ends(&self) -> io::Result<(TlsConnector, TlsAcceptor)> {
        self.ends_at(now())
    }

    fn ends_at(&self, now: SystemTime) -> io::Result<(TlsConnector, TlsAcceptor)> {
        let (mut known, (cluster, node)) = (self.ends.lock(), self.identity);
        if let Some((_, ends)) = known.as_ref().filter(|(issued, _)| now < *issued + RENEW_AFTER) {
            return Ok(ends.clone());
        }
        let ends =
            self.credentials().sign(cluster, node, Some(now + LIFETIME))?.ends().map_err(io::Error::other)?;
        if known.replace((now, ends.clone())).is_some() {
            tracing::info!("this node has renewed its certificate");
        }
        Ok(ends)
    }
}

/// By the clock that rustls checks certificates with.
fn now() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(UnixTime::now().as_secs())
}

/// Certificates and keys are in PEM.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Credentials {
    pub(super) authority: String,
    pub(super) authority_key: String,
    pub(super) certificate: String,
    pub(super) key: String,
    /// Of the rotation that has brought the authority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) serial: Option<u64>,
    /// The join token, from its first rotation on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) token: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) successor: Option<Successor>,
    /// A cluster that an earlier release has founded has none, until a rotation brings one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sql_authority: Option<SqlAuthority>,
}

impl Credentials {
    pub(super) fn found(cluster: ClusterId, first_node: NodeId) -> io::Result<Credentials> {
        let (authority, authority_key) = new_authority(cluster)?;
        Credentials { authority, authority_key, ..Credentials::default() }.issue(cluster, first_node)
    }

    /// Those of another node.
    pub(super) fn issue(&self, cluster: ClusterId, node: NodeId) -> io::Result<Credentials> {
        self.sign(cluster, node, None)
    }

    /// With a new key.
    fn sign(&self, cluster: ClusterId, node: NodeId, expiry: Option<SystemTime>) -> io::Result<Credentials> {
        let signer =
            self.successor_after(RotationStep::Sign).map_or(&self.authority_key, |new| &new.authority_key);
        let issue = || -> Result<Credentials, rcgen::Error> {
            let issuer = Issuer::new(authority(cluster), KeyPair::from_pem(signer)?);
            let (key, mut params) = (new_tls_key()?, CertificateParams::new([name(node), ANY_NODE.into()])?);
            params.distinguished_name.push(DnType::CommonName, name(node));
            params.not_after = expiry.map_or(params.not_after, Into::into);
            let certificate = params.signed_by(&key, &issuer)?.pem();
            Ok(Credentials { certificate, key: key.serialize_pem(), ..self.clone() })
        };
        issue().map_err(io::Error::other)
    }

    fn ends(&self) -> Result<(TlsConnector, TlsAcceptor), Box<dyn std::error::Error + Send + Sync>> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.as_bytes())?)?;
        if let Some(new) = self.successor_after(RotationStep::Trust) {
            roots.add(CertificateDer::from_pem_slice(new.authority.as_bytes())?)?;
        }
        let (roots, provider) = (Arc::new(roots), crypto_provider());
        let chain = vec![CertificateDer::from_pem_slice(self.certificate.as_bytes())?];
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes())?;
        let client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots.clone())
            .with_client_auth_cert(chain.clone(), key.clone_key())?;
        let members = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(members.allow_unauthenticated().build()?)
            .with_single_cert(chain, key)?;
        // Every connection shows its certificates again.
        server.send_tls13_tickets = 0;
        Ok((Arc::new(client).into(), Arc::new(server).into()))
    }
}

/// Its certificate and its key.
pub(super) fn new_authority(cluster: ClusterId) -> io::Result<(String, String)> {
    let key = new_tls_key().map_err(io::Error::other)?;
    Ok((authority(cluster).self_signed(&key).map_err(io::Error::other)?.pem(), key.serialize_pem()))
}

fn authority(cluster: ClusterId) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, format!("PhantomDB cluster {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params
}

fn name(node: NodeId) -> String {
    format!("node-{}.phantomdb", node.0)
}

pub(super) fn any_node() -> ServerName<'static> {
    ServerName::try_from(ANY_NODE).expect("a name of the DNS")
}

/// Whether the other end has shown the certificate of this node. The handshake has checked who signed it.
pub(super) fn is_node<S>(stream: &TlsStream<S>, node: NodeId) -> bool {
    let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let shown = shown.and_then(|certificate| ParsedCertificate::try_from(certificate).ok());
    let named = shown.zip(ServerName::try_from(name(node)).ok());
    named.is_some_and(|(certificate, name)| rustls::client::verify_server_name(&certificate, &name).is_ok())
}

/// The side that proves knowledge of the token: the two proofs differ.
#[derive(Clone, Copy)]
pub(super) enum Prover {
    Guest,
    Host,
}

pub(super) fn prove<S>(stream: &TlsStream<S>, token: &str, prover: Prover) -> io::Result<Vec<u8>> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes());
    Ok(hmac::sign(&key, &session(stream, prover)?).as_ref().to_vec())
}

pub(super) fn is_proof<S>(stream: &TlsStream<S>, token: &str, prover: Prover, proof: &[u8]) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes());
    session(stream, prover).is_ok_and(|session| hmac::verify(&key, &session, proof).is_ok())
}

fn session<S>(stream: &TlsStream<S>, prover: Prover) -> io::Result<[u8; 32]> {
    export(stream, b"EXPORTER-phantomdb-join-token", Some(&[prover as u8][..]))
}

/// Identifies a TLS session (RFC 9266).
pub(super) type ChannelBinding = [u8; 32];

pub(super) fn channel_binding<S>(stream: &TlsStream<S>) -> io::Result<ChannelBinding> {
    export(stream, b"EXPORTER-Channel-Binding", None)
}

/// RFC 8446, section 7.5.
fn export<S>(stream: &TlsStream<S>, label: &[u8], context: Option<&[u8]>) -> io::Result<[u8; 32]> {
    match stream {
        TlsStream::Client(stream) => stream.get_ref().1.export_keying_material([0; 32], label, context),
        TlsStream::Server(stream) => stream.get_ref().1.export_keying_material([0; 32], label, context),
    }
    .map_err(io::Error::other)
}

/// A guest's end: the server has to prove the token before the guest sends or trusts anything.
pub(super) fn guest_end() -> io::Result<TlsConnector> {
    let provider = crypto_provider();
    let verifier = AnyCertificate(provider.signature_verification_algorithms);
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}

/// P-256. `rcgen` would choose P-384, whose handshakes take several times as long.
pub fn new_tls_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// The algorithms of every TLS connection of a node.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but it is the one provider that we build"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(tokio_rustls::rustls::crypto::ring::default_provider())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn connects(connector: TlsConnector, acceptor: TlsAcceptor) -> bool {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (near, far) = tokio::join!(connector.connect(any_node(), near), acceptor.accept(far));
        near.is_ok_and(|near| is_node(&near.into(), NodeId(1)))
            && far.is_ok_and(|far| is_node(&far.into(), NodeId(1)))
    }

    #[tokio::test]
    async fn an_expired_certificate_is_refused_at_both_ends_until_its_node_renews_it() {
        let identity = (ClusterId(7), NodeId(1));
        let stored = Credentials::found(identity.0, identity.1).unwrap();
        let (connector, acceptor) = stored.ends().unwrap();
        let tls = MemberTls { stored: stored.into(), identity, ends: Mutex::default() };
        let long_ago = now() - LIFETIME - Duration::from_secs(60);
        for (time, is_valid) in
            [(long_ago, false), (long_ago + RENEW_AFTER / 2, false), (long_ago + RENEW_AFTER, true)]
        {
            let own = tls.ends_at(time).unwrap();
            assert_eq!(connects(own.0, acceptor.clone()).await, is_valid);
            assert_eq!(connects(connector.clone(), own.1).await, is_valid);
        }
    }
}
