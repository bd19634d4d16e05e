//! The connection of a command to a running server.

use crate::cli::SqlServer;
use crate::start::{StartError, failed};
use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::{Client, Config, NoTls};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

pub(crate) async fn connect(server: &SqlServer, application: &str) -> Result<Client, StartError> {
    let mut login: Config =
        server.url.parse().map_err(|error| failed(format!("--url: {}", describe(&error))))?;
    if let Some(password) = std::env::var_os("PGPASSWORD").filter(|_| login.get_password().is_none()) {
        login.password(password.as_encoded_bytes());
    }
    login.application_name(application);
    let client = log_in(login, server.server_cert.as_deref()).await;
    client.map_err(|error| failed(format!("cannot connect: {}", describe(&*error))))
}

async fn log_in(mut login: Config, certificate: Option<&Path>) -> Result<Client, Box<dyn Error>> {
    let Some(certificate) = certificate else {
        let (client, connection) = login.connect(NoTls).await?;
        tokio::spawn(connection);
        return Ok(client);
    };
    let ([Host::Tcp(host)], [] | [_]) = (login.get_hosts(), login.get_ports()) else {
        return Err("--server-cert goes with one host".into());
    };
    let stream = encrypted(host, login.get_ports().first().copied().unwrap_or(5432), certificate).await?;
    let (client, connection) = login.ssl_mode(SslMode::Disable).connect_raw(stream, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

async fn encrypted(
    host: &str,
    port: u16,
    certificate: &Path,
) -> Result<impl AsyncRead + AsyncWrite + Unpin + use<>, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    crate::tls::certificates(certificate)?.into_iter().try_for_each(|authority| roots.add(authority))?;
    let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let connector = TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth()));
    let (mut socket, mut request) = (TcpStream::connect((host, port)).await?, bytes::BytesMut::new());
    postgres_protocol::message::frontend::ssl_request(&mut request);
    socket.write_all(&request).await?;
    if socket.read_u8().await? != b'S' {
        return Err("the server does not speak TLS".into());
    }
    Ok(connector.connect(ServerName::try_from(host.to_owned())?, socket).await?)
}

/// The driver's message is of little use without its source error.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), ToString::to_string)
}
