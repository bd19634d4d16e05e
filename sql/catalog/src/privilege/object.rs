//! An object's owner and ACL, and the privileges that a role has on it.

use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::member::{self, MembershipKind, READ_ALL_DATA, WRITE_ALL_DATA, roles_of};
use crate::catalog::sagas::SAGA_SCHEMA;
use crate::catalog::{
    AclItem, BuiltinClass, BuiltinDescriptor, CatalogSnapshot, Column, Descriptor, ForeignDescriptor,
    FunctionDescriptor, RoleDescriptor, SagaDescriptor, SequenceDescriptor, TableDescriptor,
};

/// Owner and privilege list of an object; without a list it has its kind's default.
#[derive(Clone, Copy, Debug)]
pub struct Object<'a> {
    pub kind: ObjectKind,
    pub owner: Oid,
    pub acl: Option<&'a [AclItem]>,
    /// The schema that it is, or is in, where that can make it a system object.
    pub schema: Option<Oid>,
}

/// What a role may do with an object, and what of it it may grant to others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EffectivePrivileges {
    pub held: Privileges,
    pub grantable: Privileges,
}

impl<'a> Object<'a> {
    pub fn new(kind: ObjectKind, owner: Oid, acl: Option<&'a [AclItem]>) -> Object<'a> {
        Object { kind, owner, acl, schema: None }
    }

    /// `None` for what has no privileges: indexes, roles.
    pub fn of(descriptor: &'a Descriptor) -> Option<Object<'a>> {
        let (kind, owner, acl) = match descriptor {
            Descriptor::Database(d) => (ObjectKind::Database, d.owner, &d.acl),
            Descriptor::Tablespace(d) => (ObjectKind::Tablespace, d.owner, &d.acl),
            Descriptor::Schema(d) => (ObjectKind::Schema, d.owner, &d.acl),
            Descriptor::Table(d) => return Some(Object::table(d)),
            Descriptor::Sequence(d) => (ObjectKind::Sequence, d.owner, &d.acl),
            Descriptor::View(d) => (ObjectKind::View, d.owner, &d.acl),
            Descriptor::Type(d) => (ObjectKind::Type, d.owner, &d.acl),
            Descriptor::Composite(d) => (ObjectKind::Type, d.owner, &d.acl),
            Descriptor::Function(d) => return Some(Object::function(d)),
            Descriptor::Foreign(d) => return Some(Object::foreign(d)),
            Descriptor::Saga(d) => return Some(Object::saga(d)),
            Descriptor::Builtin(d) => return Object::of_builtin(d),
            Descriptor::Index(_)
            | Descriptor::Role(_)
            | Descriptor::ShadowTable(_)
            | Descriptor::Publication(_)
            | Descriptor::Collation(_)
            | Descriptor::TextSearchDictionary(_)
            | Descriptor::OperatorFamily(_)
            | Descriptor::TextSearchConfiguration(_)
            | Descriptor::EventTrigger(_)
            | Descriptor::Subscription(_)
            | Descriptor::Operator(_)
            | Descriptor::Rule(_)
            | Descriptor::Extension(_) => return None,
        };
        let schema = if kind == ObjectKind::Schema { Some(descriptor.oid()) } else { descriptor.schema() };
        Some(Object { kind, owner, acl: acl.as_deref(), schema })
    }

    pub fn table(table: &'a TableDescriptor) -> Object<'a> {
        Object {
            schema: Some(table.schema),
            ..Object::new(ObjectKind::Table, table.owner, table.acl.as_deref())
        }
    }

    pub fn sequence(sequence: &'a SequenceDescriptor) -> Object<'a> {
        let object = Object::new(ObjectKind::Sequence, sequence.owner, sequence.acl.as_deref());
        Object { schema: Some(sequence.schema), ..object }
    }

    /// A tablespace, also a built-in one.
    pub fn tablespace(catalog: &'a CatalogSnapshot, oid: Oid) -> Object<'a> {
        match catalog.tablespace(oid) {
            Some(own) => Object::new(ObjectKind::Tablespace, own.owner, own.acl.as_deref()),
            None => Object::builtin(ObjectKind::Tablespace),
        }
    }

    pub fn foreign(object: &'a ForeignDescriptor) -> Object<'a> {
        Object::new(object.kind(), object.owner, object.acl.as_deref())
    }

    pub fn saga(saga: &'a SagaDescriptor) -> Object<'a> {
        Object::new(ObjectKind::Saga, saga.owner, saga.acl.as_deref())
    }

    pub fn function(function: &'a FunctionDescriptor) -> Object<'a> {
        Object::new(ObjectKind::Function, function.owner, function.acl.as_deref())
    }

    /// A column's own list: what it adds to the table's.
    pub fn column(owner: Oid, column: &'a Column) -> Object<'a> {
        Object::new(ObjectKind::Column, owner, column.acl.as_deref())
    }

    /// `None` for an extension.
    pub fn of_builtin(builtin: &'a BuiltinDescriptor) -> Option<Object<'a>> {
        let kind = match builtin.class {
            BuiltinClass::Function => ObjectKind::Function,
            BuiltinClass::Type => ObjectKind::Type,
            BuiltinClass::Table => ObjectKind::Table,
            BuiltinClass::View => ObjectKind::View,
            BuiltinClass::Language => ObjectKind::Language,
            BuiltinClass::Extension => return None,
        };
        Some(Object::new(kind, builtin.owner, builtin.acl.as_deref()))
    }

    /// An object of PostgreSQL's own, with its kind's default.
    pub fn builtin(kind: ObjectKind) -> Object<'static> {
        Object::new(kind, Oid::BOOTSTRAP_ROLE, None)
    }

    /// What `role` may do, its own privileges and those of the roles it inherits from together.
    pub fn effective_privileges(&self, catalog: &CatalogSnapshot, role: Oid) -> EffectivePrivileges {
        let all = self.kind.grantable();
        if member::is_superuser(catalog, role) {
            return EffectivePrivileges { held: all, grantable: all };
        }
        let roles = roles_of(catalog, role, MembershipKind::Inherited);
        let mut effective_privileges = self.direct(&roles);
        let data = match self.kind {
            ObjectKind::Table | ObjectKind::View => {
                [(READ_ALL_DATA, Privileges::SELECT), (WRITE_ALL_DATA, Privileges::of_letters("awd"))]
            }
            ObjectKind::Sequence => {
                [(READ_ALL_DATA, Privileges::SELECT), (WRITE_ALL_DATA, Privileges::UPDATE)]
            }
            ObjectKind::Schema => [(READ_ALL_DATA, Privileges::USAGE), (WRITE_ALL_DATA, Privileges::USAGE)],
            _ => return effective_privileges,
        };
        let maintenance = (RoleDescriptor::MAINTAIN, all.and(Privileges::MAINTAIN));
        for (_, given) in data.iter().chain([&maintenance]).filter(|(role, _)| roles.contains(role)) {
            effective_privileges.held = effective_privileges.held.with(*given);
        }
        effective_privileges.held = effective_privileges.held.without(self.reserved(catalog));
        effective_privileges
    }

    /// Whether it holds the server's own state: the schema `pg_saga`, or one of the server's relations in it.
    pub fn is_system(&self, catalog: &CatalogSnapshot) -> bool {
        self.owner == Oid::BOOTSTRAP_ROLE
            && self.schema.is_some()
            && self.schema == catalog.schema(SAGA_SCHEMA)
    }

    /// The privileges that only superusers have, whatever was granted. Like a system catalog, a system object can only be read.
    pub fn reserved(&self, catalog: &CatalogSnapshot) -> Privileges {
        match self.kind {
            _ if !self.is_system(catalog) => Privileges::NONE,
            ObjectKind::Schema => Privileges::CREATE,
            kind => kind.grantable().without(Privileges::SELECT),
        }
    }

    /// What the roles of a list have by the object's own list, PUBLIC's privileges included.
    pub(super) fn direct(&self, roles: &[Oid]) -> EffectivePrivileges {
        let owns = roles.contains(&self.owner);
        let grantable = if owns { self.kind.grantable() } else { Privileges::NONE };
        let Some(items) = self.acl else {
            let own = if owns && self.kind != ObjectKind::Column {
                self.kind.grantable()
            } else {
                Privileges::NONE
            };
            return EffectivePrivileges { held: own.with(self.kind.public()), grantable };
        };
        let own = items.iter().filter(|item| item.grantee == Oid::NONE || roles.contains(&item.grantee));
        own.fold(
            EffectivePrivileges { held: grantable.and(Privileges::MAINTAIN), grantable },
            |effective_privileges, item| EffectivePrivileges {
                held: effective_privileges.held.with(item.privileges),
                grantable: effective_privileges.grantable.with(item.grant_options),
            },
        )
    }

    /// 42501 unless `role` holds all of `wanted`.
    pub fn require(
        &self,
        catalog: &CatalogSnapshot,
        role: Oid,
        wanted: Privileges,
        name: &str,
    ) -> Result<()> {
        if self.effective_privileges(catalog, role).held.contains(wanted) {
            Ok(())
        } else {
            Err(denied(self.kind, name))
        }
    }
}

/// `permission denied for table t`.
pub fn denied(kind: ObjectKind, name: &str) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied for {} {name}", kind.word()))
}

/// The same for a relation, by what it is.
pub(crate) fn denied_relation(relation: &Descriptor) -> SqlError {
    let word = match relation {
        Descriptor::Table(table) if table.materialized.is_some() => "materialized view",
        Descriptor::Table(table) if table.foreign.is_some() => "foreign table",
        other => Object::of(other).map_or("relation", |object| object.kind.word()),
    };
    let message = format!("permission denied for {word} {}", relation.name());
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

/// 42501 unless `role` has the privileges on a schema; nothing for a schema that does not exist.
pub fn require_schema(catalog: &CatalogSnapshot, role: Oid, schema: Oid, wanted: Privileges) -> Result<()> {
    let Some(descriptor) = catalog.get(schema) else { return Ok(()) };
    match Object::of(descriptor) {
        Some(object) => object.require(catalog, role, wanted, descriptor.name()),
        None => Ok(()),
    }
}

/// Whether a role may run VACUUM, ANALYZE, CLUSTER, REINDEX and REFRESH on a relation.
pub fn may_maintain(catalog: &CatalogSnapshot, role: Oid, relation: Oid) -> bool {
    let object = catalog.get(relation).and_then(|found| Object::of(found));
    object.is_some_and(|it| it.effective_privileges(catalog, role).held.contains(Privileges::MAINTAIN))
}
