//! Aggregates of one float argument over columns: each partition collects moments of its rows, which are merged.

use super::numeric::selection_mask;
use super::one::{Grouped, OneGroup};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float32Array, Float64Array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use sql_functions::aggregate::{FloatWork, Moments};
use sql_runtime::resources::error::to_df;
use sql_types::{Oid, SqlError};
use std::sync::Arc;

/// The aggregate over a column of float8, if it is one of these; `returns` is float4 or float8.
pub(crate) fn float_aggregate(function: Oid, returns: Oid) -> Option<AggregateUDF> {
    let work = FloatWork::of(function)?;
    let single = returns == Oid::FLOAT4;
    let signature = Signature::any(1, Volatility::Immutable);
    Some(AggregateUDF::new_from_impl(FloatAggregate { function, work, single, signature }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct FloatAggregate {
    pub(super) function: Oid,
    work: FloatWork,
    /// The result is a float4.
    pub(super) single: bool,
    signature: Signature,
}

impl AggregateUDFImpl for FloatAggregate {
    fn name(&self) -> &str {
        match self.work {
            FloatWork::Sum4 | FloatWork::Sum8 => "float_sum",
            FloatWork::Average => "float_avg",
            FloatWork::Spread(_) => "float_spread",
            FloatWork::Least => "float_min",
            FloatWork::Greatest => "float_max",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(if self.single { DataType::Float32 } else { DataType::Float64 })
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> DfResult<Vec<FieldRef>> {
        let field = |part| Arc::new(Field::new(format!("{}[{part}]", args.name), DataType::Float64, false));
        Ok(["count", "sum", "spread"].map(field).to_vec())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        Ok(Box::new(OneGroup::new(Floats::new(self))))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Floats::new(self)))
    }
}

struct Floats {
    work: FloatWork,
    single: bool,
    groups: Vec<Moments>,
}

impl Floats {
    fn new(of: &FloatAggregate) -> Floats {
        Floats { work: of.work, single: of.single, groups: vec![] }
    }
}

fn floats(array: &ArrayRef) -> DfResult<&Float64Array> {
    let floats = array.as_primitive_opt::<Float64Type>();
    floats.ok_or_else(|| to_df(SqlError::internal("floats of another Arrow type")))
}

fn columns_of(moments: &[Moments]) -> Vec<ArrayRef> {
    let column = |part: fn(&Moments) -> f64| -> ArrayRef {
        Arc::new(Float64Array::from_iter_values(moments.iter().map(part)))
    };
    vec![column(|m| m.count), column(|m| m.sum), column(|m| m.spread)]
}

impl Grouped for Floats {
    fn resize(&mut self, groups: usize) {
        self.groups.resize(groups.max(self.groups.len()), self.work.start());
    }
}

impl GroupsAccumulator for Floats {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        opt_filter: Option<&BooleanArray>,
        total_num_groups: usize,
    ) -> DfResult<()> {
        self.resize(total_num_groups);
        let values = floats(&values[0])?;
        let nulls = selection_mask(values.nulls(), opt_filter);
        for (row, group) in group_indices.iter().enumerate() {
            if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
                self.work.add(&mut self.groups[*group], values.value(row)).map_err(to_df)?;
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let taken = emit_to.take_needed(&mut self.groups);
        let results = taken.iter().map(|moments| self.work.finish(moments));
        Ok(match self.single {
            true => Arc::new(Float32Array::from_iter(results.map(|result| result.map(|v| v as f32)))),
            false => Arc::new(Float64Array::from_iter(results)),
        })
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        Ok(columns_of(&emit_to.take_needed(&mut self.groups)))
    }

    fn merge_batch(&mut self, values: &[ArrayRef], group_indices: &[usize], total: usize) -> DfResult<()> {
        self.resize(total);
        let [counts, sums, spreads] = values else {
            return Err(to_df(SqlError::internal("state of a float aggregate")));
        };
        let (counts, sums, spreads) = (floats(counts)?, floats(sums)?, floats(spreads)?);
        for (row, group) in group_indices.iter().enumerate() {
            let (count, sum, spread) = (counts.value(row), sums.value(row), spreads.value(row));
            let part = Moments { count, sum, spread };
            self.work.merge(&mut self.groups[*group], &part).map_err(to_df)?;
        }
        Ok(())
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        opt_filter: Option<&BooleanArray>,
    ) -> DfResult<Vec<ArrayRef>> {
        let values = floats(&values[0])?;
        let nulls = selection_mask(values.nulls(), opt_filter);
        let mut rows = vec![self.work.start(); values.len()];
        for (row, moments) in rows.iter_mut().enumerate() {
            if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
                self.work.add(moments, values.value(row)).map_err(to_df)?;
            }
        }
        Ok(columns_of(&rows))
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Moments>()
    }
}
