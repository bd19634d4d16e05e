//! Digests, `encode` and `decode`, and texts in other encodings.

use crate::args::{bytes, invalid, text};
use crate::{KernelContext, Table};
use bytes::Bytes;
use md5::Md5;
use sha2::Digest;
use sql_types::memory::reserve_text;
use sql_types::types::{Datum, Encoding};
use sql_types::{Result, SqlError, SqlState};

fn hex(data: &[u8]) -> String {
    data.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn encode(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (data, format) = (bytes(&args[0])?, text(&args[1])?);
    let format = format.to_ascii_lowercase();
    let _memory = reserve_text(data.len() * if format == "escape" { 4 } else { 2 })?;
    let mut out = Vec::new();
    match format.as_str() {
        "hex" => {
            out.extend(data.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|at| HEX[usize::from(at)]))
        }
        "base64" => encode_base64(data, &mut out),
        "escape" => {
            for byte in data {
                match byte {
                    b'\\' => out.extend_from_slice(b"\\\\"),
                    0 | 0x80.. => out.extend_from_slice(format!("\\{byte:03o}").as_bytes()),
                    _ => out.push(*byte),
                }
            }
        }
        _ => return Err(invalid(format!("unrecognized encoding: \"{}\"", text(&args[1])?))),
    }
    Ok(Datum::text(String::from_utf8_lossy(&out)))
}

const HEX: &[u8; 16] = b"0123456789abcdef";
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// Lines of 76 characters, as PostgreSQL breaks them.
fn encode_base64(data: &[u8], out: &mut Vec<u8>) {
    let mut line = 0;
    for chunk in data.chunks(3) {
        if line == 76 {
            out.push(b'\n');
            line = 0;
        }
        let bits = chunk.iter().enumerate().fold(0u32, |sum, (at, b)| sum | u32::from(*b) << (16 - 8 * at));
        for at in 0..4 {
            let digit = BASE64[(bits >> (18 - 6 * at) & 63) as usize];
            out.push(if at <= chunk.len() { digit } else { b'=' });
        }
        line += 4;
    }
}

fn decode(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (value, format) = (text(&args[0])?, text(&args[1])?);
    let data = match format.to_ascii_lowercase().as_str() {
        "hex" => sql_types::types::bytea::decode_hex(value)?,
        "base64" => decode_base64(value)?,
        "escape" if !value.starts_with("\\x") => sql_types::types::bytea::input(value)?.to_vec(),
        _ => return Err(invalid(format!("unrecognized encoding: \"{format}\""))),
    };
    Ok(Datum::Bytes(Bytes::from(data)))
}

fn decode_base64(value: &str) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    let (mut bits, mut count, mut padding) = (0u32, 0, 0);
    for c in value.chars().filter(|c| !matches!(c, ' ' | '\t' | '\n' | '\r')) {
        if c == '=' {
            padding += 1;
            if count < 2 || count + padding > 4 {
                return Err(invalid("unexpected \"=\" while decoding base64 sequence"));
            }
            continue;
        }
        let digit = BASE64.iter().position(|d| char::from(*d) == c && padding == 0);
        let digit = digit
            .ok_or_else(|| invalid(format!("invalid symbol \"{c}\" found while decoding base64 sequence")))?;
        bits = bits << 6 | digit as u32;
        count += 1;
        if count == 4 {
            out.extend_from_slice(&bits.to_be_bytes()[1..]);
            (bits, count) = (0, 0);
        }
    }
    match (count, padding) {
        (0, 0) => {}
        (3, 1) => out.extend_from_slice(&(bits << 6).to_be_bytes()[1..3]),
        (2, 2) => out.extend_from_slice(&(bits << 12).to_be_bytes()[1..2]),
        _ => {
            return Err(invalid("invalid base64 end sequence")
                .with_hint("Input data is missing padding, is truncated, or is otherwise corrupted."));
        }
    }
    Ok(out)
}

/// `role`: what the argument is in the error, with a blank behind it.
fn encoding(name: &Datum, role: &str) -> Result<Encoding> {
    let name = text(name)?;
    Encoding::named(name)
        .ok_or_else(|| invalid(format!("invalid {role}encoding name \"{name}\"")))?
        .supported()
}

fn encoded(value: &str, to: Encoding) -> Result<Datum> {
    let mut out = value.as_bytes().to_vec();
    to.encode_tail(&mut out, 0)?;
    Ok(Datum::Bytes(out.into()))
}

fn convert(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (from, to) = (encoding(&args[1], "source ")?, encoding(&args[2], "destination ")?);
    let data = bytes(&args[0])?;
    from.verify(data)?;
    if from == to || data.is_empty() || to == Encoding::SQL_ASCII {
        return Ok(args[0].clone());
    }
    if from == Encoding::SQL_ASCII {
        return to.verify(data).map(|_| args[0].clone());
    }
    if from == Encoding::UTF8 || to == Encoding::UTF8 || from.is_related_to(to) {
        return encoded(&from.decode(data)?, to);
    }
    let (from, to) = (from.name(), to.name());
    let message = format!("default conversion function for encoding \"{from}\" to \"{to}\" does not exist");
    Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message))
}

fn convert_from(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (from, data) = (encoding(&args[1], "source ")?, bytes(&args[0])?);
    from.verify(data)?;
    Ok(Datum::text(from.decode(data)?))
}

/// Characters that bytes hold in an encoding.
fn length_in(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(encoding(&args[1], "")?.verify(bytes(&args[0])?)? as i32))
}

/// A digest of bytes.
macro_rules! digest {
    ($name:literal, $kind:ident) => {
        ($name, |_, args| Ok(Datum::Bytes(Bytes::copy_from_slice(&sha2::$kind::digest(bytes(&args[0])?)))))
    };
}

pub(super) const TABLE: Table = &[
    ("md5_text", |_, args| Ok(Datum::text(hex(&Md5::digest(text(&args[0])?))))),
    ("md5_bytea", |_, args| Ok(Datum::text(hex(&Md5::digest(bytes(&args[0])?))))),
    digest!("sha224_bytea", Sha224),
    digest!("sha256_bytea", Sha256),
    digest!("sha384_bytea", Sha384),
    digest!("sha512_bytea", Sha512),
    ("binary_encode", encode),
    ("binary_decode", decode),
    ("pg_convert", convert),
    ("pg_convert_from", convert_from),
    ("pg_convert_to", |_, args| encoded(text(&args[0])?, encoding(&args[1], "destination ")?)),
    ("length_in_encoding", length_in),
];
