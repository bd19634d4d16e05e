//! Subqueries that become joins: EXISTS and IN of WHERE as semi- and anti-joins, a correlated aggregate
//! as a join with its groups, other EXISTS and IN as `mark` joins. What does not fit here runs as Apply (`subquery`), row by row.
//!
//! A subquery may read the query around it only in conjuncts of its own WHERE: those become the join's
//! condition, over the columns that the subquery then has to hand out.

mod mark;

use super::expr::is_volatile;
use super::from::{has_subquery, take_inner_predicates};
use super::{Lowerer, Rel, column};
use crate::catalog::Descriptor;
use crate::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromItem, FromKind, JoinKind, Query, Rewrite, Subquery,
    SubqueryKind, Target, rewrite,
};
use crate::plan::conjuncts_of;
use crate::registry::Registry;
use crate::resources::error::from_df;
use crate::types::TypeRef;
use crate::{Oid, Result};
use datafusion::logical_expr::{Expr as DfExpr, JoinType, LogicalPlan, LogicalPlanBuilder};

/// A decorrelated subquery.
struct Cut {
    query: Query,
    /// The correlation predicates; the subquery's columns are one level down.
    ties: Vec<Expr>,
}

impl Lowerer {
    /// Rows for which a conjunct of WHERE with a subquery is true, by a join. `None`: not of a form that a join can implement.
    /// `around` is the query that the conjunct belongs to.
    pub(super) fn unnest_filter(
        &mut self,
        rel: &Rel,
        conjunct: &Expr,
        around: &Query,
    ) -> Result<Option<Rel>> {
        let (subquery, is_semi) = match &conjunct.kind {
            ExprKind::Subquery(subquery) => (subquery, true),
            ExprKind::Not(arg) => match &arg.kind {
                ExprKind::Subquery(subquery) => (subquery, false),
                _ => return Ok(None),
            },
            _ => return Ok(None),
        };
        match &subquery.kind {
            SubqueryKind::Exists => {
                let Some(cut) = self.cut(&subquery.query)?.filter(|cut| !cut.ties.is_empty()) else {
                    return Ok(None);
                };
                self.semi_join(rel, cut, is_semi)
            }
            SubqueryKind::Quantified { all: false, left, functions, negated, .. } => {
                let is_semi = is_semi != *negated;
                // A null among the rows makes NOT IN unknown: no join says that.
                let no_nulls = never_null(left, around) && outputs_never_null(&subquery.query);
                if !(is_semi || no_nulls) {
                    return Ok(None);
                }
                let Some(cut) = self.cut_in(subquery, left, functions)? else { return Ok(None) };
                self.semi_join(rel, cut, is_semi)
            }
            _ => Ok(None),
        }
    }

    /// The subquery of `left IN (query)`, tied by the comparisons too.
    fn cut_in(&mut self, subquery: &Subquery, left: &[Expr], functions: &[Oid]) -> Result<Option<Cut>> {
        if left.iter().any(|e| has_subquery(e) || is_volatile(e)) {
            return Ok(None);
        }
        let mut cut = match subquery.query.is_correlated() {
            false => Cut { query: subquery.query.clone(), ties: vec![] },
            true => match self.cut(&subquery.query)? {
                Some(cut) => cut,
                None => return Ok(None),
            },
        };
        // Outputs are named by their place; `semi_join` finds them there.
        let outputs = subquery.query.targets.iter().filter(|t| !t.junk);
        for ((at, output), (left, function)) in outputs.enumerate().zip(left.iter().zip(functions)) {
            let Some(operator) = equality(*function) else { return Ok(None) };
            let mut outer = left.clone();
            raise(&mut outer)?;
            let inner = Expr::new(ExprKind::Column(output_column(at)), output.expr.ty);
            let kind = ExprKind::Call { function: *function, operator, args: vec![outer, inner] };
            cut.ties.push(Expr::new(kind, TypeRef::of(Oid::BOOL)));
        }
        Ok(Some(cut))
    }

    /// Takes the conjuncts that read the query around out of WHERE. `None`: it reads it elsewhere too, or
    /// rows would change their meaning without them.
    fn cut(&self, query: &Query) -> Result<Option<Cut>> {
        let plain = query.set_op.is_none()
            && !query.aggregated
            && query.group_by.is_empty()
            && query.having.is_none()
            && query.windows.is_empty()
            && query.limit.is_none()
            && query.offset.is_none()
            && !matches!(query.distinct, Distinct::On(_))
            && !query.targets.iter().any(|t| t.expr.returns_set());
        if !plain {
            return Ok(None);
        }
        self.cut_where(query)
    }

    fn cut_where(&self, query: &Query) -> Result<Option<Cut>> {
        if !self.query_properties(query).allows(Rewrite::SemiJoin) {
            return Ok(None);
        }
        let mut query = query.clone();
        let mut conjuncts: Vec<Expr> = vec![];
        if let Some(filter) = query.filter.take() {
            conjuncts.extend(conjuncts_of(&filter).into_iter().cloned());
        }
        for item in &mut query.from {
            take_inner_predicates(item, &mut conjuncts);
        }
        let ties = |e: &Expr| {
            let outer = |e: &Expr| matches!(&e.kind, ExprKind::Column(c) if c.levels_up == 1);
            rewrite::any(e, &outer) && !has_subquery(e) && !is_volatile(e)
        };
        let (ties, rest): (Vec<Expr>, Vec<Expr>) = conjuncts.into_iter().partition(ties);
        query.filter = match rest.len() {
            0 => None,
            _ => Some(Expr::new(ExprKind::And(rest), TypeRef::of(Oid::BOOL))),
        };
        query.order_by.clear();
        let deeper = ties.iter().any(|e| {
            rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Column(c) if c.levels_up > 1 || c.column <= 0))
        });
        Ok((!deeper && !query.is_correlated()).then_some(Cut { query, ties }))
    }

    fn semi_join(&mut self, rel: &Rel, cut: Cut, is_semi: bool) -> Result<Option<Rel>> {
        let Some((inner, predicates)) = self.tied(rel, cut)? else { return Ok(None) };
        let kind = if is_semi { JoinType::LeftSemi } else { JoinType::LeftAnti };
        let joined = LogicalPlanBuilder::from(rel.plan.clone()).join_on(inner, kind, predicates);
        let plan = joined.and_then(LogicalPlanBuilder::build).map_err(from_df)?;
        Ok(Some(Rel { plan, scope: rel.scope.clone() }))
    }

    /// The plan of a subquery with the columns that its ties read, and the ties as predicates of its join with `rel`.
    fn tied(&mut self, rel: &Rel, cut: Cut) -> Result<Option<(LogicalPlan, Vec<DfExpr>)>> {
        let Cut { mut query, ties } = cut;
        let outputs = query.targets.iter().filter(|t| !t.junk).count();
        let inner = inner_columns(&ties);
        // A column behind DISTINCT or a set operation cannot be added to what comes out.
        let grows = inner.iter().any(|(c, _)| c.range != OUTPUTS);
        if grows && !(query.set_op.is_none() && matches!(query.distinct, Distinct::No | Distinct::All)) {
            return Ok(None);
        }
        if grows {
            query.distinct = Distinct::No;
        }
        let mut places = vec![];
        for (at, (c, ty)) in inner.iter().enumerate() {
            places.push(if c.range == OUTPUTS {
                c.column as usize - 1
            } else {
                query.targets.push(target(Expr::new(ExprKind::Column(*c), *ty)));
                outputs + inner[..at].iter().filter(|(c, _)| c.range != OUTPUTS).count()
            });
        }
        let lowered = self.query(&query)?;
        let mut scope = rel.scope.clone();
        let mut made = vec![];
        for ((c, ty), place) in inner.iter().zip(places) {
            made.push((*c, self.made(&lowered.columns[place].name, *ty, &mut scope)));
        }
        let mut predicates = vec![];
        for mut tie in ties {
            lower_tie(&mut tie, &made)?;
            predicates.push(self.expr(&tie, &scope)?);
        }
        Ok(Some((lowered.plan, predicates)))
    }

    /// The value of a correlated aggregate, as a column of the rows: its groups are computed once and
    /// joined. `None`: the subquery is of another form.
    pub(super) fn unnest_aggregate(
        &mut self,
        rel: &mut Rel,
        query: &Query,
        ty: TypeRef,
    ) -> Result<Option<Expr>> {
        let alone = query.aggregated
            && query.group_by.is_empty()
            && query.having.is_none()
            && query.set_op.is_none()
            && query.windows.is_empty()
            && query.limit.is_none()
            && query.offset.is_none()
            && matches!(query.distinct, Distinct::No);
        let [output] = &query.targets[..] else { return Ok(None) };
        if !alone || !null_without_rows(&output.expr) {
            return Ok(None);
        }
        let Some(Cut { mut query, ties }) = self.cut_where(query)? else { return Ok(None) };
        let Some(keys) = ties.iter().map(split_equality).collect::<Option<Vec<_>>>() else { return Ok(None) };
        if keys.is_empty() {
            return Ok(None);
        }
        for (_, inner) in &keys {
            query.group_by.push(inner.clone());
            query.targets.push(target(inner.clone()));
        }
        let lowered = self.query(&query)?;
        let mut scope = rel.scope.clone();
        let mut predicates = vec![];
        for (at, (tie, (_, inner))) in ties.iter().zip(&keys).enumerate() {
            let key = self.made(&lowered.columns[at + 1].name, inner.ty, &mut scope);
            let mut tie = tie.clone();
            let print = rewrite::fingerprint(inner)?;
            rewrite::replace(
                &mut tie,
                &mut |e| Ok((rewrite::fingerprint(e)? == print).then(|| key.clone())),
            )?;
            lower_tie(&mut tie, &[])?;
            predicates.push(self.expr(&tie, &scope)?);
        }
        let projected: Vec<DfExpr> = rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        let value = &lowered.columns[0].name;
        let plan = LogicalPlanBuilder::from(rel.plan.clone())
            .join_on(lowered.plan, JoinType::Left, predicates)
            .and_then(|joined| joined.project(projected.into_iter().chain([column(value)])))
            .and_then(LogicalPlanBuilder::build);
        rel.plan = plan.map_err(from_df)?;
        let mut scope = std::mem::take(&mut rel.scope);
        let value = self.made(value, ty, &mut scope);
        rel.scope = scope;
        Ok(Some(value))
    }
}

/// Represents the outputs of a subquery, by their place from 1.
const OUTPUTS: crate::ir::FromIndex = crate::ir::FromIndex(u32::MAX);

fn output_column(at: usize) -> ColumnRef {
    ColumnRef { levels_up: 0, range: OUTPUTS, column: at as i16 + 1 }
}

fn target(expr: Expr) -> Target {
    Target { expr, name: String::new(), origin: None, junk: false }
}

/// The columns of the subquery that its ties read.
fn inner_columns(ties: &[Expr]) -> Vec<(ColumnRef, TypeRef)> {
    let mut found: Vec<(ColumnRef, TypeRef)> = vec![];
    for tie in ties {
        tie.walk(&mut |e| {
            if let ExprKind::Column(c) = &e.kind
                && c.levels_up == 0
                && !found.iter().any(|(known, _)| known == c)
            {
                found.push((*c, e.ty));
            }
        });
    }
    found
}

/// Puts an expression one query further in.
fn raise(e: &mut Expr) -> Result<()> {
    rewrite::expr(e, 0, &mut |e, _| {
        if let ExprKind::Column(c) = &mut e.kind {
            c.levels_up += 1;
        }
        Ok(())
    })
}

/// A tie as a predicate beside both sides: columns of the subquery by what they are called outside, columns around it on their
/// own level.
fn lower_tie(tie: &mut Expr, made: &[(ColumnRef, Expr)]) -> Result<()> {
    rewrite::expr(tie, 0, &mut |e, _| {
        let ExprKind::Column(c) = &mut e.kind else { return Ok(()) };
        if c.levels_up == 1 {
            c.levels_up = 0;
        } else if let Some((_, new)) = made.iter().find(|(old, _)| old == c) {
            *e = new.clone();
        }
        Ok(())
    })
}

/// `outer = inner` in either order, as (outer, inner).
fn split_equality(tie: &Expr) -> Option<(Expr, Expr)> {
    let ExprKind::Call { operator, args, .. } = &tie.kind else { return None };
    let row = Registry::get().operator(*operator)?;
    let [left, right] = &args[..] else { return None };
    let only = |e: &Expr, level: u16| {
        let mut levels = vec![];
        e.walk(&mut |e| {
            if let ExprKind::Column(c) = &e.kind {
                levels.push(c.levels_up);
            }
        });
        !levels.is_empty() && levels.iter().all(|l| *l == level)
    };
    // Two types may call equal what one of them distinguishes, but not integers.
    let integer = |ty| matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8);
    if row.name != "=" || !(row.left == row.right || integer(row.left) && integer(row.right)) {
        return None;
    }
    match (only(left, 1), only(right, 0), only(left, 0), only(right, 1)) {
        (true, true, ..) => Some((left.clone(), right.clone())),
        (.., true, true) => Some((right.clone(), left.clone())),
        _ => None,
    }
}

fn equality(function: Oid) -> Option<Oid> {
    Registry::get().equality(function).map(|o| o.oid)
}

/// Whether an expression over aggregates is null when there are no rows.
fn null_without_rows(e: &Expr) -> bool {
    match &e.kind {
        ExprKind::Aggregate(call) => {
            let name = Registry::get().proc(call.function).map_or("", |p| p.name);
            matches!(name, "sum" | "avg" | "min" | "max")
        }
        ExprKind::Call { function, args, .. } => {
            let strict = Registry::get().proc(*function).is_some_and(|p| p.strict);
            strict && !is_volatile(e) && args.iter().any(null_without_rows)
        }
        ExprKind::Cast { arg, .. } => null_without_rows(arg),
        _ => false,
    }
}

/// Whether expressions are columns of tables that cannot be null, and stay so in FROM.
fn never_null(exprs: &[Expr], query: &Query) -> bool {
    fn inner(item: &FromItem) -> bool {
        match item {
            FromItem::Range(_) => true,
            FromItem::Join { kind, left, right, .. } => {
                matches!(kind, JoinKind::Inner | JoinKind::Cross) && inner(left) && inner(right)
            }
        }
    }
    let not_null = |e: &Expr| {
        let ExprKind::Column(c) = &e.kind else { return false };
        let entry = query.ranges.get(c.range.0 as usize).filter(|_| c.levels_up == 0);
        match entry.map(|entry| &entry.kind) {
            Some(FromKind::Table(table)) => match &**table {
                Descriptor::Table(table) => {
                    table.columns.iter().any(|column| column.number == c.column && column.not_null)
                }
                _ => false,
            },
            _ => false,
        }
    };
    query.from.iter().all(inner) && exprs.iter().all(not_null)
}

fn outputs_never_null(query: &Query) -> bool {
    let outputs: Vec<Expr> = query.targets.iter().filter(|t| !t.junk).map(|t| t.expr.clone()).collect();
    let plain = query.set_op.is_none() && query.grouping_sets.is_none();
    plain && never_null(&outputs, query)
}
