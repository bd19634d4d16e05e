//! The registry of type families that each have their own file: one line of `FAMILIES` per family.
//!
//! `io` handles the common types itself and looks the others up here. A family's values use the variant of `Datum` that orders,
//! hashes and stores them rightly as they are, so that no other code knows the family: `Text` and `Bytes` compare by their
//! bytes, `Int8` as a number.

use super::io::Io;
use super::{
    Datum, bit, cube, geometric, hstore, int_query, isn, jsonpath, ltree, money, network, range,
    sparse_vector, text, textsearch, transaction, vector,
};
use crate::registry::RangeRow;
use crate::{Oid, Result};

/// How the values of some types are read and printed.
pub(super) struct TypeFamily {
    pub(super) types: &'static [Oid],
    /// Reads the text format. A modifier is applied afterwards.
    pub(super) input: fn(&Io<'_>, Oid, &str) -> Result<Datum>,
    pub(super) output: fn(&Io<'_>, Oid, &Datum, &mut Vec<u8>),
    pub(super) recv: fn(&Io<'_>, Oid, &[u8]) -> Result<Datum>,
    pub(super) send: fn(&Io<'_>, Oid, &Datum, &mut Vec<u8>),
}

const FAMILIES: &[&TypeFamily] = &[
    &bit::FAMILY,
    &network::FAMILY,
    &range::FAMILY,
    &jsonpath::FAMILY,
    &textsearch::FAMILY,
    &money::FAMILY,
    &money::LSN_FAMILY,
    &geometric::FAMILY,
    &transaction::XID8_FAMILY,
    &super::tid::FAMILY,
    &transaction::SNAPSHOT_FAMILY,
    &text::CITEXT_FAMILY,
    &hstore::FAMILY,
    &ltree::FAMILY,
    &vector::FAMILY,
    &sparse_vector::FAMILY,
    &int_query::FAMILY,
    &cube::FAMILY,
    &isn::FAMILY,
];

/// The family of a type; `None` for the types that `io` reads itself and for those that are not implemented.
pub(super) fn of(ty: Oid) -> Option<&'static TypeFamily> {
    if RangeRow::of_user(ty).is_some() {
        return Some(&range::FAMILY);
    }
    FAMILIES.iter().find(|family| family.types.contains(&ty)).copied()
}

/// Whether a type's values are `Datum::Text`, stored as that text.
pub fn is_textual(ty: Oid) -> bool {
    matches!(
        ty,
        Oid::BIT
            | Oid::VARBIT
            | Oid::JSONPATH
            | Oid::TSVECTOR
            | Oid::TSQUERY
            | Oid::PG_SNAPSHOT
            | Oid::TXID_SNAPSHOT
            | Oid::CITEXT
            | Oid::LTREE
            | Oid::LQUERY
            | Oid::LTXTQUERY
            | Oid::QUERY_INT
    )
}

/// Whether a type's values are `Datum::Bytes`, stored as those bytes.
pub fn is_binary(ty: Oid) -> bool {
    let of_extension = [Oid::HSTORE, Oid::VECTOR, Oid::HALFVEC, Oid::SPARSEVEC];
    let plain = [Oid::INET, Oid::CIDR, Oid::MACADDR, Oid::MACADDR8, Oid::PG_LSN, Oid::TID];
    plain.contains(&ty) || of_extension.contains(&ty) || is_shape(ty) || isn::FAMILY.types.contains(&ty)
}

/// Whether a type is a geometric one or a cube: it has no order.
pub fn is_shape(ty: Oid) -> bool {
    geometric::FAMILY.types.contains(&ty) || cube::FAMILY.types.contains(&ty)
}
