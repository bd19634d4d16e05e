//! Cuts expressions into steps, in the order of their evaluation. A compiled expression cannot wait for a subquery, a sequence, a
//! lock or the statements of a function, but an executor can wait between two steps.
//!
//! An expression that never waits is one step. In any other, each operand becomes a step first, and the node reads their values as
//! columns. CASE, COALESCE, AND and OR jump over the operands that they do not reach, whose values stay null.
//!
//! Modifications (`plan::modify::steps`) and the row programs of the batch executor compile these steps and run them.

use sql_bind::bind::evaluate_json_operands;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, rewrite};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::special::bool_of;

/// A step computes one value.
#[derive(Debug)]
pub struct Step<Work> {
    pub work: Work,
    jump: Option<Jump>,
}

/// Evaluation continues at step `to` if the value passes the test.
#[derive(Debug)]
struct Jump {
    test: fn(&Datum) -> bool,
    to: usize,
}

impl<Work> Step<Work> {
    /// Returns the step to run after this one, which is step `at` and has computed `value`.
    pub fn next(&self, at: usize, value: &Datum) -> usize {
        self.jump.as_ref().filter(|jump| (jump.test)(value)).map_or(at + 1, |jump| jump.to)
    }
}

/// Collects the steps of the expressions over one row.
pub struct StepBuilder<'a> {
    may_wait: &'a dyn Fn(&Expr) -> bool,
    column_of_step: &'a dyn Fn(usize) -> Result<ColumnRef>,
    steps: Vec<Step<Expr>>,
}

impl<'a> StepBuilder<'a> {
    /// `may_wait` says which expressions to cut. `column_of_step` gives the column by which later steps read a step's value.
    pub fn new(
        may_wait: &'a dyn Fn(&Expr) -> bool,
        column_of_step: &'a dyn Fn(usize) -> Result<ColumnRef>,
    ) -> StepBuilder<'a> {
        StepBuilder { may_wait, column_of_step, steps: vec![] }
    }

    /// Adds the steps of an expression, and replaces it by the column of its value. Returns the step that computes the value.
    pub fn add(&mut self, e: &mut Expr) -> Result<usize> {
        sql_types::stack::check()?;
        if (self.may_wait)(e) {
            self.add_operands(e)?;
        }
        let column = Expr::new(ExprKind::Column((self.column_of_step)(self.steps.len())?), e.ty);
        self.steps.push(Step { work: std::mem::replace(e, column), jump: None });
        Ok(self.steps.len() - 1)
    }

    /// As `add`, for a predicate. No later step runs unless it is true.
    pub fn add_filter(&mut self, predicate: &mut Expr) -> Result<usize> {
        let step = self.add(predicate)?;
        self.steps[step].jump = Some(Jump { test: is_not_true, to: usize::MAX });
        Ok(step)
    }

    pub fn step_count(&self) -> usize {
        self.steps.len()
    }

    /// Returns the steps with the work that `compile` makes of each node.
    pub fn finish<Work>(self, mut compile: impl FnMut(Expr) -> Result<Work>) -> Result<Vec<Step<Work>>> {
        self.steps.into_iter().map(|Step { work, jump }| Ok(Step { work: compile(work)?, jump })).collect()
    }

    fn add_operands(&mut self, e: &mut Expr) -> Result<()> {
        match &mut e.kind {
            ExprKind::And(items) => self.add_until(items, |value| bool_of(value) == Some(false)),
            ExprKind::Or(items) => self.add_until(items, |value| bool_of(value) == Some(true)),
            ExprKind::Coalesce(items) => self.add_until(items, |value| !value.is_null()),
            ExprKind::Case { operand, arms, otherwise } => {
                if let Some(mut operand) = operand.take() {
                    self.add(&mut operand)?;
                    arms.iter_mut().try_for_each(|(when, _)| rewrite::set_case_operand(when, &operand))?;
                }
                self.add_arms(arms, otherwise.as_deref_mut())
            }
            ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. } => {
                evaluate_json_operands(e, &mut |operand| self.add(operand).map(drop))
            }
            _ => rewrite::children(e, &mut |operand| self.add(operand).map(drop)),
        }
    }

    /// Adds operands that are evaluated until the value of one `decides` the result.
    fn add_until(&mut self, items: &mut [Expr], decides: fn(&Datum) -> bool) -> Result<()> {
        let steps = items.iter_mut().map(|item| self.add(item)).collect::<Result<Vec<_>>>()?;
        steps.into_iter().for_each(|step| self.jump_here(step, decides));
        Ok(())
    }

    fn add_arms(&mut self, arms: &mut [(Expr, Expr)], otherwise: Option<&mut Expr>) -> Result<()> {
        let mut results = vec![];
        for (when, then) in arms {
            let condition = self.add(when)?;
            results.push(self.add(then)?);
            self.jump_here(condition, is_not_true);
        }
        otherwise.map(|value| self.add(value)).transpose()?;
        results.into_iter().for_each(|result| self.jump_here(result, |_| true));
        Ok(())
    }

    /// Makes a step skip all that have been added since, if its value passes the test.
    fn jump_here(&mut self, step: usize, test: fn(&Datum) -> bool) {
        self.steps[step].jump = Some(Jump { test, to: self.steps.len() });
    }
}

fn is_not_true(value: &Datum) -> bool {
    bool_of(value) != Some(true)
}
