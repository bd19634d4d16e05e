//! Lookup of built-in and user-defined collations.

use super::keys::element_of;
use super::{CatalogSnapshot, CollationDescriptor, DatabaseLocale, Descriptor};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::types::locale::{Collation, Locale};
use sql_types::{Oid, Result, SqlError};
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

    pub fn is_nondeterministic(&self, collation: Oid) -> bool {
        self.collation(collation).is_some_and(|it| !it.deterministic)
    }

    /// The collation of a text or array type whose values can be equal with different bytes, beyond what the type itself knows: a
    /// nondeterministic one, or that of `citext` where the database has letters beyond ASCII.
    pub fn inexact_collation(&self, ty: TypeRef) -> Option<Oid> {
        if self.is_nondeterministic(ty.collation) {
            return Some(ty.collation);
        }
        let is_citext = ty.collation != Oid::NONE && self.holds_citext(ty);
        (is_citext && self.ctype_collation(Oid::DEFAULT_COLLATION).is_some()).then_some(ty.collation)
    }

    /// An array of a domain has no collation in its type. Returns it with that of its elements, and any other type as it is.
    pub fn with_element_collation(&self, ty: TypeRef) -> TypeRef {
        if ty.oid < Oid::FIRST_USER || ty.collation != Oid::NONE {
            return ty;
        }
        let element = self.user_array_element(ty.oid).map(|element| self.base_type(TypeRef::of(element)));
        element.map_or(ty, |element| TypeRef { collation: element.collation, ..ty })
    }

    /// The base types of the fields of a named row type, or of the rows in an array of one.
    pub fn field_types(&self, ty: Oid) -> Option<Vec<TypeRef>> {
        if ty < Oid::FIRST_USER {
            return None;
        }
        let row = self.base_type(TypeRef::of(self.user_array_element(ty).unwrap_or(ty)));
        Some(
            self.row_shape(row.oid)?
                .fields
                .iter()
                .map(|field| self.with_element_collation(field.base))
                .collect(),
        )
    }

    fn holds_citext(&self, ty: TypeRef) -> bool {
        self.base_type(element_of(ty.oid, self).map_or(ty, TypeRef::of)).oid == Oid::CITEXT
    }

    /// The collation by whose keys the values of a type are sorted, if any.
    pub fn key_collation(&self, ty: TypeRef) -> Option<Oid> {
        self.sort_collation(ty.collation).or_else(|| self.inexact_collation(ty))
    }

    /// A quick test that most databases fail.
    pub fn may_have_inexact_equality(&self) -> bool {
        !self.collations.is_empty() || self.extensions.contains_key("citext")
    }

    /// Fails with 0A000 if a type has a nondeterministic collation, which the feature `what` does not support.
    pub fn reject_nondeterministic(&self, what: &str, ty: TypeRef) -> Result<()> {
        match self.is_nondeterministic(ty.collation) {
            true => Err(SqlError::not_built(format!("{what} with a nondeterministic collation"))),
            false => Ok(()),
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
        let implicit = (!path.contains(&Oid::PG_CATALOG)).then_some(&Oid::PG_CATALOG);
        let found = implicit.into_iter().chain(path).filter_map(|schema| self.collation_in(*schema, name));
        // A user's collation may be older than the built-in one of its name.
        found.min_by_key(|oid| oid.is_newer_collation())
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
