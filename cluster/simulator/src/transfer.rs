//! A snapshot in flight, in the steps of `cluster::net`: is it wanted, its chunks, its installation, the reply.

use std::sync::atomic::Ordering::SeqCst;

use cluster::NodeId;
use cluster::driver::{Event, covers};
use cluster::remote::{Fetch, FetchStep};
use cluster::snapshot::{Export, Import};

use crate::host::Waiter;
use crate::report::Counter;
use crate::world::{Due, MS, Pid, SECOND, Verdict, World};

/// Disk operations of an installation, about.
const INSTALL_OPERATIONS: u64 = 14;

pub struct Transfer {
    from: Pid,
    to: NodeId,
    export: Export,
    /// Once it is wanted.
    import: Option<(Pid, Import)>,
}

impl World {
    pub fn begin_transfer(&mut self, from: Pid, to: NodeId, export: Export) {
        self.log_event(format_args!("node {} sends a snapshot to {}", from.node.0, to.0));
        self.within(MS..5 * MS, Due::Transfer(Box::new(Transfer { from, to, export, import: None })));
    }

    pub fn transfer(&mut self, mut transfer: Box<Transfer>) -> Verdict {
        let (from, to) = (transfer.from, transfer.to);
        let receiver = self.hosts.get(&to).and_then(|host| host.process.as_ref());
        let receiver = receiver.filter(|process| process.paused_until <= self.now).map(|process| process.pid);
        let is_open = self.process(from).is_some() && self.are_connected(from.node, to);
        match (transfer.import.take(), receiver.filter(|_| is_open)) {
            (None, Some(pid)) if self.is_wanted(pid, &transfer.export) => {
                match self.host(to).inbox().receive() {
                    Ok(import) => self.go_on(transfer, pid, import, 0),
                    Err(error) => return self.import_failed(from, pid, &error),
                }
            }
            (None, _) => self.report_transfer(from, to, false),
            (Some((pid, import)), receiver) if receiver == Some(pid) => {
                return self.chunk(transfer, pid, import);
            }
            (Some((pid, _)), _) => return self.installed(from, pid, false),
        }
        Ok(())
    }

    /// One request of a node for a placed range.
    pub fn fetch(&mut self, pid: Pid, mut fetch: Box<Fetch>) -> Verdict {
        let now = self.now;
        let Some(process) = self.process(pid) else { return Ok(()) };
        let micros = match (process.paused_until <= now).then(|| fetch.step(&process.node)) {
            Some(FetchStep::Ended) => return self.wake_loop(pid),
            Some(FetchStep::Received(_) | FetchStep::Yielding(_)) if !self.chance(10) => MS..10 * MS,
            _ => 100 * MS..500 * MS,
        };
        self.within(micros, Due::Fetch(pid, fetch));
        Ok(())
    }

    fn is_wanted(&mut self, pid: Pid, export: &Export) -> bool {
        covers(&export.applied_indexes, &self.host(pid.node).applied_indexes())
            && self.process(pid).is_some_and(|p| !p.is_importing)
    }

    fn go_on(&mut self, mut transfer: Box<Transfer>, pid: Pid, import: Import, bytes: usize) {
        self.process(pid).expect("it was just looked at").is_importing = true;
        transfer.import = Some((pid, import));
        let max = if self.now < self.storm_until && self.chance(20) { SECOND } else { 30 * MS };
        let transmission = self.net.transmission_time(pid.node, bytes);
        self.within(transmission + MS..transmission + max, Due::Transfer(transfer));
    }

    fn chunk(&mut self, mut transfer: Box<Transfer>, pid: Pid, mut import: Import) -> Verdict {
        let from = transfer.from;
        match transfer.export.next_chunk().expect("memory does not fail") {
            Some(chunk) => match import.add(&chunk) {
                Ok(()) => self.go_on(transfer, pid, import, chunk.as_bytes().len()),
                Err(error) => return self.import_failed(from, pid, &error),
            },
            None => {
                return match import.finish() {
                    Ok(()) => {
                        let (applied_indexes, waiter) =
                            (transfer.export.applied_indexes, Waiter::Install { from });
                        self.net.installs.push((from, pid));
                        self.post(pid, Event::Install { applied_indexes, waiter })
                    }
                    Err(error) => self.import_failed(from, pid, &error),
                };
            }
        }
        Ok(())
    }

    /// A process goes on after a full disk.
    fn import_failed(&mut self, from: Pid, pid: Pid, error: &cluster::Error) -> Verdict {
        self.availability.excuse(pid.node);
        if !matches!(error, cluster::Error::Storage(storage::Error::DiskFull { .. })) {
            self.fail(pid.node, error)?;
        }
        self.installed(from, pid, false)
    }

    /// The loop is about to install: in a storm its disk may fail in the middle of that.
    pub fn threaten_install(&mut self, node: NodeId) {
        if self.now >= self.storm_until || !self.chance(40) {
            return;
        }
        let (in_engine, soon) = (self.chance(25), self.random(0..INSTALL_OPERATIONS));
        let host = self.host(node);
        let (reads, ops) = (host.vfs.reads(), host.vfs.ops());
        match in_engine {
            // The engine is filled from the files, and is left with a part of them.
            true => host.set_faults(|faults| faults.read_eio_at = Some(reads + soon % 6)),
            false => host.set_faults(|faults| faults.crash_at = Some(ops + soon)),
        }
    }

    /// The receiver is done with it, one way or the other.
    pub fn installed(&mut self, from: Pid, pid: Pid, is_installed: bool) -> Verdict {
        self.net.installs.retain(|install| *install != (from, pid));
        self.report_transfer(from, pid.node, is_installed);
        let Some(process) = self.process(pid) else { return Ok(()) };
        process.is_importing = false;
        process.upwards.is_installing.store(false, SeqCst);
        let host = self.host(pid.node);
        host.set_faults(|faults| faults.read_eio_at = None);
        match host.inbox().discard() {
            Ok(()) => self.audit(pid.node),
            Err(error) => self.fail(pid.node, &error),
        }
    }

    /// Senders learn that their receivers have ended.
    pub fn give_up_installs(&mut self) -> Verdict {
        for (from, to) in self.net.installs.clone() {
            if self.process(to).is_none() {
                self.installed(from, to, false)?;
            }
        }
        Ok(())
    }

    fn report_transfer(&mut self, from: Pid, to: NodeId, is_installed: bool) {
        self.log_event(format_args!(
            "snapshot of node {} installed on {}: {is_installed}",
            from.node.0, to.0
        ));
        self.count(if is_installed { Counter::Snapshot } else { Counter::SnapshotFailed });
        let installed = is_installed && self.are_connected(from.node, to);
        let micros = if installed { 100..MS } else { SECOND..SECOND + 100 * MS };
        self.within(micros, Due::Post(from, Event::SnapshotSent { to, installed }));
    }
}
