//! CREATE and ALTER SCHEMA.

use super::names::{fold, parts, schema_named};
use super::{change, owner, role};
use futures::future::BoxFuture;
use sql_catalog::catalog::{Descriptor, SchemaDescriptor, schema_name};
use sql_catalog::privilege::Object;
use sql_runtime::access::ExecContext;
use sql_state::info::{SecurityContext, SessionInfo};
use sql_syntax::access::RoleName;
use sql_syntax::ddl::AlterAction;
use sql_syntax::keys::unmarked;
use sql_syntax::words::Privileges;
use sql_syntax::{Body, DdlStatement, Statement};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName, SchemaName, Statement as Ast};
use std::sync::Arc;

pub(super) async fn create(
    name: &SchemaName,
    if_not_exists: bool,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let (name, owner) = name_and_owner(name, cx)?;
    reject_reserved(&name)?;
    let catalog = cx.txn.catalog().snapshot();
    if if_not_exists && let Some(existing) = catalog.schema(&name) {
        super::extension::member::reject_foreign(existing, cx)?;
        let message = format!("schema \"{name}\" already exists, skipping");
        cx.notice(SqlError::new(SqlState::DUPLICATE_SCHEMA, message));
        return Ok("CREATE SCHEMA");
    }
    require_create(cx)?;
    role::require_member(owner, cx)?;
    let oid = cx.node.next_oid().await?;
    let schema = SchemaDescriptor { oid, database: cx.info.database, name, owner, ..Default::default() };
    change::create(cx, Descriptor::Schema(schema)).await?;
    Ok("CREATE SCHEMA")
}

fn name_and_owner(name: &SchemaName, cx: &ExecContext<'_>) -> Result<(String, Oid)> {
    Ok(match name {
        SchemaName::Simple(name) => (parts(name)?.pop().unwrap_or_default(), cx.info.role),
        SchemaName::UnnamedAuthorization(role) => {
            let owner = role::resolve(&role_of(role), cx)?;
            let role = cx.txn.catalog().snapshot().role_by_oid(owner);
            (role.map_or_else(String::new, |role| role.name.clone()), owner)
        }
        SchemaName::NamedAuthorization(name, role) => {
            (parts(name)?.pop().unwrap_or_default(), role::resolve(&role_of(role), cx)?)
        }
    })
}

/// The session as the elements of CREATE SCHEMA have it: they are the owner's, and the schema comes first in their path.
pub(super) fn session_within(create: &Statement, cx: &ExecContext<'_>) -> Result<(Oid, Arc<SessionInfo>)> {
    let Body::Ddl(ast) = &create.body else { return Err(SqlError::internal("elements without a schema")) };
    let Ast::CreateSchema { schema_name, .. } = &**ast else {
        return Err(SqlError::internal("elements without a schema"));
    };
    let (name, owner) = name_and_owner(schema_name, cx)?;
    let (schema, catalog) = (schema_named(&name, cx)?, cx.txn.catalog().snapshot());
    let search_path = std::iter::once(schema).chain(cx.info.search_path.iter().copied()).collect();
    let info = match owner == cx.info.role {
        true => SessionInfo::clone(cx.info),
        false => cx.info.acting_as(catalog, owner, SecurityContext::Owner),
    };
    Ok((schema, Arc::new(SessionInfo { search_path, ..info })))
}

/// Reports 42P15 for an element of CREATE SCHEMA that names another schema, 42P16 for a temporary one.
pub(super) fn reject_elsewhere(element: &Statement, schema: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let (name, is_temporary) = match &element.body {
        Body::Ddl(ast) => match &**ast {
            Ast::CreateIndex(create) if create.concurrently => {
                let message = "CREATE INDEX CONCURRENTLY cannot run inside a transaction block";
                return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
            }
            Ast::CreateIndex(create) => (unmarked(&create.table_name).1, false),
            _ => return Ok(()),
        },
        Body::OwnDdl(definition) => match &**definition {
            DdlStatement::CreateView(create) => (create.name.clone(), create.temporary),
            DdlStatement::CreateTable(create) => (create.name.clone(), create.temporary),
            DdlStatement::CreateTableAs(create) => (create.name.clone(), create.temporary),
            DdlStatement::CreateSequence { name, temporary, .. } => (name.clone(), *temporary),
            DdlStatement::CreateTrigger(create) => (create.table.clone(), false),
            _ => return Ok(()),
        },
        _ => return Ok(()),
    };
    let own = schema_name(cx.txn.catalog().snapshot(), schema);
    if let [.., other, _] = &parts(&name)?[..]
        && *other != own
    {
        let message =
            format!("CREATE specifies a schema ({other}) different from the one being created ({own})");
        return Err(SqlError::new(SqlState::INVALID_SCHEMA_DEFINITION, message));
    }
    if is_temporary {
        let message = "cannot create temporary relation in non-temporary schema";
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    Ok(())
}

/// Reports 42501 for a role that may not create schemas in the database.
pub(super) fn require_create(cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let database = catalog.get(cx.info.database).ok_or_else(|| SqlError::internal("no database"))?;
    match Object::of(database) {
        Some(object) => object.require(catalog, cx.info.role, Privileges::CREATE, database.name()),
        None => Ok(()),
    }
}

/// Makes a schema of the server itself: its name may be a reserved one, and default privileges do not apply.
pub fn create_own<'a>(name: &'a str, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let oid = cx.node.next_oid().await?;
        let (database, owner) = (cx.info.database, Oid::BOOTSTRAP_ROLE);
        let schema = SchemaDescriptor { oid, database, name: name.to_owned(), owner, ..Default::default() };
        change::add(cx, Descriptor::Schema(schema)).await
    })
}

/// The role after AUTHORIZATION.
fn role_of(name: &Ident) -> RoleName {
    match (name.quote_style, &*fold(name)) {
        (None, "current_user" | "current_role" | "user") => RoleName::Current,
        (None, "session_user") => RoleName::Session,
        (_, name) => RoleName::Named(name.to_owned()),
    }
}

fn reject_reserved(name: &str) -> Result<()> {
    if name.starts_with("pg_") {
        return Err(SqlError::new(SqlState::RESERVED_NAME, format!("unacceptable schema name \"{name}\""))
            .with_detail("The prefix \"pg_\" is reserved for system schemas."));
    }
    Ok(())
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let oid = schema_named(&parts(name)?.pop().unwrap_or_default(), cx)?;
    let found = cx.txn.catalog().snapshot().get(oid).cloned();
    let Some(Descriptor::Schema(schema)) = found.as_deref() else {
        return Err(SqlError::internal("schema vanished during DDL"));
    };
    let mut schema = schema.clone();
    change::require_owner(cx, "schema", &schema.name, schema.owner)?;
    match action {
        AlterAction::Rename(to) => {
            require_create(cx)?;
            schema.name = fold(to);
            reject_reserved(&schema.name)?;
        }
        AlterAction::OwnerTo(owner) => {
            role::require_member(role::resolve(owner, cx)?, cx)?;
            require_create(cx)?;
            return owner::hand_over(Descriptor::Schema(schema), owner, cx).await;
        }
        _ => return Err(SqlError::not_built("this form of ALTER SCHEMA")),
    }
    change::replace(cx, Descriptor::Schema(schema)).await
}
