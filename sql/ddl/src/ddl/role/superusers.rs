//! Keeps a superuser who can log in, and gives the server a way to bring one back.

use super::by_oid;
use crate::ddl::change;
use futures::future::BoxFuture;
use sql_catalog::catalog::store::descriptor_key;
use sql_catalog::catalog::{Descriptor, RoleDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::types::now;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{Key, LockMode};

fn may_log_in(role: &RoleDescriptor) -> bool {
    role.superuser && role.login && role.valid_until.is_none_or(|until| now() < until)
}

/// Without a password a role depends on the access rules of each node. Only the first superuser is sure to get in even so: a server
/// that asks for passwords gives it one at its start if no superuser has any.
fn has_access(role: &RoleDescriptor) -> bool {
    may_log_in(role) && (role.verifier.is_some() || role.oid == Oid::BOOTSTRAP_ROLE)
}

/// Fails with 55000 if a change takes away the access of the last superuser. `new` is `None` for a role that is dropped.
pub(super) async fn require_another(
    old: &RoleDescriptor,
    new: Option<&RoleDescriptor>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let is_no_worse = |new: &RoleDescriptor| if has_access(old) { has_access(new) } else { may_log_in(new) };
    if !may_log_in(old) || new.is_some_and(is_no_worse) {
        return Ok(());
    }
    let other = cx.txn.catalog().snapshot().objects().find_map(|object| match &**object {
        Descriptor::Role(role) if role.oid != old.oid && has_access(role) => {
            Some(Key::from(descriptor_key(object.database(), role.oid)))
        }
        _ => None,
    });
    let Some(other) = other else {
        let message = format!("role \"{}\" is the last superuser that can log in", old.name);
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("First create another role with SUPERUSER, LOGIN and a password."));
    };
    // Otherwise two transactions could each rely on the role that the other one locks out.
    change::lock(cx, &other, LockMode::Share).await?;
    change::require_seen(cx, &other).await
}

/// Changes the first superuser on behalf of the server, which needs no privilege for that. Returns the role's name.
pub fn change_first<'a>(
    edit: &'a (dyn Fn(&mut RoleDescriptor) + Sync),
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<String>> {
    Box::pin(async move {
        let mut role = by_oid(Oid::BOOTSTRAP_ROLE, cx)?;
        edit(&mut role);
        let name = role.name.clone();
        change::replace(cx, Descriptor::Role(role)).await.map(|()| name)
    })
}
