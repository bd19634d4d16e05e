//! The values of a key in few bytes.

use sql_types::types::{Datum, opaque};
use sql_types::{Result, SqlError};

/// The values of a key (`types::opaque`), each behind its length.
pub fn push_values(key: &[&Datum], out: &mut Vec<u8>) {
    for value in key {
        let at = out.len();
        out.extend_from_slice(&[0; 4]);
        opaque::encode(value, out);
        let len = (out.len() - at - 4) as u32;
        out[at..at + 4].copy_from_slice(&len.to_le_bytes());
    }
}

pub fn read_values(mut bytes: &[u8]) -> Result<Vec<Datum>> {
    let mut values = vec![];
    while !bytes.is_empty() {
        values.push(take_value(&mut bytes)?);
    }
    Ok(values)
}

/// The first of some values; `bytes` goes on behind it.
pub(super) fn take_value(bytes: &mut &[u8]) -> Result<Datum> {
    let cut_short = || SqlError::internal("values of a foreign key are cut short");
    let (len, rest) = bytes.split_first_chunk::<4>().ok_or_else(cut_short)?;
    let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize).ok_or_else(cut_short)?;
    *bytes = rest;
    opaque::decode(value)
}
