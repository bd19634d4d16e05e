//! The session state that binding and planning depend on. Sessions with equal keys share cached plans.

use super::SessionInfo;
use sql_catalog::catalog::CatalogSnapshot;
use sql_types::Oid;
use std::sync::Arc;

#[derive(Debug, PartialEq, Eq)]
pub struct PlanCacheKey {
    role: Oid,
    /// Identifies the transaction's uncommitted catalog changes.
    local_version: u32,
    search_path: Arc<[Oid]>,
    /// The session's temporary tables come before those of the search path.
    temporary: Option<Oid>,
    settings: [Option<String>; SETTINGS.len()],
}

/// The settings that affect constants, name resolution or planning.
const SETTINGS: [&str; 10] = [
    "timezone",
    "datestyle",
    "intervalstyle",
    "standard_conforming_strings",
    "row_security",
    "session_replication_role",
    "phantom.distribute",
    "phantom.executor",
    "phantom.postgres_version",
    "plpgsql.variable_conflict",
];

impl PlanCacheKey {
    pub fn of(session: &SessionInfo, catalog: &CatalogSnapshot) -> PlanCacheKey {
        PlanCacheKey {
            role: session.role,
            local_version: catalog.local_version,
            search_path: session.search_path.clone(),
            temporary: session.temporary_schema(catalog),
            settings: SETTINGS.map(|name| session.settings.get(name).cloned()),
        }
    }
}
