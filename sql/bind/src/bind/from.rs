//! FROM: tables, subqueries, functions and joins.

use super::Binder;
use super::budget::check_entries;
use super::coerce::place;
use super::scope::{Clause, Item, ItemColumn};
use super::select::output_columns;
use super::special::session_word;
use super::stored::Naming;
use sql_catalog::catalog::{Descriptor, TableDescriptor, VirtualTable, sagas, virtual_named_in};
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Offset,
    TableFunction,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::only::follows_only;
use sql_syntax::rewrite::join_alias;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    self, JoinConstraint, JoinOperator, TableAlias, TableFactor, TableSampleKind, TableWithJoins,
};
use std::sync::Arc;

impl Binder<'_> {
    /// One comma-separated item of FROM, with its joins.
    pub(super) fn from_tree(&mut self, tree: &TableWithJoins) -> Result<FromItem> {
        let start = self.level().items.len();
        let mut left = self.factor(&tree.relation)?;
        for join in &tree.joins {
            left = self.join(left, start, join)?;
        }
        Ok(left)
    }

    fn factor(&mut self, factor: &TableFactor) -> Result<FromItem> {
        super::budget::checkpoint();
        sql_types::stack::check()?;
        match factor {
            TableFactor::Table { args: Some(args), name, alias, with_ordinality, .. } => {
                self.function_range(name, &args.args, alias.as_ref(), *with_ordinality)
            }
            TableFactor::Table { name, alias, sample, .. } => {
                let parts: Vec<&ast::Ident> = name.0.iter().filter_map(|p| p.as_ident()).collect();
                if let [word] = parts[..]
                    && word.quote_style.is_none()
                    && session_word(&word.value).is_some()
                    && self.relation(name).is_err()
                {
                    return self.value_range(word, alias.as_ref());
                }
                let at = parts.first().and_then(|p| offset_of(p.span));
                let parts: Vec<&str> = parts.iter().map(|p| p.value.as_str()).collect();
                let item = self.from_relation(&parts, alias.as_ref(), at)?;
                if let Some(TableSampleKind::BeforeTableAlias(s) | TableSampleKind::AfterTableAlias(s)) =
                    sample
                {
                    self.sample(&item, s, at)?;
                }
                Ok(item)
            }
            TableFactor::Derived { sample: Some(_), .. } => {
                let message = "syntax error at or near \"tablesample\"";
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                self.derived(*lateral, subquery, alias.as_ref())
            }
            TableFactor::Function { name, args, with_ordinality, alias, .. } => {
                self.function_range(name, args, alias.as_ref(), *with_ordinality)
            }
            TableFactor::UNNEST { alias, array_exprs, with_ordinality, .. } => {
                let name = ast::ObjectName::from(vec![ast::Ident::new("unnest")]);
                let arg = |e: &ast::Expr| ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(e.clone()));
                let args: Vec<ast::FunctionArg> = array_exprs.iter().map(arg).collect();
                self.function_range(&name, &args, alias.as_ref(), *with_ordinality)
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let Some(alias) = alias else { return self.from_tree(table_with_joins) };
                let start = self.level().items.len();
                let outer = std::mem::replace(&mut self.level().namespace_start, start);
                let inner = self.from_tree(table_with_joins)?;
                self.level().namespace_start = outer;
                self.aliased_join(inner, start, alias)
            }
            _ => Err(SqlError::not_built("this kind of FROM item")),
        }
    }

    /// A trigger's transition table.
    fn from_changed_rows(&mut self, name: &str, shown: &str, alias: Option<&TableAlias>) -> Result<FromItem> {
        let function = ast::ObjectName::from(vec![ast::Ident::new("pg_catalog"), ast::Ident::new("unnest")]);
        let rows = ast::Expr::Identifier(ast::Ident::with_quote('"', super::changed_rows(name)));
        let args = [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(rows))];
        let own = TableAlias { explicit: true, name: ast::Ident::new(shown), columns: vec![], at: None };
        self.function_range(&function, &args, Some(alias.unwrap_or(&own)), false)
    }

    /// Whether an unqualified name means a user's relation, and not the system catalog or the `view` that serves it.
    pub(super) fn hides_catalog(&self, name: &str, view: Option<&Descriptor>) -> bool {
        let bound = self.stored_relation_oid(name).filter(|oid| self.catalog.get(*oid).is_some());
        let found = bound.or_else(|| self.hiding(|schema| Some(self.catalog.relation(schema, name)?.oid())));
        found.is_some() && found != view.map(Descriptor::oid)
    }

    /// A named relation: a CTE, a table, a view, a virtual table.
    pub(super) fn from_relation(
        &mut self,
        parts: &[&str],
        alias: Option<&TableAlias>,
        at: Offset,
    ) -> Result<FromItem> {
        let [.., name] = parts else { return Err(SqlError::internal("a relation name is empty")) };
        let shown = alias.map_or_else(|| (*name).to_owned(), |a| a.name.value.clone());
        if parts.len() == 1
            && let Some(found) = self.cte_range(name, at)?
        {
            let (kind, columns) = found;
            return self.named_range(FromEntry { kind, alias: shown, columns }, None, alias);
        }
        if parts.len() == 1 && self.params.finds_changed_rows(name) {
            return self.from_changed_rows(name, &shown, alias);
        }
        let table = virtual_named_in(self.catalog_version(), parts);
        let view = table.and_then(|table| sagas::view(self.catalog, table.name));
        let is_hidden = table.is_some() && parts.len() == 1 && self.hides_catalog(name, view.as_deref());
        let (table, view) = if is_hidden { (None, None) } else { (table, view) };
        if let Some(table) = table.filter(|_| view.is_none()) {
            let columns = self.catalog_columns(table);
            let kind = history_call(table).unwrap_or(FromKind::Virtual(table.oid));
            return self.named_range(FromEntry { kind, alias: shown, columns }, None, alias);
        }
        let descriptor = view.map_or_else(|| self.relation_named(parts, at), Ok)?;
        let dotted = parts.join(".");
        self.note_relation(&dotted, &descriptor);
        match &*descriptor {
            Descriptor::Table(table) => {
                self.reject_unpopulated(table)?;
                let columns = self.table_columns(&dotted, table);
                let kind = self.rows_named(&descriptor, at);
                if let Some(query) = self.row_security_query(&kind, &columns)? {
                    let columns = output_columns(&query);
                    let kind = FromKind::Subquery { query: Box::new(query), lateral: false };
                    let entry = FromEntry { kind, alias: shown, columns };
                    return self.named_range(entry, Some(descriptor.clone()), alias);
                }
                if at.is_some_and(|at| follows_only(self.text, at)) {
                    let query = &mut self.level().query;
                    query.only.push(FromIndex(query.ranges.len() as u32));
                }
                let entry = FromEntry { kind, alias: shown, columns };
                self.named_range(entry, Some(descriptor.clone()), alias)
            }
            Descriptor::View(view) => {
                let (kind, columns) = self.view(&dotted, view, &descriptor)?;
                // A built-in view has no row type here.
                let own = self.catalog.get(view.oid).cloned();
                self.named_range(FromEntry { kind, alias: shown, columns }, own, alias)
            }
            Descriptor::Sequence(sequence) => {
                let columns = [("last_value", Oid::INT8), ("log_cnt", Oid::INT8), ("is_called", Oid::BOOL)];
                let columns = columns.map(|(name, ty)| (name.to_owned(), self.ty(ty)));
                let (kind, columns) = (FromKind::Virtual(sequence.oid), numbered(&columns));
                self.named_range(FromEntry { kind, alias: shown, columns }, None, alias)
            }
            Descriptor::Index(_) => {
                let message = format!("\"{name}\" is an index");
                Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at))
            }
            Descriptor::Composite(_) => {
                let message = format!("\"{name}\" is a composite type");
                Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at))
            }
            _ => Err(place(SqlError::not_built(format!("reading \"{name}\"")), at)),
        }
    }

    /// Resolves the table name at `at`. Its descendants are included unless ONLY precedes it.
    pub(super) fn rows_named(&self, descriptor: &Arc<Descriptor>, at: Offset) -> FromKind {
        let heads = self
            .catalog
            .table(descriptor.oid())
            .is_some_and(|table| self.catalog.heads_partition_tree(table));
        match heads && !at.is_some_and(|at| follows_only(self.text, at)) {
            true => FromKind::PartitionTree(descriptor.clone()),
            false => FromKind::Table(descriptor.clone()),
        }
    }

    /// Fails with 55000 for an unpopulated materialized view or a foreign table. A new view may still refer to it.
    fn reject_unpopulated(&self, table: &TableDescriptor) -> Result<()> {
        let is_empty = table.foreign.is_some() || table.materialized.as_ref().is_some_and(|m| !m.populated);
        if !is_empty
            || self.as_written
            || self.is_unread
            || matches!(self.names, Naming::Noted(_) | Naming::Shown)
        {
            return Ok(());
        }
        self.catalog.require_local_rows(table)?;
        let message = format!("materialized view \"{}\" has not been populated", table.name);
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Use the REFRESH MATERIALIZED VIEW command."))
    }

    /// Binds a part of the query where a recursive reference may not appear.
    pub(super) fn not_working_in<T>(
        &mut self,
        place: &'static str,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let around = self.working_in;
        self.working_in = around.or(Some(place));
        let bound = bind(self);
        self.working_in = around;
        bound
    }

    /// Adds a range under its alias, with the alias's column names.
    pub(super) fn named_range(
        &mut self,
        mut entry: FromEntry,
        table: Option<Arc<Descriptor>>,
        alias: Option<&TableAlias>,
    ) -> Result<FromItem> {
        if let Some(mut alias) = alias.filter(|alias| !alias.columns.is_empty()).cloned() {
            for at in self.dropped_positions(&entry, table.as_deref()).into_iter().rev() {
                if at < alias.columns.len() {
                    alias.columns.remove(at);
                }
            }
            rename_columns(&mut entry, &alias)?;
        }
        self.reject_second(&entry.alias)?;
        Ok(FromItem::Range(self.add_range(entry, table)))
    }

    /// 42712 for a name that an item of FROM has already.
    fn reject_second(&mut self, alias: &str) -> Result<()> {
        let level = self.level();
        if !alias.is_empty()
            && level.items.iter().skip(level.namespace_start).any(|i| i.named && i.alias == alias)
        {
            let message = format!("table name \"{alias}\" specified more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_ALIAS, message));
        }
        Ok(())
    }

    fn derived(
        &mut self,
        lateral: bool,
        subquery: &ast::Query,
        alias: Option<&TableAlias>,
    ) -> Result<FromItem> {
        let hidden = if lateral { Vec::new() } else { self.hide_items(0) };
        let query = self.query(subquery);
        self.show_items(&hidden);
        let mut query = query?;
        self.finish_unknown_targets(&mut query);
        let columns = output_columns(&query);
        let kind = FromKind::Subquery { query: Box::new(query), lateral };
        if let Some(named) = alias {
            return self.named_range(
                FromEntry { kind, alias: named.name.value.clone(), columns },
                None,
                alias,
            );
        }
        self.note_version(PostgresVersion::V18);
        let range = self.add_range(FromEntry { kind, alias: "unnamed_subquery".to_owned(), columns }, None);
        if let Some(item) = self.level().items.last_mut() {
            item.named = false;
        }
        Ok(FromItem::Range(range))
    }

    /// Hides the level's items starting at `from`. Returns those that were visible.
    fn hide_items(&mut self, from: usize) -> Vec<usize> {
        let items = &mut self.level().items;
        let shown: Vec<usize> = (from..items.len()).filter(|i| !items[*i].lateral_only).collect();
        for i in &shown {
            items[*i].lateral_only = true;
        }
        shown
    }

    fn show_items(&mut self, hidden: &[usize]) {
        for i in hidden {
            self.level().items[*i].lateral_only = false;
        }
    }

    fn join(&mut self, left: FromItem, start: usize, join: &ast::Join) -> Result<FromItem> {
        let middle = self.level().items.len();
        let nullable = matches!(
            join.join_operator,
            JoinOperator::Left(_) | JoinOperator::LeftOuter(_) | JoinOperator::FullOuter(_)
        );
        // The right side of RIGHT and FULL JOIN may not reference the left one.
        let apart = matches!(
            join.join_operator,
            JoinOperator::Right(_) | JoinOperator::RightOuter(_) | JoinOperator::FullOuter(_)
        );
        if apart {
            self.reject_working_table(start)?;
        }
        let hidden = if apart { self.hide_items(start) } else { Vec::new() };
        hidden.iter().for_each(|i| self.level().items[*i].wrong_join = true);
        let right = match nullable {
            true => self.not_working_in("an outer join", |binder| binder.factor(&join.relation)),
            false => self.factor(&join.relation),
        };
        self.show_items(&hidden);
        hidden.iter().for_each(|i| self.level().items[*i].wrong_join = false);
        let right = right?;
        let (kind, constraint) = match &join.join_operator {
            JoinOperator::Join(c) | JoinOperator::Inner(c) => (JoinKind::Inner, c),
            JoinOperator::Left(c) | JoinOperator::LeftOuter(c) => (JoinKind::Left, c),
            JoinOperator::Right(c) | JoinOperator::RightOuter(c) => (JoinKind::Right, c),
            JoinOperator::FullOuter(c) => (JoinKind::Full, c),
            JoinOperator::CrossJoin(c) => (JoinKind::Cross, c),
            _ => return Err(SqlError::not_built("this kind of join")),
        };
        let (on, range) = match constraint {
            JoinConstraint::None if kind != JoinKind::Cross => {
                let message = "a join takes ON or USING";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            JoinConstraint::None => (None, None),
            JoinConstraint::On(tree) => {
                // ON can reference the two sides of the join, but not earlier FROM items.
                let outside: Vec<usize> = (0..start)
                    .filter(|i| !self.levels.last().is_none_or(|l| l.items[*i].lateral_only))
                    .collect();
                for i in &outside {
                    self.level().items[*i].lateral_only = true;
                }
                let on = self.condition(Clause::JoinOn, "JOIN/ON", tree);
                self.show_items(&outside);
                (Some(on?), None)
            }
            JoinConstraint::Using(names) => {
                let mut idents: Vec<&ast::Ident> =
                    names.iter().filter_map(|n| n.0.last().and_then(|p| p.as_ident())).collect();
                let alias = idents.last().and_then(|name| join_alias(name));
                idents.truncate(idents.len() - usize::from(alias.is_some()));
                let names: Vec<(String, Offset)> =
                    idents.iter().map(|i| (i.value.clone(), offset_of(i.span))).collect();
                let merged = self.merge_columns(kind, start, middle, &names)?;
                if let Some(alias) = alias {
                    self.reject_second(alias)?;
                    self.name_merged(alias, names.len());
                }
                merged
            }
            // `syntax::rewrite` has moved every name among the columns.
            JoinConstraint::UsingAlias(_, alias) => return Err(super::dml::foreign_clause(&alias.value)),
            JoinConstraint::Natural => {
                let names = self.shared_columns(start, middle);
                self.merge_columns(kind, start, middle, &names)?
            }
        };
        Ok(FromItem::Join { kind, left: Box::new(left), right: Box::new(right), on, range })
    }

    /// Columns that both sides show, for NATURAL.
    fn shared_columns(&mut self, start: usize, middle: usize) -> Vec<(String, Offset)> {
        let items = &self.level().items;
        let names = |range: &[Item]| -> Vec<String> {
            let visible = range.iter().filter(|i| i.columns_visible);
            visible.flat_map(|i| i.columns.iter().map(|c| c.name.clone())).collect()
        };
        let right = names(&items[middle..]);
        names(&items[start..middle]).into_iter().filter(|n| right.contains(n)).map(|n| (n, None)).collect()
    }

    /// USING: the predicate, and the join's own range with the merged columns first.
    fn merge_columns(
        &mut self,
        kind: JoinKind,
        start: usize,
        middle: usize,
        names: &[(String, Offset)],
    ) -> Result<(Option<Expr>, Option<FromIndex>)> {
        let mut conditions = Vec::with_capacity(names.len());
        let mut merged: Vec<ItemColumn> = Vec::new();
        let end = self.level().items.len();
        for (name, at) in names {
            let left = self.side_column(start, middle, name, "left", *at)?;
            let right = self.side_column(middle, end, name, "right", *at)?;
            conditions.push(self.operator("=", left.clone(), right.clone(), *at)?);
            let (mut pair, ty) = self.unify(vec![left, right], "JOIN/USING")?;
            let (right, left) = match (pair.pop(), pair.pop()) {
                (Some(right), Some(left)) => (right, left),
                _ => return Err(SqlError::internal("a merged column lost a side")),
            };
            let expr = match kind {
                JoinKind::Right => right,
                // Of two equal values, the one that needs no cast.
                JoinKind::Inner if is_cast(&left) && !is_cast(&right) => right,
                JoinKind::Full => Expr::new(ExprKind::Coalesce(vec![left, right]), ty),
                _ => left,
            };
            merged.push(ItemColumn { name: name.clone(), expr });
        }
        let is_merged = |c: &ItemColumn| names.iter().any(|(n, _)| *n == c.name);
        let sides = self.level().items[start..].iter().filter(|i| i.columns_visible);
        let rest: Vec<ItemColumn> =
            sides.flat_map(|i| i.columns.iter().filter(|c| !is_merged(c)).cloned()).collect();
        merged.extend(rest);
        check_entries("the column list of a join", merged.len())?;
        for item in &mut self.level().items[start..] {
            item.columns_visible = false;
        }
        let range = self.join_range(String::new(), merged, false);
        let on = match conditions.len() {
            0 => None,
            1 => conditions.pop(),
            _ => Some(Expr::new(ExprKind::And(conditions), TypeRef::of(Oid::BOOL))),
        };
        Ok((on, Some(range)))
    }

    /// `USING (…) AS alias`: the merged columns under a name of their own.
    fn name_merged(&mut self, alias: &str, count: usize) {
        let columns = self.level().items.last().map(|join| join.columns[..count].to_vec());
        self.join_range(alias.to_owned(), columns.unwrap_or_default(), true);
        if let Some(item) = self.level().items.last_mut() {
            item.columns_visible = false;
        }
    }

    fn side_column(&mut self, from: usize, to: usize, name: &str, side: &str, at: Offset) -> Result<Expr> {
        let items = self.level().items[from..to].iter().filter(|i| i.columns_visible);
        let mut found = items.flat_map(|i| i.columns.iter().filter(|c| c.name == name));
        match (found.next(), found.next()) {
            (Some(column), None) => Ok(column.expr.clone()),
            (Some(_), Some(_)) => {
                let message = format!("common column name \"{name}\" appears more than once in {side} table");
                Err(place(SqlError::new(SqlState::AMBIGUOUS_COLUMN, message), at))
            }
            (None, _) => {
                let message =
                    format!("column \"{name}\" specified in USING clause does not exist in {side} table");
                Err(place(SqlError::new(SqlState::UNDEFINED_COLUMN, message), at))
            }
        }
    }

    fn join_range(&mut self, alias: String, mut columns: Vec<ItemColumn>, named: bool) -> FromIndex {
        let as_written = self.as_written;
        let level = self.level();
        let range = FromIndex(level.query.ranges.len() as u32);
        let shown = columns.iter().enumerate().map(|(i, c)| FromColumn {
            name: c.name.clone(),
            ty: c.expr.ty,
            number: i as i16 + 1,
        });
        let merged = columns.iter().map(|c| c.expr.clone()).collect();
        let entry =
            FromEntry { kind: FromKind::Join { merged }, alias: alias.clone(), columns: shown.collect() };
        level.query.ranges.push(entry);
        if as_written {
            // A text names the join's column, not what that stands for.
            for (column, shown) in (1..).zip(&mut columns) {
                shown.expr.kind = ExprKind::Column(ColumnRef { levels_up: 0, range, column });
            }
        }
        level.items.push(Item {
            alias,
            range,
            columns,
            columns_visible: true,
            named,
            lateral_only: false,
            wrong_join: false,
            table: None,
            has_system_columns: false,
        });
        range
    }

    /// `(a JOIN b …) AS j`: only the join's name is seen.
    fn aliased_join(&mut self, inner: FromItem, start: usize, alias: &TableAlias) -> Result<FromItem> {
        let items = &mut self.level().items[start..];
        let mut columns: Vec<ItemColumn> =
            items.iter().filter(|i| i.columns_visible).flat_map(|i| i.columns.clone()).collect();
        for item in items {
            item.columns_visible = false;
            item.named = false;
        }
        check_entries("the column list of a join", columns.len())?;
        if alias.columns.len() > columns.len() {
            let (name, have, named) = (&alias.name.value, columns.len(), alias.columns.len());
            let message = format!(
                "join expression \"{name}\" has {have} columns available but {named} columns specified"
            );
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
        }
        for (column, name) in columns.iter_mut().zip(&alias.columns) {
            column.name.clone_from(&name.name.value);
        }
        let index = self.join_range(alias.name.value.clone(), columns, true);
        Ok(match inner {
            FromItem::Join { kind, left, right, on, range: None } => {
                FromItem::Join { kind, left, right, on, range: Some(index) }
            }
            other => other,
        })
    }
}

fn is_cast(value: &Expr) -> bool {
    matches!(value.kind, ExprKind::Cast { .. })
}

pub(super) fn numbered(columns: &[(String, TypeRef)]) -> Vec<FromColumn> {
    let columns = columns.iter().enumerate();
    columns.map(|(i, (name, ty))| FromColumn { name: name.clone(), ty: *ty, number: i as i16 + 1 }).collect()
}

fn rename_columns(entry: &mut FromEntry, alias: &TableAlias) -> Result<()> {
    if alias.columns.len() > entry.columns.len() {
        let message = format!(
            "table \"{}\" has {} columns available but {} columns specified",
            entry.alias,
            entry.columns.len(),
            alias.columns.len()
        );
        let at = offset_of(alias.name.span);
        return Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), at));
    }
    for (column, name) in entry.columns.iter_mut().zip(&alias.columns) {
        column.name.clone_from(&name.name.value);
    }
    Ok(())
}

/// A view that has a function of its name over a span of time is that function over all time: its rows are streamed.
fn history_call(view: &VirtualTable) -> Option<FromKind> {
    let is_over_span = |row: &&&sql_types::registry::ProcRow| *row.args == [Oid::TIMESTAMPTZ; 2];
    let function = Registry::get().procs_named(view.name).iter().find(is_over_span)?.oid;
    let end = |micros| Expr::new(ExprKind::Const(Datum::Timestamp(micros)), TypeRef::of(Oid::TIMESTAMPTZ));
    let call = ExprKind::SetCall { function, args: vec![end(i64::MIN), end(i64::MAX)] };
    let columns = view.columns.iter().map(|column| (column.name.to_owned(), column.ty)).collect();
    let call = TableFunction {
        call: Expr::new(call, TypeRef::of(Oid::RECORD)),
        columns,
        spread: true,
        domain: None,
    };
    Some(FromKind::Functions { calls: vec![call], ordinality: false })
}
