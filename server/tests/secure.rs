//! A server as its first start makes it: own certificate, a password for `postgres`, SCRAM over TLS.

use crate::support;
use server::config::Options;
use server::start::Server;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::{Config, NoTls, SimpleQueryMessage};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// How a client begins to speak TLS.
#[derive(Clone, Copy, PartialEq)]
enum Opening {
    /// After the server has agreed to an SSLRequest.
    SslRequest,
    /// At once, naming the protocol in the handshake.
    Direct,
}

/// An encrypted connection, against the server's own certificate.
async fn encrypted(
    address: SocketAddr,
    certificate: &std::path::Path,
    opening: Opening,
) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(certificate).unwrap()).unwrap();
    let provider = cluster::net::crypto_provider();
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut socket = TcpStream::connect(address).await.unwrap();
    if opening == Opening::Direct {
        config.alpn_protocols = vec![b"postgresql".to_vec()];
    } else {
        socket.write_all(&[0, 0, 0, 8, 4, 210, 22, 47]).await.unwrap();
        let mut response = [0];
        socket.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"S");
    }
    let name = ServerName::try_from("localhost").unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, socket).await.unwrap()
}

fn login(password: &str) -> Config {
    let mut config = Config::new();
    config.user("postgres").dbname("postgres").password(password);
    config
}

fn shown(messages: &[SimpleQueryMessage]) -> Vec<String> {
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    });
    rows.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_logs_in_by_scram_over_tls_and_the_drain_ends_it() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { insecure: None, ..support::options(dir.path()) };
    let config = options.load().unwrap();
    let server = Server::start(&config).await.unwrap();
    let password = server.password.clone().expect("a first start makes a password");
    let certificate = dir.path().join("certs/server.crt");

    let socket = encrypted(server.sql_addr, &certificate, Opening::Direct).await;
    let wrong = login("wrong").connect_raw(socket, NoTls).await;
    assert_eq!(wrong.err().and_then(|e| e.code().cloned()).unwrap().code(), "28P01");
    let socket = encrypted(server.sql_addr, &certificate, Opening::Direct).await;
    assert!(login(&password).connect_raw(socket, NoTls).await.is_ok());

    let socket = encrypted(server.sql_addr, &certificate, Opening::SslRequest).await;
    let (client, connection) = login(&password).connect_raw(socket, NoTls).await.unwrap();
    let ended = tokio::spawn(connection);
    let script = "begin; set local work_mem = '7MB'; show work_mem; rollback; show work_mem";
    assert_eq!(shown(&client.simple_query(script).await.unwrap()), ["7MB", "4MB"]);
    let failed = client.simple_query("begin; set nonsense = 1").await.unwrap_err();
    assert_eq!(failed.code().unwrap().code(), "42704");
    let ignored = client.simple_query("show work_mem").await.unwrap_err();
    assert_eq!(ignored.code().unwrap().code(), "25P02");
    client.simple_query("rollback").await.unwrap();
    let prepared = client.prepare("show search_path").await.unwrap();
    let row = client.query_one(&prepared, &[]).await.unwrap();
    assert_eq!(row.get::<_, String>(0), "\"$user\", public");

    server.shutdown().await.unwrap();
    let end = ended.await.unwrap().unwrap_err();
    assert_eq!(end.code().unwrap().code(), "57P01");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_listens_everywhere_names_an_address_that_clients_can_use() {
    let dir = tempfile::tempdir().unwrap();
    let sql_addr = Some("0.0.0.0:0".to_owned());
    let server = support::start(Options { insecure: None, sql_addr, ..support::options(dir.path()) }).await;
    let block = server.status_block();
    assert!(block.contains(&format!("@127.0.0.1:{}/postgres?", server.sql_addr.port())), "{block}");
    server.shutdown().await.unwrap();
}
