//! Constraint triggers that wait until the transaction ends, or until SET CONSTRAINTS says so.
//!
//! Savepoints keep what was there when they were opened: the triggers form a linked list, the newest first, and a savepoint
//! costs one pointer.

use crate::resources::bytes_of;
use sql_plan::plan::TriggerPlan;
use sql_plan::table::TableCodec;
use sql_syntax::words::TriggerEvent;
use sql_types::types::Datum;
use std::sync::Arc;

/// Bytes of a trigger that waits, without its rows.
const TRIGGER_BYTES: usize = 256;

/// One change of a row, and the trigger that it runs.
#[derive(Clone, Debug)]
pub struct WaitingTrigger {
    pub plan: Arc<TriggerPlan>,
    pub codec: Arc<TableCodec>,
    pub event: TriggerEvent,
    pub old: Option<Vec<Datum>>,
    pub old_xmin: Option<u32>,
    pub new: Option<Vec<Datum>>,
}

#[derive(Clone, Debug, Default)]
pub struct WaitingTriggers {
    newest: Option<Arc<Link>>,
    len: usize,
    bytes: usize,
}

#[derive(Debug)]
struct Link {
    before: Option<Arc<Link>>,
    trigger: WaitingTrigger,
}

impl WaitingTriggers {
    pub fn push(&mut self, trigger: WaitingTrigger) {
        let rows = [&trigger.old, &trigger.new].into_iter().flatten().flatten();
        self.bytes += TRIGGER_BYTES + rows.map(bytes_of).sum::<usize>();
        self.len += 1;
        self.newest = Some(Arc::new(Link { before: self.newest.take(), trigger }));
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &WaitingTrigger> {
        std::iter::successors(self.newest.as_deref(), |link| link.before.as_deref()).map(|link| &link.trigger)
    }

    /// All of them, in insertion order.
    pub fn take(&mut self) -> Vec<WaitingTrigger> {
        let taken = std::mem::take(self);
        let mut all: Vec<WaitingTrigger> = taken.newest_first().cloned().collect();
        all.reverse();
        all
    }
}

impl Drop for Link {
    /// Drop iteratively: recursion over a long chain would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.before.take();
        while let Some(mut link) = next.and_then(Arc::into_inner) {
            next = link.before.take();
        }
    }
}
