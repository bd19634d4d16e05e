//! Large values, which are stored beside their rows as PostgreSQL's TOAST stores them.
//!
//! A value's key is `out-of-line prefix of the table · row key's columns · column position (u16, big-endian)`, and its row holds a
//! `storage::row::Pointer`. The value is written and deleted only together with its row, so each snapshot has the values that its
//! rows point at. To the layers below, the values are one more index of the table.
//!
//! This module converts between the two forms of a row. `TableCodec::decode` fails for a column that is still out of line.

use super::codec::{TableCodec, row_too_big};
use super::value::phys_kind;
use sql_catalog::catalog::TableDescriptor;
use sql_catalog::catalog::keys::out_of_line_prefix;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::LazyLock;
use storage::row::{Compression, MAX_ROW, PhysKind, Pointer, full_length, has_pointers, pointers};

/// Shorter values stay in their row: copying them costs a scan about as much as a lookup would cost their readers.
const MIN_BYTES: usize = 8 << 10;

/// Tests lower it, to send ordinary values out of line. It must not rise for a data directory: see `may_have_pointers`.
static THRESHOLD: LazyLock<usize> = LazyLock::new(|| {
    let lowered = std::env::var("PHANTOMDB_TEST_OUT_OF_LINE_BYTES").ok().and_then(|bytes| bytes.parse().ok());
    lowered.unwrap_or(MIN_BYTES).clamp(1, MIN_BYTES)
});

/// Stands for an out-of-line value that a statement has not fetched. No such column has this type, so the encoder
/// rejects it.
pub const UNFETCHED: Datum = Datum::Bool(false);

/// The columns of a table whose values can be out of line.
#[derive(Debug)]
pub(super) struct OutOfLine {
    /// Positions of the live ones, ascending.
    columns: Vec<usize>,
    has_dropped: bool,
    threshold: usize,
}

impl OutOfLine {
    pub(super) fn of(table: &TableDescriptor, types: &[TypeRef]) -> OutOfLine {
        let can_be_large = |at: &usize| {
            phys_kind(types[*at].oid) == PhysKind::Bytes
                && !matches!(types[*at].oid, Oid::NUMERIC | Oid::TIMETZ)
                && !table.key_columns.contains(&table.columns[*at].number)
        };
        let (dropped, columns): (Vec<usize>, Vec<usize>) =
            (0..types.len()).filter(can_be_large).partition(|at| table.columns[*at].dropped);
        OutOfLine { columns, has_dropped: !dropped.is_empty(), threshold: *THRESHOLD }
    }
}

/// A value that is about to leave its row.
pub struct LargeValue<'r> {
    pub pointer: Pointer,
    pub bytes: &'r [u8],
    compression: Compression,
}

impl LargeValue<'_> {
    /// Returns what is stored under its key.
    pub fn packed(&self) -> Vec<u8> {
        self.compression.pack(self.bytes)
    }
}

/// Whether one of some columns of a stored row is out of line.
#[inline]
pub fn is_out_of_line(row: &[u8], columns: &[usize]) -> bool {
    has_pointers(row) && pointers(row).is_ok_and(|mut all| all.any(|it| columns.contains(&it.column())))
}

impl TableCodec {
    /// Positions of the live columns whose values can be out of line, ascending.
    pub fn large_columns(&self) -> &[usize] {
        &self.out_of_line.columns
    }

    /// Returns the key of an out-of-line value.
    pub fn value_key(&self, row_key: &[u8], pointer: &Pointer) -> Vec<u8> {
        let mut key = out_of_line_prefix(&self.table);
        key.extend_from_slice(self.key_suffix(row_key));
        key.extend_from_slice(&(pointer.column() as u16).to_be_bytes());
        key
    }

    /// Returns the keys of those of some columns of a row that are out of line, ascending.
    pub fn value_keys(&self, (key, row): (&[u8], &[u8]), columns: &[usize]) -> Result<Vec<Vec<u8>>> {
        let wanted = pointers(row)?.filter(|pointer| columns.contains(&pointer.column()));
        Ok(wanted.map(|pointer| self.value_key(key, &pointer)).collect())
    }

    /// Returns a row with some columns in line. `stored` is what their `value_keys` hold. `None`: a value is missing, or is not
    /// the one that the row points at.
    pub fn inline<V: AsRef<[u8]>>(
        &self,
        row: &[u8],
        columns: &[usize],
        stored: &[Option<V>],
    ) -> Result<Option<Vec<u8>>> {
        let (fetched, left): (Vec<_>, Vec<_>) = pointers(row)?.partition(|it| columns.contains(&it.column()));
        assert_eq!(fetched.len(), stored.len(), "each pointer has been looked up");
        let ((reader, places), mut values) = (self.open_row(row, &[])?, vec![]);
        for (pointer, stored) in fetched.iter().zip(stored) {
            let value = stored.as_ref().and_then(|stored| pointer.unpack(stored.as_ref()));
            let Some(value) = value else { return Ok(None) };
            values.push((self.place_of(places, pointer)?, value));
        }
        let values = Vec::from_iter(values.iter().map(|(place, value)| (*place, &value[..])));
        Ok(Some(reader.splice(&values, &left)))
    }

    /// Whether an encoded row is long enough to have `large_values`.
    #[inline]
    pub fn is_long(&self, row: &[u8]) -> bool {
        row.len() > self.out_of_line.threshold
    }

    /// Returns the values of an encoded row that belong out of line, in column order.
    pub fn large_values<'r>(&'r self, row: &'r [u8]) -> Result<Vec<LargeValue<'r>>> {
        let (reader, places) = self.open_row(row, self.large_columns())?;
        let large = |&column: &usize| {
            let compression = match self.table.columns[column].hints.storage {
                Some('p' | 'm') => return None,
                Some('e') => Compression::None,
                _ => Compression::Lz4,
            };
            let bytes = reader.bytes(places[column]?);
            let is_large = bytes.len() >= self.out_of_line.threshold;
            is_large.then(|| LargeValue { pointer: Pointer::new(column, bytes), bytes, compression })
        };
        Ok(self.large_columns().iter().filter_map(large).collect())
    }

    /// Returns an encoded row with pointers in place of their columns, which are not null. The limit of a row's size counts
    /// the values that it points at.
    pub fn with_pointers(&self, row: &[u8], mut pointers: Vec<Pointer>) -> Result<Vec<u8>> {
        /// `MAX_ROW` leaves out the header, the bitmap and the offsets, which take less than this.
        const FRAME_BYTES: usize = 8 << 10;
        pointers.sort_by_key(Pointer::column);
        let (reader, places) = self.open_row(row, self.large_columns())?;
        let emptied = pointers.iter().map(|pointer| Ok((self.place_of(places, pointer)?, &b""[..])));
        let row = reader.splice(&emptied.collect::<Result<Vec<_>>>()?, &pointers);
        if full_length(&row) > MAX_ROW + FRAME_BYTES { Err(row_too_big()) } else { Ok(row) }
    }

    /// Whether the stored row with these values may have pointers. It saves a writer that knows only the values a lookup.
    pub fn may_have_pointers(&self, values: &[Datum]) -> bool {
        let is_large = |&column: &usize| {
            let (ty, mut stored) = (self.column_type(column).oid, vec![]);
            match &values[column] {
                Datum::Null => return false,
                Datum::Text(text) => return text.len() >= self.out_of_line.threshold,
                Datum::Bytes(bytes) => return bytes.len() >= self.out_of_line.threshold,
                // ALTER TYPE may have dropped the attribute that made it large.
                Datum::Array(_) | Datum::Record(_) if ty >= Oid::FIRST_USER => return true,
                value if ty >= Oid::FIRST_USER => sql_types::types::opaque::encode(value, &mut stored),
                value => sql_types::types::send(ty, value, &mut stored),
            }
            stored.len() >= self.out_of_line.threshold
        };
        self.out_of_line.has_dropped || self.large_columns().iter().any(is_large)
    }

    /// Returns the positions at which a row of values is `UNFETCHED`.
    pub fn unfetched(&self, values: &[Datum]) -> Vec<usize> {
        self.large_columns().iter().copied().filter(|at| matches!(values[*at], Datum::Bool(_))).collect()
    }

    /// The error for a pointer without its value.
    #[cold]
    pub fn missing_value(&self) -> SqlError {
        let message = format!("an out-of-line value of table \"{}\" is missing or damaged", self.table.name);
        SqlError::new(SqlState::DATA_CORRUPTED, message)
    }

    fn place_of(&self, places: &[Option<usize>], pointer: &Pointer) -> Result<usize> {
        places.get(pointer.column()).copied().flatten().ok_or_else(|| self.missing_value())
    }
}
