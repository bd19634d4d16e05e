//! The key from which mock salts are derived for roles without a password. Real salts are stable, so if this key changed
//! between nodes or restarts, an attacker could find out which roles exist.

use futures::future::BoxFuture;
use sql_catalog::catalog::store::system_key;
use sql_catalog::txn_error;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use txn::{TxnDb, TxnOptions};

const ROW: &str = "mock-secret";

/// Creates the secret on first use. Call it at the start of a lease, when there is no concurrent caller.
pub fn mock_secret(db: &Arc<TxnDb>) -> BoxFuture<'_, Result<[u8; 32]>> {
    Box::pin(async move {
        let key = system_key(ROW);
        if let Some(row) = db.view(db.snapshot_ts()).get(&key).await.map_err(txn_error)? {
            let damaged = |_| SqlError::new(SqlState::DATA_CORRUPTED, "the login secret has a wrong length");
            return row[..].try_into().map_err(damaged);
        }
        let (secret, mut txn) = (rand::random::<[u8; 32]>(), db.begin(TxnOptions::default()));
        txn.start_statement();
        txn.insert(key, secret.to_vec().into(), 0);
        txn.commit().await.map_err(txn_error)?;
        Ok(secret)
    })
}
