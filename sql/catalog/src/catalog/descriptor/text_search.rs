//! User-defined text search configurations and dictionaries.

use serde::{Deserialize, Serialize};
use sql_types::Oid;

/// Its parser is the default one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TextSearchConfiguration {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    /// Token types in ascending order, each with the dictionaries that are consulted in turn.
    pub mappings: Vec<(i32, Vec<Oid>)>,
    pub comment: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TextSearchDictionary {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    pub template: Oid,
    pub options: Vec<(String, String)>,
    pub comment: Option<String>,
}

impl TextSearchConfiguration {
    pub fn dictionaries(&self) -> impl Iterator<Item = Oid> {
        self.mappings.iter().flat_map(|(_, dictionaries)| dictionaries).copied()
    }
}
