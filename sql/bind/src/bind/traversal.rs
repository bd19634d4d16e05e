//! SEARCH and CYCLE: columns that a recursive query gets beside its own. With `key` the row of the columns that a clause names:
//!
//! | column | first rows | later rows |
//! |---|---|---|
//! | sequence, depth first | `ARRAY[key]` | `sequence \|\| key` |
//! | sequence, breadth first | `ROW(0, key.*)` | `ROW(depth + 1, key.*)` |
//! | mark | open | closed if `key = ANY (path)`; a closed row has no successors |
//! | path | `ARRAY[key]` | `path \|\| key` |

use super::Binder;
use super::coerce::place;
use super::row_key::record_of;
use super::scope::Clause;
use super::select::output_columns;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    ColumnRef, CycleClause, Distinct, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, Offset,
    Query, SearchClause, Target, Traversal,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::traversal::{Cycle, Search, SearchOrder, WithItem};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef, record};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Ident;

type Columns = [(String, TypeRef)];

/// The working table is in the recursive side, which is inside the one that adds columns, inside the UNION.
const WORKING_LEVELS_UP: u16 = 3;

impl Binder<'_> {
    /// The clauses of a query of WITH that has these columns.
    pub(super) fn traversal(&mut self, with_item: &WithItem<'_>, own: &Columns) -> Result<Traversal> {
        let search = with_item.search.as_ref().map(|search| search_clause(search, own)).transpose()?;
        let cycle = with_item.cycle.as_ref().map(|cycle| self.cycle_clause(cycle, own)).transpose()?;
        if let (Some(search), Some(cycle)) = (&with_item.search, &with_item.cycle) {
            let at = offset_of(search.span);
            reject_same(("search sequence", search.sequence), ("cycle mark", cycle.mark), at)?;
            reject_same(("search sequence", search.sequence), ("cycle path", cycle.path), at)?;
        }
        Ok(Traversal { search, cycle: cycle.map(Box::new) })
    }

    fn cycle_clause(&mut self, cycle: &Cycle<'_>, own: &Columns) -> Result<CycleClause> {
        let at = offset_of(cycle.span);
        let values = cycle.values.iter().map(|value| self.expr_in(Clause::Values, value));
        let values = values.collect::<Result<Vec<_>>>()?;
        let (values, ty) = self.unify(values, "CYCLE")?;
        let Ok([closed, open]) = <[Expr; 2]>::try_from(values) else {
            return Err(syntax("CYCLE takes one value behind TO and one behind DEFAULT", at));
        };
        let (registry, class) = (Registry::get(), self.catalog.class_type(ty.oid));
        if registry.default_btree_opclass(class).is_none() && registry.default_hash_opclass(class).is_none() {
            let message =
                format!("could not identify an equality operator for type {}", self.type_label(ty.oid));
            return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message));
        }
        let by = places("cycle", &cycle.by, own, at)?;
        let mark = new_name("cycle mark", cycle.mark, own, at)?;
        let path = new_name("cycle path", cycle.path, own, at)?;
        reject_same(("cycle mark", cycle.mark), ("cycle path", cycle.path), at)?;
        Ok(CycleClause { by, mark, closed: Expr { ty, ..closed }, open: Expr { ty, ..open }, path })
    }

    /// Both sides of the UNION with the added columns. They were bound one level further in.
    pub(super) fn traversed(
        &mut self,
        name: &str,
        clauses: &Traversal,
        first: Query,
        mut second: Query,
    ) -> Result<(Query, Query)> {
        let reject =
            |state, what: &str| Err(SqlError::new(state, format!("with a SEARCH or CYCLE clause, {what}")));
        if first.set_op.is_some() {
            return reject(SqlState::FEATURE_NOT_SUPPORTED, "the left side of the UNION must be a SELECT");
        }
        if second.set_op.is_some() {
            return reject(SqlState::SYNTAX_ERROR, "the right side of the UNION must be a SELECT");
        }
        let is_working = |entry: &FromEntry| {
            matches!(entry.kind, FromKind::WorkTable { levels_up: WORKING_LEVELS_UP, .. })
        };
        let Some(working) = second.ranges.iter().position(is_working) else {
            let what = format!(
                "the recursive reference to WITH query \"{name}\" must be at the top level of its right-hand SELECT"
            );
            return reject(SqlState::FEATURE_NOT_SUPPORTED, &what);
        };
        let width = second.targets.len();
        if matches!(second.distinct, Distinct::All) {
            second.distinct = Distinct::On(second.targets.iter().map(|target| target.expr.clone()).collect());
        }
        let range = FromIndex(working as u32);
        let before = second.ranges[working].columns.iter().skip(width);
        second.targets.extend(before.map(|c| Target::of(column(range, c.number, c.ty))));
        Ok((first_rows(self.catalog, clauses, over(first)), self.later_rows(clauses, over(second), width)?))
    }

    /// `query` gives `width` columns of its own, then the added ones of the row that it came from.
    fn later_rows(&mut self, clauses: &Traversal, mut query: Query, width: usize) -> Result<Query> {
        let mut before = query.targets.split_off(width).into_iter().map(|target| target.expr);
        let mut next = || before.next().ok_or_else(|| SqlError::internal("a working table without its path"));
        let (own, mut added) = (&query.targets, vec![]);
        if let Some(search) = &clauses.search {
            added.push(match search.order {
                SearchOrder::DepthFirst => {
                    self.operator("||", next()?, key(self.catalog, own, &search.by), None)?
                }
                SearchOrder::BreadthFirst => {
                    let depth = ExprKind::Field { arg: Box::new(next()?), field: 1 };
                    let depth =
                        self.operator("+", Expr::new(depth, TypeRef::of(Oid::INT8)), int8(1), None)?;
                    key_at_depth(self.catalog, depth, own, &search.by)
                }
            });
        }
        if let Some(cycle) = &clauses.cycle {
            let (mark, path, key) = (next()?, next()?, key(self.catalog, own, &cycle.by));
            let was_there = self.scalar_array("=", key.clone(), path.clone(), false, None)?;
            let (arms, otherwise) =
                (vec![(was_there, cycle.closed.clone())], Some(Box::new(cycle.open.clone())));
            added.push(Expr::new(ExprKind::Case { operand: None, arms, otherwise }, cycle.open.ty));
            added.push(self.operator("||", path, key, None)?);
            query.filter = Some(self.operator("<>", mark, cycle.closed.clone(), None)?);
        }
        query.targets.extend(added.into_iter().map(Target::of));
        Ok(query)
    }

    /// Whether `*` passes over a column: an added one, anywhere but in the query that WITH comes before.
    pub(super) fn is_left_out(&self, column: &Expr) -> bool {
        let ExprKind::Column(column) = &column.kind else { return false };
        let up = usize::from(column.levels_up);
        let level = self.levels.iter().rev().nth(up);
        let entry = level.and_then(|level| level.query.ranges.get(column.range.0 as usize));
        let inner = entry.filter(|entry| !matches!(entry.kind, FromKind::Cte { levels_up: 0, .. }));
        inner
            .and_then(|entry| self.cte_read(up, &entry.kind))
            .is_some_and(|cte| column.column as usize + cte.added > cte.columns.len())
    }
}

/// Names and types of the columns after a query's own.
pub(super) fn added_columns(
    catalog: &CatalogSnapshot,
    clauses: &Traversal,
    own: &Columns,
) -> Vec<(String, TypeRef)> {
    let row = |by: &[usize]| record_of(catalog, by.iter().map(|at| own[*at].1));
    let path = |by: &[usize]| TypeRef { oid: Oid::RECORD_ARRAY, ..row(by) };
    let mut columns = vec![];
    if let Some(SearchClause { order, by, sequence }) = &clauses.search {
        columns.push((sequence.clone(), if *order == SearchOrder::DepthFirst { path(by) } else { row(by) }));
    }
    if let Some(cycle) = &clauses.cycle {
        columns.extend([(cycle.mark.clone(), cycle.open.ty), (cycle.path.clone(), path(&cycle.by))]);
    }
    columns
}

/// 42601 for either clause on a query that does not read itself.
pub(super) fn reject_not_recursive(with_item: &WithItem<'_>, at: Offset) -> Result<()> {
    match with_item.search.is_some() || with_item.cycle.is_some() {
        true => Err(syntax("WITH query is not recursive", at)),
        false => Ok(()),
    }
}

fn search_clause(search: &Search<'_>, own: &Columns) -> Result<SearchClause> {
    let at = offset_of(search.span);
    let by = places("search", &search.by, own, at)?;
    Ok(SearchClause {
        order: search.order,
        by,
        sequence: new_name("search sequence", search.sequence, own, at)?,
    })
}

fn places(clause: &str, names: &[&Ident], own: &Columns, at: Offset) -> Result<Vec<usize>> {
    let mut places = vec![];
    for Ident { value: name, .. } in names.iter().copied() {
        let Some(found) = own.iter().position(|(own, _)| own == name) else {
            return Err(syntax(format!("{clause} column \"{name}\" not in WITH query column list"), at));
        };
        if places.contains(&found) {
            let message = format!("{clause} column \"{name}\" specified more than once");
            return Err(place(SqlError::new(SqlState::DUPLICATE_COLUMN, message), at));
        }
        places.push(found);
    }
    Ok(places)
}

fn new_name(what: &str, name: &Ident, own: &Columns, at: Offset) -> Result<String> {
    let name = &name.value;
    match own.iter().any(|(own, _)| own == name) {
        true => {
            Err(syntax(format!("{what} column name \"{name}\" already used in WITH query column list"), at))
        }
        false => Ok(name.clone()),
    }
}

fn reject_same(first: (&str, &Ident), second: (&str, &Ident), at: Offset) -> Result<()> {
    match first.1.value == second.1.value {
        true => Err(syntax(format!("{} column name and {} column name are the same", first.0, second.0), at)),
        false => Ok(()),
    }
}

fn syntax(message: impl Into<String>, at: Offset) -> SqlError {
    place(SqlError::new(SqlState::SYNTAX_ERROR, message), at)
}

/// `SELECT * FROM (side)`.
fn over(side: Query) -> Query {
    let (range, columns) = (FromIndex(0), output_columns(&side));
    let targets =
        columns.iter().map(|c| Target { name: c.name.clone(), ..Target::of(column(range, c.number, c.ty)) });
    let targets = targets.collect();
    let kind = FromKind::Subquery { query: Box::new(side), lateral: false };
    let ranges = vec![FromEntry { kind, alias: "*SELECT*".into(), columns }];
    Query { ranges, from: vec![FromItem::Range(range)], targets, ..Query::default() }
}

fn first_rows(catalog: &CatalogSnapshot, clauses: &Traversal, mut query: Query) -> Query {
    let (own, mut added) = (&query.targets, vec![]);
    let path = |by: &[usize]| {
        let kind =
            ExprKind::Array { element: Oid::RECORD, items: vec![key(catalog, own, by)], nested: false };
        Expr::new(kind, TypeRef::of(Oid::RECORD_ARRAY))
    };
    if let Some(search) = &clauses.search {
        added.push(match search.order {
            SearchOrder::DepthFirst => path(&search.by),
            SearchOrder::BreadthFirst => key_at_depth(catalog, int8(0), own, &search.by),
        });
    }
    if let Some(cycle) = &clauses.cycle {
        added.extend([cycle.open.clone(), path(&cycle.by)]);
    }
    query.targets.extend(added.into_iter().map(Target::of));
    query
}

fn key(catalog: &CatalogSnapshot, own: &[Target], by: &[usize]) -> Expr {
    row(catalog, by.iter().map(|at| (&own[*at].name[..], own[*at].expr.clone())).collect())
}

fn key_at_depth(catalog: &CatalogSnapshot, depth: Expr, own: &[Target], by: &[usize]) -> Expr {
    let fields = by.iter().map(|at| (&own[*at].name[..], own[*at].expr.clone()));
    row(catalog, [("*DEPTH*", depth)].into_iter().chain(fields).collect())
}

fn row(catalog: &CatalogSnapshot, fields: Vec<(&str, Expr)>) -> Expr {
    let shape = record::shape(fields.iter().map(|(name, _)| *name));
    let ty = record_of(catalog, fields.iter().map(|(_, field)| field.ty)).with_typmod(shape);
    Expr::new(ExprKind::Row(fields.into_iter().map(|(_, field)| field).collect()), ty)
}

fn column(range: FromIndex, column: i16, ty: TypeRef) -> Expr {
    Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column }), ty)
}

fn int8(value: i64) -> Expr {
    Expr::constant(Datum::Int8(value), TypeRef::of(Oid::INT8))
}
