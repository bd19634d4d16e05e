//! Privileges on the system catalogs and on the objects of extensions.

use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::{Oid, Result};

use super::Object;
use crate::catalog::builtin::acl::initial_acl;
use crate::catalog::{AclItem, BuiltinClass, BuiltinDescriptor, CatalogSnapshot, Descriptor, VirtualTable};

pub fn class_of(table: &VirtualTable) -> BuiltinClass {
    if table.kind == 'v' { BuiltinClass::View } else { BuiltinClass::Table }
}

/// The privilege list of a system catalog.
pub fn builtin_acl<'c>(catalog: &'c CatalogSnapshot, table: &VirtualTable) -> &'c [AclItem] {
    let changed = catalog.changed_builtin(class_of(table), table.oid);
    changed.and_then(|it| it.acl.as_deref()).unwrap_or_else(|| initial_acl(table))
}

/// 42501 unless a role has a privilege on a built-in object.
pub fn require_builtin(
    catalog: &CatalogSnapshot,
    role: Oid,
    builtin: &BuiltinDescriptor,
    wanted: Privileges,
) -> Result<()> {
    Object::of_builtin(builtin).map_or(Ok(()), |object| object.require(catalog, role, wanted, &builtin.name))
}

/// The list that a part of an extension begins with, if it has one. Everybody may read a view; a function with its owner's
/// privileges has to be granted.
pub fn extension_acl(object: &Descriptor) -> Option<Vec<AclItem>> {
    let grantor = Oid::BOOTSTRAP_ROLE;
    let item = |grantee, privileges| AclItem { grantee, grantor, privileges, ..AclItem::default() };
    match object {
        Descriptor::View(view) if view.extension.is_some() => {
            Some(vec![item(grantor, ObjectKind::Table.all()), item(Oid::NONE, Privileges::SELECT)])
        }
        Descriptor::Function(function) if function.extension.is_some() && function.for_owner => {
            Some(vec![item(grantor, Privileges::EXECUTE)])
        }
        _ => None,
    }
}
