//! Temporary objects outlive no session: they go when it ends, and those of a node that stopped without
//! notice go when the next meta leader starts. Those of a gateway go when its epoch ends. While gateways
//! of an earlier term may have sessions, `sql::distributed` finds out whose they are.

use super::SqlNode;
use crate::catalog::store::{abandoned_key, descriptor_key, name_key, sequence_key};
use crate::catalog::{CatalogSnapshot, Change, Descriptor, storage_of};
use crate::{Oid, Result, txn_error};
use std::sync::Arc;
use txn::{Transaction, TxnOptions};

impl SqlNode {
    /// Drops a session's schema with everything in it.
    pub async fn drop_temporary(&self, database: Oid, schema: Oid) -> Result<()> {
        let Some(catalog) = self.catalog.snapshot(database) else { return Ok(()) };
        self.drop_schemas(&catalog, |oid| oid == schema).await
    }

    /// Drops what sessions left behind when the node stopped. One commit a database: clients wait for it after a failover.
    pub(super) async fn drop_leftovers(&self) -> Result<()> {
        for catalog in self.catalog.all() {
            if catalog.schemas().any(|(_, oid)| catalog.is_temporary(oid)) {
                self.drop_schemas(&catalog, |oid| catalog.is_temporary(oid)).await?;
            }
        }
        Ok(())
    }

    async fn drop_schemas(&self, catalog: &CatalogSnapshot, goes: impl Fn(Oid) -> bool) -> Result<()> {
        let mut txn = self.db.begin(TxnOptions::default());
        txn.start_statement();
        let mut changes = vec![];
        let inside = catalog.objects().filter(|object| object.schema().is_some_and(&goes));
        let schemas = catalog.schemas().filter(|(_, oid)| goes(*oid)).filter_map(|(_, oid)| catalog.get(oid));
        for object in inside.chain(schemas) {
            remove(&mut txn, object)?;
            if let Descriptor::Sequence(sequence) = &**object {
                self.sequences.forget(sequence);
            }
            changes.push(Change::Remove { database: catalog.database, oid: object.oid() });
        }
        self.commit_catalog(txn, changes, None).await?.map_err(txn_error)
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
