//! Compiles expressions into the steps of a `RowProgram`. `sql_plan::expr::steps` cuts them where a part has to wait for a subquery,
//! a sequence or a lock.

use super::expr::columns_of;
use super::{Lowerer, Rel, Scope};
use crate::leaf::PlanColumn;
use crate::row_program::{RowProgram, StepWork};
use crate::subplan::SubPlan;
use crate::unary::Work;
use datafusion::common::Column;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::NEXTVAL;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, Rewrite, Subquery, SubqueryId};
use sql_plan::expr::{StepBuilder, compile};
use sql_plan::plan::{has_subquery, is_deferring, waits};
use sql_runtime::resources::error::from_df;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// Ranges from here on represent the values of steps.
const FIRST_STEP: u32 = 1 << 31;

impl Lowerer {
    /// For each row in turn: drops it unless all `predicates` hold, then evaluates `values`. Columns take their places.
    pub(super) fn row_program(&self, rel: Rel, predicates: Vec<Expr>, values: Vec<&mut Expr>) -> Result<Rel> {
        let Rel { plan, mut scope } = rel;
        let column_of_step = |step: usize| {
            Ok(ColumnRef { levels_up: 0, range: FromIndex(FIRST_STEP + step as u32), column: 1 })
        };
        let (mut builder, mut filter) = (StepBuilder::new(&may_wait, &column_of_step), None);
        for mut predicate in predicates {
            filter = Some(builder.add_filter(&mut predicate)?);
        }
        let outputs =
            values.iter().map(|value| builder.add(&mut Expr::clone(value))).collect::<Result<_>>()?;
        let first_input = builder.step_count();
        let mut compiler =
            StepCompiler { lowerer: self, scope: &scope, first_input, reads: vec![], subplans: vec![] };
        let steps = builder.finish(|e| compiler.work(e))?;
        let (reads, subplans) = (compiler.reads, compiler.subplans.into_iter().map(|(_, sub)| sub).collect());
        let is_lazy = !self.statement.allows(Rewrite::Prefetch);
        let program = RowProgram { steps, filter, outputs, subplans, is_lazy };
        let mut added = vec![];
        for value in values {
            let column = PlanColumn { name: self.name("v"), ty: value.ty };
            self.env.notes.note_value(&column.name, &value.kind);
            *value = self.made(&column.name, column.ty, &mut scope);
            added.push(column);
        }
        let rows = self.unary(plan.into(), Work::RowProgram(program), reads, added)?;
        Ok(Rel { plan: rows.build().map_err(from_df)?, scope })
    }
}

struct StepCompiler<'b> {
    lowerer: &'b Lowerer,
    scope: &'b Scope,
    /// The slot of the first of `reads`.
    first_input: usize,
    /// The columns of the input that the steps read.
    reads: Vec<(Column, Oid)>,
    subplans: Vec<(SubqueryId, Arc<SubPlan>)>,
}

impl StepCompiler<'_> {
    /// Compiles a node whose operands do not wait.
    fn work(&mut self, e: Expr) -> Result<StepWork> {
        if let ExprKind::Subquery(subquery) = e.kind {
            return self.subquery(*subquery, e.ty);
        }
        let slots = columns_of(&e).into_iter().map(|column| Ok((column, self.slot_of(column)?)));
        let slots = slots.collect::<Result<FxHashMap<_, _>>>()?;
        let compiled = compile(&e, &|column| slots.get(&column).copied())?;
        Ok(match &e.kind {
            ExprKind::Call { function: NEXTVAL, args, .. } if let [sequence] = &args[..] => {
                StepWork::NextValue { sequence: self.operand_slot(sequence)?, call: compiled }
            }
            _ if is_deferring(&e) => StepWork::Deferring(compiled),
            _ => StepWork::Value(compiled),
        })
    }

    fn subquery(&mut self, subquery: Subquery, ty: TypeRef) -> Result<StepWork> {
        let id = subquery.id;
        let (sub, outer, left) = self.lowerer.subplan(subquery, ty, self.scope)?;
        let left = left.iter().map(|e| self.operand_slot(e)).collect::<Result<_>>()?;
        let outer = outer.iter().map(|outer| self.input(&outer.column, outer.ty)).collect();
        let plan = self.subplans.iter().position(|(known, _)| *known == id).unwrap_or(self.subplans.len());
        if plan == self.subplans.len() {
            self.subplans.push((id, sub));
        }
        Ok(StepWork::Subquery { plan, outer, left })
    }

    fn operand_slot(&mut self, operand: &Expr) -> Result<usize> {
        match operand.kind {
            ExprKind::Column(column) => self.slot_of(column),
            _ => Err(SqlError::internal("an operand without its step")),
        }
    }

    fn slot_of(&mut self, column: ColumnRef) -> Result<usize> {
        if let Some(step) = column.range.0.checked_sub(FIRST_STEP) {
            return Ok(step as usize);
        }
        let found = self.scope.get(column)?;
        Ok(self.input(&found.column, found.ty.oid))
    }

    fn input(&mut self, column: &Column, ty: Oid) -> usize {
        let at = self.reads.iter().position(|(known, _)| known == column).unwrap_or(self.reads.len());
        if at == self.reads.len() {
            self.reads.push((column.clone(), ty));
        }
        self.first_input + at
    }
}

/// Whether an expression needs more than a compiled expression can do.
pub(super) fn may_wait(e: &Expr) -> bool {
    has_subquery(e) || waits(e)
}
