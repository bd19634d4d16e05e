//! The simulated network: it delivers the messages between two nodes in order, unless a fault is injected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cluster::driver::Event;
use cluster::members::MemberState;
use cluster::proto::placement::{Request, Response};
use cluster::remote::Fetch;
use cluster::snapshot::Export;
use cluster::transport::{Frame, Full, HeartbeatMessage, Transport};
use cluster::{Node, NodeId};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use storage::engine::RangeId;

use crate::report::Counter;
use crate::world::{Due, MS, Pid, SECOND, Verdict, World};

#[derive(Clone)]
enum Payload {
    HeartbeatMessage(HeartbeatMessage),
    Frames(Vec<Frame>),
}

#[derive(Clone)]
pub struct Packet {
    from: NodeId,
    to: NodeId,
    payload: Payload,
}

/// The transport of one process: it holds what was said until the world takes it.
pub struct Wire {
    node: NodeId,
    reachable: Arc<Mutex<Reachable>>,
    fetches: Mutex<Vec<Fetch>>,
    said: Mutex<Vec<(NodeId, Payload)>>,
    snapshots: Mutex<Vec<(NodeId, Export)>>,
    /// The next frames find no room.
    is_full: AtomicBool,
}

/// Whom a remote read reaches. It takes no time: its caller blocks, which one thread cannot simulate.
#[derive(Default)]
pub struct Reachable {
    nodes: BTreeMap<NodeId, Weak<Node>>,
    cut: BTreeSet<(NodeId, NodeId)>,
}

impl Wire {
    pub fn new(node: NodeId, reachable: Arc<Mutex<Reachable>>) -> Wire {
        let (fetches, said, snapshots, is_full) = Default::default();
        Wire { node, reachable, fetches, said, snapshots, is_full }
    }
}

impl Transport for Wire {
    fn heartbeat(&self, to: NodeId, heartbeat: HeartbeatMessage) {
        self.said.lock().push((to, Payload::HeartbeatMessage(heartbeat)));
    }

    fn send(&self, to: NodeId, frames: Vec<Frame>) -> Result<(), Full> {
        if self.is_full.swap(false, SeqCst) {
            return Err(Full);
        }
        self.said.lock().push((to, Payload::Frames(frames)));
        Ok(())
    }

    fn send_snapshot(&self, to: NodeId, export: Export) {
        self.snapshots.lock().push((to, export));
    }

    fn fetch(&self, fetch: Fetch) {
        self.fetches.lock().push(fetch);
    }

    fn read(&self, from: NodeId, request: &Request) -> BoxFuture<'static, Option<Response>> {
        let reachable = self.reachable.lock();
        let is_cut = [(self.node, from), (from, self.node)].iter().any(|link| reachable.cut.contains(link));
        let node = reachable.nodes.get(&from).filter(|_| !is_cut).and_then(Weak::upgrade);
        Box::pin(std::future::ready(node.map(|node| node.serve_read(request))))
    }

    fn wait(&self, _: Duration) -> bool {
        false
    }
}

/// In percent of the packets.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct NetworkFaults {
    pub dropped: u64,
    pub delayed: u64,
    pub reordered: u64,
    pub repeated: u64,
}

#[derive(Default)]
pub struct Net {
    pub network_faults: NetworkFaults,
    pub reachable: Arc<Mutex<Reachable>>,
    /// Nothing passes from the first node to the second.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// Heartbeats and snapshots pass from the first node to the second, frames do not.
    pub muffled: BTreeSet<(NodeId, NodeId)>,
    /// A node hears nothing of a range, and so falls behind in that one alone.
    pub skewed: BTreeSet<(NodeId, RangeId)>,
    /// Bytes a second that reach a node, of frames and of snapshots.
    pub slow: BTreeMap<NodeId, u64>,
    /// Microseconds that every packet takes longer, as between distant regions.
    pub latency: u64,
    /// The same for the packets and calls to and from some nodes.
    pub distances: BTreeMap<NodeId, u64>,
    /// Packets of frames that have been sent.
    pub frames: u64,
    /// Heartbeats too, counted for the sender and for the receiver.
    pub packets: BTreeMap<NodeId, u64>,
    /// Snapshots, by sender and receiver, for whose installation the sender waits.
    pub installs: Vec<(Pid, Pid)>,
    /// When the last packet of a connection arrives; heartbeats have their own.
    busy_until: BTreeMap<(NodeId, NodeId, bool), u64>,
}

impl Payload {
    /// Its messages, and about their bytes.
    fn size(&self) -> (usize, usize) {
        match self {
            Payload::HeartbeatMessage(heartbeat) => (1, size_of_val(heartbeat)),
            Payload::Frames(frames) => (frames.len(), frames.iter().map(Frame::bytes).sum()),
        }
    }
}

impl Net {
    pub(crate) fn distance(&self, from: NodeId, to: NodeId) -> u64 {
        [from, to].iter().filter(|_| from != to).filter_map(|node| self.distances.get(node)).sum()
    }

    /// How long so many bytes take on the link to a node.
    pub fn transmission_time(&self, to: NodeId, bytes: usize) -> u64 {
        self.slow.get(&to).map_or(0, |rate| bytes as u64 * SECOND / rate)
    }
}

impl World {
    /// Sends the messages of a process.
    pub fn transmit(&mut self, pid: Pid) {
        let Some(process) = self.process(pid) else { return };
        let said = std::mem::take(&mut *process.wire.said.lock());
        let snapshots = std::mem::take(&mut *process.wire.snapshots.lock());
        let fetches = std::mem::take(&mut *process.wire.fetches.lock());
        fetches.into_iter().for_each(|fetch| self.within(MS..5 * MS, Due::Fetch(pid, Box::new(fetch))));
        if !said.is_empty() && self.chance(self.net.network_faults.dropped / 4) {
            self.process(pid).expect("the process is running").wire.is_full.store(true, SeqCst);
            self.count(Counter::QueueFull);
        }
        said.into_iter().for_each(|(to, payload)| self.send(Packet { from: pid.node, to, payload }));
        snapshots.into_iter().for_each(|(to, export)| self.begin_transfer(pid, to, export));
    }

    /// Called with the timers, and when a process starts or ends.
    pub fn update_reachable(&mut self) {
        let running = self.processes().filter(|process| process.paused_until <= self.now);
        let nodes = running.map(|process| (process.pid.node, Arc::downgrade(&process.node))).collect();
        *self.net.reachable.lock() = Reachable { nodes, cut: self.net.cut.clone() };
    }

    fn send(&mut self, mut packet: Packet) {
        let network_faults = self.net.network_faults;
        [packet.from, packet.to].into_iter().for_each(|node| *self.net.packets.entry(node).or_default() += 1);
        let (messages, bytes) = packet.payload.size();
        self.processors.charge_packet(packet.from, messages, bytes);
        if self.net.cut.contains(&(packet.from, packet.to)) {
            return;
        }
        if let Payload::Frames(frames) = &mut packet.payload {
            self.net.frames += 1;
            let is_skewed = |range: &RangeId| self.net.skewed.contains(&(packet.to, *range));
            frames.retain(|frame| !matches!(frame, Frame::Raft { range, .. } if is_skewed(range)));
            if frames.is_empty() || self.net.muffled.contains(&(packet.from, packet.to)) {
                return;
            }
        }
        if self.chance(network_faults.dropped) {
            return self.count(Counter::Dropped);
        }
        if self.chance(network_faults.repeated) {
            self.count(Counter::Repeated);
            self.within(100..1500 * MS, Due::Arrive(packet.clone()));
        }
        if self.chance(network_faults.reordered) {
            self.count(Counter::Reordered);
            let max = if self.chance(10) { 2000 * MS } else { 100 * MS };
            return self.within(MS..max, Due::Arrive(packet));
        }
        let mut micros = self.net.latency + self.net.distance(packet.from, packet.to) + self.random(100..600);
        // Heartbeats have a thread of their own, which does not wait for the others.
        if matches!(packet.payload, Payload::Frames(_)) {
            micros += self.processors.backlog(packet.from, self.now);
        }
        if self.chance(network_faults.delayed) {
            self.count(Counter::Delayed);
            micros += self.random(MS..400 * MS);
        }
        let connection = (packet.from, packet.to, matches!(packet.payload, Payload::HeartbeatMessage(_)));
        let transmission = match &packet.payload {
            Payload::Frames(frames) => {
                self.net.transmission_time(packet.to, frames.iter().map(Frame::bytes).sum())
            }
            Payload::HeartbeatMessage(_) => 0,
        };
        let at = self.net.busy_until.entry(connection).or_default();
        *at = (self.now + micros).max(*at) + transmission;
        let micros = *at - self.now;
        self.after(micros, Due::Arrive(packet));
    }

    /// What was meant for one process may reach the next one.
    pub fn arrive(&mut self, packet: Packet) -> Verdict {
        let Some(process) = self.hosts.get(&packet.to).and_then(|host| host.process.as_ref()) else {
            return Ok(());
        };
        let (pid, shared) = (process.pid, process.driver.shared().clone());
        if process.paused_until > self.now {
            self.after((process.paused_until - self.now).min(100 * MS), Due::Arrive(packet));
            return Ok(());
        }
        if shared.members.all().get(&packet.from).is_some_and(|from| from.state == MemberState::Removed) {
            return Ok(());
        }
        self.log_event(format_args!("  {packet}"));
        let (messages, bytes) = packet.payload.size();
        self.processors.charge_packet(packet.to, messages, bytes);
        match packet.payload {
            Payload::Frames(frames) => self.post(pid, Event::Frames(packet.from, frames)),
            Payload::HeartbeatMessage(heartbeat) => {
                shared.liveness.receive(packet.from, heartbeat);
                self.transmit(pid);
                self.check_leases()
            }
        }
    }

    pub fn are_connected(&self, a: NodeId, b: NodeId) -> bool {
        !self.net.cut.contains(&(a, b)) && !self.net.cut.contains(&(b, a))
    }
}

impl std::fmt::Display for Packet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}>{}", self.from.0, self.to.0)?;
        let frames = match &self.payload {
            Payload::HeartbeatMessage(heartbeat) => return write!(f, " {heartbeat:?}"),
            Payload::Frames(frames) => frames,
        };
        frames.iter().try_for_each(|frame| match frame {
            Frame::Raft { range, message: m, .. } => {
                let (count, no) = (m.entries.len(), if m.reject { " no" } else { "" });
                write!(
                    f,
                    " [r{} {:?} t{} i{}+{count} c{}{no}]",
                    range.0, m.msg_type, m.term, m.index, m.commit
                )
            }
            other => write!(f, " {other:?}"),
        })
    }
}
