//! Keys of values that have others inside: arrays, ranges, rows, `jsonb`.
//!
//! | value | bytes |
//! |---|---|
//! | array | for each element `01` and its key, or `02` for null; `00`; number of dimensions, all their lengths, all their lower bounds |
//! | multirange | its ranges, as an array without dimensions |
//! | `oidvector` | number of elements, then as an array |
//! | range | `00` empty; else `01`, lower end, upper end |
//! | lower end | `00` none; else `01`, the element's key, `00` if it belongs to the range, else `01` |
//! | upper end | `01` none; else `00`, the element's key, `01` if it belongs to the range, else `00` |
//! | row | for each field `01` and its key, or `02` for null; `03`. Nulls at the end are left out |
//! | `jsonb` | `00` for an empty array at the top; else `01` and the member |
//! | member | `00` null · `01` text · `02` numeric · `03` boolean · `04` number of elements, members · `05` number of pairs, each a text and a member |
//! | `"char"` | its byte |
//! | anything else | its own key (`storage::key`), ascending, never null |
//!
//! Numbers are big-endian u32, lower bounds with the sign bit flipped; the number of dimensions is one byte. Every format ends
//! itself. As a column of a key the whole is `KeyKind::Bytes`. A row type may get attributes: a row without them has the key of
//! one where they are null.

use super::value::{any_from_key, push_key};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::catalog::keys::{element_of, key_kind_of};
use sql_types::registry::Registry;
use sql_types::types::json::Json;
use sql_types::types::text::{char_byte, char_recv};
use sql_types::types::{ArrayDim, ArrayValue, Bound, Datum, RangeValue, Record, TypeRef, jsonb, range};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use storage::key::{ColumnOrder, KeyDatum, KeyKind, KeyReader, KeyWriter};

const END: u8 = 0;
const VALUE: u8 = 1;
const NULL: u8 = 2;
const ONLY_NULLS: u8 = 3;

/// Appends the key of a value that is not null.
pub fn push_value(value: &Datum, ty: Oid, out: &mut Vec<u8>) -> Result<()> {
    match value {
        Datum::Array(array) => push_array(array, ty, out),
        Datum::Range(of) => push_range(of, range::element(ty), out),
        Datum::Record(row) => push_row(row, out),
        Datum::Bytes(bytes) if ty == Oid::JSONB => push_json(&jsonb::decode(bytes), out),
        Datum::Text(text) if ty == Oid::CHAR => {
            out.push(char_byte(text));
            Ok(())
        }
        value => {
            let mut writer = KeyWriter::after(std::mem::take(out));
            let pushed = push_key(&mut writer, value, ty, ColumnOrder::KEY);
            *out = writer.finish();
            pushed
        }
    }
}

/// Appends a value that is nested in another.
pub(crate) fn push_item(item: &Datum, ty: Oid, out: &mut Vec<u8>) -> Result<()> {
    if item.is_null() {
        out.push(NULL);
        return Ok(());
    }
    out.push(VALUE);
    push_value(item, ty, out)
}

fn push_count(count: usize, out: &mut Vec<u8>) {
    out.extend((count as u32).to_be_bytes());
}

fn push_array(array: &ArrayValue, ty: Oid, out: &mut Vec<u8>) -> Result<()> {
    if ty == Oid::OIDVECTOR {
        push_count(array.items.len(), out);
    }
    array.items.iter().try_for_each(|item| push_item(item, array.element, out))?;
    let dims = if range::is_multirange(ty) { &[] } else { &array.dims[..] };
    out.extend([END, dims.len() as u8]);
    dims.iter().for_each(|dim| push_count(dim.len as usize, out));
    dims.iter().for_each(|dim| out.extend((dim.lower as u32 ^ 1 << 31).to_be_bytes()));
    Ok(())
}

fn push_row(row: &Record, out: &mut Vec<u8>) -> Result<()> {
    let some = row.iter().rposition(|(_, field)| !field.is_null()).map_or(0, |last| last + 1);
    row[..some].iter().try_for_each(|(ty, field)| push_item(field, *ty, out))?;
    out.push(ONLY_NULLS);
    Ok(())
}

fn push_range(range: &RangeValue, element: Oid, out: &mut Vec<u8>) -> Result<()> {
    let RangeValue::Span { lower, upper } = range else {
        out.push(0);
        return Ok(());
    };
    out.push(1);
    // An end that does not belong to the range lies just inside it.
    push_end(lower, element, (0, 1), !lower.inclusive, out)?;
    push_end(upper, element, (1, 0), upper.inclusive, out)
}

fn push_end(
    end: &Bound,
    element: Oid,
    (open, closed): (u8, u8),
    above: bool,
    out: &mut Vec<u8>,
) -> Result<()> {
    let Some(value) = &end.value else {
        out.push(open);
        return Ok(());
    };
    out.push(closed);
    push_value(value, element, out)?;
    out.push(u8::from(above));
    Ok(())
}

/// An empty array comes first of all, a scalar before every other array.
fn push_json(value: &Json, out: &mut Vec<u8>) -> Result<()> {
    match value {
        Json::Array(items) if items.is_empty() => {
            out.push(0);
            Ok(())
        }
        _ => {
            out.push(1);
            push_member(value, out)
        }
    }
}

fn push_member(value: &Json, out: &mut Vec<u8>) -> Result<()> {
    match value {
        Json::Null => out.push(0),
        Json::String(text) => {
            out.push(1);
            push_value(&Datum::text(text), Oid::TEXT, out)?;
        }
        Json::Number(number) => {
            out.push(2);
            push_value(&Datum::Numeric(number.clone()), Oid::NUMERIC, out)?;
        }
        Json::Bool(value) => out.extend([3, u8::from(*value)]),
        Json::Array(items) => {
            out.push(4);
            push_count(items.len(), out);
            items.iter().try_for_each(|item| push_member(item, out))?;
        }
        Json::Object(members) => {
            out.push(5);
            push_count(members.len(), out);
            for (key, value) in members {
                push_value(&Datum::text(key), Oid::TEXT, out)?;
                push_member(value, out)?;
            }
        }
    }
    Ok(())
}

/// A value that represents a key in messages, as `any_from_key`.
pub(super) fn read_value(key: &[u8], ty: Oid, catalog: &CatalogSnapshot) -> Result<Datum> {
    KeyDecoder { rest: key, catalog }.value(ty)
}

struct KeyDecoder<'k> {
    rest: &'k [u8],
    catalog: &'k CatalogSnapshot,
}

fn malformed() -> SqlError {
    SqlError::internal("malformed key of a value with others inside")
}

impl KeyDecoder<'_> {
    fn byte(&mut self) -> Result<u8> {
        let (first, rest) = self.rest.split_first().ok_or_else(malformed)?;
        self.rest = rest;
        Ok(*first)
    }

    fn count(&mut self) -> Result<u32> {
        let (first, rest) = self.rest.split_first_chunk::<4>().ok_or_else(malformed)?;
        self.rest = rest;
        Ok(u32::from_be_bytes(*first))
    }

    fn plain(&mut self, kind: KeyKind) -> Result<KeyDatum<'_>> {
        let mut reader = KeyReader::new(self.rest);
        let value = reader.read(kind, ColumnOrder::KEY)?;
        self.rest = reader.rest();
        Ok(value)
    }

    fn value(&mut self, ty: Oid) -> Result<Datum> {
        let catalog = self.catalog;
        if ty == Oid::JSONB {
            let value = match self.byte()? {
                0 => Json::Array(vec![]),
                _ => self.member()?,
            };
            return Ok(Datum::Bytes(jsonb::encode(&value)?));
        }
        if ty == Oid::CHAR {
            return Ok(char_recv(self.byte()?));
        }
        if let Some(row) = Registry::get().range(ty) {
            return if row.range == ty { self.range(row.element) } else { self.array(ty, row.range) };
        }
        if let Some(element) = element_of(ty, catalog) {
            return self.array(ty, element);
        }
        if let Some(shape) = catalog.row_shape(ty) {
            let mut fields = vec![];
            for field in &shape.fields {
                if self.rest.first() == Some(&ONLY_NULLS) {
                    break;
                }
                fields.push((field.base.oid, self.item(field.base.oid)?));
            }
            fields.extend(shape.fields[fields.len()..].iter().map(|field| (field.base.oid, Datum::Null)));
            self.byte()?;
            return Ok(Datum::Record(Arc::new(Record { fields, names: None })));
        }
        let kind = key_kind_of(ty, catalog).ok_or_else(malformed)?;
        let labels = catalog.type_by_oid(ty).and_then(|ty| ty.enum_labels());
        match (self.plain(kind)?, labels) {
            (KeyDatum::F32(order), Some(labels)) => labels.with_order(order).ok_or_else(malformed),
            (value, _) => any_from_key(value, ty),
        }
    }

    fn item(&mut self, ty: Oid) -> Result<Datum> {
        if self.byte()? == NULL { Ok(Datum::Null) } else { self.value(ty) }
    }

    fn array(&mut self, ty: Oid, element: Oid) -> Result<Datum> {
        if ty == Oid::OIDVECTOR {
            self.count()?;
        }
        let base = self.catalog.base_type(TypeRef::of(element)).oid;
        let mut items = vec![];
        while self.rest.first() != Some(&END) {
            items.push(self.item(base)?);
        }
        self.byte()?;
        let dimensions = self.byte()?;
        let lengths = (0..dimensions).map(|_| self.count()).collect::<Result<Vec<_>>>()?;
        let dims = lengths
            .into_iter()
            .map(|len| Ok(ArrayDim { len: len as i32, lower: (self.count()? ^ 1 << 31) as i32 }));
        let mut dims: Vec<ArrayDim> = dims.collect::<Result<_>>()?;
        if range::is_multirange(ty) && !items.is_empty() {
            dims.push(ArrayDim { len: items.len() as i32, lower: 1 });
        }
        Ok(Datum::Array(Arc::new(ArrayValue { element, dims: dims.into(), items })))
    }

    fn range(&mut self, element: Oid) -> Result<Datum> {
        if self.byte()? == 0 {
            return Ok(Datum::Range(Arc::new(RangeValue::Empty)));
        }
        let mut end = |closed: u8, belongs: u8| -> Result<Bound> {
            if self.byte()? != closed {
                return Ok(Bound { value: None, inclusive: false });
            }
            Ok(Bound { value: Some(self.value(element)?), inclusive: self.byte()? == belongs })
        };
        let (lower, upper) = (end(1, 0)?, end(0, 1)?);
        Ok(Datum::Range(Arc::new(RangeValue::Span { lower, upper })))
    }

    fn member(&mut self) -> Result<Json> {
        Ok(match self.byte()? {
            0 => Json::Null,
            1 => Json::String(self.text()?),
            2 => match any_from_key(self.plain(KeyKind::Numeric)?, Oid::NUMERIC)? {
                Datum::Numeric(number) => Json::Number(number),
                _ => return Err(malformed()),
            },
            3 => Json::Bool(self.byte()? != 0),
            4 => {
                let count = self.count()?;
                Json::Array((0..count).map(|_| self.member()).collect::<Result<_>>()?)
            }
            5 => {
                let count = self.count()?;
                Json::Object((0..count).map(|_| Ok((self.text()?, self.member()?))).collect::<Result<_>>()?)
            }
            _ => return Err(malformed()),
        })
    }

    fn text(&mut self) -> Result<String> {
        match self.plain(KeyKind::Text)? {
            KeyDatum::Text(text) => Ok(text.into_owned()),
            _ => Err(malformed()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use sql_types::types::{Io, compare};

    /// Texts of which many are equal, close, or one the beginning of the other.
    const TYPES: &[(Oid, &[&str])] = &[
        (
            Oid::INT4RANGE,
            &["empty", "(,)", "(,1)", "[1,)", "[1,2)", "[1,1]", "[1,3)", "(0,3)", "[-5,2)", "[2,3)", "(,0)"],
        ),
        (
            Oid::NUMRANGE,
            &[
                "empty",
                "(,)",
                "(,1]",
                "(,1)",
                "(,1.0)",
                "[1,)",
                "(1,)",
                "[1.0,2)",
                "[1,2.00]",
                "(1,2]",
                "[-0,1)",
                "(0,1)",
                "[NaN,)",
                "[-Infinity,Infinity]",
                "(,Infinity]",
                "[0.5,0.50]",
                "[1,1.0001]",
            ],
        ),
        (Oid(4532), &["{}", "{(,)}", "{[1,2)}", "{[1,2),[3,4)}", "{[1,2.0]}", "{(1,2)}", "{(,1),(1,)}"]),
        (
            Oid::INT4_ARRAY,
            &[
                "{}",
                "{1}",
                "{1,2}",
                "{1,NULL}",
                "{NULL}",
                "{NULL,1}",
                "{-1}",
                "{1,2,3,4}",
                "{{1,2},{3,4}}",
                "{{1},{2}}",
                "[0:1]={1,2}",
                "[2:3]={1,2}",
                "{{{1,2,3,4}}}",
                "{{{1},{2},{3},{4}}}",
                "{2}",
                "{1,0}",
            ],
        ),
        (Oid(1231), &["{1.0}", "{1}", "{1.00,NaN}", "{1,2}", "{1,-2}", "{NULL}", "{0}", "{-0.0}", "{}"]),
        (Oid(1022), &["{0}", "{-0}", "{NaN}", "{Infinity,1}", "{1,Infinity}", "{}", "{-Infinity}"]),
        (Oid::TEXT_ARRAY, &["{}", "{\"\"}", "{a}", "{a,b}", "{ab}", "{a,NULL}", "{A}", "{é}", "{\"\",a}"]),
        (Oid(1014), &["{a}", "{\"a \"}", "{\"a b\"}", "{ab}", "{\"a  \",b}", "{a,c}"]),
        (Oid(1002), &["{a}", "{\"\"}", "{~}", "{\\\\200}", "{\\\\377}", "{\"\\\\\\\\\"}", "{b}"]),
        (
            Oid::JSONB,
            &[
                "null",
                "[]",
                "{}",
                "1",
                "1.0",
                "-1",
                "\"a\"",
                "\"ab\"",
                "\"\"",
                "true",
                "false",
                "[1]",
                "[1.00]",
                "[null]",
                "[[]]",
                "[{}]",
                "[1,2]",
                "[\"a\"]",
                "{\"a\":1}",
                "{\"a\":1.0}",
                "{\"b\":1}",
                "{\"ab\":0}",
                "{\"a\":[1]}",
                "{\"a\":1,\"b\":2}",
                "{\"a\":1,\"bb\":null}",
                "[0,0,0]",
            ],
        ),
        (Oid::OIDVECTOR, &["", "1", "2", "1 2", "4294967295"]),
    ];

    fn value(ty: Oid, text: &str) -> Datum {
        let fmt = Default::default();
        Io::new(&fmt).input(TypeRef::of(ty), text).expect(text)
    }

    fn key(ty: Oid, value: &Datum) -> Vec<u8> {
        let mut key = vec![];
        push_value(value, ty, &mut key).expect("has a key");
        key
    }

    fn check(ty: Oid, a: &Datum, b: &Datum) {
        let (first, second) = (key(ty, a), key(ty, b));
        assert_eq!(first.cmp(&second), compare(ty, a, b), "{a:?} {b:?}");
        assert!(first == second || !second.starts_with(&first), "{a:?} is the beginning of {b:?}");
    }

    #[test]
    fn bytes_sort_as_values() {
        let catalog = CatalogSnapshot::default();
        for (ty, texts) in TYPES {
            let values: Vec<Datum> = texts.iter().map(|text| value(*ty, text)).collect();
            for a in &values {
                values.iter().for_each(|b| check(*ty, a, b));
                let read = read_value(&key(*ty, a), *ty, &catalog).expect("reads back");
                assert!(compare(*ty, a, &read).is_eq(), "{a:?} read back as {read:?}");
            }
        }
    }

    proptest! {
        /// Rows of three of these types, and arrays of them.
        #[test]
        fn bytes_of_rows_and_arrays_sort_as_values(
            from in 0..TYPES.len(),
            places in prop::collection::vec(prop::option::weighted(0.8, 0usize..4), 6),
            shared in 0usize..3,
        ) {
            let field = |(at, place): (usize, &Option<usize>)| {
                let (ty, texts) = TYPES[(from + at) % TYPES.len()];
                (ty, place.map_or(Datum::Null, |text| value(ty, texts[text])))
            };
            let first: Vec<_> = places[..3].iter().enumerate().map(field).collect();
            let mut second: Vec<_> = places[3..].iter().enumerate().map(field).collect();
            second[..shared].clone_from_slice(&first[..shared]);
            check(Oid::RECORD, &Datum::record(first.clone()), &Datum::record(second.clone()));
            let array = |fields: &[(Oid, Datum)]| {
                let rows = fields.iter().map(|field| Datum::record(vec![field.clone()]));
                Datum::array(Oid::RECORD, rows.collect())
            };
            check(Oid::RECORD, &array(&first), &array(&second[..3 - shared % 2]));
        }
    }

    /// Rows that are on disk have these.
    #[test]
    fn keys_are_the_documented_picture() {
        let one = b"\x80\0\0\x01";
        let table: &[(Oid, &str, Vec<u8>)] = &[
            (Oid::INT4RANGE, "empty", vec![0]),
            (Oid::INT4RANGE, "[1,)", [&b"\x01\x01"[..], one, b"\0\x01"].concat()),
            (Oid::INT4RANGE, "(,1)", [&b"\x01\0\0"[..], one, b"\0"].concat()),
            (Oid::INT4_ARRAY, "{1,NULL}", [&b"\x01"[..], one, b"\x02\0\x01\0\0\0\x02\x80\0\0\x01"].concat()),
            (Oid::INT4_ARRAY, "{}", vec![0, 0]),
            (Oid::JSONB, "[]", vec![0]),
            (Oid::JSONB, "{\"a\":[true]}", b"\x01\x05\0\0\0\x01a\0\x04\0\0\0\x01\x03\x01".to_vec()),
        ];
        for (ty, text, bytes) in table {
            assert_eq!(key(*ty, &value(*ty, text)), *bytes, "{text}");
        }
        let row = Datum::record(vec![
            (Oid::INT4, Datum::Null),
            (Oid::INT4, Datum::Int4(1)),
            (Oid::INT4, Datum::Null),
        ]);
        assert_eq!(key(Oid::RECORD, &row), [&b"\x02\x01"[..], one, b"\x03"].concat());
    }
}
