//! User-defined collations.

use crate::Oid;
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
    /// `C` and `POSIX`: the order of bytes.
    Libc {
        collate: String,
        ctype: String,
    },
    Icu {
        locale: String,
    },
}
