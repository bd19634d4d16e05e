//! Types and values: one file per family under `types/`, each with its text and binary format, order and storage kind; `datum`
//! is a value, `TypeRef` what an expression's type is.
//!
//! - `types::input` / `types::output`: text format; `types::recv` / `types::send`: binary format. They
//!   know built-in types; `Io` carries the run-time types (`TypeLookup`) and the current time too, `format` the settings.
//! - `encoding`: the character sets of clients and files. `locale`: locales and collations.
//! - `family`: the types that each have their own file, one registry line per family.
//! - `compare`, `equal`, `hash`: the default btree and hash order (`order`).
//! - `apply_typmod`, `typmod_in`, `format_type`: modifiers (`typmod`).
//!
//! What the built-in types are (length, array and element types) is in the registry.

pub mod array;
pub mod bit;
pub mod bytea;
pub mod cube;
pub mod datetime;
pub mod datum;
mod encoding;
pub mod enums;
pub mod family;
pub mod float;
pub mod format;
pub mod geometric;
pub mod hstore;
pub mod int_query;
pub mod io;
pub mod isn;
pub mod json;
pub mod jsonb;
pub mod jsonpath;
pub mod locale;
pub mod ltree;
pub mod money;
pub mod network;
pub mod nondecimal;
pub mod numeric;
pub mod opaque;
pub mod order;
pub mod range;
pub mod record;
pub mod scalar;
pub mod sparse_vector;
pub mod sql_json;
pub mod text;
pub mod textsearch;
pub mod tid;
pub mod transaction;
pub mod typmod;
pub mod vector;
pub mod xml;

pub use datetime::calendar::now;
pub use datum::{
    ArrayDim, ArrayValue, Bound, Datum, Interval, Numeric, NumericSign, RangeValue, Record, TimeTz,
};
pub use encoding::Encoding;
pub use enums::{EnumLabel, EnumLabels, EnumValue};
pub use io::{BuiltinTypes, Io, TypeLookup, relabel};
pub use order::{compare, equal, hash};
pub use record::{RowField, RowShape};
pub use typmod::{
    apply_typmod, builtin_type_named, format_type, format_type_be, interval_typmod, typmod_in, typmod_out,
};

use crate::oid::derived::{relation_of_row_array, relation_of_row_type};
use crate::registry::Registry;
use crate::types::format::OutputFormat;
use crate::{Oid, Result};
use serde::{Deserialize, Serialize};

/// An expression's type: OID, modifier (-1: none) and collation (`Oid::NONE`: not collatable).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TypeRef {
    pub oid: Oid,
    pub typmod: i32,
    pub collation: Oid,
}

impl TypeRef {
    /// A type without modifier; text-like built-in types get the default collation.
    pub const fn of(oid: Oid) -> TypeRef {
        let collation = match oid {
            Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR => Oid::DEFAULT_COLLATION,
            Oid::NAME => Oid::C_COLLATION,
            _ => Oid::NONE,
        };
        TypeRef { oid, typmod: -1, collation }
    }

    pub const fn with_typmod(self, typmod: i32) -> TypeRef {
        TypeRef { typmod, ..self }
    }
}

/// Under which rule a value comes to a type with a modifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coercion {
    /// Reading text or binary input.
    Input,
    /// Storing into a column.
    Assignment,
    /// CAST or `::`: strings are cut.
    Explicit,
}

/// Reads a built-in type's text format; errors as PostgreSQL 15's input functions.
pub fn input(ty: TypeRef, text: &str, fmt: &OutputFormat) -> Result<Datum> {
    Io::new(fmt).input(ty, text)
}

/// Appends a value's text format; nothing for null.
pub fn output(ty: Oid, value: &Datum, fmt: &OutputFormat, out: &mut Vec<u8>) {
    Io::new(fmt).output(ty, value, out);
}

/// Reads a built-in type's binary format as rows store it. Input from clients goes through `Io::recv`.
pub fn recv(ty: TypeRef, bytes: &[u8]) -> Result<Datum> {
    let fmt = OutputFormat::default();
    let io = Io::new(&fmt);
    if ty.oid == tid::ARRAY { tid::load_array(&io, bytes) } else { io.recv(ty, bytes) }
}

/// Appends a value's binary format as rows store it; nothing for null. Output to clients goes through `Io::send`.
pub fn send(ty: Oid, value: &Datum, out: &mut Vec<u8>) {
    let fmt = OutputFormat::default();
    match value {
        Datum::Array(tids) if ty == tid::ARRAY => tid::store_array(&Io::new(&fmt), tids, out),
        _ => Io::new(&fmt).send(ty, value, out),
    }
}

/// The size of a type as RowDescription shows it: -1 for variable sizes, -2 for C strings.
pub fn type_length(ty: Oid) -> i16 {
    match Registry::get().type_by_oid(ty) {
        Some(row) => row.len,
        None if relation_of_row_type(ty).or(relation_of_row_array(ty)).is_some() => -1,
        // An enum.
        None => 4,
    }
}
