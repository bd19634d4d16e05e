//! The parts of descriptors that came after PostgreSQL 15.

use super::{AclItem, Descriptor, RoleDescriptor};
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::Oid;
use std::sync::LazyLock;

/// The roles that PostgreSQL 16 to 18 predefine. They have no records, so that a cluster of any age has them.
pub static NEWER_ROLES: LazyLock<[RoleDescriptor; 4]> = LazyLock::new(|| {
    [
        (Oid(4550), "pg_use_reserved_connections"),
        (RoleDescriptor::CREATE_SUBSCRIPTION, "pg_create_subscription"),
        (RoleDescriptor::MAINTAIN, "pg_maintain"),
        (Oid(6392), "pg_signal_autovacuum_worker"),
    ]
    .map(|(oid, name)| RoleDescriptor {
        oid,
        name: name.to_owned(),
        inherit: true,
        connection_limit: -1,
        ..Default::default()
    })
});

impl RoleDescriptor {
    /// This role has MAINTAIN on every relation.
    pub const MAINTAIN: Oid = Oid(6337);
    /// This role may create subscriptions in the databases in which it has CREATE.
    pub const CREATE_SUBSCRIPTION: Oid = Oid(6304);
}

pub fn is_newer_role(role: Oid) -> bool {
    NEWER_ROLES.iter().any(|it| it.oid == role)
}

impl Descriptor {
    /// Whether it is a role with a grant that PostgreSQL 15 cannot express.
    pub fn has_membership_options(&self) -> bool {
        let Descriptor::Role(role) = self else { return false };
        role.memberships.iter().any(|it| it.no_set || it.inherit == Some(!role.inherit))
    }

    /// Whether it gives MAINTAIN to another role than the owner, who always has it.
    pub fn grants_maintain(&self) -> bool {
        let grants =
            |item: &AclItem| item.grantee != item.grantor && item.privileges.contains(Privileges::MAINTAIN);
        match self {
            Descriptor::Table(table) => table.acl.iter().flatten().any(grants),
            Descriptor::View(view) => view.acl.iter().flatten().any(grants),
            Descriptor::Schema(schema) => schema.default_acls.iter().flat_map(|it| &it.acl).any(grants),
            Descriptor::Database(database) => database.default_acls.iter().flat_map(|it| &it.acl).any(grants),
            _ => false,
        }
    }

    /// Whether it is a database with default privileges for large objects.
    pub fn has_large_object_defaults(&self) -> bool {
        let Descriptor::Database(database) = self else { return false };
        database.default_acls.iter().any(|it| it.kind == ObjectKind::LargeObject)
    }

    /// Whether it is a table with a NOT NULL constraint that is NOT VALID or NO INHERIT.
    pub fn has_not_null_options(&self) -> bool {
        let Descriptor::Table(table) = self else { return false };
        table.columns.iter().any(|it| it.not_null_options.no_inherit || (it.rejects_nulls() && !it.not_null))
    }
}
