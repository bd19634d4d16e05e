//! Recognizes the writes to system catalogs that programs use in place of DDL.
//!
//! Such a statement becomes a query for the OIDs and the new values of its rows, and `ddl::catalog_write` changes the objects.
//! The binder refuses all other writes to catalogs.

use super::{PlanContext, prepare_with};
use sql_bind::bind::ParamTypes;
use sql_syntax::lexer::{end_of, tokens};
use sql_syntax::{Body, Statement};
use sql_types::{Oid, Result, SqlError};
use sqlparser::ast::{AssignmentTarget, FromTable, Statement as Tree, TableFactor, TableWithJoins};
use sqlparser::tokenizer::Token;

#[derive(Debug)]
pub struct CatalogWrite {
    /// It returns the OID of each row, and then one value for each change.
    pub query: String,
    pub params: ParamTypes,
    pub changes: Vec<CatalogChange>,
    /// This is `UPDATE` or `DELETE`.
    pub command: &'static str,
}

#[derive(Clone, Copy, Debug)]
pub enum CatalogChange {
    ConstraintValidated,
    /// This holds the option of ALTER DATABASE.
    DatabaseOption(&'static str),
    RenameLabel,
    ReorderLabel,
    DropLabel,
}

/// Each updatable column has its catalog, its name, its type and its meaning here.
const COLUMNS: [(&str, &str, &str, CatalogChange); 6] = [
    ("pg_constraint", "convalidated", "bool", CatalogChange::ConstraintValidated),
    ("pg_database", "datallowconn", "bool", CatalogChange::DatabaseOption("allow_connections")),
    ("pg_database", "datconnlimit", "int4", CatalogChange::DatabaseOption("connection_limit")),
    ("pg_database", "datistemplate", "bool", CatalogChange::DatabaseOption("is_template")),
    ("pg_enum", "enumlabel", "name", CatalogChange::RenameLabel),
    ("pg_enum", "enumsortorder", "float4", CatalogChange::ReorderLabel),
];

impl CatalogWrite {
    /// Returns `None` for any other statement, and for any role but a superuser.
    pub(super) fn of(cx: &PlanContext, statement: &Statement, params: &ParamTypes) -> Option<CatalogWrite> {
        let (Body::Bindable(tree), true) = (&statement.body, cx.info.superuser) else { return None };
        let (command, table, filter, changes) = match &**tree {
            Tree::Update(update) if update.from.is_none() && update.returning.is_none() => {
                let catalog = catalog_named(cx, &update.table)?;
                let changes = update.assignments.iter().zip(expressions(statement)?).map(|(set, value)| {
                    let AssignmentTarget::ColumnName(name) = &set.target else { return None };
                    let [name] = &name.0[..] else { return None };
                    let name = name.as_ident()?.value.as_str();
                    let (.., ty, change) =
                        COLUMNS.iter().find(|known| (known.0, known.1) == (catalog, name))?;
                    Some((*change, format!("({value})::pg_catalog.{ty}")))
                });
                ("UPDATE", &update.table, &update.selection, changes.collect::<Option<Vec<_>>>()?)
            }
            Tree::Delete(delete) if delete.using.is_none() && delete.returning.is_none() => {
                let FromTable::WithFromKeyword(tables) = &delete.from else { return None };
                let [table] = &tables[..] else { return None };
                catalog_named(cx, table).filter(|catalog| *catalog == "pg_enum")?;
                ("DELETE", table, &delete.selection, vec![(CatalogChange::DropLabel, "true".to_owned())])
            }
            _ => return None,
        };
        let (changes, values): (Vec<_>, Vec<_>) = changes.into_iter().unzip();
        let filter = if filter.is_some() { expressions(statement)?.pop()? } else { "true" };
        let query = format!("SELECT oid, {} FROM {table} WHERE {filter}", values.join(", "));
        Some(CatalogWrite { query, params: params.clone(), changes, command })
    }

    /// Checks the query, and returns the types of its parameters.
    pub(super) fn param_types(&self, cx: &PlanContext) -> Result<Vec<Oid>> {
        let query = sql_syntax::parse(&self.query).map_err(SqlError::unplaced)?.pop();
        let query = query.ok_or_else(|| SqlError::internal("a catalog write without its query"))?;
        Ok(prepare_with(cx, &query, self.params.clone()).map_err(SqlError::unplaced)?.params.clone())
    }
}

/// Returns the source text of each value in SET, and then of the WHERE clause. A printed syntax tree would change some strings.
fn expressions(statement: &Statement) -> Option<Vec<&str>> {
    let text = &statement.text[statement.range.clone()];
    let (mut all, mut start, mut depth) = (vec![], None, 0);
    let tokens = tokens(text).ok()?;
    for (before, token) in tokens.iter().zip(tokens.iter().skip(1)) {
        match &token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth -= 1,
            _ if depth > 0 => {}
            Token::Eq if start.is_none() => start = end_of(token.span),
            Token::Comma => all.push(text.get(start.take()?..end_of(before.span)?)?),
            Token::Word(word) if word.quote_style.is_none() && word.value == "where" => {
                if let Some(start) = start.replace(end_of(token.span)?) {
                    all.push(text.get(start..end_of(before.span)?)?);
                }
            }
            _ => {}
        }
    }
    all.push(text.get(start?..end_of(tokens.last()?.span)?)?);
    Some(all)
}

/// Returns the writable catalog that a statement's target names. As in the binder, a user's table of that name comes first.
fn catalog_named(cx: &PlanContext, target: &TableWithJoins) -> Option<&'static str> {
    let (TableFactor::Table { name, .. }, []) = (&target.relation, &target.joins[..]) else { return None };
    let (last, qualifiers) = name.0.split_last()?;
    let last = last.as_ident()?;
    let catalog = COLUMNS.iter().map(|known| known.0).find(|catalog| *catalog == last.value)?;
    let is_catalog = match qualifiers {
        [schema] => schema.as_ident()?.value == "pg_catalog",
        [] => {
            let path = cx.info.schemas(&cx.info.search_path, &cx.catalog);
            let mut schemas = path.into_iter().chain(cx.info.temporary_schema(&cx.catalog));
            schemas.all(|schema| cx.catalog.relation(schema, catalog).is_none())
        }
        _ => false,
    };
    is_catalog.then_some(catalog)
}
