//! Compaction, `prune` and `verify`, also where files are damaged or lost.

use std::fs;
use std::time::Duration;

use backup::Pruned;
use storage::Ts;

use crate::world::World;
use crate::{files, filled};

/// A full backup and at least three segments; nothing writes any more.
async fn archived(seed: u64) -> World {
    let mut world = filled(seed, 100, 10).await;
    world.schedule().await;
    for _ in 0..3 {
        world.change_something().await;
        world.change_something().await;
        world.archived().await;
    }
    world.service.stop().await;
    world
}

async fn compact(world: &World) -> backup::Result<()> {
    world.with(|work, repository| backup::compact(work, &repository, Ts::MAX)).await
}

async fn prune(world: &World) -> Pruned {
    world.with(|work, repository| backup::prune(work, &repository, Ts::MAX, Duration::ZERO)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_preserves_every_commit_for_a_concurrent_restore() {
    let world = archived(1).await;
    let archive = world.directory().join("archive");
    let (in_progress, inputs) = (world.plan(None).await.unwrap(), files(&archive));
    compact(&world).await.unwrap();
    world.check_history(1).await;

    let merged = files(&archive).into_iter().find(|file| !inputs.contains(file)).unwrap();
    fs::write(&merged, "damaged").unwrap();
    assert!(compact(&world).await.is_err());
    fs::remove_file(merged).unwrap();
    world.check_history(1).await;

    compact(&world).await.unwrap();
    compact(&world).await.unwrap();
    assert!(files(&archive).len() < inputs.len());
    world.check_history(1).await;
    assert!(world.rows_of(in_progress, txn::lasting()).await.unwrap() == world.rows);
    assert_eq!(world.faults().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prune_keeps_the_last_whole_backup_and_its_archive() {
    let world = archived(2).await;
    let file = world.directory().join(format!("backups/{}/rows-000000", world.back_up(false).await.id));
    let whole = fs::read(&file).unwrap();
    fs::write(&file, vec![0; whole.len()]).unwrap();
    let with_damage = prune(&world).await;
    fs::remove_file(&file).unwrap();
    for pruned in [with_damage, prune(&world).await] {
        assert_eq!((pruned.backups, pruned.faults.len()), (0, 1));
    }
    world.check_history(1).await;
    fs::write(&file, whole).unwrap();
    assert_eq!(prune(&world).await.backups, 1);
    assert_eq!(world.faults().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_fails_without_the_archive_and_without_a_backup() {
    let world = archived(3).await;
    for (directory, fault) in [("archive", "the archive lacks"), ("manifests", "there is no backup")] {
        fs::remove_dir_all(world.directory().join(directory)).unwrap();
        assert!(world.faults().await[0].starts_with(fault));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_finds_what_is_missing_at_either_end_of_the_archive() {
    let mut world = filled(4, 100, 10).await;
    world.schedule().await;
    for is_incremental in [true, false] {
        world.change_something().await;
        world.archived().await;
        world.back_up(is_incremental).await;
    }
    world.change_something().await;
    world.archived().await;
    world.service.stop().await;
    let now = world.db.now().await.unwrap();
    world.with(move |work, it| backup::prune(work, &it, now, Duration::from_secs(3600))).await.unwrap();
    let [mut segments, mut manifests] =
        ["archive", "manifests"].map(|name| files(&world.directory().join(name)));
    segments.sort();
    manifests.sort_by_key(|file| file.metadata().unwrap().modified().unwrap());
    for (lost, fault) in [
        (&segments[..1], "the archive lacks the commits after backup"),
        (&manifests[..2], "which the archive follows, is missing"),
        (&segments[segments.len() - 1..], "the archive lacks the commits from"),
    ] {
        assert_eq!(world.faults().await, [""; 0]);
        let whole = Vec::from_iter(lost.iter().map(|file| fs::read(file).unwrap()));
        lost.iter().for_each(|file| fs::remove_file(file).unwrap());
        let faults = world.faults().await;
        assert!(faults.len() == 1 && faults[0].contains(fault), "{lost:?}: {faults:?}");
        let warnings = world.plan(None).await.unwrap().warnings();
        assert_eq!(warnings.is_empty(), lost.last() != segments.last(), "{warnings:?}");
        lost.iter().zip(whole).for_each(|(file, bytes)| fs::write(file, bytes).unwrap());
    }
}
