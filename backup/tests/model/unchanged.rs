//! Incremental backups under an archive read only the chunks that have changed.

use std::fs;

use crate::world::{TABLES, World, key, table};
use crate::{files, filled};

/// Takes an incremental backup, checks it without the archive, and returns how many rows it read.
async fn rows_read(world: &World) -> u64 {
    let backup = world.back_up(true).await;
    let restore = world.plan(Some(world.db.timeline().time_of(backup.ts))).await.unwrap();
    assert!(backup.parent.is_some() && !restore.plan().has_archive());
    assert!(world.rows_of(restore, txn::lasting()).await.unwrap() == world.rows);
    backup.entries_read.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_deletions_and_erased_tables_are_found_across_restarts() {
    let mut world = filled(1, 20_000, 200).await;
    world.schedule().await;
    assert!(rows_read(&world).await < 400);
    let row = world.row(200);
    world.commit([(key(TABLES[0], 7_000), row), (key(TABLES[0], 15_000), None)]).await;
    world.restart().await;
    world.collect_garbage().await;
    assert!((400..800).contains(&rows_read(&world).await));
    for _ in 0..6 {
        world.change_something().await;
        world.change_something().await;
        world.collect_garbage().await;
        assert!(rows_read(&world).await < 6_000);
    }
    world.db.erase(vec![table(TABLES[0])]).await.unwrap();
    world.rows.retain(|key, _| !table(TABLES[0]).contains(key));
    assert!(rows_read(&world).await < 1_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_intact_archive_all_rows_are_read() {
    let mut world = filled(2, 5_000, 200).await;
    world.schedule().await;
    for is_lost in [false, true] {
        world.commit([(key(TABLES[0], 2_000 + u32::from(is_lost)), None)]).await;
        world.archived().await;
        for file in files(&world.directory().join("archive")) {
            // The archiver may have removed it meanwhile.
            let _ = if is_lost { fs::remove_file(file) } else { fs::write(file, "damaged") };
        }
        assert_eq!(rows_read(&world).await, world.rows.len() as u64);
    }
}
