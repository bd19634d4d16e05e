//! A commit mark that has resolved to false never commits, and one that has resolved to true has.
//!
//! `mark` and `resolve` make the calls of `sql/src/commit_mark.rs`, which cannot run in the simulator.

use std::sync::Arc;
use std::sync::mpsc::Receiver;

use cluster::NodeId;
use simulator::host::Ending;
use simulator::world::{MS, SECOND};
use storage::engine::Span;
use storage::key::table_prefix;

use super::cluster::{Cluster, TIMEOUT, holds, split};
use super::placed::{NODES, remote_row};
use super::{LEASE_DELAY, RANGE_KEYS, key, passes, passes_on, seeds};
use crate::{Direction, Error, Key, KvBlock, Result, Transaction, TxnDb, TxnOptions};

/// The keys of each range from here on are its mark slot.
const SLOT: u32 = RANGE_KEYS / 2;

#[derive(Clone, Copy, Debug)]
pub(super) enum Form {
    Global,
    /// The mark lies in the slot of this range.
    Local(u32),
}

/// What happens to the coordinator when the resolution begins.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// The resolution overtakes the commit, whose epoch goes on.
    Delay,
    /// The same, while the coordinator holds a read lease of the fences, and its replica of them lags.
    DelayWithLease,
    Kill,
}

/// The `n`th global mark, or the fence of the `n`th local one.
fn global_row(n: u32) -> Key {
    Key::from([&table_prefix(18, 0)[..], &n.to_be_bytes()].concat())
}

async fn mark(txn: &mut Transaction, form: Form, n: u32) -> Result<()> {
    let row = global_row(n);
    match form {
        Form::Global => {
            assert_eq!(txn.lock_if_absent(&row, None).await?, None);
            txn.insert(row, "committed".into(), 0);
        }
        Form::Local(range) => {
            let view = txn.view();
            assert_eq!(view.get(&row).await?, None);
            txn.require(row, view.ts());
            txn.put_own(key(range, SLOT + n), "committed".into());
        }
    }
    Ok(())
}

async fn resolve_row(db: &Arc<TxnDb>, key: Key) -> Result<bool> {
    loop {
        let mut txn = db.begin(TxnOptions::default());
        txn.start_statement();
        if let Some(row) = txn.lock_if_absent(&key, None).await? {
            return Ok(row == "committed");
        }
        txn.insert(key.clone(), "aborted".into(), 0);
        match txn.commit().await {
            // The marked transaction has lost its lock and still committed first. The client gets 40001, and asks again.
            Err(Error::DuplicateKey { .. }) => {}
            outcome => return outcome.map(|_| false),
        }
    }
}

async fn resolve(db: Arc<TxnDb>, form: Form, n: u32) -> Result<bool> {
    let is_committed = resolve_row(&db, global_row(n)).await?;
    let Form::Local(range) = form else { return Ok(is_committed) };
    db.refresh().await?;
    let view = db.view(db.snapshot_ts()).pinned();
    let slot = Span { lo: key(range, SLOT).to_vec(), hi: key(range + 1, 0).to_vec() };
    let has_marks = view.scan(slot, Direction::Forward).next_block(1, 1, &mut KvBlock::new()).await?;
    Ok(has_marks && view.get(&key(range, SLOT + n)).await?.is_some())
}

impl Cluster {
    fn spawn_marked(&mut self, node: NodeId, rows: &[Key], form: Form, n: u32) -> Receiver<Result<()>> {
        self.on(node, self.db(node).refresh()).unwrap();
        let mut txn = self.update(node, rows, "new");
        self.on(node, mark(&mut txn, form, n)).unwrap();
        self.spawn(node, async { txn.commit().await.map(drop) })
    }

    /// The commit has ended, or its coordinator has.
    fn assert_resolved(&mut self, is_committed: bool, rows: &[Key], form: Form, n: u32) {
        let leader = self.meta_leader();
        for row in self.read(leader, rows) {
            assert_eq!(row == "new", is_committed, "{form:?} mark {n} has resolved to {is_committed}");
        }
        assert_eq!(self.on(leader, resolve(self.db(leader), form, n)).unwrap(), is_committed);
    }
}

/// One gateway commits rows of these ranges, and the other one resolves its mark at each message in turn.
pub(super) fn resolve_at_each_message(cluster: &mut Cluster, ranges: &[u32], form: Form, fault: Fault) {
    let mut answers = vec![];
    for n in 0.. {
        let ([_, a, b], rows) = (cluster.spread(), Vec::from_iter(ranges.iter().map(|range| key(*range, n))));
        if matches!(fault, Fault::DelayWithLease) {
            cluster.run_for(LEASE_DELAY);
        }
        // A commit in the coordinator's own range needs only the meta leader.
        let (db, awaited) = (cluster.db(b), if ranges == [1] { cluster.meta_leader() } else { b });
        let commit = cluster.spawn_marked(a, &rows, form, n);
        let outcome = cluster.run_to_arrival(n.into(), &commit);
        if matches!(fault, Fault::DelayWithLease) {
            cluster.world.net.skewed.insert((a, cluster.range_of(&global_row(n))));
        }
        match fault {
            Fault::Kill => holds(cluster.world.end(a, Ending::Kill, SECOND)),
            _ => cluster.world.cut(200 * MS, |from, to| (from, to) == (a, awaited)),
        }
        let answer = if matches!(fault, Fault::DelayWithLease) {
            // Once its lease is recalled, the coordinator waits for its replica of the fence, and the resolution for its latches.
            let answer = cluster.spawn(b, resolve(db, form, n));
            cluster.run_for(SECOND);
            cluster.world.net.skewed.clear();
            cluster.outcome(&answer)
        } else {
            cluster.on(b, resolve(db, form, n))
        };
        let (is_last, is_committed) = (outcome.is_some(), answer.unwrap());
        let outcome = outcome.or_else(|| (!matches!(fault, Fault::Kill)).then(|| cluster.outcome(&commit)));
        assert!(
            outcome.as_ref().is_none_or(|outcome| outcome.is_ok() == is_committed),
            "{form:?} mark {n} has resolved to {is_committed}, and its commit says {outcome:?}"
        );
        cluster.await_cleanup();
        cluster.assert_resolved(is_committed, &rows, form, n);
        answers.push(is_committed);
        if is_last {
            break;
        }
    }
    let is_overtaken = matches!((form, fault), (_, Fault::Kill) | (Form::Local(_), Fault::Delay));
    assert!(answers.contains(&true) && (answers.contains(&false) || !is_overtaken), "only {answers:?}");
}

#[test]
fn a_global_mark_is_resolved_at_each_message_of_its_commit() {
    for fault in [Fault::Delay, Fault::Kill] {
        passes(seeds(12), |cluster| resolve_at_each_message(cluster, &[1, 2], Form::Global, fault));
    }
}

#[test]
fn a_local_mark_is_resolved_at_each_message_of_its_commit() {
    for ranges in [&[1][..], &[2], &[1, 2]] {
        for fault in [Fault::Delay, Fault::DelayWithLease, Fault::Kill] {
            passes(seeds(12), |cluster| {
                resolve_at_each_message(cluster, ranges, Form::Local(ranges[0]), fault)
            });
        }
    }
}

#[test]
fn local_marks_are_resolved_while_their_range_merges() {
    passes_on(NODES, seeds(6), |cluster| {
        cluster.place();
        let (leader, nodes, form, mut n) = (cluster.meta_leader(), cluster.world.nodes(), Form::Local(1), 0);
        let db = cluster.db(leader);
        for _ in 0..3 {
            let source = cluster.on(leader, split(&db, &key(1, 0))).unwrap();
            let (target, until) = (cluster.range_of(&key(0, 0)), cluster.world.now + TIMEOUT);
            while db.ranges().get(source).is_some() {
                assert!(cluster.world.now < until, "the ranges do not merge");
                db.request_merge(source, target);
                let [a, b] = [(); 2].map(|()| cluster.world.pick(&nodes).expect("there are five"));
                let rows = [key(1, n), key(2, n)];
                let (commit, message) = (cluster.spawn_marked(a, &rows, form, n), cluster.world.random(0..4));
                let outcome = cluster.run_to_arrival(message, &commit);
                let is_committed = cluster.on(b, resolve(cluster.db(b), form, n)).unwrap();
                assert_eq!(outcome.unwrap_or_else(|| cluster.outcome(&commit)).is_ok(), is_committed);
                cluster.assert_resolved(is_committed, &rows, form, n);
                n += 1;
            }
        }
    });
}

#[test]
fn a_local_mark_in_an_unavailable_range_is_not_resolved() {
    passes_on(NODES, seeds(12), |cluster| {
        let ((row, holder), leader) = (remote_row(cluster), cluster.meta_leader());
        let form = Form::Local((0..3).find(|range| key(*range, 1) == row).expect("it is one of those"));
        let rows = [row];
        let commit = cluster.spawn_marked(leader, &rows, form, 0);
        cluster.outcome(&commit).unwrap();
        holds(cluster.world.end(holder, Ending::Kill, 600 * SECOND));
        for node in cluster.world.nodes().into_iter().filter(|node| *node != holder) {
            let answer = cluster.on(node, resolve(cluster.db(node), form, 0));
            assert!(answer.as_ref().is_err_and(Error::is_unavailable), "{answer:?}");
        }
        cluster.heal();
        cluster.assert_resolved(true, &rows, form, 0);
    });
}
