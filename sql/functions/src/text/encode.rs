//! Digests, `encode` and `decode`, and texts in other encodings.

use crate::args::{bytes, invalid, text};
use crate::{KernelContext, Table};
use bytes::Bytes;
use md5::Md5;
use sha2::Digest;
use sql_types::types::Datum;
use sql_types::types::text::check_utf8;
use sql_types::{Result, SqlError, SqlState};

fn hex(data: &[u8]) -> String {
    data.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn encode(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (data, format) = (bytes(&args[0])?, text(&args[1])?);
    let mut out = Vec::new();
    match format.to_ascii_lowercase().as_str() {
        "hex" => data.iter().for_each(|b| out.extend_from_slice(format!("{b:02x}").as_bytes())),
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
        _ => return Err(invalid(format!("unrecognized encoding: \"{format}\""))),
    }
    Ok(Datum::text(String::from_utf8_lossy(&out)))
}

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

/// The encodings that texts can be turned into and back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Latin1,
    Latin9,
    Windows1252,
    /// Bytes without a meaning.
    Ascii,
}

/// The characters of Windows-1252 from 0x80 to 0x9f; 0 where it has none.
const WINDOWS: [u16; 32] = [
    0x20ac, 0, 0x201a, 0x0192, 0x201e, 0x2026, 0x2020, 0x2021, 0x02c6, 0x2030, 0x0160, 0x2039, 0x0152, 0,
    0x017d, 0, 0, 0x2018, 0x2019, 0x201c, 0x201d, 0x2022, 0x2013, 0x2014, 0x02dc, 0x2122, 0x0161, 0x203a,
    0x0153, 0, 0x017e, 0x0178,
];

/// Where Latin-9 differs from Latin-1.
const LATIN9: [(u8, u16); 8] = [
    (0xa4, 0x20ac),
    (0xa6, 0x0160),
    (0xa8, 0x0161),
    (0xb4, 0x017d),
    (0xb8, 0x017e),
    (0xbc, 0x0152),
    (0xbd, 0x0153),
    (0xbe, 0x0178),
];

impl Encoding {
    /// By any of its names; letters and digits count. `role`: what the argument is in the error.
    fn named(name: &str, role: &str) -> Result<Encoding> {
        let plain: String =
            name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect();
        match plain.as_str() {
            "utf8" | "unicode" => Ok(Encoding::Utf8),
            "latin1" | "iso88591" => Ok(Encoding::Latin1),
            "latin9" | "iso885915" => Ok(Encoding::Latin9),
            "win1252" | "windows1252" => Ok(Encoding::Windows1252),
            "sqlascii" => Ok(Encoding::Ascii),
            _ => Err(invalid(format!("invalid {role} encoding name \"{name}\""))),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Encoding::Utf8 => "UTF8",
            Encoding::Latin1 => "LATIN1",
            Encoding::Latin9 => "LATIN9",
            Encoding::Windows1252 => "WIN1252",
            Encoding::Ascii => "SQL_ASCII",
        }
    }

    fn character(self, byte: u8) -> Option<char> {
        let code = match self {
            Encoding::Windows1252 if (0x80..0xa0).contains(&byte) => {
                Some(WINDOWS[usize::from(byte - 0x80)]).filter(|code| *code != 0)?
            }
            Encoding::Latin9 => {
                LATIN9.iter().find(|(own, _)| *own == byte).map_or(byte.into(), |(_, code)| *code)
            }
            _ => byte.into(),
        };
        char::from_u32(code.into())
    }

    fn byte(self, c: char) -> Option<u8> {
        (0..=255).find(|byte| self.character(*byte) == Some(c))
    }

    /// NUL is invalid in every encoding; UTF-8 has its own validation.
    fn verify(self, data: &[u8]) -> Result<()> {
        if self == Encoding::Utf8 {
            return check_utf8(data).map(drop);
        }
        if !data.contains(&0) {
            return Ok(());
        }
        Err(SqlError::new(
            SqlState::CHARACTER_NOT_IN_REPERTOIRE,
            format!("invalid byte sequence for encoding \"{}\": 0x00", self.name()),
        ))
    }

    fn decode(self, data: &[u8]) -> Result<String> {
        let unknown = |byte: u8| {
            let message = format!(
                "character with byte sequence 0x{byte:02x} in encoding \"{}\" has no equivalent in encoding \"UTF8\"",
                self.name()
            );
            SqlError::new(SqlState::UNTRANSLATABLE_CHARACTER, message)
        };
        self.verify(data)?;
        match self {
            Encoding::Utf8 | Encoding::Ascii => check_utf8(data).map(str::to_owned),
            _ => data.iter().map(|byte| self.character(*byte).ok_or_else(|| unknown(*byte))).collect(),
        }
    }

    fn encode(self, value: &str) -> Result<Vec<u8>> {
        let unknown = |c: char| {
            let shown: Vec<String> = c.to_string().bytes().map(|byte| format!("0x{byte:02x}")).collect();
            let message = format!(
                "character with byte sequence {} in encoding \"UTF8\" has no equivalent in encoding \"{}\"",
                shown.join(" "),
                self.name()
            );
            SqlError::new(SqlState::UNTRANSLATABLE_CHARACTER, message)
        };
        match self {
            Encoding::Utf8 | Encoding::Ascii => Ok(value.as_bytes().to_vec()),
            _ => value.chars().map(|c| self.byte(c).ok_or_else(|| unknown(c))).collect(),
        }
    }
}

fn convert(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let from = Encoding::named(text(&args[1])?, "source")?;
    let to = Encoding::named(text(&args[2])?, "destination")?;
    let data = bytes(&args[0])?;
    from.verify(data)?;
    match (from, to) {
        _ if from == to || data.is_empty() || to == Encoding::Ascii => Ok(args[0].clone()),
        (Encoding::Ascii, _) => to.verify(data).map(|()| args[0].clone()),
        (Encoding::Utf8, _) | (_, Encoding::Utf8) => Ok(Datum::Bytes(to.encode(&from.decode(data)?)?.into())),
        _ => Err(SqlError::new(
            SqlState::UNDEFINED_FUNCTION,
            format!(
                "default conversion function for encoding \"{}\" to \"{}\" does not exist",
                from.name(),
                to.name()
            ),
        )),
    }
}

/// Characters that bytes hold in an encoding.
fn length_in(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let encoding = Encoding::named(text(&args[1])?, "")
        .map_err(|_| invalid(format!("invalid encoding name \"{}\"", text(&args[1]).unwrap_or_default())))?;
    let data = bytes(&args[0])?;
    encoding.verify(data)?;
    let count = if encoding == Encoding::Utf8 { check_utf8(data)?.chars().count() } else { data.len() };
    Ok(Datum::Int4(count as i32))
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
    ("pg_convert_from", |_, args| {
        Ok(Datum::text(Encoding::named(text(&args[1])?, "source")?.decode(bytes(&args[0])?)?))
    }),
    ("pg_convert_to", |_, args| {
        Ok(Datum::Bytes(Encoding::named(text(&args[1])?, "destination")?.encode(text(&args[0])?)?.into()))
    }),
    ("length_in_encoding", length_in),
];
