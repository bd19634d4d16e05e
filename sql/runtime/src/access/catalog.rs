//! The rows of relations that are not stored: the tables of `pg_catalog` and `information_schema`, and sequences, which
//! SQL reads as tables of one row.

use super::{drops, large_object, sequence, slot_views};
use crate::node::SqlNode;
use sql_catalog::catalog::{CatalogSnapshot, VirtualTable, virtual_table_by_oid};
use sql_state::info::SessionInfo;
use sql_system::pgcatalog::{CatalogCx, CatalogRows, KeyValues, SequenceStates};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use txn::ReadView;

/// What such rows are computed from.
pub struct CatalogSource<'a> {
    pub node: &'a SqlNode,
    pub view: &'a ReadView,
    pub catalog: &'a CatalogSnapshot,
    pub info: &'a SessionInfo,
}

/// A statement that has read a relation by keys so often, and once for every few objects, gets all its rows.
const MIN_PARTIAL_READS: usize = 64;
const OBJECTS_PER_READ: usize = 4;

/// What a statement has read of one relation.
#[derive(Default)]
pub struct CatalogReads {
    whole: OnceLock<Arc<CatalogRows>>,
    partial: AtomicUsize,
}

/// The views that list objects whatever the reader's privileges are.
const OBJECT_VIEWS: [&str; 11] = [
    "pg_group",
    "pg_indexes",
    "pg_matviews",
    "pg_policies",
    "pg_publication_tables",
    "pg_roles",
    "pg_rules",
    "pg_shadow",
    "pg_tables",
    "pg_user",
    "pg_views",
];

/// Whether a relation shows the objects of the transaction's snapshot. The others may check privileges, and use the latest ones.
fn lists_objects(table: &VirtualTable) -> bool {
    table.kind == 'r' || OBJECT_VIEWS.contains(&table.name)
}

impl CatalogSource<'_> {
    /// All rows of a relation, or at least those with the values of `keys`.
    pub async fn rows(
        &self,
        relation: Oid,
        keys: &[KeyValues],
        reads: &CatalogReads,
    ) -> Result<Arc<CatalogRows>> {
        if let Some(whole) = reads.whole.get() {
            return Ok(whole.clone());
        }
        let max_partial = MIN_PARTIAL_READS + self.catalog.object_count() / OBJECTS_PER_READ;
        // The pages of large objects are too many to read all.
        let has_pages = relation == large_object::PG_LARGEOBJECT;
        let is_partial = has_pages || reads.partial.fetch_add(1, Ordering::Relaxed) < max_partial;
        let rows = self.computed(relation, if is_partial { keys } else { &[] }).await?;
        let is_whole = rows.is_whole() && (!has_pages || keys.is_empty());
        Ok(if is_whole { reads.whole.get_or_init(|| rows).clone() } else { rows })
    }

    async fn computed(&self, relation: Oid, keys: &[KeyValues]) -> Result<Arc<CatalogRows>> {
        if let Some(descriptor) = self.catalog.sequence(relation) {
            let state = self.node.sequences.state(self.view, descriptor).await?;
            let row = vec![Datum::Int8(state.last), Datum::Int8(0), Datum::Bool(state.called)];
            return Ok(Arc::new(CatalogRows::new(vec![row], &[])));
        }
        let table = virtual_table_by_oid(relation)
            .ok_or_else(|| SqlError::internal(format!("no catalog table with OID {relation}")))?;
        if let Some(rows) = super::subscription::rows(self, table).await? {
            return Ok(Arc::new(CatalogRows::new(rows, &table.row_columns)));
        }
        if table.name == "pg_drops" {
            let rows = Box::pin(drops::rows(self, table)).await?;
            return Ok(Arc::new(CatalogRows::new(rows, &table.row_columns)));
        }
        let stored = match Box::pin(slot_views::rows(self, table)).await? {
            None => large_object::rows(self, relation, keys).await?,
            of_slots => of_slots,
        };
        let mut states = SequenceStates::default();
        if table.shows_sequences() {
            for descriptor in sequence::all(self.catalog) {
                states.insert(descriptor.oid, self.node.sequences.state(self.view, descriptor).await?);
            }
        }
        let cx = CatalogCx {
            catalog: if lists_objects(table) { self.catalog.at_snapshot() } else { self.catalog },
            session: self.info,
            sequences: &states,
            statistics: Some(&self.node.statistics),
            name: None,
        };
        let rows = self.node.catalogs.rows(table, &cx, keys)?;
        Ok(match stored {
            Some(more) if !more.is_empty() => Arc::new(rows.with(more)),
            _ => rows,
        })
    }
}
