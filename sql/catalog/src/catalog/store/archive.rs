//! The descriptors that DDL has replaced in databases with replication slots. Decoding a change takes the catalog of its
//! time, which may lie further back than MVCC history.
//!
//! | key | value |
//! |---|---|
//! | `table prefix (sid 19, index 0) · version i64 · database u32 · oid u32` | the row of the replaced descriptor, or `00` for a new object |
//!
//! `version` is that of the catalog before the commit, so the rows lie in commit order. The commit's timestamp is that of
//! the row's only MVCC version.

use super::{CatalogStore, decode_row, encode};
use crate::catalog::{CatalogSnapshot, Change, Descriptor};
use crate::txn_error;
use sql_types::{Oid, Result, SqlError};
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::Ts;
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyReader, KeyWriter, prefix_span, split_table_prefix, table_prefix};
use txn::{Key, KvBlock, LatestSource, Transaction, TxnDb, TxnOptions};

const ARCHIVE: u64 = txn::ARCHIVE_SID as u64;
const ABSENT: &[u8] = &[0];
const BLOCK_ROWS: usize = 256;
const BLOCK_BYTES: usize = 1 << 20;

/// The states of some objects at one time. `None`: the object did not exist.
pub type Versions = Vec<(Oid, Option<Arc<Descriptor>>)>;

/// Whether decoding or printing a change may look at an object.
pub fn is_archived(object: &Descriptor, catalog: &CatalogSnapshot) -> bool {
    use Descriptor as D;
    let is_relation =
        matches!(object, D::Table(_) | D::Index(_) | D::View(_) | D::Sequence(_) | D::Composite(_));
    let is_other = matches!(
        object,
        D::Schema(_) | D::Type(_) | D::Function(_) | D::Collation(_) | D::Extension(_) | D::Publication(_)
    );
    let is_text_search = matches!(object, D::TextSearchConfiguration(_) | D::TextSearchDictionary(_));
    (is_relation || is_other || is_text_search)
        && !catalog.is_temporary(object.schema().unwrap_or(object.oid()))
}

impl CatalogStore {
    /// Adds what `changes` replace to their transaction. `next` is a database's catalog with them.
    pub(super) fn archive(
        &self,
        txn: &mut Transaction,
        changes: &[Change],
        next: &CatalogSnapshot,
    ) -> txn::Result<()> {
        let Some(before) = self.snapshot(next.database).filter(|it| !it.capture().is_off()) else {
            return Ok(());
        };
        for oid in BTreeSet::from_iter(changes.iter().map(Change::oid)) {
            let row = match (before.get(oid), next.get(oid)) {
                (Some(old), _) if is_archived(old, &before) => {
                    encode(old).map_err(|_| storage::Error::Malformed { what: "descriptor" })?
                }
                (None, Some(new)) if is_archived(new, next) => ABSENT.to_vec(),
                _ => continue,
            };
            let mut key = KeyWriter::table(ARCHIVE, 0);
            key.push_i64(self.last_published() as i64, ColumnOrder::KEY);
            key.push_u32(next.database.0, ColumnOrder::KEY);
            key.push_u32(oid.0, ColumnOrder::KEY);
            txn.put_own(key.finish().into(), row.into());
        }
        Ok(())
    }
}

/// Visits the commits of a database at or after `since`, newest first, each with what it has replaced.
pub async fn replaced_since(
    db: &Arc<TxnDb>,
    database: Oid,
    since: Ts,
    mut visit: impl FnMut(Ts, Versions),
) -> Result<()> {
    let txn = begin(db).await?;
    let mut scan = txn.view().scan(prefix_span(&table_prefix(ARCHIVE, 0)), Direction::Reverse);
    let (mut block, mut commit, mut replaced) = (KvBlock::default(), None, Versions::new());
    'rows: while scan.next_block(BLOCK_ROWS, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
        let rows: Vec<(&[u8], &[u8])> = block.iter().collect();
        for (key, row) in rows {
            let (version, of, oid) = read_key(key)?;
            if commit.is_none_or(|(current, _)| current != version) {
                let Some(ts) = committed_at(&txn, key).await?.filter(|ts| *ts >= since) else { break 'rows };
                if let Some((_, later)) = commit.replace((version, ts)) {
                    visit(later, std::mem::take(&mut replaced));
                }
            }
            if of == database {
                replaced.push((oid, if row == ABSENT { None } else { Some(Arc::new(decode_row(row)?)) }));
            }
        }
    }
    if let Some((_, ts)) = commit {
        visit(ts, replaced);
    }
    Ok(())
}

/// Estimates the bytes of the commits after a timestamp, in all databases.
pub async fn bytes_since(db: &Arc<TxnDb>, since: Ts) -> Result<u64> {
    let mut first = KeyWriter::table(ARCHIVE, 0);
    first.push_i64(since.0 as i64, ColumnOrder::KEY);
    let span = Span { lo: first.finish(), ..prefix_span(&table_prefix(ARCHIVE, 0)) };
    db.approx_bytes_of(span.into()).await.map_err(txn_error)
}

/// Deletes the rows of the commits at or before `upto`.
pub async fn trim(db: &Arc<TxnDb>, upto: Ts) -> Result<()> {
    loop {
        let (mut txn, mut block) = (begin(db).await?, KvBlock::default());
        let mut scan = txn.view().scan(prefix_span(&table_prefix(ARCHIVE, 0)), Direction::Forward);
        scan.next_block(BLOCK_ROWS, BLOCK_BYTES, &mut block).await.map_err(txn_error)?;
        let keys: Vec<Key> = block.iter().map(|(key, _)| Key::copy_from_slice(key)).collect();
        for key in keys {
            if committed_at(&txn, &key).await?.is_none_or(|ts| ts > upto) {
                break;
            }
            txn.delete(key);
        }
        if !txn.has_writes() {
            return Ok(());
        }
        txn.commit().await.map_err(txn_error)?;
    }
}

async fn begin(db: &Arc<TxnDb>) -> Result<Transaction> {
    db.refresh().await.map_err(txn_error)?;
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    Ok(txn)
}

/// `None`: the row has been trimmed meanwhile.
async fn committed_at(txn: &Transaction, key: &[u8]) -> Result<Option<Ts>> {
    let latest = txn.latest(key).await.map_err(txn_error)?;
    Ok(match (latest.row, latest.source) {
        (Some(_), LatestSource::Committed(ts)) => Some(ts),
        _ => None,
    })
}

fn read_key(key: &[u8]) -> Result<(i64, Oid, Oid)> {
    let (mut reader, order) = (KeyReader::new(split_table_prefix(key)?.1), ColumnOrder::KEY);
    match (reader.read_i64(order)?, reader.read_u32(order)?, reader.read_u32(order)?) {
        (Some(version), Some(database), Some(oid)) => Ok((version, Oid(database), Oid(oid))),
        _ => Err(SqlError::internal("the key of an archived descriptor has a null")),
    }
}
