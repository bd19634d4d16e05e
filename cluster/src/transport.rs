//! The messages between nodes, and the transport that sends them. `net` is the real one; the simulator has another.

use std::time::Duration;

use futures::future::BoxFuture;
use raft::eraftpb::Message;
use storage::engine::RangeId;

use crate::proto::placement::{self, Request, Response};
use crate::remote::Fetch;
use crate::snapshot::Export;
use crate::{NodeId, Term};

/// How far a leader had applied each range at one instant of its lease.
pub type TruncationPoint = Vec<(RangeId, u64)>;

/// A message between the loops of two nodes.
#[derive(Clone, Debug, PartialEq)]
pub enum Frame {
    Raft {
        range: RangeId,
        /// From a leader: every replica holds the log up to here.
        retained: u64,
        message: Message,
    },
    /// The leader of the meta group cannot win this range, because the receiver has the longer log: the receiver shall win
    /// it, and hand it over.
    Campaign(RangeId),
    /// From a leader: logs may be truncated up to this point.
    TruncationPoint(TruncationPoint),
    /// Between the meta leader and a replica of placed ranges.
    Placement(placement::Envelope),
}

impl Frame {
    /// About what it takes in memory and on the wire.
    pub fn bytes(&self) -> usize {
        const FIXED: usize = 64;
        match self {
            Frame::Raft { message, .. } => {
                FIXED + message.entries.iter().map(|entry| FIXED + entry.data.len()).sum::<usize>()
            }
            Frame::Campaign(_) => FIXED,
            Frame::TruncationPoint(point) => FIXED + size_of_val(&point[..]),
            Frame::Placement(envelope) => FIXED + prost::Message::encoded_len(envelope),
        }
    }
}

/// What the `liveness` of one node says to another's. Terms are the meta group's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatMessage {
    /// Requests a lease acknowledgement; `sent` is the leader's monotonic clock. A spare node has no vote, and is not about to
    /// get one. `is_in_sync`: the receiver holds all but the most recent commits. `wall_millis` is the cluster's time, and
    /// `clock_offset_millis` tells how far the receiver's wall clock was ahead of it when the leader last read that.
    Heartbeat {
        term: u64,
        sent: Duration,
        serves: Option<Term>,
        is_spare: bool,
        is_in_sync: bool,
        wall_millis: u64,
        clock_offset_millis: Option<i64>,
    },
    /// The lease acknowledgement that a heartbeat requested: the node does not vote for `duration`. A blank node holds no range yet.
    LeaseAck { term: u64, sent: Duration, duration: Duration, is_blank: bool, wall_millis: u64 },
    /// The leader has ended its lease.
    Release { term: u64, successor: Option<NodeId> },
    /// Replies to a heartbeat, with or without a lease acknowledgement: why the node takes no entries now.
    Trouble(Trouble),
}

/// What keeps a node from taking entries that reach it, or soon will; the worst comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// Its loop waits for the disk, or is in a long iteration.
    Busy,
    /// It writes into its reserve.
    DiskLow,
    DiskFull,
}

impl Trouble {
    /// Whether an operator would call the disk full.
    pub fn is_disk_space(self) -> bool {
        self != Trouble::Busy
    }
}

/// The queue towards a node has no room: the frames are dropped, raft sends them again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// Only `wait` blocks, and the loop does not call it. Messages may be lost, duplicated or reordered.
pub trait Transport: Send + Sync + 'static {
    fn heartbeat(&self, to: NodeId, heartbeat: HeartbeatMessage);
    /// All that one iteration has for a node.
    fn send(&self, to: NodeId, frames: Vec<Frame>) -> Result<(), Full>;
    /// However it ends, [`Event::SnapshotSent`](crate::driver::Event::SnapshotSent) has to follow.
    fn send_snapshot(&self, to: NodeId, export: Export);

    /// Steps the fetch to its end, beside the loop.
    fn fetch(&self, fetch: Fetch);

    /// What [`Node::serve_read`](crate::Node::serve_read) answers on another node; `None`: it cannot be reached.
    /// The future ends within a bounded time, and needs no runtime.
    fn read(&self, from: NodeId, request: &Request) -> BoxFuture<'static, Option<Response>>;

    /// Lets time pass before a read is retried; `false`: it is not to be retried.
    fn wait(&self, time: Duration) -> bool;
}
