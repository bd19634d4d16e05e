//! libpq's `sslmode` (PostgreSQL 15, 34.19), client certificates and channel binding, as a TLS connector of the driver.

use super::parameters::{Host, Parameters};
use crate::tls::{binding, certificates};
use cluster::net::ServerVerifier;
use futures::future::BoxFuture;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use std::error::Error;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::Socket;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;

/// The values of `sslmode`, from the weakest to the strictest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Clone)]
pub(super) struct Connector {
    mode: Mode,
    tls: TlsConnector,
}

impl Connector {
    pub(super) fn new(parameters: &Parameters) -> Result<Connector, String> {
        let name = parameters.get("sslmode").unwrap_or("prefer");
        let mode = <Mode as clap::ValueEnum>::from_str(name, false)
            .map_err(|_| format!("unknown sslmode {name}"))?;
        let mut config = client_config(parameters, mode).map_err(|error| error.to_string())?;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(Connector { mode, tls: TlsConnector::from(Arc::new(config)) })
    }

    /// Returns the driver's mode for the first attempt, and for a second one if the server rejects the first.
    pub(super) fn attempts(&self, host: &Host) -> (SslMode, Option<SslMode>) {
        match if host.is_socket() { Mode::Disable } else { self.mode } {
            Mode::Disable => (SslMode::Disable, None),
            Mode::Allow => (SslMode::Disable, Some(SslMode::Prefer)),
            Mode::Prefer => (SslMode::Prefer, Some(SslMode::Disable)),
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => (SslMode::Require, None),
        }
    }
}

fn client_config(parameters: &Parameters, mode: Mode) -> Result<ClientConfig, Box<dyn Error>> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    let verifier = Arc::new(ServerVerifier {
        roots: roots(parameters, mode)?,
        checks_name: mode == Mode::VerifyFull,
        algorithms,
    });
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let chain = parameters.file("sslcert", ".postgresql/postgresql.crt").filter(|_| mode != Mode::Disable);
    let Some(chain) = chain else { return Ok(builder.with_no_client_auth()) };
    let file = parameters.file("sslkey", ".postgresql/postgresql.key").ok_or("sslcert needs sslkey")?;
    let key = PrivateKeyDer::from_pem_file(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(builder.with_client_auth_cert(certificates(&chain)?, key)?)
}

/// As in libpq, `require` verifies the chain if there is a root certificate.
fn roots(parameters: &Parameters, mode: Mode) -> Result<Option<RootCertStore>, Box<dyn Error>> {
    if parameters.get("sslrootcert") == Some("system") {
        return Err("sslrootcert=system is not supported: name the file of the authorities".into());
    }
    match parameters.file("sslrootcert", ".postgresql/root.crt") {
        Some(file) if mode >= Mode::Require => {
            let mut roots = RootCertStore::empty();
            certificates(&file)?.into_iter().try_for_each(|authority| roots.add(authority))?;
            Ok(Some(roots))
        }
        None if mode >= Mode::VerifyCa => Err("this sslmode needs sslrootcert or --server-cert".into()),
        _ => Ok(None),
    }
}

impl MakeTlsConnect<Socket> for Connector {
    type Stream = Encrypted;
    type TlsConnect = Handshake;
    type Error = io::Error;

    fn make_tls_connect(&mut self, host: &str) -> io::Result<Handshake> {
        Ok(Handshake { tls: self.tls.clone(), host: host.to_owned() })
    }
}

pub(super) struct Handshake {
    tls: TlsConnector,
    host: String,
}

impl TlsConnect<Socket> for Handshake {
    type Stream = Encrypted;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Encrypted>>;

    fn connect(self, socket: Socket) -> Self::Future {
        Box::pin(async move {
            let name = ServerName::try_from(self.host).map_err(io::Error::other)?;
            self.tls.connect(name, socket).await.map(Encrypted)
        })
    }
}

pub(super) struct Encrypted(tokio_rustls::client::TlsStream<Socket>);

impl TlsStream for Encrypted {
    fn channel_binding(&self) -> ChannelBinding {
        let (_, connection) = self.0.get_ref();
        let hash = connection
            .peer_certificates()
            .and_then(|chain| binding::certificate_hash(chain.first()?.as_ref()));
        hash.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
