//! Queries whose answer shows the order of their input: `SELECT json_agg(t) FROM (SELECT … ORDER BY …) t`.
//!
//! SQL promises nothing here, but PostgreSQL keeps the order and API generators build on it. DataFusion drops a sort that no
//! operator requires, and deals sorted rows out to its threads.

use super::Lowerer;
use crate::exec::batch::leaf::PlanColumn;
use crate::exec::batch::unary::Work;
use crate::ir::{ExprKind, Query, rewrite};
use crate::registry::Registry;
use crate::{Oid, Result};
use datafusion::common::Column;
use datafusion::logical_expr::LogicalPlanBuilder;

/// Rows under a LIMIT that come in one batch, which no threads can share.
const ONE_BATCH: usize = 1000;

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
    /// Rows that are sorted by `keys` stay so, if a query around this one shows their order.
    pub(super) fn keep_order(
        &self,
        rows: LogicalPlanBuilder,
        query: &Query,
        keys: &[&PlanColumn],
    ) -> Result<LogicalPlanBuilder> {
        if !self.order_is_seen || keys.is_empty() {
            return Ok(rows);
        }
        let most = self.most_rows(query)?;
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
