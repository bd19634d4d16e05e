//! Lookup of built-in and user-defined text search objects.

use sql_types::Oid;
use sql_types::registry::extension;
use sql_types::types::Datum;
use sql_types::version::PostgresVersion;

use super::builtin;
use super::{CatalogSnapshot, Descriptor, TextSearchConfiguration, TextSearchDictionary};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TextSearchKind {
    Configuration,
    Dictionary,
    Parser,
    Template,
}

impl TextSearchKind {
    /// The system catalog, whose rows begin with OID and name.
    pub fn catalog(self) -> &'static str {
        match self {
            TextSearchKind::Configuration => "pg_ts_config",
            TextSearchKind::Dictionary => "pg_ts_dict",
            TextSearchKind::Parser => "pg_ts_parser",
            TextSearchKind::Template => "pg_ts_template",
        }
    }

    pub fn word(self) -> &'static str {
        match self {
            TextSearchKind::Configuration => "text search configuration",
            TextSearchKind::Dictionary => "text search dictionary",
            TextSearchKind::Parser => "text search parser",
            TextSearchKind::Template => "text search template",
        }
    }

    /// OID and name of the objects that PostgreSQL and the extensions have.
    fn shipped(self) -> impl Iterator<Item = (Oid, &'static str)> {
        builtin::all_rows(self.catalog()).iter().filter_map(|row| match &row[..] {
            [Datum::Oid(oid), Datum::Text(name), ..] => Some((*oid, name.as_str())),
            _ => None,
        })
    }
}

impl CatalogSnapshot {
    /// The version whose stems the tables have, and which every session must use to find their words. `None`: there is no table.
    pub fn stemmers(&self) -> Option<PostgresVersion> {
        let (are_newer, _) = self.stems.first()?;
        Some(if *are_newer { PostgresVersion::V18 } else { PostgresVersion::V15 })
    }

    pub fn text_search_configuration(&self, oid: Oid) -> Option<&TextSearchConfiguration> {
        match &**self.get(oid)? {
            Descriptor::TextSearchConfiguration(configuration) => Some(configuration),
            _ => None,
        }
    }

    pub fn text_search_dictionary(&self, oid: Oid) -> Option<&TextSearchDictionary> {
        match &**self.get(oid)? {
            Descriptor::TextSearchDictionary(dictionary) => Some(dictionary),
            _ => None,
        }
    }

    /// `None`: its extension is not there.
    fn schema_of_shipped(&self, object: Oid) -> Option<Oid> {
        if extension::bringing(object).is_some() {
            self.schema_by_extension(object)
        } else {
            Some(Oid::PG_CATALOG)
        }
    }

    pub fn text_search_in(&self, kind: TextSearchKind, schema: Oid, name: &str) -> Option<Oid> {
        let shipped =
            kind.shipped().find(|(oid, own)| *own == name && self.schema_of_shipped(*oid) == Some(schema));
        shipped
            .map(|(oid, _)| oid)
            .or_else(|| self.text_search.get(&(kind, schema, name.to_owned())).copied())
    }

    /// Schema and name.
    pub fn text_search_name(&self, kind: TextSearchKind, object: Oid) -> Option<(Oid, &str)> {
        match (kind, self.get(object).map(|found| &**found)) {
            (TextSearchKind::Configuration, Some(Descriptor::TextSearchConfiguration(it))) => {
                Some((it.schema, &it.name))
            }
            (TextSearchKind::Dictionary, Some(Descriptor::TextSearchDictionary(it))) => {
                Some((it.schema, &it.name))
            }
            _ => Some((self.schema_of_shipped(object)?, kind.shipped().find(|(oid, _)| *oid == object)?.1)),
        }
    }
}
