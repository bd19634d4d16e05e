//! GiST indexes of version 0.1 have no entries (`ranges/make.sh`).

use crate::indexes::{read_through, run};
use crate::support::{connect, options, start};

#[tokio::test(flavor = "multi_thread")]
async fn an_index_without_entries_is_not_read_until_it_is_built() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("ranges/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    for (table, is_first) in [("stay", true), ("parted", false)] {
        run(&client, &format!("update {table} set during = '[0,)' where id = 7")).await;
        let (index, query) =
            (format!("{table}_during"), format!("select id from {table} where during @> 100 order by id"));
        assert_eq!(read_through(&client, &index, &query).await, ("7 98 99 100".into(), 0));
        assert_eq!(super::has_feature(dir.path(), "range-indexes"), !is_first);
        run(&client, &format!("reindex index concurrently {index}")).await;
        assert_eq!(read_through(&client, &index, &query).await, ("7 98 99 100".into(), 5));
    }
    drop(client);
    server.shutdown().await.unwrap();
}
