//! Groups and their aggregates. They take the joined rows as these come, so only what the groups retain counts as memory.

use super::{Found, Row, Search, Stage};
use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;
use sql_functions::AggregateState;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::cost::ROW;
use sql_plan::plan::{GroupCall, GroupPlan, NestedQuery, compare_keys, group_key};
use sql_runtime::resources::bytes_of;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

/// The growth of the groups is counted as memory in steps of this size.
const COUNTED_BYTES: usize = 64 << 10;

pub(super) struct Groups<'p> {
    plan: &'p GroupPlan,
    /// Places in `groups`.
    known: FxHashMap<Vec<u8>, usize>,
    groups: Vec<Group>,
    /// The keys of the last row, as values and as bytes. Their memory is reused.
    values: Vec<Datum>,
    key: Vec<u8>,
    /// Bytes that it has grown by, and that are not counted yet.
    grown: usize,
}

struct Group {
    /// What expressions beside the aggregates read.
    first: Vec<Datum>,
    calls: Vec<GroupState>,
    /// The number of its grouping set, and its keys there.
    set: usize,
    keys: Vec<Datum>,
}

struct GroupState {
    state: Box<dyn AggregateState>,
    /// Of a call with ORDER BY: sort keys and arguments.
    sorted: Vec<(Vec<Datum>, Vec<Datum>)>,
    /// Of a DISTINCT call: the arguments that were there.
    seen: FxHashSet<Vec<u8>>,
}

impl Search<'_, '_> {
    pub(super) async fn add_to_groups(
        &mut self,
        query: &NestedQuery,
        groups: &mut Groups<'_>,
        mut rows: Vec<Row>,
    ) -> Found<()> {
        if !query.inner.is_empty() {
            self.eval_subplans(&query.inner, &mut rows).await?;
        }
        let (since, before) = (self.measurements.now(), self.allocated());
        rows.iter().try_for_each(|row| self.add_to_group(groups, row, before))?;
        self.measurements.add(query, Stage::Groups, since, 0);
        Ok(())
    }

    /// `before`: the statement's memory before the row's block.
    pub(super) fn add_to_group(&mut self, groups: &mut Groups<'_>, row: &Row, before: usize) -> Found<()> {
        self.budget -= groups.plan.sets.as_ref().map_or(1, Vec::len) as f64 * ROW;
        groups.add(row, self.call)?;
        if groups.grown >= COUNTED_BYTES {
            self.hold_bytes(std::mem::take(&mut groups.grown))?;
        }
        self.check_growth(before)
    }

    /// Returns a row for each group. `first` is what the rows of the query begin with.
    pub(super) async fn finish_groups(
        &mut self,
        query: &NestedQuery,
        groups: Groups<'_>,
        first: &Row,
    ) -> Found<Vec<Row>> {
        self.hold_bytes(groups.grown)?;
        let (since, mut none) = (self.measurements.now(), vec![]);
        if groups.groups.is_empty() && (groups.plan.keys.is_empty() || groups.plan.sets.is_some()) {
            none.clone_from(first);
            none.resize(query.width + query.subplans.len(), Datum::Null);
            self.eval_subplans(&query.inner, std::slice::from_mut(&mut none)).await?;
        }
        let rows = groups.finish(none, self.call)?;
        self.measurements.add(query, Stage::Groups, since, 0);
        Ok(rows)
    }
}

impl<'p> Groups<'p> {
    pub(super) fn new(plan: &'p GroupPlan) -> Groups<'p> {
        Groups { plan, known: FxHashMap::default(), groups: vec![], values: vec![], key: vec![], grown: 0 }
    }

    fn add(&mut self, row: &[Datum], call: CallContext<'_>) -> Result<()> {
        let (GroupPlan { keys, sets, calls, .. }, eval) = (self.plan, EvalContext { call, params: row });
        self.values.clear();
        for (key, _) in keys {
            self.values.push(key.eval(&eval, &[])?);
        }
        for set in 0..sets.as_ref().map_or(1, Vec::len) {
            let is_only_group = keys.is_empty() && sets.is_none() && !self.groups.is_empty();
            let at = if is_only_group { 0 } else { self.group_of(row, set, call)? };
            for (call, state) in calls.iter().zip(&mut self.groups[at].calls) {
                self.grown += state.add(call, &eval)?;
            }
        }
        Ok(())
    }

    /// The place of the last row's group in a grouping set. The group may be new.
    fn group_of(&mut self, row: &[Datum], set: usize, call: CallContext<'_>) -> Result<usize> {
        let GroupPlan { keys, sets, calls, .. } = self.plan;
        let is_in_set = |at: usize| sets.as_ref().is_none_or(|sets| sets[set][at]);
        self.key.clear();
        if sets.is_some() {
            self.key.extend(set.to_le_bytes());
        }
        for (at, ((_, ty), value)) in keys.iter().zip(&self.values).enumerate() {
            if is_in_set(at) {
                group_key(&[(*ty, value)], call.catalog, &mut self.key)?;
            }
        }
        if let Some(at) = self.known.get(&self.key) {
            return Ok(*at);
        }
        let mut first = Vec::with_capacity(row.len() + self.plan.width());
        first.extend_from_slice(row);
        let shown = self.values.iter().enumerate().filter(|_| sets.is_some());
        let shown = shown.map(|(at, value)| if is_in_set(at) { value.clone() } else { Datum::Null });
        let group = Group::new(calls, first, set, shown.collect())?;
        self.grown += self.key.len() + group.bytes();
        self.known.insert(self.key.clone(), self.groups.len());
        self.groups.push(group);
        Ok(self.groups.len() - 1)
    }

    /// Returns a row for each group, as `GroupPlan` describes it. `none` represents the first one of no rows.
    fn finish(mut self, none: Vec<Datum>, call: CallContext<'_>) -> Result<Vec<Vec<Datum>>> {
        let GroupPlan { keys, sets, calls, having } = self.plan;
        match sets {
            Some(sets) if self.groups.is_empty() => {
                for (set, _) in sets.iter().enumerate().filter(|(_, set)| !set.contains(&true)) {
                    self.groups.push(Group::new(calls, none.clone(), set, vec![Datum::Null; keys.len()])?);
                }
            }
            Some(_) => self.groups.sort_by_key(|group| group.set),
            None if keys.is_empty() && self.groups.is_empty() => {
                self.groups.push(Group::new(calls, none, 0, vec![])?);
            }
            None => {}
        }
        let mut rows = Vec::with_capacity(self.groups.len());
        for Group { first: mut row, calls: states, set, keys } in self.groups {
            for (one, state) in calls.iter().zip(states) {
                row.push(state.finish(one, call)?);
            }
            if sets.is_some() {
                row.extend(keys.into_iter().chain([Datum::Int4(set as i32)]));
            }
            if having
                .as_ref()
                .map_or(Ok(true), |having| having.passes(&EvalContext { call, params: &row }, &[]))?
            {
                rows.push(row);
            }
        }
        Ok(rows)
    }
}

impl Group {
    fn new(calls: &[GroupCall], first: Vec<Datum>, set: usize, keys: Vec<Datum>) -> Result<Group> {
        let state = |call: &GroupCall| {
            let kernel = sql_functions::aggregate(call.function);
            let kernel = kernel.ok_or_else(|| SqlError::internal("an aggregate without a kernel"))?;
            Ok(GroupState { state: kernel.start(), sorted: vec![], seen: FxHashSet::default() })
        };
        Ok(Group { first, calls: calls.iter().map(state).collect::<Result<_>>()?, set, keys })
    }

    /// Before its first row is added.
    fn bytes(&self) -> usize {
        let states = self.calls.iter().map(|call| size_of::<GroupState>() + size_of_val(&*call.state));
        size_of::<Group>() + self.first.iter().chain(&self.keys).map(bytes_of).chain(states).sum::<usize>()
    }
}

impl GroupState {
    /// Returns the bytes that it has grown by.
    fn add(&mut self, call: &GroupCall, eval: &EvalContext<'_>) -> Result<usize> {
        if !call.filter.as_ref().map_or(Ok(true), |filter| filter.passes(eval, &[]))? {
            return Ok(0);
        }
        let (mut args, mut grown) = (SmallVec::<Datum, 2>::new(), 0);
        for arg in &call.args {
            args.push(arg.eval(eval, &[])?);
        }
        if call.distinct {
            let typed: SmallVec<_, 2> = call.types.iter().copied().zip(&args).collect();
            let mut key = vec![];
            group_key(&typed, eval.call.catalog, &mut key)?;
            grown = size_of_val(&key) + key.len();
            if !self.seen.insert(key) {
                return Ok(0);
            }
        }
        if !call.order.is_empty() {
            let keys: Vec<_> =
                call.order.iter().map(|(key, _)| key.eval(eval, &[])).collect::<Result<_>>()?;
            grown += 2 * size_of_val(&keys) + keys.iter().chain(&args).map(bytes_of).sum::<usize>();
            self.sorted.push((keys, args.into_vec()));
            return Ok(grown);
        }
        let before = self.state.bytes();
        self.state.accumulate(&eval.call.kernel(&call.types, call.returns), &args)?;
        Ok(grown + self.state.bytes().saturating_sub(before))
    }

    fn finish(mut self, one: &GroupCall, call: CallContext<'_>) -> Result<Datum> {
        let order: Vec<_> = one.order.iter().map(|(_, order)| *order).collect();
        self.sorted.sort_by(|(a, _), (b, _)| compare_keys(&order, a, b));
        for (_, args) in &self.sorted {
            self.state.accumulate(&call.kernel(&one.types, one.returns), args)?;
        }
        self.state.finish(&call.kernel(&one.types, one.returns))
    }
}
