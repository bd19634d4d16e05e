//! GROUP BY and HAVING: grouping expressions, and the check that all else is aggregated.
//! `split`: grouped values that subqueries read.

pub(super) mod split;

use super::Binder;
use super::aggregate::{aggregate_level, find_aggregate};
use super::coerce::place;
use super::scope::{Clause, Level};
use super::walk::{children, find, has_subquery, same};
use sql_catalog::catalog::builtin::rows_of;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, virtual_table_by_oid};
use sql_catalog::ir::{ColumnRef, Distinct, Expr, ExprKind, FromKind, Offset, Query, rewrite};
use sql_syntax::rewrite::{DISTINCT_SETS, mark_of};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, GroupByExpr};
use std::collections::BTreeSet;

pub(super) fn has_grouping_sets(clause: &GroupByExpr) -> bool {
    let makes_sets = |key: &ast::Expr| matches!(key, ast::Expr::GroupingSets(_)) || is_nested(key);
    matches!(clause, GroupByExpr::Expressions(keys, _) if keys.iter().any(makes_sets))
}

fn check_set_count(sets: usize) -> Result<()> {
    if sets > 4096 {
        let message = "too many grouping sets present (maximum 4096)";
        return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message));
    }
    Ok(())
}

impl Binder<'_> {
    pub(super) fn group_by(&mut self, clause: &GroupByExpr) -> Result<()> {
        let GroupByExpr::Expressions(keys, modifiers) = clause else {
            return Err(SqlError::not_built("GROUP BY ALL"));
        };
        if !modifiers.is_empty() {
            return Err(SqlError::not_built("GROUP BY with a modifier"));
        }
        let mut sets: Vec<Vec<u32>> = vec![Vec::new()];
        let is_mark = |key: &ast::Expr| matches!(key, ast::Expr::Identifier(name) if mark_of(name) == Some(DISTINCT_SETS));
        let distinct = keys.first().is_some_and(is_mark);
        let keys = &keys[usize::from(distinct)..];
        for key in keys {
            let alternatives = match key {
                ast::Expr::GroupingSets(lists) => {
                    let mut all = Vec::with_capacity(lists.len());
                    for list in lists {
                        match list.as_slice() {
                            [only] if is_nested(only) => all.extend(self.alternatives(only)?),
                            _ => all.push(self.group_keys(list)?),
                        }
                    }
                    all
                }
                other => self.alternatives(other)?,
            };
            check_set_count(sets.len() * alternatives.len())?;
            sets = sets
                .iter()
                .flat_map(|set| alternatives.iter().map(move |more| [set.as_slice(), more].concat()))
                .collect();
        }
        if distinct {
            let mut seen: Vec<Vec<u32>> = Vec::with_capacity(sets.len());
            sets.retain(|set| {
                let mut sorted = set.clone();
                sorted.sort_unstable();
                sorted.dedup();
                let new = !seen.contains(&sorted);
                seen.push(sorted);
                new
            });
        }
        let level = self.level();
        if level.has_grouping_sets {
            level.query.grouping_sets = Some(sets);
        }
        if !keys.is_empty() {
            level.query.aggregated = true;
        }
        // A grouping set nulls only the constant that it names.
        if !level.key_outputs.is_empty() {
            for at in 0..level.query.targets.len() {
                if matches!(level.query.targets[at].expr.kind, ExprKind::Const(_)) {
                    level.separate_from_keys(at);
                }
            }
        }
        Ok(())
    }

    /// Binds one key. In grouping sets, two outputs are two keys even if their expressions are equal.
    fn group_key(&mut self, tree: &ast::Expr) -> Result<Expr> {
        let named = self.output_position(tree, "GROUP BY", false)?;
        let key = match named {
            Some(at) => self.settled_target(at)?,
            None => self.input_key(Clause::GroupBy, tree)?,
        };
        if self.as_written || !self.level().has_grouping_sets || key.returns_set() {
            return Ok(key);
        }
        let level = self.level();
        let equal = || level.query.targets.iter().position(|target| same(&target.expr, &key));
        let Some(at) = named.or_else(equal) else { return Ok(key) };
        level.separate_from_keys(at);
        level.key_outputs.push(at);
        Ok(level.query.targets[at].expr.clone())
    }

    /// Computes the keys that are too large to copy in a subquery.
    pub(super) fn share_large_grouping_keys(&self, query: &mut Query) -> Result<()> {
        let large = query.group_by.iter().filter(|key| self.is_large_key(key) && self.can_move(key));
        let large: Vec<Expr> = large.cloned().collect();
        if large.is_empty() { Ok(()) } else { split::share_keys(query, &large) }
    }

    /// The sets that one item of GROUP BY stands for.
    fn alternatives(&mut self, key: &ast::Expr) -> Result<Vec<Vec<u32>>> {
        let parts = |binder: &mut Self, lists: &[Vec<ast::Expr>]| {
            lists.iter().map(|l| binder.group_keys(l)).collect::<Result<Vec<_>>>()
        };
        match key {
            ast::Expr::Rollup(lists) => {
                check_set_count(lists.len() + 1)?;
                let parts = parts(self, lists)?;
                Ok((0..=parts.len()).rev().map(|n| parts[..n].concat()).collect())
            }
            ast::Expr::Cube(lists) => {
                if lists.len() > 12 {
                    let message = "CUBE is limited to 12 elements";
                    return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
                }
                Ok(cube(&parts(self, lists)?))
            }
            // Among GROUPING SETS `sqlparser` reads them as calls.
            ast::Expr::Function(call) if is_nested(key) => {
                let lists = arguments_of(call);
                let name = call.name.to_string();
                let same = if name == "cube" { ast::Expr::Cube(lists) } else { ast::Expr::Rollup(lists) };
                self.alternatives(&same)
            }
            ast::Expr::Tuple(list) => Ok(vec![self.group_keys(list)?]),
            other => Ok(vec![self.group_keys(std::slice::from_ref(other))?]),
        }
    }

    /// Adds these keys to the GROUP BY list and returns their positions.
    fn group_keys(&mut self, keys: &[ast::Expr]) -> Result<Vec<u32>> {
        let mut positions = Vec::with_capacity(keys.len());
        for key in keys {
            if let Some(list) = enclosed_keys(key) {
                positions.extend(self.group_keys(list)?);
                continue;
            }
            let expr = self.group_key(key)?;
            if let Some(found) = find_aggregate(&expr, 0) {
                let message = "aggregate functions are not allowed in GROUP BY";
                return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), found.at));
            }
            if let Some(found) = find(&expr, &|e| matches!(e.kind, ExprKind::Window(_))) {
                let message = "window functions are not allowed in GROUP BY";
                return Err(place(SqlError::new(SqlState::WINDOWING_ERROR, message), found.at));
            }
            let groups = &mut self.level().query.group_by;
            let known = groups.iter().position(|g| same(g, &expr));
            positions.push(known.unwrap_or(groups.len()) as u32);
            if known.is_none() {
                groups.push(expr);
                let entries = groups.len();
                self.check_targets(entries)?;
            }
        }
        Ok(positions)
    }

    /// In an aggregating query, every column outside aggregates must be grouped by.
    pub(super) fn check_grouping(&mut self) -> Result<()> {
        let level = self.level();
        let query = &mut level.query;
        query.aggregated |= level.has_aggregates || query.having.is_some();
        if !query.aggregated {
            return Ok(());
        }
        let (has_aggregates, is_stored) = (self.level().has_aggregates, self.is_stored());
        let catalog = self.catalog;
        let query = &self.level().query;
        check_grouping_calls(query)?;
        if has_aggregates && query.ranges.iter().any(|r| matches!(r.kind, FromKind::WorkTable { .. })) {
            let message = "aggregate functions are not allowed in a recursive query's recursive term";
            let is_aggregate = |e: &Expr| matches!(e.kind, ExprKind::Aggregate(_));
            let at = query.targets.iter().find_map(|t| find(&t.expr, &is_aggregate)).and_then(|e| e.at);
            return Err(place(SqlError::new(SqlState::INVALID_RECURSION, message), at));
        }
        // A stored definition was checked when it was created, and stays valid.
        let distinct_on = match &query.distinct {
            Distinct::On(keys) if !is_stored => keys.as_slice(),
            _ => &[],
        };
        for expr in over_groups(query).chain(distinct_on) {
            if let Some((column, at)) = ungrouped(catalog, expr, query, &mut |_| {}) {
                let name = column_label(column, query);
                let message = format!(
                    "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function"
                );
                return Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at));
            }
            if !is_stored && has_subquery(expr) {
                check_subqueries(catalog, expr, query)?;
            }
        }
        Ok(())
    }

    /// Prepares a checked query for planning, which finds a grouping key only where its exact copy is outside subqueries.
    pub(super) fn finish_grouping(&mut self) -> Result<()> {
        self.group_by_keys()?;
        if self.as_written || !self.level().query.aggregated {
            return Ok(());
        }
        let level = self.level();
        let query = &mut level.query;
        check_direct_arguments(query)?;
        // A grouping set nulls a key in subqueries too, but not every constant that equals a key.
        let has_hidden_keys = query.grouping_sets.is_some()
            && (over_groups(query).any(has_subquery) || query.group_by.iter().any(is_constant));
        if level.has_aggregates_in_subqueries || has_hidden_keys {
            return split::split(query);
        }
        copy_keys_to_outputs(query)
    }
}

/// Replaces what equals a key with an exact copy of it: equal subqueries differ in their ids.
fn copy_keys_to_outputs(query: &mut Query) -> Result<()> {
    let computed =
        query.group_by.iter().filter(|key| !matches!(key.kind, ExprKind::Column(_) | ExprKind::Const(_)));
    let keys: Vec<Expr> = computed.cloned().collect();
    query.for_each_output(&mut |output| {
        rewrite::replace(output, &mut |e| Ok(keys.iter().find(|key| same(key, e)).cloned()))
    })
}

impl Level {
    /// Makes an output differ from the keys that other outputs have become.
    fn separate_from_keys(&mut self, at: usize) {
        let output = &mut self.query.targets[at].expr;
        if !self.key_outputs.contains(&at) && self.query.group_by.iter().any(|key| same(key, output)) {
            *output = variant(output.clone(), at + 1);
        }
    }
}

/// Planning matches keys by their expressions. Returns one with the same value that differs for each `number`.
fn variant(value: Expr, number: usize) -> Expr {
    if number == 0 {
        return value;
    }
    let (ty, at) = (value.ty, value.at);
    let nulls = std::iter::repeat_n(Expr::constant(Datum::Null, ty), number);
    Expr::new(ExprKind::Coalesce(std::iter::once(value).chain(nulls).collect()), ty).with_at(at)
}

/// 0A000 if a grouping set nulls what a direct argument of an ordered-set aggregate reads: it is computed from the input rows.
fn check_direct_arguments(query: &Query) -> Result<()> {
    let Some(sets) = &query.grouping_sets else { return Ok(()) };
    let keys = (0..).zip(&query.group_by);
    let nulled: Vec<&Expr> =
        keys.filter(|(at, _)| !sets.iter().all(|set| set.contains(at))).map(|(_, key)| key).collect();
    let is_nulled = |e: &Expr| !is_constant(e) && nulled.iter().any(|key| same(key, e));
    let reads_nulled = |e: &Expr| matches!(&e.kind, ExprKind::Aggregate(call) if call.direct.iter().any(|arg| rewrite::any(arg, &is_nulled)));
    match over_groups(query).find_map(|output| find(output, &reads_nulled)) {
        Some(call) => {
            Err(place(SqlError::not_built("a direct argument that is not in every grouping set"), call.at))
        }
        None => Ok(()),
    }
}

/// Whether an expression reads no column.
fn is_constant(e: &Expr) -> bool {
    !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_) | ExprKind::Subquery(_)))
}

fn column_label(column: ColumnRef, query: &Query) -> String {
    let entry = &query.ranges[column.range.0 as usize];
    let name = entry.columns.iter().find(|c| c.number == column.column).map_or("*", |c| &c.name);
    format!("{}.{name}", entry.alias)
}

/// The subqueries of an output may read only what has one value for the group.
fn check_subqueries(catalog: &CatalogSnapshot, output: &Expr, query: &Query) -> Result<()> {
    let columns = split::ungrouped_columns(output, &query.group_by)?;
    let Some((column, at)) = columns.into_iter().find(|(c, _)| grouped_key(catalog, *c, query).is_none())
    else {
        return Ok(());
    };
    let message =
        format!("subquery uses ungrouped column \"{}\" from outer query", column_label(column, query));
    Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at))
}

/// The expressions that are computed for each group.
fn over_groups(query: &Query) -> impl Iterator<Item = &Expr> {
    let outputs = query.targets.iter().map(|t| &t.expr);
    let keys = query.order_by.iter().map(|k| &k.expr);
    let windows =
        query.windows.iter().flat_map(|w| w.partition_by.iter().chain(w.order_by.iter().map(|k| &k.expr)));
    outputs.chain(&query.having).chain(keys).chain(windows)
}

/// The primary keys that a query relies on to select ungrouped columns, excluding those used inside views.
pub fn keys_relied_on(catalog: &CatalogSnapshot, query: &Query) -> BTreeSet<Oid> {
    let mut keys = BTreeSet::new();
    let mut view_depth = None;
    query.for_each_query(0, &mut |query, depth| {
        view_depth = view_depth.filter(|view| depth > *view).or(query.view.as_ref().map(|_| depth));
        if query.aggregated && view_depth.is_none() {
            for expr in over_groups(query) {
                ungrouped(catalog, expr, query, &mut |key| keys.extend([key]));
            }
        }
    });
    keys
}

/// GROUPING accepts grouping expressions only.
fn check_grouping_calls(query: &Query) -> Result<()> {
    let mut stray = None;
    for expr in over_groups(query) {
        expr.walk_deep(&mut |e, depth| {
            if let ExprKind::Grouping(args) = &e.kind
                && aggregate_level(e) == Some(depth)
            {
                let unknown =
                    args.iter().find(|arg| !query.group_by.iter().any(|g| split::is_key(arg, depth, g)));
                stray = stray.or(unknown.map(|arg| arg.at));
            }
        });
    }
    match stray {
        None => Ok(()),
        Some(at) => {
            let message = "arguments to GROUPING must be grouping expressions of the associated query level";
            Err(place(SqlError::new(SqlState::GROUPING_ERROR, message), at))
        }
    }
}

/// A parenthesized list is a list of keys, not a row.
fn enclosed_keys(key: &ast::Expr) -> Option<&[ast::Expr]> {
    match key {
        ast::Expr::Tuple(list) => Some(list),
        ast::Expr::Nested(inner) => enclosed_keys(inner),
        _ => None,
    }
}

/// ROLLUP and CUBE.
fn is_nested(key: &ast::Expr) -> bool {
    match key {
        ast::Expr::Rollup(_) | ast::Expr::Cube(_) => true,
        ast::Expr::Function(call) => match call.name.0.as_slice() {
            [only] => only
                .as_ident()
                .is_some_and(|n| n.quote_style.is_none() && matches!(n.value.as_str(), "rollup" | "cube")),
            _ => false,
        },
        _ => false,
    }
}

/// The elements of a ROLLUP or CUBE that was read as a call.
fn arguments_of(call: &ast::Function) -> Vec<Vec<ast::Expr>> {
    let ast::FunctionArguments::List(list) = &call.args else { return Vec::new() };
    let element = |arg: &ast::FunctionArg| match arg {
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(ast::Expr::Tuple(items))) => Some(items.clone()),
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(item)) => Some(vec![item.clone()]),
        _ => None,
    };
    list.args.iter().filter_map(element).collect()
}

fn cube(parts: &[Vec<u32>]) -> Vec<Vec<u32>> {
    let mut sets: Vec<Vec<u32>> = (0..1_usize << parts.len())
        .map(|mask| {
            let chosen = parts.iter().enumerate().filter(|(i, _)| mask >> i & 1 == 1);
            chosen.flat_map(|(_, part)| part.iter().copied()).collect()
        })
        .collect();
    sets.sort_by_key(|set| std::cmp::Reverse(set.len()));
    sets
}

/// The first column of the query itself that is neither grouped by nor inside an aggregate. `rely` is called with each primary
/// key on which such a column functionally depends.
fn ungrouped(
    catalog: &CatalogSnapshot,
    expr: &Expr,
    query: &Query,
    rely: &mut dyn FnMut(Oid),
) -> Option<(ColumnRef, Offset)> {
    if query.group_by.iter().any(|g| same(g, expr)) {
        return None;
    }
    match &expr.kind {
        ExprKind::Aggregate(call) => call.direct.iter().find_map(|arg| ungrouped(catalog, arg, query, rely)),
        ExprKind::Grouping(_) => None,
        ExprKind::Column(c) if c.levels_up == 0 => {
            let Some(key) = grouped_key(catalog, *c, query) else { return Some((*c, expr.at)) };
            rely(key);
            None
        }
        _ => children(expr).into_iter().find_map(|c| ungrouped(catalog, c, query, rely)),
    }
}

/// A column is functionally dependent if the grouping keys include its table's whole primary key. Returns that key's index.
fn grouped_key(catalog: &CatalogSnapshot, column: ColumnRef, query: &Query) -> Option<Oid> {
    let is_grouped = |is_key: &dyn Fn(i16) -> bool| {
        (0_u32..).zip(&query.group_by).any(|(at, g)| {
            let in_all_sets = query.grouping_sets.iter().flatten().all(|set| set.contains(&at));
            in_all_sets
                && matches!(&g.kind, ExprKind::Column(c)
                if c.levels_up == 0 && c.range == column.range && is_key(c.column))
        })
    };
    let entry = query.ranges.get(column.range.0 as usize)?;
    // Under row security a subquery stands for the table.
    let (table, secured) = match &entry.kind {
        FromKind::Virtual(relation) => {
            let (index, names) = primary_key_of(*relation)?;
            let is_named =
                |number: i16, name: &str| entry.columns.iter().any(|c| c.number == number && c.name == name);
            return names.iter().all(|name| is_grouped(&|number| is_named(number, name))).then_some(index);
        }
        FromKind::Subquery { query, .. } => (query.secured_table()?, Some(query)),
        other => (other.table()?, None),
    };
    let Descriptor::Table(table) = &**table else { return None };
    let table_column = |number: i16| {
        let Some(secured) = secured else { return Some(number) };
        match secured.targets.get(usize::try_from(number - 1).ok()?)?.expr.kind {
            ExprKind::Column(c) => Some(c.column),
            _ => None,
        }
    };
    let grouped = |number: i16| is_grouped(&|own| table_column(own) == Some(number));
    if !table.key_columns.is_empty() {
        return table.key_columns.iter().all(|number| grouped(*number)).then_some(table.primary_key);
    }
    // The key may be an index beside the rows, as one on `citext` is.
    let key = catalog.indexes_of(table.oid).find(|index| index.primary)?;
    let is_unique = !key.deferral.is_deferrable();
    (is_unique && key.columns.iter().all(|part| grouped(part.column))).then_some(key.oid)
}

/// Returns the index and the columns of a system catalog's primary key. Their numbers depend on the version, so it names them.
fn primary_key_of(catalog: Oid) -> Option<(Oid, Vec<&'static str>)> {
    const INDRELID: usize = 1;
    const INDISPRIMARY: usize = 6;
    const INDKEY: usize = 15;
    let (table, indexes) = (virtual_table_by_oid(catalog)?, rows_of("pg_index", INDRELID, catalog));
    let row = indexes.iter().find(|row| matches!(row[INDISPRIMARY], Datum::Bool(true)))?;
    let (Datum::Oid(index), Datum::Array(numbers)) = (&row[0], &row[INDKEY]) else { return None };
    let name = |number: &Datum| {
        let Datum::Int2(number) = number else { return None };
        Some(table.columns.get(usize::try_from(number - 1).ok()?)?.name)
    };
    Some((*index, numbers.items.iter().map(name).collect::<Option<_>>()?))
}
