//! What sessions show of the node's configuration.

use sql_types::Result;
use std::sync::Arc;

/// The part of the node's configuration that sessions can show.
#[derive(Clone, Default)]
pub struct Configured {
    /// Names and values of the settings that it decides.
    pub settings: Vec<(&'static str, String)>,
    /// Those of `--set`.
    pub defaults: Vec<(String, String)>,
    /// Reads the file of access rules as it is now, whichever rules are in effect; `None`: the node has no such file.
    pub read_rules: Option<RulesReader>,
    /// Likewise for the file of user name maps.
    pub read_mappings: Option<MappingsReader>,
    /// `--extension-dir`.
    pub extension_dir: Option<std::path::PathBuf>,
}

pub type RulesReader = Arc<dyn Fn() -> Result<Vec<RuleRow>> + Send + Sync>;

/// A row of `pg_hba_file_rules`.
pub struct RuleRow {
    pub line: i32,
    /// Or what is wrong with the line.
    pub rule: std::result::Result<RuleFields, String>,
}

/// A rule in the words of its file.
pub struct RuleFields {
    pub kind: &'static str,
    pub databases: Vec<String>,
    pub roles: Vec<String>,
    pub address: Option<String>,
    pub netmask: Option<String>,
    pub method: &'static str,
    pub options: Vec<String>,
}

pub type MappingsReader = Arc<dyn Fn() -> Result<Vec<MappingRow>> + Send + Sync>;

/// A row of `pg_ident_file_mappings`.
pub struct MappingRow {
    pub line: i32,
    /// Or what is wrong with the line.
    pub mapping: std::result::Result<Mapping, String>,
}

/// A line of a user name map.
#[derive(Clone, Debug)]
pub struct Mapping {
    pub map: String,
    /// After a leading slash, a regular expression.
    pub system_name: String,
    pub role: String,
}
