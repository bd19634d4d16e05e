//! The changes of an open transaction. Only the list's tail is kept here: chunks go to the write buffer, and spill with it.

use bytes::Bytes;
use storage::engine::RangeId;
use storage::engine::batch::put_varint;
use storage::key::split_table_prefix;

use super::format::{CHUNK_BYTES, Head, Shard};
use super::position::{STEP, change_width};
use crate::{Result, Transaction};

/// The changes of a small transaction fit into this capacity.
const FIRST_TAIL_BYTES: usize = 512;

#[derive(Default)]
pub(crate) struct ChangeList {
    head: Head,
    /// The LSNs that its changes take.
    width: u64,
    tail: Vec<u8>,
    pinned_to: Option<Pinning>,
    /// The ranges that did not hold their shards when changes were pinned to them.
    awaited: Vec<RangeId>,
}

/// The range in which a list's tail has to be stored, and the storage id of the table that asks for it.
#[derive(Clone, Copy)]
struct Pinning {
    range: RangeId,
    sid: u64,
}

/// The end of a list at a savepoint.
pub(crate) struct ListSavepoint {
    changes: u64,
    width: u64,
    chunks: u64,
    tail_bytes: usize,
    pinned_to: Option<Pinning>,
    shards: usize,
    awaited: usize,
    /// The chunk that the tail has become since. A rollback removes that from the write buffer.
    flushed: Option<Bytes>,
}

impl ChangeList {
    pub(crate) fn savepoint(&self) -> Box<ListSavepoint> {
        Box::new(ListSavepoint {
            changes: self.head.changes,
            width: self.width,
            chunks: self.head.chunks,
            tail_bytes: self.tail.len(),
            pinned_to: self.pinned_to,
            shards: self.head.shards.len(),
            awaited: self.awaited.len(),
            flushed: None,
        })
    }

    pub(crate) fn rollback_to(&mut self, savepoint: &mut ListSavepoint) {
        if let Some(chunk) = savepoint.flushed.take() {
            self.tail = chunk.to_vec();
        }
        self.tail.truncate(savepoint.tail_bytes);
        (self.head.changes, self.head.chunks) = (savepoint.changes, savepoint.chunks);
        (self.width, self.pinned_to) = (savepoint.width, savepoint.pinned_to);
        self.head.shards.truncate(savepoint.shards);
        self.awaited.truncate(savepoint.awaited);
    }
}

impl Transaction {
    /// Appends a change to those that readers of the log get if the transaction commits. All are of one database. It counts as a
    /// write, also for `spill_if_needed`.
    ///
    /// `pinned_to` is the key of a row that must not leave its region. The change is then stored in a range of its table, and the
    /// commit waits if that has no shard of the log yet.
    pub fn log_change(&mut self, database: u32, pinned_to: Option<&[u8]>, change: &[u8]) {
        self.note_write();
        let mut list = self.changes.take().unwrap_or_else(|| {
            let head = Head { database, list: [self.db.snapshot_ts().0, self.tag().0], ..Head::default() };
            Box::new(ChangeList { head, tail: Vec::with_capacity(FIRST_TAIL_BYTES), ..ChangeList::default() })
        });
        debug_assert_eq!(list.head.database, database, "a transaction changes one database");
        // A change that may be stored anywhere stays with those before it.
        if let Some(key) = pinned_to {
            self.pin_changes(&mut list, key);
        }
        list.head.changes += 1;
        list.width += change_width(change.len());
        put_varint(&mut list.tail, change.len() as u64);
        for piece in change.chunks(CHUNK_BYTES) {
            if list.tail.len() + piece.len() > CHUNK_BYTES {
                self.flush_changes(&mut list);
            }
            list.tail.extend_from_slice(piece);
        }
        self.changes = Some(list);
    }

    /// All ranges of a table have the same placement policy, so the tail ends only where both table and range change.
    fn pin_changes(&mut self, list: &mut ChangeList, key: &[u8]) {
        let sid = split_table_prefix(key).map_or(0, |(table, _)| table.sid);
        let Some(range) = self.db.ranges().find(key).filter(|range| range.is_placed()) else { return };
        match list.pinned_to {
            Some(pinning) if pinning.sid == sid || pinning.range == range.range => return,
            Some(_) => self.flush_changes(list),
            None => {}
        }
        list.pinned_to = Some(Pinning { range: range.range, sid });
        if Shard::held_by(&range).is_none() && !list.awaited.contains(&range.range) {
            list.awaited.push(range.range);
        }
    }

    /// Makes the tail a chunk.
    fn flush_changes(&mut self, list: &mut ChangeList) {
        let (shard, chunk) =
            (self.shard_for(list.pinned_to.map(|it| it.range)), Bytes::copy_from_slice(&list.tail));
        let in_tail = self.list_savepoints().take_while(|savepoint| savepoint.chunks == list.head.chunks);
        in_tail.for_each(|savepoint| savepoint.flushed = Some(chunk.clone()));
        self.put_own(shard.chunk(list.head.list, list.head.chunks), chunk);
        if !list.head.shards.contains(&shard) {
            list.head.shards.push(shard);
        }
        list.head.chunks += 1;
        list.tail.clear();
    }

    /// Must come before pinned changes leave the write buffer, or they would be stored in the range that has their shard so far.
    pub(crate) async fn await_pinned_shards(&mut self) -> Result<()> {
        match self.changes.as_ref().filter(|list| !list.awaited.is_empty()) {
            Some(list) => Box::pin(self.db.await_shards(&list.awaited)).await,
            None => Ok(()),
        }
    }

    /// Ends the list with its pending head. From here on all of it is among the writes, and goes wherever they go.
    pub(crate) async fn end_changes(&mut self) -> Result<()> {
        self.await_pinned_shards().await?;
        if let Some(mut list) = self.changes.take() {
            list.head.tag = self.tag().0;
            let shard = self.shard_for(list.pinned_to.map(|it| it.range));
            let key = shard.pending(list.head.list, list.width + 2 * STEP);
            self.put_own(key, list.head.encode(&list.tail));
        }
        self.register_shard().await
    }
}
