//! Older builds applied default privileges to the tables of `pg_saga`. A grantee could then add triggers and foreign keys,
//! through which its code runs as the superuser when the server writes. This module decides what the upgrade removes.

use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::Object;
use super::member::is_superuser;
use crate::catalog::sagas::is_protected;
use crate::catalog::{AclItem, CatalogSnapshot, Descriptor, TableDescriptor, Trigger};

/// An object as the upgrade leaves it.
pub struct Protected {
    pub object: Descriptor,
    /// The roles that lose privileges.
    pub revoked: Vec<Oid>,
    /// The names of the triggers and foreign keys that it loses.
    pub dropped: Vec<String>,
}

/// The objects of an unprotected database that have to change.
pub fn protect(catalog: &CatalogSnapshot) -> Vec<Protected> {
    let mut changed: Vec<_> =
        catalog.objects().filter_map(|object| protect_object(catalog, object)).collect();
    changed.sort_unstable_by_key(|protected| protected.object.oid());
    changed
}

/// 55000 while a write to the tables could run another role's code.
pub fn reject_untrusted(catalog: &CatalogSnapshot) -> Result<()> {
    if is_protected(catalog) || protect(catalog).iter().all(|protected| protected.dropped.is_empty()) {
        return Ok(());
    }
    let message =
        "sagas are paused until the upgrade has removed other roles' triggers and foreign keys from pg_saga";
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .with_hint("End the transactions in pg_prepared_xacts."))
}

fn protect_object(catalog: &CatalogSnapshot, old: &Descriptor) -> Option<Protected> {
    let access = Object::of(old)?;
    if !access.is_system(catalog) {
        return without_references(catalog, catalog.table(old.oid())?);
    }
    let allowed = match access.kind {
        ObjectKind::Schema => Privileges::USAGE,
        ObjectKind::View => Privileges::SELECT,
        ObjectKind::Table | ObjectKind::Sequence => Privileges::NONE,
        _ => return None,
    };
    let mut object = old.clone();
    let mut revoked = revoke(object.acl_mut()?, allowed);
    let (columns, triggers) = match &mut object {
        Descriptor::Table(table) => (&mut table.columns, &mut table.triggers),
        Descriptor::View(view) => {
            view.options.retain(|(name, _)| name != "security_barrier");
            view.options.push(("security_barrier".into(), "true".into()));
            (&mut view.columns, &mut view.triggers)
        }
        _ => return Some(Protected { object, revoked, dropped: vec![] }),
    };
    for column in columns {
        revoked.extend(revoke(&mut column.acl, allowed));
    }
    let is_untrusted = |trigger: &mut Trigger| {
        is_granted(&access, Privileges::TRIGGER)
            || catalog
                .function(trigger.function)
                .is_some_and(|function| !is_superuser(catalog, function.owner))
    };
    let dropped: Vec<_> = triggers.extract_if(.., is_untrusted).map(|trigger| trigger.name).collect();
    let has_changed = access.kind == ObjectKind::View || !revoked.is_empty() || !dropped.is_empty();
    has_changed.then_some(Protected { object, revoked, dropped })
}

fn is_granted(object: &Object<'_>, privilege: Privileges) -> bool {
    object
        .acl
        .into_iter()
        .flatten()
        .any(|item| item.grantee != object.owner && item.privileges.contains(privilege))
}

/// Leaves other roles than the owner only `allowed`; returns those that had more.
fn revoke(acl: &mut Option<Vec<AclItem>>, allowed: Privileges) -> Vec<Oid> {
    let Some(items) = acl else { return vec![] };
    let mut revoked = vec![];
    items.retain_mut(|item| {
        if item.grantee != Oid::BOOTSTRAP_ROLE && !allowed.contains(item.privileges) {
            revoked.push(item.grantee);
            item.privileges = item.privileges.and(allowed);
            item.grant_options = item.grant_options.and(allowed);
        }
        !item.privileges.is_empty()
    });
    revoked
}

/// A table of an ordinary role, without its foreign keys to system tables.
fn without_references(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Option<Protected> {
    let is_system = |oid| catalog.table(oid).is_some_and(|target| Object::table(target).is_system(catalog));
    let root = catalog.partitioned_above(table).last().unwrap_or(table);
    if is_superuser(catalog, root.owner)
        || !table.foreign_keys.iter().any(|key| is_system(key.referenced_table))
    {
        return None;
    }
    let mut table = table.clone();
    let dropped = table
        .foreign_keys
        .extract_if(.., |key| is_system(key.referenced_table))
        .map(|key| key.name)
        .collect();
    Some(Protected { object: Descriptor::Table(table), revoked: vec![], dropped })
}
