//! The catalog just before a commit: the newest one, with later DDL undone from the archive.

use crate::node::SqlNode;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::catalog::store::archive::{self, Versions};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::VecDeque;
use std::sync::Arc;
use storage::Ts;

/// A reader keeps at most this many DDL commits ahead of it in memory.
const MAX_AHEAD: usize = 1024;

/// Forgets what only the commits at or before `upto` need, in all databases.
pub async fn trim_definitions(node: &SqlNode, upto: Ts) -> Result<()> {
    archive::trim(&node.db, upto).await
}

pub(super) struct Definitions {
    pub(super) catalog: Arc<CatalogSnapshot>,
    /// The catalog has the DDL that committed before this.
    before: Ts,
    /// The DDL commits that follow, oldest first.
    ahead: VecDeque<(Ts, Versions)>,
    /// The catalog and `ahead` together have all DDL up to this.
    known: Ts,
}

impl Definitions {
    pub(super) async fn load(node: &SqlNode, database: Oid, commit: Ts) -> Result<Definitions> {
        let mut catalog = node.catalog.snapshot(database).ok_or_else(|| {
            SqlError::new(
                SqlState::INVALID_CATALOG_NAME,
                format!("database with OID {database} does not exist"),
            )
        })?;
        let (mut known, mut ahead) = (catalog.version, VecDeque::new());
        if known >= commit {
            let undo = |ts: Ts, replaced: Versions| {
                if ts <= known && !replaced.is_empty() {
                    ahead.push_front((ts, exchange(&mut catalog, replaced)));
                }
                if ahead.len() > MAX_AHEAD
                    && let Some((forgotten, _)) = ahead.pop_back()
                {
                    known = Ts(forgotten.0 - 1);
                }
            };
            archive::replaced_since(&node.db, database, commit, undo).await?;
        }
        Ok(Definitions { catalog, before: commit, ahead, known })
    }

    /// Moves on to a later commit. `None`: that takes another `load`.
    pub(super) fn advance(mut self, node: &SqlNode, commit: Ts) -> Option<Definitions> {
        if commit < self.before || commit.0.min(node.catalog.last_published()) > self.known.0 {
            return None;
        }
        while let Some((_, versions)) = self.ahead.pop_front_if(|(ts, _)| *ts < commit) {
            exchange(&mut self.catalog, versions);
        }
        self.before = commit;
        Some(self)
    }
}

/// Puts other versions of objects into a catalog, and returns those that it had.
fn exchange(catalog: &mut Arc<CatalogSnapshot>, versions: Versions) -> Versions {
    let catalog = Arc::make_mut(catalog);
    let replaced = versions.iter().map(|(oid, _)| (*oid, catalog.get(*oid).cloned())).collect();
    // All go first, because one may take the name of another.
    versions.iter().for_each(|(oid, _)| catalog.remove(*oid));
    versions
        .into_iter()
        .filter_map(|(_, object)| object)
        .for_each(|it| catalog.put(Arc::unwrap_or_clone(it)));
    replaced
}
