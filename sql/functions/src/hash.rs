//! PostgreSQL's own hash functions, which applications call to pick a shard or a lock: their values must be the same.
//!
//! The function over bytes is Bob Jenkins' `lookup3` (public domain) with PostgreSQL's start value; the `extended` forms
//! take a seed and give 64 bits.

use super::Table;
use super::args::{int8, integer, text};
use sql_types::registry::Registry;
use sql_types::types::{Datum, Numeric, order};
use sql_types::{Oid, Result, SqlError};

/// The state that a hash over `length` bytes begins with.
fn start(length: usize, seed: u64) -> [u32; 3] {
    let value = 0x9e37_79b9u32.wrapping_add(length as u32).wrapping_add(3_923_095);
    let mut state = [value; 3];
    if seed != 0 {
        state[0] = state[0].wrapping_add((seed >> 32) as u32);
        state[1] = state[1].wrapping_add(seed as u32);
        mix(&mut state);
    }
    state
}

fn mix([a, b, c]: &mut [u32; 3]) {
    let step = |x: &mut u32, y: &mut u32, z: &mut u32, by: u32| {
        *x = x.wrapping_sub(*z) ^ z.rotate_left(by);
        *z = z.wrapping_add(*y);
    };
    step(a, b, c, 4);
    step(b, c, a, 6);
    step(c, a, b, 8);
    step(a, b, c, 16);
    step(b, c, a, 19);
    step(c, a, b, 4);
}

fn finish([mut a, mut b, mut c]: [u32; 3]) -> u64 {
    let step = |x: &mut u32, y: u32, by: u32| *x = (*x ^ y).wrapping_sub(y.rotate_left(by));
    step(&mut c, b, 14);
    step(&mut a, c, 11);
    step(&mut b, a, 25);
    step(&mut c, b, 16);
    step(&mut a, c, 4);
    step(&mut b, a, 14);
    step(&mut c, b, 24);
    u64::from(b) << 32 | u64::from(c)
}

/// 64 bits; the lower 32 are the plain hash.
pub(super) fn hash_bytes(data: &[u8], seed: u64) -> u64 {
    let word = |bytes: &[u8]| bytes.iter().rev().fold(0u32, |sum, byte| sum << 8 | u32::from(*byte));
    let mut state = start(data.len(), seed);
    let (blocks, rest) = data.as_chunks::<12>();
    for block in blocks {
        for (slot, bytes) in state.iter_mut().zip(block.chunks(4)) {
            *slot = slot.wrapping_add(word(bytes));
        }
        mix(&mut state);
    }
    let part = |from: usize| rest.get(from..).map_or(0, |bytes| word(&bytes[..bytes.len().min(4)]));
    state[0] = state[0].wrapping_add(part(0));
    state[1] = state[1].wrapping_add(part(4));
    // The lowest byte of the third word holds the length.
    state[2] = state[2].wrapping_add(part(8) << 8);
    finish(state)
}

fn hash_u32(value: u32, seed: u64) -> u64 {
    let mut state = start(4, seed);
    state[0] = state[0].wrapping_add(value);
    finish(state)
}

/// Equal numbers of all integer types hash alike.
fn hash_i64(value: i64, seed: u64) -> u64 {
    let high = (value >> 32) as u32;
    hash_u32(value as u32 ^ if value >= 0 { high } else { !high }, seed)
}

fn hash_f64(value: f64, seed: u64) -> u64 {
    if value == 0.0 {
        return seed;
    }
    hash_bytes(&if value.is_nan() { f64::NAN } else { value }.to_le_bytes(), seed)
}

fn hash_number(value: &Numeric, seed: u64) -> u64 {
    if !value.is_finite() {
        return seed;
    }
    if value.is_zero() {
        return seed.wrapping_sub(1);
    }
    let digits: Vec<u8> = value.digits.iter().flat_map(|digit| digit.to_le_bytes()).collect();
    hash_bytes(&digits, seed) ^ i64::from(value.weight) as u64
}

/// The hash of one value by its representation.
pub(super) fn hash(value: &Datum, seed: u64) -> Result<u64> {
    Ok(match value {
        Datum::Bool(value) => hash_u32((*value).into(), seed),
        Datum::Int2(_) | Datum::Int4(_) | Datum::Date(_) => {
            let value = if let Datum::Date(days) = value { *days } else { integer(value)? as i32 };
            hash_u32(value as u32, seed)
        }
        Datum::Int8(value) | Datum::Time(value) | Datum::Timestamp(value) => hash_i64(*value, seed),
        Datum::Oid(value) => hash_u32(value.0, seed),
        Datum::Float4(value) => hash_f64((*value).into(), seed),
        Datum::Float8(value) => hash_f64(*value, seed),
        Datum::Numeric(value) => hash_number(value, seed),
        Datum::Text(value) => hash_bytes(value.as_bytes(), seed),
        Datum::Uuid(value) => hash_bytes(value, seed),
        Datum::Interval(value) => {
            hash_i64(sql_types::types::datetime::interval::sort_key(value) as i64, seed)
        }
        Datum::TimeTz(value) => hash_i64(value.micros, seed) ^ hash_u32(value.zone as u32, seed),
        other => return Err(SqlError::internal(format!("no hash of {other:?}"))),
    })
}

/// Whether `partition_hash` takes values of a type.
pub fn is_hashable(ty: Oid) -> bool {
    const NUMBERS: [Oid; 8] =
        [Oid::BOOL, Oid::INT2, Oid::INT4, Oid::INT8, Oid::OID, Oid::FLOAT4, Oid::FLOAT8, Oid::NUMERIC];
    const TEXTS: [Oid; 7] =
        [Oid::TEXT, Oid::VARCHAR, Oid::BPCHAR, Oid::NAME, Oid::CITEXT, Oid::BYTEA, Oid::UUID];
    const TIMES: [Oid; 6] =
        [Oid::DATE, Oid::TIME, Oid::TIMETZ, Oid::TIMESTAMP, Oid::TIMESTAMPTZ, Oid::INTERVAL];
    let ty = Registry::get().array_element(ty).unwrap_or(ty);
    NUMBERS.contains(&ty) || TEXTS.contains(&ty) || TIMES.contains(&ty)
}

/// The hash that picks a row's partition, from the values of the key with their types. It is PostgreSQL's, whose dumps
/// fill each partition by itself.
pub fn partition_hash<'v>(key: impl Iterator<Item = (Oid, &'v Datum)>) -> Result<u64> {
    combine_hashes(
        key.filter(|(_, value)| !value.is_null()).map(|(ty, value)| typed_hash(ty, value, PARTITION_SEED)),
    )
}

pub const PARTITION_SEED: u64 = 0x7A5B_2236_7996_DCFD;

/// The hash of a partition key, from those of its values that are not null.
pub fn combine_hashes(mut hashes: impl Iterator<Item = Result<u64>>) -> Result<u64> {
    hashes.try_fold(0u64, |all, own| {
        let own = own?.wrapping_add(0x49a0_f4dd_15e5_a8e3);
        Ok(all ^ own.wrapping_add(all << 54).wrapping_add(all >> 7))
    })
}

pub fn typed_hash(ty: Oid, value: &Datum, seed: u64) -> Result<u64> {
    match (ty, value) {
        (_, Datum::Null) => Ok(0),
        (Oid::BPCHAR, _) => hash(&trimmed(value)?, seed),
        (Oid::CITEXT, Datum::Text(text)) => Ok(hash_bytes(text.to_ascii_lowercase().as_bytes(), seed)),
        (_, Datum::Bytes(bytes)) => Ok(hash_bytes(bytes, seed)),
        (_, Datum::Array(array)) => array.items.iter().try_fold(1u64, |all, item| {
            Ok(all.wrapping_mul(31).wrapping_add(typed_hash(array.element, item, seed)?))
        }),
        _ => hash(value, seed),
    }
}

/// A type's two functions.
macro_rules! functions {
    ($plain:literal, $extended:literal) => {
        [
            ($plain, |_, args| Ok(Datum::Int4(hash(&args[0], 0)? as u32 as i32))),
            ($extended, |_, args| Ok(Datum::Int8(hash(&args[0], int8(&args[1])? as u64)? as i64))),
        ]
    };
}

/// By type.
pub(crate) const PAIRS: [[(&str, super::ScalarFn); 2]; 14] = [
    functions!("hashint2", "hashint2extended"),
    functions!("hashint4", "hashint4extended"),
    functions!("hashint8", "hashint8extended"),
    functions!("hashoid", "hashoidextended"),
    functions!("hashfloat4", "hashfloat4extended"),
    functions!("hashfloat8", "hashfloat8extended"),
    functions!("hash_numeric", "hash_numeric_extended"),
    functions!("hashtext", "hashtextextended"),
    functions!("hashname", "hashnameextended"),
    functions!("uuid_hash", "uuid_hash_extended"),
    functions!("time_hash", "time_hash_extended"),
    functions!("timetz_hash", "timetz_hash_extended"),
    functions!("timestamp_hash", "timestamp_hash_extended"),
    functions!("interval_hash", "interval_hash_extended"),
];

fn trimmed(value: &Datum) -> Result<Datum> {
    Ok(Datum::text(order::trim_blanks(text(value)?)))
}

pub(crate) const TABLE: Table = &[
    ("hashbpchar", |_, args| Ok(Datum::Int4(hash(&trimmed(&args[0])?, 0)? as u32 as i32))),
    ("hashbpcharextended", |_, args| {
        Ok(Datum::Int8(hash(&trimmed(&args[0])?, int8(&args[1])? as u64)? as i64))
    }),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// PostgreSQL 15's results.
    #[test]
    fn hashes_as_postgres() {
        let plain = |value: Datum| hash(&value, 0).unwrap() as u32 as i32;
        assert_eq!(plain(Datum::text("")), -1_477_818_771);
        assert_eq!(plain(Datum::Int4(1)), -1_905_060_026);
        assert_eq!(plain(Datum::Int8(1)), plain(Datum::Int4(1)));
        assert_eq!(plain(Datum::Int8(-1)), plain(Datum::Int4(-1)));
    }
}
