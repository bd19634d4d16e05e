//! Session activity as other sessions see it, and notifications between sessions.

use super::harness::{Server, TIMEOUT, connect, value};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn a_session_has_its_name_at_once() {
    let (server, _dir) = Server::insecure();
    let mut login = server.login();
    let client = connect(login.application_name("pool-7")).await.unwrap();
    let watcher = server.client().await;
    let named = "select count(*) from pg_stat_activity where application_name = ";
    assert_eq!(value(&watcher, &format!("{named}'pool-7'")).await, "1");
    client.batch_execute("set application_name = 'job 9'").await.unwrap();
    assert_eq!(value(&watcher, &format!("{named}'job 9'")).await, "1");
    server.stop();
}

/// Each is compared with those before it: not with all of them.
#[tokio::test(flavor = "multi_thread")]
async fn many_notifications_take_their_time_once() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let many = "select count(pg_notify('c', (g % 300000)::text)) from generate_series(1, 400000) g";
    assert_eq!(timeout(TIMEOUT, value(&client, many)).await.expect("in time"), "400000");
    server.stop();
}
