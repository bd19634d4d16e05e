//! A table's rows: values to key and row bytes, and back.

use super::capture::TableCapture;
use super::columnar::ColumnarFormat;
use super::current::UserTypes;
use super::index::IndexCodec;
use super::out_of_line::{OutOfLine, is_out_of_line};
use super::path_column::PathColumn;
use super::shadow_table::ShadowTable;
use super::stats::TableCounters;
use super::value::{any_from_key, from_key, from_row, key_round_trips, phys_kind, push_key, set_row};
use super::vector_index::VectorIndex;
use super::{nested, path_index};
use sql_catalog::catalog::keys::key_kind_of;
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Column, RowLayout, TableDescriptor, has_nested_key, storage_of,
};
use sql_types::types::{self, Datum, EnumLabels, Io, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::{Arc, OnceLock};
use storage::engine::Span;
use storage::key::{ColumnOrder, KeyDatum, KeyKind, KeyReader, KeyWriter, prefix_span, table_prefix};
use storage::row::{Layout, Presence, RowReader, RowWriter, has_pointers, layout_id};

/// Bytes that a key gets beside its prefix at first: two integers or a short text.
const KEY_ROOM: usize = 24;

/// A column of the row's key.
#[derive(Clone, Copy, Debug)]
struct KeyColumn {
    /// Position among the table's columns.
    column: usize,
    kind: KeyKind,
}

/// A row layout with the place of every column in it.
#[derive(Debug)]
struct CompiledLayout {
    layout: Layout,
    /// By column position: index in the layout.
    place: Vec<Option<usize>>,
}

impl CompiledLayout {
    /// Fails if one of the `wanted` columns is out of line: it would read as empty.
    #[inline]
    fn open<'r>(&'r self, row: &'r [u8], wanted: &[usize]) -> Result<RowReader<'r>> {
        if has_pointers(row) {
            self.open_with_pointers(row, wanted)
        } else {
            Ok(RowReader::new(&self.layout, row)?)
        }
    }

    #[inline(never)]
    fn open_with_pointers<'r>(&'r self, row: &'r [u8], wanted: &[usize]) -> Result<RowReader<'r>> {
        if is_out_of_line(row, wanted) {
            return Err(SqlError::internal("an out-of-line value was not fetched"));
        }
        Ok(RowReader::ignoring_pointers(&self.layout, row)?)
    }
}

/// A row being processed. What is not set is null.
pub struct RowEncoder<'c> {
    types: &'c [TypeRef],
    user_types: &'c UserTypes,
    places: &'c [Option<usize>],
    row: RowWriter<'c>,
}

impl<'c> RowEncoder<'c> {
    /// Sets a column, unless the key holds it.
    pub fn set(&mut self, column: usize, value: &Datum) {
        let Some(place) = self.places[column] else { return };
        let ty = self.types[column].oid;
        match self.user_types.stored(ty, value) {
            Some(stored) => set_row(&mut self.row, place, &stored, ty),
            None => set_row(&mut self.row, place, value, ty),
        }
    }

    pub fn set_all(&mut self, values: &[Datum]) {
        values.iter().enumerate().for_each(|(column, value)| self.set(column, value));
    }

    /// Sets columns from a stored row of another version of the table, in which they have the same types.
    pub fn copy(&mut self, from: &TableCodec, (key, row): (&[u8], &[u8]), columns: &[usize]) -> Result<()> {
        let (row, places) = from.open_row(row, columns)?;
        for &column in columns {
            match (places[column], self.places[column]) {
                (Some(old), Some(new)) if !row.is_null(old) => self.row.copy(new, &row, old),
                (Some(_), _) => {}
                (None, _) => self.set(column, &from.absent(key, column)?),
            }
        }
        Ok(())
    }

    /// The stored row, and a column's place in it; `None`: the key holds the column.
    pub fn column(&mut self, column: usize) -> Option<(&mut RowWriter<'c>, usize)> {
        self.places[column].map(|place| (&mut self.row, place))
    }

    /// Appends the row and begins the next one.
    pub fn finish(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.row.finish(out).map_err(|_| row_too_big())
    }
}

/// Everything needed to read and write the rows of one table version, and the entries of its
/// indexes. Rows of values have one slot per column number, dropped columns included.
#[derive(Debug)]
pub struct TableCodec {
    pub table: TableDescriptor,
    types: Vec<TypeRef>,
    /// Positions of the columns that were not dropped.
    live: Vec<usize>,
    /// What a row older than the column shows.
    missing: Vec<Datum>,
    prefix: Vec<u8>,
    key: Vec<KeyColumn>,
    layouts: Vec<CompiledLayout>,
    user_types: UserTypes,
    pub(super) out_of_line: OutOfLine,
    /// Those of the table, then what its writers keep of its shadow table.
    pub indexes: Vec<IndexCodec>,
    pub vector_indexes: Vec<Arc<VectorIndex>>,
    /// Of a collection: the position of its documents, whose `_id` is the primary key.
    pub collection: Option<usize>,
    pub capture: TableCapture,
    pub(super) path_columns: Vec<PathColumn>,
    pub(super) stats: OnceLock<TableCounters>,
    columnar_format: OnceLock<ColumnarFormat>,
}

impl TableCodec {
    /// The codec of a table, compiled once per snapshot. That of a view knows its columns and stores nothing.
    pub fn of(catalog: &CatalogSnapshot, table: Oid) -> Result<Arc<TableCodec>> {
        catalog.compiled.get_or_make(table, || {
            let missing = || SqlError::internal("codec of a table that is not there");
            let found = catalog.get(table).and_then(|found| found.as_table());
            TableCodec::new(found.ok_or_else(missing)?.as_ref(), catalog)
        })
    }

    /// Compiles a descriptor. Fails on a key column of a type without key encoding.
    pub fn new(table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<Arc<TableCodec>> {
        TableCodec::with_path_columns(table, catalog, vec![])
    }

    /// As `new`, for a scan.
    pub fn with_path_columns(
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
        path_columns: Vec<PathColumn>,
    ) -> Result<Arc<TableCodec>> {
        catalog.reject_unmigrated(table)?;
        let types: Vec<TypeRef> = table.columns.iter().map(|c| catalog.base_type(c.ty)).collect();
        let key = table
            .key_columns
            .iter()
            .map(|number| {
                let column = position(*number);
                if catalog.inexact_collation(types[column]).is_some() {
                    return Err(SqlError::not_built("a row key whose equal values can have different bytes"));
                }
                let ty = types[column].oid;
                let kind = key_kind_of(ty, catalog).ok_or_else(|| no_key_encoding(ty))?;
                Ok(KeyColumn { column, kind })
            })
            .collect::<Result<Vec<_>>>()?;
        let mut indexes = vec![];
        for index in catalog.indexes_of(table.oid).filter(|index| index.has_entries()) {
            let codec = IndexCodec::new(index, table, catalog)?;
            let second = codec.second(index, table, catalog)?;
            // Whoever looks for an index by its OID finds the first.
            indexes.extend(std::iter::once(codec).chain(second));
        }
        let mut vector_indexes = vec![];
        let has_vectors = |method| matches!(method, AccessMethod::Hnsw | AccessMethod::IvfFlat);
        for index in catalog.indexes_of(table.oid).filter(|index| has_vectors(index.method)) {
            vector_indexes.extend(VectorIndex::new(index, table, catalog)?.map(Arc::new));
        }
        // The shadow table's own codec has none.
        let shadow_table =
            catalog.shadow_table_of(table.oid).filter(|s| s.table.storage_id != table.storage_id);
        if let Some(shadow_table) = shadow_table {
            indexes.extend(ShadowTable::new(shadow_table, table, catalog)?.parts());
        }
        let missing = table.columns.iter().zip(&types).map(|(c, ty)| missing_value(c, *ty, catalog));
        Ok(Arc::new(TableCodec {
            missing: missing.collect::<Result<_>>()?,
            user_types: UserTypes::of(&types, catalog),
            out_of_line: OutOfLine::of(table, &types),
            prefix: table_prefix(table.storage_id, 0),
            layouts: table.layouts.iter().map(|layout| compile_layout(layout, &types)).collect(),
            live: table.live_columns().map(|column| position(column.number)).collect(),
            table: table.clone(),
            types,
            key,
            indexes,
            vector_indexes,
            capture: TableCapture::of(table, catalog),
            collection: path_index::collection_column(table, catalog),
            path_columns,
            stats: OnceLock::new(),
            columnar_format: OnceLock::new(),
        }))
    }

    /// Whether a filter of documents may find rows by a key or an index.
    pub fn has_documents(&self) -> bool {
        self.collection.is_some() || self.indexes.iter().any(|index| index.paths.is_some())
    }

    /// Number of slots in a row of values.
    pub fn width(&self) -> usize {
        self.types.len()
    }

    pub fn column_type(&self, column: usize) -> TypeRef {
        self.types[column]
    }

    /// Positions of the columns that were not dropped, ascending.
    pub fn live_columns(&self) -> &[usize] {
        &self.live
    }

    /// Positions of the key columns, in key order; empty for a hidden row id.
    pub fn key_columns(&self) -> impl ExactSizeIterator<Item = usize> {
        self.key.iter().map(|k| k.column)
    }

    /// The columns whose values the entries of some indexes need, ascending.
    pub fn inputs_of<'i>(&self, indexes: impl IntoIterator<Item = &'i IndexCodec>) -> Vec<usize> {
        let inputs: Option<Vec<Vec<usize>>> = indexes.into_iter().map(IndexCodec::inputs).collect();
        let is_input =
            |column: &usize| inputs.as_ref().is_none_or(|all| all.iter().any(|one| one.contains(column)));
        self.live.iter().copied().filter(is_input).collect()
    }

    /// The columns whose values a new row's key and all its index entries need.
    pub fn key_inputs(&self) -> Vec<usize> {
        let mut inputs = self.inputs_of(&self.indexes);
        inputs.extend(self.key_columns());
        inputs
    }

    /// The position and the encoding of the first key column.
    pub fn leading_key(&self) -> Option<(usize, KeyKind)> {
        self.key.first().map(|first| (first.column, first.kind))
    }

    pub fn has_row_id(&self) -> bool {
        self.key.is_empty()
    }

    /// Whether keys that differ only in their last two bytes are consecutive integers, with no other key between them.
    pub fn key_ends_in_integer(&self) -> bool {
        let is_integer =
            |at: usize| matches!(self.types[at].oid, Oid::INT2 | Oid::INT4 | Oid::INT8 | Oid::DATE);
        self.key_columns().last().is_none_or(is_integer)
    }

    /// All rows of the table.
    pub fn span(&self) -> Span {
        prefix_span(&self.prefix)
    }

    pub fn columnar_format(&self) -> &ColumnarFormat {
        self.columnar_format.get_or_init(|| ColumnarFormat::of(self))
    }

    /// Rows and index entries together.
    pub fn storage_span(&self) -> Span {
        storage_of(&self.table)
    }

    /// What the table is to become.
    pub fn shadow_table(&self) -> Option<&Arc<ShadowTable>> {
        self.indexes.last()?.shadow_table()
    }

    /// `1, x`: the values in a key of the primary key or of a secondary index, for error details.
    pub fn values_of_key(&self, index: Oid, key: &[u8], catalog: &CatalogSnapshot) -> Result<String> {
        if let Some(shadow_table) = self.shadow_table()
            && shadow_table.holds(key)
        {
            return shadow_table.next().values_of_key(index, key, catalog);
        }
        let mut texts = vec![];
        let show = |ty: Oid, value: KeyDatum<'_>| -> Result<String> {
            let value = match (value, self.labels(ty)) {
                (KeyDatum::F32(order), Some(labels)) => labels.with_order(order).unwrap_or(Datum::Null),
                (KeyDatum::Bytes(whole), _) if has_nested_key(ty, catalog) => {
                    nested::read_value(&whole, ty, catalog)?
                }
                (value, _) => any_from_key(value, ty)?,
            };
            Ok(text_of(ty, &value))
        };
        if index == self.table.primary_key {
            let mut reader = KeyReader::new(&key[self.prefix.len()..]);
            for part in &self.key {
                texts.push(show(self.types[part.column].oid, reader.read(part.kind, ColumnOrder::KEY)?)?);
            }
        } else {
            let codec = self.indexes.iter().find(|i| i.oid == index);
            let codec = codec.ok_or_else(|| SqlError::internal("key of an unknown index"))?;
            for found in codec.values(key) {
                let (part, value) = found?;
                match &value {
                    KeyDatum::Bytes(key) if codec.paths.is_some() => texts.push(path_index::shown(key)),
                    KeyDatum::Bytes(key) if part.inexact.is_some() => texts.push(super::collated::shown(key)),
                    _ => texts.push(show(part.ty.oid, value)?),
                }
            }
        }
        Ok(texts.join(", "))
    }

    /// Where the entries of an index are.
    pub fn index_spans(&self, index: Oid) -> Vec<Span> {
        let own = self.indexes.iter().filter(|it| it.oid == index && it.shadow_table().is_none());
        own.map(IndexCodec::span).collect()
    }

    pub fn prefix(&self) -> &[u8] {
        &self.prefix
    }

    /// The prefix of the table's row keys, with room for usual key columns.
    pub fn search_key(&self) -> KeyWriter {
        let mut bytes = Vec::with_capacity(self.prefix.len() + KEY_ROOM);
        bytes.extend_from_slice(&self.prefix);
        KeyWriter::after(bytes)
    }

    /// The key of a row with these values. `row_id` is used when the table has no primary key.
    pub fn row_key(&self, values: &[Datum], row_id: i64) -> Result<Vec<u8>> {
        self.row_key_in(self.search_key().finish(), values, row_id)
    }

    /// As `row_key`, in memory that begins with the table's prefix, whatever follows it.
    pub fn row_key_in(&self, mut memory: Vec<u8>, values: &[Datum], row_id: i64) -> Result<Vec<u8>> {
        memory.truncate(self.prefix.len());
        let mut key = KeyWriter::after(memory);
        if self.key.is_empty() {
            key.push_i64(row_id, ColumnOrder::KEY);
        }
        for part in &self.key {
            push_key(&mut key, &values[part.column], self.types[part.column].oid, ColumnOrder::KEY)?;
        }
        Ok(key.finish())
    }

    /// The row id of a table without primary key.
    pub fn row_id(&self, key: &[u8]) -> Result<i64> {
        let mut reader = KeyReader::new(&key[self.prefix.len()..]);
        reader.read_i64(ColumnOrder::KEY)?.ok_or_else(|| SqlError::internal("row key without row id"))
    }

    /// The key of a row from its row key's columns alone, as index entries hold them.
    pub fn key_from_suffix(&self, suffix: &[u8]) -> Vec<u8> {
        let mut key = Vec::with_capacity(self.prefix.len() + suffix.len());
        key.extend_from_slice(&self.prefix);
        key.extend_from_slice(suffix);
        key
    }

    /// The key of the row that a `ctid` names; `None`: it is no such key. Of a row id it has only the counter.
    pub fn key_of_tid(&self, tid: &Datum) -> Option<Vec<u8>> {
        let Datum::Bytes(value) = tid else { return None };
        if self.has_row_id() {
            return self.row_key(&[], types::tid::row_id(value)?.try_into().ok()?).ok();
        }
        Some(self.key_from_suffix(types::tid::key(self.table.database, self.table.oid, value)?))
    }

    /// A row key as far as its first column.
    pub fn first_key_column<'k>(&self, key: &'k [u8]) -> Result<&'k [u8]> {
        let mut reader = KeyReader::new(self.key_suffix(key));
        self.key.iter().take(1).try_for_each(|part| reader.skip(part.kind, ColumnOrder::KEY))?;
        Ok(&key[..key.len() - reader.rest().len()])
    }

    /// The columns' part of a row key.
    pub fn key_suffix<'k>(&self, key: &'k [u8]) -> &'k [u8] {
        &key[self.prefix.len()..]
    }

    /// Whether a column is part of the primary key, and new rows do not repeat it.
    pub(super) fn is_only_in_key(&self, column: usize) -> bool {
        let place = self.layouts.last().and_then(|current| current.place.get(column).copied().flatten());
        place.is_none() && self.key_columns().any(|own| own == column)
    }

    /// Of an enum that a column has.
    pub(super) fn labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.user_types.labels(ty)
    }

    /// Appends the row bytes of the newest layout.
    pub fn encode_row(&self, values: &[Datum], out: &mut Vec<u8>) -> Result<()> {
        let mut row = self.encoder()?;
        row.set_all(values);
        row.finish(out)
    }

    /// Writes rows of the newest layout, one after the other.
    pub fn encoder(&self) -> Result<RowEncoder<'_>> {
        let current = self.layouts.last().ok_or_else(|| SqlError::internal("table without row layout"))?;
        Ok(RowEncoder {
            types: &self.types,
            user_types: &self.user_types,
            places: &current.place,
            row: RowWriter::new(&current.layout),
        })
    }

    /// Reads the `wanted` columns (positions, ascending not required) of a row into their slots of `out`. They must be in line.
    pub fn decode(&self, key: &[u8], row: &[u8], wanted: &[usize], out: &mut [Datum]) -> Result<()> {
        let id = layout_id(row)?;
        let compiled = self.layout(id)?;
        let reader = compiled.open(row, wanted)?;
        let mut from_key_wanted = false;
        for &column in wanted {
            match compiled.place.get(column).copied().flatten() {
                Some(i) => {
                    out[column] = match reader.presence(i) {
                        Presence::Value => self.value(&reader, i, column)?,
                        Presence::Null => Datum::Null,
                        Presence::Missing => self.missing[column].clone(),
                    }
                }
                None if self.key.iter().any(|k| k.column == column) => from_key_wanted = true,
                None => out[column] = self.missing[column].clone(),
            }
        }
        if from_key_wanted {
            self.decode_key(key, wanted, compiled, out)?;
        }
        Ok(())
    }

    /// The value of a column, which is in slot `i` of a row.
    #[inline]
    pub fn value(&self, row: &RowReader<'_>, i: usize, column: usize) -> Result<Datum> {
        let ty = self.types[column];
        let stored = from_row(row, i, ty)?;
        Ok(if ty.oid < Oid::FIRST_USER { stored } else { self.user_types.shown(ty.oid, stored) })
    }

    /// A version number that changes once columns show other values for the same rows: after ALTER TYPE.
    pub(crate) fn shown_version(&self) -> u64 {
        self.user_types.version
    }

    /// A row's columns, and the place of each of the table's columns among them. Only the `wanted` ones may be read.
    pub fn open_row<'r>(
        &'r self,
        row: &'r [u8],
        wanted: &[usize],
    ) -> Result<(RowReader<'r>, &'r [Option<usize>])> {
        let compiled = self.layout(layout_id(row)?)?;
        Ok((compiled.open(row, wanted)?, &compiled.place))
    }

    /// The value of a column that is not in the row's bytes: of the key, or what older rows show.
    pub fn absent(&self, key: &[u8], column: usize) -> Result<Datum> {
        if !self.key.iter().any(|k| k.column == column) {
            return Ok(self.missing[column].clone());
        }
        let columns = key.get(self.prefix.len()..).ok_or_else(|| SqlError::internal("row key too short"))?;
        let mut reader = KeyReader::new(columns);
        for part in &self.key {
            if part.column == column {
                return from_key(reader.read(part.kind, ColumnOrder::KEY)?, self.types[column].oid);
            }
            reader.skip(part.kind, ColumnOrder::KEY)?;
        }
        Err(SqlError::internal("column that neither key nor row holds"))
    }

    fn decode_key(
        &self,
        key: &[u8],
        wanted: &[usize],
        compiled: &CompiledLayout,
        out: &mut [Datum],
    ) -> Result<()> {
        let columns = key.get(self.prefix.len()..).ok_or_else(|| SqlError::internal("row key too short"))?;
        let mut reader = KeyReader::new(columns);
        for part in &self.key {
            if wanted.contains(&part.column) && compiled.place[part.column].is_none() {
                out[part.column] =
                    from_key(reader.read(part.kind, ColumnOrder::KEY)?, self.types[part.column].oid)?;
            } else {
                reader.skip(part.kind, ColumnOrder::KEY)?;
            }
        }
        Ok(())
    }

    fn layout(&self, id: u16) -> Result<&CompiledLayout> {
        // Rows of the newest layout are by far the most.
        self.layouts.iter().rev().find(|l| l.layout.id() == id).ok_or_else(|| {
            if self.layouts.last().is_some_and(|newest| newest.layout.id() < id) {
                return SqlError::schema_changed();
            }
            SqlError::new(
                SqlState::DATA_CORRUPTED,
                format!("row of table \"{}\" has unknown layout {id}", self.table.name),
            )
        })
    }
}

/// The layout that a table's rows need: every live column but the key columns that the key gives back.
pub fn layout_columns(table: &TableDescriptor) -> Vec<i16> {
    table
        .live_columns()
        .filter(|c| !(table.key_columns.contains(&c.number) && key_round_trips(c.ty.oid)))
        .map(|c| c.number)
        .collect()
}

pub(super) fn text_of(ty: Oid, value: &Datum) -> String {
    let mut text = vec![];
    match value {
        Datum::Null => return "null".into(),
        value => types::output(ty, value, &Default::default(), &mut text),
    }
    String::from_utf8_lossy(&text).into_owned()
}

pub(super) fn position(number: i16) -> usize {
    usize::try_from(number - 1).expect("column numbers of descriptors start at 1")
}

pub(super) fn row_too_big() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "row is too big: the limit is 64 MB")
}

pub(super) fn no_key_encoding(ty: Oid) -> SqlError {
    SqlError::not_built(format!("an index on a column of type {}", types::format_type(ty, -1)))
}

fn missing_value(column: &Column, ty: TypeRef, catalog: &CatalogSnapshot) -> Result<Datum> {
    let Some(text) = &column.missing else { return Ok(Datum::Null) };
    Io { fmt: &Default::default(), lookup: catalog, now: None }.input(ty, text)
}

fn compile_layout(stored: &RowLayout, types: &[TypeRef]) -> CompiledLayout {
    let mut place = vec![None; types.len()];
    for (i, number) in stored.columns.iter().enumerate() {
        place[position(*number)] = Some(i);
    }
    let kinds = stored.columns.iter().map(|number| phys_kind(types[position(*number)].oid));
    CompiledLayout { layout: Layout::new(stored.id, kinds), place }
}
