//! Shadow tables of online ALTER TABLE.

use super::TableDescriptor;
use serde::{Deserialize, Serialize};
use sql_types::Oid;

/// A shadow table: the table as a running ALTER TABLE will leave it. Until then writers maintain both. It is invisible to
/// users, and the job that backfills it has its OID.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ShadowTableDescriptor {
    pub oid: Oid,
    /// The same table, with storage of its own.
    pub table: TableDescriptor,
    /// The column whose values change. `None`: the rows go to another store as they are.
    pub column: Option<i16>,
    /// SQL text of its new value, over a row as it is.
    pub value: String,
    /// Whether two values that differ may become the same.
    pub merges: bool,
}
