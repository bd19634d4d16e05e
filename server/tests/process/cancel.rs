//! Cancellation, termination and timeouts affect their target and nothing else.

use super::harness::{Server, TIMEOUT, code, value};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// A client without a driver, which reads when it is instructed to.
struct Wire {
    socket: TcpStream,
    /// Process id and secret.
    key: Vec<u8>,
}

impl Wire {
    async fn open(server: &Server) -> Wire {
        let mut wire = Wire { socket: TcpStream::connect(server.sql).await.unwrap(), key: vec![] };
        let start = b"\0\x03\0\0user\0postgres\0database\0postgres\0\0";
        wire.socket.write_u32(start.len() as u32 + 4).await.unwrap();
        wire.socket.write_all(start).await.unwrap();
        wire.response().await;
        wire
    }

    fn pid(&self) -> i32 {
        i32::from_be_bytes(self.key[..4].try_into().unwrap())
    }

    async fn send(&mut self, query: &str) {
        let message = [b"Q", &(query.len() as u32 + 5).to_be_bytes()[..], query.as_bytes(), b"\0"].concat();
        self.socket.write_all(&message).await.unwrap();
    }

    /// Reads up to ReadyForQuery; the last error.
    async fn response(&mut self) -> Option<String> {
        let mut error = None;
        loop {
            let (kind, length) =
                (self.socket.read_u8().await.unwrap(), self.socket.read_u32().await.unwrap());
            let mut body = vec![0; length as usize - 4];
            self.socket.read_exact(&mut body).await.unwrap();
            match kind {
                b'K' => self.key = body,
                b'E' => error = Some(String::from_utf8_lossy(&body).into_owned()),
                b'Z' => return error,
                _ => {}
            }
        }
    }

    /// As libpq does it: it comes back when the server has taken the request.
    async fn cancel(&self, server: &Server) {
        let mut socket = TcpStream::connect(server.sql).await.unwrap();
        let request = [&16_u32.to_be_bytes()[..], &80_877_102_u32.to_be_bytes(), &self.key].concat();
        socket.write_all(&request).await.unwrap();
        assert_eq!(socket.read(&mut [0]).await.unwrap(), 0);
    }
}

/// Waits until a session is in this state; an empty one: until it is gone.
async fn wait_for(server: &Server, pid: i32, state: &str) {
    let watcher = server.client().await;
    let query = format!("select state from pg_stat_activity where pid = {pid}");
    let reached = async {
        while value(&watcher, &query).await != state {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, reached).await.unwrap_or_else(|_| panic!("session {pid} never was \"{state}\""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_cancel_meets_no_later_statement() {
    let (server, _dir) = Server::insecure();
    let mut client = Wire::open(&server).await;
    for query in ["select 2", "select count(*) from generate_series(1, 3)", "select count(*) from pg_class"] {
        for _ in 0..10 {
            client.send("select 1").await;
            client.response().await;
            client.cancel(&server).await;
            client.send(query).await;
            assert_eq!(client.response().await, None, "{query}");
        }
    }
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_can_end_itself() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let error = client.simple_query("select pg_terminate_backend(pg_backend_pid())").await.unwrap_err();
    assert_eq!(code(&error), "57P01");
    let client = server.client().await;
    let error = client.simple_query("select pg_cancel_backend(pg_backend_pid())").await.unwrap_err();
    assert_eq!(code(&error), "57014");
    assert_eq!(value(&client, "select 1").await, "1");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_holds_from_the_next_statement_on() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let both = "set statement_timeout = '100ms'; select pg_sleep(60)";
    assert_eq!(code(&client.simple_query(both).await.unwrap_err()), "57014");
    let none = "set statement_timeout = 0; select pg_sleep(0.3)";
    client.simple_query(none).await.unwrap();
    client.batch_execute("create table t (a text)").await.unwrap();
    client.batch_execute("set statement_timeout = '100ms'").await.unwrap();
    let copy = client.copy_in::<_, bytes::Bytes>("copy t from stdin").await.unwrap();
    sleep(Duration::from_millis(300)).await;
    let mut copy = std::pin::pin!(copy);
    assert_eq!(code(&copy.as_mut().finish().await.unwrap_err()), "57014", "while the client is silent");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_reads_nothing_is_terminated() {
    let (server, _dir) = Server::insecure();
    let mut deaf = Wire::open(&server).await;
    deaf.send("select repeat('x', 20000000)").await;
    let pid = deaf.pid();
    // No socket holds this row: once it begins to arrive, the server is stuck in writing it.
    let mut begun = [0; 4096];
    let arrives = async {
        while deaf.socket.peek(&mut begun).await.unwrap() < begun.len() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, arrives).await.expect("the row is sent");
    let admin = server.client().await;
    assert_eq!(value(&admin, &format!("select pg_terminate_backend({pid})")).await, "t");
    wait_for(&server, pid, "").await;
    drop(deaf);
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_is_gone_is_missed() {
    let (server, _dir) = Server::insecure();
    let wait = "set client_connection_check_interval = '50ms'; select pg_sleep(600)";
    let mut lost = Wire::open(&server).await;
    lost.send(wait).await;
    let pid = lost.pid();
    wait_for(&server, pid, "active").await;
    drop(lost);
    wait_for(&server, pid, "").await;

    // The operating system looks after the others: it shows a timer for each of the server's sockets.
    let client = server.client().await;
    let port = format!(":{:04X}", server.sql.port());
    let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let own = sockets.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    // Established, seen from the server.
    let own: Vec<_> = own.filter(|fields| fields[1].ends_with(&port) && fields[3] == "01").collect();
    assert!(!own.is_empty() && own.iter().all(|fields| fields[5].starts_with("02:")), "{own:?}");
    assert_ne!(value(&client, "show tcp_keepalives_idle").await, "0");
    client.batch_execute("set tcp_keepalives_idle = 7; set tcp_user_timeout = '3s'").await.unwrap();
    assert_eq!(value(&client, "show tcp_keepalives_idle").await, "7");
    client.batch_execute("set tcp_keepalives_idle = 0").await.unwrap();
    assert_ne!(value(&client, "show tcp_keepalives_idle").await, "0");
    server.stop();
}

/// Each of these has small arguments, and takes many seconds or hours.
const LONG_CALLS: [&str; 15] = [
    "repeat('a', 2000000) like '%' || repeat('a', 1000000) || 'b'",
    "regexp_match(repeat('a', 20000), repeat('(a*)', 200) || '(a{255}){40}$')",
    "translate(repeat('a', 1000000), repeat('b', 1000000), '')",
    "ltrim(repeat('a', 3000000), repeat('b', 3000000) || 'a')",
    "array_fill(1, '{300000}') && array_fill(2, '{300000}')",
    "array_fill(1, '{300000}') || 2 @> array_fill(2, '{300000}')",
    "to_jsonb(array_fill(1, '{100000}') || 2) @> to_jsonb(array_fill(2, '{100000}'))",
    "jsonb_path_exists(to_jsonb(array_fill(1, '{3000}')), '$[*] ? (exists($[*] ? (exists($[*] ? (@ > 1)))))')",
    "ln(('0.' || repeat('0', 16000) || '7')::numeric)",
    "ts_headline('simple', repeat('a ', 100000), 'a & b', 'MaxWords=100000')",
    "ts_rank_cd(to_tsvector('simple', string_agg('a' || n, ' ')), 'a:* & b') from generate_series(1, 16000) n",
    "to_tsvector('simple', repeat('1_', 1000000))",
    "strict_word_similarity('b', repeat('a ', 100000))",
    "(repeat('a.', 60000) || 'a')::ltree ~ (repeat('*.', 60000) || 'b')::lquery",
    "p ?# (p + point(0, 9)) from (select ('[' || repeat('(0,0),(1,1),', 50000) || '(0,0)]')::path) s (p)",
];

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_stops_a_long_call() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    client
        .batch_execute("create extension pg_trgm; create extension ltree; set statement_timeout = 200")
        .await
        .unwrap();
    for call in LONG_CALLS {
        let result = timeout(TIMEOUT, client.batch_execute(&format!("select {call}"))).await.expect(call);
        assert_eq!(code(&result.expect_err(call)), "57014", "{call}");
    }
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_stops_a_long_call_on_either_executor() {
    let (server, _dir) = Server::insecure();
    let mut client = Wire::open(&server).await;
    for executor in ["row", "batch"] {
        client.send(&format!("set phantom.executor = {executor}")).await;
        assert_eq!(client.response().await, None);
        client.send("select repeat('a', 2 * n) like '%' || repeat('a', n) || 'b' from unnest('{1000000}'::int[]) n").await;
        wait_for(&server, client.pid(), "active").await;
        client.cancel(&server).await;
        let error = timeout(TIMEOUT, client.response()).await.expect(executor);
        assert!(error.is_some_and(|error| error.contains("57014")), "{executor}");
    }
    server.stop();
}
