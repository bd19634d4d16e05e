//! Placed ranges: those with replicas of their own, which the meta leader need not store.
//!
//! - Each node learns of them from the `directory` in the meta group, and from its own replicas.
//! - The meta leader has one voter lead each of them (`assign`). That node wins the range and writes the assignment into its log
//!   as a fence (`lead`). No node serves an assignment that is older than the fence, so nothing of an earlier one commits later.
//! - The meta leader's proposals and changes of replicas go to that node (`forward`, `change`). If no answer comes, it makes a
//!   new assignment and repeats them: a batch may be applied twice, but its outcome is known for as long as the lease lasts.
//! - A node fetches the `replicas` that the directory gives it, and removes those that it takes away.
//! - A replica serves its own node's reads only while it is `readable`.
//! - Each node reports the `progress` of the replicas that it leads.
//! - A meta leader that is cut off from a range's majority hands over to a voter with better `connectivity`.
//! - An operator can `reset` a range that has lost its majority.
//!
//! Whatever a replica cannot make sense of, it ends by removing its data and fetching a snapshot. Its log and its vote stay.

mod assign;
mod change;
mod connectivity;
mod directory;
mod forward;
mod lead;
mod progress;
mod readable;
mod replicas;
mod reset;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use storage::engine::RangeId;

use super::Driver;
use crate::proto::placement::Envelope;
use crate::proto::placement::envelope::Kind;
use crate::{Descriptor, NodeId, Result, Term};
pub use change::Change;
pub(crate) use lead::Fence;

pub(super) struct PlacedRanges<W> {
    directory: directory::Directory,
    assignments: assign::Assignments<W>,
    leads: lead::Leads,
    replicas: replicas::Replicas,
    surveys: progress::SurveyState,
    /// The nodes that have replied to a probe since the last survey.
    probe_replies: BTreeSet<NodeId>,
    /// Local replicas that are not readable, or may have ceased to be.
    unreadable: BTreeSet<RangeId>,
    /// The ranges that this node is to be the only voter of.
    resets: Vec<Descriptor>,
    /// What this node has said to itself, as meta leader and as replica.
    loopback: VecDeque<Envelope>,
}

impl<W> Default for PlacedRanges<W> {
    fn default() -> PlacedRanges<W> {
        let (directory, assignments, leads, replicas, surveys, probe_replies, unreadable, resets, loopback) =
            Default::default();
        PlacedRanges {
            directory,
            assignments,
            leads,
            replicas,
            surveys,
            probe_replies,
            unreadable,
            resets,
            loopback,
        }
    }
}

impl<W> Driver<W> {
    pub(super) fn on_placement(&mut self, from: NodeId, mut envelope: Envelope) {
        match envelope.kind.take() {
            Some(Kind::Assign(assign)) => self.on_assign(from, &envelope, assign),
            Some(Kind::Propose(propose)) => self.on_propose(from, &envelope, propose),
            Some(Kind::Survey(survey)) => self.on_survey(from, &envelope, survey),
            Some(Kind::Reset(descriptor)) => self.on_reset(Term(envelope.term), &descriptor),
            Some(Kind::Probe(_)) => self.on_probe(from),
            Some(Kind::ProbeReply(_)) => _ = self.placed.probe_replies.insert(from),
            Some(answer) if self.lease().is_some_and(|lease| lease.term().0 == envelope.term) => {
                self.learn_reported(&envelope.descriptors);
                self.on_answer(from, &envelope, answer);
            }
            Some(_) | None => {}
        }
    }

    fn send_placement(&mut self, to: NodeId, envelope: Envelope) {
        match to == self.node {
            true => self.placed.loopback.push_back(envelope),
            false => self.work.task.post(to, crate::transport::Frame::Placement(envelope)),
        }
    }

    /// Before the groups are collected.
    pub(super) fn step_placed(&mut self) {
        while let Some(envelope) = self.placed.loopback.pop_front() {
            self.on_placement(self.node, envelope);
        }
        self.refresh_readable();
    }

    /// When nothing waits to be appended or applied. Returns whether there is more to do.
    pub(super) fn settle_placed(&mut self) -> Result<bool> {
        if self.shared.ranges.has_placed() {
            self.reset_replicas()?;
            self.settle_replicas()?;
            self.record_directory();
            self.assign_new_ranges();
            self.refresh_readable();
        }
        Ok(!self.placed.loopback.is_empty() || self.work.task.has_frames())
    }

    /// Also while the node is quiesced: it looks only at the ranges that wait for something.
    pub(super) fn tick_placed(&mut self, now: Duration) {
        self.watch_blocked(now);
        if self.shared.ranges.has_placed() {
            self.look_after_assignments(now);
            self.look_after_leads(now);
            self.fetch_next(now);
        } else {
            if self.doubts_connectivity() {
                self.look_after_assignments(now);
            }
            self.presume_replicas();
        }
    }
}
