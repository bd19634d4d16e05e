//! A lone node whose wall clock is set, while it runs and across a restart.

use std::fs;
use std::time::Duration;

use backup::{BackupId, Contents, Restore, RestoreTarget};
use storage::Ts;

use crate::filled;
use crate::world::{Rows, World, until};

const MONTH: i64 = 30 * 24 * 3_600_000;

/// Commits something. Returns a time between that commit and the next one, by the node's wall clock, and the rows then.
async fn moment(world: &mut World) -> (Ts, Rows) {
    world.change_something().await;
    let last = world.db.clock().max(world.db.snapshot_ts());
    until(|| world.db.clock().millis() > last.millis() + 10).await;
    (Ts::from_millis(world.node.env().wall_millis() - 5), world.rows.clone())
}

async fn assert_restores(world: &mut World, moments: &[(Ts, Rows)]) {
    world.change_something().await;
    world.archived().await;
    for (number, (time, rows)) in moments.iter().enumerate() {
        assert!(world.restored(Some(*time), txn::lasting()).await.unwrap() == *rows, "moment {number}");
    }
}

async fn refusal(world: &World, time: Ts) -> String {
    world.plan(Some(time)).await.err().expect("it is refused").to_string()
}

fn shifted(time: Ts, millis: i64) -> Ts {
    Ts::from_millis(time.millis().saturating_add_signed(millis))
}

async fn backups(world: &World) -> Vec<BackupId> {
    let contents = world.with(|work, repository| Contents::read(work, &repository)).await.unwrap();
    contents.backups.into_iter().map(|backup| backup.id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_across_steps_of_the_clock_is_right_or_refused() {
    let mut world = filled(1, 10, 10).await;
    world.schedule().await;
    let mut moments = vec![moment(&mut world).await];
    for offset in [MONTH, -MONTH] {
        world.wall.set(offset);
        let (time, rows) = moment(&mut world).await;
        moments.push((shifted(time, -offset), rows));
    }
    world.wall.set(0);
    moments.push(moment(&mut world).await);
    world.wall.set(MONTH);
    moments.push(moment(&mut world).await);
    assert_restores(&mut world, &moments).await;
    assert!(refusal(&world, shifted(moments[0].0, MONTH / 2)).await.contains("skipped"));

    let (repeated, rows) = moment(&mut world).await;
    world.wall.set(MONTH - 60_000);
    assert_restores(&mut world, &[]).await;
    assert!(refusal(&world, repeated).await.contains("more than once"));
    let [only] = &backups(&world).await[..] else { panic!("a step has made a backup due") };
    let target = RestoreTarget { at: Some(repeated), backup: Some(only.clone()), database: None };
    let named = world.with(move |work, repository| Restore::new(work, repository, target)).await.unwrap();
    assert!(world.rows_of(named, txn::lasting()).await.unwrap() == rows);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_location_without_its_timeline_refuses_times_and_still_restores() {
    let mut world = filled(3, 10, 10).await;
    let (time, _) = moment(&mut world).await;
    world.back_up(false).await;
    fs::remove_file(world.directory().join("OWNER")).unwrap();
    assert!(refusal(&world, time).await.contains("OWNER"));
    let pruned = world.with(move |work, it| backup::prune(work, &it, time, Duration::ZERO)).await;
    assert!(pruned.is_err_and(|error| error.to_string().contains("OWNER")));
    let newest = world.plan(None).await.unwrap();
    assert!(newest.warnings().concat().contains("may be wrong"));
    assert!(world.rows_of(newest, txn::lasting()).await.unwrap() == world.rows);

    // The owner writes the file again.
    let backup = world.back_up(false).await;
    let time = world.db.timeline().time_of(backup.ts);
    assert!(world.restored(Some(time), txn::lasting()).await.unwrap() == world.rows);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_with_a_fast_clock_prunes_nothing() {
    let mut world = filled(2, 10, 10).await;
    world.schedule().await;
    let mut moments = vec![moment(&mut world).await];
    world.change_something().await;
    world.archived().await;
    world.back_up(false).await;
    // Its removal shows that the schedule has pruned.
    let leftover = world.directory().join("backups/20000101-000000-00000000/rows-000000");
    fs::create_dir_all(leftover.parent().unwrap()).and_then(|()| fs::write(&leftover, "")).unwrap();

    world.restart_with_clock(MONTH).await;
    until(|| !leftover.exists()).await;
    let (now, _) = moment(&mut world).await;
    let by_hand = world.with(move |work, it| backup::prune(work, &it, now, Duration::from_hours(1))).await;
    assert_eq!((by_hand.unwrap().backups, backups(&world).await.len()), (0, 3));

    // The correction comes a minute later. The times up to the oracle's stored limit count as shown before the restart.
    world.wall.set(60_000);
    moments.push(moment(&mut world).await);
    assert_restores(&mut world, &moments).await;
    assert!(refusal(&world, shifted(now, MONTH)).await.contains("no backup and archive lead to"));
}
