//! The `workload` with a change for each write. Every node follows the log meanwhile, and reads all of it again at the end.
//! `races` has single commits, and `outages` has nodes that are down.

mod outages;
mod races;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::NodeId;
use simulator::world::MS;

use super::history::{Row, Versions};
use super::workload::{Mix, Workload};
use super::{Cluster, passes_on, placed, run, seeds, sleep, storms};
use crate::injected::Bug;
use crate::testing::report::Report;
use crate::{ChangeEvent, ChangeReader, Isolation, Key, Lsn, Result, Transaction, TxnDb};

const DATABASE: u32 = 1;
const ROW_BYTES: usize = 24;

/// What a consumer has received. It outlives its node's process.
#[derive(Clone, Default)]
pub(super) struct Received {
    events: Vec<ChangeEvent>,
    frontier: Lsn,
}

pub(super) type Consumers = BTreeMap<NodeId, Received>;

pub(super) fn log(txn: &mut Transaction, key: &Key, row: Row) {
    txn.log_change(DATABASE, None, &[&row.encode()[..], &key[..]].concat());
}

/// Follows the log on one node, across its roles.
pub(super) async fn follow(workload: Arc<Workload>, node: NodeId) {
    while !workload.state.lock().is_stopped {
        sleep(20 * MS).await;
        let Some(service) = workload.services.of(node) else { continue };
        let after = workload.state.lock().consumers.entry(node).or_default().frontier;
        let mut reader = service.db.read_changes(DATABASE, after);
        match reader.next_page().await {
            Ok(events) => {
                let state = &mut *workload.state.lock();
                state.report.add("followed events", events.len() as u64);
                let received = state.consumers.entry(node).or_default();
                received.events.extend(events);
                received.frontier = reader.frontier();
            }
            Err(error) => assert!(error.retry() || error.passes(), "a reader has failed for good: {error:?}"),
        }
    }
}

pub(super) async fn move_shards(workload: Arc<Workload>, node: NodeId) {
    while !workload.state.lock().is_stopped {
        sleep(200 * MS).await;
        if let Some(service) = workload.services.of(node).filter(|it| it.db.epoch() == 0) {
            // The next round tries again.
            drop(service.db.move_log_shards().await);
        }
    }
}

async fn read_all(mut reader: ChangeReader) -> Result<Vec<ChangeEvent>> {
    let mut events = vec![];
    loop {
        let page = reader.next_page().await?;
        if page.is_empty() {
            return Ok(events);
        }
        events.extend(page);
    }
}

/// The log holds exactly the versions of the tables, and the consumer has received its start, with the same LSNs.
pub(super) async fn check(db: &Arc<TxnDb>, mut received: Received, versions: &Versions) -> Result<()> {
    let events = read_all(db.read_changes(DATABASE, Lsn(0))).await?;
    received.events.extend(read_all(db.read_changes(DATABASE, received.frontier)).await?);
    assert!(received.events == events, "wrong stream: {} events of {}", received.events.len(), events.len());

    let (mut logged, mut open, mut lsns) = (Versions::new(), Vec::<Bytes>::new(), vec![]);
    for event in events {
        match event {
            ChangeEvent::Begin(_) => assert!(open.is_empty()),
            ChangeEvent::Change { lsn, data } => {
                lsns.push(lsn);
                open.push(data);
            }
            ChangeEvent::Commit(commit) => {
                lsns.extend([commit.commit_lsn(), commit.end_lsn()]);
                for change in open.drain(..) {
                    let (row, key) = change.split_at(ROW_BYTES);
                    logged
                        .entry(Key::copy_from_slice(key))
                        .or_default()
                        .push((commit.ts, Row::decode(Some(row))));
                }
            }
        }
    }
    assert!(lsns.is_sorted_by(|a, b| a < b), "wrong stream: LSNs overlap");
    assert!(logged == *versions, "wrong stream: the log differs from the tables");
    Ok(())
}

fn storm(cluster: &mut Cluster) -> Report {
    cluster.logs_changes = true;
    let mut report = storms::storm(cluster, Mix::Bank, Isolation::ReadCommitted);
    let ([_, shards], db) = (crate::change_log_spans(), cluster.db(cluster.meta_leader()));
    report.add("moved shards", db.parts_of(shards).len() as u64 - 1);
    report
}

fn holds_on(nodes: usize) {
    let mut total = Report::default();
    passes_on(nodes, seeds(6), storm).iter().for_each(|report| total.add_all(report));
    eprintln!("{total}");
    assert!(total.get("followed events") > 0 && total.get("moved shards") > 0);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn the_stream_equals_the_tables_in_storms() {
    holds_on(3);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn the_stream_equals_placed_tables_in_storms() {
    holds_on(placed::NODES);
}

#[test]
#[ignore = "slow: make long T=sim"]
fn a_reader_that_passes_pending_heads_is_caught() {
    let failure = (0..8).find_map(|seed| run(seed, 3, Some(Bug::PendingHeadsPassed), storm).err());
    assert!(failure.as_ref().is_some_and(|why| why.contains("wrong stream")), "{failure:?}");
}
