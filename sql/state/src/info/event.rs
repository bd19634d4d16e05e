//! What a running event trigger can ask about its command.

use parking_lot::Mutex;
use sql_catalog::catalog::CatalogSnapshot;
use sql_types::Oid;
use std::sync::Arc;

/// An object as `pg_depend` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ObjectAddress {
    pub class: Oid,
    pub object: Oid,
    /// 0: the whole object.
    pub column: i16,
}

/// A row of `pg_event_trigger_ddl_commands()`.
#[derive(Clone, Debug)]
pub enum DdlCommand {
    OnObject {
        tag: String,
        address: ObjectAddress,
    },
    /// GRANT and its relatives name only a kind of object.
    OnKind {
        tag: String,
        kind: String,
    },
}

/// A row of `pg_event_trigger_dropped_objects()`.
#[derive(Clone, Copy, Debug)]
pub struct DroppedObject {
    pub address: ObjectAddress,
    /// The command names it.
    pub original: bool,
    /// It went by CASCADE.
    pub normal: bool,
}

#[derive(Debug)]
pub struct FiredEvent {
    pub commands: Vec<DdlCommand>,
    /// Only for `sql_drop`: the objects, and the catalog that still has them.
    pub dropped: Option<(Vec<DroppedObject>, Arc<CatalogSnapshot>)>,
}

/// The events whose triggers are running, the innermost last.
#[derive(Debug, Default)]
pub struct FiredEvents(Mutex<Vec<Arc<FiredEvent>>>);

impl FiredEvents {
    /// Makes an event the current one until the guard is dropped.
    pub fn enter(&self, event: FiredEvent) -> InEvent<'_> {
        self.0.lock().push(Arc::new(event));
        InEvent(self)
    }

    pub fn current(&self) -> Option<Arc<FiredEvent>> {
        self.0.lock().last().cloned()
    }
}

pub struct InEvent<'a>(&'a FiredEvents);

impl Drop for InEvent<'_> {
    fn drop(&mut self) {
        self.0.0.lock().pop();
    }
}
