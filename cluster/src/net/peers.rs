//! Outgoing messages. Each peer has a queue of heartbeats and one of frames, each with a task that keeps a connection open
//! while there is something to send. That task encodes, since each connection has its own encoding. What cannot be sent is
//! dropped.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::RwLock;
use tokio::io::WriteHalf;
use tokio::sync::mpsc;

use super::keepalive::{PROBE_EVERY, PendingAck};
use super::link::{Link, Purpose};
use super::{Net, NetError, transfer, wire};
use crate::NodeId;
use crate::limits::{APPEND_MESSAGE_BYTES, LINK_TIMEOUT, MAX_FRAME_QUEUE_BYTES};
use crate::proto::placement::{Request, Response};
use crate::remote::Fetch;
use crate::snapshot::Export;
use crate::transport::{Frame, Full, HeartbeatMessage, Transport};

/// Heartbeats of some seconds, and frames of some thousand iterations.
const MAX_HEARTBEATS: usize = 64;
const MAX_ITERATIONS: usize = 4096;
/// Pause after a connection could not be made.
const REDIAL: Duration = Duration::from_millis(50);
/// What waits is written together up to this size.
const WRITE_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(super) struct Peers(RwLock<BTreeMap<NodeId, Arc<Peer>>>);

struct Peer {
    heartbeats: Queue,
    frames: Queue,
}

enum Outgoing {
    Heartbeat(HeartbeatMessage),
    Frames(Vec<Frame>),
}

impl Outgoing {
    /// About what it takes in memory and on the wire.
    fn bytes(&self) -> usize {
        match self {
            Outgoing::Heartbeat(heartbeat) => size_of_val(heartbeat),
            Outgoing::Frames(frames) => frames.iter().map(Frame::bytes).sum(),
        }
    }

    /// Appends its messages.
    fn put(self, out: &mut Vec<u8>) {
        // A buffer that grew while it was filled would copy the entries again.
        out.reserve(self.bytes());
        match self {
            Outgoing::Heartbeat(heartbeat) => wire::put(out, heartbeat),
            Outgoing::Frames(mut frames) => {
                while !frames.is_empty() {
                    let rest = frames.split_off(frames_of_first_message(&frames));
                    wire::put(out, std::mem::replace(&mut frames, rest));
                }
            }
        }
    }
}

/// A message ends with the frame that fills it.
fn frames_of_first_message(frames: &[Frame]) -> usize {
    let mut bytes = 0;
    let fills = |frame: &Frame| {
        bytes += frame.bytes();
        bytes >= APPEND_MESSAGE_BYTES
    };
    frames.iter().position(fills).map_or(frames.len(), |last| last + 1)
}

struct Queue {
    sender: mpsc::Sender<Outgoing>,
    bytes: Arc<AtomicUsize>,
}

impl Queue {
    /// An empty queue accepts a message of any size.
    fn push(&self, outgoing: Outgoing) -> Result<(), Full> {
        let length = outgoing.bytes();
        let before = self.bytes.fetch_add(length, Relaxed);
        if (before == 0 || before + length <= MAX_FRAME_QUEUE_BYTES) && self.sender.try_send(outgoing).is_ok()
        {
            return Ok(());
        }
        self.bytes.fetch_sub(length, Relaxed);
        Err(Full)
    }
}

impl Transport for Net {
    fn heartbeat(&self, to: NodeId, heartbeat: HeartbeatMessage) {
        // The next heartbeat supersedes a dropped one.
        let _ = self.peer(to).map(|peer| peer.heartbeats.push(Outgoing::Heartbeat(heartbeat)));
    }

    fn send(&self, to: NodeId, frames: Vec<Frame>) -> Result<(), Full> {
        let queued = self.peer(to).ok_or(Full).and_then(|peer| peer.frames.push(Outgoing::Frames(frames)));
        self.dropped_frames.fetch_add(u64::from(queued.is_err()), Relaxed);
        queued
    }

    fn send_snapshot(&self, to: NodeId, export: Export) {
        if let Some(net) = self.own.upgrade() {
            self.rpc.spawn(transfer::send(net, to, export));
        }
    }

    fn fetch(&self, fetch: Fetch) {
        if let Some(net) = self.own.upgrade() {
            self.reads.spawn(net.run_fetch(fetch));
        }
    }

    fn read(&self, from: NodeId, request: &Request) -> BoxFuture<'static, Option<Response>> {
        self.read_from(from, request)
    }

    fn wait(&self, time: Duration) -> bool {
        std::thread::sleep(time);
        !self.stops.lock().is_empty() && !crate::rpc::is_interrupted()
    }
}

impl Net {
    fn peer(&self, to: NodeId) -> Option<Arc<Peer>> {
        if let Some(peer) = self.peers.0.read().get(&to) {
            return Some(peer.clone());
        }
        let net = self.own.upgrade()?;
        let queue = |purpose, room, runtime: &tokio::runtime::Handle| {
            let ((sender, queue), bytes) = (mpsc::channel(room), Arc::default());
            runtime.spawn(Writer { net: net.clone(), to, purpose, queue, bytes: Arc::clone(&bytes) }.run());
            Queue { sender, bytes }
        };
        let new = || Peer {
            heartbeats: queue(Purpose::Heartbeats, MAX_HEARTBEATS, &self.heartbeat),
            frames: queue(Purpose::Frames, MAX_ITERATIONS, &self.rpc),
        };
        Some(self.peers.0.write().entry(to).or_insert_with(|| Arc::new(new())).clone())
    }
}

struct Writer {
    net: Arc<Net>,
    to: NodeId,
    purpose: Purpose,
    queue: mpsc::Receiver<Outgoing>,
    bytes: Arc<AtomicUsize>,
}

impl Writer {
    /// Reports a node that cannot be reached once for each reason, and again when it is back.
    async fn run(mut self) {
        let (node, mut reported) = (self.to.0, None);
        let is_teller = self.purpose == Purpose::Heartbeats;
        while let Some(first) = self.next().await {
            match self.net.dial(self.to, self.purpose).await {
                Ok(link) => {
                    if reported.take().is_some() && is_teller {
                        tracing::info!(node, "a node can be reached again");
                    }
                    let error = self.carry(link, first).await;
                    tracing::debug!(node, ?error, "a connection to a node has ended");
                }
                Err(error) => {
                    let is_news = reported.replace(error.to_string()) != Some(error.to_string());
                    if is_news && is_teller && !matches!(error, NetError::Node(_)) {
                        tracing::warn!(node, %error, "a node cannot be reached");
                    }
                    self.drop_all();
                    tokio::time::sleep(REDIAL).await;
                }
            }
        }
    }

    /// That the other end is gone must be known before the next message is lost to it.
    async fn carry(&mut self, link: Link, first: Outgoing) -> io::Result<()> {
        // So that the operating system, too, lets go of what it holds for the connection.
        link.give_up_after(LINK_TIMEOUT)?;
        let ((back, forth), pending_ack) = (tokio::io::split(link), PendingAck::default());
        tokio::select! {
            biased;
            lost = pending_ack.watch(back) => lost,
            failed = self.write_all(forth, &pending_ack, first) => failed,
        }
    }

    async fn write_all(
        &mut self,
        mut link: WriteHalf<Link>,
        pending_ack: &PendingAck,
        first: Outgoing,
    ) -> io::Result<()> {
        let mut out = vec![];
        first.put(&mut out);
        let mut probes = tokio::time::interval(PROBE_EVERY);
        probes.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            while out.len() < WRITE_BYTES
                && let Some(more) = self.waiting()
            {
                more.put(&mut out);
            }
            pending_ack.write(&mut link, &out).await?;
            self.net.sent_bytes.fetch_add(out.len() as u64, Relaxed);
            out.clear();
            out.shrink_to(2 * WRITE_BYTES);
            tokio::select! {
                biased;
                Some(next) = self.next() => next.put(&mut out),
                _ = probes.tick() => out.extend(wire::empty_message()),
            }
        }
    }

    async fn next(&mut self) -> Option<Outgoing> {
        self.queue.recv().await.inspect(|outgoing| self.taken(outgoing))
    }

    fn waiting(&mut self) -> Option<Outgoing> {
        self.queue.try_recv().ok().inspect(|outgoing| self.taken(outgoing))
    }

    fn taken(&self, outgoing: &Outgoing) {
        self.bytes.fetch_sub(outgoing.bytes(), Relaxed);
    }

    fn drop_all(&mut self) {
        let dropped = 1 + std::iter::from_fn(|| self.waiting()).count() as u64;
        if self.purpose == Purpose::Frames {
            self.net.dropped_frames.fetch_add(dropped, Relaxed);
        }
    }
}
