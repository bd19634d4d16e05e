//! The counters of one database, and those of its relations.

use super::relation::{RelationCount, RelationCounters, RelationKind};
use super::striped::Sums;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::Oid;
use sql_types::types::now;
use std::sync::Arc;

/// Minimum number of relations before dropped ones are swept.
const FEW_RELATIONS: usize = 256;

#[derive(Clone, Copy, Debug)]
pub enum DatabaseCount {
    Commits,
    Rollbacks,
    Deadlocks,
    Sessions,
    /// Of the sessions that have ended.
    SessionMicros,
    ActiveMicros,
}

#[derive(Default)]
pub struct DatabaseCounters {
    pub(super) sums: Sums<6>,
    pub(super) relations: Mutex<Relations>,
    pub(super) reset_at: Mutex<Option<i64>>,
}

#[derive(Default)]
pub(super) struct Relations {
    pub(super) by_oid: FxHashMap<Oid, Arc<RelationCounters>>,
    /// The number of relations after the last sweep.
    swept: usize,
    /// What relations had counted when they were dropped, or reset alone.
    pub(super) former: RowTotals,
}

/// The rows of all relations.
#[derive(Clone, Copy, Debug, Default)]
pub struct RowTotals {
    pub read: u64,
    pub read_by_index: u64,
    pub inserted: u64,
    pub updated: u64,
    pub deleted: u64,
}

impl RowTotals {
    fn add(&mut self, relation: &RelationCounters) {
        let read = relation.get(RelationCount::RowsRead);
        self.read += read;
        self.read_by_index += if relation.kind == RelationKind::Index { read } else { 0 };
        self.inserted += relation.get(RelationCount::Inserted);
        self.updated += relation.get(RelationCount::Updated);
        self.deleted += relation.get(RelationCount::Deleted);
    }
}

impl DatabaseCounters {
    pub fn add(&self, count: DatabaseCount, amount: u64) {
        self.sums.add(count as usize, amount);
    }

    pub fn get(&self, count: DatabaseCount) -> u64 {
        self.sums.sum(count as usize)
    }

    /// The counters of a relation. Whenever their number has doubled, unused counters of dropped relations are removed.
    pub fn relation(
        &self,
        relation: Oid,
        kind: RelationKind,
        exists: impl Fn(Oid) -> bool,
    ) -> Arc<RelationCounters> {
        let mut relations = self.relations.lock();
        let Relations { by_oid, swept, former } = &mut *relations;
        if by_oid.len() >= FEW_RELATIONS.max(*swept * 2) {
            let dropped = by_oid.extract_if(|oid, stats| Arc::strong_count(stats) == 1 && !exists(*oid));
            dropped.for_each(|(_, stats)| former.add(&stats));
            *swept = by_oid.len();
        }
        by_oid.entry(relation).or_insert_with(|| Arc::new(RelationCounters::new(kind))).clone()
    }

    /// The counters of a relation, if they exist.
    pub fn counted(&self, relation: Oid) -> Option<Arc<RelationCounters>> {
        self.relations.lock().by_oid.get(&relation).cloned()
    }

    pub fn rows(&self) -> RowTotals {
        let relations = self.relations.lock();
        let mut totals = relations.former;
        relations.by_oid.values().for_each(|relation| totals.add(relation));
        totals
    }

    /// Microseconds since 2000-01-01 UTC.
    pub fn reset_at(&self) -> Option<i64> {
        *self.reset_at.lock()
    }

    pub fn reset(&self) {
        self.sums.clear_all();
        let mut relations = self.relations.lock();
        relations.by_oid.values().for_each(|relation| relation.reset());
        relations.former = RowTotals::default();
        *self.reset_at.lock() = Some(now());
    }

    /// The totals of the database stay.
    pub fn reset_relation(&self, relation: &RelationCounters) {
        let mut relations = self.relations.lock();
        relations.former.add(relation);
        relation.reset();
        *self.reset_at.lock() = Some(now());
    }
}
