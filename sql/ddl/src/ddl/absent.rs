//! DROP of the kinds of objects that users cannot create: what it names is built in, or missing.

use super::names::{self, display, parts};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::virtual_table;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::DropAbsent;
use sql_syntax::words::ObjectKind;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

pub(super) fn drop(drop: &DropAbsent, cx: &mut ExecContext<'_>) -> Result<String> {
    for name in &drop.names {
        if let Some(missing) = names::unless_missing(why_missing(drop, name, cx), drop.if_exists, cx)? {
            names::missing(missing, drop.if_exists, cx)?;
        }
    }
    Ok(format!("DROP {}", drop.kind.tag()))
}

fn undefined(message: String) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

/// Fails if the name means something.
fn why_missing(drop: &DropAbsent, name: &ObjectName, cx: &ExecContext<'_>) -> Result<SqlError> {
    let (schema, last) = names::qualified(parts(name)?, cx)?;
    schema.map(|schema| names::schema_named(&schema, cx)).transpose()?;
    let (word, shown) = (drop.kind.word, display(name));
    if word == "server" && cx.txn.catalog().snapshot().foreign_named(ObjectKind::ForeignServer, &last).is_ok()
    {
        return Ok(undefined(format!("user mapping does not exist for server \"{shown}\"")));
    }
    if drop.kind.catalog.is_some_and(|catalog| has(catalog, &last, cx)) {
        return Err(SqlError::not_built(format!("dropping a built-in {word}")));
    }
    Ok(undefined(format!("{word} \"{shown}\" does not exist")))
}

fn has(catalog: &'static str, name: &str, cx: &ExecContext<'_>) -> bool {
    let columns = virtual_table("pg_catalog", catalog).into_iter().flat_map(|table| &table.columns);
    let Some(at) = columns.into_iter().position(|column| column.name.ends_with("name")) else { return false };
    let is_named = |row: &Row| matches!(&row[at], Datum::Text(own) if own == name);
    builtin::rows(catalog).iter().any(is_named)
        || builtin::brought(catalog, cx.txn.catalog().snapshot()).any(|row| is_named(&row))
}
