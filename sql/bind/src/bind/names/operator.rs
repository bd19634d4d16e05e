//! The names of built-in and user-defined operators.

use super::Names;
use crate::Oid;
use crate::catalog::OperatorDescriptor;
use crate::quote::quote_identifier;
use crate::registry::Registry;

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

    pub(crate) fn operator_is_visible(&self, operator: &OperatorDescriptor) -> bool {
        self.operators_in(&self.path(), &operator.name).iter().any(|(found, _)| *found == operator.oid)
    }

    pub(crate) fn operator_qualified(&self, operator: &OperatorDescriptor) -> String {
        format!(
            "{}.{}",
            self.schema(operator.schema).map(quote_identifier).unwrap_or_default(),
            operator.name
        )
    }

    /// A user-defined operator as expressions show it.
    pub(crate) fn user_operator_shown(&self, operator: &OperatorDescriptor) -> String {
        match self.operator_is_visible(operator) {
            true => operator.name.clone(),
            false => format!("OPERATOR({})", self.operator_qualified(operator)),
        }
    }
}
