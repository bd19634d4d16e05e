//! The partitions of one table, compiled to find the one that takes a row.
//!
//! `bounds`: their bounds as values, sorted. `partition_constraint`: whether a row may be in a partition.

mod bounds;
mod partition_constraint;

pub use bounds::{Bounds, KeyRange};
pub use partition_constraint::PartitionConstraint;

use super::codec::position;
use super::index::IndexSource;
use super::index_expr::IndexExpr;
use crate::expr::{EvalContext, StoredCalls};
use smallvec::SmallVec;
use sql_catalog::catalog::{
    CatalogSnapshot, DatabaseLocale, IndexColumn, RangeEdge, TableDescriptor, domain_row, function_oid_name,
};
use sql_functions::{PARTITION_SEED, combine_hashes, fold_citext, typed_hash};
use sql_types::registry::Registry;
use sql_types::types::{self, Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::cmp::Ordering;
use std::sync::Arc;

/// A column or expression of a partition key.
#[derive(Debug)]
pub struct KeyPart {
    pub source: IndexSource,
    /// Of a domain its base type.
    pub ty: TypeRef,
    calls: StoredCalls,
    /// The function of a user-defined hash class, over a row with the value.
    hash: Option<IndexExpr>,
    has_own_equality: bool,
    /// The locale by which bounds and keys are put in lower case, if they are `citext` and it has letters beyond ASCII.
    citext_locale: Option<DatabaseLocale>,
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
pub type KeyValues = SmallVec<Datum, 2>;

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

    pub fn has_user_hash(&self) -> bool {
        self.parts.iter().any(|part| part.hash.is_some())
    }

    /// The partition that takes a key; it may have partitions itself. Only a user-defined hash needs `eval`.
    pub fn find(&self, eval: Option<&EvalContext<'_>>, key: &[Datum]) -> Result<Option<Oid>> {
        let folded: KeyValues;
        let key = if self.parts.iter().any(|part| part.citext_locale.is_some()) {
            folded =
                self.parts.iter().zip(key).map(|(part, value)| part.folded(value)).collect::<Result<_>>()?;
            &folded[..]
        } else {
            key
        };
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
                let present = self.parts.iter().zip(key).filter(|(_, value)| !value.is_null());
                let hash = combine_hashes(present.map(|(part, value)| part.hash(eval, value)))?;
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
            Some(text) => {
                // A row belongs to one partition, whatever the settings of its writer are.
                let key = IndexExpr::new(text, None, table, catalog)?.bound;
                IndexSource::Expression(Box::new(
                    IndexExpr::of_bound(key, table)?.with_folded_forms(catalog)?,
                ))
            }
        };
        let ty = column.type_in(table).ok_or_else(|| SqlError::internal("a partition key without type"))?;
        let calls = match &source {
            IndexSource::Column(_) => StoredCalls::default(),
            IndexSource::Expression(expr) => StoredCalls::of(&expr.bound, catalog),
        };
        let ty = catalog.base_type(ty);
        let hash = catalog.partition_hash_function(column.class).map(|function| {
            let builtin = Registry::get().proc(function).map(|row| row.name.to_owned());
            let name = builtin.unwrap_or_else(|| function_oid_name(function));
            IndexExpr::new(&format!("{name}(value, {PARTITION_SEED})"), None, &domain_row(ty), catalog)
        });
        let has_own_equality = catalog.has_own_operators(column.class);
        let is_citext = hash.is_none() && catalog.inexact_collation(ty).is_some();
        let citext_locale = is_citext.then(|| catalog.locale().clone());
        Ok(KeyPart { source, ty, calls, hash: hash.transpose()?, has_own_equality, citext_locale })
    }

    /// Returns a value in the form in which it is compared with bounds and hashed.
    fn folded(&self, value: &Datum) -> Result<Datum> {
        let Some(locale) = &self.citext_locale else { return Ok(value.clone()) };
        Ok(fold_citext(self.ty.oid, value, || locale.collation().ctype)?.into_owned())
    }

    /// A user-defined class knows only its own type and its own equality.
    pub fn can_prune_by(&self, compared: Oid) -> bool {
        let is_same = compared == self.ty.oid || (compared, self.ty.oid) == (Oid::TEXT, Oid::VARCHAR);
        self.hash.is_none() || is_same && !self.has_own_equality
    }

    fn hash(&self, eval: Option<&EvalContext<'_>>, value: &Datum) -> Result<u64> {
        let Some(hash) = &self.hash else { return typed_hash(self.ty.oid, value, PARTITION_SEED) };
        let eval = eval.ok_or_else(|| SqlError::internal("a user-defined hash without a context"))?;
        match hash.compiled.eval(eval, std::slice::from_ref(value))? {
            Datum::Int8(hash) => Ok(hash.cast_unsigned()),
            _ => Err(SqlError::internal("the hash function of a partition key returned NULL")),
        }
    }

    /// A value of a bound, from its neutral text.
    pub fn value(&self, text: &str, catalog: &CatalogSnapshot) -> Result<Datum> {
        self.folded(&types::Io { fmt: &Default::default(), lookup: catalog, now: None }.input(self.ty, text)?)
    }
}
