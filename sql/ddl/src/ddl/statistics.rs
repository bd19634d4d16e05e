//! CREATE, ALTER and DROP STATISTICS: stored with their table, for `analyze::group`.

use super::names::{display, fold, missing, new_schema, parts, path, schema_named, table, target};
use super::stored::{StoredText, granted_text};
use super::{change, index, owner, role};
use sql_bind::bind::bind_stored_expr;
use sql_bind::bind::body::bind_stored_calling;
use sql_catalog::catalog::{
    Column, Descriptor, ExtendedStatistics, TableDescriptor, made_up_names, schema_name,
};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CreateStatistics, StatisticsChange};
use sql_system::pgcatalog::expression::columns_read;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, ObjectName};

/// Kinds by name, and the letters of `pg_statistic_ext`.
const KINDS: [(&str, char); 3] = [("ndistinct", 'd'), ("dependencies", 'f'), ("mcv", 'm')];
const MAX_COLUMNS: usize = 8;

pub(super) async fn create(create: &CreateStatistics, cx: &mut ExecContext<'_>) -> Result<()> {
    let found = table(&create.table, cx)?;
    change::require_owner(cx, "table", &found.name, found.owner)?;
    change::exclude_ddl(cx, &found).await?;
    let mut table = index::current(cx, found.oid)?;
    let (mut columns, mut expressions) = (vec![], vec![]);
    for column in &create.columns {
        match column {
            Expr::Identifier(name) => columns.push(index::column_number(&table, &fold(name))?),
            expr => {
                let text = granted_text(cx, expr.to_string(), Some(&table))?;
                bind_stored_expr(cx.txn.catalog().snapshot(), &text, Some(&table), None)?;
                expressions.push(StoredText::new(&text).unqualified(cx.txn.catalog().snapshot(), &table));
            }
        }
    }
    reject_virtual(cx, &table, &columns, &expressions)?;
    reject_columns(&columns, &expressions)?;
    let (schema, name) = match &create.name {
        Some(name) => target(name, cx)?,
        None => target(&generated_name(cx, &table, &create.columns), cx)?,
    };
    if named(cx, schema, &name).is_some() {
        let message = format!("statistics object \"{name}\" already exists");
        if !create.if_not_exists {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        cx.notice(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping")));
        return Ok(());
    }
    let kinds = create.kinds.iter().map(kind).collect::<Result<Vec<char>>>()?;
    columns.sort_unstable();
    table.statistics.push(ExtendedStatistics {
        oid: cx.node.next_oid().await?,
        name,
        schema,
        owner: cx.info.role,
        // One expression alone has only its own statistics.
        kinds: match (kinds.is_empty(), columns.len() + expressions.len()) {
            (true, 0 | 1) => vec![],
            (true, _) => KINDS.iter().map(|(_, letter)| *letter).collect(),
            (false, _) => KINDS.iter().map(|(_, letter)| *letter).filter(|l| kinds.contains(l)).collect(),
        },
        columns,
        expressions,
        comment: None,
    });
    change::annotate(cx, Descriptor::Table(table)).await
}

/// The name of an object that was given none, in its table's schema.
fn generated_name(cx: &ExecContext<'_>, table: &TableDescriptor, columns: &[Expr]) -> ObjectName {
    let words = Vec::from_iter(
        columns.iter().map(|it| if let Expr::Identifier(name) = it { name.value.as_str() } else { "expr" }),
    );
    let name =
        made_up_names(&table.name, &words, "stat").find(|name| named(cx, table.schema, name).is_none());
    let parts = [schema_name(cx.txn.catalog().snapshot(), table.schema), name.unwrap_or_default()];
    ObjectName::from(parts.map(|part| Ident::with_quote('"', part)).to_vec())
}

fn kind(name: &Ident) -> Result<char> {
    let name = fold(name);
    KINDS.iter().find(|(known, _)| *known == name).map(|(_, letter)| *letter).ok_or_else(|| {
        SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized statistics kind \"{name}\""))
    })
}

fn reject_virtual(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    columns: &[i16],
    expressions: &[String],
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    // The whole row has the number 0.
    let reads = |text: &str, column: i16| {
        StoredText::new(text).reads(catalog, table, column)
            || bind_stored_calling(catalog, text, table, None)
                .is_ok_and(|expr| columns_read(&expr).contains(&0))
    };
    let is_read = |column: &Column| {
        columns.contains(&column.number) || expressions.iter().any(|text| reads(text, column.number))
    };
    if table.computed_columns().any(is_read) {
        let message = "statistics creation on virtual generated columns is not supported";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

fn reject_columns(columns: &[i16], expressions: &[String]) -> Result<()> {
    if columns.len() + expressions.len() > MAX_COLUMNS {
        let message = format!("cannot have more than {MAX_COLUMNS} columns in statistics");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    if expressions.is_empty() && columns.len() < 2 {
        let message = "extended statistics require at least 2 columns";
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    if columns.iter().enumerate().any(|(at, column)| columns[..at].contains(column)) {
        let message = "duplicate column name in statistics definition";
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    Ok(())
}

/// The table that has statistics of that name, and their OID.
pub(super) fn named(cx: &ExecContext<'_>, schema: Oid, name: &str) -> Option<(Oid, Oid)> {
    cx.txn.catalog().snapshot().objects().find_map(|d| match &**d {
        Descriptor::Table(table) => {
            let found = table.statistics.iter().find(|s| s.schema == schema && s.name == name)?;
            Some((table.oid, found.oid))
        }
        _ => None,
    })
}

/// The table of a statistics object that the role owns, and its place there; 42704 if there is none.
pub(super) fn find(name: &ObjectName, cx: &ExecContext<'_>) -> Result<(TableDescriptor, usize)> {
    let mut all = parts(name)?;
    let last = all.pop().unwrap_or_default();
    let schemas = match all.pop() {
        Some(schema) => vec![schema_named(&schema, cx)?],
        None => path(cx),
    };
    let Some((table, oid)) = schemas.into_iter().find_map(|schema| named(cx, schema, &last)) else {
        let message = format!("statistics object \"{}\" does not exist", display(name));
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    };
    let table = index::current(cx, table)?;
    let at = table.statistics.iter().position(|it| it.oid == oid);
    let at = at.ok_or_else(|| SqlError::internal("statistics that their table does not have"))?;
    change::require_owner(cx, "statistics object", &last, table.statistics[at].owner)?;
    Ok((table, at))
}

pub(super) async fn alter(
    name: &ObjectName,
    if_exists: bool,
    wanted: &StatisticsChange,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (mut table, at) = match find(name, cx) {
        Ok(found) => found,
        Err(error) => return missing(error, if_exists, cx),
    };
    let own = &mut table.statistics[at];
    match wanted {
        StatisticsChange::Owner(new) => {
            own.owner = role::resolve(new, cx)?;
            owner::require_child(own.owner, Some(own.schema), cx)?;
        }
        StatisticsChange::Name(new) => {
            own.name = fold(new);
            reject_taken(own, cx)?;
        }
        StatisticsChange::Schema(new) => {
            if std::mem::replace(&mut own.schema, new_schema(new, cx)?) != own.schema {
                reject_taken(own, cx)?;
            }
        }
        StatisticsChange::Target(-1) => {}
        StatisticsChange::Target(_) => {
            return Err(SqlError::not_built("ALTER STATISTICS ... SET STATISTICS"));
        }
    }
    change::annotate(cx, Descriptor::Table(table)).await
}

fn reject_taken(
    ExtendedStatistics { name, schema, .. }: &ExtendedStatistics,
    cx: &ExecContext<'_>,
) -> Result<()> {
    if named(cx, *schema, name).is_none() {
        return Ok(());
    }
    let schema = cx.txn.catalog().snapshot().get(*schema).map_or("", |schema| schema.name());
    let message = format!("statistics object \"{name}\" already exists in schema \"{schema}\"");
    Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message))
}

pub(super) async fn comment(name: &ObjectName, text: Option<String>, cx: &mut ExecContext<'_>) -> Result<()> {
    let (mut table, at) = find(name, cx)?;
    table.statistics[at].comment = text;
    change::annotate(cx, Descriptor::Table(table)).await
}

pub(super) async fn drop(names: &[ObjectName], if_exists: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    for name in names {
        match find(name, cx) {
            Ok((mut table, at)) => {
                change::exclude_ddl(cx, &table).await?;
                table.statistics.remove(at);
                change::annotate(cx, Descriptor::Table(table)).await?;
            }
            Err(error) => missing(error, if_exists, cx)?,
        }
    }
    Ok(())
}
