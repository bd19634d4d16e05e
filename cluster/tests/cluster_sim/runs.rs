//! The course of a run: storms, between which the cluster has to come back; and calm runs, in which one thing goes wrong.

use std::panic::{AssertUnwindSafe, catch_unwind};

use cluster::NodeId;
use cluster::driver::{Event, InjectedBug};

use crate::host::Ending;
use crate::operator::{MAX_NODES, MIN_NODES};
use crate::report::{Counter, Report};
use crate::world::{MS, SECOND, Verdict, World};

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

impl World {
    /// The first storm may meet the bootstrap.
    pub(crate) fn storms(&mut self) -> Verdict<Report> {
        let calm = self.random(0..2 * SECOND);
        self.run_for(calm)?;
        while self.now < LAST_STORM {
            let lasts = self.random(2 * SECOND..12 * SECOND).min(LAST_STORM - self.now);
            self.storm(lasts)?;
            self.lull()?;
        }
        self.quiesce()?;
        self.run_for(RUN.saturating_sub(self.now))?;
        Ok(self.report.clone())
    }

    /// Often one node stays away: the others must do without it.
    fn lull(&mut self) -> Verdict {
        self.heal();
        self.run_for(0)?;
        if self.can_spare_one() && self.chance(50) {
            let node = self.pick(&self.nodes()).expect("a majority stays");
            self.end(node, Ending::Kill, RUN)?;
        }
        let took = self.wait_for_commits(COMMITS_WITHIN)?;
        self.report.recoveries.0.push(took);
        self.heal();
        self.audit_all()
    }

    pub(crate) fn wait_for_commits(&mut self, limit: u64) -> Verdict<u64> {
        let since = self.now;
        (self.load.is_quiet, self.load.is_probing) = (false, true);
        let took = self.wait(limit, |world| world.lacks_commits(since))?;
        self.load.is_probing = false;
        Ok(took)
    }

    /// The votes are where they belong, and all members hold the same.
    pub(crate) fn quiesce(&mut self) -> Verdict {
        self.wait(PLACED_WITHIN, World::lacks_placement)?;
        self.wait_for_commits(COMMITS_WITHIN)?;
        self.load.is_quiet = true;
        self.wait(CONVERGED_WITHIN, World::lacks_convergence)?;
        self.load.is_quiet = false;
        self.audit_all()
    }

    /// An idle cluster with a few ranges.
    pub(crate) fn found(&mut self) -> Verdict {
        self.quiesce()?;
        for _ in 0..self.random(0..4) {
            self.split()?;
            self.run_for(100 * MS)?;
        }
        self.quiesce()
    }

    pub(crate) fn leading_node(&self) -> Verdict<NodeId> {
        Ok(self.leader().ok_or("nobody serves in a calm")?.pid.node)
    }

    /// How long writes stop when that happens to the leader, for ten seconds.
    pub(crate) fn failover(&mut self, leader_fault: LeaderFault) -> Verdict<u64> {
        let calm = self.random(0..SECOND);
        self.run_for(calm)?;
        let node = self.leading_node()?;
        self.befall(node, leader_fault, 10 * SECOND)?;
        let took = self.wait_for_commits(COMMITS_WITHIN)?;
        self.heal();
        self.run_for(5 * SECOND)?;
        self.quiesce()?;
        Ok(took)
    }

    /// The worst that clocks can do: the leader's is slow and all others are fast, by thousandths, when it is cut off.
    pub(crate) fn drift_apart(&mut self, drift: u64) -> Verdict {
        self.found()?;
        for _ in 0..5 {
            let leader = self.leading_node()?;
            for (node, host) in &mut self.hosts {
                host.rate = if *node == leader { 1000 - drift } else { 1000 + drift };
            }
            self.failover(LeaderFault::Partition)?;
        }
        Ok(())
    }

    /// What happens to a follower, and its return, costs nobody the lease.
    pub(crate) fn follower_returns(&mut self, leader_fault: LeaderFault) -> Verdict {
        let (leader, term) = (self.leading_node()?, self.ledger.serving());
        let others: Vec<NodeId> = self.nodes().into_iter().filter(|node| *node != leader).collect();
        let (node, lasts) = (self.pick(&others).expect("there are three"), self.random(MS..8 * SECOND));
        self.befall(node, leader_fault, lasts)?;
        self.run_for(lasts + 2 * SECOND)?;
        self.quiesce()?;
        match self.ledger.serving() == term {
            true => Ok(()),
            false => Err(format!("{leader_fault:?} of follower {} has cost the lease", node.0)),
        }
    }

    /// Commits wait, but another leader would do no better.
    pub(crate) fn all_followers_suffer(&mut self, leader_fault: LeaderFault) -> Verdict {
        let (leader, term) = (self.leading_node()?, self.ledger.serving());
        for node in self.nodes().into_iter().filter(|node| *node != leader) {
            self.befall(node, leader_fault, 8 * SECOND)?;
        }
        self.run_for(9 * SECOND)?;
        self.quiesce()?;
        match self.ledger.serving() == term {
            true => Ok(()),
            false => Err(format!("{leader_fault:?} of all followers has cost the lease")),
        }
    }

    /// Each follower lags in another range while all logs outgrow their size; then the leader dies for the rest of the run.
    pub(crate) fn leader_dies_after_cuts(&mut self) -> Verdict {
        self.found()?;
        let (leader, lasts) = (self.leading_node()?, self.random(SECOND..3 * SECOND));
        self.skew(lasts);
        self.load.is_probing = true;
        self.run_for(lasts - MS)?;
        self.end(leader, Ending::PowerCut, RUN)?;
        self.wait_for_commits(COMMITS_WITHIN)?;
        self.heal();
        self.quiesce()
    }

    /// Without load no frame travels and no node looks at its groups; also while a follower is away.
    pub(crate) fn idle(&mut self) -> Verdict {
        let is_awake = |world: &World| {
            world
                .processes()
                .find(|p| !p.driver.is_quiesced())
                .map(|p| format!("node {} is awake", p.pid.node.0))
        };
        self.load.is_quiet = true;
        self.run_for(6 * SECOND)?;
        let frames = self.net.frames;
        for _ in 0..100 {
            self.run_for(30 * MS)?;
            is_awake(self).map_or(Ok(()), Err)?;
        }
        match self.net.frames - frames {
            0 => Ok(()),
            sent => Err(format!("an idle cluster has sent {sent} packets of frames")),
        }
    }

    pub(crate) fn befall(&mut self, node: NodeId, leader_fault: LeaderFault, lasts: u64) -> Verdict {
        self.log_event(format_args!("{leader_fault:?} at node {} for {} ms", node.0, lasts / MS));
        match leader_fault {
            LeaderFault::Kill => return self.end(node, Ending::PowerCut, lasts),
            LeaderFault::Pause => self.pause(node, lasts),
            LeaderFault::DiskStall => self.stall_disk(node, lasts),
            LeaderFault::DiskFull => {
                // From when the log has used up what it had reserved.
                let (rejected, until) = (self.report.of(Counter::AppendRejected), self.now + lasts);
                self.fill_disk(node, lasts);
                while self.report.of(Counter::AppendRejected) == rejected && self.now < until {
                    self.run_for(MS)?;
                }
            }
            LeaderFault::Partition => self.cut(lasts, |from, to| from == node || to == node),
            LeaderFault::Deaf => self.cut(lasts, |_, to| to == node),
            LeaderFault::Mute => self.cut(lasts, |from, _| from == node),
            LeaderFault::FramesUnsent => self.muffle(lasts, |from, _| from == node),
            LeaderFault::FramesUnheard => self.muffle(lasts, |_, to| to == node),
            LeaderFault::HandOver => {
                let pid = self.host(node).process.as_ref().expect("all run in a calm").pid;
                return self.post(pid, Event::HandOver);
            }
        }
        Ok(())
    }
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
