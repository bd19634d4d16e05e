//! Splits the empty ranges of a cluster for the rows that it is about to restore, so that none of those has to move.

use cluster::Descriptor;
use sql_catalog::catalog::{CatalogSnapshot, GroupValue, TableGroup};
use sql_catalog::txn_error;
use sql_types::{Result, SqlError};
use std::collections::BTreeMap;
use std::sync::Arc;
use txn::{SplitAt, TxnDb};

/// Leaves about `per_range` of the sampled `keys`, which ascend, in each range. Repeating it changes nothing.
pub async fn split_by_sample(
    db: &Arc<TxnDb>,
    catalogs: &[Arc<CatalogSnapshot>],
    keys: &[Vec<u8>],
    per_range: usize,
) -> Result<()> {
    let mut in_groups = vec![false; keys.len()];
    let positions = |span: txn::Span| {
        keys.partition_point(|key| *key < span.lo)..keys.partition_point(|key| *key < span.hi)
    };
    for mut group in catalogs.iter().flat_map(|catalog| TableGroup::all(catalog)) {
        for values in group.out_of_line_values().into_iter().filter(|it| !positions(it.span()).is_empty()) {
            group.add(values);
        }
        let own =
            group.members().iter().flat_map(|member| positions(member.span()).map(move |at| (member, at)));
        let mut values =
            Vec::from_iter(own.filter_map(|(member, at)| Some((member.value_of(&keys[at])?, at))));
        if values.len() > per_range {
            values.sort_unstable();
            values.iter().for_each(|(_, at)| in_groups[*at] = true);
            for (value, _) in values.iter().step_by(per_range) {
                split_group(db, &group, value).await?;
            }
        }
    }
    let mut counts = BTreeMap::new();
    for (key, _) in keys.iter().zip(in_groups).filter(|(_, is_in_group)| !is_in_group) {
        let count = counts.entry(db.ranges().id_of(key)).or_insert(0);
        *count += 1;
        if *count > per_range {
            split(db, key, |_| Some(SplitAt::Key(key.clone()))).await?;
            counts.insert(db.ranges().id_of(key), 1);
        }
    }
    Ok(())
}

async fn split_group(db: &Arc<TxnDb>, group: &TableGroup, value: &GroupValue) -> Result<()> {
    let Some(key) = group.members().iter().find_map(|member| member.key_of(value)) else { return Ok(()) };
    split(db, &key, |range| group.split(&range.spans_without_slots(), value).map(SplitAt::Spans)).await
}

/// Splits the range of a key, unless `at` finds nothing to divide.
async fn split(db: &Arc<TxnDb>, key: &[u8], at: impl Fn(&Descriptor) -> Option<SplitAt>) -> Result<()> {
    loop {
        let range = db.ranges().find(key).ok_or_else(|| SqlError::internal("a key in no range"))?;
        let Some(at) = at(&range).filter(|at| range.can_split(at)) else { return Ok(()) };
        if db.split_range(&range, at).await.map_err(txn_error)? {
            return Ok(());
        }
    }
}
