//! Timeouts that terminate sessions: `transaction_timeout` and `idle_session_timeout`.

use super::harness::{Server, TIMEOUT, code, value};
use tokio_postgres::NoTls;

/// The SQLSTATE that ends a session which sends this and then waits.
async fn end_of(server: &Server, statements: &[&str]) -> String {
    let (client, connection) = server.login().connect(NoTls).await.unwrap();
    let connection = tokio::spawn(connection);
    let ended = async {
        for statement in statements {
            match client.batch_execute(statement).await {
                Err(error) if error.is_closed() => break,
                Err(error) if error.as_db_error().unwrap().severity() == "FATAL" => return code(&error),
                _ => {}
            }
        }
        code(&connection.await.unwrap().unwrap_err())
    };
    tokio::time::timeout(TIMEOUT, ended).await.unwrap_or_else(|_| panic!("no end after {statements:?}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_takes_too_long_ends_its_session() {
    const LIMIT: &str = "SET transaction_timeout = 100";
    let (server, _dir) = Server::insecure();
    let client = server.client().await;
    value(&client, "CREATE TABLE t (k int)").await;
    for statements in [
        &[LIMIT, "BEGIN; INSERT INTO t VALUES (1)"][..],
        &[LIMIT, "INSERT INTO t VALUES (1); SELECT pg_sleep(1000)"],
        &[
            LIMIT,
            "DO $$ BEGIN LOOP BEGIN PERFORM pg_sleep(1); EXCEPTION WHEN OTHERS THEN END; END LOOP; END $$",
        ],
        &[LIMIT, "BEGIN; SAVEPOINT s", "SELECT 1 / 0"],
        &["BEGIN; SET LOCAL transaction_timeout = 100"],
    ] {
        assert_eq!(end_of(&server, statements).await, "25P04", "{statements:?}");
    }
    assert_eq!(value(&client, "SELECT count(*) FROM t").await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_of_a_transaction_ends_with_it() {
    let (server, _dir) = Server::insecure();
    let limits = "SET transaction_timeout = '2s'; SET idle_session_timeout = '3s'";
    let commits = "DO $$ BEGIN FOR i IN 1..30 LOOP PERFORM pg_sleep(0.1); COMMIT; END LOOP; END $$";
    let ends = tokio::join!(
        async { end_of(&server, &[limits, "BEGIN", "COMMIT"]).await },
        async { end_of(&server, &[limits, commits]).await },
        async {
            end_of(&server, &[limits, "BEGIN; SET LOCAL transaction_timeout = 0", "SELECT pg_sleep(3); END"])
                .await
        },
    );
    assert_eq!(<[String; 3]>::from(ends), ["57P05"; 3]);
}
