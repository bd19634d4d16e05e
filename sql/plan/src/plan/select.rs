//! SELECT in the row executor: rows of one table, filtered, projected, limited.

use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_catalog::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, Rewrite, RowLock,
};
use sql_types::Result;

use super::QueryPlan;
use super::access::{Access, TableRead};
use super::null_test::for_each_null_tested;
use super::table_read::{Order, Wanted, choose_if, has_volatile, slot_of};
use super::waiting::{needs_steps, sequence_calls, waits};
use crate::expr::{Compiled, compile};
use crate::table::TableCodec;

/// A SELECT over one table, or over no table at all.
#[derive(Debug)]
pub struct SelectPlan {
    /// `None`: one empty row (SELECT without FROM).
    pub read: Option<TableRead>,
    /// Without a table: the WHERE clause.
    pub filter: Option<Compiled>,
    pub targets: Vec<Compiled>,
    /// For each target, the sequences of its calls of `nextval`. `None`: no target has a call that the executor waits for.
    pub sequences: Option<Vec<Box<[Compiled]>>>,
    pub limit: Option<Compiled>,
    pub offset: Option<Compiled>,
    /// One row by its key and plain expressions: it can be served from memory.
    pub immediate: bool,
    /// A target or the filter calls a volatile function, so no row may be looked at ahead of its turn.
    pub is_volatile: bool,
    /// The clause that locks the table's rows.
    pub lock: Option<RowLock>,
    /// The row's key goes out behind the targets, for a cursor.
    pub shows_key: bool,
    /// For the values with which it would read many more rows than it gives: see `choose`.
    pub(super) otherwise: Option<Box<QueryPlan>>,
}

/// Plans a query over one table at most; `None`: it does more than read it.
pub fn plan_select(query: &Query, catalog: &CatalogSnapshot) -> Result<Option<SelectPlan>> {
    let Some(source) = source_of(query) else { return Ok(None) };
    if !fits(query) {
        return Ok(None);
    }
    let visible = query.targets.iter().filter(|t| !t.junk).map(|t| &t.expr);
    let constant = |e: &Option<Expr>| e.as_ref().map(|e| compile(e, &|_| None)).transpose();
    let (limit, offset) = (constant(&query.limit)?, constant(&query.offset)?);
    let sequences = |slot_of: &dyn Fn(ColumnRef) -> Option<usize>| {
        let of_each = || visible.clone().map(|e| sequence_calls(e, slot_of)).collect::<Result<Vec<_>>>();
        visible.clone().any(waits).then(of_each).transpose()
    };
    let is_volatile = query.targets.iter().map(|t| &t.expr).chain(&query.filter).any(has_volatile);
    let SelectSource::Table(range, descriptor) = source else {
        if !query.order_by.is_empty() {
            return Ok(None);
        }
        return Ok(Some(SelectPlan {
            read: None,
            filter: constant(&query.filter)?,
            sequences: sequences(&|_| None)?,
            targets: visible.map(|e| compile(e, &|_| None)).collect::<Result<_>>()?,
            limit,
            offset,
            immediate: false,
            is_volatile,
            lock: None,
            shows_key: false,
            otherwise: None,
        }));
    };
    let Descriptor::Table(table) = descriptor else { return Ok(None) };
    let codec = TableCodec::of(catalog, table.oid)?;
    let width = codec.width();
    let wanted = wanted_columns(visible.clone().chain(&query.filter), range, width);
    let Some(all) = wanted else { return Ok(None) };
    let wanted = match wanted_columns(visible.clone(), range, width).filter(|_| query.locking.is_empty()) {
        Some(outputs) => {
            let null_tested = null_tested_columns(visible.clone().chain(&query.filter), range, width);
            Wanted { all, outputs, null_tested }
        }
        None => all.into(),
    };
    let (filter, limited) = (query.filter.as_ref(), query.limit.is_some());
    let Some(read) = choose_if(&codec, range, filter, &query.order_by, limited, wanted, Order::Required)?
    else {
        return Ok(None);
    };
    let sequences = sequences(&|c| slot_of(c, range, width))?;
    let targets = visible.map(|e| compile(e, &|c| slot_of(c, range, width))).collect::<Result<_>>()?;
    let lock = query.lock_on(range).copied();
    let one = matches!(read.access, Access::Key(_)) && limit.is_none() && offset.is_none();
    let immediate = !is_volatile && one && lock.is_none();
    Ok(Some(SelectPlan {
        read: Some(read),
        filter: None,
        targets,
        sequences,
        limit,
        offset,
        immediate,
        is_volatile,
        lock,
        shows_key: false,
        otherwise: None,
    }))
}

enum SelectSource<'q> {
    Nothing,
    Table(FromIndex, &'q Descriptor),
}

fn source_of(query: &Query) -> Option<SelectSource<'_>> {
    match &query.from[..] {
        [] => Some(SelectSource::Nothing),
        [FromItem::Range(range)] => match &query.ranges.get(range.0 as usize)?.kind {
            FromKind::Table(descriptor) => Some(SelectSource::Table(*range, descriptor)),
            _ => None,
        },
        _ => None,
    }
}

/// Whether the row executor has everything that the query requests.
fn fits(query: &Query) -> bool {
    let exprs =
        query.targets.iter().map(|t| &t.expr).chain(&query.filter).chain(&query.limit).chain(&query.offset);
    query.samples.is_empty()
        && is_one_select(query)
        && exprs.into_iter().all(is_scalar)
        && !needs_row_program(query)
}

/// Whether side effects are due where the row executor has none: it skips the select list under OFFSET, and waits only between
/// two targets.
fn needs_row_program(query: &Query) -> bool {
    let is_skipped = |e: &Expr| query.offset.is_some() && !e.properties(None).allows(Rewrite::Prefetch);
    query.filter.iter().chain(&query.limit).chain(&query.offset).any(waits)
        || query.targets.iter().any(|target| is_skipped(&target.expr) || needs_steps(&target.expr))
}

/// Whether a query is one SELECT whose rows are not grouped, compared with each other or taken from WITH.
pub(super) fn is_one_select(query: &Query) -> bool {
    query.group_by.is_empty()
        && query.grouping_sets.is_none()
        && !query.aggregated
        && query.having.is_none()
        && query.windows.is_empty()
        && matches!(query.distinct, Distinct::No)
        && !query.with_ties
        && query.set_op.is_none()
        && query.ctes.is_empty()
}

/// Whether an expression can be evaluated a row at a time without waiting: a user-defined function runs statements.
pub(super) fn is_scalar(expr: &Expr) -> bool {
    let mut scalar = true;
    expr.walk(&mut |e| {
        scalar &= match &e.kind {
            ExprKind::Subquery(_)
            | ExprKind::Aggregate(_)
            | ExprKind::Window(_)
            | ExprKind::SetCall { .. }
            | ExprKind::Grouping(_) => false,
            ExprKind::Call { function, .. } => !function.runs_statements(),
            _ => true,
        };
    });
    scalar
}

/// Positions of the columns that the expressions read; `None` when one is not a plain column
/// (whole rows, system columns).
pub(super) fn wanted_columns<'e>(
    exprs: impl Iterator<Item = &'e Expr>,
    range: FromIndex,
    width: usize,
) -> Option<Vec<usize>> {
    let mut wanted = vec![];
    let mut plain = true;
    for expr in exprs {
        expr.walk(&mut |e| {
            if let ExprKind::Column(column) = &e.kind {
                match slot_of(*column, range, width) {
                    Some(slot) if !wanted.contains(&slot) => wanted.push(slot),
                    Some(_) => {}
                    None => plain = false,
                }
            }
        });
    }
    plain.then_some(wanted)
}

/// Positions of the columns that the expressions read only in null tests.
fn null_tested_columns<'e>(
    exprs: impl Iterator<Item = &'e Expr> + Clone,
    range: FromIndex,
    width: usize,
) -> Vec<usize> {
    let slot = |e: &Expr| match e.kind {
        ExprKind::Column(column) => slot_of(column, range, width),
        _ => None,
    };
    let mut tested: Vec<usize> = vec![];
    exprs.clone().for_each(|e| for_each_null_tested(e, &mut |operand| tested.extend(slot(operand))));
    if tested.is_empty() {
        return tested;
    }
    let mut other_uses = vec![0_usize; width];
    exprs.for_each(|e| e.walk(&mut |e| slot(e).into_iter().for_each(|at| other_uses[at] += 1)));
    tested.iter().for_each(|at| other_uses[*at] -= 1);
    tested.retain(|at| other_uses[*at] == 0);
    tested
}
