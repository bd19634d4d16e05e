//! Who may create, alter and own a subscription. It makes the server connect anywhere, and writes with its owner's privileges.

use crate::ddl::role::{self, denied};
use sql_catalog::catalog::{ConnectionString, RoleDescriptor, SubscriptionDescriptor};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::{has_privileges_of, is_superuser, must_use_password};
use sql_runtime::access::ExecContext;
use sql_syntax::words::Privileges;
use sql_types::Result;

pub(super) fn may_create(cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser {
        return Ok(());
    }
    if !cx.info.behavior().has_unprivileged_subscriptions {
        return Err(denied("must be superuser to create subscriptions"));
    }
    if !has_privileges_of(cx.txn.catalog().snapshot(), cx.info.role, RoleDescriptor::CREATE_SUBSCRIPTION) {
        return Err(denied("permission denied to create subscription").with_detail(
            "Only roles with privileges of the \"pg_create_subscription\" role may create subscriptions.",
        ));
    }
    require_create(cx)
}

/// Requires CREATE on the database.
pub(super) fn require_create(cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let database = catalog.get(cx.info.database).and_then(|it| Object::of(it));
    database
        .map_or(Ok(()), |it| it.require(catalog, cx.info.role, Privileges::CREATE, &cx.info.database_name))
}

/// A role that only inherits the owner's privileges would otherwise gain the owner's attributes and roles.
pub(super) fn may_alter(it: &SubscriptionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser {
        return Ok(());
    }
    if is_superuser(cx.txn.catalog().snapshot(), it.owner) {
        return Err(denied("must be superuser to alter subscriptions"));
    }
    role::require_member(it.owner, cx)?;
    may_omit_password(it, cx)
}

fn may_omit_password(it: &SubscriptionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if it.options.password_required || cx.info.superuser {
        return Ok(());
    }
    Err(denied("password_required=false is superuser-only").with_hint(
        "Subscriptions with the password_required option set to false may only be created or modified by the superuser.",
    ))
}

/// Checks new options or a new connection string. Each login checks too, since the owner may have changed.
pub(super) fn check_password(it: &SubscriptionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    may_omit_password(it, cx)?;
    if must_use_password(cx.txn.catalog().snapshot(), it) && !it.connection.has_password() {
        return Err(ConnectionString::lacks_password());
    }
    Ok(())
}

/// The subscription already names its new owner.
pub(in crate::ddl) fn check_owner(it: &SubscriptionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if !cx.info.behavior().has_unprivileged_subscriptions
        && !is_superuser(cx.txn.catalog().snapshot(), it.owner)
    {
        return Err(denied(&format!("permission denied to change owner of subscription \"{}\"", it.name))
            .with_hint("The owner of a subscription must be a superuser."));
    }
    may_omit_password(it, cx)?;
    role::require_member(it.owner, cx)?;
    require_create(cx)
}
