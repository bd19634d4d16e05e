//! Aggregates as functions of DataFusion.
//!
//! - here: any kernel, a row at a time, with DISTINCT and ORDER BY inside the call. Its states stay in
//!   memory and with their thread (`phases`); `spill` sorts the input if they would not fit, and `partial` bounds the first of two phases.
//! - `numeric`, `spread`, `float`: sums, least and greatest values, and variances, over columns, in any number of
//!   partitions.
//!   `first`: carries a group's value along its key.
//!   `one`: the same accumulators without GROUP BY.
//! - `hash`: the operator that finds the groups for these.
//! - `mergeable`: those of them that can run in the tasks of a distributed query.
//! - `user`: the kernel of an aggregate that CREATE AGGREGATE has made.
//!
//! A call's arguments are the aggregate's own, then its sort keys (already keys, see `key`).

pub(crate) mod first;
mod float;
mod hash;
mod mergeable;
mod numeric;
mod one;
mod partial;
pub(crate) mod phases;
mod spill;
mod spread;
mod user;

pub(super) use first::first;
pub(super) use float::float_aggregate;
pub(super) use hash::HashedGroups;
pub(super) use mergeable::Mergeable;
pub(super) use numeric::numeric_aggregate;
pub(super) use spill::{SpillingGroups, with_wrapped_groups};
pub(super) use spread::exact_spread;
pub(super) use user::kernel_of;

use self::one::{Grouped, OneGroup};
use super::column::{ColumnBuilder, ColumnReader, arrow_type};
use super::env::QueryEnv;
use datafusion::arrow::array::{Array, ArrayRef, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use rustc_hash::FxHashSet;
use sql_functions::{AggregateKernel, AggregateState, Hypothetical};
use sql_plan::plan::{CallOrder, compare_keys, group_key};
use sql_runtime::resources::error::to_df;
use sql_types::memory::{self, bytes_of};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering as Atomic};

/// Estimated bytes of a group's state beside what it reports itself.
const GROUP_BYTES: usize = 96;

/// What is computed over the rows of a group.
#[derive(Clone)]
pub(super) enum Compute {
    Kernel(Arc<dyn AggregateKernel>),
    /// Where the direct arguments would appear among the sorted rows.
    Hypothetical(Hypothetical),
}

/// One aggregate call of a query.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) function: Oid,
    pub(super) compute: Compute,
    pub(super) args: Vec<Oid>,
    pub(super) returns: TypeRef,
    pub(super) distinct: bool,
    /// Its state grows with every row.
    pub(super) keeps_rows: bool,
    pub(super) order: Vec<CallOrder>,
    pub(super) env: Arc<QueryEnv>,
}

impl Call {
    /// What a function of a plan computes, if it is such a call.
    pub(super) fn of(function: &AggregateUDF) -> Option<&Call> {
        function.inner().downcast_ref::<AggregateCall>().map(|own| &own.call)
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("args", &self.args)
            .field("returns", &self.returns)
            .finish_non_exhaustive()
    }
}

/// The call as a function of DataFusion.
pub(super) fn aggregate_function(call: Call) -> AggregateUDF {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let id = NEXT.fetch_add(1, Atomic::Relaxed);
    let signature = match call.args.len() + call.order.len() {
        0 => Signature::nullary(Volatility::Immutable),
        n => Signature::any(n, Volatility::Immutable),
    };
    AggregateUDF::new_from_impl(AggregateCall { id, name: format!("agg{id}"), call, signature })
}

#[derive(Debug)]
struct AggregateCall {
    id: u64,
    name: String,
    call: Call,
    signature: Signature,
}

impl PartialEq for AggregateCall {
    fn eq(&self, other: &AggregateCall) -> bool {
        self.id == other.id
    }
}

impl Eq for AggregateCall {}

impl Hash for AggregateCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
    }
}

impl AggregateUDFImpl for AggregateCall {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(arrow_type(self.call.returns.oid))
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        Ok(Box::new(OneGroup::new(Groups::new(&self.call))))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Groups::new(&self.call)))
    }
}

/// The states of all groups of one call.
struct Groups {
    call: Call,
    /// Each group has its part of `bytes`.
    groups: Vec<(Group, usize)>,
    bytes: usize,
}

enum Group {
    Kernel(Box<dyn AggregateState>),
    /// Rows are buffered and sorted at the end: keys and arguments.
    Sorted(Vec<(Vec<Datum>, Vec<Datum>)>),
    Distinct(FxHashSet<Vec<u8>>, Box<Group>),
}

impl Groups {
    fn new(call: &Call) -> Groups {
        Groups { call: call.clone(), groups: vec![], bytes: 0 }
    }

    fn new_group(&self) -> Group {
        let inner = match &self.call.compute {
            Compute::Hypothetical(_) => Group::Sorted(vec![]),
            Compute::Kernel(_) if !self.call.order.is_empty() => Group::Sorted(vec![]),
            Compute::Kernel(kernel) => Group::Kernel(kernel.start()),
        };
        match self.call.distinct {
            true => Group::Distinct(FxHashSet::default(), Box::new(inner)),
            false => inner,
        }
    }

    fn update(
        &mut self,
        arrays: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total: usize,
    ) -> Result<()> {
        self.resize(total);
        let types = self.call.args.iter().copied().chain(self.call.order.iter().map(|o| o.ty));
        let readers =
            arrays.iter().zip(types).map(|(a, ty)| ColumnReader::new(a, ty)).collect::<Result<Vec<_>>>()?;
        let Groups { call, groups: states, bytes } = self;
        let mut row = vec![Datum::Null; readers.len()];
        for (at, group) in groups.iter().enumerate() {
            if filter.is_some_and(|f| f.is_null(at) || !f.value(at)) {
                continue;
            }
            call.env.cancel.check()?;
            let (state, own_bytes) = &mut states[*group];
            for (slot, reader) in row.iter_mut().zip(&readers) {
                *slot = reader.get(at)?;
            }
            let more = state.add(call, &row)?;
            (*bytes, *own_bytes) = (*bytes + more, *own_bytes + more);
        }
        Ok(())
    }

    fn finish(&mut self, groups: Vec<(Group, usize)>) -> Result<ArrayRef> {
        let mut builder = ColumnBuilder::new(self.call.returns.oid, groups.len());
        for (group, bytes) in groups {
            self.call.env.cancel.check()?;
            self.bytes -= bytes;
            let reservation = memory::reserve(bytes)?;
            let value = group.finish(&self.call)?;
            drop(reservation);
            builder.push(&value)?;
        }
        Ok(builder.finish())
    }
}

impl Group {
    /// Adds one row (arguments, then sort keys); returns the bytes that the state grew by.
    fn add(&mut self, call: &Call, row: &[Datum]) -> Result<usize> {
        let (args, keys) = row.split_at(call.args.len());
        match self {
            Group::Kernel(state) => accumulate(&mut **state, call, args),
            Group::Sorted(rows) => {
                rows.push((keys.to_vec(), args.to_vec()));
                Ok(row.iter().map(bytes_of).sum::<usize>() + 2 * size_of::<Vec<Datum>>())
            }
            Group::Distinct(seen, inner) => {
                let typed: Vec<_> = call.args.iter().copied().zip(args).collect();
                let mut key = vec![];
                group_key(&typed, &call.env.catalog, &mut key)?;
                let bytes = key.len() + size_of::<Vec<u8>>();
                match seen.insert(key) {
                    true => Ok(bytes + inner.add(call, row)?),
                    false => Ok(0),
                }
            }
        }
    }

    fn finish(self, call: &Call) -> Result<Datum> {
        match self {
            Group::Kernel(state) => finish_state(state, call),
            Group::Distinct(_, inner) => inner.finish(call),
            Group::Sorted(mut rows) => {
                rows.sort_by(|(a, _), (b, _)| compare_keys(&call.order, a, b));
                let kernel = match &call.compute {
                    Compute::Kernel(kernel) => kernel,
                    Compute::Hypothetical(place) => return Ok(hypothetical_place(*place, call, &rows)),
                };
                let mut state = kernel.start();
                for (_, args) in rows {
                    accumulate(&mut *state, call, &args)?;
                }
                finish_state(state, call)
            }
        }
    }
}

fn accumulate(state: &mut dyn AggregateState, call: &Call, args: &[Datum]) -> Result<usize> {
    let before = state.bytes();
    state.accumulate(&call.env.eval(&[]).call.kernel(&call.args, call.returns.oid), args)?;
    Ok(state.bytes().saturating_sub(before))
}

fn finish_state(state: Box<dyn AggregateState>, call: &Call) -> Result<Datum> {
    state.finish(&call.env.eval(&[]).call.kernel(&call.args, call.returns.oid))
}

/// The direct arguments, which every row begins with, as sort keys among the rows' own.
fn hypothetical_place(place: Hypothetical, call: &Call, rows: &[(Vec<Datum>, Vec<Datum>)]) -> Datum {
    let Some((_, args)) = rows.first() else { return place.result(0, 0, 0, 0) };
    let wanted = &args[..call.order.len().min(args.len())];
    let before = rows.partition_point(|(keys, _)| compare_keys(&call.order, keys, wanted).is_lt());
    let through = rows.partition_point(|(keys, _)| compare_keys(&call.order, keys, wanted).is_le());
    let steps =
        rows[..before].windows(2).filter(|pair| compare_keys(&call.order, &pair[0].0, &pair[1].0).is_ne());
    let distinct = if before == 0 { 0 } else { steps.count() + 1 };
    place.result(before, distinct, through - before, rows.len())
}

/// Kernel states cannot be serialized for other partitions or for spilling: they must fit in memory.
fn no_state<T>() -> DfResult<T> {
    Err(to_df(
        SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory")
            .with_detail("The states of the aggregates do not fit into the memory of queries."),
    ))
}

impl Grouped for Groups {
    fn resize(&mut self, groups: usize) {
        while self.groups.len() < groups {
            let group = self.new_group();
            self.groups.push((group, GROUP_BYTES));
            self.bytes += GROUP_BYTES;
        }
    }
}

impl GroupsAccumulator for Groups {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        opt_filter: Option<&BooleanArray>,
        total_num_groups: usize,
    ) -> DfResult<()> {
        self.update(values, group_indices, opt_filter, total_num_groups).map_err(to_df)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let groups = emit_to.take_needed(&mut self.groups);
        self.finish(groups).map_err(to_df)
    }

    fn state(&mut self, _: EmitTo) -> DfResult<Vec<ArrayRef>> {
        no_state()
    }

    fn merge_batch(&mut self, _: &[ArrayRef], _: &[usize], _: usize) -> DfResult<()> {
        no_state()
    }

    fn convert_to_state(&self, _: &[ArrayRef], _: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        no_state()
    }

    fn size(&self) -> usize {
        self.bytes
    }
}
