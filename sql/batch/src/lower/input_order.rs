//! Queries whose result shows the order of their input: `SELECT json_agg(t) FROM (SELECT … ORDER BY …) t`.
//!
//! SQL guarantees nothing here, but PostgreSQL keeps the order and API generators build on it. DataFusion drops a sort that no
//! operator requires, and deals sorted rows out to its threads. So a sort whose order is required gets `Work::KeepOrder`, later
//! sorts are stable, and rows are numbered before a join and sorted by their numbers after it.

use super::{Lowerer, Rel, Scope, column};
use crate::leaf::PlanColumn;
use crate::unary::Work;
use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlan, LogicalPlanBuilder, SortExpr};
use sql_catalog::ir::{Aggregate, Distinct, ExprKind, FromItem, Query, rewrite};
use sql_runtime::resources::error::from_df;
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};

/// Rows under a LIMIT that come in one batch, which no threads can share.
pub(super) const ONE_BATCH: usize = 1000;

/// Whether the order of a query's FROM items counts. `is_seen`: that of its own rows does.
pub(super) fn counts(query: &Query, is_seen: bool) -> bool {
    let is_cut = query.limit.is_some() || query.offset.is_some();
    // A sort leaves rows with equal keys as they come.
    let is_passed_on = query.order_by.is_empty() || matches!(query.from[..], [FromItem::Range(_)]);
    let mut counts = (is_seen || is_cut) && is_passed_on;
    counts |= matches!(query.distinct, Distinct::On(_)) || !query.windows.is_empty();
    counts &= !query.is_grouped();
    query.for_each_expr(&mut |expr| {
        counts |= rewrite::any(
            expr,
            &|part| matches!(&part.kind, ExprKind::Aggregate(call) if call.order_by.is_empty() && !call.distinct && lists(call.function)),
        );
    });
    counts
}

/// Whether an aggregate lists its values (`array_agg`, `xmlagg`, …), or may: it is a user-defined one.
pub(super) fn lists(aggregate: Oid) -> bool {
    Registry::get().proc(aggregate).is_none_or(|row| row.name.ends_with("agg") || row.name.contains("_agg_"))
}

/// Whether a call needs its rows in one order and on one thread. An ORDER BY in the call leaves ties as they come, and a
/// user-defined aggregate runs in the session.
pub(super) fn shows_order(call: &Aggregate) -> bool {
    !call.distinct && lists(call.function) || Registry::get().proc(call.function).is_none()
}

impl Lowerer {
    /// The branches of a UNION are partitions even on one thread, whose rows would come in any order.
    pub(super) fn in_one_partition(&self, rel: Rel) -> Result<Rel> {
        if !rel.plan.exists(|step| Ok(matches!(step, LogicalPlan::Union(_)))).map_err(from_df)? {
            return Ok(rel);
        }
        let rows = self.unary(rel.plan.into(), Work::KeepOrder, vec![], vec![])?;
        Ok(Rel { plan: rows.build().map_err(from_df)?, scope: rel.scope })
    }

    /// Whether DataFusion could lose the order of a sorted subquery, though an outer query shows it or OFFSET cuts it.
    pub(super) fn is_order_at_risk(&self, query: &Query) -> Result<bool> {
        Ok(!self.is_root()
            && match self.max_rows(query)? {
                // A LIMIT requires its sort.
                Some(max) => self.order_is_seen && max > ONE_BATCH,
                None => self.order_is_seen || query.offset.is_some() || query.limit.is_some(),
            })
    }

    /// Sorts rows. If `input` has a required order, rows with equal keys keep it.
    pub(super) fn sort(
        &self,
        rows: LogicalPlanBuilder,
        keys: Vec<SortExpr>,
        input: &Scope,
    ) -> Result<LogicalPlanBuilder> {
        if input.is_ordered { self.stable_sort(rows, keys) } else { rows.sort(keys).map_err(from_df) }
    }

    fn stable_sort(&self, rows: LogicalPlanBuilder, mut keys: Vec<SortExpr>) -> Result<LogicalPlanBuilder> {
        let columns = rows.schema().columns().into_iter().map(DfExpr::Column);
        let (rows, ordinal) = self.numbered(rows.build().map_err(from_df)?)?;
        keys.push(ordinal);
        self.required_sort(rows.into(), keys)?.project(columns).map_err(from_df)
    }

    /// A sort that DataFusion neither removes nor undoes.
    pub(super) fn required_sort(
        &self,
        rows: LogicalPlanBuilder,
        keys: Vec<SortExpr>,
    ) -> Result<LogicalPlanBuilder> {
        // The operator keeps the keys from being pruned, and does not look at their values.
        let reads = keys
            .iter()
            .flat_map(|key| key.expr.column_refs())
            .map(|key| (key.clone(), Oid::UNKNOWN))
            .collect();
        self.unary(rows.sort(keys).map_err(from_df)?, Work::KeepOrder, reads, vec![])
    }

    /// The rows with their numbers, and the key that sorts by these.
    pub(super) fn numbered(&self, rows: LogicalPlan) -> Result<(LogicalPlan, SortExpr)> {
        let ordinal = PlanColumn { name: self.name("n"), ty: TypeRef::of(Oid::INT8) };
        self.env.notes.note_label(&ordinal.name, "", "row_number() OVER ()");
        let key = SortExpr::new(column(&ordinal.name), true, false);
        let rows = self.unary(rows.into(), Work::Number, vec![], vec![ordinal])?;
        Ok((rows.build().map_err(from_df)?, key))
    }

    /// Brings rows back into the order in which they were `numbered`, if they have been joined since.
    pub(super) fn restore_order(&self, rows: LogicalPlan, ordinal: SortExpr) -> Result<LogicalPlan> {
        let mut node = &rows;
        while let [input] = node.inputs()[..] {
            if !ordinal.expr.column_refs().iter().all(|key| input.schema().has_column(key)) {
                return Ok(rows);
            }
            node = input;
        }
        self.stable_sort(rows.into(), vec![ordinal])?.build().map_err(from_df)
    }
}
