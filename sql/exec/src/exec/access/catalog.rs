//! The rows of relations that are not stored: the tables of `pg_catalog` and `information_schema`, and sequences, which
//! SQL reads as tables of one row.

use super::{large_object, sequence};
use crate::catalog::{CatalogSnapshot, virtual_table_by_oid};
use crate::info::SessionInfo;
use crate::node::SqlNode;
use crate::pgcatalog::{CatalogCx, CatalogRows, KeyValues, SequenceStates};
use crate::types::Datum;
use crate::{Oid, Result, SqlError};
use std::sync::Arc;
use txn::ReadView;

/// What such rows are computed from.
pub struct CatalogSource<'a> {
    pub node: &'a SqlNode,
    pub view: &'a ReadView,
    pub catalog: &'a CatalogSnapshot,
    pub info: &'a SessionInfo,
}

impl CatalogSource<'_> {
    /// All rows of a relation, or at least those with the values of `keys`.
    pub async fn rows(&self, relation: Oid, keys: &[KeyValues]) -> Result<Arc<CatalogRows>> {
        if let Some(descriptor) = self.catalog.sequence(relation) {
            let state = self.node.sequences.state(self.view, descriptor).await?;
            let row = vec![Datum::Int8(state.last), Datum::Int8(0), Datum::Bool(state.called)];
            return Ok(Arc::new(CatalogRows::new(vec![row], &[])));
        }
        let table = virtual_table_by_oid(relation)
            .ok_or_else(|| SqlError::internal(format!("no catalog table with OID {relation}")))?;
        let of_large_objects = large_object::rows(self, relation, keys).await?;
        let mut states = SequenceStates::default();
        if table.shows_sequences() {
            for descriptor in sequence::all(self.catalog) {
                states.insert(descriptor.oid, self.node.sequences.state(self.view, descriptor).await?);
            }
        }
        let cx = CatalogCx {
            catalog: self.catalog,
            session: self.info,
            sequences: &states,
            statistics: Some(&self.node.statistics),
        };
        let rows = self.node.catalogs.rows(table, &cx, keys)?;
        Ok(match of_large_objects {
            Some(more) if !more.is_empty() => Arc::new(rows.with(more)),
            _ => rows,
        })
    }
}
