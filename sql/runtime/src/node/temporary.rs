//! Temporary objects outlive no session: they go when it ends, and those of a node that stopped without
//! notice go when the next meta leader starts. Those of a gateway go when its epoch ends. While gateways
//! of an earlier term may have sessions, `sql::distributed` finds out whose they are.

use super::SqlNode;
use sql_catalog::catalog::store::{abandoned_key, descriptor_key, name_key, sequence_key};
use sql_catalog::catalog::{CatalogSnapshot, Change, Descriptor, storage_of};
use sql_catalog::txn_error;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;
use std::sync::Arc;
use txn::{LockMode, Transaction, TxnOptions, WaitPolicy};

impl SqlNode {
    /// Drops a session's schema with everything in it.
    pub async fn drop_temporary(&self, database: Oid, schema: Oid) -> Result<()> {
        let Some(catalog) = self.catalog.snapshot(database) else { return Ok(()) };
        self.drop_schemas(self.begin_drop(), &catalog, |oid| oid == schema).await
    }

    /// Drops those schemas of a database whose names are not `alive`. A session that is between two nodes is on no list, and may
    /// be back at any moment. Its schema is empty until then, and stays so while this holds its lock.
    pub async fn drop_orphans(
        &self,
        database: Oid,
        schemas: Vec<Oid>,
        alive: impl Future<Output = Result<BTreeSet<String>>>,
    ) -> Result<()> {
        let (mut txn, mut orphans) = (self.begin_drop(), BTreeSet::new());
        for schema in schemas {
            let key = descriptor_key(database, schema).into();
            let locked = txn.lock_row(&key, LockMode::Update, WaitPolicy::Skip).await.map_err(txn_error)?;
            orphans.extend(locked.newest.map(|_| schema));
        }
        let alive = alive.await?;
        let Some(catalog) = self.catalog.snapshot(database) else { return Ok(()) };
        orphans.retain(|schema| catalog.get(*schema).is_some_and(|it| !alive.contains(it.name())));
        if orphans.is_empty() {
            return Ok(());
        }
        self.drop_schemas(txn, &catalog, |oid| orphans.contains(&oid)).await
    }

    /// Drops what sessions left behind when the node stopped. One commit a database: clients wait for it after a failover.
    pub(super) async fn drop_leftovers(&self) -> Result<()> {
        for catalog in self.catalog.all() {
            if catalog.schemas().any(|(_, oid)| catalog.is_temporary(oid)) {
                self.drop_schemas(self.begin_drop(), &catalog, |oid| catalog.is_temporary(oid)).await?;
            }
        }
        Ok(())
    }

    fn begin_drop(&self) -> Transaction {
        let mut txn = self.db.begin(TxnOptions::default());
        txn.start_statement();
        txn
    }

    async fn drop_schemas(
        &self,
        mut txn: Transaction,
        catalog: &CatalogSnapshot,
        goes: impl Fn(Oid) -> bool,
    ) -> Result<()> {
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
        self.commit_catalog(txn, changes, None).await?.map(drop).map_err(txn_error)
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
