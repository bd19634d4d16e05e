//! Names that stand for several columns: a join's merged columns, and whole rows.

use super::rewrite;
use crate::catalog::{CatalogSnapshot, Column, TableDescriptor};
use crate::ir::{
    ColumnRef, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Query,
    TABLE_OID, Target,
};
use rustc_hash::FxHashMap;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

/// Ranges from here on are columns that planning made.
pub const FIRST_MADE: u32 = 1 << 30;

/// What the ranges of one query stand for.
struct Meanings {
    joins: FxHashMap<FromIndex, Vec<Expr>>,
    rows: FxHashMap<FromIndex, Expr>,
}

/// Replaces join columns with their inputs' columns, and whole-row references with row constructors, in everything that reads
/// the query's ranges.
pub fn expand_ranges(query: &mut Query) -> Result<()> {
    let joins = query.ranges.iter().enumerate().filter_map(|(i, entry)| match &entry.kind {
        FromKind::Join { merged } => Some((FromIndex(i as u32), merged.clone())),
        _ => None,
    });
    let joins = joins.collect();
    let mut absent = vec![];
    query.from.iter().for_each(|item| may_be_absent(item, false, &mut absent));
    let rows = (0..query.ranges.len() as u32).map(FromIndex);
    let rows = rows.map(|range| Ok((range, whole_row(query, range, absent.contains(&range))?)));
    let meanings = Meanings { joins, rows: rows.collect::<Result<_>>()? };
    rewrite::query(query, 0, &mut |e, depth| expand(e, depth, &meanings))
}

/// Expands `tableoid` and whole-row references in a table's stored expression.
pub fn expand_own_row(expr: &mut Expr, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<()> {
    rewrite::replace(expr, &mut |e| {
        let ExprKind::Column(own) = &e.kind else { return Ok(None) };
        let field = |c: &Column| {
            Expr::new(ExprKind::Column(ColumnRef { column: c.number, ..*own }), catalog.base_type(c.ty))
        };
        Ok(match own.column {
            TABLE_OID => Some(Expr::constant(Datum::Oid(table.oid), e.ty)),
            0 => Some(Expr::new(ExprKind::Row(table.live_columns().map(field).collect()), e.ty)),
            _ => None,
        })
    })
}

/// The ranges for which an outer join may have no row.
pub fn may_be_absent(item: &FromItem, absent: bool, out: &mut Vec<FromIndex>) {
    match item {
        FromItem::Range(range) if absent => out.push(*range),
        FromItem::Range(_) => {}
        FromItem::Join { kind, left, right, .. } => {
            may_be_absent(left, absent || matches!(kind, JoinKind::Right | JoinKind::Full), out);
            may_be_absent(right, absent || matches!(kind, JoinKind::Left | JoinKind::Full), out);
        }
    }
}

/// A value over the row of a table that `at` refers to, or null where an outer join has no such row.
pub fn unless_absent(value: Expr, at: ColumnRef) -> Expr {
    let arg =
        Box::new(Expr::new(ExprKind::Column(ColumnRef { column: TABLE_OID, ..at }), TypeRef::of(Oid::OID)));
    value.only_if(&Expr::new(ExprKind::IsNull { arg, negated: true }, TypeRef::of(Oid::BOOL)))
}

/// The columns as a row; NULL where there is none, which is not a row of nulls.
fn whole_row(query: &mut Query, range: FromIndex, may_be_absent: bool) -> Result<Expr> {
    let column = |number| ExprKind::Column(ColumnRef { levels_up: 0, range, column: number });
    let entry = &query.ranges[range.0 as usize];
    let fields = entry.columns.iter().map(|c| Expr::new(column(c.number), c.ty)).collect();
    let record = TypeRef::of(Oid::RECORD);
    let row = Expr::new(ExprKind::Row(fields), record);
    if !may_be_absent {
        return Ok(row);
    }
    // Every row of a table has the table's number. Without a presence column a row of nulls looks like a missing row.
    let presence_column = match entry.kind {
        FromKind::Table(_) | FromKind::PartitionTree(_) => {
            Expr::new(column(TABLE_OID), TypeRef::of(Oid::OID))
        }
        _ => add_presence_column(query, range)?.unwrap_or_else(|| row.clone()),
    };
    let is_null = ExprKind::IsNull { arg: Box::new(presence_column), negated: false };
    let none = Expr::new(ExprKind::Const(Datum::Null), record);
    let arms = vec![(Expr::new(is_null, TypeRef::of(Oid::BOOL)), none)];
    Ok(Expr::new(ExprKind::Case { operand: None, arms, otherwise: Some(Box::new(row)) }, record))
}

/// Gives a range whose whole row is read one more column, which is null only where a join finds no row.
fn add_presence_column(query: &mut Query, range: FromIndex) -> Result<Option<Expr>> {
    let mut is_read = false;
    query.for_each_query(0, &mut |inner, levels_up| {
        let is_row = |e: &Expr| matches!(e.kind, ExprKind::Column(c) if c == ColumnRef { levels_up, range, column: 0 });
        inner.for_each_expr(&mut |e| is_read |= rewrite::any(e, &is_row));
    });
    if !is_read {
        return Ok(None);
    }
    let entry = &mut query.ranges[range.0 as usize];
    let (ty, number) = (TypeRef::of(Oid::INT8), entry.columns.len() as i16 + 1);
    let presence_column = Target::of(Expr::constant(Datum::Int8(1), ty));
    match &mut entry.kind {
        FromKind::Functions { ordinality: ordinality @ false, .. } => *ordinality = true,
        FromKind::Subquery { query: inner, .. }
            if inner.set_op.is_none() && inner.targets.len() == entry.columns.len() =>
        {
            inner.targets.push(presence_column);
        }
        FromKind::Subquery { .. } | FromKind::Cte { .. } | FromKind::Given(_) => {
            wrap_in_subquery(entry, presence_column)?
        }
        // The others have a column that is never null.
        _ => return Ok(None),
    }
    entry.columns.push(FromColumn { name: String::new(), ty, number });
    Ok(Some(Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column: number }), ty)))
}

/// Replaces a range with `(SELECT *, extra FROM range)`.
fn wrap_in_subquery(entry: &mut FromEntry, extra: Target) -> Result<()> {
    let range = FromIndex(0);
    let mut query =
        Query { ranges: vec![entry.clone()], from: vec![FromItem::Range(range)], ..Query::default() };
    rewrite::shift_ctes(&mut query, 0)?;
    rewrite::query(&mut query, 0, &mut |e, depth| {
        if let ExprKind::Column(column) = &mut e.kind {
            column.levels_up += u16::from(column.levels_up >= depth);
        }
        Ok(())
    })?;
    let column = |c: &FromColumn| {
        Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column: c.number }), c.ty)
    };
    query.targets = entry.columns.iter().map(column).map(Target::of).chain([extra]).collect();
    let lateral = match &mut query.ranges[0].kind {
        FromKind::Subquery { lateral, .. } => std::mem::take(lateral),
        _ => false,
    };
    entry.kind = FromKind::Subquery { query: Box::new(query), lateral };
    Ok(())
}

/// The replacement comes from the query that owns the range, so its own columns are as many levels up.
fn expand(e: &mut Expr, depth: u16, meanings: &Meanings) -> Result<()> {
    let ExprKind::Column(column) = &e.kind else { return Ok(()) };
    if column.levels_up != depth || column.range.0 >= FIRST_MADE {
        return Ok(());
    }
    let mut new = match (column.column, meanings.joins.get(&column.range)) {
        (0, _) => {
            let row = meanings.rows.get(&column.range).cloned();
            let row = row.ok_or_else(|| SqlError::internal("a row of no range"))?;
            match row.kind {
                ExprKind::Case { operand, arms, otherwise } => {
                    let otherwise = otherwise.map(|row| Box::new(Expr { ty: e.ty, ..*row }));
                    Expr::new(ExprKind::Case { operand, arms, otherwise }, e.ty)
                }
                row => Expr::new(row, e.ty),
            }
        }
        (number, Some(merged)) => {
            let at = usize::try_from(number - 1).ok().and_then(|at| merged.get(at));
            at.cloned().ok_or_else(|| SqlError::internal("column number of a join"))?
        }
        _ => return Ok(()),
    };
    rewrite::expr(&mut new, depth, &mut |e, at| {
        if let ExprKind::Column(column) = &mut e.kind
            && column.levels_up == at - depth
        {
            column.levels_up = at;
            return expand(e, at, meanings);
        }
        Ok(())
    })?;
    *e = new;
    Ok(())
}
