//! Queries: WITH, select lists, VALUES and set operations.

use super::Binder;
use super::budget::check_entries;
use super::coerce::place;
use super::collation::output_type;
use super::locking::reject_on_values;
use super::scope::Clause;
use super::walk::same;
use sql_catalog::ir::{
    ColumnRef, CteBody, Distinct, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromKind, Query, SetOp,
    SetOpKind, Target,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::{ALL_FIELDS, NO_COLUMNS, mark_of};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    self, AccessExpr, SelectItem, SelectItemQualifiedWildcardKind, SetExpr, SetOperator, SetQuantifier,
};
use sqlparser::tokenizer::Span;
use std::borrow::Cow;

impl Binder<'_> {
    /// A query as a level of its own.
    pub(super) fn query(&mut self, tree: &ast::Query) -> Result<Query> {
        self.in_own_level(|binder| binder.query_here(tree))
    }

    /// The query that `bind` makes of a new level.
    pub(super) fn in_own_level(&mut self, bind: impl FnOnce(&mut Self) -> Result<()>) -> Result<Query> {
        let around = std::mem::replace(&mut self.clause, Clause::Select);
        let spent = self.budget.spent();
        self.push_level();
        let outcome = bind(self).and_then(|()| self.finish_grouping());
        let mut query = self.pop_level();
        self.clause = around;
        outcome?;
        self.share_large_grouping_keys(&mut query)?;
        self.share_large_sort_keys(&mut query)?;
        self.budget.add_query(spent, &query).map(|()| query)
    }

    /// A query into the level at the top of the stack.
    fn query_here(&mut self, tree: &ast::Query) -> Result<()> {
        sql_types::stack::check()?;
        if let Some(with) = &tree.with {
            self.with(with)?;
        }
        match &*tree.body {
            SetExpr::Select(select) => self.select(select, tree.order_by.as_ref())?,
            SetExpr::Values(values) => {
                reject_on_values(&tree.locks)?;
                self.values(values)?;
                self.order_by(tree.order_by.as_ref())?;
            }
            SetExpr::Query(inner) => {
                let plain = tree.order_by.is_none() && tree.limit_clause.is_none() && tree.fetch.is_none();
                if plain && tree.locks.is_empty() {
                    return self.query_here(inner);
                }
                let is_counted = inner.limit_clause.is_some() || inner.fetch.is_some();
                // Ties are those of the order inside the parentheses.
                if tree.order_by.is_none() && tree.fetch.as_ref().is_some_and(|f| f.with_ties) && !is_counted
                {
                    self.query_here(inner)?;
                } else {
                    self.wrapped(inner)?;
                }
                self.order_by(tree.order_by.as_ref())?;
            }
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                self.set_operation(left, *op, *set_quantifier, right)?;
                self.order_by(tree.order_by.as_ref())?;
            }
            SetExpr::Table(table) => {
                let parts: Vec<&str> = table
                    .schema_name
                    .iter()
                    .chain(&table.table_name)
                    .map(|name| name.value.as_str())
                    .collect();
                let item = self.from_relation(&parts, None, None)?;
                self.level().query.from.push(item);
                self.star_targets(None)?;
                self.order_by(tree.order_by.as_ref())?;
            }
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => {
                return Err(SqlError::not_built("a data-modifying statement inside a query"));
            }
        }
        self.limit(tree)?;
        self.locks(&tree.locks)
    }

    /// `(query) ORDER BY …`: the inner query as a subquery of this one.
    fn wrapped(&mut self, inner: &ast::Query) -> Result<()> {
        let mut query = self.query(inner)?;
        self.finish_unknown_targets(&mut query);
        let columns = output_columns(&query);
        let kind = FromKind::Subquery { query: Box::new(query), lateral: false };
        let range = self.add_range(FromEntry { kind, alias: "*SELECT*".into(), columns }, None);
        self.level().query.from.push(sql_catalog::ir::FromItem::Range(range));
        self.star_targets(None)
    }

    fn select(&mut self, select: &ast::Select, order_by: Option<&ast::OrderBy>) -> Result<()> {
        if select.into.is_some() {
            let message = "SELECT ... INTO is not allowed here";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        for item in &select.from {
            let item = self.from_tree(item)?;
            self.level().query.from.push(item);
        }
        self.level().has_grouping_sets = super::group::has_grouping_sets(&select.group_by);
        self.named_windows(&select.named_window)?;
        self.select_items(&select.projection)?;
        if let Some(filter) = &select.selection {
            let filter = self.condition(Clause::Where, "WHERE", filter)?;
            let filter = self.with_tid_range_check(filter)?;
            self.level().query.filter = Some(filter);
        }
        self.group_by(&select.group_by)?;
        if let Some(having) = &select.having {
            let having = self.condition(Clause::Having, "HAVING", having)?;
            self.level().query.having = Some(having);
        }
        self.order_by(order_by)?;
        self.distinct(select.distinct.as_ref())?;
        self.check_grouping()
    }

    /// The select list (or RETURNING) into the level's targets.
    pub(super) fn select_items(&mut self, items: &[SelectItem]) -> Result<()> {
        for item in items {
            match item {
                SelectItem::UnnamedExpr(ast::Expr::Identifier(name)) if mark_of(name) == Some(NO_COLUMNS) => {
                }
                SelectItem::UnnamedExpr(tree) => {
                    if let ast::Expr::QualifiedWildcard(name, _) = tree {
                        self.star_targets(Some(name))?;
                        continue;
                    }
                    if let Some(row) = all_fields(tree) {
                        self.field_targets(&row)?;
                        continue;
                    }
                    let clause = self.clause;
                    let expr = self.expr_in(clause, tree)?;
                    let name = self.column_name(tree);
                    self.push_target(expr, name);
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    let clause = self.clause;
                    let expr = self.expr_in(clause, expr)?;
                    self.push_target(expr, alias.value.clone());
                }
                SelectItem::ExprWithAliases { .. } => return Err(SqlError::not_built("several aliases")),
                SelectItem::Wildcard(options) => {
                    let at = offset_of(options.wildcard_token.0.span);
                    let first = self.level().query.targets.len();
                    self.star_targets(None).map_err(|e| place(e, at))?;
                    self.level().query.targets[first..].iter_mut().for_each(|t| t.expr.at = at);
                }
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    self.star_targets(Some(name))?;
                }
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(tree), _) => {
                    self.field_targets(tree)?;
                }
            }
        }
        let entries = self.level().query.targets.len();
        self.check_targets(entries)
    }

    /// `(row).*`.
    fn field_targets(&mut self, tree: &ast::Expr) -> Result<()> {
        let clause = self.clause;
        let row = self.expr_in(clause, tree)?;
        let Some(fields) = self.fields_of(&row) else {
            let message = format!("type {} is not composite", self.type_label(row.ty.oid));
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        self.budget.add_copies(&row, fields.len())?;
        for (name, field) in fields {
            self.push_target(field.with_at(row.at), name);
        }
        Ok(())
    }

    pub(super) fn push_target(&mut self, expr: Expr, name: String) {
        let origin = self.origin(&expr);
        self.level().query.targets.push(Target { expr, name, origin, junk: false });
    }

    /// Table and column number of a plain column.
    fn origin(&self, expr: &Expr) -> Option<(Oid, i16)> {
        let ExprKind::Column(c) = &expr.kind else { return None };
        let level = self.levels.len().checked_sub(1 + usize::from(c.levels_up))?;
        let place = usize::try_from(c.column - 1).ok();
        let of = |query: &Query| query.targets.get(place?)?.origin;
        match &self.levels[level].query.ranges.get(c.range.0 as usize)?.kind {
            FromKind::Table(table) | FromKind::PartitionTree(table) => Some((table.oid(), c.column)),
            FromKind::Virtual(oid) => Some((*oid, c.column)),
            FromKind::Subquery { query, .. } => {
                query.view.as_ref().map_or_else(|| of(query), |view| Some((view.oid(), c.column)))
            }
            FromKind::Cte { levels_up, index } => {
                let around = &self.levels[level.checked_sub(usize::from(*levels_up))?].query;
                match &around.ctes.get(*index as usize)?.body {
                    CteBody::Query(query) => of(query),
                    CteBody::Modify(modify) => modify.returning.get(place?)?.origin,
                }
            }
            _ => None,
        }
    }

    /// `*` or `table.*`.
    fn star_targets(&mut self, table: Option<&ast::ObjectName>) -> Result<()> {
        for (name, expr) in self.star(table)? {
            self.push_target(expr, name);
        }
        Ok(())
    }

    /// The columns that a star stands for.
    pub(super) fn star(&mut self, table: Option<&ast::ObjectName>) -> Result<Vec<(String, Expr)>> {
        let Some(name) = table else {
            let Some(level) = self.levels.last().filter(|level| !level.items.is_empty()) else {
                let message = "SELECT * with no tables specified is not valid";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            };
            let visible = level.items.iter().filter(|i| i.columns_visible);
            let columns = visible.flat_map(|i| i.columns.iter().map(|c| (c.name.clone(), c.expr.clone())));
            return Ok(columns.filter(|(_, column)| !self.is_left_out(column)).collect());
        };
        let ident = name.0.last().and_then(|p| p.as_ident());
        let Some(ident) = ident else { return Err(SqlError::internal("a name is empty")) };
        let at = name.0.first().and_then(|p| p.as_ident()).and_then(|i| offset_of(i.span));
        let Some((up, item)) = self.find_item(&ident.value) else {
            let fields = self.variable_star(&ident.value);
            return fields.ok_or_else(|| self.missing_from(&ident.value, at));
        };
        let item = &self.levels[self.levels.len() - 1 - up].items[item];
        let shifted = |c: &super::scope::ItemColumn| super::scope::shift(&c.expr, up as u16);
        let columns = item.columns.iter().map(|c| (c.name.clone(), shifted(c)));
        let columns = columns.filter(|(_, column)| !self.is_left_out(column));
        columns.map(|(name, column)| Ok((name, self.in_row_version(&ident.value, up, column)?))).collect()
    }

    /// The values of a row, with each `name.*` expanded to its columns.
    pub(super) fn spread<'t>(&mut self, row: &'t [ast::Expr]) -> Result<Cow<'t, [ast::Expr]>> {
        if !row.iter().any(|value| matches!(value, ast::Expr::QualifiedWildcard(..))) {
            return Ok(Cow::Borrowed(row));
        }
        let mut all = vec![];
        for value in row {
            let ast::Expr::QualifiedWildcard(name, _) = value else {
                all.push(value.clone());
                continue;
            };
            let parts: Vec<ast::Ident> = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
            let span = parts.first().map_or_else(Span::empty, |first| first.span);
            for (column, _) in self.star(Some(name))? {
                let column = ast::Ident { value: column, quote_style: Some('"'), span };
                all.push(ast::Expr::CompoundIdentifier(parts.iter().cloned().chain([column]).collect()));
            }
        }
        Ok(Cow::Owned(all))
    }

    fn distinct(&mut self, distinct: Option<&ast::Distinct>) -> Result<()> {
        match distinct {
            None | Some(ast::Distinct::All) => {}
            Some(ast::Distinct::Distinct) => {
                for i in 0..self.level().query.targets.len() {
                    let expr = self.level().query.targets[i].expr.clone();
                    self.level().query.targets[i].expr = self.unknown_to_text(expr);
                }
                let query = &self.level().query;
                let missing =
                    query.order_by.iter().find(|k| !query.targets.iter().any(|t| same(&t.expr, k.value())));
                if let Some(key) = missing {
                    let message = "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
                    return Err(place(
                        SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message),
                        key.expr.at,
                    ));
                }
                self.level().query.distinct = Distinct::All;
            }
            Some(ast::Distinct::On(keys)) => {
                let mut bound: Vec<Expr> = Vec::with_capacity(keys.len());
                for key in keys {
                    let expr = match self.output(key, "DISTINCT ON", true)? {
                        Some(expr) => expr,
                        None => self.input_key(Clause::DistinctOn, key)?,
                    };
                    if !bound.iter().any(|b| same(b, &expr)) {
                        bound.push(expr);
                    }
                }
                let leading = self.level().query.order_by.iter().take(bound.len());
                let stray = leading.clone().find(|k| !bound.iter().any(|b| same(b, k.value())));
                if let Some(stray) = stray {
                    let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
                    return Err(place(
                        SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message),
                        stray.expr.at,
                    ));
                }
                self.level().query.distinct = Distinct::On(bound);
            }
        }
        Ok(())
    }

    fn values(&mut self, values: &ast::Values) -> Result<()> {
        let mut rows: Vec<Vec<Expr>> = Vec::with_capacity(values.rows.len());
        for row in &values.rows {
            let content = self.spread(&row.content)?;
            let bound: Vec<Expr> =
                content.iter().map(|e| self.expr_in(Clause::Values, e)).collect::<Result<_>>()?;
            if rows.first().is_some_and(|first| first.len() != bound.len()) {
                let at = bound.first().and_then(|b| b.at);
                let message = "VALUES lists must all be the same length";
                return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
            }
            rows.push(bound);
        }
        let width = rows.first().map_or(0, Vec::len);
        check_entries("VALUES lists", width)?;
        let mut columns = Vec::with_capacity(width);
        for i in 0..width {
            let column: Vec<Expr> = rows.iter().map(|r| r[i].clone()).collect();
            let (column, ty) = self.unify(column, "VALUES")?;
            let ty = self.common_collation(&column, ty, true)?;
            for (row, value) in rows.iter_mut().zip(column) {
                row[i] = value;
            }
            columns.push(FromColumn { name: format!("column{}", i + 1), ty, number: i as i16 + 1 });
        }
        let entry = FromEntry { kind: FromKind::Values(rows), alias: "*VALUES*".into(), columns };
        let range = self.add_range(entry, None);
        self.level().query.from.push(sql_catalog::ir::FromItem::Range(range));
        self.star_targets(None)
    }

    fn set_operation(
        &mut self,
        left: &SetExpr,
        op: SetOperator,
        quantifier: SetQuantifier,
        right: &SetExpr,
    ) -> Result<()> {
        sql_types::stack::check()?;
        let kind = match op {
            SetOperator::Union => SetOpKind::Union,
            SetOperator::Intersect => SetOpKind::Intersect,
            SetOperator::Except | SetOperator::Minus => SetOpKind::Except,
        };
        let all = match quantifier {
            SetQuantifier::All => true,
            SetQuantifier::None | SetQuantifier::Distinct => false,
            _ => return Err(SqlError::not_built("set operations by name")),
        };
        let left = self.set_side(left)?;
        let right = self.set_side(right)?;
        self.join_sides(kind, all, left, right)
    }

    /// One side of a set operation.
    pub(super) fn set_side(&mut self, side: &SetExpr) -> Result<Query> {
        self.push_level();
        let outcome = match side {
            SetExpr::Select(select) => self.select(select, None),
            SetExpr::Query(query) => self.query_here(query),
            SetExpr::Values(values) => self.values(values),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                self.set_operation(left, *op, *set_quantifier, right)
            }
            _ => Err(SqlError::not_built("this side of a set operation")),
        };
        let outcome = outcome.and_then(|()| self.finish_grouping());
        let query = self.pop_level();
        outcome.map(|()| query)
    }

    pub(super) fn join_sides(
        &mut self,
        kind: SetOpKind,
        all: bool,
        mut left: Query,
        mut right: Query,
    ) -> Result<()> {
        let label = match kind {
            SetOpKind::Union => "UNION",
            SetOpKind::Intersect => "INTERSECT",
            SetOpKind::Except => "EXCEPT",
        };
        if left.targets.len() != right.targets.len() {
            let message = format!("each {label} query must have the same number of columns");
            let at = right.targets.first().and_then(|t| t.expr.at);
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
        }
        let mut types = Vec::with_capacity(left.targets.len());
        for i in 0..left.targets.len() {
            let pair = vec![left.targets[i].expr.clone(), right.targets[i].expr.clone()];
            let (mut pair, ty) = self.unify(pair, label)?;
            let ty = self.common_collation(&pair, ty, all && kind == SetOpKind::Union)?;
            if let (Some(r), Some(l)) = (pair.pop(), pair.pop()) {
                self.retype_target(&mut right, i, r);
                self.retype_target(&mut left, i, l);
            }
            types.push(ty);
        }
        let targets = left.targets.iter().zip(&types).enumerate().map(|(i, (target, ty))| Target {
            expr: output_column(i, *ty),
            name: target.name.clone(),
            origin: None,
            junk: false,
        });
        let targets = targets.collect();
        let query = &mut self.level().query;
        query.targets = targets;
        query.set_op = Some(Box::new(SetOp { kind, all, left, right, types }));
        Ok(())
    }

    /// Puts another expression in an output column's place.
    pub(super) fn retype_target(&mut self, query: &mut Query, index: usize, expr: Expr) {
        // A cast to these types may make different values equal, so DISTINCT has to see them before it.
        let merges = expr.ty.oid != query.targets[index].expr.ty.oid
            && matches!(expr.ty.oid, Oid::FLOAT4 | Oid::FLOAT8 | Oid::BPCHAR | Oid::TIMESTAMPTZ);
        let repeatable = |t: &Target| !super::may_change(&t.expr);
        if merges
            && !self.as_written
            && matches!(query.distinct, Distinct::All)
            && query.targets.iter().all(repeatable)
        {
            query.distinct = Distinct::On(query.targets.iter().map(|t| t.expr.clone()).collect());
        }
        if expr.ty != query.targets[index].expr.ty {
            query.targets[index].expr = expr;
        }
    }

    /// Output columns of unknown type become text.
    pub(super) fn finish_unknown_targets(&mut self, query: &mut Query) {
        for i in 0..query.targets.len() {
            if query.targets[i].expr.ty.oid == Oid::UNKNOWN {
                let expr = query.targets[i].expr.clone();
                query.targets[i].expr = self.unknown_to_text(expr);
            }
        }
    }
}

/// The row of `(row).*`.
fn all_fields(tree: &ast::Expr) -> Option<ast::Expr> {
    let ast::Expr::CompoundFieldAccess { root, access_chain } = tree else { return None };
    let (last, before) = access_chain.split_last()?;
    match last {
        AccessExpr::Dot(ast::Expr::Identifier(name)) if mark_of(name) == Some(ALL_FIELDS) => {}
        _ => return None,
    }
    Some(match before {
        [] => (**root).clone(),
        _ => ast::Expr::CompoundFieldAccess { root: root.clone(), access_chain: before.to_vec() },
    })
}

/// Column `index` (from 0) of a set operation's result.
fn output_column(index: usize, ty: TypeRef) -> Expr {
    let column = ColumnRef { levels_up: 0, range: FromIndex(0), column: index as i16 + 1 };
    Expr::new(ExprKind::Column(column), ty)
}

/// A query's output as columns of a range.
pub(super) fn output_columns(query: &Query) -> Vec<FromColumn> {
    target_columns(&query.targets)
}

pub(super) fn target_columns(targets: &[Target]) -> Vec<FromColumn> {
    let visible = targets.iter().filter(|t| !t.junk).enumerate();
    visible
        .map(|(i, t)| FromColumn { name: t.name.clone(), ty: output_type(&t.expr), number: i as i16 + 1 })
        .collect()
}
