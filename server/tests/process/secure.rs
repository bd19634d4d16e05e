//! Starts that ask clients for a password, interrupted and late ones too; certificates; protocol versions.

use super::harness::{Server, code, connect, run, value};
use std::fs;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_postgres::config::ChannelBinding as Wanted;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};
use tokio_postgres::{Client, Config};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream as Encrypted;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// TLS as libpq does it: a login is bound to the hash of the server's certificate.
struct Tls {
    certificate: CertificateDer<'static>,
    hash: &'static ring::digest::Algorithm,
}

struct Bound(Encrypted<TcpStream>, Vec<u8>);

impl TlsConnect<TcpStream> for Tls {
    type Stream = Bound;
    type Error = std::io::Error;
    type Future = Pin<Box<dyn Future<Output = std::io::Result<Bound>> + Send>>;

    fn connect(self, socket: TcpStream) -> Self::Future {
        Box::pin(async move {
            let mut roots = RootCertStore::empty();
            roots.add(self.certificate).map_err(std::io::Error::other)?;
            let provider = cluster::net::crypto_provider();
            let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
            let config =
                config.map_err(std::io::Error::other)?.with_root_certificates(roots).with_no_client_auth();
            let name = ServerName::try_from("localhost").unwrap();
            let stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await?;
            let hash = ring::digest::digest(self.hash, &stream.get_ref().1.peer_certificates().unwrap()[0]);
            Ok(Bound(stream, hash.as_ref().to_vec()))
        })
    }
}

impl TlsStream for Bound {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::tls_server_end_point(self.1.clone())
    }
}

impl AsyncRead for Bound {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context, buf: &mut ReadBuf) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Bound {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context, buf: &[u8]) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

async fn log_in(
    server: &Server,
    password: &str,
    certificate: &Path,
    hash: &'static ring::digest::Algorithm,
) -> Result<Client, tokio_postgres::Error> {
    let mut config = Config::new();
    config.user("postgres").dbname("postgres").password(password).channel_binding(Wanted::Require);
    let certificate = CertificateDer::from_pem_file(certificate).unwrap();
    let socket = TcpStream::connect(server.sql).await.unwrap();
    let (client, connection) = config.connect_raw(socket, Tls { certificate, hash }).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// What the directory has as the password of `postgres`. It must let one in, and be in no output.
async fn stored_password(server: &Server, dir: &Path) -> String {
    let password = fs::read_to_string(dir.join("postgres-password")).unwrap().trim().to_owned();
    let certificate = dir.join("certs/server.crt");
    let client = log_in(server, &password, &certificate, &ring::digest::SHA256).await;
    assert_eq!(value(&client.expect("the password fits"), "select 1").await, "1");
    assert!(!server.status_block.contains(&password) && !server.log().contains(&password));
    password
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_was_interrupted_leaves_a_password_that_works() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    stored_password(&server, dir.path()).await;
    server.kill();
    // So the first start leaves the directory when it ends before it is done.
    fs::remove_file(dir.path().join("STORE")).unwrap();
    let server = Server::start(dir.path(), &[]);
    stored_password(&server, dir.path()).await;
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_is_generated_when_one_is_first_required() {
    let dir = tempfile::tempdir().unwrap();
    Server::start(dir.path(), &["--insecure"]).stop();
    let server = Server::start(dir.path(), &[]);
    let password = stored_password(&server, dir.path()).await;
    server.stop();
    let server = Server::start(dir.path(), &[]);
    assert_eq!(stored_password(&server, dir.path()).await, password);
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_superuser_stays_and_an_offline_command_brings_back_the_first() {
    let dir = tempfile::tempdir().unwrap();
    let reset = || run(&["reset-access", "--data-dir", dir.path().to_str().unwrap()]);
    assert!(reset().unwrap_err().contains("is not a data directory"));
    let server = Server::start(dir.path(), &["--password", "first"]);
    assert!(reset().unwrap_err().contains("the node must be stopped"));
    let first = connect(server.login().password("first")).await.unwrap();
    value(&first, "CREATE USER without_password SUPERUSER").await;
    for option in ["NOLOGIN", "NOSUPERUSER", "VALID UNTIL '2001-01-01'"] {
        let refused = first.batch_execute(&format!("ALTER ROLE postgres {option}")).await.unwrap_err();
        assert_eq!(code(&refused), "55000");
    }
    value(&first, "CREATE USER ann SUPERUSER PASSWORD 'second'").await;
    let ann = connect(server.login().user("ann").password("second")).await.unwrap();
    value(&ann, "ALTER SYSTEM SET default_transaction_read_only = on").await;
    value(&ann, "BEGIN; ALTER ROLE postgres NOLOGIN VALID UNTIL '2001-01-01'").await;
    let commit = async {
        while value(&ann, "SELECT count(*) FROM pg_locks WHERE NOT granted").await == "0" {}
        value(&ann, "COMMIT").await
    };
    let (concurrent, _) = tokio::join!(first.batch_execute("ALTER ROLE ann NOLOGIN"), commit);
    assert_eq!(code(&concurrent.unwrap_err()), "55000");
    assert_eq!(code(&first.batch_execute("DROP ROLE ann").await.unwrap_err()), "55000");
    assert_eq!(code(&first.batch_execute("ALTER ROLE ann PASSWORD NULL").await.unwrap_err()), "55000");
    value(&ann, "ALTER ROLE postgres NOSUPERUSER").await;
    server.stop();

    reset().unwrap();
    let server = Server::start(dir.path(), &["--password", "first"]);
    let password = stored_password(&server, dir.path()).await;
    let first = connect(server.login().password(&password)).await.unwrap();
    assert_eq!(value(&first, "SHOW is_superuser").await, "on");
    server.stop();
    assert_eq!(
        stored_password(&Server::start(dir.path(), &[]), dir.path()).await,
        password,
        "it is reset once"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_gives_the_first_superuser_a_password_if_all_others_have_expired() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--password", "first"]);
    let first = connect(server.login().password("first")).await.unwrap();
    first.batch_execute("CREATE USER ann SUPERUSER PASSWORD 'ann' VALID UNTIL '2001-01-01'").await.unwrap();
    first.batch_execute("ALTER ROLE postgres PASSWORD NULL").await.unwrap();
    server.stop();
    stored_password(&Server::start(dir.path(), &[]), dir.path()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_and_a_reset_need_no_database_postgres() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--password", "first"]);
    let client = connect(server.login().dbname("template1").password("first")).await.unwrap();
    client.batch_execute("DROP DATABASE postgres").await.unwrap();
    server.stop();

    run(&["reset-access", "--data-dir", dir.path().to_str().unwrap()]).unwrap();
    let server = Server::start(dir.path(), &[]);
    let password = fs::read_to_string(dir.path().join("postgres-password")).unwrap();
    let client = connect(server.login().dbname("template1").password(password.trim())).await.unwrap();
    assert_eq!(value(&client, "SHOW is_superuser").await, "on");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_is_bound_to_certificates_of_any_hash_and_to_renewed_ones() {
    let dir = tempfile::tempdir().unwrap();
    let (certificate, key) = (dir.path().join("tls.crt"), dir.path().join("tls.key"));
    let issue = || {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        let made =
            rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap().self_signed(&pair).unwrap();
        fs::write(&certificate, made.pem()).unwrap();
        fs::write(&key, pair.serialize_pem()).unwrap();
    };
    issue();
    let data = dir.path().join("data");
    let options =
        ["--tls-cert", certificate.to_str().unwrap(), "--tls-key", key.to_str().unwrap()].map(str::to_owned);
    let server = Server::start(&data, &options.each_ref().map(String::as_str));
    let password = fs::read_to_string(data.join("postgres-password")).unwrap();
    let login = async |hash| log_in(&server, password.trim(), &certificate, hash).await;
    login(&ring::digest::SHA384).await.expect("as RFC 5929 has it");
    assert_ne!(code(&login(&ring::digest::SHA256).await.unwrap_err()), "");

    issue();
    assert!(login(&ring::digest::SHA384).await.is_err(), "the server still shows the first certificate");
    server.signal(libc::SIGHUP);
    let renewed = async { while login(&ring::digest::SHA384).await.is_err() {} };
    tokio::time::timeout(super::harness::TIMEOUT, renewed).await.expect("the new certificate is in use");
    server.stop();
}

/// A client that asks for an unknown protocol extension is instructed to speak 3.0 without it.
#[tokio::test(flavor = "multi_thread")]
async fn a_newer_protocol_is_negotiated() {
    let (server, _dir) = Server::insecure();
    let mut socket = TcpStream::connect(server.sql).await.unwrap();
    let start = b"\0\x03\0\x02user\0postgres\0database\0postgres\0_pq_.new\0on\0\0";
    socket.write_u32(start.len() as u32 + 4).await.unwrap();
    socket.write_all(start).await.unwrap();
    let mut response = [0; 30];
    socket.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"v\0\0\0\x15\0\x03\0\0\0\0\0\x01_pq_.new\0R\0\0\0\x08\0\0\0");
    server.stop();
}

/// The salt and iteration count that the server sends to a client that logs in as `user`.
async fn salt(server: &Server, user: &str) -> String {
    let mut socket = TcpStream::connect(server.sql).await.unwrap();
    let framed = |body: &[u8]| [&(body.len() as u32 + 4).to_be_bytes()[..], body].concat();
    let first = b"n,,n=,r=abcdefgh";
    let start = framed(format!("\0\x03\0\0user\0{user}\0\0").as_bytes());
    let response = framed(&[b"SCRAM-SHA-256\0", &(first.len() as u32).to_be_bytes()[..], first].concat());
    let mut received = Vec::new();
    for message in [start, [b"p", &response[..]].concat()] {
        socket.write_all(&message).await.unwrap();
        assert_eq!(socket.read_u8().await.unwrap(), b'R');
        received = vec![0; socket.read_u32().await.unwrap() as usize - 4];
        socket.read_exact(&mut received).await.unwrap();
    }
    String::from_utf8_lossy(&received).split_once(",s=").unwrap().1.to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_role_keeps_its_salt_over_a_restart() {
    let (dir, other_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let server = Server::start(dir.path(), &[]);
    let first = salt(&server, "nobody").await;
    assert_ne!(salt(&server, "somebody").await, first);
    server.kill();
    assert_eq!(salt(&Server::start(dir.path(), &[]), "nobody").await, first);
    assert_ne!(
        salt(&Server::start(other_dir.path(), &[]), "nobody").await,
        first,
        "each cluster has its secret"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_an_imported_verifier_nor_an_expired_one_gives_its_role_away() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--password", "first"]);
    let admin = connect(server.login().password("first")).await.unwrap();
    let (long_salt, key) = ("A".repeat(64), "B".repeat(42) + "A=");
    let verifier = format!("SCRAM-SHA-256$10000:{long_salt}${key}:{key}");
    value(&admin, &format!("ALTER ROLE postgres PASSWORD '{verifier}'")).await;
    let unknown = salt(&server, "nobody").await;
    assert_eq!(unknown.get(long_salt.len()..), Some(",i=10000"), "{unknown}");

    value(&admin, "CREATE USER ann PASSWORD 'secret'").await;
    let valid = salt(&server, "ann").await;
    value(&admin, "ALTER ROLE ann VALID UNTIL '2001-01-01'").await;
    assert_eq!(salt(&server, "ann").await, valid);
    assert_eq!(code(&connect(server.login().user("ann").password("secret")).await.unwrap_err()), "28P01");
}
