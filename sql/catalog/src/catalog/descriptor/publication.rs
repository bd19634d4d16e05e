//! Publications. A table or a schema holds its own memberships.

use serde::{Deserialize, Serialize};
use sql_syntax::words::TriggerEvent;
use sql_types::Oid;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PublicationDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub owner: Oid,
    pub all_tables: bool,
    /// The option `publish`.
    pub actions: Vec<TriggerEvent>,
    /// The option `publish_via_partition_root`.
    pub via_root: bool,
    /// The option `publish_generated_columns` is `stored`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sends_generated: bool,
    pub comment: Option<String>,
}

/// A row of `pg_publication_rel` or `pg_publication_namespace`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PublicationMember {
    pub oid: Oid,
    pub publication: Oid,
    /// Column numbers, ascending.
    pub columns: Option<Vec<i16>>,
    /// The row filter, as SQL text.
    pub filter: Option<String>,
}

/// The tables of a database whose changes go to the change log. Its replication slots decide that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Capture {
    #[default]
    Off,
    Published,
    All,
}

impl Capture {
    pub fn is_off(&self) -> bool {
        *self == Capture::Off
    }
}
