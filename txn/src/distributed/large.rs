//! A gateway's large transaction. The gateway writes its spill area through the meta leader, and reads it from its own replica.
//!
//! The meta leader has a *stand-in* for it: a transaction with the same owner and spill area, which makes others wait for its
//! rows, and later commits or is rolled back like one of its own. The gateway tells it what the spill area may hold before it
//! writes there.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, BeginLarge, EndBulkLock, EndLarge, LargeBegun, UpdateLarge};
use parking_lot::Mutex;

use super::epoch::Epoch;
use super::peer::Peer;
use super::wire;
use crate::buffer::Position;
use crate::large::bulk_locks::BulkLock;
use crate::large::{Contents, Extent, Large, spill};
use crate::lock::TxnId;
use crate::{Error, Result, Run, RunWrite, Transaction, TxnDb, TxnOptions};

/// Keys in one request for a bulk lock.
const BULK_LOCK_KEYS: usize = 65_536;

/// At a gateway: makes the stand-in, and returns the id of the spill area.
pub(crate) async fn begin(txn: &Transaction) -> Result<u64> {
    let meta_leader = txn.db.peers.meta_leader().ok_or(Error::NotLeader)?;
    let begun: LargeBegun =
        meta_leader.call(Kind::BeginLarge(BeginLarge { owner: txn.id.0, tag: txn.tag().0 })).await?;
    Ok(begun.id)
}

/// At a gateway: tells the stand-in what the spill area holds.
pub(crate) fn update(db: &TxnDb, large: &Large) {
    let Some(meta_leader) = db.peers.meta_leader() else { return };
    let Contents { extent, spills, read_indexes, lock_indexes, mixed_indexes } = large.contents();
    let bounds = extent.bounds.into_values().map(|(lo, hi)| proto::Span { lo: lo.into(), hi: hi.into() });
    meta_leader.notify(Kind::UpdateLarge(UpdateLarge {
        id: large.id,
        bounds: bounds.collect(),
        rolled_back: extent.rolled_back.into_iter().flat_map(|(from, to)| [from, to]).collect(),
        spills: spills.into_iter().map(|position| position.0).collect(),
        read_indexes: read_indexes.into_iter().map(Into::into).collect(),
        lock_indexes: lock_indexes.into_iter().map(Into::into).collect(),
        mixed_indexes: mixed_indexes.into_iter().map(Into::into).collect(),
    }));
}

/// At a gateway: the transaction has ended.
pub(crate) fn end(db: &TxnDb, large: &Large) {
    db.peers.meta_leader().inspect(|peer| peer.notify(Kind::EndLarge(EndLarge { id: large.id })));
}

/// A gateway's bulk lock at the meta leader, until it is dropped.
pub(crate) struct RemoteBulkLock(Peer, EndBulkLock);

impl RemoteBulkLock {
    /// `None`: this node is no gateway.
    pub(crate) fn new(db: &TxnDb, large: &Large, run: u64) -> Option<RemoteBulkLock> {
        db.peers.meta_leader().map(|peer| RemoteBulkLock(peer.clone(), EndBulkLock { id: large.id, run }))
    }

    /// Locks the new keys of a sorted run, and waits for their holders.
    pub(crate) async fn settle(&self, run: &Run) -> Result<()> {
        let RemoteBulkLock(meta_leader, EndBulkLock { id, run: number }) = self;
        for index in run.indexes() {
            let keys: Vec<&[u8]> =
                run.new_keys(index).filter(|key| !storage::key::is_unlogged(key)).collect();
            for some in keys.chunks(BULK_LOCK_KEYS) {
                let keys = some.iter().map(|key| wire::bytes(key)).collect();
                meta_leader
                    .call::<()>(Kind::BulkLock(proto::BulkLock { id: *id, run: *number, keys }))
                    .await?;
            }
        }
        Ok(())
    }
}

impl Drop for RemoteBulkLock {
    fn drop(&mut self) {
        self.0.notify(Kind::EndBulkLock(self.1));
    }
}

/// The stand-ins of one epoch, by the id of the spill area.
#[derive(Default)]
pub(super) struct StandIns(Mutex<BTreeMap<u64, StandIn>>);

struct StandIn {
    txn: Transaction,
    /// With the gateway's number of the run.
    bulk_locks: Vec<(u64, Arc<BulkLock>)>,
}

pub(super) async fn begin_stand_in(db: &Arc<TxnDb>, from: &Epoch, begin: BeginLarge) -> Result<LargeBegun> {
    let mut txn = Transaction::new(db.clone(), TxnId(begin.owner), TxnOptions::default());
    txn.set_tag(begin.tag);
    let id = spill::spill_area_of(&txn).await?.id;
    // An owner has one transaction at a time: an older stand-in is of a request that was cancelled too late.
    let mut stand_ins = from.stand_ins.0.lock();
    let older: Vec<_> = stand_ins.extract_if(.., |_, older| older.txn.id == txn.id).collect();
    stand_ins.insert(id, StandIn { txn, bulk_locks: vec![] });
    drop((stand_ins, older));
    Ok(LargeBegun { id })
}

impl StandIns {
    /// Dropping the result rolls the transaction back.
    pub(super) fn take(&self, id: u64) -> Option<Transaction> {
        let mut txn = self.0.lock().remove(&id)?.txn;
        txn.note_write();
        Some(txn)
    }

    pub(super) fn clear(&self) {
        let all = std::mem::take(&mut *self.0.lock());
        drop(all);
    }

    pub(super) fn update(&self, update: UpdateLarge) -> Result<()> {
        let mut extent = Extent::default();
        update.bounds.iter().flat_map(|bounds| [&bounds.lo, &bounds.hi]).for_each(|key| extent.include(key));
        extent.rolled_back = update.rolled_back.as_chunks().0.iter().map(|[from, to]| (*from, *to)).collect();
        self.large(update.id)?.set_contents(Contents {
            extent,
            spills: update.spills.into_iter().map(Position).collect(),
            read_indexes: update.read_indexes.into_iter().map(Into::into).collect(),
            lock_indexes: update.lock_indexes.into_iter().map(Into::into).collect(),
            mixed_indexes: update.mixed_indexes.into_iter().map(Into::into).collect(),
        });
        Ok(())
    }

    pub(super) async fn bulk_lock(&self, db: &Arc<TxnDb>, lock: proto::BulkLock) -> Result<()> {
        let (large, mut run) = (self.large(lock.id)?, Run::new(1));
        lock.keys.iter().for_each(|key| run.push(0, RunWrite { key, row: &[], unique: Some(0), mark: 0 }));
        let bulk_lock = Arc::new(BulkLock::publish(db, &large, Arc::new(run)));
        if let Some(stand_in) = self.0.lock().get_mut(&lock.id) {
            stand_in.bulk_locks.push((lock.run, bulk_lock.clone()));
        }
        bulk_lock.settle(db, None).await
    }

    pub(super) fn end_bulk_lock(&self, end: EndBulkLock) {
        if let Some(stand_in) = self.0.lock().get_mut(&end.id) {
            stand_in.bulk_locks.retain(|(run, _)| *run != end.run);
        }
    }

    fn large(&self, id: u64) -> Result<Arc<Large>> {
        let stand_ins = self.0.lock();
        stand_ins.get(&id).and_then(|stand_in| stand_in.txn.large.get().cloned()).ok_or(Error::LeadershipLost)
    }
}
