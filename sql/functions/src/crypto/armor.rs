//! Bytes as text between two lines, with a checksum: OpenPGP's ASCII armor (RFC 4880, 6).

use super::cipher::failed;
use crate::args::{array, bytes, invalid, text};
use crate::set::{Rows, SetTable, rows};
use crate::{KernelContext, Table};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

const BEGIN: &str = "-----BEGIN PGP MESSAGE-----";
const END: &str = "-----END PGP MESSAGE-----";
/// Characters of a line.
const LINE: usize = 76;

/// The 24 bits that RFC 4880 computes over the bytes.
fn checksum(bytes: &[u8]) -> [u8; 3] {
    const START: u32 = 0xb7_04ce;
    const POLYNOMIAL: u32 = 0x186_4cfb;
    let sum = bytes.iter().fold(START, |sum, byte| {
        (0..8).fold(sum ^ u32::from(*byte) << 16, |sum, _| {
            let shifted = sum << 1;
            if shifted & 0x100_0000 == 0 { shifted } else { shifted ^ POLYNOMIAL }
        })
    });
    let [_, high, middle, low] = sum.to_be_bytes();
    [high, middle, low]
}

/// `armor(data [, keys, values])`.
fn armor(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let data = bytes(&args[0])?;
    let mut out = format!("{BEGIN}\n");
    if let [_, keys, values] = args {
        for (key, value) in headers(keys, values)? {
            out += &format!("{key}: {value}\n");
        }
    }
    out.push('\n');
    let encoded = STANDARD.encode(data);
    let mut rest = &*encoded;
    while !rest.is_empty() {
        let (line, behind) = rest.split_at(rest.len().min(LINE));
        out += line;
        out.push('\n');
        rest = behind;
    }
    out += &format!("={}\n{END}\n", STANDARD.encode(checksum(data)));
    Ok(Datum::text(out))
}

fn headers(keys: &Datum, values: &Datum) -> Result<Vec<(String, String)>> {
    let (keys, values) = (array(keys)?, array(values)?);
    if keys.dims.len() > 1 || keys.dims.len() != values.dims.len() {
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts"));
    }
    if keys.items.len() != values.items.len() {
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, "mismatched array dimensions"));
    }
    let word = |item: &Datum, what: &str| {
        if item.is_null() {
            let message = format!("null value not allowed for header {what}");
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        }
        let word = text(item)?;
        if !word.is_ascii() {
            return Err(invalid(format!("header {what} must not contain non-ASCII characters")));
        }
        if what == "key" && word.contains(": ") {
            return Err(invalid("header key must not contain \": \""));
        }
        if word.contains('\n') {
            return Err(invalid(format!("header {what} must not contain newlines")));
        }
        Ok(word.to_owned())
    };
    let pairs = keys.items.iter().zip(&values.items);
    pairs.map(|(key, value)| Ok((word(key, "key")?, word(value, "value")?))).collect()
}

/// The lines between the first and the last one: headers, and what follows the empty line.
fn parts(armored: &str) -> Result<(Vec<&str>, Vec<&str>)> {
    let corrupt = || failed("Corrupt ascii-armor");
    let mut lines = armored.lines().map(|line| line.trim_end_matches('\r'));
    lines.find(|line| line.starts_with("-----BEGIN ") && line.ends_with("-----")).ok_or_else(corrupt)?;
    let headers = lines.by_ref().take_while(|line| !line.is_empty()).collect();
    let mut body = vec![];
    for line in lines {
        if line.starts_with("-----END ") {
            return Ok((headers, body));
        }
        body.push(line);
    }
    Err(corrupt())
}

fn dearmor(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let corrupt = || failed("Corrupt ascii-armor");
    let (_, mut lines) = parts(text(&args[0])?)?;
    let sum = lines.pop_if(|line| line.starts_with('='));
    let decoded = |text: &str| STANDARD.decode(text).map_err(|_| corrupt());
    let data = decoded(&lines.concat())?;
    match sum.map(|sum| decoded(&sum[1..])).transpose()? {
        Some(sum) if sum != checksum(&data) => Err(corrupt()),
        _ => Ok(Datum::Bytes(data.into())),
    }
}

/// `pgp_armor_headers(text)`: keys and values.
fn armor_headers(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let row = |line: &&str| {
        let (key, value) = line.split_once(": ").ok_or_else(|| failed("Corrupt ascii-armor"))?;
        Ok(Datum::record(vec![(Oid::TEXT, Datum::text(key)), (Oid::TEXT, Datum::text(value))]))
    };
    Ok(rows(parts(text(&args[0])?)?.0.iter().map(row).collect::<Result<_>>()?))
}

pub(super) const TABLE: Table = &[("pg_armor", armor), ("pg_dearmor", dearmor)];
pub(crate) const SETS: SetTable = &[("pgp_armor_headers", armor_headers)];
