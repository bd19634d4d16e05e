//! `tid`, the type of `ctid`.
//!
//! Clients know a tid as a block number of 32 bits and an offset of 16, but a version of a row is named by a key of any length and
//! by its writer. So a value holds both, which keeps comparisons exact, and only input and output convert it.
//!
//! | Tid | Bytes of the value | What a client sees |
//! |---|---|---|
//! | of no row | block (4), offset (2) | the same |
//! | of a row without a primary key | `ROW`, 2, row id (8), writer (4) | a handle (`handles`), in `HANDLE_BLOCKS` |
//! | of a row with a primary key | `ROW`, 3, database (4), table (4), key, writer (4) | the same |
//! | stored by an older build | `ROW`, 0 or 1, and the former without a writer | the same |
//! | stored by a still older build | a key of more than 6 bytes | a number of as many bytes |
//!
//! Every row sorts between `(0,1)` and `(0,2)`, in key order. However an exporter divides the blocks of a table into ranges, its
//! first range has all rows. The OIDs keep a role from finding a key by comparing its tid with those of a table of its own.

mod handles;

use super::family::TypeFamily;
use super::io::{fixed, invalid_syntax, is_space};
use super::{ArrayValue, Datum, Io, array};
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use num_bigint::BigUint;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::TID],
    input: |_, _, text| resolve(&parse(text)?),
    output: |_, _, value, out| {
        if let Datum::Bytes(value) = value {
            out.extend_from_slice(text(&external(value)).as_bytes());
        }
    },
    recv: |_, _, bytes| if is_legacy(bytes) { resolve(bytes) } else { resolve(&fixed::<TID_BYTES>(bytes)?) },
    send: |_, _, value, out| {
        if let Datum::Bytes(value) = value {
            out.extend_from_slice(&external(value));
        }
    },
};

/// The OID of `tid[]`.
pub const ARRAY: Oid = Oid(1010);

const TID_BYTES: usize = 6;
/// The value of each row begins with `(0,1)`.
const ROW: [u8; TID_BYTES] = [0, 0, 0, 0, 0, 1];
const BY_ROW_ID: u8 = 2;
const BY_KEY: u8 = 3;
const WRITER_BYTES: usize = 4;

/// They lie below 2^31, because DuckDB reads a signed number, and avoid the round numbers that serve as upper bounds.
const HANDLE_BLOCKS: Range<u32> = 0x4100_0000..0x7700_0000;
/// A block has this many valid offsets. They count from 1, and DuckDB reads them as signed too.
const OFFSETS: u64 = i16::MAX as u64;

/// This byte precedes the key in the number of an older build's tid, to keep leading zeros.
const LONG_TID: u8 = 1;
/// A block number has at most this many digits. Reading them takes quadratic time.
const MAX_DIGITS: usize = 100_000;

/// Returns the tid of the version that `writer` has made of a row without a primary key.
pub fn of_row_id(id: u64, writer: u32) -> Datum {
    Datum::Bytes([&ROW[..], &[BY_ROW_ID], &id.to_be_bytes(), &writer.to_be_bytes()].concat().into())
}

/// The same for the row under an encoded primary key.
pub fn of_key(database: Oid, table: Oid, key: &[u8], writer: u32) -> Datum {
    let (database, table) = (database.0.to_be_bytes(), table.0.to_be_bytes());
    Datum::Bytes([&ROW[..], &[BY_KEY], &database, &table, key, &writer.to_be_bytes()].concat().into())
}

/// Makes the tid of a row name another of its versions.
pub fn set_writer(tid: &mut Datum, writer: u32) {
    if let Datum::Bytes(value) = tid
        && let Some((row, _)) = value.split_last_chunk::<WRITER_BYTES>()
    {
        *value = [row, &writer.to_be_bytes()].concat().into();
    }
}

/// Reverses `of_row_id`.
pub fn row_id(value: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(row(BY_ROW_ID, value)?.try_into().ok()?))
}

/// Reverses `of_key`, if the value belongs to that table.
pub fn key(database: Oid, table: Oid, value: &[u8]) -> Option<&[u8]> {
    row(BY_KEY, value)?.strip_prefix(&database.0.to_be_bytes())?.strip_prefix(&table.0.to_be_bytes())
}

/// What names the row in a value of that kind.
fn row(kind: u8, value: &[u8]) -> Option<&[u8]> {
    Some(value.strip_prefix(&ROW)?.strip_prefix(&[kind])?.split_last_chunk::<WRITER_BYTES>()?.0)
}

/// Fails for a tid by which PostgreSQL may find a row, but which no row here has had. A lookup would silently miss that row.
pub fn check_findable(tid: &Datum) -> Result<()> {
    let Datum::Bytes(value) = tid else { return Ok(()) };
    let is_impossible =
        is_of_no_row(tid) && (value.ends_with(&[0, 0]) || value[..] >= join(HANDLE_BLOCKS.end, 0)[..]);
    if is_impossible || row(BY_ROW_ID, value).or_else(|| row(BY_KEY, value)).is_some() {
        return Ok(());
    }
    Err(unknown(&external(value)))
}

/// The text that `tid::text::point` reads, which is how SQL gets a page number. As in the order of tids, every row is in page 0.
pub fn position(tid: &Datum) -> Result<Datum> {
    let Datum::Bytes(value) = tid else { return Err(SqlError::internal("the position of no tid")) };
    Ok(Datum::text(match is_of_row(value) {
        true => format!("(0,{})", handles::issue(value) + 1),
        false => text(value),
    }))
}

/// Returns a tid that compares with those of no row as the tids of all rows do.
pub fn any_row() -> Datum {
    of_row_id(0, 0)
}

/// Whether a value is only a block and an offset.
pub fn is_of_no_row(tid: &Datum) -> bool {
    matches!(tid, Datum::Bytes(value) if value.len() == TID_BYTES)
}

/// Returns `(0,2)`, the least tid above those of all rows.
pub fn after_rows() -> Datum {
    Datum::Bytes(join(0, 2).into())
}

/// Reads a field of COPY. A dump must restore although its handles are unknown, so these become tids of no row.
pub fn input_for_copy(text: &str) -> Result<Datum> {
    let shown = parse(text)?;
    Ok(resolve(&shown).unwrap_or_else(|_| Datum::Bytes(shown.into())))
}

/// Appends the stored format of a `tid[]`, which is the binary format with whole values.
pub(super) fn store_array(io: &Io<'_>, tids: &ArrayValue, out: &mut Vec<u8>) {
    let start = out.len();
    array::send(io, ARRAY, &ArrayValue { element: Oid::BYTEA, ..tids.clone() }, out);
    set_element_type(&mut out[start..], Oid::TID);
}

/// Reverses `store_array`.
pub(super) fn load_array(io: &Io<'_>, stored: &[u8]) -> Result<Datum> {
    let mut bytes = stored.to_vec();
    set_element_type(&mut bytes, Oid::BYTEA);
    let mut value = array::recv(io, Oid::BYTEA, &bytes)?;
    if let Datum::Array(tids) = &mut value {
        Arc::make_mut(tids).element = Oid::TID;
    }
    Ok(value)
}

fn set_element_type(array: &mut [u8], element: Oid) {
    if let Some(field) = array.get_mut(8..12) {
        field.copy_from_slice(&element.0.to_be_bytes());
    }
}

fn join(block: u32, offset: u16) -> Vec<u8> {
    [&block.to_be_bytes()[..], &offset.to_be_bytes()].concat()
}

const fn capacity(blocks: &Range<u32>) -> u64 {
    (blocks.end - blocks.start) as u64 * OFFSETS
}

fn is_legacy(bytes: &[u8]) -> bool {
    bytes.len() > TID_BYTES && !bytes.starts_with(&ROW)
}

fn is_of_row(value: &[u8]) -> bool {
    value.len() > TID_BYTES && value.starts_with(&ROW)
}

/// Returns what a client sees of a value.
fn external(value: &[u8]) -> Cow<'_, [u8]> {
    if !is_of_row(value) {
        return Cow::Borrowed(value);
    }
    let handle = handles::issue(value);
    Cow::Owned(join(HANDLE_BLOCKS.start + (handle / OFFSETS) as u32, (handle % OFFSETS) as u16 + 1))
}

/// The text of what `external` returns.
fn text(shown: &[u8]) -> String {
    let mark = if shown.len() > TID_BYTES { &[LONG_TID][..] } else { &[] };
    let number = BigUint::from_bytes_be(&[mark, shown].concat());
    format!("({},{})", &number >> 16u8, &number % (1u32 << 16))
}

/// Reverses `external`. A tid that looks like a row's but is unknown fails, because a statement would silently miss rows by it.
fn resolve(shown: &[u8]) -> Result<Datum> {
    let unchanged = || Ok(Datum::Bytes(Bytes::copy_from_slice(shown)));
    let &[a, b, c, d, high, low] = shown else { return unchanged() };
    let (block, offset) = (u32::from_be_bytes([a, b, c, d]), u16::from_be_bytes([high, low]));
    if !HANDLE_BLOCKS.contains(&block) {
        return unchanged();
    }
    let position = u64::from(offset).checked_sub(1).filter(|position| *position < OFFSETS);
    let handle = position.map(|position| u64::from(block - HANDLE_BLOCKS.start) * OFFSETS + position);
    handle.and_then(handles::resolve).map(Datum::Bytes).ok_or_else(|| unknown(shown))
}

fn unknown(shown: &[u8]) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("tid {} is not known", text(shown)))
        .with_detail("It was computed by the client, comes from another node, or has expired.")
        .with_hint("Read the ctid again, change fewer rows at once, or use the primary key.")
}

/// As in PostgreSQL, whatever surrounds the parentheses is ignored. DuckDB sends quotes.
fn parse(text: &str) -> Result<Vec<u8>> {
    let read = || {
        let (before, rest) = text.split_once(')')?.0.split_once('(')?;
        let (block, offset) =
            rest.split_once(',').filter(|(block, _)| block.len() <= MAX_DIGITS && !before.contains(','))?;
        let (block, offset) =
            (block.trim_matches(is_space), offset.trim_matches(is_space).parse::<u16>().ok()?);
        if let Ok(block) = block.parse::<u32>().or_else(|_| block.parse().map(i32::cast_unsigned)) {
            return Some(join(block, offset));
        }
        match &((block.parse::<BigUint>().ok()? << 16u8) + offset).to_bytes_be()[..] {
            [LONG_TID, key @ ..] if is_legacy(key) => Some(key.to_vec()),
            _ => None,
        }
    };
    read().ok_or_else(|| invalid_syntax("tid", text))
}
