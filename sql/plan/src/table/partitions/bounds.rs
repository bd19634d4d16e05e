//! The bounds of a table's partitions as values, sorted for searching.

use super::KeyPart;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{CatalogSnapshot, PartitionBound, PartitionStrategy, RangeEdge};
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result, SqlError};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Which partition takes which keys. No two overlap.
#[derive(Debug)]
pub enum Bounds {
    /// `values` ascend.
    List { values: Vec<(Datum, Oid)>, null: Option<Oid> },
    /// Ascending.
    Range(Vec<KeyRange>),
    /// `partitions` by modulus and remainder; `moduli` are those that occur, ascending.
    Hash { moduli: Vec<u32>, partitions: BTreeMap<(u32, u32), Oid> },
}

/// The keys of one partition; `to` is outside.
#[derive(Debug)]
pub struct KeyRange {
    pub from: Vec<RangeEdge<Datum>>,
    pub to: Vec<RangeEdge<Datum>>,
    pub partition: Oid,
}

impl Bounds {
    /// Those of a table's partitions, and the default partition.
    pub(super) fn new(
        strategy: PartitionStrategy,
        parts: &[KeyPart],
        table: Oid,
        catalog: &CatalogSnapshot,
    ) -> Result<(Bounds, Option<Oid>)> {
        let mut bounds = match strategy {
            PartitionStrategy::List => Bounds::List { values: vec![], null: None },
            PartitionStrategy::Range => Bounds::Range(vec![]),
            PartitionStrategy::Hash => Bounds::Hash { moduli: vec![], partitions: BTreeMap::new() },
        };
        let mut default = None;
        for child in catalog.children(table) {
            match child.partition.as_ref().map(|partition| &partition.bound) {
                Some(PartitionBound::Default) => default = Some(child.oid),
                Some(bound) => bounds.add(bound, child.oid, parts, catalog)?,
                None => return Err(SqlError::internal("a child of a partitioned table is no partition")),
            }
        }
        match &mut bounds {
            Bounds::List { values, .. } => {
                values.sort_by(|(a, _), (b, _)| types::compare(parts[0].ty.oid, a, b));
            }
            Bounds::Range(ranges) => ranges.sort_by(|a, b| KeyRange::compare(parts, &a.from, &b.from)),
            Bounds::Hash { moduli, partitions } => {
                moduli.extend(partitions.keys().map(|(modulus, _)| *modulus));
                moduli.dedup();
            }
        }
        Ok((bounds, default))
    }

    fn add(
        &mut self,
        bound: &PartitionBound,
        partition: Oid,
        parts: &[KeyPart],
        catalog: &CatalogSnapshot,
    ) -> Result<()> {
        match (self, bound) {
            (Bounds::List { values, null }, PartitionBound::List(texts)) => {
                for text in texts {
                    match text {
                        Some(text) => values.push((parts[0].value(text, catalog)?, partition)),
                        None => *null = Some(partition),
                    }
                }
            }
            (Bounds::Range(ranges), PartitionBound::Range { from, to }) => {
                let (from, to) = (KeyRange::end(parts, from, catalog)?, KeyRange::end(parts, to, catalog)?);
                ranges.push(KeyRange { from, to, partition });
            }
            (Bounds::Hash { partitions, .. }, PartitionBound::Hash { modulus, remainder }) => {
                partitions.insert((*modulus, *remainder), partition);
            }
            _ => return Err(SqlError::internal("a bound of another kind than its table's key")),
        }
        Ok(())
    }

    /// The partitions by their smallest keys; that of null last.
    pub(super) fn in_order(&self) -> Vec<Oid> {
        match self {
            Bounds::List { values, null } => {
                let mut seen = FxHashSet::default();
                let all = values.iter().map(|(_, partition)| *partition).chain(*null);
                all.filter(|partition| seen.insert(*partition)).collect()
            }
            Bounds::Range(ranges) => ranges.iter().map(|range| range.partition).collect(),
            Bounds::Hash { partitions, .. } => partitions.values().copied().collect(),
        }
    }
}

impl KeyRange {
    /// An end of a range, from its neutral texts.
    pub fn end(
        parts: &[KeyPart],
        texts: &[RangeEdge],
        catalog: &CatalogSnapshot,
    ) -> Result<Vec<RangeEdge<Datum>>> {
        let edge = |(part, edge): (&KeyPart, &RangeEdge)| match edge {
            RangeEdge::Lowest => Ok(RangeEdge::Lowest),
            RangeEdge::Value(text) => part.value(text, catalog).map(RangeEdge::Value),
            RangeEdge::Highest => Ok(RangeEdge::Highest),
        };
        parts.iter().zip(texts).map(edge).collect()
    }

    /// How one end of a range compares with another.
    pub fn compare(parts: &[KeyPart], a: &[RangeEdge<Datum>], b: &[RangeEdge<Datum>]) -> Ordering {
        let rank = |edge: &RangeEdge<Datum>| match edge {
            RangeEdge::Lowest => 0,
            RangeEdge::Value(_) => 1,
            RangeEdge::Highest => 2,
        };
        let mut orders = parts.iter().zip(a).zip(b).map(|((part, a), b)| match (a, b) {
            (RangeEdge::Value(a), RangeEdge::Value(b)) => types::compare(part.ty.oid, a, b),
            (a, b) => rank(a).cmp(&rank(b)),
        });
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}
