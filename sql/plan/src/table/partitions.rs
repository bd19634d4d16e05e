//! The partitions of one table, compiled to find the one that takes a row.
//!
//! `bounds`: their bounds as values, sorted. `partition_constraint`: whether a row may be in a partition.

mod bounds;
mod partition_constraint;

pub use bounds::{Bounds, KeyRange};
pub use partition_constraint::PartitionConstraint;

use super::codec::position;
use super::index::{IndexExpr, IndexSource};
use crate::catalog::{CatalogSnapshot, IndexColumn, RangeEdge, TableDescriptor};
use crate::expr::{EvalContext, StoredCalls};
use crate::functions::partition_hash;
use crate::types::{self, Datum, TypeRef};
use crate::{Oid, Result, SqlError};
use smallvec::SmallVec;
use std::cmp::Ordering;
use std::sync::Arc;

/// A column or expression of a partition key.
#[derive(Debug)]
pub struct KeyPart {
    pub source: IndexSource,
    /// Of a domain its base type.
    pub ty: TypeRef,
    calls: StoredCalls,
}

/// The partitions directly below a partitioned table.
#[derive(Debug)]
pub struct Partitions {
    pub parts: Vec<KeyPart>,
    pub bounds: Bounds,
    /// It takes what no other does.
    pub default: Option<Oid>,
}

/// The values of a partition key.
pub type KeyValues = SmallVec<[Datum; 2]>;

impl Partitions {
    /// Compiled once per snapshot.
    pub fn of(catalog: &CatalogSnapshot, table: Oid) -> Result<Arc<Partitions>> {
        catalog.compiled.get_or_make(table, || {
            let missing = || SqlError::internal("partitions of a table that is not partitioned");
            let table = catalog.table(table).ok_or_else(missing)?;
            let key = table.partitioned.as_ref().ok_or_else(missing)?;
            let parts = key.columns.iter().map(|column| KeyPart::new(column, table, catalog));
            let parts = parts.collect::<Result<Vec<_>>>()?;
            let (bounds, default) = Bounds::new(key.strategy, &parts, table.oid, catalog)?;
            Ok(Arc::new(Partitions { parts, bounds, default }))
        })
    }

    /// The key of a row of the partitioned table.
    pub fn key_of(&self, eval: &EvalContext<'_>, row: &[Datum]) -> Result<KeyValues> {
        let value = |part: &KeyPart| match &part.source {
            IndexSource::Column(at) => Ok(row[*at].clone()),
            IndexSource::Expression(expr) => {
                part.calls.require(eval).and_then(|()| expr.compiled.eval(eval, row))
            }
        };
        self.parts.iter().map(value).collect()
    }

    /// The partition that takes a key; it may have partitions itself.
    pub fn find(&self, key: &[Datum]) -> Result<Option<Oid>> {
        let found = match &self.bounds {
            Bounds::List { null, .. } if key[0].is_null() => *null,
            Bounds::List { values, .. } => {
                let ty = self.parts[0].ty.oid;
                let at = values.binary_search_by(|(value, _)| types::compare(ty, value, &key[0]));
                at.ok().map(|at| values[at].1)
            }
            Bounds::Range(_) if key.iter().any(Datum::is_null) => None,
            Bounds::Range(ranges) => {
                let at = ranges.partition_point(|range| self.compare_to_key(&range.to, key).is_le());
                let range = ranges.get(at).filter(|range| self.compare_to_key(&range.from, key).is_le());
                range.map(|range| range.partition)
            }
            Bounds::Hash { moduli, partitions } => {
                let hash = partition_hash(self.parts.iter().map(|part| part.ty.oid).zip(key))?;
                let takes = |modulus: &u32| partitions.get(&(*modulus, (hash % u64::from(*modulus)) as u32));
                moduli.iter().find_map(takes).copied()
            }
        };
        Ok(found.or(self.default))
    }

    /// How an end of a range compares with the values of a key, or with its first ones. None of them is null.
    pub fn compare_to_key(&self, end: &[RangeEdge<Datum>], key: &[Datum]) -> Ordering {
        let mut orders = self.parts.iter().zip(end).zip(key).map(|((part, edge), value)| match edge {
            RangeEdge::Lowest => Ordering::Less,
            RangeEdge::Value(edge) => types::compare(part.ty.oid, edge, value),
            RangeEdge::Highest => Ordering::Greater,
        });
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }

    /// All of them in the order of their bounds, the default one last.
    pub fn in_order(&self) -> Vec<Oid> {
        let mut all = self.bounds.in_order();
        all.extend(self.default);
        all
    }
}

impl KeyPart {
    fn new(column: &IndexColumn, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<KeyPart> {
        let source = match &column.expr {
            None => IndexSource::Column(position(column.column)),
            Some(text) => IndexSource::Expression(Box::new(IndexExpr::new(text, None, table, catalog)?)),
        };
        let ty = column.type_in(table).ok_or_else(|| SqlError::internal("a partition key without type"))?;
        let calls = match &source {
            IndexSource::Column(_) => StoredCalls::default(),
            IndexSource::Expression(expr) => StoredCalls::of(&expr.bound, catalog),
        };
        Ok(KeyPart { source, ty: catalog.base_type(ty), calls })
    }

    /// A value of a bound, from its neutral text.
    pub fn value(&self, text: &str, catalog: &CatalogSnapshot) -> Result<Datum> {
        types::Io { fmt: &Default::default(), lookup: catalog, now: None }.input(self.ty, text)
    }
}
