//! Subqueries in expressions and lateral FROM items become Apply; their outer columns become
//! parameters. Set-returning functions of a select list become ProjectSet.

use super::cte::reads_outer_cte;
use super::effects::is_lazy;
use super::lateral::columns_of;
use super::{Lowerer, Rel, Scope};
use crate::apply::{ApplyNode, OuterColumn, OuterColumns};
use crate::env::QueryEnv;
use crate::explain::SUBPLAN;
use crate::leaf::{LeafInput, PlanColumn};
use crate::shared::SharedPlan;
use crate::subplan::{SubPlan, SubPlanKind};
use crate::unary::{SetCalls, Work};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, Extension, LogicalPlan, LogicalPlanBuilder};
use sql_catalog::ir::rewrite::{self, GuardedSubquery};
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromEntry, FromIndex, Properties, Query, Rewrite, Subquery, SubqueryId,
    SubqueryKind,
};
use sql_plan::expr::row_comparison;
use sql_plan::expr::set_function::set_function;
use sql_plan::plan::order::key_class;
use sql_runtime::resources::error::from_df;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::cell::Cell;
use std::sync::{Arc, OnceLock};

/// What the reader of a subquery does with its rows.
#[derive(Clone, Copy, Default)]
struct Reader {
    sees_order: bool,
    may_stop: bool,
}

impl Reader {
    fn of(kind: &SubqueryKind) -> Reader {
        Reader {
            sees_order: matches!(kind, SubqueryKind::Array),
            may_stop: matches!(kind, SubqueryKind::Exists),
        }
    }
}

impl Lowerer {
    /// Adds the values of all subqueries and volatile expressions in `exprs` to the rows; columns replace them.
    pub(super) fn subqueries(&mut self, rel: Rel, exprs: &mut [Expr]) -> Result<Rel> {
        let rel = self.movable_subqueries(rel, exprs)?;
        self.pinned_values(rel, exprs)
    }

    /// The same for the subqueries of expressions that are not pinned.
    pub(super) fn movable_subqueries(&mut self, mut rel: Rel, exprs: &mut [Expr]) -> Result<Rel> {
        let mut known: Vec<(SubqueryId, Option<String>, Expr)> = vec![];
        for e in exprs {
            if self.is_pinned(e) {
                continue;
            }
            while let Some(GuardedSubquery { subquery, ty, guard }) = rewrite::take_subquery(e) {
                let id = subquery.id;
                let print = guard.as_ref().map(rewrite::fingerprint).transpose()?;
                // Copies of one subquery are one value, where it was requested.
                let same = |of: &&(SubqueryId, Option<String>, Expr)| {
                    of.0 == id && (of.1.is_none() || of.1 == print)
                };
                let value = match known.iter().find(same) {
                    Some((.., value)) => value.clone(),
                    None => {
                        let value = self.apply(&mut rel, subquery, ty, guard)?;
                        known.push((id, print, value.clone()));
                        value
                    }
                };
                rewrite::replace(e, &mut |e| Ok(matches!(e.kind, ExprKind::Default).then(|| value.clone())))?;
            }
        }
        Ok(rel)
    }

    /// A correlated aggregate, EXISTS or IN as a join, which computes it for all rows at once and in any order.
    fn decorrelate(
        &mut self,
        rel: &mut Rel,
        subquery: &Subquery,
        guard: Option<&Expr>,
    ) -> Result<Option<Expr>> {
        let is_scalar = matches!(subquery.kind, SubqueryKind::Scalar);
        let rewrite = if is_scalar && guard.is_some() { Rewrite::Unguard } else { Rewrite::Move };
        if !self.query_properties(&subquery.query).allows(rewrite) || is_lazy(&rel.plan) {
            return Ok(None);
        }
        let unnest = |this: &mut Lowerer, rel: &mut Rel| match is_scalar {
            true => this.unnest_aggregate(rel, &subquery.query),
            false => this.unnest_marked(rel, subquery, guard),
        };
        let rows = Properties { is_ordered: rel.scope.is_ordered, ..self.statement };
        if rows.allows(Rewrite::Reorder) {
            return unnest(self, rel);
        }
        let (plan, ordinal) = self.numbered(rel.plan.clone())?;
        let mut joined = Rel { plan, scope: rel.scope.clone() };
        let value = unnest(self, &mut joined)?;
        if value.is_some() {
            *rel = Rel { plan: self.restore_order(joined.plan, ordinal)?, scope: joined.scope };
        }
        Ok(value)
    }

    /// The plan of a subquery, the columns of `scope` that it reads, and the values that its rows are compared with.
    pub(super) fn subplan(
        &self,
        subquery: Subquery,
        ty: TypeRef,
        scope: &Scope,
    ) -> Result<(Arc<SubPlan>, Vec<OuterColumn>, Vec<Expr>)> {
        let Subquery { kind, mut query, .. } = subquery;
        let outer = self.outer_columns(&mut query, scope)?;
        // Without a limit a filter waits for a full batch, which an endless recursion may never fill.
        if matches!(kind, SubqueryKind::Exists)
            && (query.ctes.iter().any(|cte| cte.recursive) || self.reads_recursive(&query))
        {
            query.limit.get_or_insert_with(|| Expr::constant(Datum::Int8(1), TypeRef::of(Oid::INT8)));
        }
        let (lowered, env) = self.nested(&query, Reader::of(&kind))?;
        let mut compared = vec![];
        let kind = match kind {
            SubqueryKind::Scalar => SubPlanKind::Scalar,
            SubqueryKind::Exists => SubPlanKind::Exists,
            SubqueryKind::Array => {
                let element = Registry::get().type_by_oid(ty.oid).map(|t| t.elem);
                let element = element.or_else(|| self.env.catalog.user_array_element(ty.oid));
                let element = element.ok_or_else(|| SqlError::internal("an array type without elements"))?;
                SubPlanKind::Array {
                    element,
                    nested: lowered.columns.first().is_some_and(|c| c.ty.oid == ty.oid),
                }
            }
            SubqueryKind::Quantified { all, left, op, functions, negated } => {
                let types: Vec<TypeRef> = left.iter().map(|e| e.ty).collect();
                let same = left.iter().zip(&lowered.columns).all(|(l, r)| {
                    have_one_key(l.ty.oid, r.ty.oid) && key_class(l.ty.oid, &self.env.catalog).is_ok()
                });
                let hashed = !all
                    && same
                    && left.len() == lowered.columns.len()
                    && functions.iter().all(|f| is_equality(*f));
                let rights: Vec<TypeRef> = lowered.columns.iter().map(|c| c.ty).collect();
                let comparison = row_comparison(&types, &rights, op, &functions)?;
                compared = left;
                SubPlanKind::Quantified { all, negated, comparison, hashed }
            }
        };
        // An uncorrelated subquery runs once, even a volatile one. The body of a function runs for each call.
        let is_pinned = !self.query_properties(&query).within(self.statement).allows(Rewrite::Move);
        let has_effects = is_pinned && (!outer.is_empty() || query.of_function);
        let once = (is_pinned && !has_effects && is_self_contained(&query)).then(OnceLock::new);
        let sub = SubPlan { kind, has_effects, once, logical: lowered.plan, env, columns: lowered.columns };
        Ok((Arc::new(sub), outer, compared))
    }

    fn apply(&mut self, rel: &mut Rel, subquery: Subquery, ty: TypeRef, guard: Option<Expr>) -> Result<Expr> {
        if let Some(value) = self.decorrelate(rel, &subquery, guard.as_ref())? {
            return Ok(value);
        }
        let (sub, mut outer, mut left) = self.subplan(subquery, ty, &rel.scope)?;
        if !left.is_empty() {
            for value in left.iter_mut().filter(|value| !self.properties(value).allows(Rewrite::Unguard)) {
                if let Some(guard) = &guard {
                    *value = value.clone().only_if(guard);
                }
            }
            *rel = self.subqueries(rel.clone(), &mut left)?;
            outer.extend(self.left_columns(rel, &left)?);
        }
        let guard = match guard {
            Some(guard) => self.left_columns(rel, &[guard])?.pop().map(|guard| guard.column),
            None => None,
        };
        let name = self.name("q");
        self.env.notes.note_label(&name, "", SUBPLAN);
        let added = vec![PlanColumn { name: name.clone(), ty }];
        let reads = OuterColumns { columns: outer, left: left.len(), guard };
        let node = ApplyNode::new(rel.plan.clone(), sub, reads, added, self.env.clone());
        rel.plan = LogicalPlan::Extension(Extension { node: Arc::new(node.map_err(from_df)?) });
        let mut scope = std::mem::take(&mut rel.scope);
        let value = self.made(&name, ty, &mut scope);
        rel.scope = scope;
        Ok(value)
    }

    /// Expressions, as the left side of a comparison, as columns of the rows.
    fn left_columns(&self, rel: &mut Rel, left: &[Expr]) -> Result<Vec<OuterColumn>> {
        let mut exprs: Vec<DfExpr> = rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        let mut columns = vec![];
        for e in left {
            let name = self.name("v");
            exprs.push(self.expr(e, &rel.scope)?.alias(&name));
            columns.push(OuterColumn { column: Column::from_name(name), ty: e.ty.oid });
        }
        let projected = LogicalPlanBuilder::from(rel.plan.clone()).project(exprs);
        rel.plan = projected.and_then(LogicalPlanBuilder::build).map_err(from_df)?;
        Ok(columns)
    }

    /// Turns the columns of this query that `query` reads into parameters; returns them in order.
    fn outer_columns(&self, query: &mut Query, scope: &Scope) -> Result<Vec<OuterColumn>> {
        let mut found: Vec<ColumnRef> = vec![];
        let mut outer = vec![];
        rewrite::query(query, 0, &mut |e, depth| {
            let ExprKind::Column(c) = &e.kind else { return Ok(()) };
            if c.levels_up != depth + 1 {
                return Ok(());
            }
            let plain = ColumnRef { levels_up: 0, ..*c };
            let at = match found.iter().position(|f| *f == plain) {
                Some(at) => at,
                None => {
                    let column = scope.get(plain)?;
                    outer.push(OuterColumn { column: column.column.clone(), ty: column.ty.oid });
                    found.push(plain);
                    found.len() - 1
                }
            };
            let number = u16::try_from(self.params + at + 1)
                .map_err(|_| SqlError::internal("too many parameters and outer columns"))?;
            e.kind = ExprKind::Param(number);
            Ok(())
        })?;
        Ok(outer)
    }

    /// Plans a subquery with an environment of its own.
    fn nested(&self, query: &Query, reader: Reader) -> Result<(super::Lowered, Arc<QueryEnv>)> {
        let env = self.env.nested();
        let mut lowerer = Lowerer {
            env: env.clone(),
            client: self.client.clone(),
            params: self.params.max(query.last_param()),
            frames: self.frames.clone(),
            next: self.next.clone(),
            cost_class: self.cost_class.clone(),
            order_is_seen: reader.sees_order,
            may_stop: reader.may_stop,
            statement: self.statement,
            root: self.depth.get() + 1,
            cte_copies: self.cte_copies,
            read_depth: self.read_depth.clone(),
            depth: Cell::new(self.depth.get()),
            pins: Default::default(),
        };
        Ok((lowerer.query(query)?, env))
    }

    /// Whether an item of a correlated subquery is one row of aggregates that no outer value changes.
    pub(super) fn is_same_in_each_run(&self, item: &Query) -> bool {
        self.params > self.client.len()
            && item.aggregated
            && item.group_by.is_empty()
            && !item.is_correlated()
            && is_self_contained(item)
            && self.query_properties(item).within(self.statement).allows(Rewrite::Move)
    }

    /// The rows of such an item. Its environment keeps its parameters, so they are computed once.
    pub(super) fn computed_once(&self, item: &Query) -> Result<LeafInput> {
        let (lowered, env) = self.nested(item, Reader::default())?;
        Ok(LeafInput::Shared(SharedPlan::new(None, lowered.plan, env, vec![], Properties::default())))
    }

    /// The plan of a subquery whose rows are read as they are.
    pub(super) fn row_subplan(&self, query: &Query, outer_join: bool) -> Result<Arc<SubPlan>> {
        let (lowered, env) =
            self.nested(query, Reader { sees_order: self.order_is_seen, may_stop: self.may_stop })?;
        let kind = SubPlanKind::Lateral { outer: outer_join };
        let has_effects = !self.query_properties(query).allows(Rewrite::Move);
        Ok(Arc::new(SubPlan {
            kind,
            has_effects,
            once: None,
            logical: lowered.plan,
            env,
            columns: lowered.columns,
        }))
    }

    /// `left [LEFT] JOIN LATERAL (query)`; a predicate only without LEFT.
    pub(super) fn lateral(
        &mut self,
        left: Rel,
        range: FromIndex,
        (query, entry): (&Query, &FromEntry),
        outer_join: bool,
        on: Option<&Expr>,
    ) -> Result<Rel> {
        let mut query = query.clone();
        let outer = self.outer_columns(&mut query, &left.scope)?;
        let sub = self.row_subplan(&query, outer_join)?;
        let added: Vec<PlanColumn> =
            sub.columns.iter().map(|c| PlanColumn { name: self.name("c"), ty: c.ty }).collect();
        self.label(&added, entry);
        let left = self.input_for(left, self.query_properties(&query))?;
        let reads = OuterColumns { columns: outer, left: 0, guard: None };
        let node = ApplyNode::new(left.plan, sub, reads, added.clone(), self.env.clone()).map_err(from_df)?;
        let mut scope = left.scope;
        for (i, c) in added.iter().enumerate() {
            scope.add(range, i as i16 + 1, &c.name, c.ty);
        }
        let rel = Rel { plan: LogicalPlan::Extension(Extension { node: Arc::new(node) }), scope };
        match (outer_join, on) {
            (false, Some(on)) => self.filter(rel, std::slice::from_ref(on)),
            _ => Ok(rel),
        }
    }

    /// Set-returning functions of a select list: rows multiply, columns replace the calls. Calls inside calls run first; those
    /// of one depth run side by side.
    pub(super) fn set_calls(&mut self, mut rel: Rel, exprs: &mut [Expr]) -> Result<Rel> {
        loop {
            let calls = innermost_calls(exprs)?;
            if calls.is_empty() {
                return Ok(rel);
            }
            let values;
            (rel, values) = self.set_calls_of_one_depth(rel, &calls)?;
            exprs.iter_mut().try_for_each(|e| replace_calls(e, &calls, &values))?;
        }
    }

    /// Runs calls side by side; their values as columns.
    pub(super) fn set_calls_of_one_depth(
        &mut self,
        mut rel: Rel,
        calls: &[(String, Expr)],
    ) -> Result<(Rel, Vec<Expr>)> {
        let mut exprs: Vec<Expr> = calls.iter().map(|(_, call)| call.clone()).collect();
        rel = self.call_arguments(rel, &mut exprs)?;
        let columns = columns_of(&exprs);
        let slots = |c: ColumnRef| columns.iter().position(|known| *known == c);
        let functions = exprs.iter().map(|call| set_function(call, &slots)).collect::<Result<Vec<_>>>()?;
        let reads = columns.iter().map(|c| rel.scope.get(*c).map(|s| (s.column.clone(), s.ty.oid)));
        let reads = reads.collect::<Result<Vec<_>>>()?;
        let added: Vec<PlanColumn> =
            calls.iter().map(|(_, call)| PlanColumn { name: self.name("r"), ty: call.ty }).collect();
        added
            .iter()
            .zip(calls)
            .for_each(|(column, (_, call))| self.env.notes.note_value(&column.name, &call.kind));
        let work = Work::ProjectSet(SetCalls { calls: functions, ordinality: false, outer: false });
        let builder = self.unary(LogicalPlanBuilder::from(rel.plan), work, reads, added.clone())?;
        rel.plan = builder.build().map_err(from_df)?;
        let mut scope = std::mem::take(&mut rel.scope);
        let values: Vec<Expr> = added.iter().map(|c| self.made(&c.name, c.ty, &mut scope)).collect();
        rel.scope = scope;
        Ok((rel, values))
    }
}

/// Whether a subquery reads no value and no WITH query of the queries around it.
fn is_self_contained(query: &Query) -> bool {
    let mut reads = false;
    query.for_each_query(0, &mut |query, _| {
        query.for_each_expr(&mut |e| reads |= rewrite::any(e, &|e| matches!(e.kind, ExprKind::Param(_))));
    });
    !reads && !reads_outer_cte(query)
}

/// Puts the columns that hold the calls' values in place of the calls.
pub(super) fn replace_calls(e: &mut Expr, calls: &[(String, Expr)], values: &[Expr]) -> Result<()> {
    rewrite::replace(e, &mut |e| {
        if !matches!(e.kind, ExprKind::SetCall { .. }) {
            return Ok(None);
        }
        let print = rewrite::fingerprint(e)?;
        Ok(calls.iter().position(|(known, _)| *known == print).map(|at| values[at].clone()))
    })
}

/// The set-returning calls without such calls in their arguments, each once.
pub(super) fn innermost_calls(exprs: &[Expr]) -> Result<Vec<(String, Expr)>> {
    let is_call = |e: &Expr| matches!(e.kind, ExprKind::SetCall { .. });
    let mut calls: Vec<(String, Expr)> = vec![];
    let mut failed = None;
    for e in exprs {
        e.walk(&mut |e| {
            let ExprKind::SetCall { args, .. } = &e.kind else { return };
            if args.iter().any(|a| rewrite::any(a, &is_call)) {
                return;
            }
            match rewrite::fingerprint(e) {
                Ok(print) if !calls.iter().any(|(known, _)| *known == print) => {
                    calls.push((print, e.clone()));
                }
                Ok(_) => {}
                Err(error) => failed = Some(error),
            }
        });
    }
    failed.map_or(Ok(calls), Err)
}

/// Whether a function is the `=` of one type.
fn is_equality(function: Oid) -> bool {
    Registry::get().equality(function).is_some_and(|o| have_one_key(o.left, o.right))
}

/// Whether equal values of two types are hashed alike.
fn have_one_key(left: Oid, right: Oid) -> bool {
    left == right || [left, right].iter().all(|ty| matches!(*ty, Oid::INT2 | Oid::INT4 | Oid::INT8))
}
