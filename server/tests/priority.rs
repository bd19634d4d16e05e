//! Large queries yield to transactions, as the system sees it.

#![cfg(target_os = "linux")]

use crate::support;
use std::path::Path;

/// The name and the nice value of a thread; `None` if it has ended meanwhile.
fn thread(dir: &Path) -> Option<(String, i32)> {
    let stat = std::fs::read_to_string(dir.join("stat")).ok()?;
    let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
    Some((name.to_owned(), fields.split(' ').nth(16)?.parse().ok()?))
}

#[tokio::test(flavor = "multi_thread")]
async fn large_queries_and_background_work_are_nicer() {
    let dir = tempfile::tempdir().unwrap();
    let server = support::start(support::options(dir.path())).await;
    let client = support::connect(&server).await;
    client.batch_execute("create table m as select i from generate_series(1, 60000) i").await.unwrap();
    client.batch_execute("analyze m").await.unwrap();
    client.batch_execute("select sum(i) from m").await.unwrap();
    let (_, own) = thread(Path::new("/proc/thread-self")).unwrap();
    let tasks = std::fs::read_dir("/proc/self/task").unwrap();
    let threads: Vec<_> = tasks.filter_map(|task| thread(&task.unwrap().path())).collect();
    assert!(threads.contains(&("analytics".to_owned(), (own + 10).min(19))), "{threads:?}");
    assert!(threads.contains(&("cache-warmer".to_owned(), (own + 10).min(19))), "{threads:?}");
    assert!(threads.contains(&("query".to_owned(), own)), "{threads:?}");
    assert_eq!(thread(Path::new("/proc/self")).unwrap().1, own);
    drop(client);
    server.shutdown().await.unwrap();
}
