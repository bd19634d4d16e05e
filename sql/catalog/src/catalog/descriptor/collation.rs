//! User-defined collations, and the locale of a database.

use crate::Oid;
use crate::types::locale::{Collation, Ctype, Locale};
use serde::{Deserialize, Serialize};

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
}

impl CollationDescriptor {
    pub fn collation(&self) -> Collation<'_> {
        let collation = match &self.provider {
            CollationProvider::Libc { collate, ctype } => Collation::libc(collate, ctype),
            CollationProvider::Icu { locale } => Collation::icu(locale),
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
}

impl Default for DatabaseLocale {
    fn default() -> DatabaseLocale {
        DatabaseLocale { collate: "C".to_owned(), ctype: "C".to_owned(), icu: None }
    }
}

impl DatabaseLocale {
    pub(super) fn is_default(&self) -> bool {
        *self == DatabaseLocale::default()
    }

    /// The default collation.
    pub fn collation(&self) -> Collation<'_> {
        self.icu.as_deref().map_or_else(|| Collation::libc(&self.collate, &self.ctype), Collation::icu)
    }

    pub fn ctype(&self) -> Ctype {
        Locale::libc(&self.ctype).ctype()
    }
}
