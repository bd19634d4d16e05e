//! CREATE and ALTER SCHEMA.

use super::names::{fold, parts, schema_named};
use super::{change, owner, role};
use crate::catalog::{Descriptor, SchemaDescriptor};
use crate::exec::access::ExecContext;
use crate::parse::access::RoleName;
use crate::parse::definition::AlterAction;
use crate::privilege::Object;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName, SchemaName};

pub(super) async fn create(
    name: &SchemaName,
    if_not_exists: bool,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let (name, owner) = match name {
        SchemaName::Simple(name) => (parts(name)?.pop().unwrap_or_default(), cx.info.role),
        SchemaName::UnnamedAuthorization(role) => {
            let owner = role::resolve(&role_of(role), cx)?;
            let role = cx.txn.catalog().snapshot().role_by_oid(owner);
            (role.map_or_else(String::new, |role| role.name.clone()), owner)
        }
        SchemaName::NamedAuthorization(name, role) => {
            (parts(name)?.pop().unwrap_or_default(), role::resolve(&role_of(role), cx)?)
        }
    };
    refuse_reserved(&name)?;
    let catalog = cx.txn.catalog().snapshot();
    if if_not_exists && catalog.schema(&name).is_some() {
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

/// 42501 for who may not make schemas in the database.
fn require_create(cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let database = catalog.get(cx.info.database).ok_or_else(|| SqlError::internal("no database"))?;
    match Object::of(database) {
        Some(object) => object.require(catalog, cx.info.role, Privileges::CREATE, database.name()),
        None => Ok(()),
    }
}

/// Makes a schema of the server itself: its name may be a reserved one.
pub(crate) async fn create_own(name: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let oid = cx.node.next_oid().await?;
    let (database, owner) = (cx.info.database, Oid::BOOTSTRAP_ROLE);
    let schema = SchemaDescriptor { oid, database, name: name.to_owned(), owner, ..Default::default() };
    change::create(cx, Descriptor::Schema(schema)).await
}

/// The role after AUTHORIZATION.
fn role_of(name: &Ident) -> RoleName {
    match (name.quote_style, &*fold(name)) {
        (None, "current_user" | "current_role" | "user") => RoleName::Current,
        (None, "session_user") => RoleName::Session,
        (_, name) => RoleName::Named(name.to_owned()),
    }
}

fn refuse_reserved(name: &str) -> Result<()> {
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
            refuse_reserved(&schema.name)?;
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
