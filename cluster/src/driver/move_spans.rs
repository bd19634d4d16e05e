//! Moves spans from one range, the source, to another, the target. No data moves: only the log that writes these keys changes.
//!
//! 1. Both ranges reject proposals that name keys (`Driver::is_current`), until the move has ended.
//! 2. When the source has applied all that it had taken, one entry goes into the target's log. It names the source's index.
//! 3. Every replica applies the entry only behind that index (`prerequisites`), so the writes of a key keep their order. The entry
//!    changes both descriptors in one batch: each key has exactly one range at all times.
//!
//! The source's log has no trace of the move. So its later splits name its version, and a gateway must have that version before it
//! serves the range.

use storage::engine::{RangeId, WriteBatch};

use super::Driver;
use crate::command::{Command, MoveSpans, Prerequisite};
use crate::group::{Group, Leadership, Origin};
use crate::{Descriptor, ProposeError, Result, Route, SpanSet, Term};

/// The one move that the leaseholder has under way.
pub(super) struct SpanMove<W> {
    source: RangeId,
    target: RangeId,
    phase: Phase<W>,
}

enum Phase<W> {
    Draining {
        command: MoveSpans,
        waiter: W,
    },
    /// At this index of the target's log.
    Proposed(u64),
}

/// Source and target after a move.
pub(super) struct Moved([Descriptor; 2]);

impl Moved {
    pub(super) fn source(&self) -> RangeId {
        self.0[0].range
    }

    pub(super) fn stored(&self) -> WriteBatch {
        let mut batch = WriteBatch::new();
        self.0.iter().for_each(|descriptor| descriptor.put(&mut batch));
        batch
    }
}

impl<W> Driver<W> {
    pub(super) fn move_spans(&mut self, term: Term, routes: [Route; 2], spans: SpanSet, waiter: W) {
        let is_served = |route: &Route| {
            self.groups.get(&route.range).is_some_and(|group| group.leadership == Leadership::Served)
        };
        let is_current = |route: &Route| route.version.is_some() && self.is_current(*route);
        let refusal = match routes.map(|route| self.shared.ranges.get(route.range)) {
            _ if self.lease().is_none_or(|lease| lease.term() != term) => ProposeError::LeadershipLost,
            _ if self.span_move.is_some() || !routes.iter().all(is_current) => ProposeError::RangeChanged,
            _ if !routes.iter().all(is_served) => ProposeError::NotLeader,
            [Some(source), Some(target)] if source.cede(&spans, &target).is_some() => {
                let index = self.groups.get(&source.range).map_or(0, Group::last_index);
                let reached = Prerequisite { range: source.range, index, version: source.version };
                let command = MoveSpans { source: reached, target_version: target.version, spans };
                let phase = Phase::Draining { command, waiter };
                self.span_move = Some(SpanMove { source: source.range, target: target.range, phase });
                return self.advance_span_move();
            }
            _ => ProposeError::RangeChanged,
        };
        self.reply(Origin::Client(waiter), Err(refusal));
    }

    /// Whether the range is about to lose or gain spans.
    pub(super) fn is_moving_spans(&self, range: RangeId) -> bool {
        self.span_move.as_ref().is_some_and(|moving| [moving.source, moving.target].contains(&range))
    }

    /// After entries were applied, or rejected by a full disk.
    pub(super) fn advance_span_move(&mut self) {
        let Some(SpanMove { source, target, phase }) = self.span_move.take() else { return };
        let applied = |range, index: u64| {
            let group = self.groups.get(&range)?;
            Some(index.min(group.last_index())).filter(|index| *index <= group.applied_index())
        };
        let phase = match phase {
            Phase::Draining { mut command, waiter } => match applied(source, command.source.index) {
                Some(index) => {
                    command.source.index = index;
                    self.propose(target, Command::MoveSpans(command), Origin::Client(waiter));
                    let group = self.groups.get(&target).filter(|group| !group.is_applied());
                    let Some(group) = group else { return };
                    Phase::Proposed(group.last_index())
                }
                None => Phase::Draining { command, waiter },
            },
            Phase::Proposed(index) if applied(target, index).is_some() => return,
            proposed => proposed,
        };
        self.span_move = Some(SpanMove { source, target, phase });
    }

    /// The lease is over. Its successor applies all logs before it serves any range.
    pub(super) fn abandon_span_move(&mut self) {
        if let Some(SpanMove { phase: Phase::Draining { waiter, .. }, .. }) = self.span_move.take() {
            self.reply(Origin::Client(waiter), Err(ProposeError::LeadershipLost));
        }
    }

    pub(super) fn moved(&self, target: RangeId, command: &MoveSpans) -> Result<Moved> {
        let malformed = storage::Error::Malformed { what: "move of spans outside of their range" };
        let (source, target) = (self.descriptor(command.source.range)?, self.descriptor(target)?);
        let after: [Descriptor; 2] = source.cede(&command.spans, &target).ok_or(malformed)?.into();
        let keys = |both: [&Descriptor; 2]| SpanSet::from_iter(both.iter().flat_map(|it| it.spans.to_vec()));
        assert_eq!(keys(after.each_ref()), keys([&source, &target]), "a move neither drops nor adds keys");
        Ok(Moved(after))
    }

    /// The engine holds both descriptors.
    pub(super) fn has_moved(&mut self, Moved(descriptors): Moved) {
        let [source, target] = descriptors.each_ref().map(|descriptor| descriptor.range.0);
        tracing::info!(source, target, "spans have moved to another range");
        self.put_replicas(descriptors);
    }
}
