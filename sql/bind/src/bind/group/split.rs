//! Splits a grouping query in two, so that its subqueries read aggregates and keys as plain outer columns.
//!
//! `SELECT (SELECT … max(t.a)) FROM t GROUP BY b HAVING h` becomes
//! `SELECT (SELECT … g.m) FROM (SELECT max(t.a) AS m, … FROM t GROUP BY b) g WHERE h`.

use super::{copy_keys_to_outputs, is_constant, variant};
use crate::bind::aggregate::aggregate_level;
use crate::bind::collation::output_type;
use crate::bind::select::output_columns;
use crate::bind::walk::same;
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, Offset, Query, Target, rewrite,
};
use sql_types::Result;
use std::cmp::Reverse;
use std::mem::take;

/// The range of the grouped values while the query still has its own ranges.
const GROUPED: FromIndex = FromIndex(u32::MAX);

/// The select list of the inner query.
#[derive(Default)]
struct GroupedValues(Vec<Target>);

impl GroupedValues {
    /// Replaces `e`, which is `depth` queries inside, with the column that holds `value`.
    fn replace(&mut self, e: &mut Expr, depth: u16, value: Expr) {
        let known = self.0.iter().position(|target| same(&target.expr, &value));
        let column = known.unwrap_or(self.0.len()) as i16 + 1;
        e.ty = output_type(&value);
        e.kind = ExprKind::Column(ColumnRef { levels_up: depth, range: GROUPED, column });
        if known.is_none() {
            self.0.push(Target::of(value));
        }
    }

    /// Takes the remaining input columns out of an expression, which then reads only the inner query.
    fn extract_columns(&mut self, output: &mut Expr) -> Result<()> {
        rewrite::expr(output, 0, &mut |e, depth| {
            if let Some(column) = input_column(e, depth) {
                let value = Expr::new(ExprKind::Column(column), e.ty);
                self.replace(e, depth, value);
            }
            if let ExprKind::Column(column) = &mut e.kind
                && column.range == GROUPED
            {
                column.range = FromIndex(0);
            }
            Ok(())
        })
    }

    /// Takes the query's aggregates and grouping keys out of an output.
    fn extract(&mut self, output: &mut Expr, keys: &[Expr]) -> Result<()> {
        if let Some(key) = keys.iter().find(|key| same(key, output)) {
            self.replace(output, 0, key.clone());
            return Ok(());
        }
        rewrite::expr(output, 0, &mut |e, depth| {
            if aggregate_level(e) == Some(depth) {
                let value = lifted(e, depth)?;
                self.replace(e, depth, value);
            }
            Ok(())
        })?;
        // A key goes before the keys that are parts of it.
        let mut keys: Vec<&Expr> =
            keys.iter().filter(|key| !matches!(key.kind, ExprKind::Const(_))).collect();
        keys.sort_by_cached_key(|key| {
            let mut nodes = 0_usize;
            key.walk_deep(&mut |_, _| nodes += 1);
            Reverse(nodes)
        });
        keys.into_iter().try_for_each(|key| {
            rewrite::expr(output, 0, &mut |e, depth| {
                if is_key(e, depth, key) {
                    self.replace(e, depth, key.clone());
                }
                Ok(())
            })
        })
    }
}

/// Whether `e`, which is `depth` queries inside, is a grouping key.
pub(super) fn is_key(e: &Expr, depth: u16, key: &Expr) -> bool {
    if depth == 0 {
        return same(e, key);
    }
    if e.ty != key.ty || is_constant(key) {
        return false;
    }
    let mut key = key.clone();
    rewrite::sink(&mut key, depth).is_ok() && same(e, &key)
}

/// An expression as it reads `by` queries further out.
fn lifted(e: &Expr, by: u16) -> Result<Expr> {
    let mut moved = e.clone();
    rewrite::expr(&mut moved, 0, &mut |e, depth| {
        match &mut e.kind {
            ExprKind::Column(column) if column.levels_up >= depth => column.levels_up -= by,
            ExprKind::Subquery(subquery) if depth == 0 => {
                rewrite::move_ctes(&mut subquery.query, 1, -(by as i16))?
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(moved)
}

fn input_column(e: &Expr, depth: u16) -> Option<ColumnRef> {
    match e.kind {
        ExprKind::Column(c) if c.levels_up == depth && c.range != GROUPED => {
            Some(ColumnRef { levels_up: 0, ..c })
        }
        _ => None,
    }
}

/// The columns that an output reads outside aggregates and keys, in its subqueries too.
pub(super) fn ungrouped_columns(output: &Expr, keys: &[Expr]) -> Result<Vec<(ColumnRef, Offset)>> {
    let (mut rest, mut columns) = (output.clone(), vec![]);
    GroupedValues::default().extract(&mut rest, keys)?;
    rest.walk_deep(&mut |e, depth| columns.extend(input_column(e, depth).map(|c| (c, e.at))));
    Ok(columns)
}

pub(in crate::bind) fn split(query: &mut Query) -> Result<()> {
    let (mut values, keys) = (GroupedValues::default(), take(&mut query.group_by));
    query.for_each_output(&mut |output| {
        values.extract(output, &keys)?;
        // The columns that are left depend on a primary key.
        values.extract_columns(output)
    })?;
    let mut inner = take_grouping(query, keys, values.0);
    copy_keys_to_outputs(&mut inner)?;
    separate_constant_keys(&mut inner);
    over_subquery(query, inner, "*GROUP*")?;
    query.filter = query.having.take();
    Ok(())
}

/// Folding would make one key of `1 + 1` and `2`, which different grouping sets may have.
fn separate_constant_keys(query: &mut Query) {
    if query.grouping_sets.is_none() {
        return;
    }
    let constants: Vec<Expr> =
        query.group_by.iter().filter(|key| is_constant(key) && !key.returns_set()).cloned().collect();
    let separate = |e: &mut Expr| {
        if let Some(at) = constants.iter().position(|key| same(key, e)) {
            *e = variant(constants[at].clone(), at);
        }
    };
    for value in query.targets.iter_mut().map(|target| &mut target.expr).chain(&mut query.group_by) {
        match &mut value.kind {
            ExprKind::Grouping(args) => args.iter_mut().for_each(separate),
            _ => separate(value),
        }
    }
}

/// A key is a copy of the output that it names, so nested subqueries would double at each level.
/// `SELECT x FROM t GROUP BY 1` becomes `SELECT c FROM (SELECT x AS c FROM t) GROUP BY c` for each of `shared`.
pub(in crate::bind) fn share_keys(query: &mut Query, shared: &[Expr]) -> Result<()> {
    let mut values = GroupedValues::default();
    let mut extract = |value: &mut Expr| -> Result<()> {
        rewrite::replace(value, &mut |e| {
            Ok(shared.iter().find(|key| same(key, e)).map(|key| {
                let mut column = Expr::column(GROUPED, 0, key.ty);
                values.replace(&mut column, 0, key.clone());
                column
            }))
        })?;
        values.extract_columns(value)
    };
    query.group_by.iter_mut().try_for_each(&mut extract)?;
    query.for_each_output(&mut extract)?;
    let inner = take_input(query, values.0);
    over_subquery(query, inner, "*SELECT*")
}

/// Moves FROM and WHERE into another query.
fn take_input(query: &mut Query, targets: Vec<Target>) -> Query {
    Query {
        ranges: take(&mut query.ranges),
        from: take(&mut query.from),
        only: take(&mut query.only),
        samples: take(&mut query.samples),
        filter: query.filter.take(),
        targets,
        ..Query::default()
    }
}

/// Moves GROUP BY there too.
fn take_grouping(query: &mut Query, group_by: Vec<Expr>, targets: Vec<Target>) -> Query {
    Query {
        grouping_sets: query.grouping_sets.take(),
        aggregated: take(&mut query.aggregated),
        group_by,
        ..take_input(query, targets)
    }
}

/// Makes `inner`, whose parts were taken from a query, that query's only range, one level further in.
pub(in crate::bind) fn over_subquery(query: &mut Query, mut inner: Query, alias: &str) -> Result<()> {
    rewrite::shift_ctes(&mut inner, 0)?;
    rewrite::query(&mut inner, 0, &mut |e, depth| {
        if let ExprKind::Column(column) = &mut e.kind
            && column.levels_up > depth
        {
            column.levels_up += 1;
        }
        Ok(())
    })?;
    let columns = output_columns(&inner);
    let kind = FromKind::Subquery { query: Box::new(inner), lateral: false };
    query.ranges = vec![FromEntry { kind, alias: alias.into(), columns }];
    query.from = vec![FromItem::Range(FromIndex(0))];
    Ok(())
}
