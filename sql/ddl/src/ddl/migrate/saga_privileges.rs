//! Version 0.1.0 applied default privileges to the tables of `pg_saga`. A grantee could then add triggers and foreign keys,
//! through which its code runs as the superuser when the server writes. This module decides what the migration removes.

use sql_catalog::catalog::{AclItem, CatalogSnapshot, Descriptor, TableDescriptor, Trigger};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::is_superuser;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::Oid;

/// An object as the migration leaves it.
pub(super) struct Protected {
    pub(super) object: Descriptor,
    /// The roles that lose privileges.
    pub(super) revoked: Vec<Oid>,
    /// The names of the triggers and foreign keys that it loses.
    pub(super) dropped: Vec<String>,
}

/// Returns the objects that have to change, oldest first.
pub(super) fn protect(catalog: &CatalogSnapshot) -> Vec<Protected> {
    catalog.objects().filter_map(|object| protect_object(catalog, object)).collect()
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
