//! What operators do to a cluster, with a second fault in the middle of it. Each fault outlasts the bound of `availability`.

use std::ops::Range;

use cluster::NodeId;
use cluster::descriptor::Role;
use cluster::keys::META;
use simulator::availability::LIVENESS_BOUND;
use simulator::host::{Ending, RESERVE_BYTES, SMALL_DISK_BYTES};
use simulator::report::Counter;
use simulator::world::{MS, SECOND, Verdict, World};

use crate::runs::{LeaderFault, befall, found, leading_node, quiesce};

const OUTAGE: u64 = LIVENESS_BOUND + 8 * SECOND;
/// Bytes a second: a few times what the load writes.
const SLOW_LINK: Range<u64> = 30_000..100_000;

/// Returns how often liveness was checked with a voter missing.
pub(crate) fn repairs(world: &mut World) -> Verdict<u64> {
    found(world)?;
    let mut episodes = [replace_voter, decommission_voter, keep_log_on_small_disks];
    rand::seq::SliceRandom::shuffle(&mut episodes[..], &mut world.rng);
    for episode in episodes {
        episode(world)?;
        world.run_for(OUTAGE)?;
        world.heal();
        world.run_for(SECOND)?;
        quiesce(world)?;
    }
    Ok(world.availability.degraded_checks)
}

fn voters(world: &World) -> Verdict<Vec<NodeId>> {
    Ok(world.leader().ok_or("nobody serves in a calm")?.driver.shared().ranges.all()[&META].voters())
}

fn any_voter(world: &mut World) -> Verdict<NodeId> {
    Ok(world.pick(&voters(world)?).expect("there are three"))
}

fn replace_voter(world: &mut World) -> Verdict {
    world.lose_voter()?;
    disturb_change(world)
}

fn decommission_voter(world: &mut World) -> Verdict {
    let voter = any_voter(world)?;
    world.operator.leaver = Some(voter);
    disturb_change(world)
}

/// Somewhere in the next change of the voters a node fails, mostly the one that is getting its vote.
fn disturb_change(world: &mut World) -> Verdict {
    let next_to_join = NodeId(world.hosts.len() as u64 + 1);
    for node in world.nodes().into_iter().chain([next_to_join]) {
        if world.chance(40) {
            slow_down(world, node);
        }
    }
    let incoming = |world: &World| {
        let ranges = world.leader()?.driver.shared().ranges.all();
        ranges
            .values()
            .find_map(|range| range.nodes(&[Role::Incoming]).pop().or(range.nodes(&[Role::Outgoing]).pop()))
    };
    world.wait(OUTAGE, |world| incoming(world).is_none().then(|| "no vote changes".to_owned()))?;
    let (newcomer, anybody) = (incoming(world), world.pick(&world.nodes()));
    let node = newcomer.filter(|_| world.chance(60)).or(anybody).expect("a majority stays");
    let delay = world.random(0..500 * MS);
    world.run_for(delay)?;
    let leader_fault = world.pick(&[
        LeaderFault::Kill,
        LeaderFault::Partition,
        LeaderFault::DiskStall,
        LeaderFault::DiskFull,
    ]);
    befall(world, node, leader_fault.expect("there are some"), OUTAGE)
}

/// The disks have free space at first: it is the log that would fill them.
fn keep_log_on_small_disks(world: &mut World) -> Verdict {
    let is_large = |world: &World| {
        world.nodes().iter().any(|node| world.hosts[node].vfs.used() + RESERVE_BYTES > SMALL_DISK_BYTES)
    };
    let deadline = world.now + OUTAGE;
    while is_large(world) {
        if world.now > deadline {
            return Err("checkpoints do not truncate a log".to_owned());
        }
        let running: Vec<_> = world.processes().map(|process| process.pid).collect();
        running.into_iter().for_each(|pid| world.checkpoint(pid));
        world.run_for(100 * MS)?;
    }
    let away = any_voter(world)?;
    world.end(away, Ending::Clean, OUTAGE)?;
    for node in world.nodes() {
        world.host(node).set_faults(|faults| faults.space = Some(SMALL_DISK_BYTES));
    }
    Ok(())
}

fn slow_down(world: &mut World, node: NodeId) {
    let rate = world.random(SLOW_LINK);
    world.net.slow.insert(node, rate);
}

/// A follower returns on a slow link. When it is ready, as many others stop as may: returns how long the next commit takes.
pub(crate) fn stop_others_when_ready(world: &mut World) -> Verdict<u64> {
    found(world)?;
    let (leader, mut followers) = (leading_node(world)?, voters(world)?);
    followers.retain(|node| *node != leader);
    let (slow, down_for) = (followers[0], world.random(MS..2 * SECOND));
    world.end(slow, Ending::Clean, down_for)?;
    world.load.is_probing = true;
    world.run_for(down_for)?;
    world.load.is_probing = false;
    world.net.slow.insert(slow, SLOW_LINK.start);
    let is_ready = |world: &World| {
        world.hosts[&slow].process.as_ref().is_some_and(|p| p.driver.shared().is_settled(slow))
    };
    world.wait(3 * OUTAGE, |world| (!is_ready(world)).then(|| "the follower is not ready".to_owned()))?;
    followers[followers.len() / 2..].iter().try_for_each(|node| world.end(*node, Ending::Kill, OUTAGE))?;
    // What the stopped nodes had acknowledged still arrives.
    world.run_for(30 * MS)?;
    let commits = world.report.of(Counter::Commit);
    world.wait(OUTAGE, |world| {
        (world.report.of(Counter::Commit) == commits).then(|| "nothing commits".to_owned())
    })
}
