//! A scan as one of several tasks: it reads some spans of its tables in place of their access paths.

use super::run::REMOVED;
use super::{COUNTS, ChildTable, ScanExec, ScanPlan};
use crate::env::QueryEnv;
use cluster::proto::tasks::measurements::OfOperator;
use datafusion::physical_plan::metrics::MetricBuilder;
use sql_plan::plan::{Access, TableRead};
use sql_plan::table::TableCodec;
use sql_runtime::access::read::row_span;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use storage::engine::Span;

/// A span of the rows of one table.
#[derive(Clone, Debug)]
pub(crate) struct Piece {
    /// Its position in the partition tree, if there is one.
    pub(crate) child_table: usize,
    pub(crate) span: Span,
    pub(crate) rows: f64,
}

impl ScanPlan {
    fn child_tables(&self) -> impl Iterator<Item = &ChildTable> {
        self.partition_tree.iter().flat_map(|tree| &tree.child_tables)
    }

    /// All that is read, a piece for each table. `None`: the scan uses an index or a system column, or its tables vary.
    pub(crate) fn whole_pieces(&self, env: &QueryEnv) -> Option<Vec<(Piece, Arc<TableCodec>)>> {
        let tables = match &self.partition_tree {
            Some(tree) if !tree.is_fixed() || tree.child_tables.is_empty() => return None,
            Some(_) => self.child_tables().map(|child| (&child.read, child.size.all)).collect(),
            None => vec![(&self.read, self.size.all)],
        };
        if self.positions.iter().any(|at| self.read.codec.column_id(*at).is_none())
            || tables.iter().any(|(read, _)| !matches!(read.access, Access::Rows(_)) || read.filter.is_some())
        {
            return None;
        }
        let (params, mut pieces) = (env.params(), vec![]);
        for (child_table, (read, rows)) in tables.into_iter().enumerate() {
            // A bound that fails does so when the scan runs, if it does.
            let span = row_span(read, &env.eval(&params)).ok()?;
            pieces.extend(span.map(|span| (Piece { child_table, span, rows }, read.codec.clone())));
        }
        Some(pieces)
    }
}

impl ScanExec {
    /// Tells it apart from the other scans of its plan.
    pub(crate) fn id(&self) -> usize {
        Arc::as_ptr(&self.plan).addr()
    }

    /// What only scans count.
    pub(crate) fn counts(&self) -> OfOperator {
        let metrics = self.metrics.clone_inner();
        let count = |name| metrics.sum_by_name(name).map_or(0, |count| count.as_usize() as u64);
        let of_children = self
            .plan
            .child_tables()
            .map(|it| (it.counts.passed.load(Relaxed), it.counts.removed.load(Relaxed)));
        let (passed, removed) = of_children.unzip();
        OfOperator { counts: COUNTS.map(count).into(), passed, removed, ..OfOperator::default() }
    }

    /// Counts one scan of each table, and the rows that all tasks have looked at.
    pub(crate) fn count_reads(&self, tasks: &[&OfOperator]) {
        let count = |read: &TableRead, rows: &dyn Fn(&OfOperator) -> Option<u64>| {
            let counted = read.codec.count_scan(&self.env.info, read.access.through());
            read.codec.count_rows(counted, tasks.iter().filter_map(|task| rows(task)).sum::<u64>() as usize);
        };
        if self.plan.partition_tree.is_none() {
            let removed = COUNTS.iter().take_while(|name| **name != REMOVED).count();
            count(&self.plan.read, &|task| Some(task.rows + task.counts.get(removed)?));
        }
        for (at, child) in self.plan.child_tables().enumerate() {
            count(&child.read, &|task| Some(task.passed.get(at)? + task.removed.get(at)?));
        }
    }

    /// Those of a task.
    pub(crate) fn add_counts(&self, task: &OfOperator) {
        for (name, count) in COUNTS.into_iter().zip(&task.counts) {
            MetricBuilder::new(&self.metrics).global_counter(name).add(*count as usize);
        }
        for (child, (passed, removed)) in self.plan.child_tables().zip(task.passed.iter().zip(&task.removed))
        {
            child.counts.runs.store(1, Relaxed);
            child.counts.passed.fetch_add(*passed, Relaxed);
            child.counts.removed.fetch_add(*removed, Relaxed);
        }
    }
}
