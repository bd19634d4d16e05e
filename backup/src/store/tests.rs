//! Writes to an S3 server on loopback that responds from a script.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use object_store::aws::AmazonS3Builder;

use super::*;

/// Writes an empty file. Returns whether that succeeded, and the methods of the requests.
async fn put(mode: PutMode, statuses: &'static [u16]) -> (bool, String) {
    let (listener, (sender, methods)) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), std::sync::mpsc::channel());
    let bucket = AmazonS3Builder::new()
        .with_endpoint(format!("http://{}", listener.local_addr().unwrap()))
        .with_allow_http(true)
        .with_bucket_name("bucket")
        .with_access_key_id("test")
        .with_secret_access_key("test");
    std::thread::spawn(move || {
        for status in statuses {
            let (mut socket, _) = listener.accept().unwrap();
            let lines = BufReader::new(&socket).lines().map(Result::unwrap);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            sender.send(head[..3].to_owned()).unwrap();
            let headers = "ETag: \"1\"\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\nConnection: close";
            write!(socket, "HTTP/1.1 {status} \r\n{headers}\r\nContent-Length: 0\r\n\r\n").unwrap();
        }
    });
    let store =
        Store { name: "s3://bucket".to_owned(), kind: StoreKind::Bucket(Arc::new(bucket.build().unwrap())) };
    let written = Work::run(move |work| store.put(work, "file", vec![], mode)).await;
    (written.is_ok(), methods.try_iter().collect::<Vec<_>>().join(" "))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_is_retried_and_then_an_error() {
    assert_eq!(put(PutMode::Overwrite, &[409, 409, 200]).await, (true, "PUT PUT PUT".into()));
    assert_eq!(put(PutMode::Overwrite, &[409; 7]).await, (false, ["PUT"; 7].join(" ")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_ends_a_create_only_if_the_file_exists() {
    assert_eq!(put(PutMode::Create, &[409, 404, 200]).await, (true, "PUT GET PUT".into()));
    assert_eq!(put(PutMode::Create, &[412, 200]).await, (true, "PUT GET".into()));
}
