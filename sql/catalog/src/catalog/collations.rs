//! Lookup of built-in and user-defined collations.

use super::{CatalogSnapshot, CollationDescriptor, Descriptor};
use crate::Oid;
use crate::registry::Registry;

impl CatalogSnapshot {
    pub fn user_collation(&self, oid: Oid) -> Option<&CollationDescriptor> {
        match &**self.get(oid)? {
            Descriptor::Collation(collation) => Some(collation),
            _ => None,
        }
    }

    /// The collation of that name in a schema.
    pub fn collation_in(&self, schema: Oid, name: &str) -> Option<Oid> {
        let own = Registry::get().collation_named(name).filter(|_| schema == Oid::PG_CATALOG);
        own.map(|row| row.oid).or_else(|| self.collations.get(&(schema, name.to_owned())).copied())
    }

    /// The collation that a name without a schema means under a search path.
    pub fn collation_along(&self, path: &[Oid], name: &str) -> Option<Oid> {
        [Oid::PG_CATALOG].iter().chain(path).find_map(|schema| self.collation_in(*schema, name))
    }

    /// The user's collation of that name, if no second schema has one.
    pub fn only_collation(&self, name: &str) -> Option<Oid> {
        let mut named = self.collations.iter().filter(|((_, own), _)| own == name).map(|(_, oid)| *oid);
        named.next().filter(|_| named.next().is_none())
    }

    /// Schema and name.
    pub fn collation_name(&self, oid: Oid) -> Option<(Oid, &str)> {
        match self.user_collation(oid) {
            Some(collation) => Some((collation.schema, &collation.name)),
            None => Registry::get().collation(oid).map(|row| (Oid::PG_CATALOG, row.name)),
        }
    }
}
