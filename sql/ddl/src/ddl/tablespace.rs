//! CREATE, ALTER and DROP TABLESPACE. A tablespace names a placement policy (`catalog::placement`).
//!
//! `options`: what `WITH (…)` may say. `assign`: how tables, indexes and databases get a tablespace. `regions`: where their
//! new storage begins.
//!
//! Whoever puts an object into a tablespace locks its row against deletion, so DROP sees all users once it has the row.

pub(super) mod assign;
pub(super) mod options;
pub(super) mod regions;

use super::hint::{reset_options, set_options};
use super::names::{self, fold, parts};
use super::{change, owner, role};
use sql_catalog::catalog::{Descriptor, TablespaceDescriptor, no_tablespace};
use sql_catalog::privilege::object::denied;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, CreateTablespace};
use sql_syntax::words::ObjectKind;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

pub(super) async fn create(create: &CreateTablespace, cx: &mut ExecContext<'_>) -> Result<()> {
    if !cx.info.superuser {
        return Err(role::denied(&format!("permission denied to create tablespace \"{}\"", create.name))
            .with_hint("Must be superuser to create a tablespace."));
    }
    let owner = create.owner.as_ref().map_or(Ok(cx.info.role), |owner| role::resolve(owner, cx))?;
    reject_reserved(&create.name)?;
    let options = options::checked(&create.options)?;
    options::check_together(&options)?;
    let tablespace = TablespaceDescriptor {
        oid: cx.node.next_oid().await?,
        name: create.name.clone(),
        owner,
        location: create.location.clone(),
        options,
        ..Default::default()
    };
    change::create(cx, Descriptor::Tablespace(tablespace)).await
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut tablespace = changeable(&parts(name)?.join("."), cx)?;
    change::require_owner(cx, "tablespace", &tablespace.name, tablespace.owner)?;
    match action {
        AlterAction::Rename(to) => {
            tablespace.name = fold(to);
            reject_reserved(&tablespace.name)?;
        }
        AlterAction::SetOptions(new) => set_options(&mut tablespace.options, &options::checked(new)?),
        AlterAction::ResetOptions(names) => reset_options(&mut tablespace.options, names),
        AlterAction::OwnerTo(new) => {
            return owner::hand_over(Descriptor::Tablespace(tablespace), new, cx).await;
        }
        _ => return Err(SqlError::new(SqlState::SYNTAX_ERROR, "ALTER TABLESPACE has no such action")),
    }
    options::check_together(&tablespace.options)?;
    change::replace(cx, Descriptor::Tablespace(tablespace)).await
}

pub(super) async fn drop(name: &ObjectName, if_exists: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let (name, catalog) = (parts(name)?.join("."), cx.txn.catalog().shared().clone());
    let Some(oid) = catalog.tablespace_named(&name) else {
        return names::missing(no_tablespace(&name), if_exists, cx);
    };
    let tablespace = catalog.tablespace(oid);
    change::require_owner(cx, "tablespace", &name, tablespace.map_or(Oid::BOOTSTRAP_ROLE, |it| it.owner))?;
    let tablespace = tablespace.cloned().ok_or_else(|| denied(ObjectKind::Tablespace, &name))?;
    change::remove(cx, &Descriptor::Tablespace(tablespace)).await?;
    reject_used(oid, &name, cx)
}

/// The descriptor of a tablespace, to change it. 0A000 for a built-in one.
pub(super) fn changeable(name: &str, cx: &ExecContext<'_>) -> Result<TablespaceDescriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let oid = catalog.tablespace_named(name).ok_or_else(|| no_tablespace(name))?;
    catalog.tablespace(oid).cloned().ok_or_else(|| SqlError::not_built("changing a built-in tablespace"))
}

/// Reads the newest catalogs: users may have committed while DROP waited for its lock.
fn reject_used(tablespace: Oid, name: &str, cx: &ExecContext<'_>) -> Result<()> {
    for catalog in cx.node.catalog.all().iter().chain([cx.txn.catalog().shared()]) {
        let Some(user) = catalog.objects().find(|it| it.tablespace() == Some(tablespace)) else { continue };
        let database = catalog.get(user.database()).unwrap_or(user).name();
        let message = format!("tablespace \"{name}\" is not empty");
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint(format!("Database \"{database}\" uses it.")));
    }
    Ok(())
}

fn reject_reserved(name: &str) -> Result<()> {
    if !name.starts_with("pg_") {
        return Ok(());
    }
    Err(SqlError::new(SqlState::RESERVED_NAME, format!("unacceptable tablespace name \"{name}\""))
        .with_detail("The prefix \"pg_\" is reserved for system tablespaces."))
}
