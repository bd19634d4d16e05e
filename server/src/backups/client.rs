//! `phantomdb backup create`: the statement BACKUP, sent to a server.

use super::commands::size;
use crate::cli::CreateBackup;
use crate::start::{StartError, failed, print};
use postgres_protocol::escape::{escape_identifier, escape_literal};
use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

pub(super) async fn create(create: CreateBackup) -> Result<(), StartError> {
    let mut login: Config =
        create.url.parse().map_err(|error| failed(format!("--url: {}", describe(&error))))?;
    if let Some(password) = std::env::var_os("PGPASSWORD").filter(|_| login.get_password().is_none()) {
        login.password(password.as_encoded_bytes());
    }
    let client = connect(login, create.server_cert.as_deref()).await;
    let client = client.map_err(|error| failed(format!("cannot connect: {}", describe(&*error))))?;
    // When the process ends the connection does, and the server gives the backup up.
    client
        .batch_execute("SET client_connection_check_interval = '1s'")
        .await
        .map_err(|error| failed(describe(&error)))?;
    for message in client.simple_query(&statement(&create)).await.map_err(|error| failed(describe(&error)))? {
        if let SimpleQueryMessage::Row(row) = message {
            let field = |name| row.try_get(name).ok().flatten().unwrap_or_default();
            let bytes = size(field("bytes").parse().map_err(failed)?);
            print(&format!("{}: {}, as of {}, {bytes}\n", field("backup"), field("kind"), field("taken_at")));
        }
    }
    Ok(())
}

fn statement(create: &CreateBackup) -> String {
    let what = create
        .database
        .as_deref()
        .map_or("CLUSTER".to_owned(), |name| format!("DATABASE {}", escape_identifier(name)));
    let file = create
        .place
        .passphrase_file
        .as_deref()
        .map(|file| format!(", passphrase_file = {}", escape_literal(file)));
    let (to, file) = (escape_literal(&create.place.location), file.unwrap_or_default());
    format!("BACKUP {what} TO {to} WITH (incremental = {}{file})", create.incremental)
}

async fn connect(mut login: Config, certificate: Option<&Path>) -> Result<Client, Box<dyn Error>> {
    login.application_name("phantomdb backup");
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
fn describe(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), ToString::to_string)
}
