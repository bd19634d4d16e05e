//! The course of a run: storms, between which the cluster has to come back; and calm runs, in which one thing goes wrong.

use std::panic::{AssertUnwindSafe, catch_unwind};

use cluster::NodeId;
use cluster::driver::{Event, InjectedBug};
use simulator::host::Ending;
use simulator::operator::{MAX_NODES, MIN_NODES};
use simulator::report::{Counter, Report};
use simulator::world::{MS, SECOND, Verdict, World};

/// Storms end then; the rest of the minute is for converging.
const LAST_STORM: u64 = 55 * SECOND;
const RUN: u64 = 60 * SECOND;
/// From the end of a storm until every range commits.
const COMMITS_WITHIN: u64 = 5 * SECOND;
/// From then until the members have joined, left, and are replaced.
const PLACED_WITHIN: u64 = 10 * SECOND;
const CONVERGED_WITHIN: u64 = 3 * SECOND;

/// Runs a scenario. A panic of the machine is a violated invariant like any other.
pub(crate) fn run<T>(
    seed: u64,
    injected: Option<InjectedBug>,
    course: impl FnOnce(&mut World) -> Verdict<T>,
) -> Verdict<T> {
    let nodes = MIN_NODES + [0, 0, 0, 1, 1, 2, 3, MAX_NODES - MIN_NODES][seed as usize % 8];
    let mut world = World::new(seed, nodes, injected);
    let verdict = catch_unwind(AssertUnwindSafe(|| course(&mut world)));
    let verdict = verdict.unwrap_or_else(|_| Err("a node has panicked".to_owned()));
    verdict.map_err(|why| format!("seed {seed}, at {} ms: {why}", world.now / MS))
}

/// The first storm may meet the bootstrap.
pub(crate) fn storms(world: &mut World) -> Verdict<Report> {
    let calm = world.random(0..2 * SECOND);
    world.run_for(calm)?;
    while world.now < LAST_STORM {
        let lasts = world.random(2 * SECOND..12 * SECOND).min(LAST_STORM - world.now);
        world.storm(lasts)?;
        lull(world)?;
    }
    quiesce(world)?;
    world.run_for(RUN.saturating_sub(world.now))?;
    Ok(world.report.clone())
}

/// Often one node stays away: the others must do without it.
fn lull(world: &mut World) -> Verdict {
    world.heal();
    world.run_for(0)?;
    if world.can_spare_one() && world.chance(50) {
        let node = world.pick(&world.nodes()).expect("a majority stays");
        world.end(node, Ending::Kill, RUN)?;
    }
    let took = wait_for_commits(world, COMMITS_WITHIN)?;
    world.report.recoveries.0.push(took);
    world.heal();
    world.audit_all()
}

pub(crate) fn wait_for_commits(world: &mut World, limit: u64) -> Verdict<u64> {
    let since = world.now;
    (world.load.is_quiet, world.load.is_probing) = (false, true);
    let took = world.wait(limit, |world| world.lacks_commits(since))?;
    world.load.is_probing = false;
    Ok(took)
}

/// The votes are where they belong, and all members hold the same.
pub(crate) fn quiesce(world: &mut World) -> Verdict {
    world.wait(PLACED_WITHIN, World::lacks_placement)?;
    wait_for_commits(world, COMMITS_WITHIN)?;
    world.load.is_quiet = true;
    world.wait(CONVERGED_WITHIN, World::lacks_convergence)?;
    world.load.is_quiet = false;
    world.audit_all()
}

/// An idle cluster with a few ranges.
pub(crate) fn found(world: &mut World) -> Verdict {
    quiesce(world)?;
    for _ in 0..world.random(0..4) {
        world.split()?;
        world.run_for(100 * MS)?;
    }
    quiesce(world)
}

pub(crate) fn leading_node(world: &World) -> Verdict<NodeId> {
    Ok(world.leader().ok_or("nobody serves in a calm")?.pid.node)
}

/// How long writes stop when that happens to the leader, for ten seconds.
pub(crate) fn failover(world: &mut World, leader_fault: LeaderFault) -> Verdict<u64> {
    let calm = world.random(0..SECOND);
    world.run_for(calm)?;
    let node = leading_node(world)?;
    befall(world, node, leader_fault, 10 * SECOND)?;
    let took = wait_for_commits(world, COMMITS_WITHIN)?;
    world.heal();
    world.run_for(5 * SECOND)?;
    quiesce(world)?;
    Ok(took)
}

/// The worst that clocks can do: the leader's is slow and all others are fast, by thousandths, when it is cut off.
pub(crate) fn drift_apart(world: &mut World, drift: u64) -> Verdict {
    found(world)?;
    for _ in 0..5 {
        let leader = leading_node(world)?;
        for (node, host) in &mut world.hosts {
            host.rate = if *node == leader { 1000 - drift } else { 1000 + drift };
        }
        failover(world, LeaderFault::Partition)?;
    }
    Ok(())
}

/// What happens to a follower, and its return, costs nobody the lease.
pub(crate) fn follower_returns(world: &mut World, leader_fault: LeaderFault) -> Verdict {
    let (leader, term) = (leading_node(world)?, world.ledger.serving());
    let others: Vec<NodeId> = world.nodes().into_iter().filter(|node| *node != leader).collect();
    let (node, lasts) = (world.pick(&others).expect("there are three"), world.random(MS..8 * SECOND));
    befall(world, node, leader_fault, lasts)?;
    world.run_for(lasts + 2 * SECOND)?;
    quiesce(world)?;
    match world.ledger.serving() == term {
        true => Ok(()),
        false => Err(format!("{leader_fault:?} of follower {} has cost the lease", node.0)),
    }
}

/// Commits wait, but another leader would do no better.
pub(crate) fn all_followers_suffer(world: &mut World, leader_fault: LeaderFault) -> Verdict {
    let (leader, term) = (leading_node(world)?, world.ledger.serving());
    for node in world.nodes().into_iter().filter(|node| *node != leader) {
        befall(world, node, leader_fault, 8 * SECOND)?;
    }
    world.run_for(9 * SECOND)?;
    quiesce(world)?;
    match world.ledger.serving() == term {
        true => Ok(()),
        false => Err(format!("{leader_fault:?} of all followers has cost the lease")),
    }
}

/// Each follower lags in another range while all logs outgrow their size; then the leader dies for the rest of the run.
pub(crate) fn leader_dies_after_cuts(world: &mut World) -> Verdict {
    found(world)?;
    let (leader, lasts) = (leading_node(world)?, world.random(SECOND..3 * SECOND));
    world.skew(lasts);
    world.load.is_probing = true;
    world.run_for(lasts - MS)?;
    world.end(leader, Ending::PowerCut, RUN)?;
    wait_for_commits(world, COMMITS_WITHIN)?;
    world.heal();
    quiesce(world)
}

/// Without load no frame travels and no node looks at its groups; also while a follower is away.
pub(crate) fn idle(world: &mut World) -> Verdict {
    let is_awake = |world: &World| {
        world.processes().find(|p| !p.driver.is_quiesced()).map(|p| format!("node {} is awake", p.pid.node.0))
    };
    world.load.is_quiet = true;
    world.run_for(6 * SECOND)?;
    let frames = world.net.frames;
    for _ in 0..100 {
        world.run_for(30 * MS)?;
        is_awake(world).map_or(Ok(()), Err)?;
    }
    match world.net.frames - frames {
        0 => Ok(()),
        sent => Err(format!("an idle cluster has sent {sent} packets of frames")),
    }
}

pub(crate) fn befall(world: &mut World, node: NodeId, leader_fault: LeaderFault, lasts: u64) -> Verdict {
    world.log_event(format_args!("{leader_fault:?} at node {} for {} ms", node.0, lasts / MS));
    match leader_fault {
        LeaderFault::Kill => return world.end(node, Ending::PowerCut, lasts),
        LeaderFault::Pause => world.pause(node, lasts),
        LeaderFault::DiskStall => world.stall_disk(node, lasts),
        LeaderFault::DiskFull => {
            // From when the log has used up what it had reserved.
            let (rejected, until) = (world.report.of(Counter::AppendRejected), world.now + lasts);
            world.fill_disk(node, lasts);
            while world.report.of(Counter::AppendRejected) == rejected && world.now < until {
                world.run_for(MS)?;
            }
        }
        LeaderFault::Partition => world.cut(lasts, |from, to| from == node || to == node),
        LeaderFault::Deaf => world.cut(lasts, |_, to| to == node),
        LeaderFault::Mute => world.cut(lasts, |from, _| from == node),
        LeaderFault::FramesUnsent => world.muffle(lasts, |from, _| from == node),
        LeaderFault::FramesUnheard => world.muffle(lasts, |_, to| to == node),
        LeaderFault::HandOver => {
            let pid = world.host(node).process.as_ref().expect("all run in a calm").pid;
            return world.post(pid, Event::HandOver);
        }
    }
    Ok(())
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum LeaderFault {
    Kill,
    Pause,
    DiskStall,
    DiskFull,
    Partition,
    Deaf,
    Mute,
    /// Its heartbeats arrive, its frames do not; or those of the others to it.
    FramesUnsent,
    FramesUnheard,
    HandOver,
}
