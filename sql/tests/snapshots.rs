//! `pg_current_snapshot` and `pg_xact_status` agree with the rows that a statement sees, while other transactions commit.

use crate::support::{Client, sessions, start};
use storage::vfs::SimVfs;
use tokio::runtime::Handle;

const WRITERS: usize = 3;
const COMMITS: usize = 100;

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_lists_exactly_the_writers_whose_rows_it_misses() {
    let (node, sessions) = (start(SimVfs::new(1)).await, sessions());
    let mut reader = Client::new(&node, &sessions, "postgres");
    reader.rows("CREATE TABLE written (writer xid8 DEFAULT pg_current_xact_id())").await;
    let writers = [(); WRITERS].map(|()| {
        let (node, sessions, runtime) = (node.clone(), sessions.clone(), Handle::current());
        tokio::task::spawn_blocking(move || {
            let mut writer = Client::new(&node, &sessions, "postgres");
            for _ in 0..COMMITS {
                runtime.block_on(writer.rows("INSERT INTO written DEFAULT VALUES"));
            }
        })
    });
    let mut seen = vec![];
    while seen.is_empty() || !writers.iter().all(|writer| writer.is_finished()) {
        for level in ["READ COMMITTED", "REPEATABLE READ"] {
            let query = "SELECT pg_current_snapshot(), count(*) FROM written WHERE pg_xact_status(writer) = 'committed'";
            seen.push(reader.rows(&format!("BEGIN ISOLATION LEVEL {level}; {query}")).await);
            reader.rows("COMMIT").await;
        }
    }
    futures::future::try_join_all(writers).await.unwrap();
    for row in seen {
        let (snapshot, count) = row.split_once('|').unwrap();
        let listed =
            format!("SELECT count(*) FROM written WHERE pg_visible_in_snapshot(writer, '{snapshot}')");
        assert_eq!(reader.rows(&listed).await, count, "{snapshot}");
    }
}
