//! Wrong passwords, many at once.

use super::{PASSWORD, Site};
use crate::process::harness::{Server, code};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::net::TcpSocket;
use tokio_postgres::NoTls;

/// From 127.0.0.`from`: the SQLSTATE, or `in`.
async fn log_in(server: &Server, from: u8, user: &str, password: &str) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, from], 0).into()).unwrap();
    let socket = socket.connect(server.sql).await.unwrap();
    let result = server.login().user(user).password(password).connect_raw(socket, NoTls).await;
    result.map_or_else(|error| code(&error), |_| "in".to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn guesses_wait_for_each_other_whether_the_role_exists_or_not_and_others_come_in() {
    let site = Site::with_rules("host all all all scram-sha-256");
    let server = site.start(&[]);
    for (from, user) in [(2, "postgres"), (3, "nobody")] {
        let mut guesses: FuturesUnordered<_> =
            (0..30).map(|_| log_in(&server, from, user, "guess")).collect();
        loop {
            match &*guesses.next().await.expect("some are turned away") {
                "53300" => break,
                outcome => assert_eq!(outcome, "28P01"),
            }
        }
        assert_eq!(log_in(&server, 1, "postgres", PASSWORD).await, "in");
    }
    assert_eq!(log_in(&server, 3, "postgres", PASSWORD).await, "in", "another role from the same address");
    for _ in 0..5 {
        assert_eq!(log_in(&server, 4, "postgres", "typo").await, "28P01");
    }
    assert_eq!(log_in(&server, 4, "postgres", PASSWORD).await, "in", "after its pause");
}
