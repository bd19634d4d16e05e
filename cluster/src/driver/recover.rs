//! When a majority is lost permanently: one node's disk becomes a cluster of its own.
//!
//! Every entry of its log counts as committed, since any of them may have been acknowledged. What only the others had is
//! lost, and with it the entries that have it as a prerequisite. A placed range that it does not store comes back empty. The others are
//! removed, and the caller gives the cluster a new name (`Identity::secede`).

use std::collections::BTreeMap;
use std::sync::Arc;

use storage::Ts;
use storage::engine::{ApplyState, Engine as _, RangeId, Snapshot as _, Space, WriteBatch};
use storage::log::{HardState, LogBatch};

use super::{Driver, Fence};
use crate::descriptor::{Placed, Replica, Role};
use crate::keys::{self, META};
use crate::members::{Member, MemberState};
use crate::{Descriptor, Error, NodeId, Result};

/// A recovery skips a terabyte of LSNs, because the other nodes may have issued more than this one knows.
const LOST_LSNS: u64 = 1 << 40;

/// What a recovery has to go by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The members that it removes.
    pub others: Vec<Member>,
    pub voters: Vec<NodeId>,
    /// With several, each is as far as its own log goes.
    pub data_ranges: usize,
    /// Of all its logs, since the bootstrap: shows which of two nodes knows more.
    pub entries: u64,
    /// Entries that this node holds without knowing whether they were committed.
    pub uncertain_entries: u64,
    /// The limit of the timestamp oracle as this node knows it: up to two seconds ahead of the last commit that it had heard of.
    pub known_until: Ts,
    /// The placed ranges that this node does not store.
    pub lost: Vec<Arc<Descriptor>>,
    /// Those that have left this node, but whose rows it still has as they were then.
    pub outdated: Vec<Arc<Descriptor>>,
}

impl<W> Driver<W> {
    /// Changes nothing.
    pub fn survey(&self) -> Result<Recovery> {
        let what = "this node has not received any data yet".to_owned();
        let meta = self.shared.ranges.get(META).ok_or(Error::Mismatch { range: META, what })?;
        let mut others = self.shared.members.present();
        others.retain(|member| member.id != self.node);
        let uncertain_entries =
            self.groups.values().map(|group| group.last_index() - group.applied_index()).sum();
        let entries = self.groups.values().map(|group| group.last_index()).sum();
        let known_until = Ts(keys::get_u64(&self.engine.snapshot(), &keys::tso_limit())?.unwrap_or(0));
        let data_ranges = self.groups.len().saturating_sub(1);
        let (voters, lost) = (meta.voters(), self.lost_ranges());
        let is_whole_loss =
            |range: &Descriptor| lost.iter().any(|it| (it.range, &it.spans) == (range.range, &range.spans));
        let mut outdated = Vec::from_iter(self.shared.ranges.all().into_values());
        outdated.retain(|range| range.is_placed() && !range.has_replica(self.node) && !is_whole_loss(range));
        Ok(Recovery { others, voters, data_ranges, entries, uncertain_entries, known_until, lost, outdated })
    }

    /// With the keys that no replica of this node has. One that is behind may have some of them.
    fn lost_ranges(&self) -> Vec<Arc<Descriptor>> {
        let own = self.groups.keys().filter_map(|range| self.own_descriptor(*range));
        let held = own.flat_map(|own| own.spans.iter().cloned()).collect();
        let rest = |known: Arc<Descriptor>| Descriptor {
            spans: known.spans.difference(&held),
            ..Descriptor::clone(&known)
        };
        self.shared
            .ranges
            .all()
            .into_values()
            .map(rest)
            .filter(|rest| !rest.spans.is_empty())
            .map(Arc::new)
            .collect()
    }

    /// For a driver that was just opened. If it is interrupted it can be done again.
    pub fn recover_alone(mut self) -> Result<()> {
        self.commit_everything()?;
        self.replay()?;
        self.drop_blocked_entries()?;
        let mut iteration: Vec<(RangeId, WriteBatch, ApplyState)> = vec![];
        let ranges = self.recovered_ranges();
        // A single range of data goes back to an earlier state of the cluster. Several may come to one that never existed.
        let may_tear = ranges.keys().any(|range| *range > keys::FIRST_DATA);
        let known_until = keys::get_u64(&self.engine.snapshot(), &keys::tso_limit())?.unwrap_or(0);
        let lsn_limit = keys::stored_lsn_limit(&self.engine.snapshot())?;
        for (range, mut descriptor) in ranges {
            let own = descriptor.replicas.iter().find(|replica| replica.node == self.node);
            let what = "this node has been taken out of it".to_owned();
            let own = own.copied().or(descriptor.is_placed().then_some(Replica {
                node: self.node,
                replica: 1,
                role: Role::Voter,
            }));
            descriptor.replicas =
                vec![Replica { role: Role::Voter, ..own.ok_or(Error::Mismatch { range, what })? }];
            descriptor.conf_version += 1;
            descriptor.placed = descriptor.placed.map(|_| Placed::default());
            let mut batch = descriptor.stored();
            if descriptor.is_placed() {
                Fence::default().put(&mut batch, range);
            }
            if range == META {
                batch.delete_range(Space::Data, &keys::directory().lo, &keys::directory().hi);
                keys::put(&mut batch, keys::recovered_alone(), &known_until.to_be_bytes());
            }
            if let Some(limit) = lsn_limit.filter(|_| range == META) {
                keys::put(&mut batch, keys::lsn_limit(), &(limit + LOST_LSNS).to_be_bytes());
            }
            if range == META && may_tear {
                keys::put(&mut batch, keys::data_loss(), &known_until.to_be_bytes());
                keys::put(&mut batch, keys::torn_recovery(), &known_until.to_be_bytes());
            }
            for mut member in self.shared.members.present().into_iter().filter(|_| range == META) {
                member.state =
                    if member.id == self.node { MemberState::Active } else { MemberState::Removed };
                member.put(&mut batch);
            }
            // Behind the log of a replica that this node once had.
            let logged = self.log.lock().state(range).map(|log| (log.last, log.hard_state.term));
            let (last, term) = logged.unwrap_or_default();
            let empty = ApplyState { applied: last + 1, term: term + 1 };
            iteration.push((range, batch, self.engine.snapshot().state(range)?.unwrap_or(empty)));
        }
        self.engine.apply(
            &iteration.iter().map(|(range, batch, state)| (*range, batch, *state)).collect::<Vec<_>>(),
        )?;
        Ok(self.engine.checkpoint()?)
    }

    /// This node's replicas, and an empty range for all other keys. The directory is built again from them.
    fn recovered_ranges(&self) -> BTreeMap<RangeId, Descriptor> {
        let own = self.groups.keys().filter_map(|range| self.own_descriptor(*range));
        let mut ranges = BTreeMap::from_iter(own.map(|own| (own.range, Descriptor::clone(own))));
        for lost in self.lost_ranges() {
            match ranges.get_mut(&lost.range) {
                Some(own) => own.spans = own.spans.iter().chain(lost.spans.iter()).cloned().collect(),
                None => drop(ranges.insert(lost.range, Descriptor::clone(&lost))),
            }
        }
        ranges
    }

    /// Ends each log before the first entry that can never be applied.
    fn drop_blocked_entries(&mut self) -> Result<()> {
        self.engine.checkpoint()?;
        let (mut log, mut batch) = (self.log.lock(), LogBatch::new());
        for group in self.groups.values().filter(|group| group.has_unapplied_commits()) {
            let state = self.engine.snapshot().state(group.range)?.unwrap_or_default();
            let hard_state = log.state(group.range).map(|state| state.hard_state).unwrap_or_default();
            batch.install_snapshot(group.range, state.applied, state.term);
            batch.hard_state(group.range, HardState { commit: state.applied, ..hard_state });
        }
        log.append(&batch)?;
        Ok(log.sync()?)
    }

    fn commit_everything(&mut self) -> Result<()> {
        let (mut log, mut batch) = (self.log.lock(), LogBatch::new());
        for range in log.groups() {
            let Some(state) = log.state(range) else { continue };
            batch.hard_state(range, HardState { commit: state.last, ..state.hard_state });
        }
        log.append(&batch)?;
        Ok(log.sync()?)
    }
}
