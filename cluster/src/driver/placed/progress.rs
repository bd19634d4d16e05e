//! A node's part in the health of placed ranges. Each survey tells it whether they let it be ready, and it answers with the
//! progress of the replicas that it leads. A voter is *behind* if it lacks what was committed at the survey before.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use storage::engine::RangeId;

use crate::descriptor::Role;
use crate::driver::Driver;
use crate::group::Group;
use crate::limits::{EARLY_SURVEY_INTERVAL, SURVEY_INTERVAL};
use crate::proto::placement::progress::Lagging;
use crate::proto::placement::survey::Readiness;
use crate::proto::placement::{Progress, Survey};
use crate::{NodeId, health};

/// After a start, one survey notes what is committed, the second has it compared, and only the third brings a valid verdict.
const VERDICT_DELAY: Duration = EARLY_SURVEY_INTERVAL.saturating_mul(2);
/// A node that is ready stays so through one bad verdict, which a large commit or a split can cause.
const READY_FOR: Duration = SURVEY_INTERVAL.saturating_add(EARLY_SURVEY_INTERVAL);

#[derive(Default)]
pub(super) struct SurveyState {
    /// The index of the fence and the applied index of each range that this node served at the last survey.
    applied: BTreeMap<RangeId, (u64, u64)>,
    first_survey_at: Option<Duration>,
    ready_until: Duration,
}

impl From<health::Readiness> for Readiness {
    fn from(readiness: health::Readiness) -> Readiness {
        match readiness {
            health::Readiness::Ready => Readiness::Ready,
            health::Readiness::Undecided => Readiness::Undecided,
            health::Readiness::CatchingUp => Readiness::CatchingUp,
        }
    }
}

impl<W> Driver<W> {
    /// A node that has caught up before any range is placed does not have to wait for a verdict when the first one is.
    pub(super) fn presume_replicas(&self) {
        if !self.shared.has_replicas.load(SeqCst) && self.shared.liveness.is_caught_up() {
            self.shared.has_replicas.store(true, SeqCst);
        }
    }

    /// `served` has the ranges that this node serves, each with the index of its fence.
    pub(super) fn answer_survey(&mut self, survey: &Survey, served: Vec<(RangeId, u64)>) -> Progress {
        let (missing, now) = (self.missing_voters(), self.env.mono());
        let (state, has_replicas) = (&mut self.placed.surveys, &self.shared.has_replicas);
        let is_starting = now < *state.first_survey_at.get_or_insert(now) + VERDICT_DELAY;
        match survey.readiness() {
            Readiness::CatchingUp if state.ready_until <= now => has_replicas.store(false, SeqCst),
            Readiness::CatchingUp | Readiness::Unspecified => {}
            verdict @ (Readiness::Ready | Readiness::Undecided) => {
                state.ready_until = now + READY_FOR;
                has_replicas.fetch_or(verdict == Readiness::Ready && !is_starting, SeqCst);
            }
        }
        let missing = missing.into_iter().map(|range| range.0).collect();
        let mut progress =
            Progress { survey_nanos: survey.sent_nanos, missing, is_starting, ..Progress::default() };
        self.report_served(served, &mut progress);
        progress
    }

    fn report_served(&mut self, served: Vec<(RangeId, u64)>, progress: &mut Progress) {
        let before = std::mem::take(&mut self.placed.surveys.applied);
        for (range, fenced_at) in served {
            let Some(group) = self.groups.get(&range).filter(|group| group.leads()) else { continue };
            let due = before.get(&range).filter(|(fence, _)| *fence == fenced_at).map(|(_, index)| *index);
            let lagging = self.lagging_replicas(group, due.unwrap_or(fenced_at));
            // The followers of a new leader have until the next survey to respond to it.
            if due.is_some()
                || !lagging.iter().any(|it| it.is_behind && self.is_live_replica(NodeId(it.node)))
            {
                progress.ranges.push(range.0);
                progress.lagging.extend(lagging);
            }
            self.placed.surveys.applied.insert(range, (fenced_at, group.applied_index()));
        }
    }

    /// A learner is never behind: it may have its vote before the next report, and gets that only after it has caught up.
    fn lagging_replicas(&self, group: &Group<W>, due: u64) -> Vec<Lagging> {
        let is_learner = |node: NodeId| {
            self.own_descriptor(group.range).is_some_and(|own| own.nodes(&[Role::Learner]).contains(&node))
        };
        let describe = |(node, matched): (NodeId, u64)| Lagging {
            range: group.range.0,
            node: node.0,
            entries: group.last_index() - matched,
            bytes: self.log.lock().bytes_after(group.range, matched),
            is_behind: matched < due && !is_learner(node),
        };
        group.matched().filter(|(_, matched)| *matched < group.last_index()).map(describe).collect()
    }
}
