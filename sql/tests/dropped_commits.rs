//! Commits whose waiters go away: each is dropped after one wake-up, after two, and so on, until one is done in time. What it
//! changes on the disk it changes in memory nevertheless.

use crate::support::{comes, start};
use sql::Oid;
use sql::access::TxnHandle;
use sql::catalog::store::{descriptor_key, insert};
use sql::catalog::{Descriptor, SchemaDescriptor, SequenceDescriptor, TableDescriptor};
use sql::shared::SequenceState;
use sql::statistics::TableStatistics;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use storage::vfs::SimVfs;
use txn::TxnOptions;

const DATABASE: Oid = Oid(5);
/// What is made here, one number for each wake-up.
const FIRST: u32 = 20_000;

/// Drops a future when it has been woken so often. `None`: it was not done by then.
async fn drop_after<F: Future>(wakes: u32, future: F) -> Option<F::Output> {
    let (mut future, mut left) = (pin!(future), wakes);
    poll_fn(|cx| {
        if left == 0 {
            return Poll::Ready(None);
        }
        left -= 1;
        future.as_mut().poll(cx).map(Some)
    })
    .await
}

#[tokio::test]
async fn ddl_is_published_by_its_commit() {
    let node = start(SimVfs::new(1)).await;
    for wakes in 1.. {
        let (oid, name) = (Oid(FIRST + wakes), format!("s{wakes}"));
        let schema = SchemaDescriptor { oid, database: DATABASE, name: name.clone(), ..Default::default() };
        let schema = Descriptor::Schema(schema);
        let catalog = node.catalog.snapshot(DATABASE).unwrap();
        let mut txn = TxnHandle::new(TxnOptions::default(), catalog, Arc::default());
        insert(txn.write(&node, "CREATE SCHEMA").unwrap(), &schema).unwrap();
        txn.catalog_mut().put(schema);
        let done = drop_after(wakes, txn.commit(&node)).await;
        comes(&name, || node.catalog.snapshot(DATABASE).unwrap().schema(&name).is_some()).await;
        let view = node.db.view(node.db.snapshot_ts());
        assert!(
            view.get(&descriptor_key(DATABASE, oid)).await.unwrap().is_some(),
            "{name} is not on the disk"
        );
        if done.is_some() {
            break;
        }
    }
}

#[tokio::test]
async fn a_sequence_that_is_set_forgets_the_values_at_hand() {
    let node = start(SimVfs::new(1)).await;
    let sequence = SequenceDescriptor {
        oid: Oid(FIRST),
        database: DATABASE,
        name: "s".into(),
        start: 1,
        increment: 1,
        min: 1,
        max: i64::MAX,
        cache: 1,
        ..Default::default()
    };
    assert_eq!(node.sequences.take(&node.db, &sequence, 2).await.unwrap(), [1, 2]);
    for wakes in 1.. {
        let last = i64::from(wakes) * 1000;
        let set = node.sequences.set(&node.db, &sequence, SequenceState { last, called: true });
        let done = drop_after(wakes, set).await;
        assert_eq!(node.sequences.take(&node.db, &sequence, 2).await.unwrap(), [last + 1, last + 2]);
        if done.is_some() {
            break;
        }
    }
}

#[tokio::test]
async fn statistics_reach_the_planner_as_soon_as_they_are_stored() {
    let node = start(SimVfs::new(1)).await;
    for wakes in 1.. {
        let table = &TableDescriptor { oid: Oid(FIRST + wakes), ..Default::default() };
        let statistics = TableStatistics { rows: 7.0, ..Default::default() };
        let done =
            drop_after(wakes, node.statistics.put(&node.db, (table.oid, table.database), statistics)).await;
        comes("ANALYZE", || node.statistics.of(table).is_some()).await;
        if done.is_some() {
            break;
        }
    }
}
