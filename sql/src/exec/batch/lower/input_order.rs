//! Queries whose answer shows the order of their input: `SELECT json_agg(t) FROM (SELECT … ORDER BY …) t`.
//!
//! SQL promises nothing here, but PostgreSQL keeps the order and API generators build on it. DataFusion drops a sort that no
//! operator requires, and deals sorted rows out to its threads.

use super::{Lowerer, Rel};
use crate::exec::batch::leaf::PlanColumn;
use crate::exec::batch::unary::Work;
use crate::ir::{ExprKind, Query, rewrite};
use crate::registry::Registry;
use crate::resources::error::from_df;
use crate::{Oid, Result};
use datafusion::common::Column;
use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};

/// Rows under a LIMIT that come in one batch, which no threads can share.
pub(super) const ONE_BATCH: usize = 1000;

/// Whether the order of a query's FROM items counts. `is_seen`: that of its own rows does.
pub(super) fn counts(query: &Query, is_seen: bool) -> bool {
    let mut counts = is_seen && query.order_by.is_empty() && !query.aggregated;
    counts |= query.windows.iter().any(|window| window.order_by.is_empty() && window.partition_by.is_empty());
    query.for_each_expr(&mut |expr| {
        counts |= rewrite::any(expr, &|part| {
            matches!(&part.kind, ExprKind::Aggregate(call) if call.order_by.is_empty() && !call.distinct && lists(call.function))
        });
    });
    counts
}

/// Whether an aggregate lists its values (`array_agg`, `xmlagg`, …), or may: it is the user's.
fn lists(aggregate: Oid) -> bool {
    Registry::get().proc(aggregate).is_none_or(|row| row.name.ends_with("agg"))
}

impl Lowerer {
    /// The branches of a UNION are partitions even on one thread, and most of our aggregates cannot merge their states.
    pub(super) fn in_one_partition(&self, rel: Rel) -> Result<Rel> {
        if !rel.plan.exists(|step| Ok(matches!(step, LogicalPlan::Union(_)))).map_err(from_df)? {
            return Ok(rel);
        }
        let rows = self.unary(rel.plan.into(), Work::KeepOrder, vec![], vec![])?;
        Ok(Rel { plan: rows.build().map_err(from_df)?, scope: rel.scope })
    }

    /// Rows that are sorted by `keys` stay so, if a query around this one shows their order, or reads
    /// those that OFFSET leaves.
    pub(super) fn keep_order(
        &self,
        rows: LogicalPlanBuilder,
        query: &Query,
        keys: &[&PlanColumn],
    ) -> Result<LogicalPlanBuilder> {
        let most = self.most_rows(query)?;
        let is_cut =
            self.depth.get() > 1 && most.is_none() && (query.offset.is_some() || query.limit.is_some());
        if keys.is_empty() || !(self.order_is_seen || is_cut) {
            return Ok(rows);
        }
        if most.is_none_or(|most| most > ONE_BATCH) {
            self.effort.stay_single();
        }
        // A LIMIT requires its sort.
        if most.is_some() {
            return Ok(rows);
        }
        let reads = keys.iter().map(|key| (Column::from_name(&key.name), key.ty.oid)).collect();
        self.unary(rows, Work::KeepOrder, reads, vec![])
    }
}
