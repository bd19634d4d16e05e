//! Lookups of user-defined operator families and classes.

use sql_syntax::words::{FamilyKind, MemberKind};
use sql_types::Oid;
use sql_types::registry::Registry;

use super::{AccessMethod, CatalogSnapshot, Descriptor, FamilyMember, OperatorFamilyDescriptor};

/// The support number of the 64-bit hash function with a seed.
const EXTENDED_HASH: i16 = 2;

impl CatalogSnapshot {
    /// A family or a class.
    pub fn operator_family(&self, oid: Oid) -> Option<&OperatorFamilyDescriptor> {
        match &**self.get(oid)? {
            Descriptor::OperatorFamily(family) => Some(family),
            _ => None,
        }
    }

    /// All families and classes.
    pub fn operator_families(&self) -> impl Iterator<Item = &OperatorFamilyDescriptor> {
        self.operator_families.iter().filter_map(|oid| self.operator_family(*oid))
    }

    /// The one in the first of the schemas that has it.
    pub fn operator_family_in(
        &self,
        schemas: &[Oid],
        kind: FamilyKind,
        method: AccessMethod,
        name: &str,
    ) -> Option<&OperatorFamilyDescriptor> {
        schemas.iter().find_map(|schema| {
            self.operator_families()
                .find(|it| (it.schema, it.kind(), it.method, &*it.name) == (*schema, kind, method, name))
        })
    }

    /// Those of its classes too.
    pub fn family_members(&self, family: Oid) -> impl Iterator<Item = &FamilyMember> {
        self.operator_families().filter(move |it| it.family() == family).flat_map(|it| &it.members)
    }

    fn class_member(&self, class: Oid, kind: MemberKind, number: i16) -> Option<Oid> {
        let class = self.operator_family(class)?.class?;
        let key = (kind, number, [class.input; 2]);
        self.family_members(class.family).find(|member| member.key() == key).map(|member| member.object)
    }

    /// The function that hashes partition keys under a user-defined class.
    pub fn partition_hash_function(&self, class: Oid) -> Option<Oid> {
        self.operator_family(class).filter(|class| class.method == AccessMethod::Hash)?;
        self.class_member(class, MemberKind::Function, EXTENDED_HASH)
    }

    /// Whether a user-defined class has other operators than the default class of its type.
    pub fn has_own_operators(&self, class: Oid) -> bool {
        let Some(OperatorFamilyDescriptor { method, class: Some(own), .. }) = self.operator_family(class)
        else {
            return false;
        };
        let Some(default) = Registry::get().default_btree_opclass(self.class_type(own.input)) else {
            return true;
        };
        let operators = match method {
            AccessMethod::Hash => vec![default.eq],
            _ => vec![default.lt, default.le, default.eq, default.ge, default.gt],
        };
        (1..).zip(operators).any(|(number, operator)| {
            self.class_member(class, MemberKind::Operator, number) != Some(operator)
        })
    }
}
