//! Plans leaders: a picture of the cluster goes in, and moves come out.
//!
//! The planner keeps an *assignment* of ranges to nodes, and each plan has the moves that lead from the picture to it. So leaders
//! return to their nodes after a split has gathered them, and sessions need not move.
//!
//! The `layout` is evened out `by_count` or by load. With `auto`, this module decides when:
//! - It spreads when the meta leader has been busy and another node idle for `spread_delay`, if the sampled commits predict a gain.
//! - It gathers when all work has fitted on one node for `gather_delay`, or a loss has been predicted for `spread_delay`.
//! - Reads are not sampled, so it also gathers when a loss is measured soon after spreading.

mod by_count;
mod layout;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use storage::engine::RangeId;

use super::MIN_GAIN;
use crate::NodeId;
use crate::keys::FIRST_DATA;
pub use by_count::{Led, leader_transfers};
use layout::Layout;

/// Leaders gather when their predicted or measured capacity is below this, in units of one leader's.
const MIN_CAPACITY: f64 = 0.9;
/// The time after spreading in which the throughput is compared with that before. Earlier samples are mixed, and later ones may
/// be of another workload.
const TRIAL: std::ops::Range<Duration> = Duration::from_secs(60)..Duration::from_secs(300);
/// Fewer sampled commits say nothing about the load.
const MIN_SAMPLES: usize = 50;
/// A leader that was moved for its load stays for so many times `spread_delay`. By default that outlasts the samples.
const COOLDOWN_DELAYS: u32 = 4;
/// The samples are looked at so many times per `spread_delay`.
const REVIEWS_PER_DELAY: u32 = 6;

/// `phantom.spread`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpreadMode {
    Auto,
    Off,
    Always,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SpreadSettings {
    pub mode: SpreadMode,
    /// Shares of a node's processors, from 0 to 1.
    pub busy_cpu: f64,
    pub idle_cpu: f64,
    pub spread_delay: Duration,
    pub gather_delay: Duration,
}

pub struct Picture {
    pub now: Duration,
    pub settings: SpreadSettings,
    /// The commits per second of all nodes.
    pub commit_rate: f64,
    pub meta_leader: NodeId,
    /// The meta leader, and the followers that respond and are not leaving.
    pub nodes: BTreeMap<NodeId, NodeLoad>,
    /// Of every range that holds rows.
    pub leaders: BTreeMap<RangeId, NodeId>,
    /// Of the placed ones.
    pub candidates: BTreeMap<RangeId, Candidates>,
}

/// The nodes that may lead a placed range.
#[derive(Clone)]
pub struct Candidates {
    pub nodes: Vec<NodeId>,
    /// They are those of its home region. One of them leads it, unless `phantom.spread` is off.
    pub has_home: bool,
    /// Every node stores it. It stays with the meta leader, which alone grants read leases.
    pub is_read_mostly: bool,
}

/// What the cluster has achieved at some time.
#[derive(Clone, Copy)]
struct Throughput {
    at: Duration,
    commit_rate: f64,
    busiest_cpu: f64,
}

impl Throughput {
    /// Whether there are fewer commits than before spreading, and not just because clients ask for fewer.
    fn fails_trial(self, before: Throughput, busy_cpu: f64) -> bool {
        let expected = before.commit_rate * (self.busiest_cpu / before.busiest_cpu).min(1.0);
        TRIAL.contains(&(self.at - before.at))
            && self.busiest_cpu > busy_cpu
            && self.commit_rate < expected * MIN_CAPACITY
    }
}

impl Picture {
    fn throughput(&self) -> Throughput {
        let busiest_cpu = self.nodes.values().map(|node| node.cpu).fold(0.0, f64::max);
        Throughput { at: self.now, commit_rate: self.commit_rate, busiest_cpu }
    }

    fn may_lead(&self, node: NodeId, range: RangeId) -> bool {
        self.candidates.get(&range).is_none_or(|it| it.nodes.contains(&node))
    }

    fn has_home(&self, range: RangeId) -> bool {
        self.candidates.get(&range).is_some_and(|it| it.has_home)
    }

    fn is_read_mostly(&self, range: RangeId) -> bool {
        self.candidates.get(&range).is_some_and(|it| it.is_read_mostly)
    }
}

#[derive(Clone, Copy)]
pub struct NodeLoad {
    /// From 0 to 1.
    pub cpu: f64,
    /// It runs sessions.
    pub is_open: bool,
    pub can_lead: bool,
}

/// The ranges that one sampled commit wrote.
pub type Commit = BTreeSet<RangeId>;

#[derive(Debug, Default)]
pub struct Plan {
    pub wants_gateways: bool,
    pub moves: Vec<(RangeId, NodeId)>,
    /// The load is to be divided over this many ranges before the next plan.
    pub split_into: Option<usize>,
    pub decisions: Vec<Decision>,
}

#[derive(Debug)]
pub struct Decision {
    pub action: Action,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Spread,
    Gather,
    Move,
    /// Not to spread, although the setting or the load asks for it.
    Stay,
}

impl Action {
    pub const ALL: [Action; 4] = [Action::Spread, Action::Gather, Action::Move, Action::Stay];

    pub fn name(self) -> &'static str {
        ["spread", "gather", "move", "stay"][self as usize]
    }
}

#[derive(Clone, Copy)]
struct Placement {
    node: NodeId,
    since: Duration,
    /// An operator has chosen the node.
    is_pinned: bool,
}

/// How long a condition has held without a break.
#[derive(Default)]
struct Streak(Option<Duration>);

impl Streak {
    fn lasts(&mut self, holds: bool, now: Duration, length: Duration) -> bool {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.is_some_and(|since| now - since >= length)
    }
}

/// See the module.
#[derive(Default)]
pub struct Planner {
    is_spread: bool,
    /// Ranges that are not in it belong to the meta leader.
    assignment: BTreeMap<RangeId, Placement>,
    busy: Streak,
    quiet: Streak,
    losing: Streak,
    before_spread: Option<Throughput>,
    /// The last plan has asked for a split.
    has_split: bool,
    next_review: Duration,
    /// After spreading did not pay.
    next_attempt: Duration,
    /// Is not logged again.
    last_refusal: Option<&'static str>,
    decisions: Vec<Decision>,
}

impl Planner {
    /// An operator has moved a leader. It stays for `gather_delay`, unless its node goes.
    pub fn pin(&mut self, range: RangeId, node: NodeId, now: Duration) -> Decision {
        self.assignment.insert(range, Placement { node, since: now, is_pinned: true });
        Decision {
            action: Action::Move,
            reason: format!("range {} to node {}: pg_move_leader", range.0, node.0),
        }
    }

    /// `commits` is called rarely.
    pub fn plan(&mut self, picture: &Picture, commits: impl FnOnce() -> Vec<Commit>) -> Plan {
        self.expire(picture);
        let mut split_into = None;
        match picture.settings.mode {
            SpreadMode::Off => self.gather_all("phantom.spread is off"),
            SpreadMode::Always => self.spread_always(picture),
            SpreadMode::Auto => split_into = self.follow_load(picture, commits),
        }
        if picture.settings.mode != SpreadMode::Off {
            let mut layout = self.layout(picture, Duration::ZERO);
            let moved = layout.bring_to_replicas(|range| picture.has_home(range));
            self.assign(picture, moved, "it is in the range's region");
        }
        let is_delegated = |placement: &Placement| placement.node != picture.meta_leader;
        Plan {
            wants_gateways: self.is_spread || self.assignment.values().any(is_delegated),
            moves: self.moves(picture),
            split_into,
            decisions: std::mem::take(&mut self.decisions),
        }
    }

    /// Forgets the nodes that have gone, and old pins.
    fn expire(&mut self, picture: &Picture) {
        self.assignment
            .retain(|range, it| picture.leaders.contains_key(range) && picture.may_lead(it.node, *range));
        self.assignment.retain(|range, it| it.is_pinned || !picture.is_read_mostly(*range));
        let before = self.assignment.len();
        self.assignment.retain(|_, placement| picture.nodes.contains_key(&placement.node));
        if self.assignment.len() < before {
            let count = before - self.assignment.len();
            self.decide(
                Action::Move,
                format!("{count} ranges to the meta leader: their node is down or leaving"),
            );
        }
        for placement in self.assignment.values_mut() {
            placement.is_pinned &= picture.now - placement.since < picture.settings.gather_delay;
        }
        if !self.is_spread {
            let expired =
                self.assignment.extract_if(.., |range, it| !it.is_pinned && !picture.has_home(*range));
            let count = expired.filter(|(_, it)| it.node != picture.meta_leader).count();
            if count > 0 {
                self.decide(
                    Action::Move,
                    format!("{count} ranges to the meta leader: pg_move_leader has expired"),
                );
            }
        }
    }

    fn moves(&self, picture: &Picture) -> Vec<(RangeId, NodeId)> {
        let is_ready = |node: &NodeId| picture.nodes.get(node).is_some_and(|it| it.is_open && it.can_lead);
        let to_move = |(range, leader): (&RangeId, &NodeId)| {
            let assigned = self.assignment.get(range).map_or(picture.meta_leader, |placement| placement.node);
            (assigned != *leader && is_ready(&assigned)).then_some((*range, assigned))
        };
        picture.leaders.iter().filter_map(to_move).collect()
    }

    fn spread_always(&mut self, picture: &Picture) {
        if !self.is_spread && picture.nodes.len() > 1 {
            self.spread("phantom.spread is always".to_owned());
        }
        let moved = self.layout(picture, Duration::ZERO).by_count();
        self.assign(picture, moved, "it leads the fewest");
    }

    /// Returns into how many ranges to divide the load.
    fn follow_load(&mut self, picture: &Picture, commits: impl FnOnce() -> Vec<Commit>) -> Option<usize> {
        let (now, settings) = (picture.now, &picture.settings);
        let total: f64 = picture.nodes.values().map(|node| node.cpu).sum();
        if self.quiet.lasts(self.is_spread && total < settings.busy_cpu, now, settings.gather_delay) {
            self.gather(format!("all nodes together use {:.0} % of one node's processors", total * 100.0));
        }
        let has_split = std::mem::take(&mut self.has_split);
        if has_split && !self.is_spread {
            self.try_to_spread(picture, &commits());
        } else if self.is_spread && (has_split || now >= self.next_review) {
            self.review(picture, &commits());
        }
        if !self.busy.lasts(self.is_uneven(picture) && now >= self.next_attempt, now, settings.spread_delay) {
            return None;
        }
        (self.busy, self.has_split) = (Streak::default(), true);
        // A node that is no voter yet gets replicas of the new ranges.
        Some(picture.nodes.len())
    }

    /// Whether a node that leads is busy, and another one could take some of that.
    fn is_uneven(&self, Picture { nodes, settings, meta_leader, .. }: &Picture) -> bool {
        let is_idle = |node: &NodeLoad| node.can_lead && node.cpu < settings.idle_cpu;
        let leaders = nodes.iter().filter(|(id, _)| self.is_spread || *id == meta_leader);
        let mut busy = leaders.filter(|(_, node)| node.cpu > settings.busy_cpu);
        busy.any(|(busy, _)| nodes.iter().any(|(id, node)| id != busy && is_idle(node)))
    }

    fn try_to_spread(&mut self, picture: &Picture, commits: &[Commit]) {
        if commits.len() < MIN_SAMPLES {
            return self.refuse("samples", "the meta leader is busy, but with few commits".to_owned());
        }
        let mut layout = self.layout(picture, Duration::ZERO);
        let (moved, gain) = (layout.by_load(commits), layout.capacity(commits));
        if moved.is_empty() {
            self.refuse(
                "indivisible",
                "the meta leader is busy, but no ranges divide its commits".to_owned(),
            );
        } else if gain < MIN_GAIN {
            self.refuse("cost", format!("spreading would give only {gain:.2} times the capacity"));
        } else {
            let cpu = picture.nodes.get(&picture.meta_leader).map_or(0.0, |node| node.cpu * 100.0);
            self.spread(format!(
                "the meta leader uses {cpu:.0} % of its processors, and spreading should give {gain:.2} times the capacity"
            ));
            self.before_spread = Some(picture.throughput());
            self.assign(picture, moved, "it has the least load");
        }
    }

    fn review(&mut self, picture: &Picture, commits: &[Commit]) {
        let (now, settings) = (picture.now, &picture.settings);
        self.next_review = now + settings.spread_delay / REVIEWS_PER_DELAY;
        let is_known = commits.len() >= MIN_SAMPLES;
        let loss = if is_known { self.loss(picture, commits) } else { None };
        if self.losing.lasts(loss.is_some(), now, settings.spread_delay)
            && let Some(reason) = loss
        {
            self.next_attempt = now + settings.gather_delay;
            return self.gather(reason);
        }
        let mut layout = self.layout(picture, settings.spread_delay * COOLDOWN_DELAYS);
        let before = layout.capacity(commits);
        let moved = if is_known { layout.by_load(commits) } else { vec![] };
        // A move between two nodes that are not the busiest shows no gain.
        if layout.capacity(commits) >= before * MIN_CAPACITY {
            self.assign(picture, moved, "that evens out the load");
        }
    }

    /// Why one leader would do better, if it would.
    fn loss(&self, picture: &Picture, commits: &[Commit]) -> Option<String> {
        let now = picture.throughput();
        if let Some(before) =
            self.before_spread.filter(|before| now.fails_trial(*before, picture.settings.busy_cpu))
        {
            return Some(format!(
                "commits have fallen from {:.0} to {:.0} a second",
                before.commit_rate, now.commit_rate
            ));
        }
        let mut layout = self.layout(picture, Duration::ZERO);
        let present = Some(layout.capacity(commits)).filter(|present| *present < MIN_CAPACITY)?;
        layout.by_load(commits);
        let best = present.max(layout.capacity(commits));
        (best < MIN_CAPACITY)
            .then(|| format!("spreading gives only {best:.2} times the capacity of one leader"))
    }

    /// Ranges that have moved within `cooldown` are fixed.
    fn layout(&self, picture: &Picture, cooldown: Duration) -> Layout {
        let node_of = |range: &RangeId| self.assignment.get(range).map_or(picture.meta_leader, |it| it.node);
        let is_fixed = |it: &Placement| it.is_pinned || picture.now - it.since < cooldown;
        let fixed = self.assignment.iter().filter(|(_, placement)| is_fixed(placement));
        let (read_mostly, others): (Vec<_>, Vec<_>) =
            picture.candidates.iter().partition(|(_, it)| it.is_read_mostly);
        let read_mostly = read_mostly.into_iter().map(|(range, _)| *range);
        Layout {
            leaders: picture.leaders.keys().map(|range| (*range, node_of(range))).collect(),
            fixed: fixed.map(|(range, _)| *range).chain(read_mostly).chain([FIRST_DATA]).collect(),
            targets: picture.nodes.iter().filter(|(_, node)| node.can_lead).map(|(id, _)| *id).collect(),
            allowed: others.into_iter().map(|(range, it)| (*range, it.nodes.clone())).collect(),
        }
    }

    fn assign(&mut self, picture: &Picture, moved: Vec<(RangeId, NodeId)>, why: &str) {
        for (range, node) in moved {
            self.assignment.insert(range, Placement { node, since: picture.now, is_pinned: false });
            self.decide(Action::Move, format!("range {} to node {}: {why}", range.0, node.0));
        }
    }

    fn spread(&mut self, reason: String) {
        (self.is_spread, self.last_refusal) = (true, None);
        (self.quiet, self.losing, self.before_spread) = Default::default();
        self.decide(Action::Spread, reason);
    }

    fn gather(&mut self, reason: String) {
        (self.is_spread, self.has_split, self.busy) = (false, false, Streak::default());
        self.assignment.retain(|_, placement| placement.is_pinned);
        self.decide(Action::Gather, reason);
    }

    /// Pinned ranges too.
    fn gather_all(&mut self, reason: &str) {
        if self.is_spread || !self.assignment.is_empty() {
            self.assignment.clear();
            self.gather(reason.to_owned());
        }
    }

    fn refuse(&mut self, kind: &'static str, reason: String) {
        if self.last_refusal.replace(kind) != Some(kind) {
            self.decide(Action::Stay, reason);
        }
    }

    fn decide(&mut self, action: Action, reason: String) {
        self.decisions.push(Decision { action, reason });
    }
}
