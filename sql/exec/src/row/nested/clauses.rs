//! From the joined rows of a query to its result: groups, windows, DISTINCT, ORDER BY, row locks, LIMIT and the select list.
//!
//! The rows pass these in parts: block by block if no clause compares them, else as many as are equal in the keys that the join
//! has sorted (an incremental sort), else all at once. Groups take theirs block by block. Rows from a vector index are one part, which ends at the limit.

use super::group::Groups;
use super::join::Join;
use super::{Finding, Found, Row, Search, Stage};
use crate::row::select::row_count;
use rustc_hash::FxHashSet;
use sql_plan::expr::Compiled;
use sql_plan::plan::cost::ROW;
use sql_plan::plan::{CallOrder, GroupPlan, NestedQuery, NestedSubPlan, compare_keys, group_key};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

/// A query between two calls.
pub(super) struct Run<'p> {
    query: &'p NestedQuery,
    /// What its rows begin with.
    first: Row,
    /// `None`: it has given all its rows.
    join: Option<Join<'p>>,
    /// Joined rows of the next part.
    pending: Vec<Row>,
    skip: u64,
    left: u64,
    /// WITH TIES: the sort keys of the last row of the limit, while later ones may equal it.
    last: Option<Vec<Datum>>,
}

impl Run<'_> {
    fn wants_rows(&self) -> bool {
        self.left > 0 || self.last.is_some()
    }

    /// How many more of its sorted rows it may read.
    fn max_read(&self) -> usize {
        let NestedQuery { steps, pinned, distinct_on, ties, .. } = self.query;
        let drops_rows =
            pinned.is_some() || !distinct_on.is_empty() || steps.iter().any(|step| step.lock.is_some());
        if drops_rows || !ties.is_empty() {
            return usize::MAX;
        }
        usize::try_from(self.left.saturating_add(self.skip)).unwrap_or(usize::MAX)
    }
}

impl Search<'_, '_> {
    /// Begins a query of which `max` rows are read at most, and probably `expected`.
    pub(super) fn begin<'p>(
        &mut self,
        query: &'p NestedQuery,
        first: Row,
        max: u64,
        expected: u64,
    ) -> Result<Run<'p>> {
        let skip = row_count(query.offset.as_ref(), &self.over(&first), "OFFSET")?.unwrap_or(0);
        let left =
            row_count(query.limit.as_ref(), &self.over(&first), "LIMIT")?.map_or(max, |limit| limit.min(max));
        let wanted = if query.can_stop_early() { left.min(expected).saturating_add(skip) } else { u64::MAX };
        let wanted = wanted.saturating_add(u64::from(query.is_approximate && needs_ties(query)));
        let is_open = left > 0 && self.passes(query.gate.as_ref(), &first)?;
        self.measurements.note(query, Stage::Result, |result| result.loops += 1);
        let join = Some(Join::new(query, is_open.then(|| first.clone()), wanted));
        Ok(Run { query, first, join, pending: vec![], skip, left, last: None })
    }

    /// The rows of a query's result, `max` at most; `first` is what each of its rows begins with.
    pub(super) async fn all_rows(&mut self, query: &NestedQuery, first: Row, max: u64) -> Found<Vec<Row>> {
        let (mut run, mut all) = (self.begin(query, first, max, max)?, vec![]);
        while let Some(mut rows) = self.next_rows(&mut run).await? {
            self.hold(&rows)?;
            all.append(&mut rows);
        }
        Ok(all)
    }

    /// Some more rows of a result; `None` at its end.
    pub(super) fn next_rows<'f>(&'f mut self, run: &'f mut Run<'_>) -> Finding<'f, Option<Vec<Row>>> {
        Box::pin(async move {
            let (query, mut given, since) = (run.query, vec![], self.measurements.now());
            let mut fetched = 0;
            while run.wants_rows() && given.is_empty() && run.join.is_some() {
                let part = match &query.groups {
                    Some(plan) => Box::pin(self.next_groups(run, plan)).await?,
                    None => self.next_part(run).await?,
                };
                let max_read = run.max_read().max(self.measurements.max_sample());
                let mut ready = self.arrange(query, part, max_read).await?.into_iter();
                let before = self.allocated();
                while run.wants_rows()
                    && let Some(mut row) = ready.next()
                {
                    if let Some(last) = &run.last
                        && compare_keys(&orders(&query.ties), last, &self.keys(&query.ties, &row)?).is_ne()
                    {
                        run.last = None;
                        break;
                    }
                    if query.pinned.is_some() && !self.passes_pinned(query, &mut row).await? {
                        continue;
                    }
                    // It is not known yet which of the later rows pass volatile predicates.
                    let wanted = if query.pinned.is_some() { 1 } else { run.left.saturating_add(run.skip) };
                    let since = self.measurements.now();
                    let row = self.locked(query, row, ready.as_slice(), wanted).await?;
                    self.measurements.add(query, Stage::Locks, since, usize::from(row.is_some()));
                    let Some(mut row) = row else { continue };
                    if run.skip > 0 && !query.inner.iter().any(NestedSubPlan::is_volatile) {
                        run.skip -= 1;
                        continue;
                    }
                    if self.deferred.is_in_use() {
                        let bytes = self.complete(query, &mut row).await?;
                        fetched += bytes;
                        self.hold_bytes(bytes)?;
                    }
                    if run.skip > 0 {
                        run.skip -= 1;
                        self.eval_subplans(&query.inner, std::slice::from_mut(&mut row)).await?;
                        continue;
                    }
                    if query.defers_inner && !query.inner.is_empty() {
                        self.eval_output_subplans(query, &mut row).await?;
                    }
                    given.push(self.targets(query, &row)?);
                    self.check_growth(before)?;
                    if run.left == 1 && !query.ties.is_empty() {
                        run.last = Some(self.keys(&query.ties, &row)?);
                    }
                    run.left = run.left.saturating_sub(1);
                }
            }
            // Whoever keeps the rows counts them.
            self.bytes -= fetched;
            self.measurements.add(query, Stage::Result, since, given.len());
            self.measurements.sample(query, Stage::Result, given.iter().cloned());
            Ok((!given.is_empty()).then_some(given))
        })
    }

    fn targets(&self, query: &NestedQuery, row: &Row) -> Result<Row> {
        let (eval, mut targets) = (self.over(row), Vec::with_capacity(query.targets.len()));
        for (target, _) in &query.targets {
            targets.push(target.eval(&eval, &[])?);
        }
        Ok(targets)
    }

    /// The groups of the next part.
    async fn next_groups(&mut self, run: &mut Run<'_>, plan: &GroupPlan) -> Found<Vec<Row>> {
        let (query, mut groups) = (run.query, Groups::new(plan));
        if query.presorted > 0 {
            let part = self.next_part(run).await?;
            self.add_to_groups(query, &mut groups, part).await?;
        } else if let Some(mut join) = run.join.take() {
            let is_direct =
                query.late.is_none() && query.inner.is_empty() && self.measurements.now().is_none();
            while let Some(block) =
                self.next_block_beside(&mut join, is_direct.then_some(&mut groups)).await?
            {
                self.add_to_groups(query, &mut groups, block).await?;
            }
        }
        self.finish_groups(query, groups, &run.first).await
    }

    /// The next joined rows that need not be compared with later ones.
    async fn next_part(&mut self, run: &mut Run<'_>) -> Found<Vec<Row>> {
        if run.query.is_approximate {
            return Box::pin(self.rows_of_limit(run)).await;
        }
        let sorted = &run.query.order[..run.query.presorted];
        while let Some(join) = &mut run.join {
            let Some(mut block) = self.next_block(join).await? else { break };
            if run.query.is_plain() {
                return Ok(block);
            }
            self.hold(&block)?;
            run.pending.append(&mut block);
            if sorted.is_empty() {
                continue;
            }
            let (order, last) = (orders(sorted), self.keys(sorted, &run.pending[run.pending.len() - 1])?);
            let differs = |row: &Row| {
                Ok::<_, super::Stop>(compare_keys(&order, &self.keys(sorted, row)?, &last).is_ne())
            };
            if differs(&run.pending[0])? {
                let mut end = run.pending.len() - 1;
                while !differs(&run.pending[end - 1])? {
                    end -= 1;
                }
                let later = run.pending.split_off(end);
                return Ok(std::mem::replace(&mut run.pending, later));
            }
        }
        run.join = None;
        Ok(std::mem::take(&mut run.pending))
    }

    /// Returns as many joined rows as the limit reaches, and those that tie with the last if that matters. It ends the join.
    async fn rows_of_limit(&mut self, run: &mut Run<'_>) -> Found<Vec<Row>> {
        let (sorted, mut rows, mut held) = (&run.query.order[..run.query.presorted], vec![], 0);
        let last = usize::try_from(run.left.saturating_add(run.skip) - 1).unwrap_or(usize::MAX);
        while let Some(join) = &mut run.join
            && let Some(mut block) = self.next_block(join).await?
        {
            let before = self.bytes;
            self.hold(&block)?;
            held += self.bytes - before;
            rows.append(&mut block);
            let Some((last, newest)) = rows.get(last).zip(rows.last()) else { continue };
            if !needs_ties(run.query)
                || compare_keys(&orders(sorted), &self.keys(sorted, last)?, &self.keys(sorted, newest)?)
                    .is_ne()
            {
                break;
            }
        }
        run.join = None;
        // Under LATERAL the vectors of all searches would add up, though only their select lists are kept.
        self.bytes -= held;
        Ok(rows)
    }

    /// A part, or its groups, after the clauses that compare rows. Only its first `max_read` rows are in order.
    async fn arrange(&mut self, query: &NestedQuery, mut rows: Vec<Row>, max_read: usize) -> Found<Vec<Row>> {
        if query.groups.is_none() {
            if !query.defers_inner && !query.inner.is_empty() {
                self.eval_subplans(&query.inner, &mut rows).await?;
            }
            if query.is_plain() {
                return Ok(rows);
            }
            self.spend(rows.len() as f64 * ROW)?;
        }
        let mut since = self.measurements.now();
        let mut ended = |search: &mut Self, stage, rows: &[Row]| {
            search.measurements.add(query, stage, since, rows.len());
            let has_targets = (query.inner.is_empty() || !query.defers_inner)
                && (query.windows.is_empty() || stage != Stage::Groups);
            // A row whose select list fails may never be asked for.
            let shown =
                rows.iter().take_while(|_| has_targets).map_while(|row| search.targets(query, row).ok());
            search.measurements.sample(query, stage, shown);
            since = search.measurements.now();
        };
        ended(self, Stage::Groups, &rows);
        for window in &query.windows {
            rows = self.window(window, rows)?;
        }
        ended(self, Stage::Windows, &rows);
        if query.distinct {
            rows = self.each_once(&query.targets, rows)?;
        }
        ended(self, Stage::Distinct, &rows);
        if !query.order.is_empty() {
            rows = self.sorted(&query.order, rows, max_read)?;
        }
        ended(self, Stage::Sort, &rows);
        if !query.distinct_on.is_empty() {
            rows = self.each_once(&query.distinct_on, rows)?;
        }
        ended(self, Stage::Unique, &rows);
        Ok(rows)
    }

    /// Of rows with the same values of `keys` the first.
    fn each_once(&self, keys: &[(Compiled, Oid)], rows: Vec<Row>) -> Found<Vec<Row>> {
        let before = self.allocated();
        let mut seen = FxHashSet::with_capacity_and_hasher(rows.len(), Default::default());
        let (mut selected, mut key) = (Vec::with_capacity(rows.len()), vec![]);
        for row in rows {
            let eval = self.over(&row);
            key.clear();
            for (value, ty) in keys {
                group_key(&[(*ty, &value.eval(&eval, &[])?)], self.call.catalog, &mut key)?;
            }
            self.check_growth(before)?;
            if seen.insert(key.clone()) {
                selected.push(row);
            }
        }
        Ok(selected)
    }

    fn sorted(&self, keys: &[(Compiled, CallOrder)], mut rows: Vec<Row>, max_read: usize) -> Found<Vec<Row>> {
        let values = self.all_keys(keys.iter().map(|(key, _)| key), &rows)?;
        let (mut places, order) = (Vec::from_iter(0..rows.len()), orders(keys));
        let of_row = |at: usize| &values[at * keys.len()..][..keys.len()];
        // Equal rows keep their order, so that the pages of a result do not overlap.
        let compare = |a: &usize, b: &usize| compare_keys(&order, of_row(*a), of_row(*b)).then(a.cmp(b));
        if max_read < places.len() / 2 {
            places.select_nth_unstable_by(max_read, compare).0.sort_by(compare);
        } else {
            places.sort_by(compare);
        }
        Ok(places.into_iter().map(|at| std::mem::take(&mut rows[at])).collect())
    }

    /// The keys of all rows, one row after the other.
    pub(super) fn all_keys<'k>(
        &self,
        keys: impl ExactSizeIterator<Item = &'k Compiled> + Clone,
        rows: &[Row],
    ) -> Found<Vec<Datum>> {
        let before = self.allocated();
        let mut values = Vec::with_capacity(rows.len() * keys.len());
        for row in rows {
            self.check_growth(before)?;
            for key in keys.clone() {
                values.push(key.eval(&self.over(row), &[])?);
            }
        }
        Ok(values)
    }

    pub(super) fn keys(&self, keys: &[(Compiled, CallOrder)], row: &Row) -> Result<Vec<Datum>> {
        keys.iter().map(|(key, _)| key.eval(&self.over(row), &[])).collect()
    }
}

/// Whether rows beyond the limit can be in the result, if they equal its last row in the presorted keys.
fn needs_ties(query: &NestedQuery) -> bool {
    query.presorted < query.order.len() || !query.ties.is_empty()
}

pub(super) fn orders(keys: &[(Compiled, CallOrder)]) -> Vec<CallOrder> {
    keys.iter().map(|(_, order)| *order).collect()
}
