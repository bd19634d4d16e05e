//! The calls of each statement and plan in the current minute: the newest rows of `pg_statement_history`.

use super::statements::{StatementCounters, StatementKey};
use super::striped::Sums;
use cluster::latency::{BOUNDS, bucket};
use cluster::proto::history::{self as proto, record::Body};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::Oid;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// Plans that are counted at once. The calls of further ones are summed by role and database.
const MAX_PLANS: usize = 5000;
/// Those that are recorded for a minute, by their time. The others are summed likewise.
const MAX_RECORDED: usize = 200;

/// The positions of the counters behind the buckets.
const MICROS: usize = BOUNDS.len() + 1;
const ROWS: usize = MICROS + 1;
const ERRORS: usize = ROWS + 1;
type Counts = [u64; ERRORS + 1];

pub struct PlanCounters {
    key: StatementKey,
    /// A hash of the outline; 0 without one.
    id: i64,
    text: String,
    pub outline: Option<Arc<str>>,
    search_path: Arc<[Oid]>,
    counts: Sums<{ ERRORS + 1 }>,
    /// A holder must look it up again.
    is_gone: AtomicBool,
}

impl PlanCounters {
    fn new(key: StatementKey, id: i64) -> PlanCounters {
        let (text, outline, search_path, counts, is_gone) = Default::default();
        PlanCounters { key, id, text, outline, search_path, counts, is_gone }
    }

    pub fn is_of(&self, statement: &StatementCounters) -> bool {
        self.key == statement.key && !self.is_gone.load(Relaxed)
    }

    pub fn ran(&self, micros: u64, rows: u64) {
        self.counts.add(bucket(Duration::from_micros(micros)), 1);
        self.fetched(micros, rows);
    }

    /// More rows of a call that has been counted.
    pub fn fetched(&self, micros: u64, rows: u64) {
        self.counts.add(MICROS, micros);
        self.counts.add(ROWS, rows);
    }

    pub fn failed(&self) {
        self.counts.add(ERRORS, 1);
    }
}

#[derive(Default)]
pub struct PlanIntervals(Mutex<FxHashMap<(StatementKey, i64), Arc<PlanCounters>>>);

impl PlanIntervals {
    /// `shown` gives the text to record for that of the statement.
    pub fn of(
        &self,
        statement: &StatementCounters,
        outline: Option<Arc<str>>,
        search_path: &Arc<[Oid]>,
        shown: impl FnOnce(&str) -> String,
    ) -> Arc<PlanCounters> {
        let (key, id) = (statement.key, outline.as_deref().map_or(0, hash));
        let mut all = self.0.lock();
        if all.len() >= MAX_PLANS && !all.contains_key(&(key, id)) {
            let others = StatementKey { id: 0, ..key };
            return all.entry((others, 0)).or_insert_with(|| Arc::new(PlanCounters::new(others, 0))).clone();
        }
        let new = || {
            let (text, search_path) = (shown(&statement.text), search_path.clone());
            Arc::new(PlanCounters { text, outline, search_path, ..PlanCounters::new(key, id) })
        };
        all.entry((key, id)).or_insert_with(new).clone()
    }

    /// The records of the interval that began at `time`, as it stands: statements and their plans.
    pub fn current(&self, time: i64) -> Vec<proto::Record> {
        let read = |plan: &Arc<PlanCounters>| (plan.clone(), std::array::from_fn(|at| plan.counts.sum(at)));
        let counted = self.0.lock().values().map(read).collect();
        records(time, counted)
    }

    /// The same, and the next interval begins. Plans that were not used are forgotten.
    pub fn end(&self, time: i64) -> Vec<proto::Record> {
        let mut counted = vec![];
        self.0.lock().retain(|_, plan| {
            let counts: Counts = std::array::from_fn(|at| plan.counts.take(at));
            let is_used = counts != Counts::default();
            plan.is_gone.store(!is_used, Relaxed);
            counted.push((plan.clone(), counts));
            is_used
        });
        records(time, counted)
    }
}

fn hash(outline: &str) -> i64 {
    let mut hasher = DefaultHasher::new();
    outline.hash(&mut hasher);
    hasher.finish().cast_signed()
}

fn records(time: i64, mut counted: Vec<(Arc<PlanCounters>, Counts)>) -> Vec<proto::Record> {
    let record = |(role, database): (Oid, Oid), query_id, body| proto::Record {
        time,
        role: role.0,
        database: database.0,
        query_id,
        body: Some(body),
    };
    counted.retain(|(_, counts)| *counts != Counts::default());
    counted.sort_unstable_by_key(|(_, counts)| std::cmp::Reverse(counts[MICROS]));
    let (mut records, mut others) = (vec![], BTreeMap::<_, Counts>::new());
    for (rank, (plan, counts)) in counted.into_iter().enumerate() {
        let owner = (plan.key.role, plan.key.database);
        if rank >= MAX_RECORDED || plan.key.id == 0 {
            others.entry(owner).or_default().iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
            continue;
        }
        let texts = proto::Plan {
            plan_id: plan.id,
            query: plan.text.clone(),
            outline: plan.outline.as_deref().map(str::to_owned),
            search_path: plan.search_path.iter().map(|schema| schema.0).collect(),
        };
        records.extend([calls(plan.id, counts), Body::Plan(texts)].map(|it| record(owner, plan.key.id, it)));
    }
    records.extend(others.into_iter().map(|(owner, counts)| record(owner, 0, calls(0, counts))));
    records
}

fn calls(plan_id: i64, counts: Counts) -> Body {
    let (buckets, micros, rows, errors) =
        (counts[..MICROS].to_vec(), counts[MICROS], counts[ROWS], counts[ERRORS]);
    Body::Statement(proto::Statement { plan_id, errors, rows, micros, buckets })
}

#[cfg(test)]
mod tests {
    use super::super::Statements;
    use super::*;

    #[test]
    fn calls_beyond_the_limits_are_summed_and_unused_plans_are_forgotten() {
        let (statements, plans) = (Statements::default(), PlanIntervals::default());
        let all = MAX_PLANS as i64 + 7;
        for id in 1..=all {
            let key = StatementKey { role: Oid(10), database: Oid(5), id, is_top_level: true };
            plans
                .of(&statements.of(key, 10_000, String::new), None, &Arc::default(), str::to_owned)
                .ran(id as u64, 2);
        }
        let rows = |records: Vec<proto::Record>| -> Vec<u64> {
            let rows = |it| if let Some(Body::Statement(calls)) = it { Some(calls.rows) } else { None };
            records.into_iter().filter_map(|record| rows(record.body)).collect()
        };
        let (current, ended) = (rows(plans.current(0)), rows(plans.end(0)));
        assert_eq!(current, ended);
        assert!(ended.len() <= MAX_RECORDED + 1);
        assert_eq!(ended.iter().sum::<u64>(), 2 * all as u64);
        assert!(plans.end(0).is_empty() && plans.0.lock().is_empty());
    }
}
