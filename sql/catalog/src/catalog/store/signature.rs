//! The name rows of functions.
//!
//! A statement looks for a duplicate function in its catalog first. The row only makes concurrent transactions conflict, so
//! a function that existed when the leader started needs none. A row without its function would block the signature.
//!
//! Version 0.1 keeps these rows among the other names, in the class `function` with one column per argument, where the key of
//! `f(int)` is a prefix of that of `f(int, int)`. Each build ignores the other's rows. Leadership can alternate between them
//! during a rolling upgrade, because this build erases the rows of both formats that could be stale.

use super::DESCRIPTORS;
use crate::catalog::{CatalogSnapshot, Descriptor, FunctionDescriptor};
use crate::txn_error;
use sql_types::{Oid, Result};
use std::collections::HashSet;
use std::sync::Arc;
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyWriter, prefix_span, table_prefix};
use txn::{KvBlock, TxnDb};

const SIGNATURES: u32 = 2;

pub(super) fn key(function: &FunctionDescriptor) -> Result<Vec<u8>> {
    let types: Vec<u8> = function.arg_types().iter().flat_map(|ty| ty.0.to_be_bytes()).collect();
    let mut key = KeyWriter::table(DESCRIPTORS, SIGNATURES);
    key.push_u32(function.database.0, ColumnOrder::KEY);
    key.push_u32(function.schema.0, ColumnOrder::KEY);
    key.push_text(&function.name, ColumnOrder::KEY)?;
    key.push_bytes(&types, ColumnOrder::KEY);
    Ok(key.finish())
}

/// Erases each span of signatures that has a row which is not the `key` of a function. Runs before the first session.
pub(super) async fn erase_obsolete(db: &Arc<TxnDb>, catalogs: &[Arc<CatalogSnapshot>]) -> Result<()> {
    let (mut spans, mut valid) = (vec![prefix_span(&table_prefix(DESCRIPTORS, SIGNATURES))], HashSet::new());
    for catalog in catalogs {
        spans.push(legacy_span(catalog.database)?);
        for object in catalog.objects() {
            if let Descriptor::Function(function) = &**object {
                valid.insert(key(function)?);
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
