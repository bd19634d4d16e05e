//! Sagas as objects of the catalog. Their steps are the business of `crate::saga`.

use super::names::{self, display, parts};
use super::{change, owner, schema};
use futures::future::BoxFuture;
use sql_bind::bind::ParamTypes;
use sql_catalog::catalog::sagas::{SAGA_SCHEMA, no_saga};
use sql_catalog::catalog::{Descriptor, SagaDescriptor};
use sql_catalog::privilege::object::require_schema;
use sql_plan::plan::Plans;
use sql_runtime::access::{ExecContext, run_inner};
use sql_syntax::ddl::{AlterAction, CreateSaga};
use sql_syntax::words::Privileges;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use sqlparser::ast::ObjectName;
use std::sync::Arc;

pub(super) fn find(name: Vec<String>, cx: &ExecContext<'_>) -> Result<Option<Arc<Descriptor>>> {
    let catalog = cx.txn.catalog().snapshot();
    let found = match names::qualified(name, cx)? {
        (Some(schema), name) => catalog.saga_in(names::usable_schema(&schema, cx)?, &name),
        (None, name) => catalog.saga_along(&cx.info.search_path, &name),
    };
    Ok(found.and_then(|saga| catalog.get(saga.oid)).cloned())
}

/// The schema that CREATE SAGA means, if the role may create there. `None`: `pg_saga`, which may not exist yet.
pub fn target(create: &CreateSaga, cx: &ExecContext<'_>) -> Result<Option<Oid>> {
    // A saga can call other systems, so CREATE on a schema is not enough.
    schema::require_create(cx)?;
    let catalog = cx.txn.catalog().snapshot();
    let may_create = |schema| require_schema(catalog, cx.info.role, schema, Privileges::CREATE);
    let name = create.qualifiers.iter().chain([&create.name]).cloned().collect();
    let schema = match names::qualified(name, cx)?.0.as_deref() {
        Some(SAGA_SCHEMA) => None,
        Some(schema) if schema.starts_with("pg_temp") => return Err(SqlError::not_built("a temporary saga")),
        Some(schema) => Some(names::schema_named(schema, cx)?),
        None => {
            let path = &cx.info.search_path;
            let current = path.iter().copied().find(|it| *it != Oid::PG_TEMP && !catalog.is_temporary(*it));
            // A saga that all search paths find is replaced, and not hidden from some of them.
            let visible = catalog.saga_along(path, &create.name).map(|saga| saga.schema);
            let shared = visible.filter(|schema| Some(*schema) == catalog.schema(SAGA_SCHEMA));
            shared.or(current.filter(|schema| visible.is_some() || may_create(*schema).is_ok()))
        }
    };
    let schema = schema.filter(|schema| Some(*schema) != catalog.schema(SAGA_SCHEMA));
    schema.map_or(Ok(()), may_create)?;
    Ok(schema)
}

/// Adds the saga, or retires the current version of the one that it replaces. `schema`: see `target`.
pub fn create<'a>(
    create: &'a CreateSaga,
    schema: Option<Oid>,
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<SagaDescriptor>> {
    Box::pin(async move {
        let existing = cx.txn.catalog().snapshot().saga_in(or_shared(schema, cx)?, &create.name);
        let Some(saga) = existing.filter(|_| create.or_replace).cloned() else {
            return add(&create.name, schema, cx.info.role, cx).await;
        };
        change::require_owner(cx, "saga", &saga.name, saga.owner)?;
        // Concurrent replacements and drops wait for each other here.
        change::write(cx, Descriptor::Saga(saga.clone())).await?;
        retire(&saga, cx).await?;
        Ok(saga)
    })
}

fn or_shared(schema: Option<Oid>, cx: &ExecContext<'_>) -> Result<Oid> {
    schema.map_or_else(|| names::schema_named(SAGA_SCHEMA, cx), Ok)
}

/// Adds a saga that every role may start.
pub(super) fn add<'a>(
    name: &'a str,
    schema: Option<Oid>,
    owner: Oid,
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<SagaDescriptor>> {
    Box::pin(async move {
        let (oid, scope) = (cx.node.next_oid().await?, schema.unwrap_or(Oid::NONE));
        let is_taken =
            cx.txn.catalog().snapshot().sagas().any(|other| other.scope == scope && other.name == name);
        let saga = SagaDescriptor {
            oid,
            database: cx.info.database,
            name: name.to_owned(),
            schema: or_shared(schema, cx)?,
            owner,
            scope: if is_taken { oid } else { scope },
            ..Default::default()
        };
        change::add(cx, Descriptor::Saga(saga.clone())).await?;
        Ok(saga)
    })
}

/// Ends the saga's current version. Running sagas keep it.
pub(super) async fn retire(saga: &SagaDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    let update =
        "UPDATE pg_saga.definition SET is_current = false WHERE name = $1 AND scope = $2 AND is_current";
    let (types, server) = (ParamTypes::declared(&[Oid::TEXT, Oid::OID]), cx.info.as_server());
    let values = vec![Datum::text(&saga.name), Datum::Oid(saga.scope)];
    run_inner(&Plans::default(), &update.into(), types, values, &mut cx.with_info(&server)).await.map(drop)
}

pub(super) async fn alter(
    name: &ObjectName,
    if_exists: bool,
    action: &AlterAction,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(Descriptor::Saga(mut saga)) = find(parts(name)?, cx)?.as_deref().cloned() else {
        return names::missing(no_saga(&display(name)), if_exists, cx);
    };
    change::require_owner(cx, "saga", &saga.name, saga.owner)?;
    match action {
        AlterAction::SetSchema(schema) => {
            saga.schema = names::new_schema(schema, cx)?;
            change::replace(cx, Descriptor::Saga(saga)).await
        }
        AlterAction::OwnerTo(role) => owner::hand_over(Descriptor::Saga(saga), role, cx).await,
        _ => Err(SqlError::not_built("renaming a saga")),
    }
}
