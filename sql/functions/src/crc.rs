//! `crc32` and `crc32c`.

use super::Table;
use super::args::bytes;
use sql_types::Result;
use sql_types::types::Datum;
use std::sync::LazyLock;

static IEEE: LazyLock<[u32; 256]> = LazyLock::new(|| remainders(0xedb8_8320));
static CASTAGNOLI: LazyLock<[u32; 256]> = LazyLock::new(|| remainders(0x82f6_3b78));

/// The remainder of each byte, for a polynomial in reflected bit order.
fn remainders(polynomial: u32) -> [u32; 256] {
    std::array::from_fn(|byte| (0..8).fold(byte as u32, |crc, _| (crc >> 1) ^ ((crc & 1) * polynomial)))
}

fn checksum(remainders: &[u32; 256], value: &Datum) -> Result<Datum> {
    let step = |crc: u32, byte: &u8| remainders[usize::from(crc as u8 ^ *byte)] ^ (crc >> 8);
    Ok(Datum::Int8(i64::from(!bytes(value)?.iter().fold(u32::MAX, step))))
}

pub(crate) const TABLE: Table = &[
    ("crc32_bytea", |_, args| checksum(&IEEE, &args[0])),
    ("crc32c_bytea", |_, args| checksum(&CASTAGNOLI, &args[0])),
];
