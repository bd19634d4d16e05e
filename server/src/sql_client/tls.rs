//! libpq's `sslmode` (PostgreSQL 15, 34.19), client certificates and channel binding.

use super::endpoint::Channel;
use super::parameters::{Host, Parameters};
use crate::tls::{Roots, ServerCheck, binding, certificates, identity};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use std::error::Error;
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_postgres::config::SslMode;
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
        let default = if parameters.get("sslrootcert") == Some("system") { "verify-full" } else { "prefer" };
        let name = parameters.get("sslmode").unwrap_or(default);
        let mode = <Mode as clap::ValueEnum>::from_str(name, false)
            .map_err(|_| format!("unknown sslmode {name}"))?;
        let mut config = client_config(parameters, mode).map_err(|error| error.to_string())?;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(Connector { mode, tls: TlsConnector::from(Arc::new(config)) })
    }

    pub(super) async fn handshake(&self, host: &str, socket: TcpStream) -> io::Result<Channel> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let stream = self.tls.connect(name, socket).await?;
        let binding = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(|chain| binding::certificate_hash(chain.first()?.as_ref()));
        Ok(Channel { stream: Box::new(stream), binding })
    }

    /// Returns the mode for the first attempt, and for a second one if the server rejects the first.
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
    let builder = server_check(parameters, mode)?.into_config()?;
    let chain = parameters.file("sslcert", ".postgresql/postgresql.crt").filter(|_| mode != Mode::Disable);
    let Some(chain) = chain else { return Ok(builder.with_no_client_auth()) };
    let file = parameters.file("sslkey", ".postgresql/postgresql.key").ok_or("sslcert needs sslkey")?;
    let key = PrivateKeyDer::from_pem_file(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(builder.with_client_cert_resolver(identity(certificates(&chain)?, key)?))
}

/// As in libpq, `require` verifies the chain if there is a root certificate.
fn server_check(parameters: &Parameters, mode: Mode) -> Result<ServerCheck, Box<dyn Error>> {
    if parameters.get("sslrootcert") == Some("system") {
        // Anybody can get a certificate from a public authority, so only its name proves anything.
        if mode != Mode::VerifyFull {
            return Err("sslrootcert=system needs sslmode=verify-full".into());
        }
        return Ok(ServerCheck::ChainAndName(Roots::of_system()));
    }
    match parameters.file("sslrootcert", ".postgresql/root.crt") {
        Some(file) if mode == Mode::VerifyFull => Ok(ServerCheck::ChainAndName(Roots::read(&file)?)),
        Some(file) if mode >= Mode::Require => Ok(ServerCheck::Chain(Roots::read(&file)?)),
        None if mode >= Mode::VerifyCa => Err("this sslmode needs sslrootcert or --server-cert".into()),
        _ => Ok(ServerCheck::None),
    }
}
