//! The meta leader's observations, from which [`assess`] computes the cluster's health.
//!
//! It tracks the global ranges itself (`catch_up`), and keeps what the leaders of placed ranges report (`placed::progress`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use storage::engine::RangeId;

use super::Shared;
use crate::NodeId;
use crate::health::{
    Health, Lag, ObservedNode, ObservedNodes, ObservedRange, ReplicaLag, Replication, assess,
};
use crate::limits::{PROGRESS_LIFETIME, SILENCE, UNAVAILABLE_TIMEOUT};
use crate::members::Member;
use crate::proto::placement::Progress;
use crate::transport::Trouble;

/// The reports that have come under this node's lease. The time of a report is that of the survey which it answers.
#[derive(Default)]
pub(super) struct ProgressReports {
    ranges: BTreeMap<RangeId, RangeReport>,
    /// The time of each node's last report, and the replicas that it had yet to fetch.
    missing: BTreeMap<NodeId, (Duration, BTreeSet<RangeId>)>,
}

struct RangeReport {
    last: Option<(Duration, Vec<ReplicaLag>)>,
    /// The range had a leader at the last survey.
    is_served: bool,
    /// When that changed, or the last report came.
    since: Duration,
}

impl ProgressReports {
    /// Takes all placed ranges, each with whether it is served. Returns whether the report of a served one is pending.
    pub(super) fn begin_survey(&mut self, ranges: &BTreeMap<RangeId, bool>, now: Duration) -> bool {
        self.ranges.retain(|range, _| ranges.contains_key(range));
        for (&range, &is_served) in ranges {
            let report =
                self.ranges.entry(range).or_insert(RangeReport { last: None, is_served, since: now });
            if report.is_served != is_served {
                (report.is_served, report.since) = (is_served, now);
            }
        }
        self.ranges
            .values()
            .any(|it| it.is_served && it.replication(true, UNAVAILABLE_TIMEOUT, now) == Replication::Pending)
    }

    /// Ignores what a later report has overtaken.
    pub(super) fn record(&mut self, from: NodeId, progress: Progress) {
        let at = Duration::from_nanos(progress.survey_nanos);
        if self.missing.get(&from).is_none_or(|(known_at, _)| *known_at <= at) {
            self.missing.insert(from, (at, progress.missing.into_iter().map(RangeId).collect()));
        }
        let mut lagging = BTreeMap::<u64, Vec<ReplicaLag>>::new();
        for it in progress.lagging {
            let lag = Lag { entries: it.entries, bytes: it.bytes };
            lagging.entry(it.range).or_default().push(ReplicaLag {
                node: NodeId(it.node),
                lag,
                is_behind: it.is_behind,
            });
        }
        for range in progress.ranges {
            if let Some(report) = self.ranges.get_mut(&RangeId(range)).filter(|report| report.since <= at) {
                (report.last, report.since) = (Some((at, lagging.remove(&range).unwrap_or_default())), at);
            }
        }
    }
}

impl RangeReport {
    /// A leader and its report are expected within `timeout`.
    fn replication(&self, is_served: bool, timeout: Duration, now: Duration) -> Replication {
        match &self.last {
            Some((at, lagging)) if now < *at + PROGRESS_LIFETIME => Replication::Reported(lagging.clone()),
            _ if is_served != self.is_served || now < self.since + timeout => Replication::Pending,
            _ if is_served => Replication::Unreported,
            _ => Replication::Leaderless,
        }
    }
}

impl Shared {
    /// `own` is this node, which must hold the lease.
    pub(crate) fn health(&self, own: NodeId, now: Duration) -> Health {
        assess(own, &self.observe_nodes(own, now), &self.observe_ranges(now))
    }

    fn observe_nodes(&self, own: NodeId, now: Duration) -> ObservedNodes {
        let (members, followers) = (self.members.present(), self.followers.load_full());
        let observe = |member: &Member| {
            let (id, follower) = (member.id, followers.get(&member.id));
            let lag = follower.and_then(|it| Some(Lag { entries: it.lag?, bytes: it.lag_bytes? }));
            let missing = self.reports.lock().missing.get(&id).map(|(_, ranges)| ranges.clone());
            let is_heard_within = |time: Duration| {
                id == own || self.liveness.heard(id).is_some_and(|heard| now < heard.at + time)
            };
            ObservedNode {
                state: member.state,
                is_live: is_heard_within(self.scale(SILENCE)),
                is_silent: !is_heard_within(SILENCE),
                has_full_disk: self.liveness.trouble(id).is_some_and(Trouble::is_disk_space),
                keeps_up: id == own || follower.is_some_and(|it| it.is_caught_up()),
                lag: if id == own { Some(Lag::default()) } else { lag },
                missing: missing.unwrap_or_default(),
                successor: members.iter().find(|other| other.replaces(member)).map(|other| other.id),
            }
        };
        members.iter().map(|member| (member.id, observe(member))).collect()
    }

    fn observe_ranges(&self, now: Duration) -> Vec<ObservedRange> {
        let leaders = self.leaders.lock().clone();
        let (ranges, reports) = (self.ranges.all(), self.reports.lock());
        let observed = ranges.into_iter().map(|(range, descriptor)| {
            let leader = leaders.get(&range).copied();
            let replication = match reports.ranges.get(&range) {
                _ if !descriptor.is_placed() => Replication::Global,
                Some(report) => report.replication(leader.is_some(), self.scale(UNAVAILABLE_TIMEOUT), now),
                None => Replication::Pending,
            };
            ObservedRange { descriptor, leader, replication }
        });
        observed.collect()
    }
}
