//! Virtual columns are computed when they are read: their expressions replace the references to them.
//!
//! That happens between the check of privileges, which concerns the column itself, and planning. A query over a parent has only
//! the parent's range, so it shows the parent's expression for the rows of all children.

use sql_catalog::catalog::{CatalogSnapshot, Column, Descriptor, TableDescriptor};
use sql_catalog::ir::expand::{expand_own_row, may_be_absent, unless_absent};
use sql_catalog::ir::{
    Bound, CastKind, ColumnRef, ConflictAction, CteBody, Expr, ExprKind, FromEntry, FromIndex, FromItem,
    InsertSource, MergeAction, Modify, ModifyKind, Query, rewrite,
};
use sql_types::Result;

use super::security::all_of;
use super::{bind_stored_expr, conjuncts_of};

pub fn expand(bound: &mut Bound, catalog: &CatalogSnapshot) -> Result<()> {
    match bound {
        Bound::Query(query) => expand_query(query, catalog),
        Bound::Modify(modify) => expand_modify(modify, catalog),
        Bound::Rewritten(rewritten) => rewritten.steps.iter_mut().try_for_each(|step| expand(step, catalog)),
    }
}

pub fn expand_query(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    let mut has_any = false;
    query.for_each_query(0, &mut |query, _| has_any |= names_any(query));
    if !has_any {
        return Ok(());
    }
    // The WITH queries may be modifications, and cannot read the ranges beside them.
    let mut ctes = std::mem::take(&mut query.ctes);
    rewrite::queries(query, &mut |query| in_level(query, catalog))?;
    ctes.iter_mut().try_for_each(|cte| in_cte(&mut cte.body, catalog))?;
    query.ctes = ctes;
    Ok(())
}

/// Expands a stored expression over the row of a table, so that it reads only stored columns.
pub fn expand_row(expr: &mut Expr, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<()> {
    expand_own_row(expr, table, catalog)?;
    rewrite::expr(expr, 0, &mut |e, _| {
        if let ExprKind::Column(own) = e.kind
            && let Some(column) = computed(table, own.column)
        {
            *e = column_value(column, table, catalog)?;
        }
        Ok(())
    })
}

/// The value of a column over the row of its table.
pub fn column_value(column: &Column, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<Expr> {
    let at = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.number };
    let mut value = value_of(column, table, at, catalog)?;
    expand_own_row(&mut value, table, catalog).map(|()| value)
}

fn table_with_any(entry: &FromEntry) -> Option<&TableDescriptor> {
    let Descriptor::Table(table) = &**entry.kind.table()? else { return None };
    table.computed_columns().next().map(|_| table)
}

fn names_any(query: &Query) -> bool {
    query.ranges.iter().any(|entry| table_with_any(entry).is_some())
}

fn computed(table: &TableDescriptor, number: i16) -> Option<&Column> {
    table.computed_columns().find(|column| column.number == number)
}

/// The column's expression over the row that `at` refers to.
fn value_of(
    column: &Column,
    table: &TableDescriptor,
    at: ColumnRef,
    catalog: &CatalogSnapshot,
) -> Result<Expr> {
    let mut value = bind_stored_expr(
        catalog,
        column.generated.as_deref().unwrap_or("NULL"),
        Some(table),
        Some(column.ty),
    )?;
    rewrite::expr(&mut value, 0, &mut |e, _| {
        if let ExprKind::Column(input) = &mut e.kind {
            *input = ColumnRef { column: input.column, ..at };
        }
        e.at = None;
        Ok(())
    })?;
    // The value has the column's collation, whatever its inputs have.
    let ty = catalog.base_type(column.ty);
    Ok(match value.ty == ty {
        true => value,
        false => {
            Expr::new(ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(value), explicit: false }, ty)
        }
    })
}

fn in_cte(body: &mut CteBody, catalog: &CatalogSnapshot) -> Result<()> {
    match body {
        CteBody::Query(query) => expand_query(query, catalog),
        CteBody::Modify(modify) => expand_modify(modify, catalog),
    }
}

fn in_level(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    if !names_any(query) {
        return Ok(());
    }
    let level = Level::of(query, catalog);
    if query.ranges.iter().filter_map(table_with_any).any(|table| table.row_security.enabled) {
        level.keep_order(query);
    }
    rewrite::query(query, 0, &mut |e, depth| level.replace(e, depth))
}

fn expand_modify(modify: &mut Modify, catalog: &CatalogSnapshot) -> Result<()> {
    let mut has_any = false;
    modify.for_each_query(0, &mut |query, _| has_any |= names_any(query));
    if !has_any {
        return Ok(());
    }
    let mut level = Level::of(&modify.query, catalog);
    // No clause of a MERGE reads a target that has no row.
    level.nullable.retain(|range| *range != FromIndex(0));
    if !modify.uses.is_empty() {
        level.keep_order(&mut modify.query);
    }
    for e in expressions(modify) {
        rewrite::expr(e, 0, &mut |e, depth| match &mut e.kind {
            ExprKind::Subquery(subquery) if depth == 0 => expand_query(&mut subquery.query, catalog),
            _ => level.replace(e, depth),
        })?;
    }
    if let ModifyKind::Insert { source: InsertSource::Query(source), .. } = &mut modify.kind {
        expand_query(source, catalog)?;
    }
    expand_query(&mut modify.query, catalog)
}

/// Every expression of a modification besides those of its `query`.
fn expressions(modify: &mut Modify) -> Vec<&mut Expr> {
    let mut all = Vec::from_iter(modify.returning.iter_mut().map(|target| &mut target.expr));
    all.extend(modify.row_checks.iter_mut().map(|check| &mut check.condition));
    match &mut modify.kind {
        ModifyKind::Insert { source, on_conflict, .. } => {
            if let InsertSource::Values(rows) = source {
                all.extend(rows.iter_mut().flatten());
            }
            if let Some(ConflictAction::Update { set, filter }) =
                on_conflict.as_mut().map(|it| &mut it.action)
            {
                all.extend(set.iter_mut().map(|(_, value)| value).chain(filter));
            }
        }
        ModifyKind::Update { set } => all.extend(set.iter_mut().map(|(_, value)| value)),
        ModifyKind::Delete => {}
        ModifyKind::Merge(clauses) => {
            for clause in clauses {
                all.extend(&mut clause.condition);
                match &mut clause.action {
                    MergeAction::Update { set } => all.extend(set.iter_mut().map(|(_, value)| value)),
                    MergeAction::Insert { values, .. } => all.extend(values),
                    MergeAction::Nothing | MergeAction::Delete => {}
                }
            }
        }
    }
    all
}

/// The ranges of one query.
struct Level<'c> {
    /// Only the tables with virtual columns are there.
    ranges: Vec<Option<FromEntry>>,
    /// Those whose virtual columns can be null whatever their expressions give: by an outer join, or by a grouping set.
    nullable: Vec<FromIndex>,
    catalog: &'c CatalogSnapshot,
}

impl<'c> Level<'c> {
    fn of(query: &Query, catalog: &'c CatalogSnapshot) -> Level<'c> {
        let ranges = query.ranges.iter().map(|entry| table_with_any(entry).map(|_| entry.clone())).collect();
        let mut nullable = vec![];
        query.from.iter().for_each(|item| may_be_absent(item, query.grouping_sets.is_some(), &mut nullable));
        Level { ranges, nullable, catalog }
    }

    /// The range and the table of a reference to a virtual column, or to a whole row with one.
    fn find(&self, e: &Expr, depth: u16) -> Option<(ColumnRef, &FromEntry, &TableDescriptor)> {
        let ExprKind::Column(at) = e.kind else { return None };
        let entry = self.ranges.get(at.range.0 as usize)?.as_ref().filter(|_| at.levels_up == depth)?;
        let table = table_with_any(entry)?;
        (at.column == 0 || computed(table, at.column).is_some()).then_some((at, entry, table))
    }

    fn replace(&self, e: &mut Expr, depth: u16) -> Result<()> {
        let Some((at, entry, table)) = self.find(e, depth) else { return Ok(()) };
        let value = |number, ty| match computed(table, number) {
            Some(column) => value_of(column, table, at, self.catalog),
            None => Ok(Expr::new(ExprKind::Column(ColumnRef { column: number, ..at }), ty)),
        };
        let new = match at.column {
            0 => {
                let fields = entry.columns.iter().map(|column| value(column.number, column.ty));
                Expr::new(ExprKind::Row(fields.collect::<Result<_>>()?), e.ty)
            }
            number => value(number, e.ty)?,
        };
        *e = if self.nullable.contains(&at.range) { unless_absent(new, at) } else { new };
        Ok(())
    }

    /// The conditions of policies and of security barriers come first. A later predicate that looks harmless can fail once it has
    /// the expression of a virtual column, and so show a hidden row. Such a one is evaluated only where the earlier ones hold.
    fn keep_order(&self, query: &mut Query) {
        let joins = query.from.iter_mut().filter_map(|item| match item {
            FromItem::Join { on, .. } => on.as_mut(),
            FromItem::Range(_) => None,
        });
        for condition in joins.chain(&mut query.filter) {
            let (mut earlier, mut all) = (vec![], vec![]);
            for own in conjuncts_of(condition) {
                let needs_guard = !earlier.is_empty() && rewrite::any(own, &|e| self.find(e, 0).is_some());
                all.push(if needs_guard {
                    own.clone().only_if(&all_of(earlier.clone()))
                } else {
                    own.clone()
                });
                if !own.properties(Some(self.catalog)).has_side_effects {
                    earlier.push(own.clone());
                }
            }
            *condition = all_of(all);
        }
    }
}
