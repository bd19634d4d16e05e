//! INSERT, UPDATE and DELETE. `assign` gives their columns values, `subfield` parts of columns; `conflict` is ON CONFLICT,
//! `merge` MERGE, `returning` RETURNING.

use super::Binder;
use super::assign::named_column;
use super::coerce::place;
use super::conflict::Inference;
use super::scope::Clause;
use super::subfield::is_part;
use super::updatable::Command;
use super::walk::any;
use super::written::Change;
use sql_catalog::catalog::{Column, Descriptor, Identity, TableDescriptor};
use sql_catalog::ir::{
    Expr, ExprKind, FromItem, InsertSource, Modify, ModifyKind, Offset, Overriding, Query, Target,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::only::follows_only;
use sql_syntax::rewrite::{SYSTEM_VALUE, USER_VALUE, cursor_of, mark_of};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{
    self, FromTable, OnInsert, SetExpr, Spanned, Statement, TableFactor, TableObject, UpdateTableFromKind,
};
use std::sync::Arc;

impl Binder<'_> {
    /// A modification with its enclosing WITH clause.
    pub(super) fn change(&mut self, tree: &Statement, with: Option<&ast::With>) -> Result<Change> {
        let around = std::mem::replace(&mut self.clause, Clause::Select);
        self.push_level();
        let outcome = match with {
            Some(with) if with.recursive && matches!(tree, Statement::Merge(_)) => Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                "WITH RECURSIVE is not supported for MERGE statement",
            )),
            Some(with) => self.with(with),
            None => Ok(()),
        };
        let outcome = outcome.and_then(|()| match tree {
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            Statement::Merge(merge) => self.merge(merge),
            _ => Err(SqlError::not_built("this statement")),
        });
        let parts = std::mem::take(&mut self.level().assigned_parts);
        let query = self.pop_level();
        self.clause = around;
        let Parts { table, kind, returning, current_of, inference } = outcome?;
        let table = self.catalog.get(table.oid()).cloned().unwrap_or(table);
        let mut modify =
            Modify { table, kind, query, returning, row_checks: vec![], uses: vec![], current_of };
        if self.stored_query().is_some() {
            self.renew_target(&mut modify);
        }
        Ok(Change { modify, inference, parts, view: None, cascades: false })
    }

    /// The table to change, or a view in the shape of one. A stored statement gets it as it was then.
    fn target_table(&mut self, name: &ast::ObjectName, command: Command) -> Result<Arc<Descriptor>> {
        let descriptor = self.changeable(name, command)?;
        let parts: Vec<&str> = name.0.iter().filter_map(|it| Some(&*it.as_ident()?.value)).collect();
        let dotted = parts.join(".");
        self.note_relation(&dotted, &descriptor);
        Ok(self.as_then(&dotted, parts.last().copied().unwrap_or_default(), descriptor))
    }

    fn changeable(&mut self, name: &ast::ObjectName, command: Command) -> Result<Arc<Descriptor>> {
        let descriptor = self.relation(name)?;
        let at = name.0.first().and_then(|part| part.as_ident()).and_then(|p| offset_of(p.span));
        let unmergeable = |kind: &str| {
            let message = format!("cannot execute MERGE on relation \"{}\"", descriptor.name());
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_detail(format!("This operation is not supported for {kind}.")))
        };
        match &*descriptor {
            Descriptor::Table(table) if table.materialized.is_some() && command == Command::Merge => {
                unmergeable("materialized views")
            }
            Descriptor::Table(table) if table.materialized.is_some() => Err(SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("cannot change materialized view \"{}\"", table.name),
            )),
            Descriptor::Table(table) => self.catalog.require_local_rows(table).map(|()| descriptor.clone()),

            Descriptor::View(view) => Ok(Arc::new(Descriptor::Table(view.as_table()))),
            Descriptor::Composite(ty) => {
                let message = format!("\"{}\" is a composite type", ty.name);
                Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at))
            }
            other => Err(SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("cannot change relation \"{}\"", other.name()),
            )),
        }
    }

    fn insert(&mut self, insert: &ast::Insert) -> Result<Parts> {
        if insert.by_name {
            return Err(foreign_clause("BY"));
        }
        let TableObject::TableName(name) = &insert.table else {
            return Err(SqlError::not_built("INSERT into something other than a table"));
        };
        let descriptor = self.target_table(name, Command::Insert)?;
        let Descriptor::Table(table) = &*descriptor else { return Err(SqlError::internal("not a table")) };
        let alias = insert.table_alias.as_ref().map_or_else(|| table.name.clone(), |a| a.alias.value.clone());
        let (named, overriding) = overriding_of(&insert.columns);
        let (columns, source) = match &insert.source {
            None => (Vec::new(), InsertSource::DefaultValues),
            Some(query) if named.iter().any(is_part) => self.insert_parts(table, named, query)?,
            Some(query) => {
                let given = self.insert_columns(table, named)?;
                let places: Vec<Offset> = named.iter().map(|c| offset_of(c.span())).collect();
                self.insert_source(given, &places, query)?
            }
        };
        self.check_generated(table, &columns, &source, overriding)?;
        self.add_table(&descriptor, alias, true)?;
        let (on_conflict, inference) = match &insert.on {
            None => (None, None),
            Some(OnInsert::OnConflict(conflict)) => {
                let (on_conflict, inference) = self.on_conflict(&descriptor, table, conflict)?;
                (Some(on_conflict), inference)
            }
            Some(_) => return Err(SqlError::not_built("this form of ON")),
        };
        let returning = self.returning(insert.returning.as_deref())?;
        let kind = ModifyKind::Insert { columns, source, on_conflict, overriding };
        Ok(Parts { table: descriptor, kind, returning, current_of: None, inference })
    }

    pub(super) fn insert_columns<'t>(
        &self,
        table: &'t TableDescriptor,
        names: &[ast::ObjectName],
    ) -> Result<Vec<&'t Column>> {
        if names.is_empty() {
            return Ok(table.live_columns().collect());
        }
        let mut columns: Vec<&Column> = Vec::with_capacity(names.len());
        for name in names {
            if is_part(name) {
                let error = SqlError::not_built("INSERT into parts of columns in MERGE");
                return Err(place(error, offset_of(name.span())));
            }
            let ident = name.0.last().and_then(|p| p.as_ident());
            let Some(ident) = ident else { return Err(SqlError::internal("a column name is empty")) };
            let column = named_column(table, &ident.value, offset_of(ident.span))?;
            if columns.iter().any(|c| c.number == column.number) {
                let message = format!("column \"{}\" specified more than once", ident.value);
                let error = SqlError::new(SqlState::DUPLICATE_COLUMN, message);
                return Err(place(error, offset_of(ident.span)));
            }
            columns.push(column);
        }
        Ok(columns)
    }

    pub(super) fn insert_source(
        &mut self,
        given: Vec<&Column>,
        places: &[Offset],
        query: &ast::Query,
    ) -> Result<(Vec<i16>, InsertSource)> {
        match only_values(query) {
            Some(values) => {
                let mut rows = Vec::with_capacity(values.rows.len());
                let mut width = None;
                for row in &values.rows {
                    let content = self.spread(&row.content)?;
                    let width = *width.get_or_insert(content.len());
                    rows.push(self.insert_row(&content, width, &given, places)?);
                }
                let width = width.unwrap_or_default();
                let columns = given.iter().take(width).map(|c| c.number).collect();
                if let ([row], [values]) = (&rows[..], &values.rows[..])
                    && row.iter().any(gives_set)
                {
                    let content = self.spread(&values.content)?;
                    return Ok((columns, self.selected_row(&content, &given)?));
                }
                if let Some(set) = rows.iter().flatten().find(|e| gives_set(e)) {
                    let message = "set-returning functions are not allowed in VALUES";
                    return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), set.at));
                }
                Ok((columns, InsertSource::Values(rows)))
            }
            None => {
                let mut bound = self.query(query)?;
                let width = bound.targets.iter().filter(|t| !t.junk).count();
                let at = bound.targets.get(given.len()).and_then(|t| t.expr.at);
                check_width(width, given.len(), places, at)?;
                for (i, column) in given.iter().enumerate().take(width) {
                    let expr = bound.targets[i].expr.clone();
                    let assigned = self.assign(expr, column.ty, Some(&column.name))?;
                    bound.targets[i].expr = assigned;
                }
                let columns = given.iter().take(width).map(|c| c.number).collect();
                Ok((columns, InsertSource::Query(Box::new(bound))))
            }
        }
    }

    /// The only row of VALUES as a select list: a function in it may give several.
    fn selected_row(&mut self, row: &[ast::Expr], given: &[&Column]) -> Result<InsertSource> {
        self.push_level();
        let targets = row.iter().zip(given).map(|(tree, column)| {
            let expr = self.assigned_value(Clause::Select, tree, column)?;
            Ok(Target { expr, name: column.name.clone(), origin: None, junk: false })
        });
        let targets = targets.collect::<Result<Vec<_>>>();
        let query = self.pop_level();
        Ok(InsertSource::Query(Box::new(Query { targets: targets?, ..query })))
    }

    fn insert_row(
        &mut self,
        row: &[ast::Expr],
        width: usize,
        given: &[&Column],
        places: &[Offset],
    ) -> Result<Vec<Expr>> {
        if row.len() != width {
            let at = row.first().and_then(|e| offset_of(e.span()));
            let message = "VALUES lists must all be the same length";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
        }
        let at = row.get(given.len()).and_then(|e| offset_of(e.span()));
        check_width(row.len(), given.len(), places, at)?;
        row.iter()
            .zip(given)
            .map(|(tree, column)| self.assigned_value(Clause::Values, tree, column))
            .collect()
    }

    pub(super) fn check_generated(
        &self,
        table: &TableDescriptor,
        columns: &[i16],
        source: &InsertSource,
        overriding: Option<Overriding>,
    ) -> Result<()> {
        for (i, number) in columns.iter().enumerate() {
            let Some(column) = table.column(*number) else { continue };
            let all_default = match source {
                InsertSource::Values(rows) => {
                    rows.iter().all(|r| matches!(r.get(i).map(|e| &e.kind), Some(ExprKind::Default)))
                }
                _ => false,
            };
            if all_default {
                continue;
            }
            let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
            if column.generated.is_some() {
                return Err(SqlError::new(SqlState::GENERATED_ALWAYS, message)
                    .with_detail(format!("Column \"{}\" is a generated column.", column.name)));
            }
            if column.identity == Some(Identity::Always) && overriding.is_none() {
                return Err(SqlError::new(SqlState::GENERATED_ALWAYS, message)
                    .with_detail(format!(
                        "Column \"{}\" is an identity column defined as GENERATED ALWAYS.",
                        column.name
                    ))
                    .with_hint("Use OVERRIDING SYSTEM VALUE to override."));
            }
        }
        Ok(())
    }

    fn update(&mut self, update: &ast::Update) -> Result<Parts> {
        if update.on_cluster.is_some() {
            return Err(foreign_clause("ON"));
        }
        let TableFactor::Table { name, alias, .. } = &update.table.relation else {
            return Err(SqlError::not_built("UPDATE of something other than a table"));
        };
        let descriptor = self.modified(name, alias.as_ref(), Command::Update)?;
        let Descriptor::Table(table) = &*descriptor else { return Err(SqlError::internal("not a table")) };
        if let Some(UpdateTableFromKind::AfterSet(items) | UpdateTableFromKind::BeforeSet(items)) =
            &update.from
        {
            self.more_from(items)?;
        }
        let set = self.assignments(table, &update.assignments)?;
        let current_of = self.filter(update.selection.as_ref())?;
        let returning = self.returning(update.returning.as_deref())?;
        Ok(Parts {
            table: descriptor.clone(),
            kind: ModifyKind::Update { set },
            returning,
            current_of,
            inference: None,
        })
    }

    fn delete(&mut self, delete: &ast::Delete) -> Result<Parts> {
        if delete.on_cluster.is_some() {
            return Err(foreign_clause("ON"));
        }
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let Some(TableFactor::Table { name, alias, .. }) = from.first().map(|f| &f.relation) else {
            return Err(SqlError::not_built("DELETE from something other than a table"));
        };
        let descriptor = self.modified(name, alias.as_ref(), Command::Delete)?;
        if let Some(items) = &delete.using {
            self.more_from(items)?;
        }
        let current_of = self.filter(delete.selection.as_ref())?;
        let returning = self.returning(delete.returning.as_deref())?;
        Ok(Parts { table: descriptor, kind: ModifyKind::Delete, returning, current_of, inference: None })
    }

    /// The target of UPDATE or DELETE as range 0.
    pub(super) fn modified(
        &mut self,
        name: &ast::ObjectName,
        alias: Option<&ast::TableAlias>,
        command: Command,
    ) -> Result<Arc<Descriptor>> {
        let descriptor = self.target_table(name, command)?;
        let alias = alias.map_or_else(|| descriptor.name().to_owned(), |a| a.name.value.clone());
        let range = self.add_table(&descriptor, alias, true)?;
        let at = name.0.first().and_then(|part| part.as_ident()).and_then(|p| offset_of(p.span));
        self.level().query.ranges[range.0 as usize].kind = self.rows_named(&descriptor, at);
        if at.is_some_and(|at| follows_only(self.text, at)) {
            self.level().query.only.push(range);
        }
        self.level().query.from.push(FromItem::Range(range));
        Ok(descriptor)
    }

    fn more_from(&mut self, items: &[ast::TableWithJoins]) -> Result<()> {
        for item in items {
            let item = self.from_tree(item)?;
            self.level().query.from.push(item);
        }
        Ok(())
    }

    /// The predicate of an UPDATE or DELETE. Returns the cursor that WHERE CURRENT OF names.
    fn filter(&mut self, tree: Option<&ast::Expr>) -> Result<Option<String>> {
        let cursor = match tree {
            Some(ast::Expr::Identifier(name)) => cursor_of(name),
            _ => None,
        };
        if let (Some(tree), None) = (tree, cursor) {
            let filter = self.condition(Clause::Where, "WHERE", tree)?;
            self.level().query.filter = Some(filter);
        }
        Ok(cursor.map(str::to_owned))
    }
}

/// What a modification is besides its query.
pub(super) struct Parts {
    pub(super) table: Arc<Descriptor>,
    pub(super) kind: ModifyKind,
    pub(super) returning: Vec<Target>,
    pub(super) current_of: Option<String>,
    pub(super) inference: Option<Inference>,
}

/// The columns that an INSERT names, and its OVERRIDING clause.
pub(super) fn overriding_of(columns: &[ast::ObjectName]) -> (&[ast::ObjectName], Option<Overriding>) {
    let mark = columns.last().and_then(|name| name.0.last()?.as_ident()).and_then(mark_of);
    let overriding = match mark {
        Some(SYSTEM_VALUE) => Overriding::System,
        Some(USER_VALUE) => Overriding::User,
        _ => return (columns, None),
    };
    (&columns[..columns.len() - 1], Some(overriding))
}

/// The rows of a query that is a list of values and nothing else.
pub(super) fn only_values(query: &ast::Query) -> Option<&ast::Values> {
    let plain = query.with.is_none()
        && query.order_by.is_none()
        && query.limit_clause.is_none()
        && query.fetch.is_none();
    match &*query.body {
        SetExpr::Values(values) if plain => Some(values),
        _ => None,
    }
}

fn gives_set(expr: &Expr) -> bool {
    any(expr, &|e| matches!(e.kind, ExprKind::SetCall { .. }))
}

/// `places`: where the column list names its columns, empty without one.
pub(super) fn check_width(width: usize, columns: usize, places: &[Offset], more_at: Offset) -> Result<()> {
    if width > columns {
        let message = "INSERT has more expressions than target columns";
        return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), more_at));
    }
    if let Some(fewer_at) = places.get(width) {
        let message = "INSERT has more target columns than expressions";
        return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), *fewer_at));
    }
    Ok(())
}

/// The error for a clause of another SQL dialect, which `sqlparser` accepts.
pub(super) fn foreign_clause(word: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{word}\""))
}
