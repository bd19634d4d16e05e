//! Inverted indexes: a row has an entry for each term of its values. They serve GIN, GiST and SP-GiST.
//!
//! An entry has no value. Its key is `index prefix · column · term · row key`: the column's place in the index in one
//! byte, and the term as `KeyKind::Bytes`. So the rows of one term lie together, in the order of the table.
//!
//! A row with more terms than `MAX_TERMS`, or than fit into `MAX_BYTES` with its key, has a single entry instead, with
//! the column 255 and the empty term. Such rows are candidates of every search.
//!
//! `class`: which terms a value has, and which of them an operator requests; `json`, `words`, `range`, `bounding_box`,
//! `label_path`: the same for documents, texts, ranges, shapes and `ltree`. `json_path`: those that a jsonpath requests.
//! `term`: their bytes. `search`: predicates over terms. `distance`: how near a bounding box can be.
//!
//! Entries on disk depend on all of this. Other terms, or terms for a type that has none, need a migration that rebuilds the
//! indexes: one that was built without them must not be searched for them.

mod bounding_box;
mod class;
mod distance;
mod json;
mod json_path;
mod label_path;
mod range;
mod search;
mod term;
mod words;

pub use bounding_box::BoxSearch;
pub(crate) use class::Class;
pub use class::{Operator, Side};
pub(crate) use distance::DistanceFunction;
pub use distance::{DistanceSearch, NearestCell};
pub use range::RangeSearch;
pub(crate) use search::MAX_OF_ALL;
pub use search::Search;

use super::TableCodec;
use super::index::{Entries, Entry, IndexSource, source_of};
use super::index_expr::IndexExpr;
use crate::expr::EvalContext;
use sql_catalog::catalog::{AccessMethod, CatalogSnapshot, IndexDescriptor, IndexKind, TableDescriptor};
use sql_catalog::ir::ExprKind;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Result, SqlError};
use std::borrow::Cow;
use std::sync::Arc;
use storage::key::{ColumnOrder, KeyKind, KeyReader, KeyWriter};
use term::{Term, Terms};

/// Entries that one row has in one index at most, and the bytes that its key takes in all of them.
const MAX_TERMS: usize = 16_384;
const MAX_BYTES: usize = 4 << 20;

/// The column of the entry that represents all terms of a row. Index columns from here on have no terms.
const ALL_TERMS: u8 = u8::MAX;

/// What an inverted index has beside what all indexes have.
#[derive(Clone, Debug)]
pub struct Inverted {
    /// Those of its columns that have terms.
    pub columns: Vec<InvertedColumn>,
    /// Positions of the table's columns that its entries depend on.
    pub reads: Vec<usize>,
    prefix: Vec<u8>,
}

#[derive(Clone, Debug)]
pub struct InvertedColumn {
    /// Among the columns of the index.
    pub place: u8,
    pub source: IndexSource,
    pub ty: TypeRef,
    pub class: Class,
}

impl InvertedColumn {
    /// The terms of a row, ascending. `None`: they are more than `max`.
    pub fn terms(&self, values: &[Datum], max: usize, eval: &EvalContext<'_>) -> Result<Option<Vec<Term>>> {
        let mut terms = Terms::at_most(max);
        match &self.source {
            IndexSource::Column(at) => self.class.add_terms(&values[*at], &mut terms)?,
            IndexSource::Expression(expr) => {
                self.class.add_terms(&expr.compiled.eval(eval, values)?, &mut terms)?
            }
        }
        Ok(terms.finish())
    }
}

impl Inverted {
    /// By its position among a table's indexes.
    pub fn of(codec: &TableCodec, index: usize) -> Result<&Inverted> {
        codec.indexes[index]
            .inverted
            .as_ref()
            .ok_or_else(|| SqlError::internal("terms of an index that has none"))
    }

    /// Whether a row has one term at most in each column.
    pub fn has_single_terms(&self) -> bool {
        let is_single = |class| {
            matches!(class, Class::Whole(_) | Class::Ranges | Class::BoundingBox(_) | Class::LabelPath)
        };
        self.columns.iter().all(|column| is_single(column.class))
    }

    pub(super) fn new(
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
        predicate: Option<&IndexExpr>,
        prefix: Vec<u8>,
    ) -> Result<Inverted> {
        let (mut columns, mut reads) = (vec![], vec![]);
        for (place, column) in (0..ALL_TERMS).zip(&index.columns) {
            let (source, ty) = source_of(column, table, catalog)?;
            let ty = catalog.base_type(ty);
            let class = match index.method {
                AccessMethod::Gin => Class::of(column.class, ty.oid, catalog),
                _ => Class::of_gist(column.class, ty.oid, catalog),
            };
            let Some(class) = class else { continue };
            match &source {
                IndexSource::Column(at) => reads.push(*at),
                IndexSource::Expression(expr) => add_reads(expr, &mut reads),
            }
            columns.push(InvertedColumn { place, source, ty, class });
        }
        predicate.into_iter().for_each(|predicate| add_reads(predicate, &mut reads));
        reads.sort_unstable();
        reads.dedup();
        Ok(Inverted { columns, reads, prefix })
    }

    /// The entries of a row that the index is to have, in key order.
    pub(super) fn entries(
        &self,
        values: &[Datum],
        row_suffix: &[u8],
        eval: &EvalContext<'_>,
    ) -> Result<Entries> {
        let entry = |mut key: Vec<u8>| {
            key.extend_from_slice(row_suffix);
            Entry { key, value: vec![], exclusive: false }
        };
        let max = MAX_TERMS.min(MAX_BYTES / row_suffix.len().max(1));
        let mut entries = Entries::new();
        for column in &self.columns {
            let Some(terms) = column.terms(values, max - entries.len(), eval)? else {
                return Ok(std::iter::once(entry(self.rows_of_all_terms())).collect());
            };
            entries.extend(terms.iter().map(|term| entry(self.rows_of(column.place, term))));
        }
        Ok(entries)
    }

    /// Whether two versions of a row have the same entries, as far as can be determined without making them.
    pub fn is_untouched(&self, old: &[Datum], new: &[Datum]) -> bool {
        self.reads.iter().all(|at| match (&old[*at], &new[*at]) {
            (Datum::Null, Datum::Null) => true,
            (Datum::Bool(old), Datum::Bool(new)) => old == new,
            (Datum::Int4(old), Datum::Int4(new)) => old == new,
            (Datum::Int8(old), Datum::Int8(new)) => old == new,
            (Datum::Uuid(old), Datum::Uuid(new)) => old == new,
            (Datum::Text(old), Datum::Text(new)) => old == new,
            (Datum::Bytes(old), Datum::Bytes(new)) => old == new,
            (Datum::Array(old), Datum::Array(new)) => Arc::ptr_eq(old, new),
            (Datum::Range(old), Datum::Range(new)) => Arc::ptr_eq(old, new),
            _ => false,
        })
    }

    /// What precedes the row key in the entries of a term.
    pub fn rows_of(&self, column: u8, term: &[u8]) -> Vec<u8> {
        let mut key = KeyWriter::after(self.beginning_with(column, &[]));
        key.push_bytes(term, ColumnOrder::KEY);
        key.finish()
    }

    /// As `rows_of`, for the rows whose terms are too many.
    pub fn rows_of_all_terms(&self) -> Vec<u8> {
        self.rows_of(ALL_TERMS, &[])
    }

    /// What the keys of all terms begin with that begin with some bytes, none of which is zero.
    pub fn beginning_with(&self, column: u8, start: &[u8]) -> Vec<u8> {
        /// For a term and a row key of usual lengths.
        const ROOM: usize = 32;
        let mut key = Vec::with_capacity(self.prefix.len() + ROOM);
        key.extend_from_slice(&self.prefix);
        key.push(column);
        key.extend_from_slice(start);
        key
    }

    /// The term in an entry's key.
    pub fn term<'k>(&self, key: &'k [u8]) -> Result<Cow<'k, [u8]>> {
        let mut reader = KeyReader::new(key.get(self.prefix.len() + 1..).unwrap_or_default());
        Ok(reader.read_bytes(ColumnOrder::KEY)?.unwrap_or_default())
    }

    /// An entry's key as what `rows_of` gives, and the columns' part of the row key.
    pub fn split<'k>(&self, key: &'k [u8]) -> Result<(&'k [u8], &'k [u8])> {
        let mut reader = KeyReader::new(key.get(self.prefix.len() + 1..).unwrap_or_default());
        reader.skip(KeyKind::Bytes, ColumnOrder::KEY)?;
        Ok(key.split_at(key.len() - reader.rest().len()))
    }
}

/// Whether a query could search the index if it were built now.
pub fn is_searchable(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    let index = &index.clone().rebuilt(table, catalog);
    if index.kind() != IndexKind::Inverted {
        return Ok(index.kind() != IndexKind::Unsearchable);
    }
    Ok(!Inverted::new(index, table, catalog, None, vec![])?.columns.is_empty())
}

fn add_reads(expr: &IndexExpr, reads: &mut Vec<usize>) {
    expr.bound.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind {
            reads.extend(usize::try_from(column.column - 1).ok());
        }
    });
}
