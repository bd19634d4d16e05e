//! The connections under `cluster::rpc::Channel`s. Like TCP, they lose and reorder nothing: envelopes wait while a link is cut,
//! and each end learns by itself that a connection has failed.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::task::Poll;

use cluster::rpc::{Channel, Envelope, Wire};
use cluster::{NodeId, Term};
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use parking_lot::Mutex;

use crate::tasks::Runtime;
use crate::world::{Due, MS, Pid, SECOND, World};

/// An end gives up when nothing has got through to it for so long.
const LINK_TIMEOUT: u64 = 3 * SECOND;
const RETRANSMIT_INTERVAL: u64 = 10 * MS;
/// About what an envelope adds to its body.
const ENVELOPE_BYTES: usize = 12;

/// The sockets of one process.
#[derive(Default)]
pub(crate) struct Sockets {
    all: Mutex<Vec<Weak<Channel>>>,
    dialed: Mutex<Vec<(Arc<Channel>, Arc<Socket>, Term)>>,
    accepted: Mutex<VecDeque<(Arc<Channel>, Term)>>,
    listener: AtomicWaker,
}

impl Sockets {
    /// Handlers and their channels refer to each other until then.
    pub(crate) fn close_all(&self) {
        let all = std::mem::take(&mut *self.all.lock());
        all.iter().filter_map(Weak::upgrade).for_each(|channel| channel.close());
        self.dialed.lock().clear();
        self.accepted.lock().clear();
    }
}

struct Socket {
    runtime: Arc<Runtime>,
    sent: Mutex<Vec<Envelope>>,
    /// It has sent something, or may have closed: a channel spawns a task for that.
    has_news: AtomicBool,
}

impl Wire for Socket {
    fn send(&self, envelope: Envelope) {
        self.sent.lock().push(envelope);
        self.has_news.store(true, Relaxed);
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.has_news.store(true, Relaxed);
        self.runtime.spawn(work);
    }
}

impl Runtime {
    /// As `Net::rpc_channel`. The channel closes if the leader cannot be reached.
    pub fn dial(self: &Arc<Self>, leader: NodeId, term: Term) -> Arc<Channel> {
        let (channel, socket) = self.open_channel(leader);
        self.sockets.dialed.lock().push((channel.clone(), socket, term));
        channel
    }

    /// The next channel that another node has dialed. For one task at a time.
    pub async fn accept(&self) -> (Arc<Channel>, Term) {
        poll_fn(|context| {
            self.sockets.listener.register(context.waker());
            self.sockets.accepted.lock().pop_front().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    fn open_channel(self: &Arc<Self>, peer: NodeId) -> (Arc<Channel>, Arc<Socket>) {
        let socket =
            Arc::new(Socket { runtime: self.clone(), sent: Mutex::default(), has_news: false.into() });
        let channel = Channel::new(peer, socket.clone());
        self.sockets.all.lock().push(Arc::downgrade(&channel));
        (channel, socket)
    }
}

/// An envelope that has been sent.
#[derive(Clone, Debug)]
pub struct Message {
    pub from: NodeId,
    pub to: NodeId,
    pub envelope: Envelope,
}

/// A connection, and which of its ends sends.
#[derive(Clone, Copy)]
pub struct Direction(u64, usize);

pub struct Channels {
    /// Of one envelope.
    pub latency: Range<u64>,
    /// All that is sent while this is not `None`.
    pub recorded: Option<Vec<Message>>,
    /// How many envelopes have been sent, and how many have arrived.
    pub sent: u64,
    pub delivered: u64,
    connections: BTreeMap<u64, [End; 2]>,
    last: u64,
}

impl Default for Channels {
    fn default() -> Channels {
        Channels {
            latency: 100..600,
            recorded: None,
            sent: 0,
            delivered: 0,
            connections: BTreeMap::new(),
            last: 0,
        }
    }
}

struct End {
    pid: Pid,
    channel: Arc<Channel>,
    socket: Arc<Socket>,
    /// What it has sent, with the earliest time of arrival. `None` closes the other end.
    in_flight: VecDeque<(u64, Option<Envelope>)>,
    is_shut: bool,
}

impl End {
    fn new(pid: Pid, (channel, socket): (Arc<Channel>, Arc<Socket>)) -> End {
        End { pid, channel, socket, in_flight: VecDeque::new(), is_shut: false }
    }
}

impl World {
    /// Makes the connections that a process has dialed.
    pub(crate) fn connect(&mut self, pid: Pid) {
        let Some(process) = self.process(pid) else { return };
        let dialed = std::mem::take(&mut *process.tasks.runtime.sockets.dialed.lock());
        for (channel, socket, term) in dialed {
            let peer = self.hosts.get(&channel.peer()).and_then(|host| host.process.as_ref());
            let Some(peer) = peer.filter(|peer| self.are_connected(pid.node, peer.pid.node)) else {
                channel.close();
                continue;
            };
            let runtime = &peer.tasks.runtime;
            let other = End::new(peer.pid, runtime.open_channel(pid.node));
            runtime.sockets.accepted.lock().push_back((other.channel.clone(), term));
            runtime.sockets.listener.wake();
            self.channels.last += 1;
            self.channels.connections.insert(self.channels.last, [End::new(pid, (channel, socket)), other]);
        }
    }

    /// The connections between two nodes fail. `node` notices at once, and `peer` after a while.
    pub fn reset_channels(&mut self, node: NodeId, peer: NodeId, micros: u64) {
        self.log_event(format_args!("node {} loses its channel to node {}", node.0, peer.0));
        for direction in self.directions_where(|_| true) {
            let end = self.sender(direction);
            if end.pid.node == node && end.channel.peer() == peer {
                end.channel.close();
                end.in_flight.clear();
                self.enqueue(direction, micros, None);
            }
        }
    }

    /// Takes what the channels have sent, and notices those that have closed.
    pub(crate) fn send_envelopes(&mut self) {
        let mut due = self.directions_where(|end| end.socket.has_news.load(Relaxed));
        due.retain(|Direction(number, side)| {
            self.processors.backlog(self.channels.connections[number][*side].pid.node, self.now) == 0
        });
        for direction in due {
            let end = self.sender(direction);
            end.socket.has_news.store(false, Relaxed);
            let (pid, to, is_closed) = (end.pid, end.channel.peer(), end.channel.is_closed());
            let mut sent = std::mem::take(&mut *end.socket.sent.lock());
            if sent.is_empty() && !is_closed {
                continue;
            }
            let mut micros = self.random(self.channels.latency.clone()) + self.net.distance(pid.node, to);
            if self.chance(self.net.network_faults.delayed + self.net.network_faults.dropped / 4) {
                micros += self.random(MS..200 * MS);
            }
            if self.process(pid).is_none() {
                sent.clear();
                // A host that has lost its power sends no reset, nor what was in its buffers.
                if self.chance(30) {
                    self.sender(direction).in_flight.clear();
                    micros = self.random(MS..LINK_TIMEOUT);
                }
            }
            self.charge_envelopes(pid.node, &sent);
            for envelope in sent {
                self.note(Message { from: pid.node, to, envelope: envelope.clone() });
                self.enqueue(direction, micros, Some(envelope));
            }
            if is_closed {
                self.enqueue(direction, micros, None);
            }
        }
        self.channels.connections.retain(|_, ends| ends.iter().any(|end| !end.is_shut));
    }

    /// Hands over all that has arrived, before any task runs: it may share a packet.
    pub(crate) fn deliver(&mut self, direction @ Direction(number, side): Direction) {
        let Some(ends) = self.channels.connections.get(&number) else { return };
        let (from, to, channel) = (ends[side].pid.node, ends[1 - side].pid, ends[1 - side].channel.clone());
        let (now, is_cut) = (self.now, self.net.cut.contains(&(from, to.node)));
        let Some(due) = ends[side].in_flight.front().map(|(at, _)| *at).filter(|at| *at <= now) else {
            return;
        };
        let Some(process) = self.process(to) else { return };
        let runtime = process.tasks.runtime.clone();
        if process.paused_until > now || is_cut && now < due + LINK_TIMEOUT {
            return self.after(RETRANSMIT_INTERVAL, Due::Deliver(direction));
        }
        let arrived = self.sender(direction).in_flight.iter().take_while(|(at, _)| *at <= now);
        let arrived = Vec::from_iter(arrived.filter_map(|(_, envelope)| envelope.clone()));
        self.charge_envelopes(to.node, &arrived);
        while let Some((_, envelope)) = self.sender(direction).in_flight.pop_front_if(|(at, _)| *at <= now) {
            self.channels.delivered += 1;
            match envelope.filter(|_| !is_cut) {
                Some(envelope) => runtime.enter(|| channel.receive(envelope)),
                None => channel.close(),
            }
        }
    }

    fn charge_envelopes(&mut self, node: NodeId, packet: &[Envelope]) {
        if !packet.is_empty() {
            let bytes = packet.iter().map(|envelope| ENVELOPE_BYTES + envelope.body.len()).sum();
            self.processors.charge_packet(node, packet.len(), bytes);
        }
    }

    fn enqueue(&mut self, direction: Direction, micros: u64, envelope: Option<Envelope>) {
        let (now, end) = (self.now, self.sender(direction));
        let before = end.in_flight.back().map(|(at, _)| *at);
        let at = before.unwrap_or(0).max(now + micros);
        end.is_shut = envelope.is_none();
        end.in_flight.push_back((at, envelope));
        if before != Some(at) {
            self.after(at - now, Due::Deliver(direction));
        }
    }

    fn note(&mut self, message: Message) {
        let Message { from, to, envelope } = &message;
        self.trace(&[from.0, to.0, envelope.call, crc32c::crc32c(&envelope.body).into()]);
        self.log_event(format_args!("  {}>{} {envelope:?}", from.0, to.0));
        self.channels.sent += 1;
        if let Some(recorded) = &mut self.channels.recorded {
            recorded.push(message);
        }
    }

    fn sender(&mut self, Direction(number, side): Direction) -> &mut End {
        &mut self.channels.connections.get_mut(&number).expect("an end is open")[side]
    }

    /// Of those that are open.
    fn directions_where(&self, wanted: impl Fn(&End) -> bool) -> Vec<Direction> {
        let ends = self.channels.connections.iter().flat_map(|(number, ends)| {
            (0..2)
                .filter(|side| !ends[*side].is_shut && wanted(&ends[*side]))
                .map(|side| Direction(*number, side))
        });
        ends.collect()
    }
}
