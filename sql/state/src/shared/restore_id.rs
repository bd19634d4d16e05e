//! A random number that tells a restored cluster from its source. The row has 8 bytes, big endian.

use sql_catalog::catalog::store::system_key;
use sql_catalog::txn_error;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use storage::Ts;
use txn::{ReadView, TxnDb};

const ROW: &str = "restore-id";

/// Returns a number below 2^56, which is 0 if the cluster was never restored.
pub async fn read(view: &ReadView) -> Result<i64> {
    let Some(row) = view.get(&system_key(ROW)).await.map_err(txn_error)? else { return Ok(0) };
    let damaged = |_| SqlError::new(SqlState::DATA_CORRUPTED, "the id of the restore has a wrong length");
    row[..].try_into().map(i64::from_be_bytes).map_err(damaged)
}

/// Gives a new id to a store that has just been loaded with the state at `ts`.
pub async fn renew(db: &Arc<TxnDb>, ts: Ts) -> txn::Result<()> {
    let id = rand::random_range(1..1_i64 << 56).to_be_bytes();
    db.import_row(&system_key(ROW), &id, ts).await
}
