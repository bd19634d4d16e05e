//! The names of collations.

use sql_types::quote::quote_identifier;
use sql_types::{Oid, Result};

use super::{Names, split};
use crate::bind::no_collation;

impl Names<'_> {
    /// Whether its name alone finds a collation; `None`: there is no such collation.
    pub fn collation_is_visible(&self, collation: Oid) -> Option<bool> {
        let (_, name) = self.catalog.collation_name(collation)?;
        Some(self.catalog.collation_along(&self.session.search_path, name) == Some(collation))
    }

    /// A collation's name, qualified unless the search path finds it.
    pub fn collation_shown(&self, collation: Oid) -> Option<String> {
        let (schema, name) = self.catalog.collation_name(collation)?;
        Some(match self.collation_is_visible(collation)? {
            true => quote_identifier(name),
            false => format!("{}.{}", quote_identifier(self.schema(schema)?), quote_identifier(name)),
        })
    }

    /// The input of `regcollation`.
    pub(super) fn collation_meant(&self, text: &str) -> Result<Oid> {
        let parts = split(text)?;
        let found = match &parts[..] {
            [name] => self.catalog.collation_along(&self.session.search_path, name),
            [schema, name] => {
                self.catalog.schema(schema).and_then(|schema| self.catalog.collation_in(schema, name))
            }
            _ => None,
        };
        found.ok_or_else(|| no_collation(&parts.join(".")))
    }
}
