//! What each node's work costs, and the one processor that does it.
//!
//! Work is always counted. It takes time only while the processors are `timed`: a node then works in rounds, like an event loop. A
//! round sends what the last one has left, runs all tasks and the loop, and keeps the node busy for the sum of the prices. What
//! arrives meanwhile is charged too, and waits for the next round. So batches form by themselves under load.

use std::collections::BTreeMap;

use cluster::NodeId;

use crate::world::{Due, World};

/// A message, a packet and a byte count at both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    Statement,
    /// A request, a response, or a frame between two loops.
    Message,
    Packet,
    Byte,
    /// One that is written to the engine.
    Key,
    Sync,
}

impl Work {
    /// In nanoseconds, fitted to real nodes (docs/internals/benchmarks.md). A change of these is a commit of its own.
    fn price(self) -> u64 {
        match self {
            Work::Statement => 22_000,
            Work::Message => 5_000,
            Work::Packet => 18_000,
            Work::Byte => 5,
            Work::Key => 4_000,
            Work::Sync => 25_000,
        }
    }
}

/// Of one node, or of several.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage(BTreeMap<Work, u64>);

impl Usage {
    pub fn of(&self, work: Work) -> u64 {
        self.0.get(&work).copied().unwrap_or(0)
    }

    pub fn nanos(&self) -> u64 {
        self.0.iter().map(|(work, count)| work.price() * count).sum()
    }
}

#[derive(Default)]
pub struct Processors {
    pub is_timed: bool,
    /// Since it was last taken.
    pub usage: BTreeMap<NodeId, Usage>,
    rounds: BTreeMap<NodeId, Round>,
}

#[derive(Default)]
struct Round {
    /// Nanoseconds that have not been added to `ends_at` yet.
    charged: u64,
    ends_at: u64,
    /// `Due::RoundEnds` is on the agenda.
    is_planned: bool,
}

impl Processors {
    pub(crate) fn charge(&mut self, node: NodeId, work: Work, count: u64) {
        *self.usage.entry(node).or_default().0.entry(work).or_default() += count;
        if self.is_timed {
            self.rounds.entry(node).or_default().charged += work.price() * count;
        }
    }

    pub(crate) fn charge_packet(&mut self, node: NodeId, messages: usize, bytes: usize) {
        self.charge(node, Work::Packet, 1);
        self.charge(node, Work::Message, messages as u64);
        self.charge(node, Work::Byte, bytes as u64);
    }

    /// Microseconds until the node's last round ends.
    pub(crate) fn busy_for(&self, node: NodeId, now: u64) -> u64 {
        self.rounds.get(&node).map_or(0, |round| round.ends_at.saturating_sub(now))
    }

    /// The same with the work of the round that it is in.
    pub(crate) fn backlog(&self, node: NodeId, now: u64) -> u64 {
        self.busy_for(node, now) + self.rounds.get(&node).map_or(0, |round| round.charged / 1000)
    }
}

impl World {
    /// Nothing more happens at this instant.
    pub(crate) fn close_rounds(&mut self) {
        let (now, mut begun) = (self.now, vec![]);
        for (node, round) in self.processors.rounds.iter_mut().filter(|(_, round)| round.charged >= 1000) {
            round.ends_at = round.ends_at.max(now) + round.charged / 1000;
            round.charged %= 1000;
            begun.extend((!std::mem::replace(&mut round.is_planned, true)).then_some(*node));
        }
        begun.into_iter().for_each(|node| self.end_round(node));
    }

    /// Or later, if the round has grown.
    pub(crate) fn end_round(&mut self, node: NodeId) {
        match self.processors.busy_for(node, self.now) {
            0 => self.processors.rounds.entry(node).or_default().is_planned = false,
            micros => self.after(micros, Due::RoundEnds(node)),
        }
    }
}
