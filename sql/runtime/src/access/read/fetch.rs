//! Rows by their keys. A block takes them from memory where it can. At the first row that is not there, it loads its other rows together.

use super::BLOCK_BYTES;
use crate::access::orphan::Orphans;
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::{IndexCodec, TableCodec};
use sql_state::info::SessionInfo;
use sql_types::{Result, SqlError, SqlState};
use storage::engine::ReadMode;
use txn::{Key, KvBlock, Lookup, ReadView};

/// Up to so many rows, a thread that may block reads them sooner than others can be woken for it.
const FEW_ROWS: usize = 16;

/// A row by its key, without waiting when it is in the cache.
pub async fn lookup(view: &ReadView, key: &Key) -> Result<Option<bytes::Bytes>> {
    match view.get_cached(key).map_err(txn_error)? {
        Lookup::Found(row) => Ok(Some(row)),
        Lookup::Absent => Ok(None),
        Lookup::Wait => view.get(key).await.map_err(txn_error),
    }
}

/// Appends the rows of the next `rows` keys. Returns whether keys are left.
pub(super) async fn fill_by_keys(
    view: &ReadView,
    keys: &mut std::vec::IntoIter<Key>,
    rows: usize,
    out: &mut KvBlock,
) -> Result<bool> {
    let mut has_loaded = false;
    for left in (0..rows).rev() {
        let Some(key) = keys.next() else { break };
        if view.read_cached(&key, |row| out.push(&key, row)) == Lookup::Wait {
            if let Some(row) = view.get(&key).await.map_err(txn_error)? {
                out.push(&key, &row);
            }
            if !std::mem::replace(&mut has_loaded, true) {
                let row_bytes = out.bytes() / out.len().max(1);
                let fitting = BLOCK_BYTES.saturating_sub(out.bytes()) / row_bytes.max(1);
                let later = keys.as_slice().iter().take(left.min(fitting)).cloned().collect();
                load_together(view, later).await;
            }
        }
        if out.bytes() >= BLOCK_BYTES {
            break;
        }
    }
    Ok(keys.len() > 0)
}

async fn load_together(view: &ReadView, keys: Vec<Key>) {
    if keys.len() > FEW_ROWS || ReadMode::of_thread() == ReadMode::CacheOnly {
        Box::pin(view.load_into_cache(keys)).await;
    }
}

/// An entry and its row have the same snapshot, so a missing row means an orphan, or else corruption.
pub(in crate::access) fn missing_row(index: &IndexCodec) -> Result<()> {
    if index.may_have_orphans {
        return Ok(());
    }
    let message = format!("index \"{}\" points at a row that does not exist", index.name);
    Err(SqlError::new(SqlState::INDEX_CORRUPTED, message))
}

/// The keys of the rows that index entries point at.
pub(super) fn row_keys<'e>(
    codec: &TableCodec,
    index: &IndexCodec,
    entries: impl Iterator<Item = (&'e [u8], &'e [u8])>,
) -> Result<Vec<Key>> {
    entries.map(|(entry, value)| Ok(codec.key_from_suffix(index.row_suffix(entry, value)?).into())).collect()
}

/// Appends the rows that index entries point at. `session` computes entries, if the index may have orphans.
pub(super) async fn fetch_rows(
    view: &ReadView,
    codec: &TableCodec,
    index: &IndexCodec,
    session: Option<&SessionInfo>,
    entries: &KvBlock,
    out: &mut KvBlock,
) -> Result<()> {
    let (mut key, mut has_loaded) = (codec.search_key().finish(), false);
    for (at, (entry, value)) in entries.iter().enumerate() {
        key.truncate(codec.prefix().len());
        key.extend_from_slice(index.row_suffix(entry, value)?);
        let cached = view.read_cached(&key, |row| {
            if session.is_none() {
                out.push(&key, row);
            }
        });
        if cached == Lookup::Found(()) && session.is_none() {
            continue;
        }
        if cached == Lookup::Wait && !std::mem::replace(&mut has_loaded, true) {
            let later = row_keys(codec, index, entries.iter().skip(at + 1))?;
            load_together(view, later).await;
        }
        let Some(row) = view.get(&key).await.map_err(txn_error)? else {
            missing_row(index)?;
            continue;
        };
        if let Some(session) = session {
            let eval = EvalContext { call: CallContext::new(session, &session.catalog), params: &[] };
            let orphans = Orphans { codec, index, eval };
            if Box::pin(orphans.is_superseded(view, entry, &key, &row)).await? {
                continue;
            }
        }
        out.push(&key, &row);
    }
    Ok(())
}
