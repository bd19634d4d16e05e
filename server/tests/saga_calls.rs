//! The HTTP client of sagas against a local HTTPS service: certificates, headers, redirects and limits.

use crate::sagas::becomes;
use crate::support::{self, one, query_rows};
use cluster::net::SqlAuthority;
use parking_lot::Mutex;
use server::config::Options;
use server::start::Server;
use server::tls;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_postgres::Client;

struct MockService {
    dir: TempDir,
    url: String,
    /// Request lines with their headers.
    requests: Arc<Mutex<Vec<String>>>,
}

impl MockService {
    async fn start() -> MockService {
        let dir = tempfile::tempdir().unwrap();
        let (authority, file) = (SqlAuthority::generate().unwrap(), dir.path().join("service.pem"));
        std::fs::write(dir.path().join("authority.crt"), &authority.certificate).unwrap();
        std::fs::write(&file, authority.issue(&["127.0.0.1".to_owned()]).unwrap()).unwrap();
        let mut config = (**tls::load(&file, &file, None).unwrap().acceptor.config()).clone();
        config.alpn_protocols.clear();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}/v1", listener.local_addr().unwrap());
        let service = MockService { dir, url, requests: Arc::default() };
        let requests = service.requests.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let Ok(stream) = acceptor.accept(socket).await else { continue };
                let (mut stream, mut request) = (BufReader::new(stream), String::new());
                while stream.read_line(&mut request).await.unwrap() > "\r\n".len() {}
                let response = response_to(&request);
                requests.lock().push(request);
                // The client may disconnect in the middle of an oversized response.
                let _ = stream.write_all(response.as_bytes()).await;
                let _ = stream.shutdown().await;
            }
        });
        service
    }

    fn options(&self, headers: &str) -> Options {
        let file = self.dir.path().join("headers.toml");
        std::fs::write(&file, headers).unwrap();
        Options {
            saga_urls: Some(format!("bank={0},mail={0}", self.url)),
            saga_tls_ca: Some(self.dir.path().join("authority.crt")),
            saga_headers_file: Some(file),
            ..support::options(&self.dir.path().join("data"))
        }
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock())
    }
}

fn response_to(request: &str) -> String {
    let (status, body) = match request.split(' ').nth(1).unwrap() {
        "/v1/moved" => ("307 Moved\r\nlocation: /elsewhere", String::new()),
        "/v1/denied" => ("401 Denied", "hunter2 has expired".to_owned()),
        "/v1/long" => ("200 OK", "x".repeat((1 << 20) + 1)),
        _ => ("200 OK", String::new()),
    };
    format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

/// Makes one attempt at a call, and returns its error or `null`.
async fn call(client: &Client, target: &str, path: &str) -> String {
    let saga = format!(
        "CREATE OR REPLACE SAGA one(path text) AS (STEP s DO CALL http_post('{target}', $path) RETRY (max 1))"
    );
    query_rows(client, &saga).await.unwrap();
    let id = one(client, &format!("SELECT saga_start('one', row('{path}'))")).await;
    becomes(client, &format!("SELECT ended IS NOT NULL FROM pg_sagas WHERE id = {id}"), "t").await;
    one(client, &format!("SELECT max(error) FROM pg_saga_steps WHERE saga = {id}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn headers_reach_only_their_target_and_responses_are_checked() {
    let service = MockService::start().await;
    let server = support::start(service.options("[bank]\nAuthorization = 'Bearer hunter2'")).await;
    let client = support::connect(&server).await;
    for target in ["bank", "mail"] {
        assert_eq!(call(&client, target, "a\\b?c=1").await, "null");
        let request = service.take_requests().concat();
        assert!(
            request.starts_with("POST /v1/a%5Cb?c=1 ") && request.contains("idempotency-key: "),
            "{request}"
        );
        assert_eq!(request.contains("authorization: Bearer hunter2\r\n"), target == "bank");
    }
    for (path, expected, requests) in [
        ("denied", "status 401 *** has expired", 1),
        ("moved", "status 307", 1),
        ("long", "longer than", 1),
        (".\t./a", "invalid", 0),
        (".\n./a", "invalid", 0),
    ] {
        let error = call(&client, "bank", path).await;
        assert!(error.contains(expected), "{error}");
        assert_eq!(service.take_requests().len(), requests, "{path}");
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untrusted_service_receives_no_request() {
    let service = MockService::start().await;
    let server = support::start(Options { saga_tls_ca: None, ..service.options("") }).await;
    let error = call(&support::connect(&server).await, "bank", "pay").await;
    assert!(error.contains("certificate") && !error.contains("/v1"), "{error}");
    assert!(service.take_requests().is_empty());
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_headers_file_stops_the_start_and_is_not_quoted() {
    let service = MockService::start().await;
    for text in [
        "\nbank = 'hunter2'",
        "\n[hunter2]",
        "[bank]\nKey: hunter2",
        "[bank]\n'Key: hunter2' = ''",
        "[bank]\nKey = \"hunter2\\r\\nOther: 1\"",
        "[bank]\nIdempotency-Key = 'hunter2'",
    ] {
        let error = Server::start(&service.options(text).load().unwrap()).await.err().unwrap().0;
        assert!(error.contains("headers.toml, line 2: ") && !error.contains("hunter2"), "{error}");
    }
}
