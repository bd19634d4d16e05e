//! ALTER DEFAULT PRIVILEGES: the privilege lists that a role's new objects begin with. Those for one schema appear in its
//! descriptor, those for everywhere in the database's.

use sql_syntax::words::ObjectKind;
use sql_types::Oid;

use super::Object;
use super::acl::default_list;
use crate::catalog::{AclItem, CatalogSnapshot, DefaultAcl, Descriptor};

/// The kind under which defaults for an object of `kind` are stored.
fn stored_as(kind: ObjectKind) -> ObjectKind {
    if kind == ObjectKind::View { ObjectKind::Table } else { kind }
}

fn list_of(lists: &[DefaultAcl], role: Oid, kind: ObjectKind) -> Option<&[AclItem]> {
    lists.iter().find(|d| d.role == role && d.kind == kind).map(|d| &d.acl[..])
}

/// The list of a new object; `None`: nothing but its kind's own default.
pub fn for_new(catalog: &CatalogSnapshot, descriptor: &Descriptor) -> Option<Vec<AclItem>> {
    let object = Object::of(descriptor).filter(|object| !object.is_system(catalog))?;
    for_kind(catalog, stored_as(object.kind), object.owner, descriptor.schema())
}

/// The same for an object that has no descriptor yet.
pub fn for_kind(
    catalog: &CatalogSnapshot,
    kind: ObjectKind,
    owner: Oid,
    schema: Option<Oid>,
) -> Option<Vec<AclItem>> {
    let everywhere = match catalog.get(catalog.database).map(|d| &**d) {
        Some(Descriptor::Database(database)) => list_of(&database.default_acls, owner, kind),
        _ => None,
    };
    let in_schema = match schema.and_then(|schema| catalog.get(schema)).map(|d| &**d) {
        Some(Descriptor::Schema(schema)) => list_of(&schema.default_acls, owner, kind),
        _ => None,
    };
    if everywhere.is_none() && in_schema.is_none() {
        return None;
    }
    let mut builtin = default_list(kind, owner);
    let mut items = everywhere.map_or_else(|| builtin.clone(), <[AclItem]>::to_vec);
    for item in in_schema.unwrap_or_default() {
        match items.iter_mut().find(|i| i.grantee == item.grantee && i.grantor == item.grantor) {
            Some(found) => {
                found.privileges = found.privileges.with(item.privileges);
                found.grant_options = found.grant_options.with(item.grant_options);
            }
            None => items.push(item.clone()),
        }
    }
    sort(&mut items);
    sort(&mut builtin);
    (items != builtin).then_some(items)
}

/// PostgreSQL's order of a list that it merged.
pub fn sort(items: &mut [AclItem]) {
    items.sort_by_key(|item| (item.grantee, item.grantor));
}
