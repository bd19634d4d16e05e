//! Hash joins. A step that was planned with lookups switches to its hash table, in the middle of the join, once the lookups have
//! cost as much as that does.

use super::join::put;
use super::scan::{Scan, Tuple};
use super::{Found, Row, Search};
use rustc_hash::FxHashMap;
use sql_plan::expr::Compiled;
use sql_plan::plan::cost::ROW;
use sql_plan::plan::{HashJoin, JoinStep, hash_key};
use sql_types::{Oid, Result};
use std::sync::Arc;

type Buckets = FxHashMap<Vec<u8>, Arc<Vec<Tuple>>>;

/// By the address of their plan: the lookups so far, and the table once it is built.
#[derive(Default)]
pub(super) struct HashTables(FxHashMap<usize, (u64, Option<Buckets>)>);

impl Search<'_, '_> {
    /// The candidates for a row, and what they have to pass; `None`: they are to be looked up.
    pub(super) async fn probe_hash<'p>(
        &mut self,
        step: &'p JoinStep,
        row: &Row,
    ) -> Found<Option<(Scan<'p>, Option<&'p Compiled>)>> {
        let Some(hash) = step.hash.as_deref() else { return Ok(None) };
        let id = std::ptr::from_ref(hash) as usize;
        let (lookups, buckets) = self.hash_tables.0.entry(id).or_default();
        // The table might not fit, and only the batch executor can spill it.
        let keeps_lookups = !self.can_restart && hash.after_lookups > 0 && buckets.is_none();
        if *lookups < hash.after_lookups || keeps_lookups {
            *lookups += 1;
            return Ok(None);
        }
        if buckets.is_none() {
            let built = Box::pin(self.build(hash, row.clone())).await?;
            self.hash_tables.0.insert(id, (hash.after_lookups, Some(built)));
        }
        self.spend(ROW)?;
        let buckets = self.hash_tables.0.get(&id).and_then(|(_, buckets)| buckets.as_ref());
        // The key of a row is not computed if nothing can match it.
        let key = if buckets.is_some_and(|it| !it.is_empty()) { self.key(&hash.outer, row)? } else { None };
        let found = key.and_then(|key| buckets?.get(&key).cloned());
        Ok(Some((Scan::of_tuples(found.unwrap_or_default()), hash.filter.as_ref())))
    }

    async fn build(&mut self, hash: &HashJoin, row: Row) -> Found<Buckets> {
        let mut buckets = Buckets::default();
        self.read_build_side(hash, row, |search, tuple, key| {
            let Some(key) = key else { return Ok(()) };
            search.hold(std::slice::from_ref(&tuple))?;
            Arc::make_mut(buckets.entry(key).or_default()).push(tuple);
            search.spend(ROW)
        })
        .await?;
        Ok(buckets)
    }

    /// Calls `add` for each row of the hashed item that passes its filter, with the row's `key`.
    pub(super) async fn read_build_side(
        &mut self,
        hash: &HashJoin,
        mut row: Row,
        mut add: impl FnMut(&mut Self, Tuple, Option<Vec<u8>>) -> Found<()>,
    ) -> Found<()> {
        let table = &*hash.table;
        let mut scan = self.open_measured(table, &row, u64::MAX).await?;
        let mut since = self.measurements.now();
        while let Some(tuple) = self.next_tuple(&mut scan, table, &mut row).await? {
            put(table, tuple.clone(), &mut row);
            let passes = self.passes(table.filter.as_ref(), &row)?;
            self.count_read(table, since, &row, Some(passes));
            since = self.measurements.now();
            if passes {
                let key = self.key(&hash.inner, &row)?;
                add(self, tuple, key)?;
            }
        }
        self.count_read(table, since, &row, None);
        Ok(())
    }

    /// `None`: a value is null, and equals nothing.
    pub(super) fn key(&self, values: &[(Compiled, Oid)], row: &Row) -> Result<Option<Vec<u8>>> {
        let mut key = vec![];
        for (value, ty) in values {
            let value = value.eval(&self.over(row), &[])?;
            if value.is_null() {
                return Ok(None);
            }
            hash_key(&value, *ty, &mut key)?;
        }
        Ok(Some(key))
    }
}
