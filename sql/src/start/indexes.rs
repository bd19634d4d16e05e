//! Rebuilds stale indexes (`table::stale_index`). An older node or a lock can delay that, and RESTORE can bring such an
//! index back.

use super::upgrades::commit;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, IndexDescriptor};
use sql_ddl::ddl;
use sql_plan::table::stale_index::{is_stale, required_version};
use sql_runtime::node::SqlNode;
use sql_types::{Oid, Result, SqlState};
use std::collections::HashSet;
use std::sync::{Arc, Weak};

const TRANSIENT_ERRORS: [SqlState; 3] =
    [SqlState::LOCK_NOT_AVAILABLE, SqlState::SERIALIZATION_FAILURE, SqlState::DEADLOCK_DETECTED];

#[derive(Default)]
pub(super) struct IndexRebuilds {
    /// Catalog versions with nothing left to do.
    checked: Vec<Weak<CatalogSnapshot>>,
    /// Database and index. Each attempt blocks the table, so only the next start repeats a failed one.
    failed: HashSet<(Oid, Oid)>,
}

impl IndexRebuilds {
    pub(super) async fn run(&mut self, node: &Arc<SqlNode>) {
        self.checked.retain(|catalog| catalog.strong_count() > 0);
        for catalog in node.catalog.all() {
            let version = Arc::downgrade(&catalog);
            if !self.checked.iter().any(|checked| checked.ptr_eq(&version))
                && self.run_in(node, &catalog).await
            {
                self.checked.push(version);
            }
        }
    }

    /// `false`: a rebuild has to be retried.
    async fn run_in(&mut self, node: &Arc<SqlNode>, catalog: &CatalogSnapshot) -> bool {
        let database = catalog.get(catalog.database).map_or("", |database| database.name());
        let objects: Vec<_> = catalog.objects().collect();
        let mut is_done = true;
        for object in objects {
            let Descriptor::Index(index) = &**object else { continue };
            if self.failed.contains(&(catalog.database, index.oid)) {
                continue;
            }
            match rebuild_if_stale(node, catalog, index).await {
                Ok(done) => is_done &= done,
                Err(error) if TRANSIENT_ERRORS.contains(&error.code()) => is_done = false,
                Err(error) => {
                    tracing::error!(database, index = &*index.name, %error, "a stale index was not rebuilt: run REINDEX");
                    self.failed.insert((catalog.database, index.oid));
                }
            }
        }
        is_done
    }
}

/// `false`: the rebuild waits for the upgrade of another node.
async fn rebuild_if_stale(
    node: &Arc<SqlNode>,
    catalog: &CatalogSnapshot,
    index: &IndexDescriptor,
) -> Result<bool> {
    let Some(table) = catalog.table(index.table) else { return Ok(true) };
    if !index.is_valid() || !is_stale(index, table, catalog)? {
        return Ok(true);
    }
    if let Some((_, feature)) = required_version(index, table, catalog)?
        && node.options.requirements.require(feature).is_err()
    {
        return Ok(false);
    }
    let oid = index.oid;
    commit(node, catalog.database, move |cx| ddl::rebuild_index(oid, cx)).await?;
    tracing::info!(table = &*table.name, index = &*index.name, "a stale index was rebuilt");
    Ok(true)
}
