//! `pg_collation`, and the names of collations.

use super::names::split;
use super::value::{flag, letter, name, oid};
use super::{CatalogCx, Names, Row, builtin};
use crate::bind::no_collation;
use crate::catalog::{CollationDescriptor, CollationProvider, Descriptor};
use crate::quote::quote_identifier;
use crate::types::Datum;
use crate::{Oid, Result};

pub(super) const PG_COLLATION: Oid = Oid(3456);

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows("pg_collation").to_vec();
    rows.extend(
        cx.all(|d| if let Descriptor::Collation(collation) = d { Some(row(collation)) } else { None }),
    );
    Ok(rows)
}

fn row(collation: &CollationDescriptor) -> Row {
    const ANY_ENCODING: i32 = -1;
    const UTF8: i32 = 6;
    let (provider, encoding, locales) = match &collation.provider {
        CollationProvider::Libc { collate, ctype } => ('c', UTF8, [name(collate), name(ctype), Datum::Null]),
        CollationProvider::Icu { locale } => ('i', ANY_ENCODING, [Datum::Null, Datum::Null, name(locale)]),
    };
    let place = [oid(collation.oid), name(&collation.name), oid(collation.schema), oid(collation.owner)];
    let kind = [letter(provider), flag(collation.deterministic), Datum::Int4(encoding)];
    [&place[..], &kind, &locales, &[Datum::Null]].concat()
}

impl Names<'_> {
    /// Whether its name alone finds a collation; `None`: there is no such collation.
    pub(super) fn collation_is_visible(&self, collation: Oid) -> Option<bool> {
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
