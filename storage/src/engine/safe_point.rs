//! The safe point of an engine, which says what garbage collection may remove.

use std::sync::Arc;

use super::Span;
use crate::Ts;

/// A version may go if its key has a newer one at or below `ts`, and is not exempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SafePoint {
    pub ts: Ts,
    /// The user keys that keep all their versions. The spans ascend, and do not overlap.
    pub exempt: Arc<[Span]>,
}

impl From<Ts> for SafePoint {
    fn from(ts: Ts) -> SafePoint {
        SafePoint { ts, exempt: Arc::default() }
    }
}

impl SafePoint {
    /// Takes the other one, unless that is older. At the same timestamp it may end exemptions.
    pub(super) fn raise(&mut self, to: SafePoint) {
        if to.ts >= self.ts {
            *self = to;
        }
    }

    /// Whether a key keeps all its versions.
    pub fn exempts(&self, user_key: &[u8]) -> bool {
        self.exempts_any(user_key, user_key)
    }

    /// Whether a user key from `first` up to and including `last` is exempt.
    pub(super) fn exempts_any(&self, first: &[u8], last: &[u8]) -> bool {
        self.first_ending_behind(first).is_some_and(|span| &span.lo[..] <= last)
    }

    /// Whether all keys from `lo` to `hi` are exempt. `None` is no upper bound.
    pub(super) fn exempts_all(&self, lo: &[u8], hi: Option<&[u8]>) -> bool {
        self.first_ending_behind(lo).is_some_and(|span| {
            &span.lo[..] <= lo && (span.hi.is_empty() || hi.is_some_and(|hi| hi <= &span.hi[..]))
        })
    }

    fn first_ending_behind(&self, key: &[u8]) -> Option<&Span> {
        self.exempt.get(self.exempt.partition_point(|span| !span.hi.is_empty() && &span.hi[..] <= key))
    }
}
