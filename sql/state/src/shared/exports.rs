//! Snapshots that transactions let others read (`pg_export_snapshot`), until they end.

use super::Peers;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_syntax::Isolation;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use txn::ReadView;

/// Snapshots that one transaction exports at most.
const MAX_EXPORTS: usize = 1000;

/// What an importing transaction takes over.
#[derive(Clone)]
pub struct ExportedSnapshot {
    /// Keeps the versions that it sees.
    pub view: ReadView,
    /// The catalog of the exporting transaction.
    pub catalog: Arc<CatalogSnapshot>,
    pub database: Oid,
    pub isolation: Isolation,
    pub read_only: bool,
}

/// The exported snapshots of a node, by identifier.
#[derive(Clone, Default)]
pub struct ExportedSnapshots(Arc<Mutex<FxHashMap<String, ExportedSnapshot>>>);

impl ExportedSnapshots {
    pub fn get(&self, id: &str) -> Option<ExportedSnapshot> {
        self.0.lock().get(id).cloned()
    }

    /// On any node; 22023 when there is none of that identifier.
    pub fn find(&self, id: &str, peers: &Peers) -> Result<ExportedSnapshot> {
        let found = match (self.get(id), peers.all()) {
            (None, Some(all)) => all.exported_snapshot(id)?,
            (own, _) => own,
        };
        found.ok_or_else(|| {
            let message = format!("invalid snapshot identifier: \"{id}\"");
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })
    }
}

/// What one session's transaction has exported. Dropped with it.
#[derive(Default)]
pub struct Exports {
    all: ExportedSnapshots,
    own: Vec<String>,
}

impl Exports {
    pub fn new(all: ExportedSnapshots) -> Exports {
        Exports { all, own: vec![] }
    }

    /// The snapshot's identifier: the session, a number of its own, and which one it is.
    pub fn add(&mut self, session: i32, number: u64, snapshot: ExportedSnapshot) -> Result<String> {
        if self.own.len() >= MAX_EXPORTS {
            let message = format!("a transaction can export at most {MAX_EXPORTS} snapshots");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let id = format!("{session:08X}-{number:08X}-{}", self.own.len() + 1);
        self.all.0.lock().insert(id.clone(), snapshot);
        self.own.push(id.clone());
        Ok(id)
    }
}

impl Drop for Exports {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        self.own.iter().for_each(|id| drop(all.remove(id)));
    }
}
