//! A correlated EXISTS or IN whose value is needed, as under OR or in a select list, as mark joins: hash joins that keep every
//! row and add whether it has a match.

use crate::explain::SUBPLAN;
use crate::lower::from::reads_system_column;
use crate::lower::{Lowered, Lowerer, Rel, column};
use crate::vector::{self, Failure};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{
    BinaryExpr, Expr as DfExpr, JoinType, LogicalPlan, LogicalPlanBuilder, Operator,
};
use sql_catalog::ir::{BoolTest, CastKind, Expr, ExprKind, Rewrite, Subquery, SubqueryKind, rewrite};
use sql_plan::plan::decorrelate::{Decorrelated, OUTPUTS, outputs_never_null, split_equality};
use sql_plan::plan::{conjuncts_of, has_subquery, never_fails};
use sql_runtime::resources::error::from_df;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

/// The column that DataFusion's mark join adds.
const MARK: &str = "mark";

impl Lowerer {
    /// The value of the subquery, over columns that are added to the rows. It is needed only where `guard` is true. `None`: no
    /// equality relates the subquery to the rows, or it is of another form.
    pub(in crate::lower) fn unnest_marked(
        &mut self,
        rel: &mut Rel,
        subquery: &Subquery,
        guard: Option<&Expr>,
    ) -> Result<Option<Expr>> {
        // Apply runs an uncorrelated one once, and hashes its rows.
        let is_correlated = subquery.query.is_correlated();
        if !is_correlated || !self.query_properties(&subquery.query).allows(Rewrite::Prefetch) {
            return Ok(None);
        }
        match &subquery.kind {
            SubqueryKind::Exists => match Decorrelated::of_exists(&subquery.query, &self.env.catalog) {
                Some(inner) if self.is_worth_joining(&inner)? => self.mark_join(rel, inner, guard),
                _ => Ok(None),
            },
            SubqueryKind::Quantified { left, negated, .. } => {
                let Some(inner) = Decorrelated::of_in(subquery, &self.env.catalog)? else { return Ok(None) };
                let value = self.marked_in(rel, inner, left, guard)?;
                Ok(value.map(|value| if *negated { boolean(ExprKind::Not(Box::new(value))) } else { value }))
            }
            _ => Ok(None),
        }
    }

    /// IN is true if a row is equal, else null if the comparison with a row is null. The last conditions of `inner` compare `left`.
    fn marked_in(
        &mut self,
        rel: &mut Rel,
        inner: Decorrelated,
        left: &[Expr],
        guard: Option<&Expr>,
    ) -> Result<Option<Expr>> {
        sql_types::stack::check()?;
        let (conditions, comparisons) = inner.conditions.split_at(inner.conditions.len() - left.len());
        let with = |more: Option<Expr>| Decorrelated {
            query: inner.query.clone(),
            conditions: [conditions, more.as_slice()].concat(),
        };
        // Each join, and what else must hold for its match to make the result null.
        let unknown = match (left, comparisons) {
            // Without a filter over both sides, a join need not look at every pair of rows.
            ([left], [Expr { kind: ExprKind::Call { args, .. }, .. }])
                if args.iter().all(|e| self.is_plain(e)) =>
            {
                let mut joins = vec![(with(None), Some(is_null(left)))];
                if !outputs_never_null(&inner.query) {
                    joins.push((with(Some(is_null(&args[1]))), None));
                }
                joins
            }
            _ => {
                let arg = Box::new(boolean(ExprKind::And(comparisons.to_vec())));
                vec![(with(Some(boolean(ExprKind::BoolTest { arg, test: BoolTest::Unknown }))), None)]
            }
        };
        let (mut joined, mut any_unknown) = (rel.clone(), vec![]);
        for (inner, condition) in unknown {
            let Some(mark) = self.mark_join(&mut joined, inner, guard)? else { return Ok(None) };
            any_unknown.push(boolean(ExprKind::And([mark].into_iter().chain(condition).collect())));
        }
        let Some(is_found) = self.mark_join(&mut joined, inner, guard)? else { return Ok(None) };
        *rel = joined;
        let null = Expr::constant(Datum::Null, TypeRef::of(Oid::BOOL));
        let null_or_false = boolean(ExprKind::And(vec![boolean(ExprKind::Or(any_unknown)), null]));
        Ok(Some(boolean(ExprKind::Or(vec![is_found, null_or_false]))))
    }

    /// Whether a value cannot fail, and is no row, for which IS NULL would test the fields.
    fn is_plain(&self, value: &Expr) -> bool {
        self.cannot_fail(value) && value.ty.oid != Oid::RECORD && !self.env.catalog.is_row_type(value.ty.oid)
    }

    fn cannot_fail(&self, e: &Expr) -> bool {
        let is_safe = |part: &Expr| match &part.kind {
            ExprKind::Call { function, .. } | ExprKind::Cast { kind: CastKind::Function(function), .. }
                if part.ty.typmod < 0
                    && vector::find(*function).is_some_and(|it| it.failure == Failure::Never) =>
            {
                true
            }
            _ => part.is_leakproof(),
        };
        self.properties(e).allows(Rewrite::Unguard) || !rewrite::any(e, &|part| !is_safe(part))
    }

    /// An equality of which only the outer operand may fail, with that operand computed only where `guard` is true.
    fn guarded_key(&self, condition: &Expr, guard: Option<&Expr>) -> Option<Expr> {
        let (outer, inner) = split_equality(condition).filter(|(_, inner)| self.cannot_fail(inner))?;
        let ExprKind::Call { function, operator, args } = &condition.kind else { return None };
        let outer = guard.map_or(outer.clone(), |guard| outer.clone().only_if(guard));
        let is_outer_first =
            rewrite::any(&args[0], &|e| matches!(&e.kind, ExprKind::Column(c) if c.levels_up > 0));
        let args = if is_outer_first { vec![outer, inner.clone()] } else { vec![inner.clone(), outer] };
        Some(boolean(ExprKind::Call { function: *function, operator: *operator, args }))
    }

    /// Adds whether the subquery has a row.
    fn mark_join(
        &mut self,
        rel: &mut Rel,
        inner: Decorrelated,
        guard: Option<&Expr>,
    ) -> Result<Option<Expr>> {
        let Some(inner) = self.without_new_errors(inner, guard)? else { return Ok(None) };
        let (Lowered { plan: inner, .. }, predicates) = self.inner_side(rel, inner)?;
        let sides = Sides::of(predicates, &inner);
        if sides.keys.is_empty() {
            return Ok(None);
        }
        let name = self.name("q");
        self.env.notes.note_label(MARK, "", SUBPLAN);
        let outputs = rel.plan.schema().columns().into_iter().map(DfExpr::Column);
        let outputs: Vec<DfExpr> = outputs.chain([column(MARK).alias(&name)]).collect();
        let joined = sides.join(rel.plan.clone(), inner, || self.name("k"));
        rel.plan = joined.and_then(|joined| joined.project(outputs)?.build()).map_err(from_df)?;
        Ok(Some(self.made(&name, TypeRef::of(Oid::BOOL), &mut rel.scope)))
    }

    /// A join reads rows of the subquery that no outer row asks for. So the conjuncts that may fail become one filter of the
    /// join, which sees only pairs with equal keys for which `guard` is true. `None`: something else may fail.
    fn without_new_errors(&self, inner: Decorrelated, guard: Option<&Expr>) -> Result<Option<Decorrelated>> {
        let Decorrelated { mut query, conditions } = inner;
        let own = query.filter.take();
        let (own, mut fallible): (Vec<Expr>, Vec<Expr>) = (own.iter().flat_map(conjuncts_of).cloned())
            .partition(|e| self.cannot_fail(e) || has_subquery(e) || reads_system_column(e));
        let (mut conditions, mut fallible_conditions): (Vec<Expr>, Vec<Expr>) =
            conditions.into_iter().partition(|e| self.cannot_fail(e));
        query.filter = (!own.is_empty()).then(|| boolean(ExprKind::And(own)));
        let reads_output =
            |e: &Expr| rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Column(c) if c.range == OUTPUTS));
        let is_computed = conditions.iter().chain(&fallible_conditions).any(reads_output)
            && !query.targets.iter().all(|target| self.cannot_fail(&target.expr));
        let loses_guards = guard.is_some() || !fallible.is_empty();
        if is_computed
            || loses_guards
                && !(self.query_properties(&query).allows(Rewrite::Unguard) || never_fails(&query))
        {
            return Ok(None);
        }
        let mut guard = guard.cloned();
        guard.iter_mut().try_for_each(|guard| rewrite::sink(guard, 1))?;
        if let ([], [only]) = (&conditions[..], &fallible_conditions[..])
            && let Some(key) = self.guarded_key(only, guard.as_ref())
        {
            (conditions, fallible_conditions) = (vec![key], vec![]);
        }
        fallible.extend(fallible_conditions);
        if !fallible.is_empty() {
            // With the conditions in it, the filter reads both sides, and DataFusion cannot push it below the join.
            let before = guard.into_iter().chain(conditions.iter().cloned());
            let is_true = |e| boolean(ExprKind::BoolTest { arg: Box::new(e), test: BoolTest::True });
            let filter = boolean(ExprKind::And(before.chain(fallible).map(is_true).collect()));
            conditions.push(filter);
        }
        Ok(Some(Decorrelated { query, conditions }))
    }
}

/// The predicates of a join by the sides that they read.
#[derive(Default)]
struct Sides {
    /// The outer and the inner operand of each equality.
    keys: Vec<(DfExpr, DfExpr)>,
    inner: Vec<DfExpr>,
    others: Vec<DfExpr>,
}

impl Sides {
    fn of(predicates: Vec<DfExpr>, inner: &LogicalPlan) -> Sides {
        let reads_only = |e: &DfExpr, is_inner: bool| {
            let columns = e.column_refs();
            !columns.is_empty() && columns.iter().all(|column| inner.schema().has_column(column) == is_inner)
        };
        let mut sides = Sides::default();
        for predicate in predicates {
            match predicate {
                DfExpr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right })
                    if reads_only(&left, false) && reads_only(&right, true) =>
                {
                    sides.keys.push((*left, *right));
                }
                DfExpr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right })
                    if reads_only(&left, true) && reads_only(&right, false) =>
                {
                    sides.keys.push((*right, *left));
                }
                predicate if reads_only(&predicate, true) => sides.inner.push(predicate),
                predicate => sides.others.push(predicate),
            }
        }
        sides
    }

    /// DataFusion's join visits every pair of rows with equal keys, so the inner keys are made distinct if nothing else is read.
    fn join(
        mut self,
        outer: LogicalPlan,
        inner: LogicalPlan,
        name: impl Fn() -> String,
    ) -> DfResult<LogicalPlanBuilder> {
        let mut inner =
            self.inner.into_iter().try_fold(LogicalPlanBuilder::from(inner), LogicalPlanBuilder::filter)?;
        if self.others.is_empty() {
            let mut named = vec![];
            for (_, key) in &mut self.keys {
                let name = name();
                named.push(std::mem::replace(key, column(&name)).alias(name));
            }
            let groups: Vec<DfExpr> = self.keys.iter().map(|(_, key)| key.clone()).collect();
            inner = inner.project(named)?.aggregate(groups, Vec::<DfExpr>::new())?;
        }
        let on = self.keys.into_iter().map(|(outer, inner)| outer.eq(inner)).chain(self.others);
        LogicalPlanBuilder::from(outer).join_on(inner.build()?, JoinType::LeftMark, on)
    }
}

fn boolean(kind: ExprKind) -> Expr {
    Expr::new(kind, TypeRef::of(Oid::BOOL))
}

fn is_null(value: &Expr) -> Expr {
    boolean(ExprKind::IsNull { arg: Box::new(value.clone()), negated: false })
}
