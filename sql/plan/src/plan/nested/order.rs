//! The order and the methods of a join, by dynamic programming over sets of items: each round adds one item to the cheapest
//! plans so far, by lookups or by a hash table. Few items have all sets compared, many only the cheapest of each size.

use super::from::{ItemKind, Items, Join};
use super::path::{Path, distinct};
use super::planner::{Cost, Demand, Planner};
use super::step::{Joined, Steps};
use crate::plan::Access;
use crate::plan::cost::{ROW, SEEK, WORTH};
use crate::plan::select::is_scalar;
use sql_catalog::ir::{Query, SortKey};
use sql_types::Result;
use std::rc::Rc;

/// Plans that a round keeps, times the square of the number of items: 27 for six, which have 20 sets of one size.
const BEAM: usize = 1000;
/// What it has to save to read an item before one that is written earlier. Small joins keep their order so.
const REORDERING: f64 = WORTH / 10.0;

/// Some items, joined.
#[derive(Clone)]
pub(super) struct Partial {
    bound: Items,
    pub(super) steps: Vec<Joined>,
    /// At least 1, and the same without that bound.
    pub(super) rows: f64,
    pub(super) expected_rows: f64,
    pub(super) cost: Cost,
    bias: f64,
    /// An item that may give more than one row was read.
    many: bool,
    /// The leading keys of ORDER BY that the rows are in the order of.
    pub(super) presorted: usize,
}

/// One search for the cheapest plan.
pub(super) struct Search<'s> {
    pub(super) planner: &'s Planner<'s>,
    pub(super) join: &'s Join,
    pub(super) query: &'s Query,
    pub(super) demand: Demand,
    /// With a limit: the fraction of the rows that is read, and how many there are. Only plans that can stop early count.
    pub(super) first_rows: Option<(f64, f64)>,
}

impl Search<'_> {
    /// `None`: an item needs the batch executor, or no order is allowed.
    pub(super) fn run(&self, steps: &mut Steps<'_>) -> Result<Option<Partial>> {
        let (count, presorted) = (self.join.items.len(), self.query.order_by.len());
        let none = Partial {
            bound: 0,
            steps: vec![],
            rows: 1.0,
            expected_rows: 1.0,
            cost: Cost::default(),
            bias: 0.0,
            many: false,
            presorted,
        };
        let mut plans = vec![none];
        for _ in 0..count {
            let mut longer: Vec<Partial> = vec![];
            for (plan, at) in plans.iter().flat_map(|plan| (0..count).map(move |at| (plan, at))) {
                if plan.bound & 1 << at != 0 || self.join.items[at].needs & !plan.bound != 0 {
                    continue;
                }
                let Some(found) = self.extend(steps, plan, at)? else { return Ok(None) };
                for found in found {
                    match longer
                        .iter_mut()
                        .find(|known| (known.bound, known.many) == (found.bound, found.many))
                    {
                        Some(known) if self.rank(&found) < self.rank(known) => *known = found,
                        Some(_) => {}
                        None => longer.push(found),
                    }
                }
            }
            longer.sort_by(|a, b| self.rank(a).total_cmp(&self.rank(b)));
            longer.truncate((BEAM / (count * count)).max(2));
            plans = longer;
        }
        Ok(plans.into_iter().next())
    }

    pub(super) fn cost_of(&self, cost: Cost) -> f64 {
        cost.of(self.demand.loops, self.first_rows.map_or(1.0, |(fraction, _)| fraction))
    }

    /// With a lookup for each row, if items are left.
    fn rank(&self, plan: &Partial) -> f64 {
        let is_whole = plan.steps.len() == self.join.items.len();
        let ahead = if is_whole { 0.0 } else { plan.rows * SEEK };
        self.cost_of(Cost { run: plan.cost.run + ahead, ..plan.cost }) + plan.bias
    }

    /// The plans with one more item.
    fn extend(&self, steps: &mut Steps<'_>, plan: &Partial, at: usize) -> Result<Option<Vec<Partial>>> {
        let is_full = self.join.is_full();
        let (keys, end) = if plan.many || is_full { (vec![], 0) } else { self.leading_keys(plan.bound, at) };
        let rows = self.demand.rows.filter(|_| !plan.many && self.first_rows.is_some());
        let Some((joined, sorted)) = steps.lookup(at, plan.bound, &keys, rows)? else { return Ok(None) };
        let sorted = sorted.filter(|_| self.first_rows.is_some()).map(|path| joined.by(path));
        let mut found = vec![];
        for mut joined in std::iter::once(joined).chain(sorted) {
            let is_single = !is_full && (joined.path.is_single || joined.first_match);
            let leads = !plan.many && !is_single;
            let presorted = match leads {
                true => keys.get(joined.path.presorted).copied().unwrap_or(end),
                false => plan.presorted,
            };
            let is_overtaken =
                leads && self.join.leader.is_some_and(|leader| leader != at && plan.bound & 1 << leader == 0);
            let gives_order = leads && joined.path.presorted > 0;
            let cannot_stop =
                self.first_rows.is_some() && leads && !gives_order && presorted < self.query.order_by.len();
            if is_overtaken || cannot_stop {
                continue;
            }
            let mut cost = self.by_lookups(plan, &joined);
            let mut rows = (plan.rows * joined.rows_per_row(self.join)).max(1.0);
            let mut expected_rows = plan.expected_rows * joined.rows_per_row(self.join);
            if self.join.items[at].kind == ItemKind::Full {
                let Some(full) = self.by_full_join(steps, plan, &joined)? else { return Ok(None) };
                (cost, rows, joined.is_hashed) = (full.0, rows.max(full.1), true);
                expected_rows = rows;
            } else if !gives_order && let Some(hashed) = self.by_hash(steps, plan, &joined, cost)? {
                (cost, joined.is_hashed) = (hashed, true);
            }
            if gives_order && presorted < self.query.order_by.len() {
                cost.startup += self.cost_of_ties(&self.query.order_by[keys[0]], &joined.path)?;
            }
            let is_early = self.join.items[..at].iter().zip(0..).any(|(item, other)| {
                plan.bound & 1 << other == 0 && item.kind == ItemKind::Inner && !is_single
            });
            (joined.rows, joined.cost) = (rows, cost);
            found.push(Partial {
                bound: plan.bound | 1 << at,
                steps: plan.steps.iter().cloned().chain([joined]).collect(),
                rows,
                expected_rows,
                cost,
                bias: plan.bias + if is_early { REORDERING } else { 0.0 },
                many: plan.many || leads,
                presorted,
            });
        }
        Ok(Some(found))
    }

    fn by_lookups(&self, plan: &Partial, joined: &Joined) -> Cost {
        let (own, so_far) = (joined.cost_of_lookup(), plan.cost);
        let (once, run) = (so_far.once + own.once, own.run + joined.rows_per_row(self.join) * ROW);
        match plan.many {
            true => Cost { once, startup: so_far.startup, run: so_far.run + plan.rows * (own.startup + run) },
            false => Cost { once, startup: so_far.startup + own.startup, run: so_far.run + run },
        }
    }

    /// `None`: lookups are cheaper.
    fn by_hash(
        &self,
        steps: &mut Steps<'_>,
        plan: &Partial,
        joined: &Joined,
        lookups: Cost,
    ) -> Result<Option<Cost>> {
        let lookups = self.cost_of(lookups);
        if plan.rows * self.demand.loops <= 1.0 || lookups - self.cost_of(plan.cost) < WORTH {
            return Ok(None);
        }
        let Some((build, candidates)) = steps.hash_table(joined)? else { return Ok(None) };
        let each = ROW + candidates + joined.rows_per_row(self.join) * ROW;
        let cost = Cost { once: plan.cost.once + build, run: plan.cost.run + plan.rows * each, ..plan.cost };
        Ok((self.cost_of(cost) < lookups).then_some(cost))
    }

    /// The cost of a full join, and the rows of its right side. `None`: that needs the batch executor.
    fn by_full_join(
        &self,
        steps: &mut Steps<'_>,
        plan: &Partial,
        joined: &Joined,
    ) -> Result<Option<(Cost, f64)>> {
        let (Some((build, candidates)), Some(right)) = (steps.hash_table(joined)?, steps.whole(joined)?)
        else {
            return Ok(None);
        };
        let (each, rows) = (ROW + candidates + joined.rows_per_row(self.join) * ROW, right.table.rows);
        let (startup, run) = (plan.cost.startup + build, plan.cost.run + plan.rows * each + rows);
        Ok(Some((Cost { startup, run, ..plan.cost }, rows)))
    }

    /// An incremental sort reads all rows that equal the last wanted one in the sorted keys.
    fn cost_of_ties(&self, key: &SortKey, path: &Rc<Path>) -> Result<f64> {
        // Distances seldom tie.
        if path.table.source.stored().is_some_and(|read| matches!(read.access, Access::Distance(_))) {
            return Ok(0.0);
        }
        let all = self.first_rows.map_or(0.0, |(_, rows)| path.table.cost.run + rows * SEEK);
        Ok(all / distinct(self.planner, self.join, key.value())?)
    }

    /// The positions of the sort keys that an item could give its rows in the order of, after items that have one row. Up to the
    /// second result, ORDER BY has only these and constants.
    fn leading_keys(&self, bound: Items, at: usize) -> (Vec<usize>, usize) {
        let mut keys = vec![];
        for (position, key) in self.query.order_by.iter().enumerate() {
            match self.join.items_of(&key.expr) & !bound {
                _ if !is_scalar(&key.expr) => return (keys, position),
                0 => {}
                items if items == 1 << at => keys.push(position),
                _ => return (keys, position),
            }
        }
        (keys, self.query.order_by.len())
    }
}
