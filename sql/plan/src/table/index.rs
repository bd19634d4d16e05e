//! Entries of secondary indexes.

use super::codec::{no_key_encoding, position};
use super::collated::{InexactKey, collated_type, is_collated};
use super::covering::Included;
use super::exclusion::{self, Exclusion};
use super::index_expr::IndexExpr;
use super::inverted::{Inverted, InvertedColumn};
use super::path_index::PathIndex;
use super::shadow_table::{Part, ShadowTable};
use super::value::push_key;
use crate::expr::EvalContext;
use smallvec::SmallVec;
use sql_catalog::catalog::keys::{entries_prefix, key_kind_of};
use sql_catalog::catalog::{
    CatalogSnapshot, IndexColumn, IndexDescriptor, IndexKind, IndexState, TableDescriptor,
};
use sql_syntax::words::Deferral;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use storage::engine::Span;
use storage::key::{ColumnOrder, KeyDatum, KeyKind, KeyReader, KeyWriter, Nulls, SortOrder, prefix_span};

/// What follows the columns of an entry of a deferrable unique key: the key is the row's own, or a row beside others.
const OWN: u8 = 0;
const BESIDE: u8 = 1;

/// Where the value of an index column comes from.
#[derive(Clone, Debug)]
pub enum IndexSource {
    /// Position among the table's columns.
    Column(usize),
    Expression(Box<IndexExpr>),
}

#[derive(Clone, Debug)]
pub struct IndexPart {
    pub source: IndexSource,
    pub ty: TypeRef,
    pub kind: KeyKind,
    pub order: ColumnOrder,
    /// It holds these keys, which different values can share.
    pub inexact: Option<InexactKey>,
}

/// An index compiled for writing and reading entries.
#[derive(Clone, Debug)]
pub struct IndexCodec {
    pub oid: Oid,
    pub name: String,
    pub unique: bool,
    pub state: IndexState,
    pub constraint: Oid,
    pub deferral: Deferral,
    pub exclusion: Option<Exclusion>,
    /// What its entries are sorted by. An inverted index has none.
    pub parts: Vec<IndexPart>,
    pub inverted: Option<Inverted>,
    pub paths: Option<PathIndex>,
    /// Rows that do not meet it have no entry.
    pub predicate: Option<IndexExpr>,
    /// Its expressions depend on user-defined objects or on settings, so a row may not yield the entries that were stored for it. Those
    /// outlive the row (`access::orphan`).
    pub may_have_orphans: bool,
    /// A statement that would add an entry fails with this error.
    pub(super) refusal: Option<SqlError>,
    pub(super) included: Option<Arc<Included>>,
    pub(super) nulls_not_distinct: bool,
    pub(super) prefix: Vec<u8>,
    /// It is no index of the table, but something of the shadow table.
    pub(super) next: Option<Part>,
}

/// One entry as the store holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// No other row may have this key.
    pub exclusive: bool,
}

/// What one row has in one index, in key order.
pub type Entries = SmallVec<Entry, 1>;

impl IndexCodec {
    pub(super) fn new(
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<IndexCodec> {
        let exclusion = match index.exclusion[..] {
            [] => None,
            _ => {
                for column in &index.columns {
                    let (source, ty) = source_of(column, table, catalog)?;
                    let ty = collated_type(column, &source, ty);
                    catalog.reject_nondeterministic("an exclusion constraint", ty)?;
                }
                Some(Exclusion::new(index, table, catalog)?)
            }
        };
        let is_inverted = index.kind() == IndexKind::Inverted;
        let columns = match exclusion {
            None if is_inverted => vec![],
            None => index.columns.clone(),
            Some(_) => exclusion::sorted(index, table, catalog)?.columns,
        };
        let parts =
            columns.iter().map(|column| part(column, index, table, catalog)).collect::<Result<Vec<_>>>()?;
        let paths = if exclusion.is_none() { PathIndex::of(&parts)? } else { None };
        let compile_predicate =
            |text: &String| IndexExpr::of_index(text, Some(TypeRef::of(Oid::BOOL)), table, catalog);
        let predicate = index.predicate.as_ref().map(compile_predicate).transpose()?;
        let prefix = entries_prefix(table, index);
        let inverted = || Inverted::new(index, table, catalog, predicate.as_ref(), prefix.clone());
        let inverted = is_inverted.then(inverted).transpose()?;
        let may_vary = |column: &InvertedColumn| matches!(&column.source, IndexSource::Expression(expr) if expr.may_vary());
        let may_have_orphans =
            index.uses_alterable_objects(catalog) || inverted.iter().flat_map(|it| &it.columns).any(may_vary);
        Ok(IndexCodec {
            oid: index.oid,
            name: index.name.clone(),
            unique: index.unique,
            state: if catalog.is_index_readable(index) { IndexState::Public } else { IndexState::WriteOnly },
            constraint: index.constraint,
            deferral: index.deferral,
            exclusion,
            may_have_orphans,
            refusal: catalog.stale_constraint(index),
            included: Included::of(index, table, catalog).filter(|_| !index.unique && paths.is_none()),
            parts,
            inverted,
            paths,
            predicate,
            nulls_not_distinct: index.nulls_not_distinct,
            prefix,
            next: None,
        })
    }

    pub fn span(&self) -> Span {
        prefix_span(&self.prefix)
    }

    /// What the table is to become, if it keeps something of that.
    pub fn shadow_table(&self) -> Option<&Arc<ShadowTable>> {
        self.next.as_ref().map(Part::shadow_table)
    }

    /// A key writer positioned after the index prefix, for building search keys.
    pub fn search_key(&self) -> KeyWriter {
        /// For columns and a row key of usual lengths.
        const ROOM: usize = 40;
        let mut key = Vec::with_capacity(self.prefix.len() + ROOM);
        key.extend_from_slice(&self.prefix);
        KeyWriter::after(key)
    }

    /// The columns that `entries` reads; `None`: it may read any.
    pub(super) fn inputs(&self) -> Option<Vec<usize>> {
        if self.predicate.is_some() || self.next.is_some() {
            return None;
        }
        let sorted = self.parts.iter().map(|part| match part.source {
            IndexSource::Column(column) => Some(column),
            IndexSource::Expression(_) => None,
        });
        let inverted = self.inverted.iter().flat_map(|inverted| &inverted.reads);
        let included = self.included.iter().flat_map(|included| &included.columns);
        sorted.chain(inverted.chain(included).copied().map(Some)).collect()
    }

    /// As `inputs`, with the columns of its expressions and its predicate.
    pub fn columns_read(&self) -> Option<Vec<usize>> {
        if self.next.is_some() || self.inverted.is_some() || self.paths.is_some() {
            return None;
        }
        let mut columns: Vec<usize> =
            self.included.iter().flat_map(|included| &included.columns).copied().collect();
        let mut exprs: Vec<&IndexExpr> = self.predicate.iter().collect();
        for part in &self.parts {
            match &part.source {
                IndexSource::Column(column) => columns.push(*column),
                IndexSource::Expression(expr) => exprs.push(expr),
            }
        }
        for expr in exprs {
            expr.bound.walk(&mut |e| {
                if let sql_catalog::ir::ExprKind::Column(read) = e.kind {
                    columns.extend(usize::try_from(read.column - 1).ok());
                }
            });
        }
        columns.sort_unstable();
        columns.dedup();
        Some(columns)
    }

    /// The entries of a row: from its values, and the columns' part of its row key.
    pub fn entries(&self, values: &[Datum], row_suffix: &[u8], eval: &EvalContext<'_>) -> Result<Entries> {
        match (&self.next, &self.inverted, &self.paths) {
            (Some(next), ..) => next.entries(values, row_suffix, eval),
            (None, None, None) => Ok(self.entry(values, row_suffix, eval)?.into_iter().collect()),
            _ if !self.takes(values, eval)? => Ok(Entries::new()),
            (None, Some(inverted), _) => inverted.entries(values, row_suffix, eval),
            (None, None, Some(paths)) => paths.entries(self, values, row_suffix),
        }
    }

    /// As `entries`, for a row that a statement inserts or updates.
    pub fn new_entries(
        &self,
        values: &[Datum],
        row_suffix: &[u8],
        eval: &EvalContext<'_>,
    ) -> Result<Entries> {
        self.reject_stale_constraint()?;
        self.entries(values, row_suffix, eval)
    }

    /// Fails with 55000 if it enforces a constraint, but cannot tell which keys exist.
    pub fn reject_stale_constraint(&self) -> Result<()> {
        self.refusal.as_ref().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Whether a row meets the predicate, if there is one.
    fn takes(&self, values: &[Datum], eval: &EvalContext<'_>) -> Result<bool> {
        self.predicate.as_ref().map_or(Ok(true), |predicate| predicate.compiled.passes(eval, values))
    }

    /// As `entries`, for a sorted index of the table itself. `None`: a partial index has none for this row.
    pub fn entry(
        &self,
        values: &[Datum],
        row_suffix: &[u8],
        eval: &EvalContext<'_>,
    ) -> Result<Option<Entry>> {
        if self.next.is_some() || self.inverted.is_some() || self.paths.is_some() {
            return Err(SqlError::internal("one entry of an index that may have several"));
        }
        if !self.takes(values, eval)? {
            return Ok(None);
        }
        let mut key = self.search_key();
        let mut has_null = false;
        for part in &self.parts {
            match &part.source {
                IndexSource::Column(column) => {
                    has_null |= values[*column].is_null();
                    push_key(&mut key, &values[*column], part.ty.oid, part.order)?;
                }
                IndexSource::Expression(expr) => {
                    let value = expr.compiled.eval(eval, values)?;
                    has_null |= value.is_null();
                    push_key(&mut key, &value, part.ty.oid, part.order)?;
                }
            }
        }
        let mut key = key.finish();
        let exclusive = self.unique && (!has_null || self.nulls_not_distinct);
        if self.is_shared() {
            key.push(if exclusive { OWN } else { BESIDE });
        }
        if exclusive {
            return Ok(Some(Entry { key, value: row_suffix.to_vec(), exclusive }));
        }
        key.extend_from_slice(row_suffix);
        let value = self.included.as_ref().map_or(Ok(vec![]), |included| included.encode(values))?;
        Ok(Some(Entry { key, value, exclusive }))
    }

    /// Whether several rows may have a unique key until it is checked.
    pub fn is_shared(&self) -> bool {
        self.unique && self.deferral.is_deferrable()
    }

    /// The key of a row's entry beside that of the row which has the unique key `own`.
    pub fn beside(own: &[u8], row_suffix: &[u8]) -> Vec<u8> {
        let mut key = Self::all_beside(own);
        key.extend_from_slice(row_suffix);
        key
    }

    /// What the keys of all entries beside a unique key begin with.
    pub fn all_beside(own: &[u8]) -> Vec<u8> {
        let columns = own.strip_suffix(&[OWN]).unwrap_or(own);
        [columns, &[BESIDE]].concat()
    }

    /// An entry's key as far as its first parts.
    pub fn first_parts<'k>(&self, key: &'k [u8], parts: usize) -> Result<&'k [u8]> {
        let mut reader = KeyReader::new(&key[self.prefix.len()..]);
        for part in &self.parts[..parts] {
            reader.skip(part.kind, part.order)?;
        }
        Ok(&key[..key.len() - reader.rest().len()])
    }

    /// The key encoding of each part of an entry's key.
    pub(super) fn values<'k>(
        &self,
        key: &'k [u8],
    ) -> impl Iterator<Item = Result<(&IndexPart, KeyDatum<'k>)>> {
        let mut reader = KeyReader::new(&key[self.prefix.len()..]);
        self.parts.iter().map(move |part| Ok((part, reader.read(part.kind, part.order)?)))
    }

    /// The columns' part of the row key that an entry points at.
    pub fn row_suffix<'e>(&self, key: &'e [u8], value: &'e [u8]) -> Result<&'e [u8]> {
        if self.included.is_none() && !value.is_empty() {
            return Ok(value);
        }
        let mut reader = KeyReader::new(&key[self.prefix.len()..]);
        for part in &self.parts {
            reader.skip(part.kind, part.order)?;
        }
        let rest = reader.rest();
        Ok(if self.is_shared() { rest.strip_prefix(&[BESIDE]).unwrap_or(rest) } else { rest })
    }
}

/// Returns the descriptor of an index that is about to be filled.
pub fn for_build(
    index: IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<IndexDescriptor> {
    let index = index.rebuilt(table, catalog);
    Ok(IndexDescriptor { format: index.format.collated(is_collated(&index, table, catalog)?), ..index })
}

/// Where the values of an index column come from, and their type.
pub(super) fn source_of(
    column: &IndexColumn,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<(IndexSource, TypeRef)> {
    Ok(match &column.expr {
        Some(text) => {
            let expr = IndexExpr::of_index(text, None, table, catalog)?;
            let ty = expr.bound.ty;
            (IndexSource::Expression(Box::new(expr)), ty)
        }
        None => {
            let at = position(column.column);
            (IndexSource::Column(at), catalog.base_type(table.columns[at].ty))
        }
    })
}

fn part(
    column: &IndexColumn,
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<IndexPart> {
    let (source, ty) = source_of(column, table, catalog)?;
    let kind = key_kind_of(ty.oid, catalog).ok_or_else(|| no_key_encoding(ty.oid))?;
    let sort = if column.descending { SortOrder::Descending } else { SortOrder::Ascending };
    let nulls = if column.nulls_first { Nulls::First } else { Nulls::Last };
    let collated = collated_type(column, &source, ty);
    let inexact = InexactKey::of(collated, catalog)
        .filter(|_| index.exclusion.is_empty() || !InexactKey::is_declared_inside(collated, catalog));
    let part = IndexPart { source, ty, kind, order: ColumnOrder { sort, nulls }, inexact: None };
    let Some(key) = &inexact else { return Ok(part) };
    let keyed = part.keyed(|value| key.over(value), table, catalog)?;
    Ok(IndexPart { inexact, ..keyed })
}
