//! EXPLAIN of CREATE TABLE AS, SELECT INTO and CREATE MATERIALIZED VIEW: the plan is that of their query.

use sql_plan::plan::{Plan, PlanKind};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::CreateTableAs;
use sql_syntax::{Body, DdlStatement};
use sql_types::{Result, SqlError, SqlState};

/// The statement's name, if IF NOT EXISTS leaves it nothing to do; 42P07 where the relation's name is taken otherwise.
pub(super) fn skipped(plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<&'static str>> {
    let PlanKind::Ddl(statement) = &plan.kind else { return Ok(None) };
    let Body::OwnDdl(definition) = &statement.body else { return Ok(None) };
    let DdlStatement::CreateTableAs(create) = &**definition else { return Ok(None) };
    let Some(name) = taken(create, cx) else { return Ok(None) };
    let message = format!("relation \"{name}\" already exists");
    if !create.if_not_exists {
        return Err(SqlError::new(SqlState::DUPLICATE_TABLE, message));
    }
    cx.notice(SqlError::new(SqlState::DUPLICATE_TABLE, format!("{message}, skipping")));
    Ok(Some(if create.materialized { "CREATE MATERIALIZED VIEW" } else { "CREATE TABLE AS" }))
}

fn taken<'c>(create: &'c CreateTableAs, cx: &ExecContext<'_>) -> Option<&'c str> {
    let catalog = cx.txn.catalog().snapshot();
    let mut parts = create.name.0.iter().rev().filter_map(|part| part.as_ident()).map(|part| &part.value[..]);
    let name = parts.next()?;
    let schema = match parts.next() {
        Some(schema) if schema != "pg_temp" => catalog.schema(schema),
        None if !create.temporary => cx.info.schemas(&cx.info.search_path, catalog).first().copied(),
        _ => cx.info.temporary_schema(catalog),
    };
    catalog.relation(schema?, name).map(|_| name)
}
