//! The names of text search configurations, dictionaries, parsers and templates.

use sql_catalog::catalog::TextSearchKind;
use sql_types::quote::quote_identifier;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::Names;

impl Names<'_> {
    fn visible_text_search(&self, kind: TextSearchKind, name: &str) -> Option<Oid> {
        let mut lasting = self.path().into_iter().filter(|schema| !self.catalog.is_temporary(*schema));
        lasting.find_map(|schema| self.catalog.text_search_in(kind, schema, name))
    }

    /// The object that the parts of a name mean. 3F000 and 42704 for what is missing.
    pub fn text_search_meant(&self, kind: TextSearchKind, parts: &[String]) -> Result<Oid> {
        let found = match parts {
            [name] => self.visible_text_search(kind, name),
            _ => {
                let (schemas, name) = self.searched(parts)?;
                schemas.into_iter().find_map(|schema| self.catalog.text_search_in(kind, schema, name))
            }
        };
        found.ok_or_else(|| {
            SqlError::new(
                SqlState::UNDEFINED_OBJECT,
                format!("{} \"{}\" does not exist", kind.word(), parts.join(".")),
            )
        })
    }

    /// Returns the value to store for a setting. `default_text_search_config` gets its schema, so that a later search path
    /// cannot change its meaning.
    pub fn resolved_setting(&self, setting: &str, value: &str) -> Result<String> {
        if !setting.eq_ignore_ascii_case("default_text_search_config") {
            return Ok(value.to_owned());
        }
        let kind = TextSearchKind::Configuration;
        let qualified = || {
            let object = self.text_search_meant(kind, &super::split(value).ok()?).ok()?;
            let (schema, name) = self.catalog.text_search_name(kind, object)?;
            Some(format!("{}.{}", quote_identifier(self.schema(schema)?), quote_identifier(name)))
        };
        qualified().ok_or_else(|| {
            let message = format!("invalid value for parameter \"{setting}\": \"{value}\"");
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })
    }

    /// `None`: there is no such object.
    pub fn text_search_is_visible(&self, kind: TextSearchKind, object: Oid) -> Option<bool> {
        let (_, name) = self.catalog.text_search_name(kind, object)?;
        Some(self.visible_text_search(kind, name) == Some(object))
    }

    /// The name, qualified unless the search path finds it.
    pub fn text_search_shown(&self, kind: TextSearchKind, object: Oid) -> Option<String> {
        let (schema, name) = self.catalog.text_search_name(kind, object)?;
        Some(match self.text_search_is_visible(kind, object)? {
            true => quote_identifier(name),
            false => format!("{}.{}", quote_identifier(self.schema(schema)?), quote_identifier(name)),
        })
    }
}
