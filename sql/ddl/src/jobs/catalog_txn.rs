//! A transaction that changes descriptors without a session. It takes no locks, and fails if what it has read has changed.

use super::build::begin;
use super::unless_conflict;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::store::{abandoned_key, decode, descriptor_key, encode, name_key};
use sql_catalog::catalog::{Change, Descriptor};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result};
use std::sync::Arc;
use storage::engine::Span;
use txn::{Key, LatestSource, LockSession, Transaction, Uncancellable};

pub(super) struct CatalogTxn<'a> {
    pub(super) node: &'a Arc<SqlNode>,
    pub(super) txn: Transaction,
    changes: Vec<Change>,
}

impl<'a> CatalogTxn<'a> {
    pub(super) fn begin(node: &'a Arc<SqlNode>, locks: &LockSession) -> CatalogTxn<'a> {
        CatalogTxn { node, txn: begin(locks), changes: vec![] }
    }

    /// An object as its row says now; that has to be so when the transaction commits. `None`: it was dropped.
    pub(super) async fn latest(&mut self, database: Oid, oid: Oid) -> Result<Option<Descriptor>> {
        let key = Key::from(descriptor_key(database, oid));
        let latest = self.txn.latest(&key).await.map_err(txn_error)?;
        if let LatestSource::Committed(changed) = latest.source {
            self.txn.require(key.clone(), changed);
        }
        Ok(latest.row.map(|row| decode(&key, &row)).transpose()?.map(|(_, descriptor)| descriptor))
    }

    pub(super) fn put(&mut self, descriptor: Descriptor) -> Result<()> {
        let key = Key::from(descriptor_key(descriptor.database(), descriptor.oid()));
        self.txn.put(key, encode(&descriptor)?.into());
        self.changes.push(Change::Put(Arc::new(descriptor)));
        Ok(())
    }

    pub(super) fn remove(&mut self, descriptor: &Descriptor) -> Result<()> {
        let (database, oid) = (descriptor.database(), descriptor.oid());
        self.txn.delete(descriptor_key(database, oid).into());
        self.txn.delete(name_key(descriptor)?.into());
        self.changes.push(Change::Remove { database, oid });
        Ok(())
    }

    /// The data there is unreferenced once the transaction has committed.
    pub(super) fn abandon(&mut self, span: &Span) {
        self.txn.put(abandoned_key(span).into(), span.hi.clone().into());
    }

    /// `false`: somebody has changed the same rows. `then` runs if it commits. From here on a cancel
    /// comes too late.
    pub(super) async fn commit(
        self,
        cancel: &CancelToken,
        then: impl FnOnce() + Send + 'static,
    ) -> Result<bool> {
        let _held_off = cancel.hold_off();
        let CatalogTxn { node, txn, changes } = self;
        let committing = node.catalog.commit(txn, changes, node.db.gc_safe_point());
        unless_conflict(Uncancellable::new(async move { committing.await.map(|_| then()) }).await)
    }
}
