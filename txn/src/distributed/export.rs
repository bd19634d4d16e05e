//! A gateway's transaction at its end, as a message, and the meta leader's copy of it.
//!
//! The copy holds no locks: the gateway keeps them until it has the answer. Only a copy that is prepared takes them over.

use std::sync::Arc;

use bytes::Bytes;
use cluster::proto::txn as proto;
use prost::Message as _;
use storage::Ts;
use storage::engine::Direction;
use storage::key::is_unlogged;
use storage::mvcc::TxnTag;
use txn_buffer::Position;

use super::commit::{apply_temporary, take_temporary};
use super::in_doubt::Probe;
use super::wire;
use crate::change_log::PendingHead;
use crate::commit::{Commit, Work};
use crate::large::{self, spill};
use crate::lock::{Modes, TxnId};
use crate::reads::ReadSet;
use crate::transaction::Require;
use crate::{Access, Error, Key, Result, Transaction, TxnDb, TxnOptions};

/// A commit of so many writes is validated on the connection's thread.
pub(super) const FEW_WRITES: usize = 128;
/// A buffer above this spills before it is exported: half of the largest message.
const MAX_EXPORT_BYTES: usize = 128 << 20;

/// What is left to do at either end of an export.
#[derive(Default)]
pub(crate) struct Exported {
    /// At the gateway: writes to temporary tables.
    temporary: Option<Work>,
    /// At the gateway, unless the transaction is large.
    probe: Option<Probe>,
    /// At the meta leader: the gateway's locks.
    pub(crate) locks: Vec<(Key, Modes, Option<Require>)>,
}

impl Transaction {
    /// At a gateway: all that the meta leader needs to commit or prepare the transaction (`TxnDb::adopt`). Afterwards it can only
    /// be told of the commit (`committed_elsewhere`) or dropped; it keeps its locks until then.
    pub async fn export(&mut self) -> Result<Bytes> {
        let lock = |held: &crate::transaction::HeldLock| proto::HeldLock {
            key: wire::bytes(&held.key),
            modes: self.db.participant.locks.held(self.id, &held.key).bits().into(),
            require: held.require.map(wire::put_require),
        };
        let locks = self.locks.iter().filter(|held| !is_unlogged(&held.key)).map(lock).collect();
        let state = proto::Transaction { locks, ..self.export_state().await? };
        // The meta leader counts its end.
        self.forget_outcome();
        Ok(state.encode_to_vec().into())
    }

    /// The meta leader has not answered the commit of an export: this waits for the next one. `None`: it has not committed, and the
    /// export may be sent again. A large transaction has been rolled back instead.
    pub async fn outcome_of_export(&self) -> Result<Option<Commit>> {
        let unknown = |_| Error::OutcomeUnknown;
        if let Some(probe) = self.exported.as_ref().and_then(|exported| exported.probe.as_ref()) {
            return Ok(probe.outcome(&self.db).await.map_err(unknown)?.map(|ts| Commit { ts: Some(ts) }));
        }
        // Its answer to the resumption names the large transactions that have committed.
        self.db.await_resumption().await.map_err(unknown)?;
        let ts = self.large.get().and_then(|large| large.committed()).ok_or(Error::LeadershipLost)?;
        Ok(Some(Commit { ts: Some(ts) }))
    }

    /// The exported transaction has committed.
    pub async fn committed_elsewhere(&mut self, commit: Commit) -> Result<()> {
        self.finish_export(commit).await
    }

    pub(super) async fn export_state(&mut self) -> Result<proto::Transaction> {
        self.end_changes().await?;
        if self.options.access == Access::ReadOnly && self.buffered_bytes() > 0 {
            return Err(Error::ReadOnly);
        }
        if self.large.get().is_some() || self.buffered_bytes() > MAX_EXPORT_BYTES {
            let head = PendingHead::take(self);
            spill::spill(self).await?;
            if let Some(head) = head {
                head.put_back(self);
            }
            large::commit::validate_temporary(self).await?;
            spill::announce(&self.db, &*spill::spill_area_of(self).await?).await?;
        }
        let (tag, mut work) = (self.tag(), Work::of(self));
        let temporary = take_temporary(&self.db, &mut work, tag).await?;
        let probe = match self.large.get() {
            Some(large) => super::large::hand_over(&self.db, large).await.map(|()| None)?,
            None => Some(Probe::new(&self.db, &work, tag)),
        };
        self.exported = Some(Box::new(Exported { temporary, probe, locks: vec![] }));
        Ok(proto::Transaction {
            owner: self.id.0,
            snapshot: self.statement_ts().0,
            large: self.large.get().map(|large| large.id),
            position: self.buffer.read().position().0,
            reads: self.reads.as_deref().map(put_reads),
            ..of_work(work, tag)
        })
    }

    pub(super) async fn finish_export(&mut self, commit: Commit) -> Result<()> {
        let (db, temporary) = (self.db.clone(), self.exported.take().and_then(|exported| exported.temporary));
        let ts = match commit.ts {
            Some(ts) => ts,
            None if temporary.is_some() => db.now().await?,
            None => return Ok(()),
        };
        db.observe(ts);
        if let Some(temporary) = temporary {
            apply_temporary(&db, temporary, ts, self.tag()).await?;
        }
        Ok(())
    }
}

impl TxnDb {
    /// At the meta leader: the transaction that a gateway has exported. It can be committed or prepared.
    pub fn adopt(self: &Arc<Self>, state: Bytes) -> Result<Transaction> {
        adopt(self, wire::decode(state)?)
    }
}

/// As `adopt`, for what `of_work` has made. The gateway gives up its pin during an outage, so the copy validates under its own.
pub(super) fn adopt_work(db: &Arc<TxnDb>, state: proto::Transaction) -> Result<Transaction> {
    let (oldest, mut txn) = (Ts(state.snapshot), adopt(db, state)?);
    if oldest > Ts::ZERO {
        txn.gc_pin_at(oldest);
        db.check_age(oldest)?;
    }
    Ok(txn)
}

/// What depends on temporary tables is left out: nobody else can have changed them.
pub(super) fn of_work(work: Work, tag: TxnTag) -> proto::Transaction {
    let own = work.keys.iter().zip(&work.own_required).filter_map(|(key, require)| Some((key, (*require)?)));
    let required = own.chain(work.required.iter().map(|(key, require)| (key, *require)));
    let required = required.filter(|(key, _)| !is_unlogged(key)).map(|(key, require)| proto::RequiredKey {
        key: wire::bytes(key),
        require: Some(wire::put_require(require)),
    });
    let spans = work.spans.iter().filter(|required| !is_unlogged(&required.span.lo));
    proto::Transaction {
        tag: tag.0,
        isolation: wire::put_isolation(work.isolation).into(),
        snapshot: work.snapshot.or(work.pin.as_ref().map(|pin| pin.ts())).unwrap_or_default().0,
        required: required.collect(),
        required_spans: spans.map(wire::put_required_span).collect(),
        writes: work.keys.iter().zip(work.writes).map(|(key, write)| wire::put_write(key, write)).collect(),
        ..proto::Transaction::default()
    }
}

fn put_reads(reads: &ReadSet) -> proto::ReadSet {
    let (keys, spans) = reads.all();
    proto::ReadSet {
        keys: keys.iter().filter(|key| !is_unlogged(key)).map(|key| wire::bytes(key)).collect(),
        spans: spans.iter().filter(|span| !is_unlogged(&span.lo)).map(wire::put_span).collect(),
    }
}

fn reads(sent: proto::ReadSet) -> Arc<ReadSet> {
    let reads = ReadSet::default();
    sent.keys.iter().for_each(|key| reads.add_key(key));
    for span in sent.spans {
        reads.reach(reads.begin_span(), &wire::span(span), Direction::Forward, None);
    }
    Arc::new(reads)
}

pub(super) fn adopt(db: &Arc<TxnDb>, state: proto::Transaction) -> Result<Transaction> {
    let owner = TxnId(state.owner);
    let mut txn = match state.large {
        Some(id) => db.epoch_of(owner.epoch()).and_then(|epoch| epoch.stand_ins.take(id)),
        None => Some(Transaction::new(db.clone(), owner, TxnOptions::default())),
    }
    .ok_or(Error::LeadershipLost)?;
    txn.options.isolation = wire::isolation(state.isolation)?;
    txn.set_tag(state.tag);
    if txn.options.isolation.keeps_snapshot() {
        txn.read_at(Ts(state.snapshot))?;
    }
    txn.buffer.write().continue_at(Position(state.position));
    for write in state.writes {
        let (key, write) = wire::write(write)?;
        txn.restore_write(key, write);
    }
    for proto::RequiredKey { key, require } in state.required {
        txn.required.push((wire::key(&key), wire::require(require.ok_or_else(wire::malformed)?)));
    }
    txn.required_spans = state.required_spans.into_iter().map(wire::required_span).collect::<Result<_>>()?;
    txn.reads = state.reads.map(reads);
    let lock = |held: proto::HeldLock| {
        (wire::key(&held.key), wire::modes(held.modes), held.require.map(wire::require))
    };
    txn.exported = Some(Box::new(Exported {
        temporary: None,
        probe: None,
        locks: state.locks.into_iter().map(lock).collect(),
    }));
    Ok(txn)
}
