//! Indexes of version 0.1 have no collation keys (`collated/make.sh`).

use crate::indexes::{read_through, run};
use crate::support::{connect, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn an_index_without_collation_keys_serves_only_equality_until_it_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("collated/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let duplicate = query_rows(&client, "insert into word values (1, 'B101')").await;
    assert!(duplicate.unwrap_err().starts_with("23505"));
    for (table, is_first) in [("word", true), ("parted", false)] {
        run(&client, &format!("update {table} set word = 'b102' where id = 200")).await;
        let (index, words) = (format!("{table}_word"), format!("select word from {table}"));
        let page = format!("{words} where word between 'b' and 'b106' order by word limit 9");
        assert_eq!(
            read_through(&client, &index, &format!("{words} where word = 'b102'")).await,
            ("b102".into(), 1)
        );
        assert_eq!(read_through(&client, &index, &page).await, ("B101 b102 B105".into(), 0));
        assert_eq!(super::has_feature(dir.path(), "collated-indexes"), !is_first);
        run(&client, &format!("reindex index concurrently {index}")).await;
        assert_eq!(read_through(&client, &index, &page).await, ("B101 b102 B105".into(), 3));
    }
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attached_index_without_collation_keys_gives_no_order() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("collated/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let attach = "alter table parted detach partition parted_all;
        create table renewed (like parted) partition by range (id); create index on renewed (word);
        alter table renewed attach partition parted_all default";
    run(&client, attach).await;
    assert_eq!(run(&client, "select word from renewed order by word limit 2").await, "a104 a108");
    assert_eq!(run(&client, "select min(word), max(word) from renewed").await, "a104|D399");
    drop(client);
    server.shutdown().await.unwrap();
}
