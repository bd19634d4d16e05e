//! Slow machines and distant regions: the backoff of elections, and election timeouts that an operator has chosen.

use std::time::Duration;

use cluster::NodeId;
use simulator::host::Ending;
use simulator::report::Counter;
use simulator::world::{MS, SECOND, Verdict, World};

use crate::runs::{found, leading_node, wait_for_commits};
use crate::{CALM_PART, passes, seeds};

fn restart_with(world: &mut World, node: NodeId, millis: u64) -> Verdict {
    world.host(node).election_timeout = Duration::from_millis(millis);
    world.end(node, Ending::Kill, MS)
}

fn restart_all_with(world: &mut World, millis: u64) -> Verdict {
    world.nodes().into_iter().try_for_each(|node| restart_with(world, node, millis))?;
    wait_for_commits(world, 9 * SECOND).map(drop)
}

/// Each node gets no CPU for up to a second, about a third of the time. Returns how many leases have begun.
fn starve(world: &mut World, micros: u64) -> Verdict<u64> {
    let (until, before) = (world.now + micros, world.report.of(Counter::Lease));
    while world.now < until {
        let rested = world.processes().filter(|process| process.paused_until + 500 * MS < world.now);
        for node in Vec::from_iter(rested.map(|process| process.pid.node)) {
            if world.chance(10) {
                let lasts = world.random(600 * MS..SECOND);
                world.pause(node, lasts);
            }
        }
        world.run_for(100 * MS)?;
    }
    Ok(world.report.of(Counter::Lease) - before)
}

#[test]
fn starved_nodes_stop_holding_elections() {
    let leases = passes(seeds(CALM_PART), |world| {
        found(world)?;
        world.load.is_quiet = true;
        Ok([starve(world, 40 * SECOND)?, starve(world, 40 * SECOND)?])
    });
    eprintln!("leases in the first and the next 40 s of starvation: {leases:?}");
    let [early, late] = [0, 1].map(|half| leases.iter().map(|run| run[half]).sum::<u64>());
    assert!(late * 3 < early, "{leases:?}");
}

#[test]
fn a_long_election_timeout_outlasts_starvation() {
    let leases = passes(seeds(CALM_PART), |world| {
        found(world)?;
        restart_all_with(world, 3000)?;
        starve(world, 20 * SECOND)
    });
    assert!(leases.iter().all(|count| *count == 0), "{leases:?}");
}

/// With the default, a lease has expired before its acknowledgement arrives.
#[test]
fn a_long_election_timeout_covers_a_round_trip_of_half_a_second() {
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        world.net.latency = 250 * MS;
        world.run_for(SECOND)?;
        assert!(world.leader().is_none());
        restart_all_with(world, 2000)?;
        world.wait(10 * SECOND, World::lacks_placement)
    });
}

/// The simulator checks at every step that no two leases are valid.
#[test]
fn nodes_that_restart_with_a_shorter_timeout_wait_out_the_longer_one() {
    passes(seeds(CALM_PART), |world| {
        found(world)?;
        restart_all_with(world, 4000)?;
        let leader = leading_node(world)?;
        let mut others = world.nodes().into_iter().filter(|node| *node != leader);
        others.try_for_each(|node| restart_with(world, node, 500))?;
        let connected = world.random(0..400 * MS);
        world.run_for(connected)?;
        world.cut(10 * SECOND, |from, to| from == leader || to == leader);
        wait_for_commits(world, 9 * SECOND)
    });
}
