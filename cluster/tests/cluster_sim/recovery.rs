//! All nodes but one are lost in the middle of the load; that one is recovered offline, and new nodes join it.

use cluster::NodeId;
use simulator::host::Ending;
use simulator::ledger::CommandState;
use simulator::world::{Due, MS, SECOND, Verdict, World};
use storage::engine::Engine as _;

use crate::runs::{leading_node, quiesce};

/// A node that is up holds what was acknowledged so long ago.
const SURELY_HELD_AFTER: u64 = 500 * MS;

pub(crate) fn lose_majority(world: &mut World) -> Verdict {
    let calm = world.random(0..3 * SECOND);
    world.run_for(calm)?;
    let leader = leading_node(world)?;
    let survivor = world.pick(&world.nodes()).expect("there are three");
    for node in world.nodes() {
        world.end(node, Ending::PowerCut, if node == survivor { 0 } else { u64::MAX })?;
    }
    recover(world, survivor)?;
    write_off(world, survivor, survivor == leader)?;
    world.after(0, Due::Start(survivor));
    quiesce(world)
}

/// The first attempts meet a power cut.
fn recover(world: &mut World, node: NodeId) -> Verdict {
    loop {
        if world.chance(60) {
            let at = world.host(node).vfs.ops() + world.random(0..10);
            world.host(node).set_faults(|faults| faults.crash_at = Some(at));
        }
        let recovered = world.open(node).and_then(|process| process.driver.recover_alone());
        let was_cut = world.host(node).vfs.crashed();
        world.end(node, Ending::PowerCut, 0)?;
        match recovered {
            Ok(()) => return Ok(()),
            Err(_) if was_cut => {}
            Err(error) => return Err(format!("node {} is not recovered: {error}", node.0)),
        }
    }
}

/// Only the most recent commits may be lost, and nothing that the survivor has acknowledged itself. The ledger restarts
/// with what is left: a recovery changes descriptors without an entry, and indexes are given again.
fn write_off(world: &mut World, survivor: NodeId, has_led: bool) -> Verdict {
    let engine = world.host(survivor).engine.snapshot();
    for id in 0..world.ledger.commands.len() {
        let (is_held, command) = (world.ledger.holds(&engine, id as u64), &mut world.ledger.commands[id]);
        let is_owed = has_led || command.proposed_at + SURELY_HELD_AFTER < world.now;
        match command.fate {
            CommandState::Acknowledged { .. } if !is_held && is_owed => {
                return Err(format!("the recovery has lost command {id}"));
            }
            _ if !is_held => command.fate = CommandState::Overtaken,
            _ => {}
        }
    }
    world.ledger.forget_history();
    Ok(())
}
