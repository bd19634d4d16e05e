//! What a table is to become.

use super::TableDescriptor;
use crate::Oid;
use serde::{Deserialize, Serialize};

/// A table as an ALTER TABLE leaves it that is still under way: until then the table's writers keep both. It is
/// nobody's to see; the job that fills it has its OID.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SuccessorDescriptor {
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
