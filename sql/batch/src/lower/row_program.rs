//! Expressions as the steps of a `RowProgram`. An expression is one step, unless a part of it has to wait: a subquery, a
//! sequence, a lock. Then its operands become steps of their own, in their order and under their predicates.

use super::expr::columns_of;
use super::{Lowerer, Rel, Scope};
use crate::leaf::PlanColumn;
use crate::row_program::{RowProgram, Step, is_true};
use crate::unary::Work;
use datafusion::common::Column;
use rustc_hash::FxHashMap;
use sql_bind::bind::evaluate_json_operands;
use sql_catalog::catalog::NEXTVAL;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, Rewrite, Subquery, SubqueryId, rewrite};
use sql_plan::expr::compile;
use sql_plan::plan::{has_subquery, is_deferring, waits};
use sql_runtime::resources::error::from_df;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

/// Ranges from here on represent slots.
const FIRST_SLOT: u32 = 1 << 31;

impl Lowerer {
    /// For each row in turn: drops it unless all `predicates` hold, then evaluates `values`. Columns take their places.
    pub(super) fn row_program(&self, rel: Rel, predicates: Vec<Expr>, values: Vec<&mut Expr>) -> Result<Rel> {
        let Rel { plan, mut scope } = rel;
        let program =
            RowProgram { is_lazy: !self.statement.allows(Rewrite::Prefetch), ..RowProgram::default() };
        let mut builder =
            ProgramBuilder { lowerer: self, scope: &scope, program, reads: vec![], subqueries: vec![] };
        for mut predicate in predicates {
            let slot = builder.evaluate(&mut predicate)?;
            builder.program.steps.push(Step::Require(slot));
        }
        let outputs =
            values.iter().map(|value| builder.evaluate(&mut Expr::clone(value))).collect::<Result<_>>()?;
        let ProgramBuilder { program, reads, .. } = builder;
        let mut added = vec![];
        for value in values {
            let column = PlanColumn { name: self.name("v"), ty: value.ty };
            self.env.notes.note_value(&column.name, &value.kind);
            *value = self.made(&column.name, column.ty, &mut scope);
            added.push(column);
        }
        let rows =
            self.unary(plan.into(), Work::RowProgram(RowProgram { outputs, ..program }), reads, added)?;
        Ok(Rel { plan: rows.build().map_err(from_df)?, scope })
    }
}

struct ProgramBuilder<'b> {
    lowerer: &'b Lowerer,
    scope: &'b Scope,
    program: RowProgram,
    reads: Vec<(Column, Oid)>,
    /// Of `program.subplans`.
    subqueries: Vec<SubqueryId>,
}

impl ProgramBuilder<'_> {
    /// Adds the steps that evaluate an expression, and puts the slot of its value in its place.
    fn evaluate(&mut self, e: &mut Expr) -> Result<usize> {
        let slot = match &e.kind {
            ExprKind::Column(column) => self.slot_of(*column)?,
            ExprKind::Subquery(subquery) => self.subquery(subquery, e.ty)?,
            _ => self.compute(e)?,
        };
        e.kind = ExprKind::Column(ColumnRef {
            levels_up: 0,
            range: FromIndex(FIRST_SLOT + slot as u32),
            column: 1,
        });
        Ok(slot)
    }

    fn compute(&mut self, e: &mut Expr) -> Result<usize> {
        if may_wait(e) {
            for jump in self.operands(e)? {
                self.land(jump);
            }
        }
        let slots = columns_of(e).into_iter().map(|column| Ok((column, self.slot_of(column)?)));
        let slots = slots.collect::<Result<FxHashMap<_, _>>>()?;
        let (expr, into) = (compile(e, &|column| slots.get(&column).copied())?, self.new_slot());
        self.program.steps.push(Step::Compute { expr, into });
        if is_deferring(e) {
            self.program.steps.push(Step::Settle);
        }
        Ok(into)
    }

    /// Evaluates the operands that the node will look at; the slots of the others stay null. Returns the jumps over those.
    fn operands(&mut self, e: &mut Expr) -> Result<Vec<usize>> {
        match &mut e.kind {
            ExprKind::And(items) => self.until(items, |value| matches!(value, Datum::Bool(false))),
            ExprKind::Or(items) => self.until(items, is_true),
            ExprKind::Coalesce(items) => self.until(items, |value| !value.is_null()),
            ExprKind::Case { operand, arms, otherwise } => {
                if let Some(mut operand) = operand.take() {
                    self.evaluate(&mut operand)?;
                    let mut parts = arms
                        .iter_mut()
                        .flat_map(|(condition, value)| [condition, value])
                        .chain(otherwise.as_deref_mut());
                    parts.try_for_each(|part| rewrite::set_case_operand(part, &operand))?;
                }
                self.case(arms, otherwise.as_deref_mut())
            }
            ExprKind::Call { function: NEXTVAL, args, .. } => {
                for sequence in args {
                    let slot = self.evaluate(sequence)?;
                    self.program.steps.push(Step::FetchSequence(slot));
                }
                Ok(vec![])
            }
            ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. } => {
                evaluate_json_operands(e, &mut |operand| self.evaluate(operand).map(drop)).map(|()| vec![])
            }
            _ => rewrite::children(e, &mut |child| self.evaluate(child).map(drop)).map(|()| vec![]),
        }
    }

    fn until(&mut self, items: &mut [Expr], decides: fn(&Datum) -> bool) -> Result<Vec<usize>> {
        items.iter_mut().map(|item| self.evaluate(item).map(|slot| self.jump(slot, decides))).collect()
    }

    fn case(&mut self, arms: &mut [(Expr, Expr)], otherwise: Option<&mut Expr>) -> Result<Vec<usize>> {
        let mut exits = vec![];
        for (condition, value) in arms {
            let slot = self.evaluate(condition)?;
            let next_arm = self.jump(slot, |value| !is_true(value));
            self.evaluate(value)?;
            exits.push(self.jump(slot, is_true));
            self.land(next_arm);
        }
        otherwise.map(|value| self.evaluate(value)).transpose()?;
        Ok(exits)
    }

    /// Adds a jump, whose target `land` sets.
    fn jump(&mut self, slot: usize, test: fn(&Datum) -> bool) -> usize {
        self.program.steps.push(Step::Jump { slot, test, to: usize::MAX });
        self.program.steps.len() - 1
    }

    fn land(&mut self, jump: usize) {
        let next = self.program.steps.len();
        if let Step::Jump { to, .. } = &mut self.program.steps[jump] {
            *to = next;
        }
    }

    fn subquery(&mut self, subquery: &Subquery, ty: TypeRef) -> Result<usize> {
        let (sub, outer, mut left) = self.lowerer.subplan(subquery.clone(), ty, self.scope)?;
        let left = left.iter_mut().map(|e| self.evaluate(e)).collect::<Result<_>>()?;
        let outer = outer.iter().map(|outer| self.input(&outer.column, outer.ty)).collect();
        let plan = self.subqueries.iter().position(|id| *id == subquery.id).unwrap_or(self.subqueries.len());
        if plan == self.subqueries.len() {
            self.subqueries.push(subquery.id);
            self.program.subplans.push(sub);
        }
        let into = self.new_slot();
        self.program.steps.push(Step::Subquery { plan, outer, left, into });
        Ok(into)
    }

    fn slot_of(&mut self, column: ColumnRef) -> Result<usize> {
        if let Some(slot) = column.range.0.checked_sub(FIRST_SLOT) {
            return Ok(slot as usize);
        }
        let found = self.scope.get(column)?;
        Ok(self.input(&found.column, found.ty.oid))
    }

    fn input(&mut self, column: &Column, ty: Oid) -> usize {
        if let Some(at) = self.reads.iter().position(|(known, _)| known == column) {
            return self.program.inputs[at];
        }
        let slot = self.new_slot();
        self.reads.push((column.clone(), ty));
        self.program.inputs.push(slot);
        slot
    }

    fn new_slot(&mut self) -> usize {
        self.program.slots += 1;
        self.program.slots - 1
    }
}

/// Whether an expression needs more than a compiled expression can do.
pub(super) fn may_wait(e: &Expr) -> bool {
    has_subquery(e) || waits(e)
}
