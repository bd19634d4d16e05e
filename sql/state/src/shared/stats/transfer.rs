//! Counters as messages. A gateway sends what it has counted and forgets it; the meta leader adds that to its own, and sends
//! its totals to a gateway that shows them.

use super::database::{DatabaseCounters, RowTotals};
use super::relation::{Maintenance, RelationCount, RelationCounters, RelationKind};
use super::statements::{StatementCounters, StatementKey, Timing};
use super::striped::Sums;
use super::{CountersPart, StatsCounters};
use cluster::proto::sql as proto;
use sql_catalog::catalog::CatalogStore;
use sql_types::Oid;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Copy,
    /// Leaves zero behind.
    Take,
}

impl Reading {
    fn of(self, counter: &AtomicU64) -> u64 {
        match counter.load(Relaxed) {
            value if value == 0 || self == Reading::Copy => value,
            _ => counter.swap(0, Relaxed),
        }
    }

    fn of_sums<const N: usize>(self, sums: &Sums<N>) -> Vec<u64> {
        (0..N).map(|at| sums.all().map(|stripe| self.of(&stripe[at])).fold(0, u64::wrapping_add)).collect()
    }

    fn of_value<T: Copy + Default>(self, value: &mut T) -> T {
        if self == Reading::Copy { *value } else { std::mem::take(value) }
    }
}

impl StatsCounters {
    /// Sends what has been counted since the last call, if anything. When this returns, so has an earlier call.
    pub fn flush(&self, send: impl FnOnce(proto::Counters)) {
        let _in_order = self.flushing.lock();
        let (databases, statements) =
            (self.read_databases(Reading::Take), self.read_statements(Reading::Take));
        if !databases.is_empty() || !statements.is_empty() {
            send(proto::Counters { databases, statements, ..proto::Counters::default() });
        }
    }

    pub fn totals(&self, part: CountersPart) -> proto::Counters {
        let (evictions, reset_at) = self.statements.evictions();
        let totals = proto::Counters { evictions, statements_reset_at: Some(reset_at), ..Default::default() };
        match part {
            CountersPart::Databases => {
                proto::Counters { databases: self.read_databases(Reading::Copy), ..totals }
            }
            CountersPart::Statements => {
                proto::Counters { statements: self.read_statements(Reading::Copy), ..totals }
            }
        }
    }

    /// Adds the result of another node's `flush` or `totals`.
    pub fn add(&self, counters: proto::Counters, catalog: &CatalogStore) {
        for sent in counters.databases {
            let Some(newest) = catalog.snapshot(Oid(sent.database)) else { continue };
            add_database(&self.database(Oid(sent.database), catalog), sent, |oid| newest.get(oid).is_some());
        }
        for sent in counters.statements {
            let (role, database) = (Oid(sent.role), Oid(sent.database));
            let key = StatementKey { role, database, id: sent.id, is_top_level: sent.is_top_level };
            let max = usize::try_from(sent.max_statements).unwrap_or(usize::MAX).max(1);
            add_statement(&self.statements.of(key, max, || sent.text.clone()), sent);
        }
        if let Some(reset_at) = counters.statements_reset_at {
            self.statements.set_evictions(counters.evictions, reset_at);
        }
    }

    fn read_databases(&self, reading: Reading) -> Vec<proto::DatabaseCounters> {
        let all: Vec<_> = self.databases.lock().iter().map(|(oid, stats)| (*oid, stats.clone())).collect();
        all.iter().filter_map(|(oid, stats)| read_database(*oid, stats, reading)).collect()
    }

    fn read_statements(&self, reading: Reading) -> Vec<proto::StatementCounters> {
        // A copy has room for all.
        let max = if reading == Reading::Copy { u64::MAX } else { self.statements.max() as u64 };
        self.statements.all().iter().filter_map(|stats| read_statement(stats, max, reading)).collect()
    }
}

fn is_zero(counts: &[u64]) -> bool {
    counts.iter().all(|count| *count == 0)
}

fn add_sums<const N: usize>(sums: &Sums<N>, counts: &[u64]) {
    counts.iter().take(N).enumerate().for_each(|(at, count)| sums.add(at, *count));
}

fn read_database(oid: Oid, stats: &DatabaseCounters, reading: Reading) -> Option<proto::DatabaseCounters> {
    let (all, former): (Vec<(Oid, Arc<RelationCounters>)>, _) = {
        let mut relations = stats.relations.lock();
        let former = reading.of_value(&mut relations.former);
        (relations.by_oid.iter().map(|(oid, stats)| (*oid, stats.clone())).collect(), former)
    };
    let read = proto::DatabaseCounters {
        database: oid.0,
        counts: reading.of_sums(&stats.sums),
        relations: all.iter().filter_map(|(oid, stats)| read_relation(*oid, stats, reading)).collect(),
        former_rows: vec![former.read, former.read_by_index, former.inserted, former.updated, former.deleted],
        reset_at: stats.reset_at(),
    };
    let is_empty = is_zero(&read.counts) && is_zero(&read.former_rows) && read.relations.is_empty();
    (!is_empty || read.reset_at.is_some()).then_some(read)
}

fn add_database(stats: &DatabaseCounters, sent: proto::DatabaseCounters, exists: impl Fn(Oid) -> bool) {
    add_sums(&stats.sums, &sent.counts);
    for relation in sent.relations {
        let kind = if relation.is_index { RelationKind::Index } else { RelationKind::Table };
        add_relation(&stats.relation(Oid(relation.relation), kind, &exists), &relation);
    }
    let mut relations = stats.relations.lock();
    let RowTotals { read, read_by_index, inserted, updated, deleted } = &mut relations.former;
    let totals = [read, read_by_index, inserted, updated, deleted];
    totals.into_iter().zip(sent.former_rows).for_each(|(total, rows)| *total = total.wrapping_add(rows));
    let mut reset_at = stats.reset_at.lock();
    *reset_at = sent.reset_at.max(*reset_at);
}

fn read_relation(oid: Oid, stats: &RelationCounters, reading: Reading) -> Option<proto::RelationCounters> {
    let mut maintenance = stats.maintenance.lock();
    let Maintenance { rows, analyzed, analyzes, auto_analyzed, auto_analyzes, vacuumed, vacuums, .. } =
        reading.of_value(&mut *maintenance);
    let counts = reading.of_sums(&stats.sums);
    (!is_zero(&counts) || rows.is_some() || vacuums + auto_analyzes > 0).then(|| proto::RelationCounters {
        relation: oid.0,
        is_index: stats.kind == RelationKind::Index,
        counts,
        rows,
        analyzed,
        analyzes,
        auto_analyzed,
        auto_analyzes,
        vacuumed,
        vacuums,
    })
}

/// ANALYZE, VACUUM and TRUNCATE clear here what they have cleared there.
fn add_relation(stats: &RelationCounters, sent: &proto::RelationCounters) {
    let mut own = stats.maintenance.lock();
    let is_truncated = sent.rows.is_some() && sent.analyzes == 0;
    let cleared = [
        (RelationCount::Growth, sent.rows.is_some()),
        (RelationCount::ModifiedSinceAnalyze, sent.analyzes > 0),
        (RelationCount::InsertedSinceVacuum, sent.vacuums > 0 || is_truncated),
    ];
    cleared.into_iter().filter(|(_, is)| *is).for_each(|(count, _)| stats.sums.clear(count as usize));
    add_sums(&stats.sums, &sent.counts);
    *own = Maintenance {
        rows: sent.rows.or(own.rows),
        restarts: own.restarts + u64::from(sent.rows.is_some()),
        analyzed: sent.analyzed.max(own.analyzed),
        analyzes: own.analyzes + sent.analyzes,
        auto_analyzed: sent.auto_analyzed.max(own.auto_analyzed),
        auto_analyzes: own.auto_analyzes + sent.auto_analyzes,
        vacuumed: sent.vacuumed.max(own.vacuumed),
        vacuums: own.vacuums + sent.vacuums,
    };
}

fn read_statement(stats: &StatementCounters, max: u64, reading: Reading) -> Option<proto::StatementCounters> {
    let planning = read_timings([&stats.planning].into_iter(), reading);
    let running = read_timings(stats.running.all().map(|(timing, _)| timing), reading);
    (planning.count + running.count > 0).then(|| proto::StatementCounters {
        role: stats.key.role.0,
        database: stats.key.database.0,
        id: stats.key.id,
        is_top_level: stats.key.is_top_level,
        text: stats.text.clone(),
        plan: stats.plan.lock().clone(),
        planning: Some(planning),
        running: Some(running),
        rows: stats.running.all().map(|(_, rows)| reading.of(rows)).sum(),
        max_statements: max,
    })
}

fn add_statement(stats: &StatementCounters, sent: proto::StatementCounters) {
    let (timing, rows) = stats.running.own();
    for (own, sent) in [(&stats.planning, sent.planning), (timing, sent.running)] {
        let Some(sent) = sent.filter(|sent| sent.count > 0) else { continue };
        own.min.fetch_max(!sent.min, Relaxed);
        own.max.fetch_max(sent.max, Relaxed);
        own.add_squares(sent.squares);
        own.total.fetch_add(sent.total, Relaxed);
        own.count.fetch_add(sent.count, Relaxed);
    }
    rows.fetch_add(sent.rows, Relaxed);
    if sent.plan.is_some() {
        *stats.plan.lock() = sent.plan;
    }
}

fn read_timings<'t>(timings: impl Iterator<Item = &'t Timing>, reading: Reading) -> proto::Timing {
    let mut sum = proto::Timing { min: u64::MAX, ..proto::Timing::default() };
    for timing in timings.filter(|timing| timing.count.load(Relaxed) > 0) {
        sum.count += reading.of(&timing.count);
        sum.total += reading.of(&timing.total);
        sum.squares += f64::from_bits(reading.of(&timing.squares));
        sum.min = sum.min.min(!reading.of(&timing.min));
        sum.max = sum.max.max(reading.of(&timing.max));
    }
    sum
}
