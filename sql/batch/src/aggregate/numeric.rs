//! sum, min and max of numeric, and sum of bigint, over columns: integers as long as the values are short.

use super::one::{Grouped, OneGroup, places};
use crate::decimal::{NumericBuilder, Numerics, compare_units, count, units};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::compute::nullif;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use rustc_hash::FxHashMap;
use sql_runtime::resources::error::to_df;
use sql_types::Result;
use sql_types::types::Numeric;
use sql_types::types::numeric::units::{POWERS, Units};
use std::cmp::Ordering;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum NumericAggregateKind {
    Sum,
    Min,
    Max,
}

/// The function of that name, if it is one of these.
pub(crate) fn numeric_aggregate(name: &str) -> Option<AggregateUDF> {
    let kind = match name {
        "sum" => NumericAggregateKind::Sum,
        "min" => NumericAggregateKind::Min,
        "max" => NumericAggregateKind::Max,
        _ => return None,
    };
    let signature = Signature::any(1, Volatility::Immutable);
    Some(AggregateUDF::new_from_impl(NumericAggregate { kind, signature }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct NumericAggregate {
    kind: NumericAggregateKind,
    signature: Signature,
}

impl AggregateUDFImpl for NumericAggregate {
    fn name(&self) -> &str {
        match self.kind {
            NumericAggregateKind::Sum => "numeric_sum",
            NumericAggregateKind::Min => "numeric_min",
            NumericAggregateKind::Max => "numeric_max",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::BinaryView)
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        Ok(match self.kind {
            NumericAggregateKind::Sum => Box::new(OneGroup::new(Sums::default())),
            NumericAggregateKind::Min | NumericAggregateKind::Max => {
                Box::new(OneGroup::new(Extremes::new(self.kind)))
            }
        })
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(match self.kind {
            NumericAggregateKind::Sum => Box::new(Sums::default()),
            NumericAggregateKind::Min | NumericAggregateKind::Max => Box::new(Extremes::new(self.kind)),
        })
    }
}

/// So few groups get subtotals for each batch.
const FEW_GROUPS: usize = 64;
/// Neighbouring rows of a group go to different subtotals, so that one addition does not wait for the other.
const LANES: usize = 4;

/// One group's sum in units.
#[derive(Clone, Copy, Default)]
struct Sum {
    units: i128,
    scale: u8,
    has_values: bool,
}

impl Sum {
    /// `false`: the sum would leave 128 bits, and is as it was.
    fn add(&mut self, count: i128, of: u8) -> bool {
        let scale = self.scale.max(of);
        let to = |units: i128, from: u8| match units == 0 || from == scale {
            true => Some(units),
            false => units.checked_mul(POWERS[usize::from(scale - from)]),
        };
        let both = to(self.units, self.scale).zip(to(count, of));
        let Some(units) = both.and_then(|(a, b)| a.checked_add(b)) else { return false };
        (self.units, self.scale) = (units, scale);
        true
    }
}

#[derive(Default)]
pub(super) struct Sums {
    groups: Vec<Sum>,
    /// What does not fit into units, by group; added at the end.
    rest: FxHashMap<usize, Numeric>,
}

impl Sums {
    /// Adds a column of numerics or of bigints.
    pub(super) fn add(
        &mut self,
        array: &ArrayRef,
        groups: &[usize],
        filter: Option<&BooleanArray>,
    ) -> Result<()> {
        match selection_mask(array.nulls(), filter) {
            Some(mask) => self.add_rows(array, groups, mask.valid_indices()),
            None => match self.subtotals(array, groups) {
                Some((scale, subtotals)) => (subtotals.into_iter().enumerate())
                    .filter_map(|(group, units)| Some((group, units?)))
                    .try_for_each(|(group, units)| self.add_units(group, units, scale)),
                None => self.add_rows(array, groups, 0..groups.len()),
            },
        }
    }

    /// The sums of one batch by group, if the groups are few, and all values are of one scale and too small to overflow 64 bits.
    fn subtotals(&self, array: &ArrayRef, groups: &[usize]) -> Option<(u8, Vec<Option<i128>>)> {
        let views = array.as_binary_view_opt()?.views();
        if self.groups.len() > FEW_GROUPS || views.len() < LANES * FEW_GROUPS {
            return None;
        }
        let (scale, head) = (units(views[0])?.scale, views[0] as u64);
        let (mut sums, mut is_seen) = ([[0_i64; FEW_GROUPS]; LANES], [false; FEW_GROUPS]);
        let (mut others, mut magnitude) = (0, 0);
        let mut add = |lane: usize, view: u128, group: usize| {
            let (sum, count) = (&mut sums[lane][group % FEW_GROUPS], count(view));
            (*sum, is_seen[group % FEW_GROUPS]) = (sum.wrapping_add(count), true);
            (others, magnitude) = (others | view as u64 ^ head, magnitude | count ^ count >> 63);
        };
        let ((views, last_views), (groups, last_groups)) =
            (views.as_chunks::<LANES>(), groups.as_chunks::<LANES>());
        for (views, groups) in views.iter().zip(groups) {
            (0..LANES).for_each(|lane| add(lane, views[lane], groups[lane]));
        }
        last_views.iter().zip(last_groups).for_each(|(view, group)| add(0, *view, *group));
        magnitude.checked_add(1)?.checked_mul(array.len() as i64).filter(|_| others == 0)?;
        let subtotal =
            |group: usize| is_seen[group].then(|| sums.iter().map(|lane| i128::from(lane[group])).sum());
        Some((scale, (0..FEW_GROUPS).map(subtotal).collect()))
    }

    fn add_rows(
        &mut self,
        array: &ArrayRef,
        groups: &[usize],
        mut rows: impl Iterator<Item = usize>,
    ) -> Result<()> {
        if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
            return rows.try_for_each(|row| self.add_units(groups[row], integers.value(row).into(), 0));
        }
        let values = Numerics::new(array, false)?;
        if let Some((scale, views)) = values.of_one_scale() {
            return rows.try_for_each(|row| self.add_units(groups[row], count(views[row]).into(), scale));
        }
        rows.try_for_each(|row| match values.wide(row) {
            Some((count, scale)) => self.add_units(groups[row], count, scale),
            None => self.add_rest(groups[row], &values.get(row)?),
        })
    }

    /// `scale` is at most `MAX_WIDE_SCALE`.
    #[inline(always)]
    pub(super) fn add_units(&mut self, group: usize, count: i128, scale: u8) -> Result<()> {
        let sum = &mut self.groups[group];
        if !sum.has_values {
            (sum.scale, sum.has_values) = (scale, true);
        }
        match sum.units.checked_add(count) {
            Some(units) if scale == sum.scale => sum.units = units,
            _ => return self.add_rescaled(group, count, scale),
        }
        Ok(())
    }

    #[inline(never)]
    fn add_rescaled(&mut self, group: usize, count: i128, scale: u8) -> Result<()> {
        match self.groups[group].add(count, scale) {
            true => Ok(()),
            false => self.add_rest(group, &Numeric::from_units(count, scale)),
        }
    }

    pub(super) fn add_long(&mut self, group: usize, value: &Numeric) -> Result<()> {
        match value.wide_units() {
            Some((count, scale)) => self.add_units(group, count, scale),
            None => self.add_rest(group, value),
        }
    }

    fn add_rest(&mut self, group: usize, value: &Numeric) -> Result<()> {
        self.groups[group].has_values = true;
        let rest = self.rest.entry(group).or_insert_with(|| Numeric::zero(0));
        *rest = rest.add(value)?;
        Ok(())
    }

    /// Takes groups out: their sums, null without a value.
    pub(super) fn take(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let taken = emit_to.take_needed(&mut self.groups);
        let mut sums = NumericBuilder::with_capacity(taken.len());
        for (group, sum) in taken.iter().enumerate() {
            let rest = if self.rest.is_empty() { None } else { self.rest.remove(&group) };
            match rest {
                None => sums.push_wide(sum.units, sum.scale),
                Some(rest) => sums.push(&Numeric::from_units(sum.units, sum.scale).add(&rest)?),
            }
        }
        let rest = std::mem::take(&mut self.rest);
        self.rest = rest.into_iter().map(|(group, value)| (group - taken.len(), value)).collect();
        let valid =
            NullBuffer::new(BooleanBuffer::collect_bool(taken.len(), |group| taken[group].has_values));
        sums.finish(Some(valid).filter(|valid| valid.null_count() > 0))
    }
}

fn whole(count: i64) -> Units {
    Units { count, scale: 0 }
}

/// Nulls, and rows that a FILTER does not let through.
pub(super) fn selection_mask(
    nulls: Option<&NullBuffer>,
    filter: Option<&BooleanArray>,
) -> Option<NullBuffer> {
    let passed = filter.map(|filter| {
        let passed = NullBuffer::new(filter.values().clone());
        NullBuffer::union(Some(&passed), filter.nulls()).unwrap_or(passed)
    });
    NullBuffer::union(nulls, passed.as_ref())
}

impl Grouped for Sums {
    fn resize(&mut self, groups: usize) {
        self.groups.resize(groups.max(self.groups.len()), Sum::default());
    }

    fn update_only_group(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        let Some(integers) = values[0].as_primitive_opt::<Int64Type>() else {
            return self.update_batch(values, &places(values), None, 1);
        };
        // 128 bits hold 2^64 values of 64 bits, and a sum of integers has no other scale.
        let add = |sum: i128, value: i64| sum.wrapping_add(value.into());
        let sum = &mut self.groups[0];
        sum.has_values |= integers.null_count() < integers.len();
        sum.units = match integers.null_count() {
            0 => integers.values().iter().copied().fold(sum.units, add),
            _ => integers.iter().flatten().fold(sum.units, add),
        };
        Ok(())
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
        self.add(&values[0], group_indices, opt_filter).map_err(to_df)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        self.take(emit_to).map_err(to_df)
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
        let column = masked(&values[0], opt_filter)?;
        let Some(integers) = column.as_primitive_opt::<Int64Type>() else { return Ok(vec![column]) };
        let mut sums = NumericBuilder::with_capacity(integers.len());
        integers.values().iter().for_each(|value| sums.push_short(whole(*value)));
        Ok(vec![sums.finish(integers.nulls().cloned()).map_err(to_df)?])
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Sum>()
            + self.rest.capacity() * (size_of::<Numeric>() + size_of::<usize>())
    }
}

/// The column with nulls for the rows that a filter does not let through.
fn masked(array: &ArrayRef, filter: Option<&BooleanArray>) -> DfResult<ArrayRef> {
    Ok(match selection_mask(None, filter) {
        Some(passed) => nullif(array, &BooleanArray::from(!passed.inner()))?,
        None => array.clone(),
    })
}

/// The smallest or greatest value so far.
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
    kind: NumericAggregateKind,
    groups: Vec<Option<Extreme>>,
}

impl Extremes {
    fn new(kind: NumericAggregateKind) -> Extremes {
        Extremes { kind, groups: vec![] }
    }

    fn add(&mut self, array: &ArrayRef, groups: &[usize], filter: Option<&BooleanArray>) -> Result<()> {
        let values = Numerics::new(array, false)?;
        let nulls = selection_mask(array.nulls(), filter);
        let keeps = if self.kind == NumericAggregateKind::Max { Ordering::Greater } else { Ordering::Less };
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
        let mut values = NumericBuilder::with_capacity(taken.len());
        for value in &taken {
            match value {
                Some(Extreme::Short(units)) => values.push_short(*units),
                Some(Extreme::Long(value)) => values.push(value),
                None => values.skip(),
            }
        }
        values.finish(Some(taken.iter().map(Option::is_some).collect())).map_err(to_df)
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
