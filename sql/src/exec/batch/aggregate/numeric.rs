//! sum, avg, min and max of numeric over columns: integers as long as the values are short.

use super::one::{Grouped, OneGroup};
use crate::exec::batch::decimal::{NumericBuilder, Numerics, compare_units, units};
use crate::resources::error::to_df;
use crate::types::Numeric;
use crate::types::numeric::units::{POWERS, Units};
use crate::{Result, SqlError};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BinaryViewArray, BooleanArray, Int64Array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use rustc_hash::FxHashMap;
use std::cmp::Ordering;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Kind {
    Sum,
    Average,
    Min,
    Max,
}

/// The function of that name, if it is one of these.
pub(in crate::exec::batch) fn numeric_aggregate(name: &str) -> Option<AggregateUDF> {
    let kind = match name {
        "sum" => Kind::Sum,
        "avg" => Kind::Average,
        "min" => Kind::Min,
        "max" => Kind::Max,
        _ => return None,
    };
    let signature = Signature::any(1, Volatility::Immutable);
    Some(AggregateUDF::new_from_impl(NumericAggregate { kind, signature }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct NumericAggregate {
    kind: Kind,
    signature: Signature,
}

impl AggregateUDFImpl for NumericAggregate {
    fn name(&self) -> &str {
        match self.kind {
            Kind::Sum => "numeric_sum",
            Kind::Average => "numeric_avg",
            Kind::Min => "numeric_min",
            Kind::Max => "numeric_max",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::BinaryView)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> DfResult<Vec<FieldRef>> {
        let value = Arc::new(Field::new(format!("{}[value]", args.name), DataType::BinaryView, true));
        let count = Arc::new(Field::new(format!("{}[count]", args.name), DataType::Int64, true));
        Ok(match self.kind {
            Kind::Sum | Kind::Average => vec![value, count],
            Kind::Min | Kind::Max => vec![value],
        })
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        Ok(match self.kind {
            Kind::Sum | Kind::Average => Box::new(OneGroup::new(Sums::new(self.kind))),
            Kind::Min | Kind::Max => Box::new(OneGroup::new(Extremes::new(self.kind))),
        })
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(match self.kind {
            Kind::Sum | Kind::Average => Box::new(Sums::new(self.kind)),
            Kind::Min | Kind::Max => Box::new(Extremes::new(self.kind)),
        })
    }
}

/// One group's sum in units, and how many values it has.
#[derive(Clone, Copy, Default)]
struct Sum {
    units: i128,
    count: i64,
    scale: u8,
}

impl Sum {
    /// `false`: the sum would leave 128 bits, and is as it was.
    fn add(&mut self, value: Units) -> bool {
        let scale = self.scale.max(value.scale);
        let to = |units: i128, from: u8| units.checked_mul(POWERS[usize::from(scale - from)]);
        let both = to(self.units, self.scale).zip(to(i128::from(value.count), value.scale));
        let Some(units) = both.and_then(|(a, b)| a.checked_add(b)) else { return false };
        (self.units, self.scale) = (units, scale);
        true
    }
}

struct Sums {
    kind: Kind,
    groups: Vec<Sum>,
    /// What does not fit into units, by group; added at the end.
    rest: FxHashMap<usize, Numeric>,
}

impl Sums {
    fn new(kind: Kind) -> Sums {
        Sums { kind, groups: vec![], rest: FxHashMap::default() }
    }

    /// Adds the values of a column; `counts` says how many values each row stands for.
    fn add(
        &mut self,
        array: &ArrayRef,
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        counts: Option<&Int64Array>,
    ) -> Result<()> {
        let values = Numerics::new(array, false)?;
        let nulls = kept(array.nulls(), filter);
        for (row, group) in group_indices.iter().enumerate() {
            if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                continue;
            }
            let sum = &mut self.groups[*group];
            sum.count += counts.map_or(1, |counts| counts.value(row));
            match units(values.view(row)) {
                Some(value) if value.scale == sum.scale => match sum.units.checked_add(value.count.into()) {
                    Some(units) => sum.units = units,
                    None => self.add_rest(*group, &values.get(row)?)?,
                },
                Some(value) if sum.add(value) => {}
                _ => self.add_rest(*group, &values.get(row)?)?,
            }
        }
        Ok(())
    }

    fn add_rest(&mut self, group: usize, value: &Numeric) -> Result<()> {
        let rest = self.rest.entry(group).or_insert_with(|| Numeric::zero(0));
        *rest = rest.add(value)?;
        Ok(())
    }

    /// Takes groups out: their sums (null without a value) and counts.
    fn take(&mut self, emit_to: EmitTo) -> Result<(Vec<Option<Numeric>>, Vec<i64>)> {
        let taken = emit_to.take_needed(&mut self.groups);
        let mut sums = Vec::with_capacity(taken.len());
        for (group, sum) in taken.iter().enumerate() {
            let units = Numeric::from_units(sum.units, sum.scale);
            let total = match self.rest.remove(&group) {
                Some(rest) => units.add(&rest)?,
                None => units,
            };
            sums.push((sum.count > 0).then_some(total));
        }
        let rest = std::mem::take(&mut self.rest);
        self.rest = rest.into_iter().map(|(group, value)| (group - taken.len(), value)).collect();
        Ok((sums, taken.iter().map(|sum| sum.count).collect()))
    }
}

/// Nulls, and rows that a FILTER does not let through.
pub(super) fn kept(nulls: Option<&NullBuffer>, filter: Option<&BooleanArray>) -> Option<NullBuffer> {
    let passed = filter.map(|filter| {
        let passed = NullBuffer::new(filter.values().clone());
        NullBuffer::union(Some(&passed), filter.nulls()).unwrap_or(passed)
    });
    NullBuffer::union(nulls, passed.as_ref())
}

fn column(values: Vec<Option<Numeric>>) -> Result<ArrayRef> {
    let mut builder = NumericBuilder::with_capacity(values.len());
    let nulls = NullBuffer::from_iter(values.iter().map(Option::is_some));
    for value in &values {
        match value {
            Some(value) => builder.push(value),
            None => builder.skip(),
        }
    }
    builder.finish(Some(nulls))
}

impl Grouped for Sums {
    fn resize(&mut self, groups: usize) {
        self.groups.resize(groups.max(self.groups.len()), Sum::default());
    }
}

impl GroupsAccumulator for Sums {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        opt_filter: Option<&BooleanArray>,
        total_num_groups: usize,
    ) -> DfResult<()> {
        self.resize(total_num_groups);
        self.add(&values[0], group_indices, opt_filter, None).map_err(to_df)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let (mut sums, counts) = self.take(emit_to).map_err(to_df)?;
        if self.kind == Kind::Average {
            for (sum, count) in sums.iter_mut().zip(counts) {
                if let Some(total) = sum {
                    *total = total.div(&Numeric::from_i64(count)).map_err(to_df)?;
                }
            }
        }
        column(sums).map_err(to_df)
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        let (sums, counts) = self.take(emit_to).map_err(to_df)?;
        Ok(vec![column(sums).map_err(to_df)?, Arc::new(Int64Array::from(counts))])
    }

    fn merge_batch(&mut self, values: &[ArrayRef], group_indices: &[usize], total: usize) -> DfResult<()> {
        self.resize(total);
        let counts = values[1].as_primitive_opt::<Int64Type>();
        let counts = counts.ok_or_else(|| to_df(SqlError::internal("state of a sum")))?;
        self.add(&values[0], group_indices, None, Some(counts)).map_err(to_df)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        opt_filter: Option<&BooleanArray>,
    ) -> DfResult<Vec<ArrayRef>> {
        let column = masked(&values[0], opt_filter)?;
        let counts = (0..column.len()).map(|row| i64::from(column.is_valid(row)));
        let counts = Int64Array::from_iter_values(counts);
        Ok(vec![column, Arc::new(counts)])
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Sum>()
            + self.rest.capacity() * (size_of::<Numeric>() + size_of::<usize>())
    }
}

/// The column with nulls for the rows that a filter does not let through.
fn masked(array: &ArrayRef, filter: Option<&BooleanArray>) -> DfResult<ArrayRef> {
    if filter.is_none() {
        return Ok(array.clone());
    }
    let view = array.as_binary_view();
    let nulls = kept(view.nulls(), filter);
    Ok(Arc::new(BinaryViewArray::try_new(view.views().clone(), view.data_buffers().to_vec(), nulls)?))
}

/// The least or greatest value so far.
#[derive(Clone)]
enum Extreme {
    Short(Units),
    Long(Box<Numeric>),
}

impl Extreme {
    fn numeric(self) -> Numeric {
        match self {
            Extreme::Short(units) => Numeric::from_units(units.count.into(), units.scale),
            Extreme::Long(value) => *value,
        }
    }
}

struct Extremes {
    kind: Kind,
    groups: Vec<Option<Extreme>>,
}

impl Extremes {
    fn new(kind: Kind) -> Extremes {
        Extremes { kind, groups: vec![] }
    }

    fn add(&mut self, array: &ArrayRef, groups: &[usize], filter: Option<&BooleanArray>) -> Result<()> {
        let values = Numerics::new(array, false)?;
        let nulls = kept(array.nulls(), filter);
        let keeps = if self.kind == Kind::Max { Ordering::Greater } else { Ordering::Less };
        for (row, group) in groups.iter().enumerate() {
            if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                continue;
            }
            let new = match units(values.view(row)) {
                Some(units) => Extreme::Short(units),
                None => Extreme::Long(Box::new(values.get(row)?)),
            };
            let held = &mut self.groups[*group];
            // Of equal values the later one stays, as in PostgreSQL.
            let order = match (&*held, &new) {
                (None, _) => Ordering::Equal,
                (Some(Extreme::Short(held)), Extreme::Short(new)) => compare_units(*held, *new),
                (Some(held), new) => held.clone().numeric().compare(&new.clone().numeric()),
            };
            if order != keeps {
                *held = Some(new);
            }
        }
        Ok(())
    }
}

impl Grouped for Extremes {
    fn resize(&mut self, groups: usize) {
        self.groups.resize(groups.max(self.groups.len()), None);
    }
}

impl GroupsAccumulator for Extremes {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        opt_filter: Option<&BooleanArray>,
        total_num_groups: usize,
    ) -> DfResult<()> {
        self.resize(total_num_groups);
        self.add(&values[0], group_indices, opt_filter).map_err(to_df)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let taken = emit_to.take_needed(&mut self.groups);
        column(taken.into_iter().map(|value| value.map(Extreme::numeric)).collect()).map_err(to_df)
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        Ok(vec![self.evaluate(emit_to)?])
    }

    fn merge_batch(&mut self, values: &[ArrayRef], group_indices: &[usize], total: usize) -> DfResult<()> {
        self.update_batch(values, group_indices, None, total)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        opt_filter: Option<&BooleanArray>,
    ) -> DfResult<Vec<ArrayRef>> {
        Ok(vec![masked(&values[0], opt_filter)?])
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Option<Extreme>>()
    }
}
