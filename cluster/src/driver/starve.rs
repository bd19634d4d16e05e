//! Heartbeats and entries travel separately, so a leader may keep its lease while nothing can commit. The leader then steps
//! down: its clients learn of it, and another node may have better links.
//!
//! A follower is *stalled* when it acknowledges heartbeats, reports no trouble, lacks entries and acknowledges none. One that
//! is busy or full, or gets a snapshot, would do no better under another leader.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Driver, Office};
use crate::NodeId;
use crate::group::Group;
use crate::limits::{BEAT_EVERY, MAX_BATCH_BYTES, SLOWEST_LINK_BYTES, STARVED_FOR};

/// The stalled voters. Time is counted in checks, so that a stall of the leader's own does not count.
pub(super) type Hunger = BTreeMap<NodeId, Starving>;

pub(super) struct Starving {
    /// Entries that it has acknowledged, of all ranges.
    holds: u64,
    lasts: Duration,
}

impl<W> Driver<W> {
    /// To be called every [`BEAT_EVERY`].
    pub(super) fn give_way_if_starved(&mut self) {
        if matches!(self.office, Office::Following) {
            return self.hunger.clear();
        }
        let quorum = self.quorum();
        let voters = quorum.0.iter().flatten();
        self.hunger = voters.filter_map(|node| Some((*node, self.starving(*node)?))).collect();
        if self.hunger.values().all(|starving| starving.lasts < STARVED_FOR) {
            return;
        }
        let uncommitted = self.groups.values().map(Group::uncommitted_bytes).sum::<usize>();
        // What a follower lacks may be one entry, which it acknowledges only as a whole.
        let lag = self.hunger.keys().filter_map(|node| self.follower(*node).lag_bytes).min().unwrap_or(0);
        let slowness = uncommitted.max(lag.min(MAX_BATCH_BYTES as u64) as usize) / SLOWEST_LINK_BYTES;
        let timeout = STARVED_FOR + Duration::from_secs(slowness as u64);
        let is_starved = |node| self.hunger.get(&node).is_some_and(|starving| timeout <= starving.lasts);
        let can_commit = quorum.is_met(|node| node == self.node || self.is_live(node) && !is_starved(node));
        if !can_commit && self.hunger.keys().copied().any(is_starved) {
            tracing::warn!("this node gives up the lead: its beats reach a majority, its entries do not");
            self.give_way();
        }
    }

    fn starving(&self, node: NodeId) -> Option<Starving> {
        let is_excused = self.shared.liveness.trouble(node).is_some() || self.transfers.contains_key(&node);
        if node == self.node || !self.is_live(node) || is_excused {
            return None;
        }
        let (mut holds, mut lacks) = (0, false);
        for group in self.groups.values().filter(|group| group.leads()) {
            let Some((_, matched)) = group.matched().find(|(of, _)| *of == node) else { continue };
            holds += matched;
            lacks |= matched < group.last_index();
        }
        let before = self.hunger.get(&node).filter(|before| before.holds == holds);
        lacks.then(|| Starving {
            holds,
            lasts: before.map_or(Duration::ZERO, |before| before.lasts + BEAT_EVERY),
        })
    }
}
