//! Copies the rows of a restored table in short transactions of their own, in a cluster whose nodes each store a part.
//!
//! One large transaction would keep them all in a global range until its commit, and so on every disk. These go straight to the
//! table's new storage, whose ranges split and move as it grows. Nobody reads it before the statement commits its descriptor. If
//! that never happens, the collector finds the storage by its record as unfinished, which that commit removes.

use crate::ddl::duplicate::prefixes_of;
use cluster::placement::MIN_DEFAULT_VOTERS;
use sql_catalog::catalog::store::unfinished_key;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor, storage_of};
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_state::shared::backups::DataSnapshot;
use sql_types::Result;
use txn::{Key, KvBlock, TxnOptions};

const BATCH_BYTES: usize = 1 << 20;

/// A cluster of more than three nodes places its ranges as soon as they split.
pub(super) fn is_needed(node: &SqlNode) -> bool {
    let members = node.options.cluster.nodes().into_iter().filter(|member| member.state == "active");
    node.db.ranges().has_placed() || members.count() > MIN_DEFAULT_VOTERS
}

pub(super) async fn copy_rows(
    data_snapshot: &dyn DataSnapshot,
    (catalog, from): (&CatalogSnapshot, &TableDescriptor),
    to: &TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (wanted, from, to) = (prefixes_of(catalog, from), storage_of(from), storage_of(to));
    let (mut scan, mut block) = (data_snapshot.scan(from.clone()), KvBlock::default());
    let (mut batch, mut bytes) = (cx.node.db.begin(TxnOptions::default()), 0);
    let record = Key::from(unfinished_key(&to));
    // From here on the safe point stays below the record.
    cx.txn.open(cx.node).require_alive(record.clone());
    batch.put_own(record.clone(), to.hi.clone().into());
    while scan.next_block(&mut block).await? {
        for (old, row) in block.iter().filter(|(old, _)| wanted.iter().any(|start| old.starts_with(start))) {
            batch.put_own([&to.lo[..], &old[from.lo.len()..]].concat().into(), row.to_vec().into());
            bytes += old.len() + row.len();
        }
        cx.cancel.check()?;
        if bytes >= BATCH_BYTES {
            batch.commit().await.map_err(txn_error)?;
            (batch, bytes) = (cx.node.db.begin(TxnOptions::default()), 0);
        }
    }
    batch.commit().await.map_err(txn_error)?;
    cx.txn.open(cx.node).delete_own(record);
    Ok(())
}
