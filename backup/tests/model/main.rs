//! Backups of a running node, compared with what it has held at each commit. Garbage is collected as soon as it may be.

mod clocks;
mod data_loss;
mod maintenance;
mod unchanged;
mod world;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backup::Work;
use bytes::Bytes;
use txn::{Direction, KvBlock, Span};
use world::{DROPPED_SPANS, Rows, TABLES, World, key, table, until};

async fn filled(seed: u64, rows: u32, bytes: usize) -> World {
    let mut world = World::new(seed).await;
    let writes: Vec<_> = (0..rows).map(|n| (key(TABLES[0], n), world.row(bytes))).collect();
    world.commit(writes).await;
    world
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_backup_of_a_chain_gives_the_rows_of_its_timestamp() {
    for seed in 0..3 {
        let mut world = filled(seed, 3000, 200).await;
        let mut taken = vec![];
        for round in 0..12 {
            let backup = world.back_up(true).await;
            assert_eq!(backup.parent.is_some(), round > 0);
            taken.push((backup.ts, world.rows.clone()));
            for _ in 0..3 {
                world.change_something().await;
            }
            world.collect_garbage().await;
        }
        let part = Span { lo: key(TABLES[0], 1234), hi: key(TABLES[1], 2345) };
        for (ts, rows) in taken {
            assert!(world.restored(Some(ts), txn::lasting()).await.unwrap() == rows, "seed {seed}");
            let within: Rows =
                rows.range(part.lo.clone()..part.hi.clone()).map(|(k, v)| (k.clone(), v.clone())).collect();
            assert!(world.restored(Some(ts), part.clone()).await.unwrap() == within, "seed {seed}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incremental_backup_has_what_changed_and_of_a_deletion_its_chunk() {
    let mut world = filled(1, 20_000, 1000).await;
    let full = world.back_up(false).await;
    assert!(files(&world.directory().join("backups")).len() > 4, "it has several parts");
    let changes: Vec<_> = (0..100).map(|n| (key(TABLES[0], n * 199), world.row(1000))).collect();
    world.commit(changes).await;
    let changed = world.back_up(true).await;
    let unchanged = world.back_up(true).await;
    world.commit([(key(TABLES[0], 15_000), None)]).await;
    world.collect_garbage().await;
    let deleted = world.back_up(true).await;
    assert_eq!([full, changed, unchanged, deleted].map(|backup| backup.entries()), [20_000, 100, 0, 31]);
    assert!(world.restored(None, txn::lasting()).await.unwrap() == world.rows);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_covers_every_commit_across_splits_restarts_and_store_outages() {
    let mut world = filled(7, 1000, 200).await;
    world.schedule().await;
    let away = world.dir.path().join("away");
    for round in 0..48 {
        world.change_something().await;
        world.collect_garbage().await;
        match round {
            4 => drop(world.node.leader().unwrap().split(&key(TABLES[1], 2000)).await.unwrap()),
            8 | 28 | 40 => world.archived().await,
            12 | 24 | 32 => world.restart().await,
            16 | 36 => drop(world.back_up(true).await),
            20 => {
                world.archived().await;
                fs::rename(world.directory(), &away).unwrap();
            }
            22 => until(|| world.service.schedules()[0].error.is_some()).await,
            26 => fs::rename(&away, world.directory()).unwrap(),
            _ => {}
        }
    }
    world.archived().await;
    world.check_history(1).await;
    assert_eq!(world.faults().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_that_outgrow_the_feed_while_the_store_is_gone_come_from_the_engine() {
    let mut world = filled(2, 10, 10).await;
    world.schedule().await;
    world.change_something().await;
    world.archived().await;
    let away = world.dir.path().join("away");
    fs::rename(world.directory(), &away).unwrap();
    for round in 0..400 {
        let row = world.row(200 << 10);
        world.commit([(key(TABLES[round % 2], round as u32 % 30), row)]).await;
    }
    world.collect_garbage().await;
    fs::rename(&away, world.directory()).unwrap();
    world.archived().await;
    world.history = world.history.iter().skip(1).step_by(100).cloned().collect();
    world.check_history(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_span_that_was_given_up_and_erased_does_not_come_back() {
    let mut world = filled(3, 100, 10).await;
    world.schedule().await;
    let record = key(DROPPED_SPANS, TABLES[0] as u32);
    world.commit([(record.clone(), Some(Bytes::new()))]).await;
    let between = world.back_up(true).await;
    world.db.erase(vec![table(TABLES[0])]).await.unwrap();
    world.commit([(record, None)]).await;
    world.archived().await;
    assert_eq!(world.restored(None, txn::lasting()).await.unwrap(), Rows::new());
    fs::remove_file(world.directory().join("manifests").join(between.id.0)).unwrap();
    assert_eq!(world.restored(None, txn::lasting()).await.unwrap(), Rows::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_file_is_flipped_or_lost_unnoticed_and_none_gives_wrong_rows() {
    let mut world = filled(4, 500, 100).await;
    world.schedule().await;
    world.change_something().await;
    world.back_up(true).await;
    for _ in 0..3 {
        world.change_something().await;
        world.archived().await;
    }
    world.service.stop().await;
    let (at, rows) = world.history.last().cloned().unwrap();
    let is_sound = async || world.faults().await.is_empty();
    let mut rejected = 0;
    for file in files(&world.directory()) {
        let whole = fs::read(&file).unwrap();
        let mut flipped = whole.clone();
        flipped[whole.len() / 2] ^= 4;
        fs::write(&file, flipped).unwrap();
        assert!(!is_sound().await, "{file:?}");
        assert!(
            world.restored(Some(at), txn::lasting()).await.ok().is_none_or(|found| found == rows),
            "{file:?}"
        );
        fs::remove_file(&file).unwrap();
        match world.restored(Some(at), txn::lasting()).await {
            Ok(found) => assert!(found == rows, "{file:?}"),
            Err(_) => rejected += 1,
        }
        assert!(!file.parent().unwrap().parent().unwrap().ends_with("backups/backups") || !is_sound().await);
        fs::write(&file, whole).unwrap();
    }
    assert!(is_sound().await && rejected >= 7, "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_prune_the_newest_state_is_there_and_older_ones_are_rejected() {
    let mut world = filled(5, 500, 100).await;
    world.schedule().await;
    for incremental in [true, false, true] {
        world.change_something().await;
        world.archived().await;
        world.back_up(incremental).await;
    }
    world.change_something().await;
    world.archived().await;
    let (now, foreign) = (world.db.now().await.unwrap(), world.directory().join("archive/notes.txt"));
    fs::write(&foreign, "mine").unwrap();
    let pruned = world
        .with(move |work, repository| backup::prune(work, &repository, now, Duration::ZERO))
        .await
        .unwrap();
    assert_eq!((pruned.backups, files(&world.directory().join("backups")).len()), (2, 4));
    assert!(foreign.exists() && world.snapshot(Some(world.history[1].0)).await.is_err());
    world.check_history(world.history.len() - 1).await;
    assert_eq!(world.faults().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_store_has_the_rows_but_no_history_or_schedule() {
    let world = filled(6, 500, 100).await;
    world.schedule().await;
    let (snapshot, mut new) = (world.snapshot(None).await.unwrap(), World::new(0).await);
    let (db, ts) = (new.db.clone(), snapshot.ts());
    assert_eq!(
        Work::run(move |work| snapshot.load(work, &db, txn::lasting(), |_, _| Ok(()))).await.unwrap(),
        500
    );
    new.db.forget_before(ts).await.unwrap();
    new.restart().await;
    let (mut scan, mut block) =
        (new.db.view(new.db.snapshot_ts()).scan(txn::lasting(), Direction::Forward), KvBlock::new());
    scan.next_block(1000, usize::MAX, &mut block).await.unwrap();
    assert!(block.iter().eq(world.rows.iter().map(|(key, row)| (&key[..], &row[..]))));
    assert!(new.service.schedules().is_empty() && new.db.gc_safe_point() == ts);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_whose_backup_was_removed_takes_a_full_one() {
    let mut world = filled(8, 100, 10).await;
    world.schedule().await;
    let lost = world.service.schedules()[0].last_backup;
    // In one step: the schedule may be at work in there.
    fs::rename(world.directory().join("backups"), world.dir.path().join("removed")).unwrap();
    world.restart().await;
    until(|| world.service.schedules()[0].last_full_backup > lost).await;
    assert!(world.restored(None, txn::lasting()).await.unwrap() == world.rows);
}
