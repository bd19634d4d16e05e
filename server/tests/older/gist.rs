//! Older BRIN indexes have no entries, and GiST indexes only those of ranges (`gist/make.sh`).

use crate::indexes::{read_through, run};
use crate::support::{connect, options, start};

#[tokio::test(flavor = "multi_thread")]
async fn an_index_without_entries_is_not_read_until_it_is_built() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("gist/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    run(&client, "insert into thing select 100, n, p, b, r, a, l, t, v from thing where id = 7").await;
    assert!(!super::has_feature(dir.path(), "gist-and-brin-indexes"));
    for (index, search) in [
        ("thing_n", "where n = 7 order by id"),
        ("thing_p", "order by p <-> point(7, 7) limit 2"),
        ("thing_b", "where b @> point(7, 7)"),
        ("thing_a", "where a <<= '10.0.0.7'"),
        ("thing_l", "where l <@ '7'"),
        ("thing_t", "where t like '%x7x%'"),
        ("thing_v", "where v @@ '7'"),
    ] {
        let query = format!("select n from thing {search}");
        assert_eq!(read_through(&client, index, &query).await, ("7 7".into(), 0), "{query}");
        run(&client, &format!("reindex index {index}")).await;
        let (rows, read) = read_through(&client, index, &query).await;
        assert_eq!(rows, "7 7", "{query}");
        assert!((2..=4).contains(&read), "{query} read {read} entries");
    }
    assert!(super::has_feature(dir.path(), "gist-and-brin-indexes"));
    drop(client);
    server.shutdown().await.unwrap();
}
