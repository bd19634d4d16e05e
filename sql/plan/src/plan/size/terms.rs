//! Selectivity of the searches of an inverted index, from the statistics of its terms.

use sql_catalog::ir::{Expr, ExprKind};
use sql_catalog::statistics::TermStatistics;
use sql_types::registry::Registry;

use super::{Contents, INDEXED, range_of};
use crate::plan::TermSearch;
use crate::table::{IndexCodec, Search};

impl Contents<'_> {
    /// The fraction of the table's rows that are candidates. `None`: statistics or operands are not known.
    pub(super) fn share_of_search(&self, search: &TermSearch) -> Option<f64> {
        search.share(&|test| {
            let known = self.terms(&self.codec.indexes[search.index], test.column);
            if known.is_none() && test.position.is_none() {
                return None;
            }
            let operand = self.value(&test.operand)?;
            let of_arrays = test
                .position
                .filter(|_| !test.is_any)
                .and_then(|at| self.share_by_elements(at, test.operator, &operand));
            of_arrays.or_else(|| Some(share(known?, &test.search(&operand, self.eval).ok()?)))
        })
    }

    /// Of an operator that an index of all rows serves. The column's own statistics know equalities better.
    pub(super) fn share_by_terms(&self, predicate: &Expr) -> Option<f64> {
        let all = &self.statistics.as_ref().filter(|known| !known.terms.is_empty())?.terms;
        let (ExprKind::Call { operator, .. } | ExprKind::ArrayOp { operator, .. }) = &predicate.kind else {
            return None;
        };
        Registry::get().operator(*operator).filter(|row| row.name != "=")?;
        let range = range_of(predicate)?;
        let is_known =
            |index: &IndexCodec| index.predicate.is_none() && all.iter().any(|it| it.index == index.oid.0);
        let (search, _) = (0..self.codec.indexes.len())
            .filter(|at| is_known(&self.codec.indexes[*at]))
            .find_map(|at| TermSearch::of(self.codec, at, range, &[predicate]).ok().flatten())?;
        Some(self.share_of_search(&search).unwrap_or(INDEXED).max(1.0 / self.rows))
    }

    fn terms(&self, index: &IndexCodec, place: u8) -> Option<&TermStatistics> {
        let column = index.inverted.as_ref()?.columns.iter().find(|column| column.place == place)?;
        let mut all = self.statistics.as_ref()?.terms.iter();
        all.find(|known| (known.index, known.place, known.ty.oid) == (index.oid.0, place, column.ty.oid))
    }
}

fn share(known: &TermStatistics, search: &Search) -> f64 {
    match search {
        Search::Everything => 1.0,
        Search::Term(_, term) => known
            .common
            .binary_search_by(|it| it.0[..].cmp(&term[..]))
            .map_or(known.other, |at| known.common[at].1),
        Search::Prefix(..) | Search::Ranges(..) | Search::Boxes(..) => {
            let common: f64 = known.common.iter().filter(|it| search.accepts(&it.0)).map(|it| it.1).sum();
            // The narrowest search may contain one bound.
            let steps = known.bounds.iter().filter(|term| search.accepts(term)).count().saturating_sub(1);
            (common + known.other + steps as f64 * known.step).min(1.0)
        }
        Search::AtMin(1, parts) => 1.0 - parts.iter().map(|part| 1.0 - share(known, part)).product::<f64>(),
        Search::AtMin(count, parts) => {
            // The most common terms that suffice. They tend to occur together, so each counts half as much as the one before.
            let mut shares: Vec<f64> = parts.iter().map(|part| share(known, part)).collect();
            shares.sort_unstable_by(|a, b| b.total_cmp(a));
            shares
                .get(..*count)
                .map_or(0.0, |shares| shares.iter().fold(1.0, |rest: f64, own| own * rest.sqrt()))
        }
    }
}
