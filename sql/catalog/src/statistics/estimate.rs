//! Selectivity of predicates, from a column's most common values and histogram, and from multi-column statistics.

use super::{ColumnStatistics, ElementStatistics, TableStatistics, text_of};
use crate::catalog::TableDescriptor;
use sql_types::Result;
use sql_types::types::{Datum, compare};
use std::ops::Bound;

impl ColumnStatistics {
    /// Of the rows that are neither null nor common.
    fn others(&self) -> f64 {
        (1.0 - self.null_fraction - self.values().of_common).max(0.0)
    }

    /// The part that one value has of these.
    fn part_of_others(&self, rows: f64) -> f64 {
        1.0 / (self.distinct_of(rows) - self.values().common.len() as f64).max(1.0)
    }

    /// The fraction of the rows that have a value; `None`: any one of the column's. Costs a binary search.
    pub fn share_equal(&self, value: Option<&Datum>, rows: f64) -> f64 {
        let label;
        let value = match value {
            None => return (1.0 - self.null_fraction) / self.distinct_of(rows).max(1.0),
            Some(Datum::Enum(of_enum)) => {
                label = Datum::text(&*of_enum.text);
                &label
            }
            Some(value) => value,
        };
        let common = &self.values().common;
        match common.binary_search_by(|(own, _)| compare(self.ty.oid, own, value)) {
            Ok(at) => common[at].1,
            Err(_) => self.others() * self.part_of_others(rows),
        }
    }

    /// The fraction of the rows between two values; `None`: the order of the values is not known.
    pub fn share_between(&self, lower: Bound<&Datum>, upper: Bound<&Datum>, rows: f64) -> Option<f64> {
        if self.of_labels {
            return None;
        }
        let (mut common, mut others) = (0.0_f64, 0.0_f64);
        for (end, sign) in [(upper, 1.0_f64), (lower, -1.0)] {
            let (of_common, of_others) = match end {
                Bound::Unbounded if sign > 0.0 => (self.values().of_common, 1.0),
                Bound::Unbounded => (0.0, 0.0),
                Bound::Included(value) => self.up_to(value, sign > 0.0, rows),
                Bound::Excluded(value) => self.up_to(value, sign < 0.0, rows),
            };
            common += sign * of_common;
            others += sign * of_others;
        }
        Some(common.max(0.0) + self.others() * others.max(0.0))
    }

    /// The share of the common values below one, and the part of the others. `with_it`: up to and including it.
    fn up_to(&self, value: &Datum, with_it: bool, rows: f64) -> (f64, f64) {
        let (ty, values) = (self.ty.oid, self.values());
        let below = values.common.partition_point(|(own, _)| compare(ty, own, value).is_lt());
        let is_common = values.common.get(below).is_some_and(|(own, _)| compare(ty, own, value).is_eq());
        let common = &values.common[..below + usize::from(with_it && is_common)];
        let bounds = &values.bounds;
        let at = bounds.partition_point(|own| compare(ty, own, value).is_le());
        let itself = if with_it && !is_common { self.part_of_others(rows) } else { 0.0 };
        let others = match at {
            _ if bounds.len() < 2 => 0.5,
            0 => 0.0,
            _ if at == bounds.len() => 1.0,
            _ => {
                let steps = (at - 1) as f64 + part_of_step(&bounds[at - 1], value, &bounds[at]);
                steps / (bounds.len() - 1) as f64 + itself
            }
        };
        (common.iter().map(|(_, share)| share).sum(), others.min(1.0))
    }

    /// The selectivity of an arbitrary test, evaluated on the common values and histogram bounds. `equal_to`: how many single
    /// values it names, if it is an equality or a list of them. `None`: it cannot be evaluated.
    pub fn share_passing(
        &self,
        rows: f64,
        equal_to: Option<usize>,
        test: impl Fn(&Datum) -> Result<bool>,
    ) -> Option<f64> {
        if self.of_labels {
            return None;
        }
        let values = self.values();
        let of_null = test(&Datum::Null).ok()?;
        let passes = |value: &Datum| test(value).unwrap_or(false);
        let named: Vec<f64> =
            values.common.iter().filter(|(v, _)| passes(v)).map(|(_, share)| *share).collect();
        let passing = values.bounds.iter().filter(|v| passes(v)).count();
        let of_others = match equal_to {
            // More than that pass where the equality is one of a function of the column.
            Some(count) if passing <= count => {
                count.saturating_sub(named.len()) as f64 * self.part_of_others(rows)
            }
            _ if values.bounds.is_empty() => 0.0,
            // A test that matches none of a hundred bounds may still match a part of one bucket.
            _ => (passing as f64).max(0.5) / values.bounds.len() as f64,
        };
        let nulls = if of_null { self.null_fraction } else { 0.0 };
        Some((named.iter().sum::<f64>() + self.others() * of_others.min(1.0) + nulls).clamp(0.0, 1.0))
    }
}

/// How far a value lies between two others, from 0 to 1.
fn part_of_step(low: &Datum, value: &Datum, high: &Datum) -> f64 {
    let same = match (low, high) {
        (Datum::Text(a), Datum::Text(b)) => a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count(),
        _ => 0,
    };
    let part = || {
        let [low, value, high] = [low, value, high].map(|value| on_scale(value, same));
        Some((value? - low?) / (high? - low?)).filter(|part| part.is_finite())
    };
    part().map_or(0.5, |part| part.clamp(0.0, 1.0))
}

/// A number that grows with the value. `same`: the length of the texts' common prefix.
fn on_scale(value: &Datum, same: usize) -> Option<f64> {
    let digits =
        |bytes: &[u8]| bytes.iter().take(6).rev().fold(0.0, |rest, b| (rest + f64::from(*b)) / 256.0);
    Some(match value {
        Datum::Int2(value) => f64::from(*value),
        Datum::Int4(value) | Datum::Date(value) => f64::from(*value),
        Datum::Int8(value) | Datum::Time(value) | Datum::Timestamp(value) => *value as f64,
        Datum::Float4(value) => f64::from(*value),
        Datum::Float8(value) => *value,
        Datum::Numeric(value) => value.to_f64()?,
        Datum::Text(text) => digits(text.as_bytes().get(same..)?),
        Datum::Uuid(bytes) => digits(bytes),
        _ => return None,
    })
}

impl ElementStatistics {
    /// The fraction of the rows whose array has an element.
    pub fn share_containing(&self, element: &Datum, rows: f64) -> f64 {
        (self.values.share_equal(Some(element), rows * self.per_row) * self.per_row).min(1.0)
    }
}

/// An equality or a list of values on a column, with its selectivity.
#[derive(Clone, Debug)]
pub struct Equality {
    pub column: i16,
    pub share: f64,
    /// `None`: it is not one known value.
    pub value: Option<Datum>,
}

impl Equality {
    pub fn any(column: i16, share: f64) -> Equality {
        Equality { column, share, value: None }
    }
}

impl TableStatistics {
    /// Combines the selectivities of equalities on several columns.
    pub fn share_together(&self, table: &TableDescriptor, equal: &[Equality]) -> f64 {
        if self.groups.is_empty() || equal.len() < 2 {
            return equal.iter().map(|it| it.share).product();
        }
        let covered = self.groups_of(table).filter_map(|group| group.common.as_ref()).map(|common| {
            let is_covered = |it: &Equality| it.value.is_some() && common.columns.contains(&it.column);
            let (covered, rest): (Vec<Equality>, Vec<Equality>) = equal.iter().cloned().partition(is_covered);
            (common, covered, rest)
        });
        let Some((common, covered, rest)) = covered.max_by_key(|it| it.1.len()).filter(|it| it.1.len() > 1)
        else {
            return self.share_by_dependencies(table, equal);
        };
        let wanted = |column: &i16| {
            let value = covered.iter().find(|it| it.column == *column)?.value.as_ref()?;
            Some(text_of(self.columns.get(column)?.ty.oid, value))
        };
        let wanted: Vec<Option<String>> = common.columns.iter().map(wanted).collect();
        let (mut matching, mut others, mut rarest) = (0.0, 1.0_f64, 1.0_f64);
        for (values, share) in &common.items {
            let matches = wanted.iter().zip(values).all(|(wanted, own)| wanted.is_none() || wanted == own);
            (matching, others, rarest) =
                (matching + if matches { *share } else { 0.0 }, others - share, rarest.min(*share));
        }
        let of_others = others.max(0.0) * self.share_by_dependencies(table, &covered);
        let share = match covered.len() == common.columns.len() {
            true if matching > 0.0 => matching,
            true => of_others.min(rarest),
            false => matching + of_others,
        };
        share * self.share_together(table, &rest)
    }

    /// To the degree that a column functionally depends on others, its predicate filters no further rows.
    fn share_by_dependencies(&self, table: &TableDescriptor, equal: &[Equality]) -> f64 {
        let mut left: Vec<(i16, f64)> = equal.iter().map(|it| (it.column, it.share)).collect();
        let mut together = 1.0;
        loop {
            let share = |column: &i16| left.iter().find(|(own, _)| own == column).map(|(_, share)| *share);
            let known = self.groups_of(table).flat_map(|group| &group.dependencies);
            let usable = known.filter_map(|it| {
                Some((it, it.from.iter().map(share).product::<Option<f64>>()?, share(&it.to)?))
            });
            let Some((strongest, from, to)) = usable.max_by(|a, b| a.0.degree.total_cmp(&b.0.degree)) else {
                return together * left.iter().map(|(_, share)| share).product::<f64>();
            };
            let determined = if from <= to { 1.0 } else { to / from };
            together *= strongest.degree * determined + (1.0 - strongest.degree) * to;
            left.retain(|(column, _)| *column != strongest.to);
        }
    }
}
