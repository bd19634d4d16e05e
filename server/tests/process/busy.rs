//! Clients that saturate all CPUs do not block logins, cancel requests or health checks.

use super::harness::{Server, TIMEOUT, code, value};
use tokio::time::timeout;
use tokio_postgres::NoTls;

/// A loop that has no steps is one too.
const LOOPS: [&str; 2] = [
    "do $$ declare i bigint := 0; begin loop i := i + 1; end loop; end $$",
    "do $$ begin loop end loop; end $$",
];

#[tokio::test(flavor = "multi_thread")]
async fn loops_hold_up_nobody() {
    let (server, _dir) = Server::insecure();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut busy = vec![];
    for at in 0..2 * cores + 1 {
        let client = server.client().await;
        let pid = value(&client, "select pg_backend_pid()").await;
        let cancel = client.cancel_token();
        let running = tokio::spawn(async move { client.batch_execute(LOOPS[at % LOOPS.len()]).await });
        busy.push((pid, cancel, running));
    }
    let watcher = server.client().await;
    for (pid, _, _) in &busy {
        let query = format!("select state from pg_stat_activity where pid = {pid}");
        while value(&watcher, &query).await != "active" {}
    }
    assert!(server.page("/health").starts_with("HTTP/1.1 200 OK"));
    let another = server.client().await;
    assert_eq!(value(&another, "select count(*) from generate_series(1, 3)").await, "3");

    // A timeout ends a loop beside them.
    another.batch_execute("set statement_timeout = '100ms'").await.unwrap();
    for endless in LOOPS {
        let ended = timeout(TIMEOUT, another.batch_execute(endless)).await.expect("the timeout is enforced");
        assert_eq!(code(&ended.unwrap_err()), "57014");
    }
    for (_, cancel, running) in busy {
        timeout(TIMEOUT, cancel.cancel_query(NoTls)).await.expect("a cancel is taken").unwrap();
        let ended = timeout(TIMEOUT, running).await.expect("a loop can be cancelled").unwrap();
        assert_eq!(code(&ended.unwrap_err()), "57014");
    }
    server.stop();
}
