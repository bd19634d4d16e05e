//! An entry of the change log is one byte for its kind, then fields, each behind its length as a varint. Numbers in fields are
//! little-endian.
//!
//! | kind | fields |
//! |---|---|
//! | `I` insert | table u32, new key, new row |
//! | `U` update | table u32, new key, new row; old key and old row if the replica identity has changed or is FULL |
//! | `D` delete | table u32; old key and old row if the table has a replica identity |
//! | `T` truncate | CASCADE u8, RESTART IDENTITY u8, a u32 for each table |
//! | `M` message | transactional u8, prefix, content |
//! | `O` origin | LSN u64, name |
//! | `P` the transaction has created or altered an object | the row of its descriptor |
//! | `R` it has removed one | OID u32 |
//!
//! A key lacks the table's prefix. A row has all its values in line, and an old row only those of the replica identity.

use smallvec::SmallVec;
use sql_types::{Oid, Result, SqlError, SqlState};

pub(super) const INSERT: u8 = b'I';
pub(super) const UPDATE: u8 = b'U';
pub(super) const DELETE: u8 = b'D';
pub(super) const TRUNCATE: u8 = b'T';
pub(super) const MESSAGE: u8 = b'M';
pub(super) const ORIGIN: u8 = b'O';
pub(super) const PUT: u8 = b'P';
pub(super) const REMOVE: u8 = b'R';

pub(super) type Fields<'e> = SmallVec<&'e [u8], 5>;

pub(super) fn encode(kind: u8, fields: &[&[u8]]) -> Vec<u8> {
    let bytes: usize =
        fields.iter().map(|field| prost::length_delimiter_len(field.len()) + field.len()).sum();
    let mut entry = Vec::with_capacity(1 + bytes);
    entry.push(kind);
    for field in fields {
        prost::encode_length_delimiter(field.len(), &mut entry).expect("a vector grows");
        entry.extend_from_slice(field);
    }
    entry
}

pub(super) fn decode(entry: &[u8]) -> Result<(u8, Fields<'_>)> {
    let (kind, mut rest) = entry.split_first().ok_or_else(malformed)?;
    let mut fields = Fields::new();
    while !rest.is_empty() {
        let length = prost::decode_length_delimiter(&mut rest).map_err(|_| malformed())?;
        let (field, behind) = rest.split_at_checked(length).ok_or_else(malformed)?;
        fields.push(field);
        rest = behind;
    }
    Ok((*kind, fields))
}

pub(super) fn fixed<const N: usize>(field: &[u8]) -> Result<[u8; N]> {
    field.try_into().map_err(|_| malformed())
}

pub(super) fn oid(field: &[u8]) -> Result<Oid> {
    Ok(Oid(u32::from_le_bytes(fixed(field)?)))
}

pub(super) fn text(field: &[u8]) -> Result<String> {
    String::from_utf8(field.to_vec()).map_err(|_| malformed())
}

pub(super) fn malformed() -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, "malformed entry in the change log")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_the_documented_format() {
        let (entry, fields): (&[u8], [&[u8]; 3]) = (b"M\x01\x01\x00\x02hi", [&[1], b"", b"hi"]);
        assert_eq!(encode(MESSAGE, &fields), entry);
        assert_eq!(decode(entry).unwrap().1.as_slice(), fields);
        assert!(decode(&entry[..entry.len() - 1]).is_err());
    }
}
