//! `EXPLAIN (ANALYZE, FOLLOW 'predicate')`: which part of a query drops the rows that meet a predicate.
//!
//! The query is built up again, from the followed items of FROM, one condition or join at a time. Each step is a query of its
//! own; the first without a row names the cause. The steps follow the text and not the plan, so they are the same in both
//! executors, and they show nothing that the role could not select itself.

use crate::plan::choose::{Reader, plan_query};
use crate::plan::nested::all_of;
use crate::plan::pull_up::required_by;
use crate::plan::{Plan, PlanContext};
use sql_bind::bind::{self, ParamTypes, conjuncts_of};
use sql_catalog::ir::expand::expand_ranges;
use sql_catalog::ir::{
    Bound, Distinct, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite,
    Target, rewrite,
};
use sql_catalog::privilege::need;
use sql_syntax::{Body, Statement};
use sql_system::pgcatalog::query_expression;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, SetExpr};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A step counts up to so many rows.
pub const MAX_FOLLOWED: u64 = 1000;

#[derive(Clone, Debug)]
pub struct FollowStep {
    /// `Scan`, `Filter`, `Join`, `Having`, `ProjectSet`, `Unique` or `Limit`.
    pub kind: &'static str,
    /// The items of FROM that it adds.
    pub aliases: Vec<String>,
    pub condition: Option<String>,
    /// Its first column is true for a followed row. `None`: the step cannot be followed.
    pub probe: Option<Arc<Plan>>,
}

type Ranges = BTreeSet<FromIndex>;

/// What is joined as a whole: an item of FROM, the optional side of an outer join, or a full join.
struct Unit {
    item: FromItem,
    own: Ranges,
    /// What it reads of the others.
    needs: Ranges,
    /// The condition of its outer join.
    optional: Option<Expr>,
}

struct Builder<'b> {
    cx: &'b PlanContext,
    plan: &'b Plan,
    query: &'b Query,
    /// What is not in a step yet.
    units: Vec<Unit>,
    conditions: Vec<(Expr, Ranges)>,
    /// The last step.
    from: Option<FromItem>,
    present: Ranges,
    filter: Vec<Expr>,
    steps: Vec<FollowStep>,
}

pub(super) fn steps(
    cx: &PlanContext,
    (statement, types): (&Statement, &ParamTypes),
    plan: &Plan,
    predicate: &str,
) -> Result<Vec<FollowStep>> {
    let marking = marking(statement, predicate).filter(|_| plan.is_select());
    let marking = marking
        .ok_or_else(|| SqlError::not_built("EXPLAIN (FOLLOW) of anything but one SELECT with FROM"))?;
    let in_predicate = |error: SqlError| error.unplaced().with_context("the predicate of FOLLOW");
    let query = bound(cx, statement, types)?;
    let marking =
        marking.and_then(|marking| bound(cx, &marking, types)).map_err(|error| match error.code() {
            SqlState::GROUPING_ERROR => SqlError::new(
                SqlState::GROUPING_ERROR,
                "the predicate of FOLLOW cannot have an aggregate or a window function",
            ),
            _ => in_predicate(error),
        })?;
    let (predicate, in_group) = match &marking.targets[..] {
        [Target { expr: in_group @ Expr { kind: ExprKind::Aggregate(call), .. }, .. }]
            if let [predicate] = &call.args[..]
                && !rewrite::any(predicate, &|e| matches!(e.kind, ExprKind::Subquery(_))) =>
        {
            (predicate.clone(), in_group)
        }
        _ => return Err(SqlError::not_built("a predicate of FOLLOW with a subquery")),
    };
    let followed = ranges_read(&predicate)?;
    if followed.is_empty() {
        let message = "the predicate of FOLLOW must name a column";
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let (units, conditions, from, present, filter, steps) = Default::default();
    let mut builder = Builder { cx, plan, query: &query, units, conditions, from, present, filter, steps };
    let required = required_by(&predicate).into_iter().collect();
    query.from.iter().try_for_each(|item| builder.take_apart(item, &required))?;
    builder.add_conditions(query.filter.as_ref())?;
    builder.join_all(&followed, predicate.clone())?;
    builder.clauses(if query.is_grouped() { in_group } else { &predicate })?;
    Ok(builder.steps)
}

/// `SELECT bool_or(predicate)` over the statement's FROM. Its text is behind the statement's, so that all positions are right.
fn marking(statement: &Statement, predicate: &str) -> Option<Result<Statement>> {
    let Body::Bindable(tree) = &statement.body else { return None };
    let ast::Statement::Query(query) = &**tree else { return None };
    let SetExpr::Select(select) = &*query.body else { return None };
    let own = format!("SELECT pg_catalog.bool_or({predicate}\n)");
    let parsed = sql_syntax::parse(&("\n".repeat(statement.text.matches('\n').count() + 1) + &own));
    let mut marking = match parsed.map(<[Statement; 1]>::try_from) {
        Ok(Ok([marking])) => marking,
        Ok(Err(_)) => {
            return Some(Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \";\"")));
        }
        Err(error) => return Some(Err(error)),
    };
    let Body::Bindable(tree) = &mut marking.body else { return None };
    let ast::Statement::Query(outer) = &mut **tree else { return None };
    let SetExpr::Select(inner) = &mut *outer.body else { return None };
    (outer.with, inner.from) = (query.with.clone(), select.from.clone());
    let text = format!("{}\n{own}", statement.text).into();
    (!select.from.is_empty()).then(|| Ok(Statement { text, range: statement.range.clone(), ..marking }))
}

fn bound(cx: &PlanContext, statement: &Statement, types: &ParamTypes) -> Result<Query> {
    let bound = bind::bind(&mut cx.bind_context(&mut types.clone()), statement)?;
    need::check(&cx.catalog, cx.info.role, &bound)?;
    let Bound::Query(mut query) = bound else { return Err(SqlError::internal("a SELECT that is no query")) };
    query.locking.clear();
    bind::virtuals::expand_query(&mut query, &cx.catalog)?;
    if !query.properties(Some(&cx.catalog)).allows(Rewrite::Repeat) || !query.samples.is_empty() {
        return Err(SqlError::not_built(
            "EXPLAIN (FOLLOW) of a query with volatile functions or TABLESAMPLE",
        ));
    }
    expand_ranges(&mut query)?;
    Ok(query)
}

fn collect_ranges(ranges: &mut Ranges) -> impl FnMut(&mut Expr, u16) -> Result<()> {
    move |e, depth| {
        if let ExprKind::Column(column) = &e.kind
            && column.levels_up == depth
        {
            ranges.insert(column.range);
        }
        Ok(())
    }
}

fn ranges_read(expr: &Expr) -> Result<Ranges> {
    let mut ranges = Ranges::new();
    rewrite::expr(&mut expr.clone(), 0, &mut collect_ranges(&mut ranges))?;
    Ok(ranges)
}

fn ranges_in(item: &FromItem) -> Ranges {
    match item {
        FromItem::Range(range) => Ranges::from([*range]),
        FromItem::Join { left, right, .. } => &ranges_in(left) | &ranges_in(right),
    }
}

/// Without the entries of its joins, which nothing reads after `expand_ranges`.
fn bare(item: &FromItem) -> FromItem {
    match item {
        FromItem::Range(range) => FromItem::Range(*range),
        FromItem::Join { kind, left, right, on, .. } => joined(*kind, bare(left), bare(right), on.clone()),
    }
}

fn joined(kind: JoinKind, left: FromItem, right: FromItem, on: Option<Expr>) -> FromItem {
    FromItem::Join { kind, left: Box::new(left), right: Box::new(right), on, range: None }
}

fn truth() -> Expr {
    Expr::new(ExprKind::Const(Datum::Bool(true)), TypeRef::of(Oid::BOOL))
}

impl Builder<'_> {
    /// An outer join does not keep the rows of its optional side: if the followed rows require one, it is an inner join.
    fn take_apart(&mut self, item: &FromItem, required: &Ranges) -> Result<()> {
        let FromItem::Join { kind, left, right, on, .. } = item else { return self.add_unit(item, None) };
        let requires = |side: &FromItem| !ranges_in(side).is_disjoint(required);
        let (kept, optional) = match (kind, requires(left), requires(right)) {
            (JoinKind::Left, _, false) | (JoinKind::Full, true, false) => (left, right),
            (JoinKind::Right, false, _) | (JoinKind::Full, false, true) => (right, left),
            (JoinKind::Full, false, false) => return self.add_unit(item, None),
            _ => {
                self.take_apart(left, required)?;
                self.take_apart(right, required)?;
                return self.add_conditions(on.as_ref());
            }
        };
        self.take_apart(kept, required)?;
        self.add_unit(optional, Some(on.clone().unwrap_or_else(truth)))
    }

    fn add_unit(&mut self, item: &FromItem, optional: Option<Expr>) -> Result<()> {
        let (own, mut needs) = (ranges_in(item), Ranges::new());
        let mut alone = self.over(&own, bare(item));
        alone.filter.clone_from(&optional);
        rewrite::query(&mut alone, 0, &mut collect_ranges(&mut needs))?;
        needs = &needs - &own;
        // The optional side cannot come first.
        if optional.is_some() && needs.is_empty() {
            needs.extend(self.units.last().iter().flat_map(|kept| &kept.own));
        }
        self.units.push(Unit { item: bare(item), needs, own, optional });
        Ok(())
    }

    fn add_conditions(&mut self, all: Option<&Expr>) -> Result<()> {
        for condition in all.into_iter().flat_map(conjuncts_of) {
            self.conditions.push((condition.clone(), ranges_read(condition)?));
        }
        Ok(())
    }

    /// A query over some of the items.
    fn over(&self, ranges: &Ranges, from: FromItem) -> Query {
        let entry = |(at, entry): (u32, &FromEntry)| match ranges.contains(&FromIndex(at)) {
            true => entry.clone(),
            false => FromEntry::vacant(),
        };
        let (ranges, ctes) = ((0..).zip(&self.query.ranges).map(entry).collect(), self.query.ctes.clone());
        Query { ranges, ctes, from: vec![from], ..Query::default() }
    }

    /// Filters come before joins, and joins by a condition before the others.
    fn join_all(&mut self, followed: &Ranges, predicate: Expr) -> Result<()> {
        self.step(followed, Some(predicate))?;
        while !self.conditions.is_empty() {
            let find =
                |test: &dyn Fn(&Ranges) -> bool| self.conditions.iter().position(|(_, reads)| test(reads));
            let at = find(&|reads| reads.is_subset(&self.present));
            let at = at.or_else(|| find(&|reads| !reads.is_disjoint(&self.present)));
            let (condition, reads) = self.conditions.remove(at.unwrap_or(0));
            self.step(&reads, Some(condition))?;
        }
        while let Some(unit) = self.units.iter().find(|unit| unit.optional.is_none()) {
            self.step(&unit.own.clone(), None)?;
        }
        Ok(())
    }

    /// Joins the units that have these ranges, each after what it needs. Returns whether one of them can drop rows.
    fn join(&mut self, wanted: &Ranges) -> bool {
        let mut is_inner = false;
        while let Some(at) = self.units.iter().position(|unit| !unit.own.is_disjoint(wanted)) {
            let Unit { item, own, needs, optional } = self.units.remove(at);
            is_inner |= self.join(&needs) | optional.is_none();
            let kind = if optional.is_some() { JoinKind::Left } else { JoinKind::Cross };
            self.from = Some(match self.from.take() {
                Some(left) => joined(kind, left, item, optional),
                None => item,
            });
            self.present.extend(own);
        }
        is_inner
    }

    fn step(&mut self, reads: &Ranges, condition: Option<Expr>) -> Result<()> {
        let before = self.present.clone();
        let kind = match self.join(reads) {
            _ if before.is_empty() => "Scan",
            true => "Join",
            false => "Filter",
        };
        let entries = self.present.difference(&before).map(|range| &self.query.ranges[range.0 as usize]);
        let aliases = entries.filter(|_| kind != "Filter").map(|entry| entry.alias.clone()).collect();
        let text = condition.as_ref().map(|condition| self.text(condition));
        self.filter.extend(condition);
        let from = self.from.clone().ok_or_else(|| SqlError::internal("a followed row without its table"))?;
        let limit =
            Expr::new(ExprKind::Const(Datum::Int8(MAX_FOLLOWED.cast_signed())), TypeRef::of(Oid::INT8));
        let probe = self.planned(Query {
            filter: all_of(self.filter.clone()),
            targets: vec![Target::of(truth())],
            limit: Some(limit),
            ..self.over(&self.present, from)
        })?;
        self.steps.push(FollowStep { kind, aliases, condition: text, probe: Some(probe) });
        Ok(())
    }

    /// What compares rows with each other needs all of them. `marker` tells the followed ones.
    fn clauses(&mut self, marker: &Expr) -> Result<()> {
        let mut whole = self.query.clone();
        whole.targets.insert(0, Target::of(marker.clone()));
        let unlimited = Query { limit: None, offset: None, with_ties: false, ..whole.clone() };
        let mut having = vec![];
        for condition in self.query.having.iter().flat_map(conjuncts_of) {
            having.push(condition.clone());
            let (having, distinct, order_by) = (all_of(having.clone()), Distinct::No, vec![]);
            let probe = Query { having, distinct, order_by, ..unlimited.clone() };
            self.clause("Having", Some(self.text(condition)), Some(probe))?;
        }
        if self.query.targets.iter().any(|target| target.expr.returns_set()) {
            self.clause(
                "ProjectSet",
                None,
                Some(Query { distinct: Distinct::No, order_by: vec![], ..unlimited.clone() }),
            )?;
        }
        if let Distinct::On(keys) = &whole.distinct {
            let keys: Vec<String> = keys.iter().map(|key| self.text(key)).collect();
            self.clause("Unique", Some(keys.join(", ")), Some(unlimited))?;
        }
        if whole.limit.is_some() || whole.offset.is_some() {
            // The marker would tell equal rows apart.
            let probe = Some(whole).filter(|whole| !matches!(whole.distinct, Distinct::All));
            self.clause("Limit", None, probe)?;
        }
        Ok(())
    }

    fn clause(&mut self, kind: &'static str, condition: Option<String>, probe: Option<Query>) -> Result<()> {
        let probe = probe.map(|probe| self.planned(probe)).transpose()?;
        self.steps.push(FollowStep { kind, aliases: vec![], condition, probe });
        Ok(())
    }

    fn planned(&self, mut query: Query) -> Result<Arc<Plan>> {
        // The aliases of joins are of no use, and their columns may be those of vacant entries.
        query.from = query.from.iter().map(bare).collect();
        let joins = query.ranges.iter_mut().filter(|entry| matches!(entry.kind, FromKind::Join { .. }));
        joins.for_each(|entry| *entry = FromEntry::vacant());
        Ok(self.plan.with_kind(plan_query(self.cx, query, Reader::Client)?))
    }

    fn text(&self, expr: &Expr) -> String {
        query_expression(&self.cx.catalog, &self.cx.info, self.query, expr)
    }
}
