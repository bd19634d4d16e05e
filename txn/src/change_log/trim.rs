//! Removes the start of the log, and measures the rest.
//!
//! Heads go by one range deletion for each shard. Chunks go list by list, since an open transaction may yet commit between them.

use std::sync::Arc;

use bytes::Bytes;
use storage::engine::{Direction, ReadMode, Space, Span, WriteBatch};
use storage::{Ts, mvcc};
use txn_keys::cursor::Cursor;

use super::format::{Shard, number_at, split_chunk_key, trimmed_key};
use super::{LogPosition, Lsn, shards};
use crate::db::off_thread;
use crate::{Key, ReadView, Result, TxnDb, TxnOptions};

/// A list's chunks from this number on go by a range deletion. Many of those would slow down every read of the engine.
const FEW_CHUNKS: u64 = 16;
/// Deletions in one batch.
const MAX_DELETIONS: usize = 4096;

/// What one step removes of a shard.
#[derive(Default)]
struct Removal {
    spans: Vec<Span>,
    /// Keys of the engine, ascending.
    versions: Vec<Vec<u8>>,
    /// The chunks that are left to look at.
    rest: Option<Span>,
}

impl TxnDb {
    /// Pairs an LSN with the timestamp of the last transaction that ends at or below it, as far as that is neither trimmed nor
    /// unavailable.
    pub async fn log_position(self: &Arc<Self>, lsn: Lsn) -> Result<LogPosition> {
        let (shards, db) = (shards::available(&self.log_view().await?).await?, self.clone());
        off_thread(move || {
            let (snapshot, mut ts) = (db.backend.snapshot(), Ts::ZERO);
            for heads in shards.into_iter().map(|shard| shard.heads_upto(lsn)) {
                let last =
                    Cursor::open(&snapshot, &heads, Direction::Reverse, Ts::MAX, None, ReadMode::Block)?;
                ts = last.current()?.map_or(ts, |(_, committed, _)| committed.max(ts));
            }
            Ok(LogPosition { ts, lsn })
        })
        .await
    }

    /// Removes the transactions of all databases up to a position, which must not lie beyond the end of the log. A reader that needs them fails with
    /// `Error::ChangesTrimmed`. For one caller, at the meta leader. If it removes anything, it starts a compaction.
    pub async fn trim_changes(self: &Arc<Self>, upto: LogPosition) -> Result<()> {
        let (view, mut spans) = (self.log_view().await?, vec![]);
        for shard in shards::available(&view).await? {
            let mut rest = Some(shard.chunks_before(upto.ts));
            while let Some(chunks) = rest {
                let db = self.clone();
                let removal = off_thread(move || Removal::find(&db, shard, &chunks, upto)).await?;
                if !removal.spans.is_empty() || !removal.versions.is_empty() {
                    self.store_trimmed_lsn(upto.lsn).await?;
                }
                let removed = Box::pin(self.backend.replicate_by_key(&removal.versions, deletion));
                let keys = [Key::from(shard.span().lo)];
                self.unless_unavailable(&|ranges| self.range_among(ranges, &keys), removed).await??;
                spans.extend(removal.spans);
                rest = removal.rest;
            }
        }
        self.erase(spans).await
    }

    /// About how many bytes one replica of the log takes above a position, in all databases. Unavailable ranges do not count.
    pub async fn retained_change_bytes(self: &Arc<Self>, after: LogPosition) -> Result<u64> {
        let (shards, db) = (shards::available(&self.log_view().await?).await?, self.clone());
        off_thread(move || shards.into_iter().map(|shard| retained(&db, shard, after)).sum()).await
    }

    /// A view of all transactions that a reader has seen.
    pub(super) async fn log_view(self: &Arc<Self>) -> Result<ReadView> {
        Ok(self.view(self.log_end().await?.ts).pinned())
    }

    pub(super) async fn trimmed_lsn(self: &Arc<Self>) -> Result<Lsn> {
        let stored = self.read_newest(&trimmed_key()).await?.row;
        stored.map_or(Ok(0), |row| number_at(&row, 0)).map(Lsn)
    }

    async fn store_trimmed_lsn(self: &Arc<Self>, lsn: Lsn) -> Result<()> {
        if self.trimmed_lsn().await? < lsn {
            let mut txn = self.begin(TxnOptions::default());
            txn.put(trimmed_key(), Bytes::copy_from_slice(&lsn.0.to_be_bytes()));
            txn.commit().await?;
        }
        Ok(())
    }
}

impl Removal {
    fn find(db: &TxnDb, shard: Shard, chunks: &Span, upto: LogPosition) -> Result<Removal> {
        let (mut removal, mut cursor) = (Removal::default(), open(db, chunks, upto.ts)?);
        while let Some((key, ts, _)) = cursor.current()? {
            let ((list, number), mut key) = (split_chunk_key(key)?, key.to_vec());
            if removal.versions.len() >= MAX_DELETIONS {
                return Ok(Removal { rest: Some(Span { lo: key, hi: chunks.hi.clone() }), ..removal });
            }
            if number < FEW_CHUNKS {
                mvcc::push_suffix(&mut key, ts);
                removal.versions.push(key);
                cursor.advance()?;
            } else {
                let whole = shard.chunks(list, 0);
                cursor.skip_to(&whole.hi)?;
                removal.spans.push(whole);
            }
        }
        let heads = shard.heads_upto(upto.lsn);
        removal.spans.extend(open(db, &heads, Ts::MAX)?.key().is_some().then_some(heads));
        Ok(removal)
    }
}

fn deletion(versions: &[&Vec<u8>]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    for version in versions {
        batch.delete(Space::Data, version);
    }
    batch
}

/// Chunks count from the first list that has committed above the position.
fn retained(db: &TxnDb, shard: Shard, after: LogPosition) -> Result<u64> {
    let (heads, chunks) = (db.approx_bytes(&shard.heads_after(after.lsn))?, shard.chunks_before(Ts::MAX));
    let mut cursor = open(db, &chunks, Ts::MAX)?;
    while let Some((key, ts, _)) = cursor.current()? {
        let list = shard.chunks(split_chunk_key(key)?.0, 0);
        if ts > after.ts {
            return Ok(heads + db.approx_bytes(&Span { lo: list.lo, ..chunks })?);
        }
        cursor.skip_to(&list.hi)?;
    }
    Ok(heads)
}

fn open(db: &TxnDb, span: &Span, ts: Ts) -> Result<Cursor> {
    Ok(Cursor::open(&db.backend.snapshot(), span, Direction::Forward, ts, None, ReadMode::Block)?)
}
