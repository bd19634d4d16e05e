//! Version 0.1.0 kept the name rows of functions among the other names, in the class `function`, and ignored those of
//! `store::signature`. So it has left rows in the first place, and may have left rows of dropped functions in the second.

use crate::catalog::store::{DESCRIPTORS, signature};
use crate::catalog::{CatalogSnapshot, Descriptor};
use crate::txn_error;
use sql_types::{Oid, Result};
use std::collections::HashSet;
use std::sync::Arc;
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyWriter, prefix_span, table_prefix};
use txn::{KvBlock, TxnDb};

/// Erases each span of signatures that has a row which is not that of a function. This runs before the first session.
pub async fn erase_obsolete_signatures(db: &Arc<TxnDb>, catalogs: &[Arc<CatalogSnapshot>]) -> Result<()> {
    let (mut spans, mut valid) =
        (vec![prefix_span(&table_prefix(DESCRIPTORS, signature::SIGNATURES))], HashSet::new());
    for catalog in catalogs {
        spans.push(legacy_span(catalog.database)?);
        for object in catalog.objects() {
            if let Descriptor::Function(function) = &**object {
                valid.insert(signature::key(function)?);
            }
        }
    }
    let (view, mut block, mut obsolete) = (db.view(db.snapshot_ts()), KvBlock::default(), vec![]);
    for span in spans {
        let mut scan = view.scan(span.clone(), Direction::Forward);
        while scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)? {
            if block.iter().any(|(key, _)| !valid.contains(key)) {
                obsolete.push(span);
                break;
            }
        }
    }
    if obsolete.is_empty() { Ok(()) } else { db.erase(obsolete).await.map_err(txn_error) }
}

fn legacy_span(database: Oid) -> Result<Span> {
    let mut key = KeyWriter::table(DESCRIPTORS, 1);
    key.push_u32(database.0, ColumnOrder::KEY);
    key.push_text("function", ColumnOrder::KEY)?;
    Ok(prefix_span(&key.finish()))
}
