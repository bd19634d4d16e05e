//! `pg_catalog` and `information_schema`: PostgreSQL's relations as virtual tables over the
//! catalog snapshot of a statement.
//!
//! The path of `SELECT … FROM pg_class`: the binder finds the relation with `virtual_table` and binds its OID
//! (`FromKind::Virtual`); the executors ask the node's `CatalogCache` for its rows.
//!
//! - `source`: where each relation of `catalog::builtin` gets its rows; `cache`: cached rows, with indexes.
//! - a file for each group of catalogs: `relation`, `attribute`, `types`, `index`, `constraint`,
//!   `aggregate`, `cast`, `collation`, `operator`, `operator_family`, `rewrite`, `changed_builtins`, `foreign_data`,
//!   `depend`, `role`, `routine`, `trigger` with `key_triggers`, `event_trigger`, `policy`, `publication`, `extension`, `partition`, `database`, `sequence`, `text_search` with `token_type`, `comment`; the
//!   views over them in `views`, `settings`, `activity`, `statistics`, `jobs`, `saga`, `backups`, `encryption`, `cluster`, `checks`.
//! - `history_pages`: fetches the records of all nodes.
//! - `versions`: the columns that came after PostgreSQL 15.
//! - `address`: the objects that a descriptor holds; `parts`: the descriptor that holds one.
//! - `information_schema`: the views of the SQL standard.
//! - `privilege`: who may do what; `updatable`: which changes a view takes; `deparse`, `expression` and `query`: definitions as SQL text.

pub(crate) mod activity;
pub mod address;
mod aggregate;
mod attribute;
mod backups;
mod cache;
pub mod cast;
mod changed_builtins;
mod checks;
mod cluster;
pub mod collation;
mod column_statistics;
pub mod comment;
mod constraint;
mod database;
pub mod deparse;
pub mod depend;
mod encryption;
pub(crate) mod event_trigger;
pub mod expression;
pub mod extension;
pub(crate) mod foreign_data;
pub mod group_statistics;
pub(crate) mod history_pages;
pub mod index;
pub(crate) mod information_schema;
mod jobs;
pub(crate) mod key_triggers;
mod locks;
pub(crate) mod operator;
pub(crate) mod operator_family;
pub mod partition;
pub(crate) mod parts;
pub mod policy;
pub mod privilege;
pub(crate) mod publication;
pub mod query;
pub mod range_spans;
pub mod relation;
mod rewrite;
mod role;
pub mod routine;
mod saga;
mod sequence;
mod settings;
pub mod source;
pub(crate) mod statistics;
pub(crate) mod text_search;
pub mod token_type;
pub mod trigger;
pub mod types;
pub(crate) mod updatable;
mod versions;
pub mod views;

#[cfg(test)]
mod tests;

pub use attribute::type_storage;
pub use cache::CatalogCache;
pub use cache::{CatalogRows, KeyValues};
pub use deparse::index_columns;
pub use expression::{predicate_text, query_expression};
pub use index::{class_for, class_name, class_of, class_shown, operator_family};
pub use views::bound_view;
pub(crate) use views::{builtin_index_definition, view_definition};

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, VirtualTable, virtual_tables_in};
use sql_catalog::statistics::StatisticsStore;
use sql_state::info::SessionInfo;
use sql_state::shared::SequenceState;
use sql_types::Oid;
use sql_types::types::Datum;

/// There are no multixacts, so the oldest one is always the first.
const FIRST_MULTIXACT: Oid = Oid(1);

/// Sequence positions by OID.
pub type SequenceStates = rustc_hash::FxHashMap<Oid, SequenceState>;

/// What the contents of a virtual table depend on.
#[derive(Clone, Copy)]
pub struct CatalogCx<'a> {
    pub catalog: &'a CatalogSnapshot,
    pub session: &'a SessionInfo,
    /// Sequence positions, for the tables that show them.
    pub sequences: &'a SequenceStates,
    /// What ANALYZE found, for the tables that show it.
    pub statistics: Option<&'a StatisticsStore>,
    /// Only the rows of objects with this name are wanted (`source::BY_NAME`).
    pub name: Option<&'a str>,
}

impl<'a> CatalogCx<'a> {
    /// Names as this session sees them.
    pub fn names(&self) -> Names<'a> {
        Names { catalog: self.catalog, session: self.session }
    }

    /// Returns `relfrozenxid` and `datfrozenxid`. Visibility does not depend on transaction ids, so nothing has to be frozen, and
    /// a wraparound alert must stay silent. The value advances in steps, because cached rows hold it.
    fn frozen_xid(&self) -> Oid {
        const STEP: u64 = 1 << 20;
        const FIRST_NORMAL: u32 = 3;
        let next = self.session.node.as_ref().map_or(0, |node| node.xids.next());
        Oid(((next.saturating_sub(STEP) / STEP * STEP) as u32).max(FIRST_NORMAL))
    }

    fn wants(&self, name: &str) -> bool {
        self.name.is_none_or(|wanted| wanted == name)
    }

    /// The wanted ones of a catalog's built-in rows, whose second column is their name.
    fn wanted(&self, builtin: &'static [Row]) -> impl Iterator<Item = Row> {
        let is_wanted = |row: &&Row| matches!(&row[1], Datum::Text(name) if self.wants(name));
        builtin.iter().filter(is_wanted).cloned()
    }

    /// The wanted ones of the built-in relations.
    fn virtual_tables(&self) -> impl Iterator<Item = &'static VirtualTable> {
        virtual_tables_in(self.session.postgres_version()).iter().filter(|table| self.wants(table.name))
    }

    /// What `pick` takes of the wanted objects, by OID.
    fn all<T>(&self, pick: impl Fn(&'a Descriptor) -> Option<T>) -> Vec<T> {
        match self.name {
            Some(name) => {
                self.catalog.objects_by_name(name).filter(|it| it.name() == name).filter_map(pick).collect()
            }
            None => self.catalog.objects().filter_map(|object| pick(object)).collect(),
        }
    }
}
