//! Catalog and statistics on a follower: read from its own engine when a statement names versions that it does not have.

use sql_catalog::catalog::{CatalogSnapshot, CatalogStore};
use sql_runtime::node::SqlNode;
use sql_runtime::remote::{Origin, broken};
use sql_types::{Oid, Result};
use std::collections::VecDeque;
use std::sync::Arc;
use storage::Ts;
use tokio::sync::Mutex;

/// Versions of the catalog that are cached: transactions that began before a change continue with theirs.
const MAX_VERSIONS: usize = 3;

/// The lock is held while loading, so concurrent requests for the same version wait.
#[derive(Default)]
pub(super) struct FollowerCatalogCache(Mutex<Loaded>);

#[derive(Default)]
struct Loaded {
    /// By version, in the order of their loading.
    catalogs: VecDeque<(u64, CatalogStore)>,
    /// The versions of catalog and statistics when those were read. The latter restarts with each leader, and so the former has
    /// changed then.
    statistics: Option<(u64, u64)>,
}

impl FollowerCatalogCache {
    /// The catalog that the leader has planned a statement with. `is_sound` shows whether what was read may be cached.
    pub(super) async fn of(
        &self,
        node: &SqlNode,
        origin: &Origin,
        is_sound: impl Fn() -> Result<()>,
    ) -> Result<Arc<CatalogSnapshot>> {
        let (version, mut loaded) = (origin.context.catalog, self.0.lock().await);
        if !loaded.catalogs.iter().any(|(known, _)| *known == version) {
            let view = node.db.view(Ts(origin.snapshot.catalog_at));
            let catalog = CatalogStore::load(&view).await?;
            is_sound()?;
            if loaded.catalogs.len() == MAX_VERSIONS {
                loaded.catalogs.pop_front();
            }
            loaded.catalogs.push_back((version, catalog));
        }
        let statistics = Some((version, origin.snapshot.statistics));
        if loaded.statistics < statistics {
            // Uses the newest statistics: no result depends on them.
            node.statistics.reload(&node.db.view(Ts(origin.snapshot.horizon))).await?;
            loaded.statistics = statistics;
        }
        let found = loaded.catalogs.iter().find(|(known, _)| *known == version);
        let catalog = found.and_then(|(_, all)| all.snapshot(Oid(origin.context.database)));
        catalog.ok_or_else(|| broken("the follower does not have the database"))
    }
}
