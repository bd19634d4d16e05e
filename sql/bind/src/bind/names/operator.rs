//! The names of built-in and user-defined operators.

use sql_catalog::catalog::{OperatorDescriptor, OperatorFamilyDescriptor};
use sql_types::Oid;
use sql_types::quote::quote_identifier;
use sql_types::registry::Registry;

use super::Names;

impl Names<'_> {
    /// The operators of a name with their left and right operands: what an earlier schema has hides the same in a later one.
    pub fn operators_in(&self, schemas: &[Oid], name: &str) -> Vec<(Oid, [Oid; 2])> {
        let (registry, mut found) = (Registry::get(), Vec::<(Oid, [Oid; 2])>::new());
        for schema in schemas {
            let builtin =
                registry.operators_named(name).iter().chain(registry.extension_operators_named(name));
            let builtin = builtin
                .filter(|row| self.catalog.schema_by_extension(row.oid).unwrap_or(row.namespace) == *schema);
            let own = self.catalog.operators_named(name).filter(|it| it.schema == *schema);
            for one in builtin
                .map(|it| (it.oid, [it.left, it.right]))
                .chain(own.map(|it| (it.oid, [it.left, it.right])))
            {
                if found.iter().all(|(_, operands)| *operands != one.1) {
                    found.push(one);
                }
            }
        }
        found
    }

    pub fn operator_is_visible(&self, operator: &OperatorDescriptor) -> bool {
        self.operators_in(&self.path(), &operator.name).iter().any(|(found, _)| *found == operator.oid)
    }

    pub fn family_is_visible(&self, it: &OperatorFamilyDescriptor) -> bool {
        let found = self.catalog.operator_family_in(&self.path(), it.kind(), it.method, &it.name);
        found.is_some_and(|found| found.oid == it.oid)
    }

    pub fn family_qualified(&self, it: &OperatorFamilyDescriptor) -> String {
        let schema = self.schema(it.schema).filter(|_| !self.family_is_visible(it));
        schema.into_iter().chain([&*it.name]).map(quote_identifier).collect::<Vec<_>>().join(".")
    }

    /// An operator family or class as messages name it.
    pub fn family_described(&self, it: &OperatorFamilyDescriptor) -> String {
        format!("{} {} for access method {}", it.kind().word(), self.family_qualified(it), it.method.name())
    }

    pub fn operator_qualified(&self, operator: &OperatorDescriptor) -> String {
        format!(
            "{}.{}",
            self.schema(operator.schema).map(quote_identifier).unwrap_or_default(),
            operator.name
        )
    }

    /// A user-defined operator as expressions show it.
    pub fn user_operator_shown(&self, operator: &OperatorDescriptor) -> String {
        match self.operator_is_visible(operator) {
            true => operator.name.clone(),
            false => format!("OPERATOR({})", self.operator_qualified(operator)),
        }
    }
}
