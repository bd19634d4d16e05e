//! The scan of a partition tree as an Append over its child tables.

use super::{Printer, of_copy};
use crate::scan::{ChildTable, LOOKUP_KEYS, PartitionTree, ScanExec};
use datafusion::physical_plan::ExecutionPlan;
use sql_plan::plan::explain::append::{append, child_table_alias};
use sql_plan::plan::explain::{Actual, Detail, Node, per_loop};
use sql_plan::plan::{Shown, scan};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Printer<'_> {
    pub(super) fn partition_tree(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        exec: &ScanExec,
        partition_tree: &PartitionTree,
    ) -> Node {
        let whole = self.measured(plan, Node::default());
        let (alias, all) = (&exec.plan().shown.alias, partition_tree.child_tables.len());
        let child_tables = partition_tree.child_tables.iter().enumerate().map(|(at, child_table)| {
            let mut node = self.child_table(child_table, &child_table_alias(alias, at, all), whole.actual);
            (node.parallel, node.estimate.width) = (exec.is_parallel(), whole.estimate.width);
            if exec.reads_copy(Some(child_table)) { of_copy(node) } else { node }
        });
        let mut node = append(child_tables.collect(), 0);
        if all != 1 {
            (node.actual, node.parallel) = (whole.actual, exec.is_parallel());
        }
        let keys = plan.metrics().and_then(|metrics| metrics.sum_by_name(LOOKUP_KEYS));
        if let Some(keys) = keys.map(|keys| keys.as_usize()).filter(|keys| *keys > 0 && !self.hides_rows) {
            node.details.push((LOOKUP_KEYS.into(), Detail::Count(keys as u64)));
        }
        node
    }

    /// Child tables have rows of their own, and the time of the `whole`.
    fn child_table(&self, child_table: &ChildTable, alias: &str, whole: Option<Actual>) -> Node {
        let ChildTable { read, bounds, rest, size, counts, .. } = child_table;
        let shown = Shown { read, alias, bounds, rest, size, qualified: self.options.verbose };
        let mut node = scan(&shown, &self.env.catalog, &self.env.info);
        let [loops, passed, removed] =
            [&counts.runs, &counts.passed, &counts.removed].map(|count| count.load(Ordering::Relaxed));
        node.actual = whole.map(|whole| Actual { rows: per_loop(passed, loops), loops, ..whole });
        if removed > 0 {
            node.details.push(("Rows Removed by Filter".into(), Detail::Count(per_loop(removed, loops))));
        }
        node
    }
}
