//! A minority is sick, or links are cut. Every range goes on committing, and timestamps stay near the majority's time.

use cluster::keys::META;
use simulator::ailments::{Ailment, PROGRESS_BOUND};
use simulator::world::{MS, SECOND, Verdict, World};

use crate::runs::{found, leading_node, quiesce};

const EPISODES: usize = 3;

pub(crate) fn ailments(world: &mut World, kinds: &[Ailment]) -> Verdict {
    found(world)?;
    world.run_for(2 * SECOND)?;
    for _ in 0..EPISODES {
        // Some outlast the time after which a loop that hangs counts as dead.
        let lasts = PROGRESS_BOUND + world.random(2 * SECOND..7 * SECOND);
        let affliction = world.afflict(kinds, None, lasts)?;
        watch(world, lasts).map_err(|why| format!("during {affliction}: {why}"))?;
        world.heal();
        watch(world, PROGRESS_BOUND + SECOND).map_err(|why| format!("after {affliction}: {why}"))?;
        quiesce(world)?;
    }
    Ok(())
}

/// The leader keeps a bare majority of the voters, and the disk of one of them hangs. That one still acknowledges heartbeats.
#[test]
fn a_leader_whose_majority_needs_a_hung_disk_hands_over() {
    let five_voters = crate::passes(0..8, |world| {
        found(world)?;
        world.run_for(2 * SECOND)?;
        let leader = leading_node(world)?;
        let mut others = world.leader().ok_or("nobody serves")?.node.ranges().all()[&META].voters();
        others.retain(|node| *node != leader);
        let [hung, _, a, b] = others[..] else { return Ok(false) };
        let lasts = PROGRESS_BOUND + 2 * SECOND;
        world.stall_disk(hung, lasts);
        world.cut(lasts, |from, to| {
            [from, to].contains(&leader) && [a, b].iter().any(|it| [from, to].contains(it))
        });
        watch(world, lasts).map(|()| true)
    });
    assert!(five_voters.contains(&true), "no seed has five voters");
}

/// The load chooses its ranges at random, so it probes all of them once some range has been left out for a while.
fn watch(world: &mut World, lasts: u64) -> Verdict {
    let (begin, until) = (world.now, world.now + lasts);
    while world.now < until {
        world.run_for((until - world.now).min(50 * MS))?;
        world.check_timestamps()?;
        let silent_for = |time: u64| world.silent_range(world.now.saturating_sub(time));
        if let Some(range) = silent_for(PROGRESS_BOUND).filter(|_| begin + PROGRESS_BOUND < world.now) {
            return Err(format!("L2: range {} has committed nothing for 5 s\n{}", range.0, world.picture()));
        }
        world.load.is_probing = silent_for(2 * SECOND).is_some();
    }
    world.load.is_probing = false;
    Ok(())
}
