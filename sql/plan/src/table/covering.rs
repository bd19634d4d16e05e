//! Index-only scans: rows that are made of an index's entries, for reads of no other columns.
//!
//! The INCLUDE columns are the value of an entry, in the format of a row. A unique index needs its values for row keys, so it gets
//! second entries, which are not unique and lie under `second_prefix`.

use super::codec::{RowEncoder, position};
use super::current::UserTypes;
use super::value::{from_key, key_round_trips, phys_kind, set_row};
use super::{IndexCodec, IndexSource, TableCodec};
use sql_catalog::catalog::{CatalogSnapshot, IndexDescriptor, TableDescriptor};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Result, SqlError};
use std::sync::Arc;
use storage::key::KeyDatum;
use storage::row::{Layout, Presence, RowReader, RowWriter};
use txn::KvBlock;

/// The INCLUDE columns of an index.
#[derive(Debug)]
pub(super) struct Included {
    /// Positions among the table's columns.
    pub(super) columns: Vec<usize>,
    types: Vec<TypeRef>,
    user_types: UserTypes,
    layout: Layout,
}

impl Included {
    pub(super) fn of(
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Option<Arc<Included>> {
        index.format.is_covering().then(|| {
            let columns: Vec<usize> = index.include.iter().copied().map(position).collect();
            let types: Vec<TypeRef> =
                columns.iter().map(|at| catalog.base_type(table.columns[*at].ty)).collect();
            let layout = Layout::new(0, types.iter().map(|ty| phys_kind(ty.oid)));
            Arc::new(Included { user_types: UserTypes::of(&types, catalog), columns, types, layout })
        })
    }

    pub(super) fn encode(&self, values: &[Datum]) -> Result<Vec<u8>> {
        let (mut row, mut bytes) = (RowWriter::new(&self.layout), vec![]);
        for (place, (column, ty)) in self.columns.iter().zip(&self.types).enumerate() {
            let stored = self.user_types.stored(ty.oid, &values[*column]);
            set_row(&mut row, place, stored.as_ref().unwrap_or(&values[*column]), ty.oid);
        }
        row.finish(&mut bytes).map_err(|_| super::codec::row_too_big())?;
        Ok(bytes)
    }
}

impl TableCodec {
    /// Whether the entries of an index give these columns exactly. Those of the primary key are in each entry.
    pub fn is_covered(&self, index: usize, wanted: &[usize]) -> bool {
        // Only its row tells whether such an entry counts.
        if self.indexes[index].may_have_orphans {
            return false;
        }
        let is_indexed = |column: usize| {
            let mut parts = self.indexes[index].parts.iter();
            parts.any(|part| matches!(part.source, IndexSource::Column(own) if own == column))
        };
        wanted.iter().all(|&column| {
            let (ty, is_there) =
                (self.column_type(column).oid, is_indexed(column) || self.is_only_in_key(column));
            let is_included = self.indexes[index].included.iter().any(|it| it.columns.contains(&column));
            is_included
                || (is_there && key_round_trips(ty))
                || (is_indexed(column) && self.labels(ty).is_some())
        })
    }

    /// Appends a row for each entry of an index. Beside its key it has those of the `columns` that the entry has. The others are null.
    pub fn rows_of_entries(
        &self,
        index: usize,
        columns: &[usize],
        entries: &KvBlock,
        out: &mut KvBlock,
    ) -> Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        let (index, mut encoder) = (&self.indexes[index], self.encoder()?);
        let (mut row_key, mut row) = (self.prefix().to_vec(), vec![]);
        let has_values = !columns.iter().all(|column| self.is_only_in_key(*column));
        for (key, value) in entries.iter() {
            if has_values {
                self.set_from_entry(index, columns, (key, value), &mut encoder)?;
                row.clear();
            }
            if row.is_empty() {
                encoder.finish(&mut row)?;
            }
            row_key.truncate(self.prefix().len());
            row_key.extend_from_slice(index.row_suffix(key, value)?);
            out.push(&row_key, &row);
        }
        Ok(())
    }

    fn set_from_entry(
        &self,
        index: &IndexCodec,
        columns: &[usize],
        (key, value): (&[u8], &[u8]),
        encoder: &mut RowEncoder<'_>,
    ) -> Result<()> {
        for found in index.values(key) {
            let (part, value) = found?;
            let IndexSource::Column(column) = part.source else { continue };
            let ty = self.column_type(column).oid;
            match value {
                _ if !columns.contains(&column) => {}
                KeyDatum::F32(order) if let Some(labels) = self.labels(ty) => {
                    // A label that is newer than the plan has a place that no older one had.
                    encoder.set(column, &labels.with_order(order).ok_or_else(SqlError::schema_changed)?);
                }
                value if key_round_trips(ty) => encoder.set(column, &from_key(value, part.ty.oid)?),
                _ => {}
            }
        }
        let Some(included) = &index.included else { return Ok(()) };
        let stored = RowReader::new(&included.layout, value)?;
        for (place, &column) in included.columns.iter().enumerate() {
            if columns.contains(&column) && stored.presence(place) == Presence::Value {
                encoder.set(column, &self.value(&stored, place, column)?);
            }
        }
        Ok(())
    }
}
