//! The rows of a vector search that have passed its filter and not gone out yet, by their true distances.

use super::PassContext;
use crate::row::nested::scan::{Tuple, stored_tuple};
use bytes::Bytes;
use futures::future::try_join_all;
use rustc_hash::FxHashSet;
use sql_plan::plan::{CallOrder, NestedTable, compare_keys};
use sql_runtime::access::out_of_line::ValueSource;
use sql_runtime::access::read::{Cursor, lookup};
use sql_runtime::resources::blocking_task::{concurrent_reads, yield_on_network_thread};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::cmp::Ordering;
use txn::Key;

/// So many rows are fetched at once, since each may wait for the disk or another node.
const CONCURRENT_FETCHES: usize = 24;
/// Beyond so many bytes of rows only keys are kept, and a row is fetched again when it goes out.
const MAX_KEPT_BYTES: usize = 1 << 20;

pub(super) struct Ranking {
    /// Descending after `sort`, so that the next row is the last.
    rows: Vec<Scored>,
    kept_bytes: usize,
    /// The keys that no later pass needs to look at.
    pub(super) seen: FxHashSet<Key>,
    /// The rows that have failed the filter.
    pub(super) removed: usize,
    /// The table's row, which is reused, and then the operand.
    values: Vec<Datum>,
}

struct Scored {
    distance: Datum,
    key: Key,
    row: Option<Bytes>,
}

impl Scored {
    fn compare(&self, other: &Scored) -> Ordering {
        const ASCENDING: [CallOrder; 1] =
            [CallOrder { ty: Oid::FLOAT8, descending: false, nulls_first: false }];
        compare_keys(&ASCENDING, std::slice::from_ref(&self.distance), std::slice::from_ref(&other.distance))
            .then_with(|| self.key.cmp(&other.key))
    }
}

impl Ranking {
    pub(super) fn new(width: usize, operand: Datum) -> Ranking {
        let mut values = vec![Datum::Null; width + 1];
        values[width] = operand;
        Ranking { rows: vec![], kept_bytes: 0, seen: FxHashSet::default(), removed: 0, values }
    }

    pub(super) fn operand(&self) -> &Datum {
        &self.values[self.values.len() - 1]
    }

    pub(super) fn sort(&mut self) {
        self.rows.sort_unstable_by(|a, b| b.compare(a));
    }

    /// Takes the nearest row.
    pub(super) async fn pop(&mut self, table: &NestedTable, cx: &PassContext<'_>) -> Result<Option<Tuple>> {
        let Some(Scored { key, mut row, .. }) = self.rows.pop() else { return Ok(None) };
        self.kept_bytes -= row.as_ref().map_or(0, Bytes::len);
        if row.is_none() {
            row = Box::pin(lookup(cx.view, &key)).await?;
        }
        let row = row.ok_or_else(|| SqlError::internal("a row has left its snapshot"))?;
        let stored = (&key[..], &row[..]);
        ValueSource::View(cx.view).decode(&cx.read.codec, stored, &cx.read.wanted, &mut self.values).await?;
        stored_tuple((table, cx.read), &key, &mut self.values).map(Some)
    }

    /// Adds the rows of some keys, and returns how many exist and pass the filter.
    pub(super) async fn add_keys(&mut self, keys: &[Key], cx: &PassContext<'_>) -> Result<usize> {
        let before = self.rows.len();
        for keys in keys.chunks(CONCURRENT_FETCHES) {
            cx.cancel.check()?;
            let lookups: Vec<_> = keys.iter().map(|key| lookup(cx.view, key)).collect();
            let rows = concurrent_reads(try_join_all(lookups)).await?;
            for (key, row) in keys.iter().zip(rows) {
                let Some(row) = row else { continue };
                let Some(distance) = self.score((&key[..], &row[..]), cx).await? else { continue };
                let row = (self.kept_bytes < MAX_KEPT_BYTES).then_some(row);
                self.kept_bytes += row.as_ref().map_or(0, Bytes::len);
                self.rows.push(Scored { distance, key: key.clone(), row });
            }
            if keys.len() == CONCURRENT_FETCHES {
                yield_on_network_thread().await;
            }
        }
        Ok(self.rows.len() - before)
    }

    /// Adds the `count` nearest of the rows that were not seen before, and returns how many it has added. `None`: all.
    pub(super) async fn add_nearest(
        &mut self,
        cursors: Vec<Cursor>,
        count: usize,
        cx: &PassContext<'_>,
    ) -> Result<Option<usize>> {
        let (mut nearest, mut is_truncated) = (vec![], false);
        for mut cursor in cursors {
            loop {
                cx.cancel.check()?;
                while let Some((key, row)) = cursor.next_in_block() {
                    if !self.seen.contains(key)
                        && let Some(distance) = self.score((key, row), cx).await?
                    {
                        nearest.push(Scored { distance, key: Key::copy_from_slice(key), row: None });
                    }
                }
                if nearest.len() / 2 > count {
                    is_truncated = truncate(&mut nearest, count);
                }
                if !cursor.refill(&cx.read.codec).await? {
                    break;
                }
            }
        }
        is_truncated |= truncate(&mut nearest, count);
        // Spans may overlap.
        nearest.retain(|row| self.seen.insert(row.key.clone()));
        let added = nearest.len();
        self.rows.append(&mut nearest);
        self.sort();
        Ok(is_truncated.then_some(added))
    }

    /// Returns a row's distance. `None`: it fails the filter.
    async fn score(&mut self, stored: (&[u8], &[u8]), cx: &PassContext<'_>) -> Result<Option<Datum>> {
        let (source, codec, distance) = (ValueSource::View(cx.view), &cx.read.codec, &cx.nearest.distance);
        if let Some(filter) = &cx.nearest.filter {
            source.decode(codec, stored, &filter.columns, &mut self.values).await?;
            if !filter.compiled.passes(&cx.eval, &self.values)? {
                self.removed += 1;
                return Ok(None);
            }
        }
        source.decode(codec, stored, &distance.columns, &mut self.values).await?;
        distance.compiled.eval(&cx.eval, &self.values).map(Some)
    }
}

/// Keeps the `count` nearest rows, and returns whether there were more.
fn truncate(rows: &mut Vec<Scored>, count: usize) -> bool {
    let has_more = rows.len() > count;
    if has_more {
        rows.select_nth_unstable_by(count, Scored::compare);
        rows.truncate(count);
    }
    has_more
}
