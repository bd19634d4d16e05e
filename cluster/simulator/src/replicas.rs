//! Checks of a node's replicas that concern restarts: which of them are open, which keys they own, and the rows of placed ones.

use cluster::keys::FIRST_DATA;
use cluster::{Descriptor, NodeId, SpanSet};
use storage::engine::{AnySnapshot, Engine as _, Space};

use crate::checks::{scan, tile};
use crate::world::{Verdict, World};

/// The hash of a placed range's descriptor, rows and intents.
fn contents(engine: &AnySnapshot, range: &Descriptor) -> u32 {
    let mut hash = crc32c::crc32c(format!("{range:?}").as_bytes());
    for space in [Space::Data, Space::Intent] {
        for span in range.spans.iter() {
            scan(engine, space, span, |key, value| {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);
            });
        }
    }
    hash
}

impl World {
    /// Compares the placed ranges in an engine with what any engine has held at the same index, also before a crash.
    pub(crate) fn audit_placed(&mut self, node: NodeId) -> Verdict {
        let engine = self.hosts[&node].engine.snapshot();
        for (range, state) in self.hosts[&node].applied_indexes() {
            let descriptor = Descriptor::load(&engine, range).expect("memory does not fail");
            let Some(hash) = descriptor.filter(Descriptor::is_placed).map(|it| contents(&engine, &it)) else {
                continue;
            };
            if *self.ledger.placed_states.entry((range, state.applied)).or_insert(hash) != hash {
                return Err(format!(
                    "I2: node {} has other rows in range {} at index {}",
                    node.0, range.0, state.applied
                ));
            }
        }
        Ok(())
    }

    /// Called when a process has replayed its log.
    pub(crate) fn audit_start(&self, node: NodeId) -> Verdict {
        let host = &self.hosts[&node];
        let mut open = host.process.as_ref().expect("it has just started").driver.applied();
        open.retain(|(_, applied)| *applied > 0);
        let stored =
            Vec::from_iter(host.applied_indexes().into_iter().map(|(range, state)| (range, state.applied)));
        if open != stored {
            return Err(format!("I10: node {} has opened {open:?}, and stores {stored:?}", node.0));
        }
        let (engine, mut owned) = (host.engine.snapshot(), SpanSet::default());
        for (range, _) in open {
            match Descriptor::load(&engine, range).expect("memory does not fail") {
                Some(own) if owned.intersection(&own.spans).is_empty() => {
                    owned = owned.iter().chain(own.spans.iter()).cloned().collect();
                }
                None if range <= FIRST_DATA => {}
                own => {
                    return Err(format!(
                        "I10: node {} has range {} as {own:?} beside {owned:?}",
                        node.0, range.0
                    ));
                }
            }
        }
        Ok(())
    }

    /// Which node does not know exactly one range for each key, if any. Its directory may be behind for a while.
    pub fn lacks_tiling(&self) -> Option<String> {
        self.processes().find_map(|process| {
            let why = tile(&process.node.ranges().all()).err()?;
            Some(format!("node {}: {why}", process.pid.node.0))
        })
    }
}
