//! Scenarios with gateways.

use cluster::NodeId;
use cluster::driver::Event;
use cluster::keys::FIRST_DATA;

use crate::gateways::Stage;
use crate::host::{Ending, SMALL_DISK_BYTES};
use crate::report::{Counter, Report};
use crate::world::{MS, SECOND, Verdict, World};

/// A solid-state disk's.
const SYNC_MICROS: u64 = 500;

impl World {
    pub(crate) fn storms_with_gateways(&mut self) -> Verdict<Report> {
        self.found_with_ranges()?;
        let recalls = self.pick(&[0, 2, 10]).expect("there are some");
        self.start_gateways(30, recalls);
        self.storms()
    }

    fn found_with_ranges(&mut self) -> Verdict {
        self.quiesce()?;
        for _ in 0..3 {
            self.split()?;
            self.run_for(200 * MS)?;
        }
        self.quiesce()
    }

    /// Every range that can be delegated is, and stays so.
    fn spread(&mut self) -> Verdict {
        self.found_with_ranges()?;
        self.hosts.values_mut().for_each(|host| host.sync_micros = SYNC_MICROS);
        self.start_gateways(100, 0);
        self.wait_until_spread()
    }

    fn wait_until_spread(&mut self) -> Verdict {
        let lacking = |world: &World| {
            let Some(leader) = world.leader() else { return Some("nobody serves".to_owned()) };
            let ranges = leader.driver.shared().ranges.all().into_keys();
            let is_away =
                |range| world.gateways.delegated.get(&range).is_some_and(|it| it.1 == Stage::Accepted);
            let here = ranges.filter(|range| *range > FIRST_DATA).find(|range| !is_away(*range))?;
            Some(format!("range {} is not delegated", here.0))
        };
        self.wait(5 * SECOND, lacking).map(drop)
    }

    /// Runs `course`, in which the lease must last and nothing of `never` may happen.
    fn without(&mut self, never: &[Counter], course: impl FnOnce(&mut World) -> Verdict) -> Verdict {
        let before = self.report.clone();
        course(self)?;
        match never.iter().chain(&[Counter::Lease]).find(|what| self.report.of(**what) > before.of(**what)) {
            Some(what) => Err(format!("there was a new {what:?}")),
            None => Ok(()),
        }
    }

    fn a_gateway(&self) -> NodeId {
        self.gateways.delegated.values().next().expect("ranges are delegated").0.to.node
    }

    /// Returns how long accepts and reclaims took.
    pub(crate) fn planned_moves(&mut self) -> Verdict<[Vec<u64>; 2]> {
        self.spread()?;
        (self.gateways.recalls, self.load.is_probing) = (50, true);
        self.without(&[Counter::Unknown, Counter::MoveFailed, Counter::Epoch], |world| {
            world.run_for(3 * SECOND)
        })?;
        Ok([self.gateways.accept_times.0.clone(), self.gateways.reclaim_times.0.clone()])
    }

    /// A gateway dies after it has committed entries without the leaseholder. Returns how long the reclaims took.
    pub(crate) fn gateway_dies(&mut self) -> Verdict<Vec<u64>> {
        self.spread()?;
        let (leader, gateway) = (self.leading_node()?, self.a_gateway());
        self.without(&[], |world| {
            world.load.is_probing = true;
            world.muffle(50 * MS, |from, to| (from, to) == (gateway, leader));
            world.run_for(50 * MS)?;
            world.end(gateway, Ending::Kill, 60 * SECOND)?;
            world.wait_for_commits(SECOND)?;
            // The dead node keeps no range from the others.
            world.wait_until_spread()
        })?;
        Ok(self.gateways.reclaim_times.0.clone())
    }

    /// Under a long delegation logs are truncated, followers stay ready, and idle nodes quiesce. A voter that returns from a long
    /// absence catches up.
    pub(crate) fn long_delegation(&mut self) -> Verdict {
        self.spread()?;
        self.without(&[Counter::Epoch, Counter::Reclaimed], |world| {
            world.load.is_probing = true;
            world.run_for(3 * SECOND)?;
            world.load.is_probing = false;
            world.run_for(3 * SECOND)?;
            if let Some((node, _)) =
                world.hosts.iter().find(|(_, host)| host.vfs.used() > 3 * SMALL_DISK_BYTES)
            {
                return Err(format!("node {} does not truncate its log", node.0));
            }
            world.quiesce()?;
            world.idle()
        })?;
        let (leader, gateway) = (self.leading_node()?, self.a_gateway());
        let away =
            self.nodes().into_iter().find(|node| ![leader, gateway].contains(node)).expect("there are three");
        self.without(&[], |world| {
            world.end(away, Ending::Kill, 60 * SECOND)?;
            (world.load.is_quiet, world.load.is_probing) = (false, true);
            let busy = world.random(100 * MS..2 * SECOND);
            world.run_for(busy)?;
            world.load.is_probing = false;
            world.wait_until_spread()?;
            world.idle()?;
            world.heal();
            world.run_for(0)?;
            world.wait(5 * SECOND, World::lacks_convergence)?;
            world.quiesce()
        })
    }

    /// The ranges are recalled first, so no proposal is left open.
    pub(crate) fn hand_over_with_gateways(&mut self) -> Verdict {
        self.spread()?;
        let (leader, before) = (self.leader().ok_or("nobody serves")?.pid, self.report.clone());
        self.load.is_probing = true;
        self.post(leader, Event::HandOver)?;
        let lacking = |world: &World| {
            world.leader().is_none_or(|now| now.pid == leader).then(|| "no other node serves".to_owned())
        };
        self.wait(SECOND, lacking)?;
        match self.report.of(Counter::Unknown) - before.of(Counter::Unknown) {
            0 => self.quiesce(),
            open => Err(format!("a hand-over has left {open} proposals open")),
        }
    }
}
