//! Wall clocks that are wrong, or that step together.

use cluster::NodeId;
use simulator::host::Ending;
use simulator::world::{MS, SECOND, Verdict, World};

use crate::runs::{found, leading_node, wait_for_commits};
use crate::{CALM_PART, passes, seeds};

const MONTH: i64 = 30 * 24 * 3_600_000;

/// Checks how far every node's time and timestamps are ahead of the true time.
fn check(world: &World, time_ahead: i64) -> Verdict {
    let now = 1_700_000_000_000 + (world.now / MS).cast_signed();
    for process in world.processes() {
        let clock = process.node.cluster_clock();
        let errors = [clock.time_millis() - time_ahead - now, clock.timestamp().millis().cast_signed() - now];
        if errors.iter().any(|error| error.abs() > 1_000) {
            return Err(format!(
                "the time and the timestamps of node {} are off by {errors:?} ms",
                process.pid.node.0
            ));
        }
    }
    Ok(())
}

fn await_other_leader(world: &mut World, wrong: NodeId) -> Verdict {
    let leads = |world: &World| world.leader().is_none_or(|leader| leader.pid.node == wrong);
    world.wait(6 * SECOND, |world| leads(world).then(|| "no node with a right clock leads".to_owned()))?;
    wait_for_commits(world, 5 * SECOND)?;
    world.run_for(SECOND)?;
    check(world, 0)
}

#[test]
fn a_leader_with_a_wrong_clock_keeps_the_time_and_hands_over() {
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        let (wrong, jump) = (leading_node(world)?, if world.chance(50) { MONTH } else { -MONTH });
        world.host(wrong).jump(jump);
        check(world, 0)?;
        await_other_leader(world, wrong)?;
        world.nodes().into_iter().try_for_each(|node| world.end(node, Ending::Kill, MS))?;
        await_other_leader(world, wrong)
    });
}

#[test]
fn clocks_that_step_together_move_the_time_and_no_timestamp() {
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        let (leader, jump) = (leading_node(world)?, if world.chance(50) { MONTH } else { -MONTH });
        for node in world.nodes() {
            world.host(node).jump(jump);
            world.run_for(150 * MS)?;
        }
        world.run_for(4 * SECOND)?;
        check(world, jump)?;
        if leading_node(world)? != leader {
            return Err("the leader has changed".to_owned());
        }
        world.end(leader, Ending::Kill, MS)?;
        wait_for_commits(world, 5 * SECOND)?;
        world.run_for(SECOND)?;
        check(world, jump)
    });
}
