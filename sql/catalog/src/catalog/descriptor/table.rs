//! Tables, materialized views and foreign tables among them.

use super::{
    AclItem, CheckConstraint, Column, ForeignKey, ForeignTable, MaterializedView, Partition, PartitionKey,
    RowSecurity, Trigger, ViewDescriptor,
};
use serde::{Deserialize, Serialize};
use sql_syntax::words::{OnCommit, ReplicaIdentity, TableMethod};
use sql_types::Oid;
use storage::key::{BTREE_SIDS, UNLOGGED_SIDS};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TableDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    /// Identity of the stored data (PostgreSQL's relfilenode): TRUNCATE takes a new one. See `storage_for`.
    pub storage_id: u64,
    pub persistence: Persistence,
    /// All columns ever, by number; dropped ones stay as holes.
    pub columns: Vec<Column>,
    /// Primary index, `Oid::NONE` when the table has none and rows are keyed by a hidden row id.
    pub primary_key: Oid,
    /// Column numbers that form the row's key, empty: hidden row id.
    pub key_columns: Vec<i16>,
    /// Newest last.
    pub layouts: Vec<RowLayout>,
    pub next_index_number: u32,
    #[serde(default)]
    pub checks: Vec<CheckConstraint>,
    #[serde(default)]
    pub foreign_keys: Vec<ForeignKey>,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub options: Vec<(String, String)>,
    #[serde(default)]
    pub comment: Option<String>,
    /// The query of a materialized view; an ordinary table has none.
    #[serde(default)]
    pub materialized: Option<MaterializedView>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foreign: Option<Box<ForeignTable>>,
    #[serde(default)]
    pub triggers: Vec<Trigger>,
    /// What a temporary table does when its transaction commits.
    #[serde(default)]
    pub on_commit: OnCommit,
    #[serde(default)]
    pub row_security: RowSecurity,
    #[serde(default)]
    pub statistics: Vec<ExtendedStatistics>,
    /// PARTITION BY: it has no rows of its own, each is in one of its partitions.
    #[serde(default)]
    pub partitioned: Option<PartitionKey>,
    /// PARTITION OF.
    #[serde(default)]
    pub partition: Option<Partition>,
    /// INHERITS, in order.
    #[serde(default)]
    pub inherits: Vec<Oid>,
    #[serde(default)]
    pub replica_identity: ReplicaIdentity,
    /// The composite type whose attributes the columns of a typed table are.
    #[serde(default)]
    pub of_type: Oid,
    /// `None`: that of its database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tablespace: Option<Oid>,
    /// Those that GRANT has named, for their privilege lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub system_columns: Vec<Column>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publications: Vec<super::PublicationMember>,
    /// Its text search values have the stems of PostgreSQL 18. All tables of a database agree (`CatalogSnapshot::stemmers`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_newer_stems: bool,
}

impl TableDescriptor {
    /// The storage id that is made of an OID. It encodes the store, and whether a log holds the rows.
    pub fn storage_for(oid: Oid, persistence: Persistence, method: TableMethod) -> u64 {
        let first = match (persistence, method) {
            (Persistence::Temporary, _) => UNLOGGED_SIDS,
            (_, TableMethod::Btree) => BTREE_SIDS,
            (_, TableMethod::Heap) => 0,
        };
        first + u64::from(oid.0)
    }

    /// The OID that its storage id was made of.
    pub fn storage_oid(&self) -> Oid {
        Oid((self.storage_id % BTREE_SIDS) as u32)
    }

    pub fn method(&self) -> TableMethod {
        let is_btree = (BTREE_SIDS..UNLOGGED_SIDS).contains(&self.storage_id);
        if is_btree { TableMethod::Btree } else { TableMethod::Heap }
    }

    /// Live columns in order.
    pub fn live_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|c| !c.dropped)
    }

    pub fn column(&self, number: i16) -> Option<&Column> {
        usize::try_from(number).ok()?.checked_sub(1).and_then(|i| self.columns.get(i))
    }

    pub fn column_named(&self, name: &str) -> Option<&Column> {
        self.live_columns().find(|c| c.name == name)
    }

    /// Whether it is neither a materialized view nor a foreign table.
    pub fn is_base_table(&self) -> bool {
        self.materialized.is_none() && self.foreign.is_none()
    }

    /// A materialized view as a view over the same query; `None` for an ordinary table.
    pub fn as_view(&self) -> Option<ViewDescriptor> {
        let materialized = self.materialized.as_ref()?;
        Some(ViewDescriptor {
            oid: self.oid,
            database: self.database,
            name: self.name.clone(),
            schema: self.schema,
            owner: self.owner,
            columns: self.columns.clone(),
            query: materialized.query.clone(),
            ..Default::default()
        })
    }
}

/// An immutable row layout: which columns a row of that layout stores, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowLayout {
    pub id: u16,
    /// Column numbers stored in the row value. Primary-key columns whose key format gives the value back are not repeated.
    pub columns: Vec<i16>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Persistence {
    #[default]
    Permanent,
    Unlogged,
    Temporary,
}

/// CREATE STATISTICS.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExtendedStatistics {
    pub oid: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    /// PostgreSQL's codes: d, f, m.
    pub kinds: Vec<char>,
    /// Column numbers, ascending.
    pub columns: Vec<i16>,
    /// SQL text.
    pub expressions: Vec<String>,
    #[serde(default)]
    pub comment: Option<String>,
}
