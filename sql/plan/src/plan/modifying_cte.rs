//! Statements with data-modifying CTEs. All parts see one snapshot; each modification runs once and to
//! its end, whether its rows are read or not.
//!
//! A part runs just before the first one that reads its rows. Modifications that nobody reads come after the
//! statement itself, as in PostgreSQL: `WITH d AS (DELETE …) INSERT …` does not free a key for the INSERT.

use super::PlanKind;
use super::choose::{Reader, plan_query};
use super::modify::{Around, Effect, ModifyPlan, RowExprs, RowStage, given, over_cte, plan_modify};
use super::prepare::PlanContext;
use crate::plan::QueryPlan;
use sql_catalog::ir::{
    Bound, ColumnRef, Cte, CteBody, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind,
    Modify, OutputColumn, Query, Rewrite, Target,
};
use sql_types::Result;
use std::collections::BTreeSet;

/// The parts in their order, the statement itself among them.
#[derive(Debug)]
pub struct PartsPlan {
    pub parts: Vec<Part>,
    /// Whether a query among them calls a volatile function that runs statements.
    pub calls_functions: bool,
}

#[derive(Debug)]
pub struct Part {
    /// The WITH query that this is; `None`: the statement itself.
    pub index: Option<u32>,
    /// Of the WITH query.
    pub name: Option<String>,
    pub kind: PlanKind,
    /// Positions of later parts whose BEFORE statement triggers fire before this one runs, since they request its rows.
    pub begins: Vec<usize>,
    /// For an INSERT that takes each row of the part before it at once, as in PostgreSQL: this replaces its source.
    pub piped: Option<RowStage>,
}

/// Plans a statement with data-modifying CTEs, or volatile ones that it shares; `None`: it has none.
pub(super) fn plan_parts(
    cx: &PlanContext,
    bound: &mut Bound,
) -> Result<Option<(PartsPlan, Option<Vec<OutputColumn>>)>> {
    let query = match &*bound {
        Bound::Query(query) => query,
        Bound::Modify(modify) => &modify.query,
        Bound::Rewritten(_) => return Ok(None),
    };
    let modifies = |cte: &Cte| matches!(cte.body, CteBody::Modify(_));
    if !query.ctes.iter().any(modifies) && !matches!(&*bound, Bound::Modify(it) if repeats_volatile(cx, it)) {
        return Ok(None);
    }
    let calls_functions = Effect::of_query(query, &cx.catalog) == Effect::Statements;
    let ctes = query.ctes.clone();
    let has_changes = ctes.iter().any(modifies);
    let is_part: Vec<bool> = ctes.iter().map(|cte| has_changes || runs_once(cx, cte)).collect();
    let as_read = |(at, cte): (usize, &Cte)| if is_part[at] { given(cte, at as u32) } else { cte.clone() };
    let handed: Vec<Cte> = ctes.iter().enumerate().map(as_read).collect();
    let mut order =
        PartOrder { cx, ctes: &ctes, handed: &handed, is_part, visited: BTreeSet::new(), parts: vec![] };
    let mut read = vec![];
    let (kind, columns) = match bound {
        Bound::Query(query) => {
            query.ctes.clone_from(&handed);
            query.for_each_query(0, &mut |query, depth| read.extend(ctes_read(query, depth)));
            let columns = super::prepare::output_columns(&query.targets);
            (plan_query(cx, std::mem::take(query), Reader::Client)?, Some(columns))
        }
        Bound::Modify(modify) => {
            modify.query.ctes.clone_from(&handed);
            modify.for_each_query(0, &mut |query, depth| read.extend(ctes_read(query, depth)));
            let (plan, columns) = plan_modify(cx, modify, Around::default())?;
            (PlanKind::Modify(Box::new(plan)), columns)
        }
        Bound::Rewritten(_) => return Ok(None),
    };
    let piped = match &*bound {
        Bound::Modify(modify) => over_cte(modify, 0, &cx.catalog)?,
        Bound::Query(_) | Bound::Rewritten(_) => None,
    };
    order.add(Part { index: None, name: None, kind, begins: vec![], piped }, read)?;
    for index in (0..ctes.len() as u32).rev().filter(|index| modifies(&ctes[*index as usize])) {
        order.add_cte(index)?;
    }
    Ok(Some((PartsPlan { parts: order.parts, calls_functions }, columns)))
}

/// Puts each part behind those that it reads.
struct PartOrder<'a> {
    cx: &'a PlanContext,
    ctes: &'a [Cte],
    /// The same as their readers see them.
    handed: &'a [Cte],
    /// Whether each is computed whole and handed over. The others stay in the queries that read them.
    is_part: Vec<bool>,
    visited: BTreeSet<u32>,
    parts: Vec<Part>,
}

impl PartOrder<'_> {
    fn add(&mut self, mut part: Part, read: Vec<u32>) -> Result<()> {
        let first = self.parts.len();
        read.iter().try_for_each(|index| self.add_cte(*index))?;
        if read.len() != 1 || !self.parts[first..].last().is_some_and(|source| needs_pipe(source, &part)) {
            part.piped = None;
        }
        let position = self.parts.len();
        if let Some(first) = self.parts.get_mut(first) {
            first.begins.insert(0, position);
        }
        self.parts.push(part);
        Ok(())
    }

    fn add_cte(&mut self, index: u32) -> Result<()> {
        sql_types::stack::check()?;
        if !self.visited.insert(index) {
            return Ok(());
        }
        let (cte, before, mut read) = (&self.ctes[index as usize], &self.handed[..index as usize], vec![]);
        let mut note = |query: &Query, depth| read.extend(ctes_read(query, depth).filter(|it| *it < index));
        let mut piped = None;
        let kind = match &cte.body {
            CteBody::Modify(modify) => {
                modify.for_each_query(1, &mut note);
                piped = over_cte(modify, 1, &self.cx.catalog)?;
                PlanKind::Modify(Box::new(plan_modify(self.cx, modify, Around(Some(before)))?.0))
            }
            CteBody::Query(query) => {
                query.for_each_query(1, &mut note);
                PlanKind::Query(Box::new(QueryPlan::new(all_of(before, cte.clone()))))
            }
        };
        if !self.is_part[index as usize] {
            return read.into_iter().try_for_each(|index| self.add_cte(index));
        }
        self.add(Part { index: Some(index), name: Some(cte.name.clone()), kind, begins: vec![], piped }, read)
    }
}

/// Whether triggers or functions can tell in which order the rows of two parts change, and `source` gives its own singly.
fn needs_pipe(source: &Part, reader: &Part) -> bool {
    let (PlanKind::Modify(source), PlanKind::Modify(reader)) = (&source.kind, &reader.kind) else {
        return false;
    };
    (source.takes_rows_singly() || reader.takes_rows_singly())
        && !matches!(source.returning, Some(RowExprs::Query { .. }))
}

/// The rows of one WITH query, after those before it.
fn all_of(before: &[Cte], cte: Cte) -> Query {
    let columns: Vec<FromColumn> = (1..)
        .zip(&cte.columns)
        .map(|(number, (name, ty))| FromColumn { name: name.clone(), ty: *ty, number })
        .collect();
    let range = FromIndex(0);
    let targets = columns.iter().map(|c| {
        let column = ColumnRef { levels_up: 0, range, column: c.number };
        Target::of(Expr::new(ExprKind::Column(column), c.ty))
    });
    let kind = FromKind::Cte { levels_up: 0, index: before.len() as u32 };
    Query {
        targets: targets.collect(),
        ranges: vec![FromEntry { kind, alias: cte.name.clone(), columns }],
        from: vec![FromItem::Range(range)],
        ctes: before.iter().cloned().chain([cte]).collect(),
        ..Query::default()
    }
}

/// The WITH queries of the statement in the FROM of a query that is `depth` levels inside it.
fn ctes_read(query: &Query, depth: u16) -> impl Iterator<Item = u32> {
    query.ranges.iter().filter_map(move |entry| match entry.kind {
        FromKind::Cte { levels_up, index } if levels_up == depth => Some(index),
        _ => None,
    })
}

fn runs_once(cx: &PlanContext, cte: &Cte) -> bool {
    !matches!(&cte.body, CteBody::Query(query) if query.properties(Some(&cx.catalog)).allows(Rewrite::Move))
}

/// Whether a volatile WITH query has to be a part in order to run only once: the subqueries of SET, RETURNING and the
/// like may be queries of their own.
fn repeats_volatile(cx: &PlanContext, modify: &Modify) -> bool {
    let is_volatile =
        |cte: &Cte| matches!(&cte.body, CteBody::Query(it) if it.properties(Some(&cx.catalog)).is_volatile);
    if !modify.query.ctes.iter().any(is_volatile) {
        return false;
    }
    let mut is_read = false;
    let mut in_subqueries = |expr: &Expr, depth| {
        expr.walk(&mut |e| {
            let ExprKind::Subquery(subquery) = &e.kind else { return };
            subquery
                .query
                .for_each_query(depth + 1, &mut |it, depth| is_read |= ctes_read(it, depth).count() > 0);
        });
    };
    modify.for_each_expr(&mut |expr| in_subqueries(expr, 0));
    modify.for_each_query(0, &mut |query, depth| query.for_each_expr(&mut |expr| in_subqueries(expr, depth)));
    is_read
}

impl PartsPlan {
    pub fn modifications(&self) -> impl Iterator<Item = &ModifyPlan> {
        self.parts.iter().filter_map(|part| match &part.kind {
            PlanKind::Modify(modify) => Some(&**modify),
            _ => None,
        })
    }

    /// The statement's own command in PostgreSQL's messages.
    pub fn command(&self) -> &'static str {
        match self.parts.iter().find(|part| part.index.is_none()).map(|part| &part.kind) {
            Some(PlanKind::Modify(modify)) => modify.command(),
            _ => "SELECT",
        }
    }
}
