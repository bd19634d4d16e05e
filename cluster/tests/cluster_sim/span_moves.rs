//! Moves of spans between the logs of global ranges.

use cluster::keys::FIRST_DATA;
use simulator::host::Ending;
use simulator::world::{MS, SECOND, Verdict, World};
use storage::engine::RangeId;

use crate::runs::{leading_node, quiesce, wait_for_commits};

/// Spans move again and again, while followers lag in single ranges, and restart.
pub(crate) fn spans_move_past_lagging_logs(world: &mut World) -> Verdict {
    quiesce(world)?;
    for _ in 0..3 {
        world.split()?;
        world.run_for(200 * MS)?;
    }
    quiesce(world)?;
    for _ in 0..25 {
        let (leader, nodes) = (leading_node(world)?, world.nodes());
        let followers = Vec::from_iter(nodes.into_iter().filter(|node| *node != leader));
        let follower = world.pick(&followers).ok_or("there is no follower")?;
        let range = RangeId(FIRST_DATA.0 + world.random(0..4));
        world.net.skewed.insert((follower, range));
        for _ in 0..6 {
            world.move_spans()?;
            world.run_for(50 * MS)?;
            world.audit_all()?;
        }
        if world.chance(20) {
            world.end(follower, Ending::Kill, 50 * MS)?;
            world.run_for(100 * MS)?;
        }
        world.net.skewed.clear();
        wait_for_commits(world, 10 * SECOND)?;
    }
    quiesce(world)
}
