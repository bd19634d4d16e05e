//! Temporary objects outlive no session: they go when it ends, and those of a node that stopped without
//! notice go when it starts.

use super::SqlNode;
use crate::catalog::store::{abandoned_key, descriptor_key, name_key, sequence_key};
use crate::catalog::{Change, Descriptor, storage_of};
use crate::{Oid, Result, txn_error};
use std::sync::Arc;
use txn::{Transaction, TxnOptions};

impl SqlNode {
    /// Drops a session's schema with everything in it.
    pub async fn drop_temporary(&self, database: Oid, schema: Oid) -> Result<()> {
        let Some(catalog) = self.catalog.snapshot(database) else { return Ok(()) };
        let mut txn = self.db.begin(TxnOptions::default());
        txn.start_statement();
        let mut changes = vec![];
        let inside = catalog.objects().filter(|object| object.schema() == Some(schema));
        for object in inside.chain(catalog.get(schema)) {
            remove(&mut txn, object)?;
            if let Descriptor::Sequence(sequence) = &**object {
                self.sequences.forget(sequence);
            }
            changes.push(Change::Remove { database, oid: object.oid() });
        }
        self.catalog.commit(txn, changes, self.db.gc_safe_point()).await.map_err(txn_error)
    }

    /// Drops what sessions left behind when the node stopped.
    pub(super) async fn drop_leftovers(&self) -> Result<()> {
        for catalog in self.catalog.all() {
            let left: Vec<Oid> =
                catalog.schemas().map(|(_, oid)| oid).filter(|oid| catalog.is_temporary(*oid)).collect();
            for schema in left {
                self.drop_temporary(catalog.database, schema).await?;
            }
        }
        Ok(())
    }
}

fn remove(txn: &mut Transaction, object: &Arc<Descriptor>) -> Result<()> {
    match &**object {
        Descriptor::Table(table) => {
            let span = storage_of(table);
            txn.put(abandoned_key(&span).into(), span.hi.into());
        }
        Descriptor::Sequence(sequence) => txn.delete(sequence_key(sequence).into()),
        _ => {}
    }
    txn.delete(descriptor_key(object.database(), object.oid()).into());
    txn.delete(name_key(object)?.into());
    Ok(())
}
