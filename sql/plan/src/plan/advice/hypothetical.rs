//! Indexes that exist only in a private copy of the catalog. A plan that is made with them must not run.

use crate::table::{TableCodec, for_build};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, IndexDescriptor, TxnCatalog};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// Above the OIDs of objects, and below the bit that marks an index's second entries.
const FIRST_OID: u32 = 0x7FFF_0000;

/// The descriptor that CREATE INDEX would store, with an OID that is free in `catalog`.
pub fn completed(index: IndexDescriptor, catalog: &CatalogSnapshot) -> Result<IndexDescriptor> {
    let table = catalog.table(index.table).ok_or_else(|| SqlError::internal("an index without its table"))?;
    let number = (FIRST_OID..).find(|oid| catalog.get(Oid(*oid)).is_none()).unwrap_or(FIRST_OID);
    let (name, database, schema) = (format!("<{number}>{}", index.name), table.database, table.schema);
    for_build(IndexDescriptor { oid: Oid(number), number, name, database, schema, ..index }, table, catalog)
}

/// Fails if the table cannot have the index.
pub fn with_index(catalog: &Arc<CatalogSnapshot>, index: &IndexDescriptor) -> Result<Arc<CatalogSnapshot>> {
    let mut extended = TxnCatalog::new(catalog.clone());
    extended.put(Descriptor::Index(index.clone()));
    TableCodec::of(extended.snapshot(), index.table)?;
    Ok(extended.shared().clone())
}

/// Those whose table or columns are gone are left out.
pub fn with_indexes(catalog: &Arc<CatalogSnapshot>, indexes: &[IndexDescriptor]) -> Arc<CatalogSnapshot> {
    indexes.iter().fold(catalog.clone(), |before, index| {
        let has_columns = before.table(index.table).is_some_and(|table| {
            let mut numbers =
                index.columns.iter().map(|part| part.column).chain(index.include.iter().copied());
            numbers.all(|number| number == 0 || table.live_columns().any(|column| column.number == number))
        });
        has_columns.then(|| with_index(&before, index).ok()).flatten().unwrap_or(before)
    })
}
