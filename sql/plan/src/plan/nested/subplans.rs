//! Subqueries and calls in expressions: their results are parameters behind the columns of the outer row.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::rewrite::{self, GuardedSubquery};
use sql_catalog::ir::{Expr, ExprKind, Query, RowCompareOp, SubqueryId, SubqueryKind};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};

use super::calls::{has_known_guards, is_call, is_pinned};
use super::equality::sides;
use super::path::{EQUAL, inner_query};
use super::planner::{Cost, Demand, Planner};
use super::source::InnerQuery;
use super::{NestedQuery, constant, parameter};
use crate::expr::{Compiled, row_comparison};
use crate::plan::cost::CALL;
use crate::plan::order::is_sortable;
use crate::plan::table_read::comparable;
use crate::plan::{CallPlan, conjunction};

/// A subquery or a call that is evaluated per row.
#[derive(Debug)]
pub struct NestedSubPlan {
    pub kind: SubPlanKind,
    /// Only where this is true; NULL elsewhere.
    pub guard: Option<Compiled>,
    /// For one row around it.
    pub(super) cost: Cost,
    /// It reads the outer row, but in no equality that the batch executor could hash.
    pub(super) lacks_join_key: bool,
}

#[derive(Debug)]
pub enum SubPlanKind {
    Query(Question, InnerQuery),
    /// A call of a user-defined function.
    Function {
        call: CallPlan,
        is_volatile: bool,
        /// It has a role or settings of its own, so it cannot run inside an expression.
        has_own_session: bool,
    },
    /// A call of a volatile built-in function.
    Volatile(Compiled),
}

impl NestedSubPlan {
    pub(super) fn query(&self) -> Option<&NestedQuery> {
        match &self.kind {
            SubPlanKind::Query(_, inner) => Some(&inner.query),
            SubPlanKind::Function { .. } | SubPlanKind::Volatile(_) => None,
        }
    }

    pub fn is_volatile(&self) -> bool {
        matches!(self.kind, SubPlanKind::Volatile(_) | SubPlanKind::Function { is_volatile: true, .. })
    }
}

/// The volatile predicates of WHERE. They see a row only when the result needs another one. The results of their subplans leave the
/// row afterwards.
#[derive(Debug)]
pub struct PinnedFilter {
    pub subplans: Vec<NestedSubPlan>,
    pub predicate: Compiled,
}

#[derive(Debug)]
pub enum Question {
    /// The value of its only row; null without a row.
    Scalar,
    Exists,
    /// All values, as an array of elements of that type; `nested`: they are arrays.
    Array {
        element: Oid,
        nested: bool,
    },
    /// `left op ANY/ALL (rows)`: the comparison of slots (left values, then the row's).
    Compared {
        all: bool,
        negated: bool,
        left: Vec<Compiled>,
        comparison: Compiled,
        /// Of `IN` with one column: the types of the sides, if their values can be hashed.
        hashed: Option<(Oid, Oid)>,
    },
}

/// Takes subqueries out of expressions, one after the other.
pub(super) struct SubPlanBuilder<'c> {
    planner: &'c Planner<'c>,
    /// The rows that the next subqueries are evaluated for.
    pub(super) loops: f64,
    /// Values of a row so far.
    known: usize,
    /// Copies of one subquery are one value, where it was requested.
    results: Vec<(SubqueryId, Option<String>, ExprKind)>,
    /// The results of the stable calls that have no guard, by their fingerprints.
    calls: Vec<(String, ExprKind)>,
}

impl<'c> SubPlanBuilder<'c> {
    pub(super) fn new(planner: &'c Planner<'c>, known: usize) -> SubPlanBuilder<'c> {
        SubPlanBuilder { planner, loops: 1.0, known, results: vec![], calls: vec![] }
    }

    pub(super) fn known(&self) -> usize {
        self.known
    }

    /// `None`: the predicates need the batch executor.
    pub(super) fn pinned(&self, predicates: Vec<Expr>) -> Result<Option<PinnedFilter>> {
        let mut builder =
            SubPlanBuilder { loops: self.loops, ..SubPlanBuilder::new(self.planner, self.known) };
        let mut predicate = conjunction(predicates);
        let Some(subplans) = builder.take([&mut predicate])? else { return Ok(None) };
        Ok(Some(PinnedFilter { subplans, predicate: constant(&predicate)? }))
    }

    /// Puts parameters in place of subqueries and calls. `None`: one of them needs the batch executor.
    pub(super) fn take<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
    ) -> Result<Option<Vec<NestedSubPlan>>> {
        let mut taken = vec![];
        for e in exprs {
            if !has_known_guards(e) {
                return Ok(None);
            }
            while let Some((node, guard)) = rewrite::take_guarded(e, is_call) {
                let result_param = match node {
                    Expr { kind: ExprKind::Subquery(subquery), ty, .. } => {
                        self.result_param(GuardedSubquery { subquery: *subquery, ty, guard }, &mut taken)?
                    }
                    call => Some(self.call(&call, guard.as_ref(), &mut taken)?),
                };
                let Some(result_param) = result_param else { return Ok(None) };
                rewrite::replace(e, &mut |e| {
                    let is_place = matches!(e.kind, ExprKind::Default);
                    Ok(is_place.then(|| Expr { kind: result_param.clone(), ..e.clone() }))
                })?;
            }
        }
        Ok(Some(taken))
    }

    fn call(
        &mut self,
        call: &Expr,
        guard: Option<&Expr>,
        taken: &mut Vec<NestedSubPlan>,
    ) -> Result<ExprKind> {
        let (print, is_volatile) = (rewrite::fingerprint(call)?, is_pinned(call, self.planner.catalog));
        if let Some((_, result_param)) = self.calls.iter().find(|(known, _)| *known == print) {
            return Ok(result_param.clone());
        }
        let (kind, run) = match &call.kind {
            ExprKind::Call { function, args, .. } if *function >= Oid::FIRST_USER => {
                let has_own_session =
                    self.planner.catalog.function(*function).is_some_and(|it| it.has_own_session());
                (
                    SubPlanKind::Function {
                        call: CallPlan::new(*function, args)?,
                        is_volatile,
                        has_own_session,
                    },
                    CALL,
                )
            }
            _ => (SubPlanKind::Volatile(constant(call)?), 0.0),
        };
        taken.push(NestedSubPlan {
            kind,
            guard: guard.map(constant).transpose()?,
            cost: Cost { run, ..Cost::default() },
            lacks_join_key: false,
        });
        let result_param = parameter(self.known)?;
        self.known += 1;
        if guard.is_none() && !is_volatile {
            self.calls.push((print, result_param.clone()));
        }
        Ok(result_param)
    }

    fn result_param(
        &mut self,
        guarded: GuardedSubquery,
        taken: &mut Vec<NestedSubPlan>,
    ) -> Result<Option<ExprKind>> {
        let GuardedSubquery { subquery, ty, guard } = guarded;
        let print = guard.as_ref().map(rewrite::fingerprint).transpose()?;
        let same = |of: &&(SubqueryId, Option<String>, ExprKind)| {
            of.0 == subquery.id && (of.1.is_none() || of.1 == print)
        };
        if let Some((.., result_param)) = self.results.iter().find(same) {
            return Ok(Some(result_param.clone()));
        }
        // Subplans run before groups and windows, so a guard or an operand that reads those does not compile.
        let compiled_guard = guard.as_ref().map(constant).transpose()?;
        let Some(question) = self.question(subquery.kind, &subquery.query, ty, taken)? else {
            return Ok(None);
        };
        let rows = matches!(question, Question::Exists | Question::Scalar).then_some(1.0);
        let demand = Demand { loops: self.loops, rows };
        let Some((inner, mut cost)) = inner_query(self.planner, &subquery.query, self.known, demand)? else {
            return Ok(None);
        };
        cost.run = match &question {
            Question::Exists | Question::Scalar => cost.run / inner.query.rows.max(1.0),
            Question::Compared { hashed: Some(_), .. } => cost.run,
            Question::Array { .. } | Question::Compared { .. } => cost.run + inner.query.rows,
        };
        let is_equality = |e: &Expr| sides(e, self.planner.catalog).is_some();
        if guard.iter().flat_map(conjuncts_of).any(is_equality) {
            cost = Cost { startup: cost.startup * EQUAL, run: cost.run * EQUAL, ..cost };
        }
        let lacks_join_key = inner.reads.as_ref().is_some_and(|reads| !self.planner.is_constant(reads))
            && !matches!(question, Question::Compared { .. })
            && !self.has_join_key(&subquery.query);
        let kind = SubPlanKind::Query(question, inner);
        taken.push(NestedSubPlan { kind, guard: compiled_guard, cost, lacks_join_key });
        let result_param = parameter(self.known)?;
        self.known += 1;
        self.results.push((subquery.id, print, result_param.clone()));
        Ok(Some(result_param))
    }

    /// Whether a subquery has an equality with the row around it.
    fn has_join_key(&self, query: &Query) -> bool {
        let is_outer =
            |e: &Expr| matches!(e.kind, ExprKind::Param(n) if usize::from(n) > self.planner.params);
        let is_key = |e: &Expr| sides(e, self.planner.catalog).is_some() && rewrite::any(e, &is_outer);
        let mut found = false;
        query.for_each_expr(&mut |e| found |= conjuncts_of(e).into_iter().any(is_key));
        found
    }

    fn question(
        &mut self,
        kind: SubqueryKind,
        query: &Query,
        ty: TypeRef,
        taken: &mut Vec<NestedSubPlan>,
    ) -> Result<Option<Question>> {
        let outputs: Vec<TypeRef> = query.targets.iter().filter(|t| !t.junk).map(|t| t.expr.ty).collect();
        Ok(Some(match kind {
            SubqueryKind::Scalar => Question::Scalar,
            SubqueryKind::Exists => Question::Exists,
            SubqueryKind::Array => {
                let element = Registry::get().type_by_oid(ty.oid).map(|row| row.elem);
                let Some(element) = element else { return Ok(None) };
                let nested = outputs.first().is_some_and(|output| output.oid == ty.oid);
                Question::Array { element, nested }
            }
            SubqueryKind::Quantified { all, mut left, op, functions, negated } => {
                let Some(first) = self.take(&mut left)? else { return Ok(None) };
                taken.extend(first);
                let types: Vec<TypeRef> = left.iter().map(|e| e.ty).collect();
                if types.len() != outputs.len() {
                    return Err(SqlError::internal("a comparison with rows of another width"));
                }
                let comparison = row_comparison(&types, &outputs, op, &functions)?;
                let left = left.iter().map(constant).collect::<Result<_>>()?;
                let is_in = !all
                    && op == RowCompareOp::Eq
                    && functions.iter().all(|it| Registry::get().equality(*it).is_some());
                let hashed = match (&types[..], &outputs[..]) {
                    ([a], [b]) if is_in && comparable(a.oid, b.oid) && a.oid != Oid::RECORD => {
                        Some((a.oid, b.oid))
                    }
                    _ => None,
                };
                let hashed = hashed.filter(|(ty, _)| is_sortable(*ty, self.planner.catalog));
                Question::Compared { all, negated, left, comparison, hashed }
            }
        }))
    }
}
