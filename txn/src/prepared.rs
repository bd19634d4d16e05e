//! Transactions that outlive their session, for two-phase commit from outside.
//!
//! `Transaction::prepare` takes a transaction away from its session: it keeps its writes, its locks and what
//! it requires, and nobody waits for it. `serialized` is all of that as bytes; whoever stores them can bring the
//! transaction back after a restart with `TxnDb::restore`, before sessions begin. It rolls back as any other, and
//! commits by `commit_detached`: when that fails nothing has changed.
//!
//! In a cluster it belongs to the meta leader, as a session there does: that node restores its row locks at each next leader.
//!
//! The serialized state; numbers are little endian, `bytes` are a length u32 and so many bytes:
//!
//! | part | format |
//! |---|---|
//! | version | u8: 1, or 2 with reserved reads |
//! | writes | count u32, each: key bytes, expectation, row |
//! | expectation | 0: any; 1 · constraint u32: absent; 2 · constraint u32: never |
//! | row | 0: deleted; 1 · bytes; 2 · the key's `key_changes`, bytes · one of the former |
//! | locks | count u32, each: key bytes, modes u16, 0 (of a table) or 1 · requirement |
//! | required keys | count u32, each: key bytes, requirement |
//! | requirement | 0: alive; 1 · timestamp u64: unchanged since |
//! | required spans | count u32, each: first key bytes, end bytes, timestamp u64 |
//! | reserved reads (version 2) | count u32, each: first key bytes, end bytes |

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cluster::proto::txn::GetKind;
use storage::Ts;
use storage::engine::Span;

use crate::buffer::{Expect, Position, Write};
use crate::commit::{check_required, check_span, check_write, validate_reads};
use crate::distributed::{self, get};
use crate::injected::Bug;
use crate::lock::Modes;
use crate::participant::cache::Newest;
use crate::participant::inflight::CommitSlot;
use crate::reserved::{Footprint, SpanSet, span_of};
use crate::session::SessionState;
use crate::transaction::{MayChange, Require, RequiredSpan};
use crate::{Commit, Error, Key, Result, Transaction, TxnDb, TxnOptions, key_changes};

const VERSION: u8 = 1;
const VERSION_WITH_READS: u8 = 2;

impl Transaction {
    /// Takes the transaction away from its session, whose next one may begin. Its savepoints are gone, and it reads no more. It
    /// fails as its commit would, and can only be dropped then. Otherwise its locks keep all that it depends on as it is.
    pub async fn prepare(&mut self) -> Result<()> {
        self.end_prefetch();
        self.end_changes().await?;
        self.take_over_locks().await?;
        self.verify().await?;
        (self.session, self.keeps_locks, self.options) = (None, true, TxnOptions::default());
        self.forget_reading();
        Ok(())
    }

    async fn take_over_locks(&mut self) -> Result<()> {
        let owner = self.db.next_id();
        let locks = &self.db.participant.locks;
        self.locks.iter().for_each(|held| locks.hand_over(&held.key, self.id, owner));
        let session = std::mem::replace(&mut self.id, owner);
        for (key, modes, require) in self.exported.take().map(|exported| exported.locks).unwrap_or_default() {
            self.adopt_lock(key, modes, require);
        }
        let handed_over =
            distributed::locks::hand_over(&self.db, session, owner, self.locks.iter().map(|held| &held.key))?;
        handed_over.await
    }

    /// Drops a prepared transaction, and returns when no node holds its locks any more.
    pub async fn release_detached(mut self) {
        let state = self.session.insert(Arc::<SessionState>::default()).clone();
        drop(self);
        state.await_unlocks().await;
    }

    /// Whether the transaction can have a serialized state: its writes are in memory.
    pub fn can_detach(&self) -> bool {
        self.large.get().is_none()
    }

    /// Whether everything that the transaction depends on is still so.
    async fn verify(&mut self) -> Result<()> {
        let required = self.take_required();
        let find =
            |key: &Key| required.binary_search_by(|(other, _)| other.cmp(key)).map(|at| required[at].1).ok();
        let snapshot = self.options.isolation.keeps_snapshot().then(|| self.statement_ts());
        let writes: Vec<(Key, Write)> = {
            let buffer = self.buffer.read();
            buffer.iter().filter_map(|(key, writes)| Some((key.clone(), writes.last()?.clone()))).collect()
        };
        let keys = Vec::from_iter(writes.iter().map(|(key, _)| key.clone()));
        for ((key, write), newest) in writes.iter().zip(newest(&self.db, &keys).await?) {
            check_write(key, &newest, write, find(key), snapshot)?;
        }
        let keys = Vec::from_iter(required.iter().map(|(key, _)| key.clone()));
        for ((key, require), newest) in required.iter().zip(newest(&self.db, &keys).await?) {
            check_required(key, &newest, *require)?;
        }
        let is_own =
            |key: &Key| -> Result<bool> { Ok(writes.binary_search_by(|(own, _)| own.cmp(key)).is_ok()) };
        for required in &self.required_spans {
            let now = self.db.backend.next_ts()?;
            self.db.close_span(&required.span, now, None).await?;
            check_span(&self.db, required, now, &is_own).await?;
        }
        // From here on locks keep new rows out.
        self.required_spans.retain(|required| required.may_change == MayChange::Nothing);
        self.required = required;
        self.verify_reads().await
    }

    /// What a SERIALIZABLE transaction has read has not changed, and is `reserved` from now on.
    async fn verify_reads(&mut self) -> Result<()> {
        let Some(reads) = self.reads.take().filter(|_| self.has_writes()) else { return Ok(()) };
        let (keys, spans) = reads.all();
        self.reserve(keys.iter().map(span_of).chain(spans.iter().cloned()).collect())?;
        let since = self.statement_ts();
        let keys: Vec<_> = keys.into_iter().map(|key| (key, Require::Unchanged(since))).collect();
        let unchanged = |span| RequiredSpan { span, since, may_change: MayChange::Nothing };
        let spans: Vec<_> = spans.into_iter().map(unchanged).collect();
        let now = self.db.backend.next_ts()?;
        let checked = validate_reads(&self.db, &CommitSlot::new(), &keys, &spans, now, &|_| Ok(false)).await;
        checked.map_err(|error| match error {
            Error::WriteConflict { key } => Error::ReadConflict { key },
            other => other,
        })
    }

    fn reserve(&mut self, reads: Vec<Span>) -> Result<()> {
        let writes = self.buffer.read().iter().map(|(key, _)| span_of(key)).collect();
        self.footprint = Some(self.db.reserved.reserve(Footprint { reads: SpanSet::new(reads), writes })?);
        Ok(())
    }

    /// Commits a detached transaction, to which more may have been written since its `serialized`. After an error it is as the
    /// serialized state has it, and all the time it has held its locks. `Error::OutcomeUnknown`: it may have happened.
    pub async fn commit_detached(&mut self, serialized: &[u8]) -> Result<Commit> {
        // An attempt under an earlier lease may have been rolled back.
        let floor = self.db.backend.leader().map(|leader| leader.lease().floor());
        let required = Vec::from_iter(self.locks.iter().map(|held| held.require));
        if let Some(until) = floor.max(self.failed_commit) {
            self.accept_own_rollback(until);
        }
        let outcome = self.commit_before_unlock().await;
        if outcome.is_err() {
            self.forget_spill_area();
            self.refill(SerializedState::read(serialized)?);
            self.locks.iter_mut().zip(required).for_each(|(held, require)| held.require = require);
        }
        if outcome.as_ref().is_err_and(Error::passes) {
            self.failed_commit = Some(self.db.backend.next_ts()?);
        }
        outcome
    }

    /// The rollback of a parallel commit writes the old rows again, at the commit's timestamp. The next attempt must not take them
    /// for changes by others, whom its locks have kept away.
    fn accept_own_rollback(&mut self, until: Ts) {
        let written = BTreeSet::from_iter(self.buffer.read().iter().map(|(key, _)| key.clone()));
        let locked = self.locks.iter_mut().filter_map(|held| Some((&held.key, held.require.as_mut()?)));
        for (key, require) in self.required.iter_mut().map(|(key, require)| (&*key, require)).chain(locked) {
            if let Require::Unchanged(since) = require
                && written.contains(key)
            {
                *since = until.max(*since);
            }
        }
    }

    fn refill(&mut self, serialized: SerializedState) {
        self.buffer = Arc::default();
        for (key, write) in serialized.writes {
            self.restore_write(key, write);
        }
        (self.required, self.required_spans) = (serialized.required, serialized.required_spans);
    }

    /// What has to be stored to bring a detached transaction back.
    pub fn serialize(&self) -> Vec<u8> {
        let mut out = vec![if self.footprint.is_some() { VERSION_WITH_READS } else { VERSION }];
        let buffer = self.buffer.read();
        push_u32(&mut out, buffer.iter().count());
        for (key, writes) in buffer.iter() {
            let write = writes.last().expect("a key in the buffer has a write");
            push_bytes(&mut out, key);
            match write.expect {
                Expect::Any | Expect::Own => out.push(0),
                Expect::Absent { constraint } => tagged(&mut out, 1, constraint),
                Expect::Never { constraint } => tagged(&mut out, 2, constraint),
            }
            if let Some(list) = key_changes::of(writes.iter()) {
                out.push(2);
                push_bytes(&mut out, &list);
            }
            match &write.row {
                None => out.push(0),
                Some(row) => {
                    out.push(1);
                    push_bytes(&mut out, row);
                }
            }
        }
        push_u32(&mut out, self.locks.len());
        for held in &self.locks {
            push_bytes(&mut out, &held.key);
            out.extend(self.db.participant.locks.held(self.id, &held.key).bits().to_le_bytes());
            match held.require {
                None => out.push(0),
                Some(require) => {
                    out.push(1);
                    push_require(&mut out, require);
                }
            }
        }
        push_u32(&mut out, self.required.len());
        for (key, require) in &self.required {
            push_bytes(&mut out, key);
            push_require(&mut out, *require);
        }
        push_u32(&mut out, self.required_spans.len());
        for required in &self.required_spans {
            push_bytes(&mut out, &required.span.lo);
            push_bytes(&mut out, &required.span.hi);
            out.extend(required.since.0.to_le_bytes());
        }
        if let Some(footprint) = &self.footprint {
            push_u32(&mut out, footprint.reads.spans().len());
            for span in footprint.reads.spans() {
                push_bytes(&mut out, &span.lo);
                push_bytes(&mut out, &span.hi);
            }
        }
        out
    }
}

/// The newest versions of some keys, with an empty row in place of each row.
async fn newest(db: &Arc<TxnDb>, keys: &[Key]) -> Result<Vec<Newest>> {
    if db.peers.has_remote_ranges() {
        return get::at_leaders(db, keys, db.backend.next_ts()?, GetKind::Presence).await;
    }
    let mut versions = vec![];
    for key in keys {
        let newest = db.read_newest(key).await?;
        versions.push(Newest { row: newest.row.as_ref().map(|_| Bytes::new()), ..newest });
    }
    Ok(versions)
}

impl TxnDb {
    /// Brings a detached transaction back from its serialized state. Must be called before sessions begin: its locks are taken
    /// without waiting.
    pub fn restore(self: &Arc<Self>, serialized: &[u8]) -> Result<Transaction> {
        let mut serialized = SerializedState::read(serialized)?;
        let mut txn = self.begin(TxnOptions::default());
        txn.keeps_locks = true;
        // What it requires was seen before the restart; nothing that happened since has been collected.
        txn.gc_pin_at(self.gc_safe_point());
        for (key, modes, require) in std::mem::take(&mut serialized.locks) {
            if require.is_none() && self.participant.injected.has(Bug::RestoredWithoutTables) {
                continue;
            }
            if !txn.restore_lock(key, modes, require) {
                return Err(damaged());
            }
        }
        let reads = serialized.reads.take();
        txn.refill(serialized);
        if let Some(reads) = reads {
            txn.reserve(reads)?;
        }
        Ok(txn)
    }
}

/// The decoded state of a prepared transaction.
struct SerializedState {
    writes: Vec<(Key, Write)>,
    locks: Vec<(Key, Modes, Option<Require>)>,
    required: Vec<(Key, Require)>,
    required_spans: Vec<RequiredSpan>,
    reads: Option<Vec<Span>>,
}

impl SerializedState {
    fn read(serialized: &[u8]) -> Result<SerializedState> {
        let mut reader = StateReader { rest: serialized };
        let version = reader.u8()?;
        if !matches!(version, VERSION | VERSION_WITH_READS) {
            return Err(damaged());
        }
        let serialized = SerializedState {
            writes: reader.each(|reader| {
                let key = reader.key()?;
                let expect = match reader.u8()? {
                    0 => Expect::Any,
                    1 => Expect::Absent { constraint: reader.u32()? },
                    2 => Expect::Never { constraint: reader.u32()? },
                    _ => return Err(damaged()),
                };
                let (mut key_changes, mut kind) = (None, reader.u8()?);
                if kind == 2 {
                    (key_changes, kind) = (Some(Box::new(reader.key()?)), reader.u8()?);
                }
                let row = if kind == 0 { None } else { Some(Bytes::copy_from_slice(reader.bytes()?)) };
                Ok((key, Write { at: Position::default(), row, expect, key_changes }))
            })?,
            locks: reader.each(|reader| {
                let (key, modes) = (reader.key()?, Modes::from_bits(reader.u16()?));
                Ok((key, modes, if reader.u8()? == 0 { None } else { Some(reader.require()?) }))
            })?,
            required: reader.each(|reader| Ok((reader.key()?, reader.require()?)))?,
            required_spans: reader.each(|reader| {
                let span = reader.span()?;
                Ok(RequiredSpan { span, since: Ts(reader.u64()?), may_change: MayChange::Nothing })
            })?,
            reads: (version == VERSION_WITH_READS).then(|| reader.each(StateReader::span)).transpose()?,
        };
        if reader.rest.is_empty() { Ok(serialized) } else { Err(damaged()) }
    }
}

fn damaged() -> Error {
    Error::DamagedSerializedState
}

fn push_u32(out: &mut Vec<u8>, count: usize) {
    out.extend(u32::try_from(count).expect("a write buffer is below 4 GiB").to_le_bytes());
}

fn push_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    push_u32(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn tagged(out: &mut Vec<u8>, tag: u8, number: u32) {
    out.push(tag);
    out.extend(number.to_le_bytes());
}

fn push_require(out: &mut Vec<u8>, require: Require) {
    match require {
        Require::Alive => out.push(0),
        Require::Unchanged(since) => {
            out.push(1);
            out.extend(since.0.to_le_bytes());
        }
    }
}

struct StateReader<'a> {
    rest: &'a [u8],
}

impl StateReader<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (head, rest) = self.rest.split_first_chunk::<N>().ok_or_else(damaged)?;
        self.rest = rest;
        Ok(*head)
    }

    /// A count, then so many.
    fn each<T>(&mut self, one: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        (0..self.u32()?).map(|_| one(self)).collect()
    }

    fn u8(&mut self) -> Result<u8> {
        self.take::<1>().map(|[byte]| byte)
    }

    fn u16(&mut self) -> Result<u16> {
        self.take().map(u16::from_le_bytes)
    }

    fn u32(&mut self) -> Result<u32> {
        self.take().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64> {
        self.take().map(u64::from_le_bytes)
    }

    fn bytes(&mut self) -> Result<&[u8]> {
        let length = self.u32()? as usize;
        let (head, rest) = self.rest.split_at_checked(length).ok_or_else(damaged)?;
        self.rest = rest;
        Ok(head)
    }

    fn key(&mut self) -> Result<Key> {
        self.bytes().map(Key::copy_from_slice)
    }

    fn span(&mut self) -> Result<Span> {
        Ok(Span { lo: self.bytes()?.to_vec(), hi: self.bytes()?.to_vec() })
    }

    fn require(&mut self) -> Result<Require> {
        match self.u8()? {
            0 => Ok(Require::Alive),
            1 => Ok(Require::Unchanged(Ts(self.u64()?))),
            _ => Err(damaged()),
        }
    }
}

#[cfg(test)]
mod tests;
