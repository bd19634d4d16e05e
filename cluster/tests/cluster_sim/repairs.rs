//! What operators do to a cluster, with a second fault in the middle of it. Each fault outlasts the bound of `availability`.

use std::ops::Range;

use cluster::NodeId;
use cluster::descriptor::Role;
use cluster::keys::META;

use crate::availability::LIVENESS_BOUND;
use crate::host::{Ending, RESERVE_BYTES, SMALL_DISK_BYTES};
use crate::report::Counter;
use crate::runs::LeaderFault;
use crate::world::{MS, SECOND, Verdict, World};

const OUTAGE: u64 = LIVENESS_BOUND + 8 * SECOND;
/// Bytes a second: a few times what the load writes.
const SLOW_LINK: Range<u64> = 30_000..100_000;

impl World {
    /// Returns how often liveness was checked with a voter missing.
    pub(crate) fn repairs(&mut self) -> Verdict<u64> {
        self.found()?;
        let mut episodes = [World::replace_voter, World::decommission_voter, World::keep_log_on_small_disks];
        rand::seq::SliceRandom::shuffle(&mut episodes[..], &mut self.rng);
        for episode in episodes {
            episode(self)?;
            self.run_for(OUTAGE)?;
            self.heal();
            self.run_for(SECOND)?;
            self.quiesce()?;
        }
        Ok(self.availability.degraded_checks)
    }

    fn voters(&self) -> Verdict<Vec<NodeId>> {
        Ok(self.leader().ok_or("nobody serves in a calm")?.driver.shared().ranges.all()[&META].voters())
    }

    fn any_voter(&mut self) -> Verdict<NodeId> {
        Ok(self.pick(&self.voters()?).expect("there are three"))
    }

    fn replace_voter(&mut self) -> Verdict {
        self.lose_voter()?;
        self.disturb_change()
    }

    fn decommission_voter(&mut self) -> Verdict {
        let voter = self.any_voter()?;
        self.operator.leaver = Some(voter);
        self.disturb_change()
    }

    /// Somewhere in the next change of the voters a node fails, mostly the one that is getting its vote.
    fn disturb_change(&mut self) -> Verdict {
        let next_to_join = NodeId(self.hosts.len() as u64 + 1);
        for node in self.nodes().into_iter().chain([next_to_join]) {
            if self.chance(40) {
                self.slow_down(node);
            }
        }
        let incoming = |world: &World| {
            let ranges = world.leader()?.driver.shared().ranges.all();
            ranges.values().find_map(|range| {
                range.nodes(&[Role::Incoming]).pop().or(range.nodes(&[Role::Outgoing]).pop())
            })
        };
        self.wait(OUTAGE, |world| incoming(world).is_none().then(|| "no vote changes".to_owned()))?;
        let (newcomer, anybody) = (incoming(self), self.pick(&self.nodes()));
        let node = newcomer.filter(|_| self.chance(60)).or(anybody).expect("a majority stays");
        let delay = self.random(0..500 * MS);
        self.run_for(delay)?;
        let leader_fault = self.pick(&[
            LeaderFault::Kill,
            LeaderFault::Partition,
            LeaderFault::DiskStall,
            LeaderFault::DiskFull,
        ]);
        self.befall(node, leader_fault.expect("there are some"), OUTAGE)
    }

    /// The disks have free space at first: it is the log that would fill them.
    fn keep_log_on_small_disks(&mut self) -> Verdict {
        let is_large = |world: &World| {
            world.nodes().iter().any(|node| world.hosts[node].vfs.used() + RESERVE_BYTES > SMALL_DISK_BYTES)
        };
        let deadline = self.now + OUTAGE;
        while is_large(self) {
            if self.now > deadline {
                return Err("checkpoints do not truncate a log".to_owned());
            }
            let running: Vec<_> = self.processes().map(|process| process.pid).collect();
            running.into_iter().for_each(|pid| self.checkpoint(pid));
            self.run_for(100 * MS)?;
        }
        let away = self.any_voter()?;
        self.end(away, Ending::Clean, OUTAGE)?;
        for node in self.nodes() {
            self.host(node).set_faults(|faults| faults.space = Some(SMALL_DISK_BYTES));
        }
        Ok(())
    }

    fn slow_down(&mut self, node: NodeId) {
        let rate = self.random(SLOW_LINK);
        self.net.slow.insert(node, rate);
    }

    /// A follower returns on a slow link. When it is ready, as many others stop as may: returns how long the next commit takes.
    pub(crate) fn stop_others_when_ready(&mut self) -> Verdict<u64> {
        self.found()?;
        let (leader, mut followers) = (self.leading_node()?, self.voters()?);
        followers.retain(|node| *node != leader);
        let (slow, down_for) = (followers[0], self.random(MS..2 * SECOND));
        self.end(slow, Ending::Clean, down_for)?;
        self.load.is_probing = true;
        self.run_for(down_for)?;
        self.load.is_probing = false;
        self.net.slow.insert(slow, SLOW_LINK.start);
        let is_ready = |world: &World| {
            world.hosts[&slow].process.as_ref().is_some_and(|p| p.driver.shared().is_settled(slow))
        };
        self.wait(3 * OUTAGE, |world| (!is_ready(world)).then(|| "the follower is not ready".to_owned()))?;
        followers[followers.len() / 2..].iter().try_for_each(|node| self.end(*node, Ending::Kill, OUTAGE))?;
        // What the stopped nodes had acknowledged still arrives.
        self.run_for(30 * MS)?;
        let commits = self.report.of(Counter::Commit);
        self.wait(OUTAGE, |world| {
            (world.report.of(Counter::Commit) == commits).then(|| "nothing commits".to_owned())
        })
    }
}
