//! Columns whose equal values are all in one task, because they hold the first key column by which a scan was divided.

use crate::distribute::shares::Cuts;
use crate::lookup::preserved_side;
use crate::scan::{KEY_TYPES, ScanExec};
use crate::wrap::Plan;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::ProjectionExec;
use std::sync::Arc;
use storage::key::KeyKind;

type Expr = Arc<dyn PhysicalExpr>;

#[derive(Clone)]
pub(super) struct Alignment {
    pub(super) cuts: Arc<Cuts>,
    /// Positions in the operator's output; never none.
    columns: Vec<usize>,
}

impl Alignment {
    fn new(cuts: Arc<Cuts>, columns: impl Iterator<Item = usize>) -> Option<Alignment> {
        let columns: Vec<usize> = columns.collect();
        (!columns.is_empty()).then_some(Alignment { cuts, columns })
    }

    pub(super) fn of_scan(scan: &ScanExec, cuts: Arc<Cuts>) -> Option<Alignment> {
        let plan = scan.plan();
        let (key, _) = plan.read.codec.leading_key()?;
        // Such a key may be derived from the value.
        cuts.first_column.filter(|kind| *kind != KeyKind::Bytes)?;
        let is_key = |at: usize| plan.positions[at] == key && KEY_TYPES.contains(&plan.columns[at].ty.oid);
        Alignment::new(cuts, (0..plan.output.len()).filter(|at| is_key(plan.output[*at])))
    }

    pub(super) fn has(&self, expr: &Expr) -> bool {
        position(expr).is_some_and(|at| self.columns.contains(&at))
    }

    /// Of an operator whose first columns are `exprs`.
    pub(super) fn among<'e>(&self, exprs: impl Iterator<Item = &'e Expr>) -> Option<Alignment> {
        Alignment::new(
            self.cuts.clone(),
            exprs.enumerate().filter(|(_, expr)| self.has(expr)).map(|(at, _)| at),
        )
    }

    /// Of an operator with one input that keeps the rows in their task.
    pub(super) fn through(self, node: &Plan) -> Option<Alignment> {
        if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
            return self.among(projection.expr().iter().map(|item| &item.expr));
        }
        let Some(kept) = node.downcast_ref::<FilterExec>().and_then(|filter| filter.projection().as_ref())
        else {
            return Some(self);
        };
        Alignment::new(self.cuts.clone(), (0..kept.len()).filter(|at| self.columns.contains(&kept[*at])))
    }

    /// Of a join whose rows stay in the task of their probe rows. `build` is given if it follows the same `cuts`.
    pub(super) fn of_join(
        join: &HashJoinExec,
        cuts: Arc<Cuts>,
        build: Option<&Alignment>,
        probe: &Alignment,
    ) -> Option<Alignment> {
        let mut of_build = build.map_or(vec![], |build| build.columns.clone());
        if *join.join_type() == JoinType::Inner {
            of_build.extend(
                join.on().iter().filter(|(_, key)| probe.has(key)).filter_map(|(key, _)| position(key)),
            );
        }
        let is_aligned = |at: &usize| {
            preserved_side(join, *at).is_some_and(|(side, at)| match std::ptr::eq(side, join.left()) {
                true => of_build.contains(&at),
                false => probe.columns.contains(&at),
            })
        };
        Alignment::new(cuts, (0..join.schema().fields().len()).filter(is_aligned))
    }
}

fn position(expr: &Expr) -> Option<usize> {
    expr.downcast_ref::<Column>().map(Column::index)
}
