//! The rows that store a prepared transaction. One commit writes them all.
//!
//! | key | row |
//! |---|---|
//! | `catalog::store::prepared_key` with part 0 | `00 · JSON of Header` |
//! | the same with a later part | `01 · a chunk of the serialized state` |
//! | the prefix of `prepared_parts_span` `· id u64 BE` | JSON of `Parts` |
//! | `table prefix (a table's sid, PREPARED_INDEX) · id u64 BE · chunk u32 BE` | a chunk of that table's part of the state |
//!
//! Where ranges are placed, each table holds its own part, so rows stay in their regions. The end of
//! the transaction deletes only the first two kinds, and so needs no further range. A list that no header names is garbage.

use super::PreparedInfo;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::CatalogStore;
use sql_catalog::catalog::keys::{PREPARED_INDEX, storage_span};
use sql_catalog::catalog::store::{prepared_key, prepared_parts_span, prepared_span};
use sql_catalog::txn_error;
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::engine::{Direction, Span};
use storage::key::table_prefix;
use txn::{Key, KvBlock, SpanSet, Transaction, TxnDb, TxnOptions};

/// Bytes of serialized state in one row.
const CHUNK: usize = 1 << 20;
/// The pause while a range is unavailable or a disk is full.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    #[serde(flatten)]
    pub(super) info: PreparedInfo,
    /// `None`: it has no transaction id, or version 0.2.0 has stored it.
    pub(super) xid: Option<u64>,
    /// The id of its `Parts`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    parts: Option<u64>,
}

/// What a transaction has stored in tables.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Parts {
    /// A timestamp. The transaction's name may be used again before its parts are gone.
    id: u64,
    /// Storage ids, each with its number of chunks.
    tables: Vec<(u64, u32)>,
}

/// Where one transaction is stored.
pub(super) struct Rows {
    gid: String,
    chunks: u32,
    pub(super) parts: Option<Parts>,
}

/// All transactions, each with the state that is in no table.
pub(super) async fn load(db: &Arc<TxnDb>) -> Result<Vec<(Header, Rows, Vec<u8>)>> {
    let mut lists = BTreeMap::new();
    for row in scan(db, prepared_parts_span()).await? {
        let parts: Parts = serde_json::from_slice(&row).map_err(damaged)?;
        lists.insert(parts.id, parts);
    }
    let mut all: Vec<(Header, Rows, Vec<u8>)> = vec![];
    for row in scan(db, prepared_span()).await? {
        match (row.split_first(), all.last_mut()) {
            (Some((0, json)), _) => {
                let header: Header = serde_json::from_slice(json).map_err(damaged)?;
                let list = |id| lists.remove(&id).ok_or_else(|| damaged("no list of its parts"));
                let rows = Rows {
                    gid: header.info.gid.clone(),
                    chunks: 0,
                    parts: header.parts.map(list).transpose()?,
                };
                all.push((header, rows, vec![]));
            }
            (Some((_, chunk)), Some((_, rows, state))) => {
                rows.chunks += 1;
                state.extend_from_slice(chunk);
            }
            (Some(_), None) => return Err(damaged("a part without its beginning")),
            (None, _) => return Err(damaged("an empty row")),
        }
    }
    lists.into_values().for_each(|ended| ended.remove_later(db));
    Ok(all)
}

async fn scan(db: &Arc<TxnDb>, span: Span) -> Result<Vec<Vec<u8>>> {
    let mut scan = db.view(db.snapshot_ts()).scan(span, Direction::Forward);
    let (mut rows, mut block) = (vec![], KvBlock::default());
    while scan.next_block(16, CHUNK, &mut block).await.map_err(txn_error)? {
        rows.extend(block.iter().map(|(_, row)| row.to_vec()));
    }
    Ok(rows)
}

pub(super) async fn store(
    db: &Arc<TxnDb>,
    (info, xid): (PreparedInfo, Option<u64>),
    prepared: &Transaction,
) -> txn::Result<Rows> {
    let (state, of_tables) = if db.ranges().has_placed() {
        prepared.serialize_by_table()
    } else {
        (prepared.serialize(), BTreeMap::new())
    };
    let mut txn = db.begin(TxnOptions::default());
    let parts = match of_tables.is_empty() {
        true => None,
        false => Some(Parts::store(&mut txn, db.now().await?.0, &of_tables).await?),
    };
    let (gid, header) = (info.gid.clone(), Header { info, xid, parts: parts.as_ref().map(|it| it.id) });
    txn.put(prepared_key(&gid, 0), [vec![0], json(&header)].concat().into());
    for (number, chunk) in (1..).zip(state.chunks(CHUNK)) {
        txn.put(prepared_key(&gid, number), [&[1], chunk].concat().into());
        txn.spill_if_needed().await?;
    }
    txn.commit().await?;
    Ok(Rows { gid, chunks: chunks_of(&state), parts })
}

impl Rows {
    pub(super) async fn exist(&self, db: &Arc<TxnDb>) -> txn::Result<bool> {
        Ok(db.begin(TxnOptions::default()).get_latest(&prepared_key(&self.gid, 0)).await?.is_some())
    }

    /// The prepared transaction ends when `txn` commits.
    pub(super) fn delete(&self, txn: &mut Transaction) {
        (0..=self.chunks).for_each(|number| txn.delete(prepared_key(&self.gid, number)));
    }
}

impl Parts {
    async fn store(txn: &mut Transaction, id: u64, states: &BTreeMap<u64, Vec<u8>>) -> txn::Result<Parts> {
        let parts =
            Parts { id, tables: states.iter().map(|(sid, state)| (*sid, chunks_of(state))).collect() };
        txn.put_own(parts.list_key(), json(&parts).into());
        for (key, chunk) in parts.keys().zip(states.values().flat_map(|state| state.chunks(CHUNK))) {
            txn.put_own(key, chunk.to_vec().into());
            txn.spill_if_needed().await?;
        }
        Ok(parts)
    }

    /// The state of each table. `None`: some of it has been lost with its range.
    pub(super) async fn read(
        &self,
        db: &Arc<TxnDb>,
        catalog: &CatalogStore,
    ) -> txn::Result<Option<Vec<Vec<u8>>>> {
        db.refresh().await?;
        let (view, keys) = (db.view(db.snapshot_ts()).pinned(), Vec::from_iter(self.keys()));
        let mut chunks = try_join_all(keys.iter().map(|key| view.get(key))).await?.into_iter();
        let mut states = vec![];
        for (sid, count) in &self.tables {
            let of_table = Vec::from_iter(chunks.by_ref().take(*count as usize));
            match of_table.into_iter().collect::<Option<Vec<_>>>() {
                Some(of_table) => states.push(of_table.concat()),
                None if catalog.has_storage(*sid) => return Ok(None),
                // No lock keeps a shadow table, or a table that was read before a rollback to a savepoint.
                None => {}
            }
        }
        Ok(Some(states))
    }

    /// All keys of its tables.
    pub(super) fn tables(&self) -> SpanSet {
        self.tables.iter().map(|(sid, _)| storage_span(*sid)).collect()
    }

    /// The transaction has ended. What this lease cannot remove, the next one finds.
    pub(super) fn remove_later(self, db: &Arc<TxnDb>) {
        let db = db.clone();
        tokio::spawn(async move {
            while !db.has_ended() {
                let mut txn = db.begin(TxnOptions::default());
                self.keys().chain([self.list_key()]).for_each(|key| txn.delete(key));
                let Err(error) = txn.commit().await else { return };
                tracing::debug!(%error, "the state of an ended prepared transaction is not removed yet");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        });
    }

    fn list_key(&self) -> Key {
        [&prepared_parts_span().lo[..], &self.id.to_be_bytes()].concat().into()
    }

    fn keys(&self) -> impl Iterator<Item = Key> {
        let key = |sid, chunk: u32| {
            [&table_prefix(sid, PREPARED_INDEX)[..], &self.id.to_be_bytes(), &chunk.to_be_bytes()]
                .concat()
                .into()
        };
        self.tables.iter().flat_map(move |(sid, chunks)| (0..*chunks).map(move |chunk| key(*sid, chunk)))
    }
}

fn chunks_of(state: &[u8]) -> u32 {
    u32::try_from(state.len().div_ceil(CHUNK)).expect("a write buffer is below 4 GiB")
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("it has only numbers and text")
}

fn damaged(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("prepared transaction: {what}"))
}
