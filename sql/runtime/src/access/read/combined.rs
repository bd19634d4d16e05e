//! The keys of a union or an intersection of access paths, found without fetching the rows that indexes point at.

use super::fetch::row_keys;
use super::{BLOCK_BYTES, BLOCK_ROWS, Cursor, GROWTH, MIN_ROWS, ReadSource};
use crate::resources::blocking_task::yield_on_network_thread;
use futures::future::BoxFuture;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::Access;
use sql_plan::plan::cost::{ENTRY, FETCH, SEEK};
use sql_plan::table::TableCodec;
use sql_types::Result;
use storage::engine::Direction;
use txn::{Key, ReadView};

/// A union, and each arm of an intersection, collects at most this many keys.
const MAX_KEYS: usize = 100_000;

/// Returns the keys in ascending order. `None`: they are too many.
pub(super) fn keys<'k>(
    codec: &'k TableCodec,
    access: &'k Access,
    view: &'k ReadView,
    eval: &'k EvalContext<'_>,
) -> BoxFuture<'k, Result<Option<Vec<Key>>>> {
    Box::pin(async move {
        let arms = access.arms().unwrap_or_default();
        match access {
            Access::Union(_) => union(codec, arms, view, eval).await,
            _ => intersection(codec, arms, view, eval).await,
        }
    })
}

async fn union(
    codec: &TableCodec,
    arms: &[Access],
    view: &ReadView,
    eval: &EvalContext<'_>,
) -> Result<Option<Vec<Key>>> {
    let mut keys = vec![];
    for arm in arms {
        let mut cursor = Cursor::by(codec, arm, Direction::Forward, None, view.clone(), eval).await?;
        if !cursor.collect_keys(codec, MAX_KEYS, &mut keys).await? {
            return Ok(None);
        }
    }
    Ok(Some(ascending(keys)))
}

/// Reads the arms in turns until one ends. Another is then read only while that costs less than fetching the rows found so far.
async fn intersection(
    codec: &TableCodec,
    arms: &[Access],
    view: &ReadView,
    eval: &EvalContext<'_>,
) -> Result<Option<Vec<Key>>> {
    let (mut open, mut max) = (Vec::<(Cursor, Vec<Key>)>::new(), MIN_ROWS);
    let narrowest = 'turns: loop {
        for (at, arm) in arms.iter().enumerate() {
            if at == open.len() {
                open.push((
                    Cursor::by(codec, arm, Direction::Forward, None, view.clone(), eval).await?,
                    vec![],
                ));
            }
            let (cursor, keys) = &mut open[at];
            if cursor.collect_keys(codec, max, keys).await? {
                break 'turns at;
            }
        }
        if max == MAX_KEYS {
            return Ok(None);
        }
        max = (max * GROWTH).min(MAX_KEYS);
    };
    // An arm that has not had a turn is not worth opening for so few rows.
    let mut found = ascending(open.swap_remove(narrowest).1);
    for (mut cursor, mut keys) in open {
        let max = ((found.len() as f64 * FETCH - SEEK) / ENTRY) as usize;
        if cursor.collect_keys(codec, max.min(MAX_KEYS), &mut keys).await? {
            keys.sort_unstable();
            found.retain(|key| keys.binary_search(key).is_ok());
        }
    }
    Ok(Some(found))
}

fn ascending(mut keys: Vec<Key>) -> Vec<Key> {
    keys.sort_unstable();
    keys.dedup();
    keys
}

impl Cursor {
    /// Appends keys until there are more than `max`, and returns whether the cursor has ended by then.
    pub async fn collect_keys(
        &mut self,
        codec: &TableCodec,
        max: usize,
        keys: &mut Vec<Key>,
    ) -> Result<bool> {
        while keys.len() <= max {
            let (before, rows) = (keys.len(), (max + 1 - keys.len()).min(BLOCK_ROWS));
            let more = match &mut self.source {
                ReadSource::Index { scan, index, entries, .. } => {
                    entries.clear();
                    let more = scan.next_block(rows, BLOCK_BYTES, entries).await.map_err(txn_error)?;
                    keys.extend(row_keys(codec, &codec.indexes[*index], entries.iter())?);
                    codec.count_rows(self.counted, keys.len() - before);
                    more || self.next_span()
                }
                ReadSource::Terms(candidates) => {
                    let more = candidates.append_keys(codec, rows, keys).await?;
                    codec.count_rows(self.counted, keys.len() - before);
                    more
                }
                _ => {
                    self.read_ahead(rows);
                    let more = self.at < self.block.len() || self.refill(codec).await?;
                    while let Some((key, _)) = self.next_in_block() {
                        keys.push(Key::copy_from_slice(key));
                    }
                    more
                }
            };
            if !more {
                return Ok(true);
            }
            if keys.len() - before == BLOCK_ROWS {
                yield_on_network_thread().await;
            }
        }
        Ok(false)
    }
}
