//! Path indexes: B-tree indexes whose columns are all `doc_key(column, 'path')` of one jsonb column.
//!
//! A row has an entry for each tuple of `document::keys`, so one for each element of an array. A unique index counts missing values
//! as null, and null as a value.
//!
//! A row whose path at position n meets an array also has a multikey marker: an entry whose first column is the bytes 0 and n,
//! below every key, and whose other columns are empty. A path without markers has one value in every row, which lets a scan
//! use narrower bounds (`plan::path_scan`).

use super::index::{Entries, Entry, IndexCodec, IndexPart, IndexSource};
use super::index_expr::IndexExpr;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind};
use sql_functions::args::bytes;
use sql_functions::document::{self, Path, key, keys};
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::jsonb::{self, Value};
use storage::engine::Span;
use storage::key::KeyWriter;

const MARKER: u8 = 0;

#[derive(Clone, Debug)]
pub struct PathIndex {
    /// The position of the documents among the table's columns.
    pub column: usize,
    /// One for each column of the index.
    pub paths: Vec<Path>,
}

impl PathIndex {
    /// `None`: it is an index of another kind.
    pub(super) fn of(parts: &[IndexPart]) -> Result<Option<PathIndex>> {
        let Some(calls) = parts.iter().map(key_call).collect::<Option<Vec<_>>>() else { return Ok(None) };
        match calls.first() {
            Some((column, _)) if calls.iter().all(|(own, _)| own == column) => {
                let paths = calls.iter().map(|(_, path)| Path::parse(path)).collect::<Result<_>>()?;
                Ok(Some(PathIndex { column: *column, paths }))
            }
            _ => Ok(None),
        }
    }

    pub(super) fn entries(&self, index: &IndexCodec, values: &[Datum], row_suffix: &[u8]) -> Result<Entries> {
        let document = &values[self.column];
        if document.is_null() {
            return Ok(Entries::new());
        }
        let found = keys::of(Value::of(bytes(document)?), &self.paths)?;
        let entry = |tuple: &[Vec<u8>], exclusive: bool| {
            let mut key = index.path_key(tuple);
            key.extend_from_slice(if exclusive { &[] } else { row_suffix });
            Entry { key, value: if exclusive { row_suffix.to_vec() } else { vec![] }, exclusive }
        };
        let mut entries: Entries = found.tuples.iter().map(|tuple| entry(tuple, index.unique)).collect();
        for place in (0..self.paths.len()).filter(|place| found.is_multikey[*place]) {
            let mut marker = vec![vec![]; self.paths.len()];
            marker[0] = vec![MARKER, place as u8];
            entries.push(entry(&marker, false));
        }
        entries.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        entries.dedup();
        Ok(entries)
    }
}

impl IndexCodec {
    /// What the entries of a path index begin with that have these keys in their first columns.
    pub(crate) fn path_key<'k>(&self, keys: impl IntoIterator<Item = &'k Vec<u8>>) -> Vec<u8> {
        let mut key = KeyWriter::after(self.prefix.clone());
        keys.into_iter().zip(&self.parts).for_each(|(value, part)| key.push_bytes(value, part.order));
        key.finish()
    }

    /// The multikey markers of the paths at some places.
    pub fn markers(&self, places: std::ops::Range<usize>) -> Span {
        let [first, last] =
            [places.start, places.end - 1].map(|place| self.path_key([&vec![MARKER, place as u8]]));
        Span { hi: storage::key::prefix_end((&first).max(&last)), lo: first.min(last) }
    }
}

/// A key as JSON, for errors.
pub(super) fn shown(mut key: &[u8]) -> String {
    let mut text = vec![];
    key::read(&mut key).iter().for_each(|value| jsonb::print(value, &mut text));
    String::from_utf8_lossy(&text).into_owned()
}

fn key_call(part: &IndexPart) -> Option<(usize, &str)> {
    let IndexSource::Expression(expr) = &part.source else { return None };
    let ExprKind::Call { function: document::KEY, args, .. } = &expr.bound.kind else { return None };
    match &args[..] {
        [column, Expr { kind: ExprKind::Const(Datum::Text(path)), .. }] => {
            Some((position(column)?, path.as_str()))
        }
        _ => None,
    }
}

fn position(column: &Expr) -> Option<usize> {
    let ExprKind::Column(column) = &column.kind else { return None };
    usize::try_from(column.column - 1).ok()
}

/// The position of the documents in a collection: a table where `doc_check` makes their `_id` the primary key.
pub(super) fn collection_column(table: &TableDescriptor, catalog: &CatalogSnapshot) -> Option<usize> {
    let [key] = table.key_columns[..] else { return None };
    catalog.schema_by_extension(document::CHECK)?;
    table.checks.iter().filter(|check| !check.not_valid).find_map(|check| {
        let bound = IndexExpr::new(&check.expr, None, table, catalog).ok()?.bound;
        let ExprKind::Call { function: document::CHECK, args, .. } = &bound.kind else { return None };
        let column = position(args.get(1)?).filter(|at| table.columns.get(*at).is_some_and(|it| it.not_null));
        column.filter(|_| position(&args[0]) == usize::try_from(key - 1).ok())
    })
}
