//! Purges as single deletes. A deleted range for each key would need no reading, but every later read pays for those.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use super::super::{ApplyState, Iter as _, Op, RangeId, ReadMode, Snapshot as _, Space, WriteBatch};
use super::LsmEngine;
use crate::engine::Engine as _;
use crate::{Result, mvcc};

/// Finds the versions that the purges of one iteration remove. The caller must hold the writer's lock.
pub(super) struct Purges<'t> {
    engine: &'t LsmEngine,
    iteration: &'t [(RangeId, &'t WriteBatch, ApplyState)],
    /// Versions that the iteration puts, and the database does not have yet. A node that catches up takes a row's whole life at
    /// once.
    puts: OnceCell<BTreeSet<&'t [u8]>>,
}

impl<'t> Purges<'t> {
    pub(super) fn of(
        engine: &'t LsmEngine,
        iteration: &'t [(RangeId, &'t WriteBatch, ApplyState)],
    ) -> Purges<'t> {
        Purges { engine, iteration, puts: OnceCell::new() }
    }

    pub(super) fn each_version(&self, newest: &[u8], mut remove: impl FnMut(&[u8])) -> Result<()> {
        let span = mvcc::this_and_older(newest)?;
        // A cursor for each key: one that went on to the next key would have to cross all that was removed in between.
        let mut stored = self.engine.snapshot().iter(Space::Data, &span, ReadMode::Block)?;
        let mut valid = stored.seek_ge(newest)?;
        while valid {
            remove(stored.key());
            valid = stored.next()?;
        }
        self.puts().range(newest..).take_while(|key| ***key < *span.hi).for_each(|key| remove(key));
        Ok(())
    }

    fn puts(&self) -> &BTreeSet<&'t [u8]> {
        let put = |op| match op {
            Op::Put { space: Space::Data, key, .. } => Some(key),
            _ => None,
        };
        self.puts.get_or_init(|| {
            self.iteration.iter().flat_map(|(_, batch, _)| batch.iter()).filter_map(put).collect()
        })
    }
}
