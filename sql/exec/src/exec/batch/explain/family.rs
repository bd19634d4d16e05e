//! The scan of a partition tree as an Append over its child tables.

use super::{Printer, of_copy};
use crate::exec::batch::scan::{Family, Member, ScanExec};
use crate::plan::explain::append::{append, member_alias};
use crate::plan::explain::{Actual, Detail, Node};
use crate::plan::{Shown, scan};
use datafusion::physical_plan::ExecutionPlan;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Printer<'_> {
    pub(super) fn family(&self, plan: &Arc<dyn ExecutionPlan>, exec: &ScanExec, family: &Family) -> Node {
        let whole = self.measured(plan, Node::default());
        let (alias, all) = (&exec.plan().shown.alias, family.members.len());
        let members = family.members.iter().enumerate().map(|(at, member)| {
            let mut node = self.member(member, &member_alias(alias, at, all), whole.actual);
            (node.parallel, node.estimate.width) = (exec.is_parallel(), whole.estimate.width);
            if exec.reads_copy(Some(member)) { of_copy(node) } else { node }
        });
        let mut node = append(members.collect(), 0);
        if all != 1 {
            (node.actual, node.parallel) = (whole.actual, exec.is_parallel());
        }
        node
    }

    /// Child tables have rows of their own, and the time of the `whole`.
    fn member(&self, member: &Member, alias: &str, whole: Option<Actual>) -> Node {
        let Member { read, bounds, rest, size, counts, .. } = member;
        let shown = Shown { read, alias, bounds, rest, size, qualified: self.options.verbose };
        let mut node = scan(&shown, &self.env.catalog, &self.env.info);
        let [loops, passed, removed] =
            [&counts.runs, &counts.passed, &counts.removed].map(|count| count.load(Ordering::Relaxed));
        node.actual = whole.map(|whole| Actual { rows: passed / loops.max(1), loops, ..whole });
        if removed > 0 {
            node.details.push(("Rows Removed by Filter".into(), Detail::Count(removed / loops.max(1))));
        }
        node
    }
}
