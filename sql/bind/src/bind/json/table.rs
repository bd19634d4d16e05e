//! JSON_TABLE, as a function in FROM.

use super::{arguments, error, is_json, near};
use crate::bind::Binder;
use crate::bind::budget::check_function_columns;
use crate::bind::from::numbered;
use crate::bind::scope::Clause;
use rustc_hash::FxHashSet;
use sql_catalog::ir::{Expr, ExprKind, FromEntry, FromItem, FromKind, Offset, TableFunction};
use sql_syntax::json::{self as written, Form};
use sql_syntax::lexer::offset_of;
use sql_types::stack::too_deep;
use sql_types::types::jsonpath::Path;
use sql_types::types::sql_json::{Behavior, Operation, QueryFunction, TableColumn, TablePath};
use sql_types::types::{TypeRef, json};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Spanned, TableAlias};

/// Levels of NESTED PATH. An operation has two levels for each, and `serde_json` reads 128.
const MAX_NESTED: usize = 50;

/// What the paths of one JSON_TABLE share.
#[derive(Default)]
struct Table {
    operands: Vec<Expr>,
    /// Of columns and paths.
    names: FxHashSet<String>,
    /// Paths that have got a generated name.
    unnamed: usize,
}

impl Table {
    fn reserve_names(&mut self, path: &written::TablePath<'_>) -> Result<()> {
        path.name.map(|name| self.reserve(name)).transpose()?;
        path.columns.iter().try_for_each(|column| match column {
            written::TableColumn::Ordinality(name) | written::TableColumn::Extracted { name, .. } => {
                self.reserve(name)
            }
            written::TableColumn::Nested(nested) => self.reserve_names(nested),
        })
    }

    fn reserve(&mut self, name: &ast::Ident) -> Result<()> {
        if self.names.insert(name.value.clone()) {
            return Ok(());
        }
        let message = format!("duplicate JSON_TABLE column or path name: {}", name.value);
        Err(error(SqlState::DUPLICATE_ALIAS, message, offset_of(name.span)))
    }

    fn generated_name(&mut self) -> String {
        loop {
            let name = format!("json_table_path_{}", self.unnamed);
            self.unnamed += 1;
            if !self.names.contains(&name) {
                return name;
            }
        }
    }
}

/// A path literal as PostgreSQL prints it.
fn constant_path(tree: &ast::Expr) -> Result<String> {
    let at = offset_of(tree.span());
    match tree {
        ast::Expr::Nested(inner) => constant_path(inner),
        ast::Expr::Value(ast::ValueWithSpan {
            value: ast::Value::SingleQuotedString(text) | ast::Value::EscapedStringLiteral(text),
            ..
        }) => Path::parse(text).map(|path| path.to_string()).map_err(|it| super::place(it, at)),
        _ => {
            let message = "only string constants are supported in JSON_TABLE path specification";
            Err(error(SqlState::FEATURE_NOT_SUPPORTED, message, at))
        }
    }
}

/// The path of a column without PATH: the member of its name.
fn member_path(name: &str) -> String {
    let mut path = b"$.".to_vec();
    json::quote(name, &mut path);
    String::from_utf8_lossy(&path).into_owned()
}

fn table_behavior(written: Option<written::Behavior<'_>>, at: Offset) -> Result<Behavior> {
    match written {
        None => Ok(Behavior::EmptyArray),
        Some(written::Behavior::Keyword(keyword @ (Behavior::EmptyArray | Behavior::Error))) => Ok(keyword),
        Some(_) => Err(error(SqlState::SYNTAX_ERROR, "invalid ON ERROR behavior", at)
            .with_detail("Only EMPTY [ ARRAY ] or ERROR is allowed in the top-level ON ERROR clause.")),
    }
}

impl Binder<'_> {
    /// Binds a call in FROM, if it is JSON_TABLE.
    pub(in crate::bind) fn json_table(
        &mut self,
        call: &ast::Function,
        alias: Option<&TableAlias>,
        ordinality: bool,
    ) -> Result<Option<FromItem>> {
        let name = call.name.0.first().and_then(|part| part.as_ident()).filter(|it| it.value == "json_table");
        let Some(Form::Table { context, passing, root, on_error }) =
            name.and_then(|name| written::form_of(&name.value, call))
        else {
            return Ok(None);
        };
        let at = name.and_then(|name| offset_of(name.span));
        if ordinality {
            return Err(near("with", at));
        }
        let (on_error, mut table) = (table_behavior(on_error, at)?, Table::default());
        table.reserve_names(&root)?;
        let around = std::mem::replace(&mut self.clause, Clause::From);
        let bound = self.json_context(context).and_then(|context| {
            table.operands.push(context);
            Ok((self.json_variables(&passing, &mut table.operands)?, self.table_path(&root, &mut table, 0)?))
        });
        self.clause = around;
        let (variables, root) = bound?;
        let columns = self.json_columns(&root, alias)?;
        let args = arguments(&Operation::Table { variables, root, on_error }, table.operands)?;
        let call = Expr::new(ExprKind::SetCall { function: Oid::SQL_JSON_TABLE, args }, self.ty(Oid::RECORD));
        let entry = FromEntry {
            columns: numbered(&columns),
            alias: alias.map_or("json_table", |alias| &alias.name.value).to_owned(),
            kind: FromKind::Functions {
                calls: vec![TableFunction { call: call.with_at(at), columns, spread: true, domain: None }],
                ordinality: false,
            },
        };
        self.named_range(entry, None, alias).map(Some)
    }

    fn json_columns(&self, root: &TablePath, alias: Option<&TableAlias>) -> Result<Vec<(String, TypeRef)>> {
        let (columns, aliases) = (root.all_columns(), alias.map_or(&[][..], |alias| &alias.columns));
        check_function_columns(columns.len())?;
        if let Some(typed) = aliases.iter().find_map(|alias| alias.data_type.as_ref()) {
            return Err(near(&typed.to_string().to_ascii_lowercase(), None));
        }
        if aliases.len() > columns.len() {
            let (has, given) = (columns.len(), aliases.len());
            let message =
                format!("JSON_TABLE function has {has} columns available but {given} columns specified");
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
        }
        Ok(columns.into_iter().map(|column| (column.name.clone(), self.base_type(column.ty()))).collect())
    }

    fn table_path(
        &mut self,
        written: &written::TablePath<'_>,
        table: &mut Table,
        depth: usize,
    ) -> Result<TablePath> {
        if depth > MAX_NESTED {
            return Err(too_deep());
        }
        let name = written.name.map_or_else(|| table.generated_name(), |name| name.value.clone());
        let mut bound =
            TablePath { path: constant_path(written.path)?, name, columns: vec![], nested: vec![] };
        for column in &written.columns {
            match column {
                written::TableColumn::Nested(nested) => {
                    bound.nested.push(self.table_path(nested, table, depth + 1)?)
                }
                written::TableColumn::Ordinality(name)
                    if bound.columns.iter().any(|it| it.source.is_none()) =>
                {
                    let message = "only one FOR ORDINALITY column is allowed";
                    return Err(error(SqlState::SYNTAX_ERROR, message, offset_of(name.span)));
                }
                written::TableColumn::Ordinality(name) => {
                    bound.columns.push(TableColumn { name: name.value.clone(), source: None });
                }
                written::TableColumn::Extracted { name, path, extraction } => {
                    bound.columns.push(self.table_column(name, *path, *extraction, table)?);
                }
            }
        }
        Ok(bound)
    }

    /// A column works as JSON_QUERY if its type or a clause asks for more than a scalar.
    fn table_column(
        &mut self,
        name: &ast::Ident,
        path: Option<&ast::Expr>,
        mut written: written::Extraction<'_>,
        table: &mut Table,
    ) -> Result<TableColumn> {
        if let (QueryFunction::Value, Some(returning)) = (written.function, written.returning) {
            let ty = self.base_type(self.type_name(returning.ty)?).oid;
            let is_composite = is_json(ty) || matches!(self.category(ty).0, 'A' | 'C');
            if is_composite
                || returning.format.is_some()
                || written.wrapper.is_some()
                || written.quotes.is_some()
            {
                written.function = QueryFunction::Query;
            }
        }
        let path = path.map_or_else(|| Ok(member_path(&name.value)), constant_path)?;
        let extraction =
            self.extraction(written, Some(&name.value), &mut table.operands, offset_of(name.span))?;
        Ok(TableColumn { name: name.value.clone(), source: Some((path, extraction)) })
    }
}
