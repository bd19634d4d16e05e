//! Lookup of built-in and user-defined collations.

use super::{CatalogSnapshot, CollationDescriptor, DatabaseLocale, Descriptor, TypeDefinition};
use crate::Oid;
use crate::registry::Registry;
use crate::types::locale::{Collation, Ctype, Locale};
use std::sync::LazyLock;

impl CatalogSnapshot {
    pub fn locale(&self) -> &DatabaseLocale {
        static C: LazyLock<DatabaseLocale> = LazyLock::new(DatabaseLocale::default);
        match self.get(self.database).map(|found| &**found) {
            Some(Descriptor::Database(database)) => &database.locale,
            _ => &C,
        }
    }

    /// What a collation is in this database.
    pub fn collation(&self, oid: Oid) -> Option<Collation<'_>> {
        match oid {
            Oid::NONE => None,
            Oid::DEFAULT_COLLATION => Some(self.locale().collation()),
            oid if oid >= Oid::FIRST_USER => self.user_collation(oid).map(CollationDescriptor::collation),
            oid => Registry::get().collation(oid).map(|row| row.collation),
        }
    }

    /// The collation, if texts are sorted by its keys and not by their bytes. So it is under every user-defined one.
    pub fn sort_collation(&self, oid: Oid) -> Option<Oid> {
        let has_keys = || self.collation(oid).is_some_and(|it| !it.collate.is_byte_order());
        (oid >= Oid::FIRST_USER || has_keys()).then_some(oid)
    }

    /// The collation, if it has letters beyond ASCII.
    pub fn ctype_collation(&self, oid: Oid) -> Option<Oid> {
        self.collation(oid).is_some_and(|it| it.ctype != Locale::C).then_some(oid)
    }

    /// The collation, if it may give other results than the default one.
    pub fn other_collation(&self, oid: Oid) -> Option<Oid> {
        let differs = || self.collation(oid).is_some_and(|it| it != self.locale().collation());
        (oid >= Oid::FIRST_USER || differs()).then_some(oid)
    }

    /// Whether an object has a locale or a collation that builds without them would take for C.
    pub fn uses_locales(&self, object: &Descriptor) -> bool {
        let is_new = |it: Collation<'_>| it != Collation::C && !matches!(it.collate, Locale::Icu(_));
        let uses = |oid: Oid| oid != Oid::DEFAULT_COLLATION && self.collation(oid).is_some_and(is_new);
        match object {
            Descriptor::Database(database) => {
                database.locale.collation() != Collation::C || database.locale.ctype() != Ctype::Ascii
            }
            Descriptor::Collation(collation) => is_new(collation.collation()),
            Descriptor::Table(table) => table.columns.iter().any(|column| uses(column.ty.collation)),
            Descriptor::ShadowTable(shadow) => shadow.table.columns.iter().any(|column| uses(column.ty.collation)),
            Descriptor::Composite(composite) => composite.columns.iter().any(|column| uses(column.ty.collation)),
            Descriptor::Index(index) => index.columns.iter().any(|column| uses(column.collation)),
            Descriptor::Type(ty) => matches!(&ty.definition, TypeDefinition::Domain(domain) if uses(domain.base.collation)),
            _ => false,
        }
    }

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
