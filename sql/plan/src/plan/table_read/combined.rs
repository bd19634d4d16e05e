//! Access paths that are made of others: the union for a predicate under OR whose arms each have one, and the intersection of two
//! indexes.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{Expr, ExprKind};
use sql_types::Result;

use super::range::Comparison;
use super::{Choice, Chooser};
use crate::plan::access::Access;

/// ORs of one filter that are tried.
const MAX_TRIED: usize = 4;
/// One value would be better, as for a list.
const MAX_SCORE: u32 = 3;

impl Chooser<'_> {
    /// Adds a path by the two narrowest indexes that go by different predicates. Only estimates can make it the chosen one.
    pub(super) fn add_intersection(
        &self,
        all: &mut Vec<Choice>,
        comparisons: &[Comparison<'_>],
    ) -> Result<()> {
        if let Some(found) = self.beside_terms(all, comparisons)? {
            all.push(found);
            return Ok(());
        }
        let is_range = |choice: &&Choice| matches!(choice.access, Access::Index { .. }) && choice.score > 0;
        let mut ranges: Vec<&Choice> = all.iter().filter(is_range).collect();
        ranges.sort_by_key(|choice| std::cmp::Reverse(choice.score));
        let Some((first, others)) = ranges.split_first() else { return Ok(()) };
        let is_apart = |other: &&&Choice| !other.consumed.iter().any(|at| first.consumed.contains(at));
        let Some(second) = others.iter().find(is_apart) else { return Ok(()) };
        let arm = |index| {
            let (range, _) = self.range(&self.index_parts(index), comparisons)?;
            Ok(Access::Index { index, range, is_covering: false })
        };
        let arms = [first, second].into_iter().filter_map(|choice| choice.access.index()).map(arm);
        let (access, consumed) = (
            Access::Intersection(arms.collect::<Result<_>>()?),
            [&first.consumed[..], &second.consumed].concat(),
        );
        all.push(Choice { score: second.score, access, consumed });
        Ok(())
    }

    /// Intersects the narrowest inverted index with the narrowest sorted one. Statistics may not tell how common a term is, and an
    /// intersection gives up its wider arm. So this is the planned path, unless an arm has the requested order.
    fn beside_terms(&self, all: &[Choice], comparisons: &[Comparison<'_>]) -> Result<Option<Choice>> {
        let narrowest = |test: &dyn Fn(&Choice) -> bool| {
            all.iter()
                .filter(|choice| choice.score > 0 && test(choice))
                .min_by_key(|choice| std::cmp::Reverse(choice.score))
        };
        let Some(terms @ Choice { access: Access::Terms(search), .. }) =
            narrowest(&|choice| matches!(choice.access, Access::Terms(_)))
        else {
            return Ok(None);
        };
        let is_sorted = |choice: &Choice| match &choice.access {
            _ if choice.consumed.iter().all(|at| terms.consumed.contains(at)) => false,
            Access::Rows(range) => !range.equal.is_empty(),
            access => matches!(access, Access::Index { .. } | Access::List(_)),
        };
        let Some(sorted) = narrowest(&is_sorted) else { return Ok(None) };
        let index = sorted.access.index();
        let parts = index.map_or_else(|| self.key_parts(), |index| self.index_parts(index));
        let (range, _) = self.range(&parts, comparisons)?;
        let first = match (&sorted.access, index) {
            (Access::List(_), _) => self.list(index, &parts, comparisons)?.map(|list| list.access),
            (_, Some(index)) if self.codec.indexes[index].unique && range.equal.len() == parts.len() => None,
            (_, Some(index)) => Some(Access::Index { index, range, is_covering: false }),
            (_, None) => Some(Access::Rows(range)),
        };
        let second = self.term_search(search.index)?;
        let has_order = [sorted, terms].iter().any(|arm| self.order(&arm.access).0 > 0);
        Ok(first.zip(second).map(|(first, (search, _))| Choice {
            score: if has_order { sorted.score.min(terms.score) } else { sorted.score + terms.score },
            access: Access::Intersection(vec![first, Access::Terms(search)]),
            consumed: [&sorted.consumed[..], &terms.consumed].concat(),
        }))
    }

    /// Adds a path for each OR that none of `all` goes by.
    pub(super) fn add_unions(&self, all: &mut Vec<Choice>) -> Result<()> {
        let ors = self.conjuncts.iter().enumerate().filter_map(|(at, e)| match &e.kind {
            ExprKind::Or(arms) => Some((at, arms)),
            _ => None,
        });
        for (at, arms) in ors.take(MAX_TRIED) {
            if !all.iter().any(|choice| choice.consumed.contains(&at))
                && let Some(found) = self.union(arms)?
            {
                let score = found.iter().map(|arm| arm.score).fold(MAX_SCORE, u32::min);
                let access = Access::Union(found.into_iter().map(|arm| arm.access).collect());
                all.push(Choice { score, access, consumed: vec![at] });
            }
        }
        Ok(())
    }

    /// The narrowest path of each arm that goes by one of its predicates, perhaps with others of the filter.
    fn union(&self, arms: &[Expr]) -> Result<Option<Vec<Choice>>> {
        let others = self.conjuncts.iter().copied().filter(|e| !matches!(e.kind, ExprKind::Or(_)));
        let mut found = vec![];
        for arm in arms {
            let mut conjuncts = conjuncts_of(arm);
            let own = conjuncts.len();
            conjuncts.extend(others.clone());
            let choices =
                Chooser { conjuncts: &conjuncts, order_by: &[], wanted: None, ..*self }.choices()?;
            let choices = choices.into_iter().filter(|choice| !matches!(choice.access, Access::Skip { .. }));
            let narrow = choices.filter(|choice| choice.consumed.iter().any(|at| *at < own));
            let Some(best) = narrow.min_by_key(|choice| std::cmp::Reverse(choice.score)) else {
                return Ok(None);
            };
            found.push(best);
        }
        Ok(Some(found))
    }
}
