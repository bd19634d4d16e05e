//! All nodes but one are lost in the middle of the load; that one is recovered offline, and new nodes join it.

use cluster::NodeId;
use storage::engine::Engine as _;

use crate::host::Ending;
use crate::ledger::CommandState;
use crate::world::{Due, MS, SECOND, Verdict, World};

/// A node that is up holds what was acknowledged so long ago.
const SURELY_HELD_AFTER: u64 = 500 * MS;

impl World {
    pub(crate) fn lose_majority(&mut self) -> Verdict {
        let calm = self.random(0..3 * SECOND);
        self.run_for(calm)?;
        let leader = self.leading_node()?;
        let survivor = self.pick(&self.nodes()).expect("there are three");
        for node in self.nodes() {
            self.end(node, Ending::PowerCut, if node == survivor { 0 } else { u64::MAX })?;
        }
        self.recover(survivor)?;
        self.write_off(survivor, survivor == leader)?;
        self.after(0, Due::Start(survivor));
        self.quiesce()
    }

    /// The first attempts meet a power cut.
    fn recover(&mut self, node: NodeId) -> Verdict {
        loop {
            if self.chance(60) {
                let at = self.host(node).vfs.ops() + self.random(0..10);
                self.host(node).set_faults(|faults| faults.crash_at = Some(at));
            }
            let recovered = self.open(node).and_then(|process| process.driver.recover_alone());
            let was_cut = self.host(node).vfs.crashed();
            self.end(node, Ending::PowerCut, 0)?;
            match recovered {
                Ok(()) => return Ok(()),
                Err(_) if was_cut => {}
                Err(error) => return Err(format!("node {} is not recovered: {error}", node.0)),
            }
        }
    }

    /// Only the most recent commits may be lost, and nothing that the survivor has acknowledged itself. The ledger restarts
    /// with what is left: a recovery changes descriptors without an entry, and indexes are given again.
    fn write_off(&mut self, survivor: NodeId, has_led: bool) -> Verdict {
        let engine = self.host(survivor).engine.snapshot();
        for id in 0..self.ledger.commands.len() {
            let (is_held, command) = (self.ledger.holds(&engine, id as u64), &mut self.ledger.commands[id]);
            let is_owed = has_led || command.proposed_at + SURELY_HELD_AFTER < self.now;
            match command.fate {
                CommandState::Acknowledged { .. } if !is_held && is_owed => {
                    return Err(format!("the recovery has lost command {id}"));
                }
                _ if !is_held => command.fate = CommandState::Overtaken,
                _ => {}
            }
        }
        self.ledger.forget_history();
        Ok(())
    }
}
