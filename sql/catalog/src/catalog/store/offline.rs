//! Reads the descriptors straight from an engine, where no transaction can run: before a node serves, for its vector indexes, and
//! in `phantomdb recover`.

use super::{DESCRIPTORS, assemble, decode, shared};
use crate::catalog::{CatalogSnapshot, Descriptor};
use sql_types::{Oid, Result};
use std::collections::HashMap;
use std::sync::Arc;
use storage::engine::{AnySnapshot, Iter as _, ReadMode, Snapshot as _, Space};
use storage::key::{prefix_span, table_prefix};
use storage::{Ts, mvcc};

/// Whether the engine holds any descriptor.
pub fn has_catalog(engine: &AnySnapshot) -> storage::Result<bool> {
    let span = prefix_span(&table_prefix(DESCRIPTORS, 0));
    engine.iter(Space::Data, &span, ReadMode::Block)?.seek_ge(&span.lo)
}

/// The newest catalog of each database. It may include DDL whose commit is undecided, so it is only fit for reports and
/// derived data.
pub fn stored_catalogs(engine: &AnySnapshot) -> Result<Vec<Arc<CatalogSnapshot>>> {
    let span = prefix_span(&table_prefix(DESCRIPTORS, 0));
    let mut versions = engine.iter(Space::Data, &span, ReadMode::Block)?;
    let mut by_database: HashMap<Oid, Vec<Descriptor>> = HashMap::new();
    let (mut last_key, mut more) = (Vec::<u8>::new(), versions.seek_ge(&span.lo)?);
    while more {
        // The newest version of a key comes first.
        let (key, _) = mvcc::split(versions.key())?;
        if let Some(row) = mvcc::read_version(versions.value())?.row.filter(|_| key != last_key) {
            let (database, descriptor) = decode(key, row)?;
            by_database.entry(database).or_default().push(descriptor);
        }
        key.clone_into(&mut last_key);
        more = versions.next()?;
    }
    Ok(shared(assemble(by_database, Ts::ZERO)).into_values().collect())
}
