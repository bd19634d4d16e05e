//! Ranges that split while everything else goes on. What must hold: an acknowledged split is there after every crash, and the
//! spans of the ranges tile the keys of tables.

use cluster::SplitAt;
use cluster::driver::Event;
use cluster::keys::FIRST_DATA;
use storage::engine::{RangeId, Span};

use super::world::{Life, World};

/// Takes the place of a command's id in a ticket.
pub(crate) const SPLIT: u64 = 0;
/// Ranges that a run makes at most.
const MAX_SPLITS: u64 = 12;

/// The ranges of tables that must exist.
pub(crate) struct Splits {
    pub(crate) born: Vec<RangeId>,
    next: u64,
}

impl Default for Splits {
    fn default() -> Splits {
        Splits { born: vec![FIRST_DATA], next: FIRST_DATA.0 + 1 }
    }
}

impl World {
    /// Requests a split at a random key or of a random span; two in a row may meet.
    pub(crate) fn split(&mut self, life: &mut Life) {
        if self.splits.next > FIRST_DATA.0 + MAX_SPLITS {
            return;
        }
        let key = vec![3, self.random(256) as u8, self.random(256) as u8];
        let Some(parent) = life.driver.shared().ranges.find(&key) else { return };
        let child = RangeId(self.splits.next);
        self.splits.next += 1;
        let at = match self.random(2) {
            0 => SplitAt::Key(key),
            _ => SplitAt::Spans(Span { hi: vec![3, self.random(256) as u8], lo: key }.into()),
        };
        if parent.can_split(&at) {
            life.driver.step(Event::Split {
                term: life.lease.term(),
                route: parent.route(),
                at,
                child,
                waiter: (child, SPLIT),
            });
        }
    }

    /// Compares the ranges that a recovery has found. One more than was acknowledged may have been born.
    pub(crate) fn check_ranges(&mut self, life: &Life) -> Result<(), String> {
        let found = life.driver.shared().ranges.all();
        if let Some(lost) = self.splits.born.iter().find(|range| !found.contains_key(range)) {
            return Err(format!("range {} is lost", lost.0));
        }
        let mut spans: Vec<_> =
            found.values().flat_map(|d| d.spans.iter().map(|span| (span, d.range))).collect();
        spans.retain(|(_, range)| *range >= FIRST_DATA);
        spans.sort_by(|a, b| a.0.lo.cmp(&b.0.lo));
        let tiled = spans.windows(2).all(|pair| pair[0].0.hi == pair[1].0.lo);
        if !tiled || spans[0].0.lo != [3] || !spans[spans.len() - 1].0.hi.is_empty() {
            return Err(format!("the ranges do not tile the keys: {spans:?}"));
        }
        self.splits.born = found.range(FIRST_DATA..).map(|(range, _)| *range).collect();
        Ok(())
    }
}
