//! `pg_catalog` and `information_schema`: PostgreSQL 15's relations as virtual tables over the
//! catalog snapshot of a statement, and the functions that describe objects.
//!
//! The way of `SELECT … FROM pg_class`: the binder finds the relation with `virtual_table` and binds
//! its OID (`RangeKind::Virtual`); the executors ask the node's `CatalogShelf` for its rows.
//!
//! - `definition`: every relation with PostgreSQL's columns; `source`: where each gets its rows; `kept`: rows in memory,
//!   with indexes.
//! - `builtin`: rows that ship with PostgreSQL.
//! - a file for each family of catalogs: `relation`, `attribute`, `types`, `index`, `constraint`,
//!   `aggregate`, `cast`, `collation`,
//!   `depend`, `role`, `routine`, `trigger`, `policy`, `extension`, `partition`, `database`, `sequence`, `comment`; the
//!   views over them in `views`, `settings`, `activity`, `statistics`, `jobs`.
//! - `information_schema`: the views of the SQL standard.
//! - `names`, `lookup` and `reg`: names in and out of the `reg…` types, search path and visibility.
//! - `privilege`: who may do what; `deparse`, `expression` and `query`: definitions as SQL text.
//! - `functions`: the system functions, by PostgreSQL's internal names.

mod activity;
mod aggregate;
mod attribute;
mod builtin;
mod cast;
mod collation;
mod column_statistics;
mod comment;
mod constraint;
mod database;
mod definition;
pub mod deparse;
mod depend;
mod expression;
mod extension;
pub mod functions;
mod index;
mod information_schema;
mod jobs;
mod kept;
mod locks;
mod lookup;
pub mod names;
mod partition;
mod policy;
pub mod privilege;
mod query;
mod reg;
mod relation;
mod role;
mod routine;
mod sequence;
mod settings;
mod source;
mod statistics;
mod trigger;
mod types;
mod value;
mod views;

#[cfg(test)]
mod tests;

pub(crate) use attribute::type_storage;
pub use definition::{
    VirtualColumn, VirtualTable, virtual_named, virtual_table, virtual_table_by_oid, virtual_tables,
};
pub(crate) use deparse::index_columns;
pub(crate) use expression::{condition, query_expression};
pub(crate) use index::{class_for, class_of, class_shown, operator_family};
pub use kept::CatalogShelf;
pub(crate) use kept::{CatalogRows, KeyValues};
pub use names::Names;
pub(crate) use partition::range_end;
pub(crate) use relation::builtin_acl;
pub(crate) use routine::shown as function_shown;

use crate::Oid;
use crate::catalog::{CatalogSnapshot, Descriptor};
use crate::session::info::SessionInfo;
use crate::statistics::StatisticsStore;
use crate::types::Datum;

/// A row of a virtual table: one value a column.
pub type Row = Vec<Datum>;

/// Where sequences stand, by OID.
pub type SequenceStates = rustc_hash::FxHashMap<Oid, crate::node::SequenceState>;

/// What the contents of a virtual table depend on.
#[derive(Clone, Copy)]
pub struct CatalogCx<'a> {
    pub catalog: &'a CatalogSnapshot,
    pub session: &'a SessionInfo,
    /// Where sequences stand, for the tables that show it.
    pub sequences: &'a SequenceStates,
    /// What ANALYZE found, for the tables that show it.
    pub statistics: Option<&'a StatisticsStore>,
}

impl<'a> CatalogCx<'a> {
    /// Names as this session sees them.
    pub fn names(&self) -> Names<'a> {
        Names { catalog: self.catalog, session: self.session }
    }

    /// What `pick` takes of the catalog's objects, by OID.
    fn all<T>(&self, pick: impl Fn(&'a Descriptor) -> Option<T>) -> Vec<T> {
        let catalog = self.catalog;
        let mut found: Vec<(Oid, T)> =
            catalog.objects().filter_map(|object| Some((object.oid(), pick(object)?))).collect();
        found.sort_unstable_by_key(|(oid, _)| *oid);
        found.into_iter().map(|(_, picked)| picked).collect()
    }
}
