//! The layer above, as far as followers are gateways: they begin epochs, renew them with the leaseholder, and give them up.

use std::sync::Arc;

use cluster::driver::Event;
use cluster::{Lease, Leaseholder, Moment};

use crate::report::Counter;
use crate::world::{Due, MS, Pid, Verdict, World};

impl World {
    /// Repeats itself from the first call on.
    pub fn renew_epochs(&mut self) -> Verdict {
        self.within(MS..40 * MS, Due::Epochs);
        let awake = self.processes().filter(|process| process.paused_until <= self.now);
        Vec::from_iter(awake.map(|process| process.pid)).into_iter().try_for_each(|pid| self.renew_epoch(pid))
    }

    /// A renewal that takes no time makes the epoch last longest.
    fn renew_epoch(&mut self, pid: Pid) -> Verdict {
        let gives_up = self.now < self.storm_until && self.random(0..300) == 0;
        let Some(process) = self.process(pid) else { return Ok(()) };
        let Leaseholder::At(node, term) = process.driver.shared().liveness.leaseholder().borrow().clone()
        else {
            return Ok(());
        };
        let Some(epoch) = process.epoch.clone().filter(|epoch| !epoch.is_over() && epoch.term() == term)
        else {
            let epoch = Lease::epoch(term, process.clock.clone());
            process.epoch = Some(epoch.clone());
            self.count(Counter::Epoch);
            return self.post(pid, Event::BeginEpoch(epoch));
        };
        if gives_up {
            epoch.end();
            return self.post(pid, Event::EpochEnded);
        }
        let sent = Moment::now(&*process.clock);
        let leader = self.hosts[&node].process.as_ref().filter(|leader| leader.paused_until <= self.now);
        // An only voter serves again at once after a crash, which its gateways learn of from their connections.
        let is_granting = |lease: &&Arc<Lease>| lease.term() == term && lease.remaining().is_some();
        if let Some(lease) = leader.and_then(|leader| leader.lease.as_ref()).filter(is_granting)
            && self.are_connected(node, pid.node)
        {
            epoch.renew_since(sent, lease.grant());
        }
        Ok(())
    }
}
