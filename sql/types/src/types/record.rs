//! Rows: `(a,"b c",)`; binary format.
//!
//! Binary format (big-endian): number of fields, then type OID, length (-1: null) and binary value of each.
//!
//! The type `record` says nothing of its fields. Where their names are known when a statement is bound, the type's modifier is
//! the number of a `shape`, as in PostgreSQL; the values carry the names for the functions that need them (JSON).

use super::datum::{FieldNames, Record};
use super::io::{Io, is_space, item, word};
use super::{Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use parking_lot::RwLock;
use rustc_hash::FxHashMap;
use smol_str::SmolStr;
use std::sync::{Arc, OnceLock};

/// In the collations of `row_collation_key`, these enclose those of a field that is a row or an array of rows. No collation has
/// the OID of a type.
pub const NESTED_START: Oid = Oid::RECORD;
pub const NESTED_END: Oid = Oid::VOID;

/// What a row type says of its values.
#[derive(Debug)]
pub struct RowShape {
    /// The attributes that are not dropped, in order. A value has one field for each.
    pub fields: Vec<RowField>,
    pub names: FieldNames,
    /// Attributes that there ever were: a stored value has a slot for each that it knew.
    pub slots: usize,
}

#[derive(Clone, Copy, Debug)]
pub struct RowField {
    /// The attribute's number, from 1.
    pub number: i16,
    /// As declared: may be a domain.
    pub ty: TypeRef,
    /// The type of its values.
    pub base: TypeRef,
}

impl RowShape {
    /// A value of the type from its fields' values.
    pub fn row(&self, values: impl IntoIterator<Item = Datum>) -> Datum {
        let fields = self.fields.iter().map(|field| field.base.oid).zip(values).collect();
        Datum::Record(Arc::new(Record { fields, names: Some(self.names.clone()) }))
    }

    /// The modifier of `record` for rows of this type.
    pub fn modifier(&self) -> i32 {
        shape(self.names.iter().map(SmolStr::as_str))
    }
}

/// Maximum number of registered shapes. Beyond it, new rows have no field names.
const MAX_SHAPES: usize = 100_000;

#[derive(Default)]
struct Shapes {
    by_names: FxHashMap<FieldNames, i32>,
    all: Vec<FieldNames>,
}

fn shapes() -> &'static RwLock<Shapes> {
    static SHAPES: OnceLock<RwLock<Shapes>> = OnceLock::new();
    SHAPES.get_or_init(RwLock::default)
}

/// The modifier of `record` for fields of these names.
pub fn shape<'n>(names: impl Iterator<Item = &'n str>) -> i32 {
    let names: FieldNames = names.map(SmolStr::from).collect();
    if let Some(known) = shapes().read().by_names.get(&names) {
        return *known;
    }
    let mut shapes = shapes().write();
    if shapes.all.len() >= MAX_SHAPES {
        return -1;
    }
    let next = shapes.all.len() as i32;
    let number = *shapes.by_names.entry(names.clone()).or_insert(next);
    if number == next {
        shapes.all.push(names);
    }
    number
}

/// The names behind a modifier of `record`.
pub fn names(typmod: i32) -> Option<FieldNames> {
    usize::try_from(typmod).ok().and_then(|at| shapes().read().all.get(at).cloned())
}

/// Fields with commas between, quoted where reading back needs it; nothing for null.
pub(super) fn output(io: &Io<'_>, fields: &[(Oid, Datum)], out: &mut Vec<u8>) {
    out.push(b'(');
    for (at, (ty, value)) in fields.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        let Some(text) = io.to_text(*ty, value) else { continue };
        let quoted = text.is_empty()
            || text.contains(|c: char| matches!(c, '"' | '\\' | '(' | ')' | ',') || is_space(c));
        if !quoted {
            out.extend_from_slice(text.as_bytes());
            continue;
        }
        out.push(b'"');
        for byte in text.bytes() {
            if matches!(byte, b'"' | b'\\') {
                out.push(byte);
            }
            out.push(byte);
        }
        out.push(b'"');
    }
    out.push(b')');
}

/// Reads the text format of a row type's value.
pub(super) fn input(io: &Io<'_>, shape: &RowShape, text: &str) -> Result<Datum> {
    let mut reader = RecordParser { whole: text, rest: text.trim_start_matches(is_space) };
    reader.pass('(', "Missing left parenthesis.")?;
    let mut values = Vec::with_capacity(shape.fields.len());
    for (at, field) in shape.fields.iter().enumerate() {
        if at > 0 {
            reader.pass(',', "Too few columns.")?;
        }
        values.push(match reader.field()? {
            Some(text) => io.input(field.ty, &text)?,
            None => io.null(field.ty)?,
        });
    }
    reader.pass(')', "Too many columns.")?;
    if !reader.rest.trim_start_matches(is_space).is_empty() {
        return Err(reader.malformed("Junk after right parenthesis."));
    }
    Ok(shape.row(values))
}

struct RecordParser<'t> {
    whole: &'t str,
    rest: &'t str,
}

impl RecordParser<'_> {
    fn malformed(&self, detail: &str) -> SqlError {
        let message = format!("malformed record literal: \"{}\"", self.whole);
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message).with_detail(detail)
    }

    fn pass(&mut self, c: char, or: &str) -> Result<()> {
        self.rest = self.rest.strip_prefix(c).ok_or_else(|| self.malformed(or))?;
        Ok(())
    }

    /// A field's text up to its comma or the closing parenthesis: nothing at all is null. Any part may be quoted, a doubled
    /// quote is a literal one, and a backslash escapes the next character.
    fn field(&mut self) -> Result<Option<String>> {
        if self.rest.starts_with([',', ')']) {
            return Ok(None);
        }
        let (mut out, mut quoted) = (String::new(), false);
        let mut chars = self.rest.char_indices().peekable();
        while let Some((at, c)) = chars.next() {
            match c {
                ',' | ')' if !quoted => {
                    self.rest = &self.rest[at..];
                    return Ok(Some(out));
                }
                '\\' => match chars.next() {
                    Some((_, c)) => out.push(c),
                    None => break,
                },
                '"' if quoted && chars.next_if(|(_, next)| *next == '"').is_some() => out.push('"'),
                '"' => quoted = !quoted,
                c => out.push(c),
            }
        }
        Err(self.malformed("Unexpected end of input."))
    }
}

/// Reads the binary format of a row type's value.
pub(super) fn recv(io: &Io<'_>, shape: &RowShape, bytes: &[u8]) -> Result<Datum> {
    let mut rest = bytes;
    let mismatch = |message: String| SqlError::new(SqlState::DATATYPE_MISMATCH, message);
    let (count, expected) = (word(&mut rest)?, shape.fields.len());
    if usize::try_from(count) != Ok(expected) {
        return Err(mismatch(format!("wrong number of columns: {count}, expected {expected}")));
    }
    let mut values = Vec::with_capacity(expected);
    for (at, field) in (1..).zip(&shape.fields) {
        let (sent, declared) = (Oid(word(&mut rest)? as u32), field.ty.oid);
        if !super::io::same_sent(sent, declared) {
            return Err(mismatch(format!(
                "binary data has type {sent} ({}) instead of expected {declared} ({}) in record column {at}",
                io.type_name(sent),
                io.type_name(declared)
            )));
        }
        values.push(match item(&mut rest)? {
            Some(value) => io.recv(field.ty, value)?,
            None => io.null(field.ty)?,
        });
    }
    if !rest.is_empty() {
        let message = "incorrect binary data format";
        return Err(SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message));
    }
    Ok(shape.row(values))
}

/// Writes the binary format of a row. A field of a named row type has its declared type there, which may be a domain.
pub(super) fn send(io: &Io<'_>, row_type: Oid, fields: &[(Oid, Datum)], out: &mut Vec<u8>) {
    let shape = io.lookup.row_shape(row_type);
    out.extend_from_slice(&(fields.len() as i32).to_be_bytes());
    for (at, (ty, value)) in fields.iter().enumerate() {
        let declared = shape.as_ref().and_then(|shape| shape.fields.get(at)).filter(|it| it.base.oid == *ty);
        out.extend_from_slice(&declared.map_or(*ty, |field| field.ty.oid).0.to_be_bytes());
        super::array::send_item(io, *ty, value, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shape_keeps_its_names() {
        let typmod = shape(["a", "b"].into_iter());
        assert_eq!(typmod, shape(["a", "b"].into_iter()));
        assert_ne!(typmod, shape(["b", "a"].into_iter()));
        assert_eq!(names(typmod).unwrap().as_ref(), ["a", "b"]);
        assert!(names(-1).is_none());
    }
}
