//! Conjuncts that name several keys at once: `column = ANY (array)`, and predicates under OR that all name one.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{Expr, ExprKind};
use sql_types::registry::Registry;
use sql_types::{Oid, Result};

use super::range::Comparison;
use super::{Choice, Chooser, Part, comparable, depends_on_rows, score};
use crate::plan::access::{Access, KeyItems, KeyList};
use crate::plan::operand::Bound;

impl Chooser<'_> {
    /// The best list for the first columns of a key, those of equal values before it included. `index`: whose columns
    /// they are.
    pub(super) fn list(
        &self,
        index: Option<usize>,
        parts: &[Part<'_>],
        comparisons: &[Comparison<'_>],
    ) -> Result<Option<Choice>> {
        let mut best: Option<Choice> = None;
        for conjunct in 0..self.conjuncts.len() {
            let found = match &self.conjuncts[conjunct].kind {
                ExprKind::ArrayOp { .. } => self.array(conjunct, parts, comparisons)?,
                ExprKind::Or(arms) => self.arms(conjunct, arms, parts, comparisons)?,
                _ => None,
            };
            let Some((items, columns, mut consumed)) = found else { continue };
            let whole = index.is_none() && columns == parts.len();
            let (after, mut used) = self.range(&parts[columns..], comparisons)?;
            // One value would be better, a range worse.
            let score = 4 * columns as u32 - 1 + score(&after);
            let after = (!used.is_empty()).then(|| Box::new(after));
            consumed.append(&mut used);
            let is_covering = index.is_some_and(|index| self.is_covering(index, &consumed));
            let access =
                Access::List(KeyList { index, columns, whole, items, after, further: vec![], is_covering });
            let choice = Choice { score, access, consumed };
            if best.as_ref().is_none_or(|best| choice.score > best.score) {
                best = Some(choice);
            }
        }
        Ok(best)
    }

    /// Adds a path for each list whose next columns have lists too. It takes a seek for each combination, so only estimates can make it
    /// the chosen one.
    pub(super) fn add_combined_lists(
        &self,
        all: &mut Vec<Choice>,
        comparisons: &[Comparison<'_>],
    ) -> Result<()> {
        for at in 0..all.len() {
            let Access::List(KeyList { index, columns, after: None, .. }) = all[at].access else { continue };
            let parts = index.map_or_else(|| self.key_parts(), |index| self.index_parts(index));
            let array_for =
                |part| (0..self.conjuncts.len()).find_map(|at| Some((at, self.array_for(at, part)?, part)));
            let arrays: Vec<_> = parts.iter().skip(columns).map_while(array_for).collect();
            if !arrays.is_empty()
                && let Some(Choice { score, access: Access::List(mut list), mut consumed }) =
                    self.list(index, &parts, comparisons)?
            {
                for (conjunct, array, part) in arrays {
                    list.further.push(self.bound(array, part)?);
                    consumed.push(conjunct);
                }
                // Its rows are only candidates.
                list.is_covering = index.is_some_and(|index| self.is_covering(index, &[]));
                all.push(Choice { score, access: Access::List(list), consumed });
            }
        }
        Ok(())
    }

    /// The array of a conjunct `part = ANY (array)`.
    fn array_for(&self, conjunct: usize, part: &Part<'_>) -> Option<&Expr> {
        let ExprKind::ArrayOp { operator, all: false, left, array, .. } = &self.conjuncts[conjunct].kind
        else {
            return None;
        };
        let element = match Registry::get().operator(*operator).filter(|row| row.name == "=")? {
            row if row.left == Oid::ANYENUM => left.ty.oid,
            _ => Registry::get().type_by_oid(array.ty.oid)?.elem,
        };
        (comparable(part.ty, element) && self.is(left, part) && !depends_on_rows(array)).then_some(array)
    }

    fn array(
        &self,
        conjunct: usize,
        parts: &[Part<'_>],
        comparisons: &[Comparison<'_>],
    ) -> Result<Option<(KeyItems, usize, Vec<usize>)>> {
        let (equal, mut consumed) = self.prefix(parts, comparisons)?;
        let Some(part) = parts.get(equal.len()) else { return Ok(None) };
        let Some(array) = self.array_for(conjunct, part) else { return Ok(None) };
        consumed.push(conjunct);
        let columns = equal.len() + 1;
        Ok(Some((KeyItems::Array { before: equal, array: self.bound(array, part)? }, columns, consumed)))
    }

    /// Predicates of which one has to hold, each with values for the first columns.
    fn arms(
        &self,
        conjunct: usize,
        arms: &[Expr],
        parts: &[Part<'_>],
        comparisons: &[Comparison<'_>],
    ) -> Result<Option<(KeyItems, usize, Vec<usize>)>> {
        let alone = self.prefix(parts, comparisons)?.0.len();
        let mut found = vec![];
        for arm in arms {
            let own = conjuncts_of(arm);
            // Conjuncts of the arm are counted on from those of the filter.
            let before = self.conjuncts.len();
            let numbered = own.iter().enumerate().filter_map(|(i, e)| self.comparison(before + i, e));
            let both: Vec<Comparison<'_>> = comparisons.iter().cloned().chain(numbered).collect();
            let (equal, consumed) = self.prefix(parts, &both)?;
            if equal.len() <= alone {
                return Ok(None);
            }
            found.push((equal, consumed, own.len()));
        }
        let Some(columns) = found.iter().map(|(equal, ..)| equal.len()).min() else { return Ok(None) };
        // A conjunct holds for every row only if each arm has it in its key: an arm may give the column a value of its own.
        // The OR itself holds only if the arms say nothing else.
        let is_own = |consumed: &&usize| **consumed >= self.conjuncts.len();
        let says_all = |(_, consumed, own): &(Vec<Bound>, Vec<usize>, usize)| {
            consumed[..columns].iter().filter(is_own).count() == *own
        };
        let mut consumed: Vec<usize> =
            found[0].1[..columns].iter().filter(|consumed| !is_own(consumed)).copied().collect();
        consumed.retain(|conjunct| found.iter().all(|(_, used, _)| used[..columns].contains(conjunct)));
        if found.iter().all(says_all) {
            consumed.push(conjunct);
        }
        let cut = |(mut equal, ..): (Vec<Bound>, Vec<usize>, usize)| {
            equal.truncate(columns);
            equal
        };
        Ok(Some((KeyItems::Each(found.into_iter().map(cut).collect()), columns, consumed)))
    }
}
