//! Revives a range whose majority is lost for good, at an operator's request: one node becomes its only voter.
//!
//! That node keeps what its replica has applied, or starts empty. The lost replicas may have had later descriptors and entries, so
//! versions, term and index all leap beyond whatever a range reaches by its own log. To every other replica the result is then
//! a later self that it is no part of.

use storage::engine::{ApplyState, Engine as _};

use super::Fence;
use crate::descriptor::{Placed, Replica, Role};
use crate::driver::Driver;
use crate::proto::placement::envelope::Kind;
use crate::{Applied, Descriptor, NodeId, Result, Term};

/// The versions of a reset have the lease's term in the bits from here on.
const TERM_SHIFT: u32 = 32;
/// Above the changes that the directory may have missed, after an earlier reset under the same lease.
const MIN_LEAP: u64 = 1024;

impl<W> Driver<W> {
    /// At the meta leader. The message may be lost: the caller watches the descriptor. A later request supersedes this one.
    pub(super) fn request_reset(&mut self, term: Term, known: &Descriptor, node: NodeId, waiter: W) {
        let floor = (known.version.max(known.conf_version) + MIN_LEAP).max(term.0 << TERM_SHIFT);
        let version = floor + self.next_assignment_number();
        let reset = Descriptor {
            version,
            conf_version: version,
            replicas: vec![Replica { node, replica: 1, role: Role::Voter }],
            placed: Some(Placed::default()),
            ..known.clone()
        };
        self.placed.assignments.has_reset_ranges = true;
        self.order(node, known.range, 0, Kind::Reset(reset.encode().into()));
        self.replies.push((waiter, Ok(Applied { range: known.range, index: 0 })));
    }

    /// Under this lease, which therefore ends even without a successor.
    pub(in crate::driver) fn has_reset_ranges(&self) -> bool {
        self.placed.assignments.has_reset_ranges
    }

    pub(super) fn on_reset(&mut self, term: Term, encoded: &[u8]) {
        if term >= self.shared.liveness.newest_term() {
            self.placed.resets.extend(Descriptor::decode(encoded).ok().filter(Descriptor::is_placed));
        }
    }

    /// When nothing waits to be appended or applied.
    pub(super) fn reset_replicas(&mut self) -> Result<()> {
        while let Some(reset) = self.placed.resets.pop() {
            let overlaps = |other: &Descriptor| reset.spans.iter().any(|span| other.spans.meets(span));
            let is_due = self.shared.ranges.table().replaced_by(&reset).all(|known| reset.supersedes(known));
            if !is_due || self.fetching().is_some_and(|fetching| overlaps(fetching)) {
                continue;
            }
            let is_in_the_way = |own: &Descriptor| match own.range == reset.range {
                true => own.spans != reset.spans,
                false => overlaps(own),
            };
            let own = self.placed.directory.own().values();
            for range in Vec::from_iter(own.filter(|own| is_in_the_way(own)).map(|own| own.range)) {
                self.doom(range);
            }
            self.remove_doomed()?;
            let mut others = self.placed.directory.own().values().filter(|own| own.range != reset.range);
            assert!(!others.any(|own| overlaps(own)), "the replicas of a node never overlap");
            self.install_reset(&reset)?;
        }
        Ok(())
    }

    fn install_reset(&mut self, reset: &Descriptor) -> Result<()> {
        let (range, mut batch) = (reset.range, reset.stored());
        tracing::warn!(
            range = range.0,
            "this node becomes the only voter of a range that has lost its majority"
        );
        Fence::default().put(&mut batch, range);
        let logged = self.log.lock().state(range).map(|log| (log.last, log.hard_state.term));
        let (last, term) = logged.unwrap_or_default();
        self.close_group(range);
        self.engine.apply(&[(
            range,
            &batch,
            ApplyState { applied: reset.version + last, term: reset.version + term },
        )])?;
        // No entry of the log has the descriptor.
        self.engine.checkpoint()?;
        self.open_range(range)
    }
}
