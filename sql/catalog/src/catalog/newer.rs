//! The parts of descriptors that came after PostgreSQL 15. Builds without the feature `postgres-18` would ignore them.

use super::{
    AclItem, Bindings, CATALOG_18_KEY, CatalogSnapshot, CollationProvider, DdlEvent, Descriptor,
    RoleDescriptor, SQL_18_KEY, TableDescriptor, TypeDefinition,
};
use sql_syntax::newer::is_used;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::Oid;
use sql_types::version::PostgresVersion;
use std::sync::LazyLock;

/// The roles that PostgreSQL 16 to 18 predefine. They have no records, so that a cluster of any age has them.
pub static NEWER_ROLES: LazyLock<[RoleDescriptor; 4]> = LazyLock::new(|| {
    [
        (Oid(4550), "pg_use_reserved_connections"),
        (Oid(6304), "pg_create_subscription"),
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

    pub(super) fn needs_postgres_18(&self, catalog: &CatalogSnapshot) -> bool {
        let is_newer = |text: &str, objects: &[(String, Oid)]| {
            objects.iter().any(|(key, _)| key == SQL_18_KEY || key == CATALOG_18_KEY) || is_used(text)
        };
        let selects =
            |settings: &[(String, String)]| settings.iter().any(|(name, _)| name == PostgresVersion::SETTING);
        let has_field = match self {
            Descriptor::Table(table) => {
                has_newer_field(table) || table.columns.iter().any(|it| catalog.shares_identity(table, it))
            }
            Descriptor::Index(index) => {
                index.without_overlaps
                    || index.columns.iter().any(|it| it.collation.is_newer_collation())
                    || (!index.exclusion.is_empty()
                        && catalog.table(index.table).is_some_and(|it| it.partitioned.is_some()))
            }
            Descriptor::Role(role) => {
                selects(&role.settings)
                    || selects(&role.settings_of_all)
                    || role.memberships.iter().any(|it| is_newer_role(it.role))
            }
            Descriptor::Collation(it) => matches!(it.provider, CollationProvider::Builtin { .. }),
            Descriptor::EventTrigger(it) => it.event == DdlEvent::Login,
            Descriptor::Composite(it) => it.columns.iter().any(|it| it.ty.collation.is_newer_collation()),
            Descriptor::Type(it) => {
                matches!(&it.definition, TypeDefinition::Domain(it) if it.not_null_name.is_some() || it.base.collation.is_newer_collation())
            }
            Descriptor::Database(it) => {
                it.locale.builtin.is_some()
                    || selects(&it.settings)
                    || it.role_settings.iter().any(|it| selects(&it.settings))
            }
            _ => false,
        };
        has_field
            || self.has_membership_options()
            || self.grants_maintain()
            || self.has_large_object_defaults()
            || self.has_not_null_options()
            || self.any_expression(|text| is_newer(text, &Bindings::of(text).objects))
            || self.stored_queries().iter().any(|query| is_newer(&query.text, &query.types))
    }
}

fn has_newer_field(table: &TableDescriptor) -> bool {
    table
        .columns
        .iter()
        .any(|it| it.is_virtual || it.ty.collation.is_newer_collation() || it.not_null_name.is_some())
        || table.checks.iter().any(|it| it.not_enforced)
        || table.foreign_keys.iter().any(|it| it.not_enforced || it.has_period)
}
