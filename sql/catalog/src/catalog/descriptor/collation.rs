//! User-defined collations, and the locale of a database.

use serde::{Deserialize, Serialize};
use sql_types::Oid;
use sql_types::types::locale::{Collation, Ctype, Locale};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CollationDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    pub provider: CollationProvider,
    /// Whether only texts of the same bytes are equal.
    pub deterministic: bool,
    #[serde(default)]
    pub comment: Option<String>,
}

/// Where the order comes from, with the locales as they were written.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CollationProvider {
    Libc { collate: String, ctype: String },
    Icu { locale: String },
    Builtin { locale: String },
}

impl CollationDescriptor {
    pub fn collation(&self) -> Collation<'_> {
        let collation = match &self.provider {
            CollationProvider::Libc { collate, ctype } => Collation::libc(collate, ctype),
            CollationProvider::Icu { locale } => Collation::icu(locale),
            CollationProvider::Builtin { locale } => Collation::builtin(locale),
        };
        Collation { deterministic: self.deterministic, ..collation }
    }
}

/// The locales of a database, as they were written. They never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseLocale {
    pub collate: String,
    pub ctype: String,
    /// With ICU as the provider, this one makes the default collation.
    pub icu: Option<String>,
    /// With the provider `builtin`, this one does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builtin: Option<String>,
}

impl Default for DatabaseLocale {
    fn default() -> DatabaseLocale {
        DatabaseLocale { collate: "C".to_owned(), ctype: "C".to_owned(), icu: None, builtin: None }
    }
}

impl DatabaseLocale {
    pub(super) fn is_default(&self) -> bool {
        *self == DatabaseLocale::default()
    }

    /// The default collation.
    pub fn collation(&self) -> Collation<'_> {
        match (&self.icu, &self.builtin) {
            (Some(locale), _) => Collation::icu(locale),
            (_, Some(locale)) => Collation::builtin(locale),
            _ => Collation::libc(&self.collate, &self.ctype),
        }
    }

    /// The name of the provider, and its code in `pg_database`.
    pub fn provider(&self) -> (&'static str, char) {
        match (&self.icu, &self.builtin) {
            (Some(_), _) => ("icu", 'i'),
            (_, Some(_)) => ("builtin", 'b'),
            _ => ("libc", 'c'),
        }
    }

    pub fn ctype(&self) -> Ctype {
        Locale::libc(&self.ctype).ctype()
    }
}
