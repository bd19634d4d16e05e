//! The mapping between an encoding and Unicode, built at its first use.
//!
//! `encoding_rs` implements the Encoding Standard, which is made for browsers: its LATIN1 is WIN1252, and it assigns characters
//! that PostgreSQL rejects. `control_character` and `differences.txt` correct that.

use super::Encoding;
use super::form::Form;
use super::names::{ENCODINGS, Row};
use crate::{Result, SqlError};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::OnceLock;

/// The bytes of a character as a big-endian number.
type Sequence = u32;

pub(super) struct Table {
    characters: FxHashMap<Sequence, char>,
    sequences: FxHashMap<char, Sequence>,
    /// GB18030 has all characters beyond the basic plane, in a row.
    has_all_planes: bool,
}

impl Table {
    pub(super) fn of(encoding: Encoding) -> Result<&'static Table> {
        static TABLES: [OnceLock<Table>; ENCODINGS.len()] = [const { OnceLock::new() }; ENCODINGS.len()];
        let row = encoding.supported()?.row();
        let source = row.source.ok_or_else(|| SqlError::internal("an encoding without conversion"))?;
        Ok(TABLES[usize::from(encoding.0)].get_or_init(|| Table::build(row, source)))
    }

    fn build(row: &Row, source: &'static encoding_rs::Encoding) -> Table {
        let assigned = |bytes: Vec<u8>| {
            let c = control_character(row, &bytes, standard_character(source, &bytes))?;
            Some((sequence(&bytes), c))
        };
        let mut characters: BTreeMap<Sequence, char> =
            row.form.characters().into_iter().filter_map(assigned).collect();
        for (sequences, first) in differences(row.name, "decode") {
            for (offset, sequence) in (0..).zip(sequences) {
                match first.and_then(|first| char::from_u32(first + offset)) {
                    Some(c) => characters.insert(sequence, c),
                    None => characters.remove(&sequence),
                };
            }
        }
        let inverted = |(sequence, c): (&Sequence, &char)| (*c, *sequence);
        let mut sequences: FxHashMap<char, Sequence> = characters.iter().rev().map(inverted).collect();
        for (range, sequence) in differences(row.name, "encode") {
            match sequence {
                Some(sequence) => sequences.extend(char::from_u32(*range.start()).map(|c| (c, sequence))),
                None => sequences.extend(characters.range(range).map(inverted)),
            }
        }
        let has_all_planes = row.form == Form::Gb18030;
        Table { characters: characters.into_iter().collect(), sequences, has_all_planes }
    }

    pub(super) fn decode(&self, bytes: &[u8]) -> Option<char> {
        match bytes {
            [byte @ 0..0x80] => Some(char::from(*byte)),
            [0x90..=0xff, _, _, _] if self.has_all_planes => standard_character(encoding_rs::GB18030, bytes),
            _ => self.characters.get(&sequence(bytes)).copied(),
        }
    }

    /// Appends a character; `false`: the encoding lacks it.
    pub(super) fn encode(&self, c: char, out: &mut Vec<u8>) -> bool {
        if c.is_ascii() {
            out.push(c as u8);
        } else if let Some(sequence) = self.sequences.get(&c) {
            out.extend(sequence.to_be_bytes().into_iter().skip_while(|byte| *byte == 0));
        } else if self.has_all_planes && c > '\u{ffff}' {
            out.extend_from_slice(&encoding_rs::GB18030.encode(c.encode_utf8(&mut [0; 4])).0);
        } else {
            return false;
        }
        true
    }
}

fn sequence(bytes: &[u8]) -> Sequence {
    bytes.iter().fold(0, |sum, byte| sum << 8 | Sequence::from(*byte))
}

fn standard_character(source: &'static encoding_rs::Encoding, bytes: &[u8]) -> Option<char> {
    let text = source.decode_without_bom_handling_and_without_replacement(bytes)?;
    let mut characters = text.chars();
    characters.next().filter(|_| characters.next().is_none())
}

/// The bytes from 0x80 to 0x9f are control characters in all parts of ISO 8859, and in no other single-byte encoding.
fn control_character(row: &Row, bytes: &[u8], standard: Option<char>) -> Option<char> {
    let [byte @ 0x80..0xa0] = *bytes else { return standard };
    if row.name.starts_with("LATIN") || row.name.starts_with("ISO_8859") {
        return Some(char::from(byte));
    }
    standard.filter(|c| *c != char::from(byte))
}

/// The entries `first[-last][=value]` of one encoding and direction.
fn differences(name: &str, direction: &str) -> impl Iterator<Item = (RangeInclusive<u32>, Option<u32>)> {
    let number = |digits| u32::from_str_radix(digits, 16).expect("the file has hexadecimal numbers");
    let prefix = format!("{name} {direction} ");
    let lines = include_str!("differences.txt").lines().filter_map(move |line| line.strip_prefix(&prefix));
    lines.flat_map(str::split_whitespace).map(move |entry| {
        let (range, value) =
            entry.split_once('=').map_or((entry, None), |(range, value)| (range, Some(value)));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        (number(first)..=number(last), value.map(number))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From PostgreSQL 15: how many sequences of up to three bytes `convert_from` accepts beyond ASCII, a checksum of those, and
    /// one of `convert_to` over the basic plane.
    const EXPECTED: [(&str, usize, u32, u32); 35] = [
        ("LATIN1", 128, 0x094f5000, 0x094f5000),
        ("LATIN2", 128, 0x0cd82257, 0x0c826bdf),
        ("LATIN3", 121, 0x0a5344cd, 0x0a2ecda3),
        ("LATIN4", 128, 0x0c0a2114, 0x0bcbf12c),
        ("LATIN5", 128, 0x09884679, 0x09847bc9),
        ("LATIN6", 128, 0x122478e9, 0x0df7e153),
        ("LATIN7", 128, 0x26c80ca1, 0x168b6aef),
        ("LATIN8", 128, 0x9181f3b3, 0x426a744f),
        ("LATIN9", 128, 0x106bf348, 0x0c3af46c),
        ("LATIN10", 128, 0x1f475cb0, 0x12e3d14e),
        ("WIN866", 128, 0xf0e56e5a, 0xd474e452),
        ("WIN874", 97, 0xf469c13a, 0x8c468cc4),
        ("KOI8R", 128, 0xe901930e, 0xb9d2c58c),
        ("KOI8U", 128, 0xa7f66581, 0xa3c7d4b1),
        ("WIN1250", 123, 0x75b09ffe, 0x30855a90),
        ("WIN1251", 127, 0x9e66bc26, 0x4f264d22),
        ("WIN1252", 123, 0x731234dc, 0x2e21eab0),
        ("WIN1253", 111, 0x90571c4c, 0x44012ae8),
        ("WIN1254", 121, 0x73108182, 0x2e1fe47a),
        ("WIN1255", 105, 0xa8755186, 0x50dcdafc),
        ("WIN1256", 128, 0xb7c9140d, 0x59d258df),
        ("WIN1257", 116, 0x749d9677, 0x2f8c82d5),
        ("WIN1258", 119, 0x7c59afeb, 0x3317adc3),
        ("ISO_8859_5", 128, 0x35bc4310, 0x2b7d94b8),
        ("ISO_8859_6", 83, 0x270aee20, 0x1ffdf020),
        ("ISO_8859_7", 125, 0x4244055a, 0x2a5ee850),
        ("ISO_8859_8", 92, 0x2f954f3c, 0x200d3f0e),
        ("SJIS", 7787, 0xd8217d80, 0xca1558ac),
        ("EUC_JP", 13197, 0x1d3c0d81, 0x3cba855c),
        ("UHC", 17237, 0xefbfdb6b, 0x5f3ed81d),
        ("EUC_KR", 8227, 0x4274872e, 0x77b29c68),
        ("BIG5", 13717, 0xd148a49c, 0x99636e86),
        ("GBK", 21791, 0x3edd25bf, 0xc928364d),
        ("GB18030", 23940, 0x1a7e46b7, 0x7bfe7944),
        ("EUC_CN", 7445, 0x1af8b6c7, 0x64b5431b),
    ];

    fn checksum(pairs: impl Iterator<Item = (u32, u32)>) -> u32 {
        pairs.fold(0, |sum, (a, b)| sum.wrapping_add(a.wrapping_mul(31).wrapping_add(b).wrapping_mul(b | 1)))
    }

    #[test]
    fn every_character_is_converted_as_in_postgresql() {
        for (name, count, decoded, encoded) in EXPECTED {
            let table = Table::of(Encoding::named(name).unwrap()).unwrap();
            let short = || table.characters.iter().filter(|(sequence, _)| **sequence < 1 << 24);
            let found = (
                short().count(),
                checksum(short().map(|(sequence, c)| (*sequence, *c as u32))),
                checksum(table.sequences.iter().map(|(c, sequence)| (*c as u32, *sequence))),
            );
            assert_eq!(found, (count, decoded, encoded), "{name}");
        }
        assert_eq!(ENCODINGS.iter().filter(|row| row.source.is_some()).count(), EXPECTED.len());
    }
}
