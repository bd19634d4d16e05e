//! A server in this process, and helpers to query it.

use server::config::Options;
use server::start::Server;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

/// On free ports of loopback, open to everybody on this machine.
pub(crate) fn options(dir: &Path) -> Options {
    Options {
        data_dir: Some(dir.to_owned()),
        sql_addr: Some("127.0.0.1:0".to_owned()),
        http_addr: Some("127.0.0.1:0".to_owned()),
        memory: Some("128MiB".to_owned()),
        insecure: Some(true),
        ..Options::default()
    }
}

pub(crate) async fn start(options: Options) -> Server {
    let server = Server::start(&options.load().unwrap()).await.unwrap();
    exit_without_destructors();
    server
}

/// A test may leave its server running, and RocksDB's static destructors would abort under its threads. Exit handlers run in
/// reverse order, so this must follow RocksDB's start.
fn exit_without_destructors() {
    use std::ffi::{c_int, c_void};
    unsafe extern "C" {
        safe fn on_exit(handler: extern "C" fn(c_int, *mut c_void), argument: *mut c_void) -> c_int;
    }
    extern "C" fn exit(status: c_int, _: *mut c_void) {
        server::machine::exit(status)
    }
    assert_eq!(on_exit(exit, std::ptr::null_mut()), 0);
}

/// As `postgres`.
pub(crate) async fn connect(server: &Server) -> Client {
    connect_to(server, "postgres").await
}

pub(crate) async fn connect_to(server: &Server, database: &str) -> Client {
    let login = format!("host=127.0.0.1 port={} user=postgres dbname={database}", server.sql_addr.port());
    let (client, connection) = tokio_postgres::connect(&login, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// The rows of the result, columns with bars in between; an error as `CODE message`.
pub(crate) async fn query_rows(client: &Client, sql: &str) -> Result<Vec<String>, String> {
    let messages = client.simple_query(sql).await.map_err(|error| {
        let error = error.as_db_error().expect("the server responds");
        format!("{} {}", error.code().code(), error.message())
    })?;
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => {
            let values: Vec<&str> = (0..row.len()).map(|at| row.get(at).unwrap_or("null")).collect();
            Some(values.join("|"))
        }
        _ => None,
    });
    Ok(rows.collect())
}

/// The last row of the result.
pub(crate) async fn one(client: &Client, sql: &str) -> String {
    query_rows(client, sql).await.unwrap().pop().unwrap()
}

/// The response to `GET /metrics`.
pub(crate) async fn metrics(server: &Server) -> String {
    let mut stream = TcpStream::connect(server.http_addr).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).await.unwrap();
    page
}
