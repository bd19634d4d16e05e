//! Calls with effects in a select list run for the rows that come out, in their order. So do the divisions of
//! averages, where few of many groups come out.

use super::input_order::ONE_BATCH;
use super::{Lowered, Lowerer, PlanColumn, Rel, Scope, column};
use crate::Result;
use crate::exec::batch::unary::Work;
use crate::ir::{Distinct, Expr, ExprKind, Query, rewrite};
use crate::registry::{Registry, Volatility};
use crate::resources::error::from_df;
use crate::types::Datum;
use datafusion::logical_expr::LogicalPlanBuilder;

/// A select list around its sort and limit.
pub(super) struct Outputs {
    /// The names of what is computed before them.
    pub(super) before: Vec<PlanColumn>,
    /// The visible values, over `before`.
    after: Vec<Expr>,
    scope: Scope,
}

impl Lowerer {
    fn has_effects(&self, e: &Expr) -> bool {
        rewrite::any(e, &|e| match &e.kind {
            ExprKind::Call { function, .. } => match self.env.catalog.function(*function) {
                Some(own) => own.volatility == 'v',
                None => {
                    Registry::get().proc(*function).is_some_and(|row| row.volatility == Volatility::Volatile)
                }
            },
            _ => false,
        })
    }

    /// Whether two runs of a query may differ, or be told from one.
    pub(super) fn query_has_effects(&self, query: &Query) -> bool {
        let mut found = false;
        query.for_each_query(0, &mut |query, _| query.for_each_expr(&mut |e| found |= self.has_effects(e)));
        found
    }

    /// Takes the values with effects, and the `means`, that are no sort keys out of `exprs`, and appends what they read.
    pub(super) fn outputs(
        &self,
        query: &Query,
        exprs: &mut Vec<Expr>,
        visible: &[usize],
        keys: &[usize],
        means: &[bool],
    ) -> Result<Outputs> {
        let named = |e: &Expr| PlanColumn { name: self.name("o"), ty: e.ty };
        let may_wait = (!keys.is_empty() || query.limit.is_some())
            && matches!(query.distinct, Distinct::No)
            && !exprs.iter().any(|e| rewrite::any(e, &|e| matches!(e.kind, ExprKind::SetCall { .. })));
        let are_few = means.contains(&true)
            && !query.group_by.is_empty()
            && !keys.is_empty()
            && !self.effort.is_short()
            && self.most_rows(query)?.is_some_and(|most| most <= ONE_BATCH);
        let mut before: Vec<PlanColumn> = exprs.iter().map(named).collect();
        let (mut after, mut scope) = (vec![], Scope::default());
        for &at in visible {
            let ty = exprs[at].ty;
            if !may_wait
                || has_guarded_subquery(&exprs[at])
                || keys.contains(&at)
                || !(self.has_effects(&exprs[at]) || (are_few && means.get(at) == Some(&true)))
            {
                after.push(self.made(&before[at].name, ty, &mut scope));
                continue;
            }
            let mut later = std::mem::replace(&mut exprs[at], Expr::constant(Datum::Null, ty));
            // A subquery may become a join, which keeps no order: it stays below the sort.
            rewrite::replace(&mut later, &mut |e| {
                if !matches!(e.kind, ExprKind::Column(_) | ExprKind::Subquery(_)) {
                    return Ok(None);
                }
                let carried = named(e);
                let read = self.made(&carried.name, e.ty, &mut scope);
                before.push(carried);
                exprs.push(e.clone());
                Ok(Some(read))
            })?;
            after.push(later);
        }
        Ok(Outputs { before, after, scope })
    }

    /// The visible values over the rows that come out.
    pub(super) fn finish_outputs(&self, rows: LogicalPlanBuilder, outputs: Outputs) -> Result<Lowered> {
        let Outputs { after, scope, .. } = outputs;
        let named = |e: &Expr| match e.kind {
            ExprKind::Column(read) => Ok(PlanColumn { name: scope.get(read)?.column.name.clone(), ty: e.ty }),
            _ => Ok(PlanColumn { name: self.name("o"), ty: e.ty }),
        };
        let columns = after.iter().map(named).collect::<Result<Vec<_>>>()?;
        let rows = if after.iter().all(|e| matches!(e.kind, ExprKind::Column(_))) {
            rows.project(columns.iter().map(|c| column(&c.name))).map_err(from_df)?
        } else {
            let rows = if after.iter().any(|e| self.has_effects(e)) {
                // Above the operator of sequences, several partitions would mix the rows.
                self.effort.stay_single();
                rows
            } else {
                // DataFusion would move the divisions below the sort again.
                self.unary(rows, Work::Barrier, vec![], vec![])?
            };
            let rel = Rel { plan: rows.build().map_err(from_df)?, scope };
            self.project(rel, &after, &columns)?
        };
        Ok(Lowered { plan: rows.build().map_err(from_df)?, columns })
    }
}

/// Taken out of its value, such a subquery would run without the condition that it stands under.
fn has_guarded_subquery(value: &Expr) -> bool {
    rewrite::any(value, &|e| {
        matches!(e.kind, ExprKind::Case { .. } | ExprKind::Coalesce(_) | ExprKind::And(_) | ExprKind::Or(_))
            && rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_)))
    })
}
