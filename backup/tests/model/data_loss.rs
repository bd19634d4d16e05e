//! A recovery removes rows without a version that says so. A restore across it is equal to the cluster, or refused.

use cluster::keys::FIRST_DATA;
use storage::engine::{Space, WriteBatch};

use crate::filled;
use crate::world::{TABLES, World, key, until};

/// Removes rows as the reset of a range does, under the lease that runs.
async fn lose_rows(world: &mut World) {
    let (leader, mut batch) = (world.node.leader().unwrap(), WriteBatch::new());
    let lost = key(TABLES[0], 300)..key(TABLES[0], 700);
    leader.record_data_loss().await.unwrap();
    batch.delete_range(Space::Data, &lost.start, &lost.end);
    leader.propose(FIRST_DATA, batch).await.unwrap();
    world.rows.retain(|key, _| !lost.contains(key));
}

async fn insert(world: &mut World, number: u32) {
    let row = world.row(10);
    world.commit([(key(TABLES[1], number), row)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_does_not_lead_across_a_loss_of_data() {
    let mut world = filled(1, 1000, 200).await;
    world.schedule().await;
    insert(&mut world, 1).await;
    world.archived().await;
    let (before, rows_before) = world.history.last().cloned().unwrap();
    world.service.pause_schedule(1, true).await.unwrap();

    lose_rows(&mut world).await;
    insert(&mut world, 2).await;
    let during = world.history.last().map(|(ts, _)| *ts);
    until(|| world.service.schedules().iter().any(|it| it.error.is_some() || it.archived_until >= during))
        .await;
    assert!(world.plan(during).await.is_err());

    world.restart().await;
    until(|| world.service.schedules()[0].archived_until > during).await;
    let refusal = world.plan(None).await.err().expect("no backup has the loss yet").to_string();
    assert!(refusal.starts_with("no backup and archive lead to"), "{refusal}");
    assert_eq!(world.faults().await.len(), 1);

    world.service.pause_schedule(1, false).await.unwrap();
    until(|| world.service.schedules()[0].last_full_backup > during).await;
    insert(&mut world, 3).await;
    world.archived().await;
    assert!(world.restored(None, txn::lasting()).await.unwrap() == world.rows);
    assert!(world.restored(Some(before), txn::lasting()).await.unwrap() == rows_before);
    assert!(world.plan(during).await.is_err());
    assert_eq!(world.faults().await, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_backup_after_a_loss_of_data_is_full() {
    let mut world = filled(1, 1000, 200).await;
    world.back_up(false).await;
    lose_rows(&mut world).await;
    world.restart().await;
    assert!(world.back_up(true).await.parent.is_none());
    assert!(world.back_up(true).await.parent.is_some());
    assert!(world.restored(None, txn::lasting()).await.unwrap() == world.rows);
}
