//! Groups of a few rows, and their aggregates.

use crate::expr::CallContext;
use crate::expr::EvalContext;
use crate::functions::{self, AggregateState};
use crate::plan::{GroupCall, GroupPlan, compare_keys, row_key};
use crate::types::Datum;
use crate::{Result, SqlError};
use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

pub(super) struct Groups<'p> {
    plan: &'p GroupPlan,
    /// Places in `groups`.
    known: FxHashMap<Vec<u8>, usize>,
    groups: Vec<Group>,
    /// The key of the last row, whose memory is reused.
    key: Vec<u8>,
}

struct Group {
    /// What expressions beside the aggregates read.
    first: Vec<Datum>,
    calls: Vec<GroupState>,
}

struct GroupState {
    state: Box<dyn AggregateState>,
    /// Of a call with ORDER BY: sort keys and arguments.
    sorted: Vec<(Vec<Datum>, Vec<Datum>)>,
    /// Of a DISTINCT call: the arguments that were there.
    seen: FxHashSet<Vec<u8>>,
}

impl<'p> Groups<'p> {
    pub(super) fn new(plan: &'p GroupPlan) -> Groups<'p> {
        Groups { plan, known: FxHashMap::default(), groups: vec![], key: vec![] }
    }

    pub(super) fn add(&mut self, row: &[Datum], call: CallContext<'_>) -> Result<()> {
        let eval = EvalContext { call, params: row };
        let at =
            if self.plan.keys.is_empty() && !self.groups.is_empty() { 0 } else { self.group_of(row, &eval)? };
        self.plan
            .calls
            .iter()
            .zip(&mut self.groups[at].calls)
            .try_for_each(|(call, state)| state.add(call, &eval))
    }

    /// The place of a row's group, which may be new.
    fn group_of(&mut self, row: &[Datum], eval: &EvalContext<'_>) -> Result<usize> {
        let GroupPlan { keys, calls, .. } = self.plan;
        self.key.clear();
        for (key, ty) in keys {
            row_key(&[(*ty, &key.eval(eval, &[])?)], &mut self.key)?;
        }
        if let Some(at) = self.known.get(&self.key) {
            return Ok(*at);
        }
        let mut first = Vec::with_capacity(row.len() + calls.len());
        first.extend_from_slice(row);
        self.known.insert(self.key.clone(), self.groups.len());
        self.groups.push(Group::new(calls, first)?);
        Ok(self.groups.len() - 1)
    }

    /// A row a group: its first one, with the aggregates behind it. `none` represents the first one of no rows.
    pub(super) fn finish(mut self, none: Vec<Datum>, call: CallContext<'_>) -> Result<Vec<Vec<Datum>>> {
        let GroupPlan { keys, calls, having } = self.plan;
        if keys.is_empty() && self.groups.is_empty() {
            self.groups.push(Group::new(calls, none)?);
        }
        let mut rows = Vec::with_capacity(self.groups.len());
        for Group { first: mut row, calls: states } in self.groups {
            for (one, state) in calls.iter().zip(states) {
                row.push(state.finish(one, call)?);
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
    fn new(calls: &[GroupCall], first: Vec<Datum>) -> Result<Group> {
        let state = |call: &GroupCall| {
            let kernel = functions::aggregate(call.function);
            let kernel = kernel.ok_or_else(|| SqlError::internal("an aggregate without a kernel"))?;
            Ok(GroupState { state: kernel.start(), sorted: vec![], seen: FxHashSet::default() })
        };
        Ok(Group { first, calls: calls.iter().map(state).collect::<Result<_>>()? })
    }
}

impl GroupState {
    fn add(&mut self, call: &GroupCall, eval: &EvalContext<'_>) -> Result<()> {
        if !call.filter.as_ref().map_or(Ok(true), |filter| filter.passes(eval, &[]))? {
            return Ok(());
        }
        let mut args = SmallVec::<[Datum; 2]>::new();
        for arg in &call.args {
            args.push(arg.eval(eval, &[])?);
        }
        if call.distinct {
            let typed: Vec<_> = call.types.iter().copied().zip(&args).collect();
            let mut key = vec![];
            row_key(&typed, &mut key)?;
            if !self.seen.insert(key) {
                return Ok(());
            }
        }
        if !call.order.is_empty() {
            let keys = call.order.iter().map(|(key, _)| key.eval(eval, &[])).collect::<Result<_>>()?;
            self.sorted.push((keys, args.into_vec()));
            return Ok(());
        }
        self.state.accumulate(&eval.call.kernel(&call.types, call.returns), &args)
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
