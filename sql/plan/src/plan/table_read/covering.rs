//! Whether the entries of an index have all that a read needs (`table::covering`). A column need not be among them if only
//! conjuncts read it that hold for each entry: those that bound the scan, and those that follow from a partial index's predicate.

use sql_catalog::ir::{Expr, FromIndex};

use super::Chooser;
use crate::plan::access::{Access, TableRead};
use crate::plan::select::wanted_columns;
use crate::table::IndexCodec;

/// The columns that are read of a table, by their positions.
#[derive(Clone, Default)]
pub struct Wanted {
    pub(in crate::plan) all: Vec<usize>,
    /// Those that anything but the filter reads. All, if the filter may be evaluated again.
    pub(in crate::plan) outputs: Vec<usize>,
    /// Those that nothing reads but null tests.
    pub(in crate::plan) null_tested: Vec<usize>,
}

impl From<Vec<usize>> for Wanted {
    fn from(all: Vec<usize>) -> Wanted {
        Wanted { outputs: all.clone(), all, null_tested: vec![] }
    }
}

impl Chooser<'_> {
    /// `consumed`: the conjuncts that bound the scan.
    pub(super) fn is_covering(&self, index: usize, consumed: &[usize]) -> bool {
        if !self.wanted.is_some_and(|wanted| self.codec.is_covered(index, &wanted.outputs)) {
            return false;
        }
        self.conjuncts.iter().enumerate().all(|(at, conjunct)| {
            (consumed.contains(&at) && !self.is_lossy(conjunct))
                || holds_for_entries(&self.codec.indexes[index], conjunct, self.range)
                || wanted_columns(std::iter::once(*conjunct), self.range, self.codec.width())
                    .is_some_and(|columns| self.codec.is_covered(index, &columns))
        })
    }
}

impl TableRead {
    /// Whether it leaves a conjunct to the predicate of its index. Other access paths may fall back to a scan of the table.
    pub(super) fn skips(&self, conjunct: &Expr, range: FromIndex) -> bool {
        let index =
            self.access.index().filter(|_| matches!(self.access, Access::Index { .. } | Access::List(_)));
        let index = index.map(|index| &self.codec.indexes[index]).filter(|index| !index.may_have_orphans);
        index.is_some_and(|index| holds_for_entries(index, conjunct, range))
    }
}

/// An index's predicate is written over range 0.
fn holds_for_entries(index: &IndexCodec, conjunct: &Expr, range: FromIndex) -> bool {
    range == FromIndex(0) && index.predicate.as_ref().is_some_and(|it| it.implies(conjunct))
}
