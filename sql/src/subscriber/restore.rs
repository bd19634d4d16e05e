//! A restored cluster must not take changes from the slots of the cluster that was backed up.

use sql_catalog::catalog::Descriptor;
use sql_catalog::catalog::store::{catalog_span, decode_row, encode};
use sql_catalog::txn_error;
use sql_types::Result;
use std::sync::Arc;
use storage::engine::Direction;
use txn::{Key, KvBlock, TxnDb, TxnOptions};

/// Disables the subscriptions in a store whose catalog is not loaded, and returns their names.
pub async fn disable_all(db: &Arc<TxnDb>) -> Result<Vec<String>> {
    db.refresh().await.map_err(txn_error)?;
    let (view, mut txn) = (db.view(db.snapshot_ts()), db.begin(TxnOptions::default()));
    let mut scan = view.scan(catalog_span(), Direction::Forward);
    let (mut block, mut names) = (KvBlock::default(), vec![]);
    while scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)? {
        for (key, row) in block.iter() {
            if let Descriptor::Subscription(mut it) = decode_row(row)?
                && it.enabled
            {
                it.enabled = false;
                names.push(it.name.clone());
                txn.put(Key::copy_from_slice(key), encode(&Descriptor::Subscription(it))?.into());
            }
        }
    }
    txn.commit().await.map_err(txn_error)?;
    Ok(names)
}
