//! ALTER SYSTEM: stored at once, in force after a reload or a start.

use super::harness::{Server, TIMEOUT, code, connect, value};
use tokio_postgres::Client;

/// The value of `lock_timeout`, its source, and what RESET gives.
const LOCK_TIMEOUT: &str =
    "SELECT concat_ws(' | ', setting, source, reset_val) FROM pg_settings WHERE name = 'lock_timeout'";

async fn alter(client: &Client, how: &str) {
    value(client, &format!("ALTER SYSTEM {how}")).await;
    value(client, "SELECT pg_reload_conf()").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_value_wins_over_the_option_after_a_reload_and_after_a_start() {
    let (dir, options) = (tempfile::tempdir().unwrap(), ["--insecure", "--set", "lock_timeout=1s"]);
    let server = Server::start(dir.path(), &options);
    let client = server.client().await;
    value(&client, "ALTER SYSTEM SET lock_timeout = '2s'").await;
    assert_eq!(value(&server.client().await, LOCK_TIMEOUT).await, "1000 | command line | 1000");
    server.signal(libc::SIGHUP);
    let changed = async { while value(&client, LOCK_TIMEOUT).await != "2000 | configuration file | 2000" {} };
    tokio::time::timeout(TIMEOUT, changed).await.expect("the running session follows");

    value(&client, "ALTER SYSTEM SET lock_timeout = '3s'").await;
    server.kill();
    let server = Server::start(dir.path(), &options);
    let client = server.client().await;
    assert_eq!(value(&client, LOCK_TIMEOUT).await, "3000 | configuration file | 3000");
    alter(&client, "RESET lock_timeout").await;
    assert_eq!(value(&client, LOCK_TIMEOUT).await, "1000 | command line | 1000");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_role_a_client_or_a_session_has_set_stays() {
    let (server, _dir) = Server::insecure();
    let admin = server.client().await;
    value(&admin, "CREATE USER ann; ALTER ROLE ann SET lock_timeout = '1s'").await;
    let ann = connect(server.login().user("ann")).await.unwrap();
    let with_option = connect(server.login().options("-c lock_timeout=2s")).await.unwrap();
    let (own, reset, busy) = (server.client().await, server.client().await, server.client().await);
    value(&own, "SET lock_timeout = '3s'").await;
    value(&reset, "SET lock_timeout = '4s'; RESET lock_timeout").await;
    value(&busy, "BEGIN").await;
    alter(&admin, "SET lock_timeout = '9s'").await;
    for (client, shown) in
        [(&admin, "9s"), (&ann, "1s"), (&with_option, "2s"), (&own, "3s"), (&reset, "9s"), (&busy, "0")]
    {
        assert_eq!(value(client, "SHOW lock_timeout").await, shown);
    }
    assert_eq!(value(&own, LOCK_TIMEOUT).await, "3000 | session | 9000");
    value(&busy, "COMMIT").await;
    assert_eq!(value(&busy, "SHOW lock_timeout").await, "9s");

    for (name, chosen) in [("log_connections", "on"), ("tcp_keepalives_idle", "77")] {
        let show = format!("SHOW {name}");
        let before = value(&admin, &show).await;
        alter(&admin, &format!("SET {name} = {chosen}")).await;
        assert_eq!(value(&admin, &show).await, before, "only for new sessions");
        assert_eq!(value(&server.client().await, &show).await, chosen);
    }
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_stops_all_work_can_be_taken_back() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--insecure"]);
    let client = server.client().await;
    for how in ["default_transaction_read_only = on", "statement_timeout = 1", "idle_session_timeout = 1"] {
        value(&client, &format!("ALTER SYSTEM SET {how}")).await;
    }
    server.stop();
    // This start has to store a password.
    let server = Server::start(dir.path(), &["--password", "first"]);
    let mut login = server.login();
    let client = connect(login.password("first").options("-c statement_timeout=0 -c idle_session_timeout=0"))
        .await
        .unwrap();
    assert_eq!(code(&client.batch_execute("CREATE TABLE t ()").await.unwrap_err()), "25006");
    alter(&client, "RESET ALL").await;
    client.batch_execute("CREATE TABLE t ()").await.unwrap();
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_take_effect_is_not_stored() {
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    let long = format!("search_path = {}", vec!["a_schema"; 4000].join(", "));
    for (how, state, hint) in [
        ("max_connections = 5", "55P02", "--max-connections"),
        ("authentication_timeout = '5s'", "55P02", "--authentication-timeout"),
        ("fsync = off", "0A000", "no effect"),
        (&long, "54000", ""),
    ] {
        let error = client.batch_execute(&format!("ALTER SYSTEM SET {how}")).await.unwrap_err();
        assert_eq!(code(&error), state);
        assert!(error.as_db_error().unwrap().hint().unwrap_or_default().contains(hint), "{error:?}");
    }
    assert_eq!(value(&client, "SELECT count(*) FROM pg_file_settings").await, "0");
    value(&client, "ALTER SYSTEM SET timezone TO 'Asia/Tokyo'").await;
    let row = "SELECT concat_ws(' ', name, setting, applied, error) FROM pg_file_settings";
    assert_eq!(value(&client, row).await, "TimeZone Asia/Tokyo t");
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_with_a_dot_has_a_default_for_everybody() {
    let (server, _dir) = Server::insecure();
    let (admin, other) = (server.client().await, server.client().await);
    value(&admin, "SET shop.region = 'mine'").await;
    alter(&admin, "SET shop.region = 'eu'").await;
    assert_eq!(value(&other, "SELECT current_setting('shop.region')").await, "eu");
    assert_eq!(value(&admin, "RESET shop.region; SHOW shop.region").await, "eu");
    alter(&other, "SET shop.region = 'us'").await;
    assert_eq!(value(&admin, "SHOW shop.region").await, "us");
    server.stop();
}
