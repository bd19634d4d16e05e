//! The size of values, and the memory limit of the process (`sql_heap`) as errors. `text_size` estimates the text of a value.

mod text_size;

use crate::types::Datum;
use crate::{Result, SqlError, SqlState, interrupt};

pub use sql_heap::{Account, Charged, Reservation, Statement, Supervisor, count_allocated, trim_thread};

/// Estimates what a value takes, with what it points at.
#[inline]
pub fn bytes_of(value: &Datum) -> usize {
    let behind = match value {
        Datum::Text(text) if text.is_heap_allocated() => text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        Datum::Numeric(number) => 2 * number.digits.len(),
        Datum::Array(array) => array.items.iter().map(bytes_of).sum(),
        Datum::Record(row) => row.iter().map(|(_, value)| bytes_of(value)).sum(),
        _ => 0,
    };
    size_of::<Datum>() + behind
}

#[cold]
pub fn out_of_memory(detail: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory").with_detail(detail.into())
}

/// Returns the error of a statement whose account is cancelled.
pub fn cancelled() -> SqlError {
    out_of_memory("The node has reached its memory limit, and this statement was among the largest.")
}

/// Fails with 53200 if the calling statement holds too much. It is for loops that allocate and have no cancel token.
#[inline]
pub fn check() -> Result<()> {
    if sql_heap::is_cancelled() { Err(cancelled()) } else { Ok(()) }
}

/// Fails with 53200 if the node lacks that much memory. The caller keeps the reservation while it builds its value.
#[inline]
pub fn reserve(bytes: usize) -> Result<Reservation> {
    sql_heap::reserve(bytes).ok_or_else(|| out_of_memory(format!("Failed on request of size {bytes}.")))
}

/// Reserves memory for a text of that length, which is built first and then copied into its `Datum`.
#[inline]
pub fn reserve_text(bytes: usize) -> Result<Reservation> {
    reserve(bytes.saturating_mul(2))
}

/// Reserves memory for the text of a value. The items of an array may share their memory, and their texts do not.
pub fn reserve_output(value: &Datum) -> Result<Reservation> {
    reserve_text(text_size::of(value)?)
}

/// As `reserve_output`, for an array, a row or a range, whose text can be larger than the value by any factor.
#[inline]
pub fn reserve_nested_output(value: &Datum) -> Result<Reservation> {
    if text_size::is_nested(value) { reserve_output(value) } else { reserve(0) }
}

/// Fails with 53200 if a row of these fields would not fit with a copy of each row inside it. Fields share their memory, so
/// `ROW(x, x)` could otherwise double at no cost what printing, comparing or storing the value has to visit. Fails with 54001 if rows
/// nest too deeply in it.
#[inline]
pub fn check_row(fields: &[Datum]) -> Result<()> {
    if fields.iter().any(has_rows) { check_nested_row(fields) } else { Ok(()) }
}

fn has_rows(value: &Datum) -> bool {
    match value {
        Datum::Array(array) => matches!(array.items.iter().find(|it| !it.is_null()), Some(Datum::Record(_))),
        other => matches!(other, Datum::Record(_)),
    }
}

fn check_nested_row(fields: &[Datum]) -> Result<()> {
    /// Printing, comparing or storing a value takes at most this many bytes of stack for each level.
    const LEVEL_STACK: usize = 8 << 10;
    let mut open = Vec::from_iter(fields.iter().map(|field| (field, 1)));
    let (mut bytes, mut levels) = (0, 0);
    while let Some((value, level)) = open.pop() {
        interrupt::check(1)?;
        levels = levels.max(level);
        match value {
            Datum::Record(row) => open.extend(row.iter().map(|(_, field)| (field, level + 1))),
            Datum::Array(array) if has_rows(value) => {
                open.extend(array.items.iter().map(|it| (it, level + 1)))
            }
            other => bytes += bytes_of(other),
        }
    }
    crate::stack::check_room(levels * LEVEL_STACK)?;
    reserve(bytes).map(drop)
}

/// Reserves the memory that a buffer takes when it is filled to `length`: it moves once that exceeds its capacity.
#[inline]
pub fn reserve_growth(length: usize, capacity: usize) -> Result<Reservation> {
    if length >= sql_heap::LARGE {
        check()?;
    }
    reserve(if length > capacity { length } else { 0 })
}

/// Appends to a text of unknown length, or fails with 53200.
#[inline]
pub fn append(out: &mut String, text: &str) -> Result<()> {
    let _memory = reserve_growth(out.len() + text.len(), out.capacity())?;
    out.push_str(text);
    Ok(())
}

/// Copies a text into a value, or fails with 53200.
pub fn copy_text(text: &str) -> Result<Datum> {
    let _memory = reserve(text.len())?;
    Ok(Datum::text(text))
}

/// Collects items of unknown number, or fails with 53200. A vector that doubles could exceed the limit before any check sees it.
pub fn collect<T>(items: impl Iterator<Item = Result<T>>) -> Result<Vec<T>> {
    let (mut all, mut reservation) = (Vec::new(), None);
    for item in items {
        if all.len() == all.capacity() {
            drop(reservation.take());
            reservation = Some(reserve(2 * size_of_val(all.as_slice()))?);
        }
        interrupt::check(1)?;
        check()?;
        all.push(item?);
    }
    Ok(all)
}
