//! The keys that may pass the filter of a vector search, found without fetching rows: by a secondary index, or else by cached
//! groups (`resources::key_groups`).

use super::PassContext;
use rustc_hash::{FxHashMap, FxHashSet};
use sql_plan::plan::cost::ENTRY;
use sql_plan::plan::nearest::ColumnsExpr;
use sql_runtime::access::read::{Cursor, table_cursor};
use sql_runtime::resources::key_groups::KeyGroups;
use sql_runtime::resources::{HeldBytes, bytes_of};
use sql_types::Result;
use sql_types::types::{Datum, opaque};
use std::sync::Arc;
use storage::Ts;
use txn::Key;

/// The cost of taking a key from a cached group.
const CACHED_KEY: f64 = 0.3;
/// A search holds at most so many keys, in about 16 MiB.
const MAX_KEYS: usize = 400_000;
/// Each search evaluates its filter once for each group.
const MAX_GROUPS: usize = 16_384;

pub(super) struct Prefilter {
    keys: FxHashSet<Key>,
    /// A row that has changed after this may pass without being among `keys`.
    ts: Ts,
}

impl Prefilter {
    /// `wasted` is what the next pass would spend on rows that fail the filter. Other nodes take no prefilter.
    pub(super) async fn cheaper_than(wasted: f64, cx: &PassContext<'_>) -> Result<Option<Prefilter>> {
        let Some(filter) = &cx.nearest.attribute_filter else { return Ok(None) };
        if !cx.node.db.ranges().is_span_local(&cx.read.codec.span()) {
            return Ok(None);
        }
        let max_keys = |cost: f64| ((wasted / cost) as usize).min(MAX_KEYS);
        let is_indexed = cx.read.access.index().is_some() || cx.read.access.arms().is_some();
        if is_indexed && cx.costs.path_rows <= max_keys(ENTRY) as f64 {
            let (mut cursor, mut keys) = (Cursor::open(cx.read, cx.view.clone(), &cx.eval).await?, vec![]);
            let is_whole = cursor.collect_keys(&cx.read.codec, max_keys(ENTRY), &mut keys).await?;
            return Ok(is_whole.then(|| Prefilter { keys: keys.into_iter().collect(), ts: Ts::MAX }));
        }
        if cx.costs.selectivity * cx.costs.table_rows > max_keys(CACHED_KEY) as f64 {
            return Ok(None);
        }
        let groups = match cx.node.engine.key_groups.get(&cx.read.codec, &filter.columns) {
            None => charge(wasted, filter, cx).await?,
            cached => cached,
        };
        let groups = groups.filter(|groups| groups.ts <= cx.view.ts());
        Ok(groups.and_then(|groups| Prefilter::of_groups(&groups, filter, max_keys(CACHED_KEY), cx)))
    }

    fn of_groups(
        groups: &KeyGroups,
        filter: &ColumnsExpr,
        max_keys: usize,
        cx: &PassContext<'_>,
    ) -> Option<Prefilter> {
        let (mut row, mut passing) = (vec![Datum::Null; cx.read.codec.width()], vec![]);
        for (values, keys) in &groups.groups {
            filter.columns.iter().zip(values).for_each(|(at, value)| row[*at] = value.clone());
            // An error is due only if the search reaches a row with these values.
            if filter.compiled.passes(&cx.eval, &row).unwrap_or(true) {
                passing.push(&keys[..]);
            }
        }
        let count: usize = passing.iter().map(|keys| keys.len()).sum();
        (count <= max_keys).then(|| Prefilter { keys: passing.concat().into_iter().collect(), ts: groups.ts })
    }

    /// Whether a row may pass, which has not changed after `since`.
    pub(super) fn accepts(&self, key: &[u8], since: Ts) -> bool {
        since > self.ts || self.keys.contains(key)
    }

    /// Accounts for the candidates that were fetched only because the groups are old.
    pub(super) async fn charge_for(&self, fetched: &[Key], cx: &PassContext<'_>) -> Result<()> {
        let unknown = fetched.iter().filter(|key| !self.keys.contains(*key)).count();
        if let Some(filter) = cx.nearest.attribute_filter.as_ref().filter(|_| unknown > 0) {
            charge(unknown as f64 * cx.costs.candidate, filter, cx).await?;
        }
        Ok(())
    }
}

/// Returns new groups, if enough has been wasted without them.
async fn charge(wasted: f64, filter: &ColumnsExpr, cx: &PassContext<'_>) -> Result<Option<Arc<KeyGroups>>> {
    let (cache, codec) = (&cx.node.engine.key_groups, &cx.read.codec);
    if !cache.charge(codec, &filter.columns, wasted, cx.costs.table_scan) {
        return Ok(None);
    }
    let groups = Box::pin(read_groups(&filter.columns, cx)).await?.map(Arc::new);
    cache.put(codec, &filter.columns, groups.clone());
    Ok(groups)
}

/// Groups the committed rows of the snapshot. `None`: the groups are too many or too large.
async fn read_groups(columns: &[usize], cx: &PassContext<'_>) -> Result<Option<KeyGroups>> {
    let (codec, engine, ts) = (&cx.read.codec, &cx.node.engine, cx.view.ts());
    let mut cursor = table_cursor(cx.node.db.view(ts), codec.span(), columns);
    let mut groups = FxHashMap::<Vec<u8>, (Vec<Datum>, Vec<Key>)>::default();
    let (mut values, mut bytes, mut held) = (vec![Datum::Null; codec.width()], 0, HeldBytes::default());
    while cursor.refill(codec).await? {
        cx.cancel.check()?;
        while let Some((key, row)) = cursor.next_in_block() {
            codec.decode(key, row, columns, &mut values)?;
            let mut encoded = vec![];
            columns.iter().try_for_each(|at| opaque::try_encode(&values[*at], &mut encoded))?;
            let (_, keys) = groups.entry(encoded).or_insert_with(|| {
                bytes += columns.iter().map(|at| bytes_of(&values[*at])).sum::<usize>();
                (columns.iter().map(|at| values[*at].clone()).collect(), vec![])
            });
            keys.push(Key::copy_from_slice(key));
            bytes += size_of::<Key>() + key.len();
        }
        if groups.len() > MAX_GROUPS
            || bytes > engine.key_groups.max_bytes
            || held.set(engine, bytes).is_err()
        {
            return Ok(None);
        }
    }
    groups.values_mut().for_each(|(_, keys)| keys.shrink_to_fit());
    Ok(Some(KeyGroups { ts, groups: groups.into_values().collect(), bytes, held }))
}
