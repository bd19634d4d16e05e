//! Access paths that are made of others: the union for a predicate under OR whose arms each have one, and the intersection of two
//! indexes.

use super::range::Comparison;
use super::{Choice, Chooser};
use crate::Result;
use crate::bind::conjuncts_of;
use crate::ir::{Expr, ExprKind};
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
