//! Scenarios with gateways.

use cluster::NodeId;
use cluster::driver::Event;
use cluster::keys::FIRST_DATA;
use simulator::gateways::Stage;
use simulator::host::{Ending, SMALL_DISK_BYTES};
use simulator::report::{Counter, Report};
use simulator::world::{MS, SECOND, Verdict, World};
use storage::engine::RangeId;

use crate::runs::{idle, leading_node, quiesce, storms, wait_for_commits};

/// A solid-state disk's.
const SYNC_MICROS: u64 = 500;

pub(crate) fn storms_with_gateways(world: &mut World) -> Verdict<Report> {
    found_with_ranges(world)?;
    let recalls = world.pick(&[0, 2, 10]).expect("there are some");
    world.start_gateways(30, recalls);
    storms(world)
}

fn found_with_ranges(world: &mut World) -> Verdict {
    quiesce(world)?;
    for _ in 0..3 {
        world.split()?;
        world.run_for(200 * MS)?;
    }
    quiesce(world)
}

/// Every range that can be delegated is, and stays so.
fn spread(world: &mut World) -> Verdict {
    found_with_ranges(world)?;
    world.hosts.values_mut().for_each(|host| host.sync_micros = SYNC_MICROS);
    world.start_gateways(100, 0);
    wait_until_spread(world)
}

fn wait_until_spread(world: &mut World) -> Verdict {
    let lacking = |world: &World| {
        let Some(leader) = world.leader() else { return Some("nobody serves".to_owned()) };
        let ranges = leader.driver.shared().ranges.all().into_keys();
        let is_away = |range| world.gateways.delegated.get(&range).is_some_and(|it| it.1 == Stage::Accepted);
        let here = ranges.filter(|range| *range > FIRST_DATA).find(|range| !is_away(*range))?;
        Some(format!("range {} is not delegated", here.0))
    };
    world.wait(5 * SECOND, lacking).map(drop)
}

/// Runs `course`, in which the lease must last and nothing of `never` may happen.
fn without(world: &mut World, never: &[Counter], course: impl FnOnce(&mut World) -> Verdict) -> Verdict {
    let before = world.report.clone();
    course(world)?;
    match never.iter().chain(&[Counter::Lease]).find(|what| world.report.of(**what) > before.of(**what)) {
        Some(what) => Err(format!("there was a new {what:?}")),
        None => Ok(()),
    }
}

fn a_gateway(world: &World) -> NodeId {
    world.gateways.delegated.values().next().expect("ranges are delegated").0.to.node
}

/// Returns how long accepts and reclaims took.
pub(crate) fn planned_moves(world: &mut World) -> Verdict<[Vec<u64>; 2]> {
    spread(world)?;
    (world.gateways.recalls, world.load.is_probing) = (50, true);
    without(world, &[Counter::Unknown, Counter::MoveFailed, Counter::Epoch], |world| {
        world.run_for(3 * SECOND)
    })?;
    Ok([world.gateways.accept_times.0.clone(), world.gateways.reclaim_times.0.clone()])
}

/// A gateway dies after it has committed entries without the leaseholder. Returns how long the reclaims took.
pub(crate) fn gateway_dies(world: &mut World) -> Verdict<Vec<u64>> {
    spread(world)?;
    let (leader, gateway) = (leading_node(world)?, a_gateway(world));
    without(world, &[], |world| {
        world.load.is_probing = true;
        world.muffle(50 * MS, |from, to| (from, to) == (gateway, leader));
        world.run_for(50 * MS)?;
        world.end(gateway, Ending::Kill, 60 * SECOND)?;
        wait_for_commits(world, SECOND)?;
        // The dead node keeps no range from the others.
        wait_until_spread(world)
    })?;
    Ok(world.gateways.reclaim_times.0.clone())
}

/// Under a long delegation logs are truncated, followers stay ready, and idle nodes quiesce. A voter that returns from a long
/// absence catches up.
pub(crate) fn long_delegation(world: &mut World) -> Verdict {
    spread(world)?;
    without(world, &[Counter::Epoch, Counter::Reclaimed], |world| {
        world.load.is_probing = true;
        world.run_for(3 * SECOND)?;
        world.load.is_probing = false;
        world.run_for(3 * SECOND)?;
        if let Some((node, _)) = world.hosts.iter().find(|(_, host)| host.vfs.used() > 3 * SMALL_DISK_BYTES) {
            return Err(format!("node {} does not truncate its log", node.0));
        }
        quiesce(world)?;
        idle(world)
    })?;
    let (leader, gateway) = (leading_node(world)?, a_gateway(world));
    let away =
        world.nodes().into_iter().find(|node| ![leader, gateway].contains(node)).expect("there are three");
    without(world, &[], |world| {
        world.end(away, Ending::Kill, 60 * SECOND)?;
        (world.load.is_quiet, world.load.is_probing) = (false, true);
        let busy = world.random(100 * MS..2 * SECOND);
        world.run_for(busy)?;
        world.load.is_probing = false;
        wait_until_spread(world)?;
        idle(world)?;
        world.heal();
        world.run_for(0)?;
        world.wait(5 * SECOND, World::lacks_convergence)?;
        quiesce(world)
    })
}

/// The ranges are recalled first, so no proposal is left open.
pub(crate) fn hand_over_with_gateways(world: &mut World) -> Verdict {
    spread(world)?;
    let (leader, before) = (world.leader().ok_or("nobody serves")?.pid, world.report.clone());
    world.load.is_probing = true;
    world.post(leader, Event::HandOver)?;
    let lacking = |world: &World| {
        world.leader().is_none_or(|now| now.pid == leader).then(|| "no other node serves".to_owned())
    };
    world.wait(SECOND, lacking)?;
    match world.report.of(Counter::Unknown) - before.of(Counter::Unknown) {
        0 => quiesce(world),
        open => Err(format!("a hand-over has left {open} proposals open")),
    }
}

/// Spans move again and again, while followers lag in single ranges, restart, and become gateways.
pub(crate) fn spans_move_past_lagging_logs(world: &mut World) -> Verdict {
    found_with_ranges(world)?;
    world.start_gateways(20, 20);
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
    world.gateways.delegates = 0;
    world.gateways.recalls = 100;
    quiesce(world)
}
