//! Expressions over one row that have to wait: for a user-defined function, a sequence, a lock or a subquery.
//!
//! A compiled expression cannot wait, so these are cut into steps in the order of evaluation. Each step appends its value
//! to the row as a slot. An operand of CASE, COALESCE, AND or OR has a guard: a slot that says whether it is reached.

use sql_bind::bind::evaluate_json_operands;
use sql_catalog::catalog::{CatalogSnapshot, NEXTVAL};
use sql_catalog::ir::{
    BoolTest, Expr, ExprKind, FromColumn, Query, SubqueryId, SubqueryKind, Target, rewrite,
};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::RowExprs;
use super::by_query::{columns_of, over_given, over_row, target_column};
use super::default::identity_sequence;
use super::effects::{Effect, has_side_effects};
use crate::expr::Compiled;
use crate::plan::QueryPlan;
use crate::plan::select::is_scalar;

/// See the module.
#[derive(Debug)]
pub struct RowSteps {
    /// How many slots are columns of the row.
    pub width: usize,
    pub steps: Vec<Step>,
    /// The slot of each expression's value.
    pub results: Vec<usize>,
}

#[derive(Debug)]
pub struct Step {
    /// Unless this slot is true, the step is skipped and its value is null.
    pub guard: Option<usize>,
    pub work: StepWork,
}

#[derive(Debug)]
pub enum StepWork {
    Value(Compiled),
    /// One call, whose arguments are slots.
    Call(Compiled),
    /// The same for `nextval`. `sequence` is its argument.
    NextValue {
        sequence: Compiled,
        call: Compiled,
    },
    /// The next value of an identity column's sequence.
    Identity(Oid),
    /// A query over the slots in `columns`. An `uncorrelated` one runs once in a statement.
    Subquery {
        plan: Box<QueryPlan>,
        columns: Vec<usize>,
        uncorrelated: Option<SubqueryId>,
    },
}

/// Plans a query at the level of the expressions, inside the same WITH clauses.
pub(super) type PlanQuery<'a> = &'a dyn Fn(Query) -> QueryPlan;

impl RowExprs {
    /// Expressions whose columns are those of range 0.
    pub(super) fn new(exprs: Vec<Expr>, catalog: &CatalogSnapshot, plan: PlanQuery<'_>) -> Result<RowExprs> {
        if exprs.iter().all(|expr| never_waits(expr, catalog)) {
            return exprs.iter().map(over_row).collect::<Result<_>>().map(RowExprs::Compiled);
        }
        RowSteps::new(exprs, catalog, plan).map(RowExprs::Steps)
    }
}

impl RowSteps {
    pub(super) fn new(
        exprs: Vec<Expr>,
        catalog: &CatalogSnapshot,
        plan: PlanQuery<'_>,
    ) -> Result<Box<RowSteps>> {
        let numbers =
            exprs.iter().flat_map(columns_of).map(|(column, _)| usize::try_from(column.column).ok());
        let numbers: Vec<usize> =
            numbers.collect::<Option<_>>().ok_or_else(|| SqlError::not_built("this system column"))?;
        let width = numbers.into_iter().max().unwrap_or(0);
        let mut builder = StepBuilder { catalog, plan, width, steps: vec![], subqueries: vec![] };
        let results =
            exprs.into_iter().map(|mut expr| builder.evaluate(&mut expr, None)).collect::<Result<_>>()?;
        Ok(Box::new(RowSteps { width, steps: builder.steps, results }))
    }
}

pub(super) fn never_waits(expr: &Expr, catalog: &CatalogSnapshot) -> bool {
    is_scalar(expr) && !has_side_effects(expr, catalog)
}

struct StepBuilder<'a> {
    catalog: &'a CatalogSnapshot,
    plan: PlanQuery<'a>,
    width: usize,
    steps: Vec<Step>,
    /// The guard and the slot of each subquery: its copies represent one value.
    subqueries: Vec<(SubqueryId, Option<usize>, usize)>,
}

impl StepBuilder<'_> {
    /// Adds the steps of an expression, and replaces it by the slot of its value.
    fn evaluate(&mut self, expr: &mut Expr, guard: Option<usize>) -> Result<usize> {
        sql_types::stack::check()?;
        if let ExprKind::Column(column) = expr.kind {
            return Ok(column.column as usize - 1);
        }
        let identity = identity_sequence(expr);
        if identity.is_none() && !never_waits(expr, self.catalog) {
            self.evaluate_operands(expr, guard)?;
        }
        let slot = match &expr.kind {
            _ if let Some(sequence) = identity => self.push(StepWork::Identity(sequence), guard),
            ExprKind::Subquery(it) if matches!(it.kind, SubqueryKind::Quantified { .. }) => {
                self.subquery(expr, None, guard)
            }
            ExprKind::Subquery(it) => self.subquery(expr, Some(it.id), guard),
            _ => self.push(self.work(expr)?, guard),
        };
        let too_many = |_| {
            SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "too many calls in the expressions of one row")
        };
        *expr = target_column(i16::try_from(slot + 1).map_err(too_many)?, expr.ty);
        Ok(slot)
    }

    fn evaluate_operands(&mut self, expr: &mut Expr, mut guard: Option<usize>) -> Result<()> {
        match &mut expr.kind {
            ExprKind::Case { operand, arms, otherwise } => {
                if let Some(mut operand) = operand.take() {
                    self.evaluate(&mut operand, guard)?;
                    arms.iter_mut().try_for_each(|(condition, _)| put_operand(condition, &operand))?;
                }
                for (condition, value) in arms {
                    self.evaluate(condition, guard)?;
                    let is_taken = self.guard(test(condition, BoolTest::True), guard)?;
                    self.evaluate(value, is_taken)?;
                    guard = self.guard(test(condition, BoolTest::NotTrue), guard)?;
                }
                otherwise.iter_mut().try_for_each(|value| self.evaluate(value, guard).map(drop))
            }
            ExprKind::Coalesce(items) => self.short_circuit(items, guard, |e| ExprKind::IsNull {
                arg: Box::new(e.clone()),
                negated: false,
            }),
            ExprKind::And(items) => self.short_circuit(items, guard, |e| test(e, BoolTest::NotFalse)),
            ExprKind::Or(items) => self.short_circuit(items, guard, |e| test(e, BoolTest::NotTrue)),
            ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. } => {
                evaluate_json_operands(expr, &mut |operand| self.evaluate(operand, guard).map(drop))
            }
            _ => {
                let mut is_operand = false;
                rewrite::replace(expr, &mut |e| {
                    if !std::mem::replace(&mut is_operand, true) {
                        return Ok(None);
                    }
                    let mut operand = e.clone();
                    self.evaluate(&mut operand, guard)?;
                    Ok(Some(operand))
                })
            }
        }
    }

    /// Operands of which each is reached while `goes_on` holds for those before it.
    fn short_circuit(
        &mut self,
        items: &mut [Expr],
        mut guard: Option<usize>,
        goes_on: fn(&Expr) -> ExprKind,
    ) -> Result<()> {
        for item in items {
            self.evaluate(item, guard)?;
            guard = self.guard(goes_on(item), guard)?;
        }
        Ok(())
    }

    fn guard(&mut self, condition: ExprKind, outer: Option<usize>) -> Result<Option<usize>> {
        self.evaluate(&mut Expr::new(condition, TypeRef::of(Oid::BOOL)), outer).map(Some)
    }

    /// The step of an expression whose operands do not wait.
    fn work(&self, expr: &Expr) -> Result<StepWork> {
        let call = over_row(expr)?;
        let ExprKind::Call { function, args, .. } = &expr.kind else { return Ok(StepWork::Value(call)) };
        if let (NEXTVAL, [sequence]) = (*function, &args[..]) {
            return Ok(StepWork::NextValue { sequence: over_row(sequence)?, call });
        }
        let may_wait = function.runs_statements() || Effect::of_node(expr, self.catalog) >= Effect::Session;
        Ok(if may_wait { StepWork::Call(call) } else { StepWork::Value(call) })
    }

    fn subquery(&mut self, expr: &Expr, id: Option<SubqueryId>, guard: Option<usize>) -> usize {
        let mut known = self.subqueries.iter().filter(|(_, under, _)| under.is_none() || *under == guard);
        if let Some((.., slot)) = known.find(|(known, ..)| Some(*known) == id) {
            return *slot;
        }
        let read = columns_of(expr).into_iter();
        let read: Vec<_> =
            read.map(|(it, ty)| FromColumn { name: String::new(), ty, number: it.column }).collect();
        let uncorrelated = id.filter(|_| read.is_empty());
        let (query, columns) = match read.is_empty() {
            true => (Query { targets: vec![Target::of(expr.clone())], ..Query::default() }, vec![]),
            false => over_given(vec![expr.clone()], read),
        };
        let plan = Box::new((self.plan)(query));
        let slot = self.push(StepWork::Subquery { plan, columns, uncorrelated }, guard);
        self.subqueries.extend(id.map(|id| (id, guard, slot)));
        slot
    }

    fn push(&mut self, work: StepWork, guard: Option<usize>) -> usize {
        self.steps.push(Step { guard, work });
        self.width + self.steps.len() - 1
    }
}

fn test(value: &Expr, test: BoolTest) -> ExprKind {
    ExprKind::BoolTest { arg: Box::new(value.clone()), test }
}

/// Writes the operand of a simple CASE into one of its conditions. Another simple CASE there has its own.
fn put_operand(condition: &mut Expr, operand: &Expr) -> Result<()> {
    rewrite::replace(condition, &mut |e| {
        Ok(match e.kind {
            ExprKind::CaseOperand => Some(Expr { ty: e.ty, ..operand.clone() }),
            ExprKind::Case { operand: Some(_), .. } => Some(e.clone()),
            _ => None,
        })
    })
}
