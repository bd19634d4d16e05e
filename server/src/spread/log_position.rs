//! The LSN that SQL shows. Its high bits are the term of the lease, and its low bits count the log entries of all ranges.

use cluster::Term;
use std::collections::BTreeMap;
use storage::engine::RangeId;

/// A term outweighs 2⁴⁰ entries, which makes up for the merged ranges that only an earlier meta leader has counted.
const ENTRY_BITS: u32 = 40;

/// The highest applied index that was seen of each range during one lease. A range still counts after it has merged into
/// another, or while its index is unknown.
#[derive(Default)]
pub(super) struct LogPosition(BTreeMap<RangeId, u64>);

impl LogPosition {
    pub(super) fn advance(&mut self, term: Term, applied: impl IntoIterator<Item = (RangeId, u64)>) -> u64 {
        for (range, index) in applied {
            let highest = self.0.entry(range).or_default();
            *highest = index.max(*highest);
        }
        self.0.values().copied().fold(term.0.saturating_mul(1 << ENTRY_BITS), u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_merge_nor_a_failover_lowers_the_position() {
        let (mut position, target, source) = (LogPosition::default(), RangeId(3), RangeId(4));
        let before = position.advance(Term(1), [(target, 10), (source, 500)]);
        assert_eq!(position.advance(Term(1), [(target, 11)]), before + 1);
        assert_eq!(position.advance(Term(1), [(target, 0)]), before + 1);
        assert!(LogPosition::default().advance(Term(2), [(target, 12)]) > before + 1);
    }
}
