//! Calls with effects in a select list run for the rows that come out, in their order, and also when nobody reads their
//! values.

use super::{Lowered, Lowerer, PlanColumn, Rel, Scope, column};
use crate::expr::compile;
use crate::ir::{ColumnRef, Distinct, Expr, ExprKind, Query, rewrite};
use crate::registry::{Registry, Volatility};
use crate::relational::error::from_df;
use crate::relational::scalar::row_function;
use crate::relational::unary::Work;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result};
use datafusion::logical_expr::LogicalPlanBuilder;

/// A select list around its sort and limit.
pub(super) struct Outputs {
    /// The names of what is computed before them.
    pub(super) before: Vec<PlanColumn>,
    /// The visible values, over `before`.
    after: Vec<Expr>,
    scope: Scope,
    /// Which of the visible values have effects.
    with_effects: Vec<usize>,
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

    /// Takes the values with effects that are no sort keys out of `exprs`, and appends what they read.
    pub(super) fn outputs(
        &self,
        query: &Query,
        exprs: &mut Vec<Expr>,
        visible: &[usize],
        keys: &[usize],
    ) -> Result<Outputs> {
        let named = |e: &Expr| PlanColumn { name: self.name("o"), ty: e.ty };
        let may_wait = (!keys.is_empty() || query.limit.is_some())
            && matches!(query.distinct, Distinct::No)
            && !exprs.iter().any(|e| rewrite::any(e, &|e| matches!(e.kind, ExprKind::SetCall { .. })));
        let with_effects: Vec<usize> =
            (0..visible.len()).filter(|n| self.has_effects(&exprs[visible[*n]])).collect();
        let mut before: Vec<PlanColumn> = exprs.iter().map(named).collect();
        let (mut after, mut scope) = (vec![], Scope::default());
        for &at in visible {
            let ty = exprs[at].ty;
            if !may_wait || keys.contains(&at) || !self.has_effects(&exprs[at]) {
                after.push(self.made(&before[at].name, ty, &mut scope));
                continue;
            }
            let mut later = std::mem::replace(&mut exprs[at], Expr::constant(Datum::Null, ty));
            rewrite::expr(&mut later, 0, &mut |e, depth| {
                let ExprKind::Column(read) = &mut e.kind else { return Ok(()) };
                if read.levels_up == depth {
                    let value = Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, ..*read }), e.ty);
                    let carried = named(&value);
                    if let ExprKind::Column(made) = self.made(&carried.name, e.ty, &mut scope).kind {
                        *read = ColumnRef { levels_up: depth, ..made };
                    }
                    before.push(carried);
                    exprs.push(value);
                }
                Ok(())
            })?;
            after.push(later);
        }
        Ok(Outputs { before, after, scope, with_effects })
    }

    /// The visible values over the rows that come out.
    pub(super) fn finish_outputs(&mut self, rows: LogicalPlanBuilder, outputs: Outputs) -> Result<Lowered> {
        let Outputs { mut after, scope, with_effects, .. } = outputs;
        let named = |e: &Expr| match e.kind {
            ExprKind::Column(read) => Ok(PlanColumn { name: scope.get(read)?.column.name.clone(), ty: e.ty }),
            _ => Ok(PlanColumn { name: self.name("o"), ty: e.ty }),
        };
        let columns = after.iter().map(named).collect::<Result<Vec<_>>>()?;
        let mut rows = if after.iter().all(|e| matches!(e.kind, ExprKind::Column(_))) {
            rows.project(columns.iter().map(|c| column(&c.name))).map_err(from_df)?
        } else {
            // The operators of subqueries and sequences promise no order: one that asks for it keeps the sort in the plan.
            self.effort.stay_single();
            let rows = self.unary(rows, Work::Sequences([].into()), vec![], vec![])?;
            let rel = self.subqueries(Rel { plan: rows.build().map_err(from_df)?, scope }, &mut after)?;
            self.project(rel, &after, &columns)?
        };
        if self.depth.get() > 1 && !with_effects.is_empty() {
            // The optimizer drops what nothing reads, and cannot see through this condition.
            let always = Expr::constant(Datum::Bool(true), TypeRef::of(Oid::BOOL));
            let (read, types) =
                with_effects.iter().map(|n| (column(&columns[*n].name), columns[*n].ty.oid)).unzip();
            let reader = row_function(compile(&always, &|_| None)?, types, always.ty, true, &self.env);
            rows = rows.filter(reader.call(read)).map_err(from_df)?;
        }
        Ok(Lowered { plan: rows.build().map_err(from_df)?, columns })
    }
}
