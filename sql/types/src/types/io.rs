//! Text and binary format of every type: the dispatch by type OID to the families' files.

use super::{
    ArrayValue, Datum, EnumLabels, Numeric, RowShape, TypeRef, array, bytea, datetime, family, float, json,
    jsonb, range, record, scalar, text, xml,
};
use crate::registry::Registry;
use crate::types::format::OutputFormat;
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use std::borrow::Cow;
use std::sync::Arc;

/// What values need to know of types and objects that are defined at run time.
pub trait TypeLookup: Sync {
    /// The labels of an enum; `None` when the OID is not an enum.
    fn enum_labels(&self, _ty: Oid) -> Option<EnumLabels<'_>> {
        None
    }

    /// The element type of a user-defined type's array type.
    fn array_element(&self, _ty: Oid) -> Option<Oid> {
        None
    }

    /// The fields of a row type; `None` when the OID is none.
    fn row_shape(&self, _ty: Oid) -> Option<Arc<RowShape>> {
        None
    }

    /// What the values of a domain are; `None` when the OID is not a domain.
    fn domain_base(&self, _ty: Oid) -> Option<TypeRef> {
        None
    }

    /// 23502 or 23514 for a value that a domain does not have.
    fn check_domain(&self, _ty: Oid, _value: &Datum) -> Result<()> {
        Ok(())
    }

    /// A user-defined type's name as `format_type` prints it.
    fn type_name(&self, _ty: Oid) -> Option<String> {
        None
    }

    /// The object that a name means to a `reg…` type's input; `None` leaves it to the built-in
    /// objects.
    fn reg_input(&self, _ty: Oid, _name: &str) -> Result<Option<Oid>> {
        Ok(None)
    }

    /// An `aclitem` as it is printed, from another spelling of it.
    fn acl_item(&self, text: &str) -> Result<String> {
        Ok(text.to_owned())
    }

    /// The name that a `reg…` type's output shows; `None` leaves it to the built-in objects.
    fn reg_output(&self, _ty: Oid, _value: Oid) -> Option<String> {
        None
    }
}

/// Knows the built-in types only.
#[derive(Clone, Copy, Debug, Default)]
pub struct BuiltinTypes;

impl TypeLookup for BuiltinTypes {}

const ANONYMOUS_ROW: &str = "input of anonymous composite types is not implemented";

/// Reads and prints values: the settings, the run-time types and the current time.
#[derive(Clone, Copy)]
pub struct Io<'a> {
    pub fmt: &'a OutputFormat,
    pub lookup: &'a dyn TypeLookup,
    /// What `'now'` means, microseconds since 2000-01-01 UTC; `None`: the system clock.
    pub now: Option<i64>,
}

impl<'a> Io<'a> {
    pub fn new(fmt: &'a OutputFormat) -> Io<'a> {
        Io { fmt, lookup: &BuiltinTypes, now: None }
    }

    /// The element type of a true array type.
    pub fn array_element(&self, ty: Oid) -> Option<Oid> {
        Registry::get().array_element(ty).or_else(|| self.lookup.array_element(ty))
    }

    /// The base type of a domain; any other type itself.
    pub fn base_of(&self, ty: Oid) -> Oid {
        if ty < Oid::FIRST_USER { ty } else { self.lookup.domain_base(ty).map_or(ty, |base| base.oid) }
    }

    /// `ArrayValue::element_for` of a declared element type.
    pub fn value_element(&self, declared: Oid) -> Oid {
        ArrayValue::element_for(declared, self.base_of(declared))
    }

    /// Reads a number in any notation of the session's version.
    fn number<T>(&self, text: &str, read: impl Fn(&str) -> Result<T>) -> Result<T> {
        read(text).or_else(|error| {
            let is_known = self.fmt.postgres_version.behavior().reads_nondecimal_numbers;
            let Some(decimal) = is_known
                .then(|| super::nondecimal::to_decimal(text))
                .flatten()
                .filter(|it| it != text.trim())
            else {
                return Err(error);
            };
            read(&decimal).map_err(|it| {
                SqlError::new(
                    it.code(),
                    it.message().replace(&format!("\"{decimal}\""), &format!("\"{text}\"")),
                )
            })
        })
    }

    /// Reads a type's text format. A modifier is enforced as the type's input function does: a too long `varchar(n)` is an
    /// error.
    pub fn input(&self, ty: TypeRef, text: &str) -> Result<Datum> {
        let value = match ty.oid {
            Oid::BOOL => scalar::bool_in(text)?,
            Oid::INT2 => Datum::Int2(self.number(text, |text| scalar::int_in(text, "smallint"))?),
            Oid::INT4 => Datum::Int4(self.number(text, |text| scalar::int_in(text, "integer"))?),
            Oid::INT8 => Datum::Int8(self.number(text, |text| scalar::int_in(text, "bigint"))?),
            Oid::FLOAT4 => Datum::Float4(float::float4_in(text)?),
            Oid::FLOAT8 => Datum::Float8(float::float8_in(text)?),
            Oid::NUMERIC => Datum::Numeric(self.number(text, Numeric::parse)?),
            Oid::OID => Datum::Oid(scalar::oid_in(text, "oid")?),
            Oid::XID | Oid::CID => Datum::Oid(scalar::xid_in(text)),
            ty if scalar::is_reg(ty) => Datum::Oid(scalar::reg_in(self, ty, text)?),
            Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR | Oid::UNKNOWN | Oid::CSTRING | Oid::REFCURSOR => {
                Datum::text(text)
            }
            Oid::NAME => text::name_in(text),
            Oid::CHAR => text::char_in(text),
            Oid::BYTEA => Datum::Bytes(bytea::input(text)?),
            Oid::UUID => Datum::Uuid(scalar::uuid_in(text)?),
            Oid::DATE => Datum::Date(datetime::date_in(self, text)?),
            Oid::TIME => Datum::Time(datetime::time_in(self, text)?),
            Oid::TIMETZ => Datum::TimeTz(datetime::timetz_in(self, text)?),
            Oid::TIMESTAMP => Datum::Timestamp(datetime::timestamp_in(self, text)?),
            Oid::TIMESTAMPTZ => Datum::Timestamp(datetime::timestamptz_in(self, text)?),
            Oid::INTERVAL => Datum::Interval(datetime::interval_in(text, ty.typmod, self.fmt)?),
            Oid::JSON => json::input(text)?,
            Oid::XML => xml::input(text, self.fmt.xml_option)?,
            Oid::JSONB => Datum::Bytes(jsonb::from_text(text)?),
            Oid::VOID => Datum::text(""),
            Oid::OIDVECTOR => scalar::vector_in(text, Oid::OID)?,
            Oid::INT2VECTOR => scalar::vector_in(text, Oid::INT2)?,
            Oid::RECORD_ARRAY => array::input(self, Oid::RECORD, -1, text)?,
            Oid::RECORD => {
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, ANONYMOUS_ROW));
            }
            Oid::ACLITEM => Datum::text(self.lookup.acl_item(text)?),
            other => return self.input_other(other, ty, text),
        };
        super::typmod::apply_typmod(ty, value, super::Coercion::Input)
    }

    fn input_other(&self, oid: Oid, ty: TypeRef, text: &str) -> Result<Datum> {
        if let Some(family) = family::of(oid) {
            return super::apply_typmod(ty, (family.input)(self, oid, text)?, super::Coercion::Input);
        }
        if let Some(element) = self.array_element(oid) {
            return array::input(self, element, ty.typmod, text);
        }
        if let Some(labels) = self.lookup.enum_labels(oid) {
            if let Some(value) = labels.named(text) {
                return Ok(value);
            }
            let name = self.type_name(oid);
            return Err(SqlError::new(
                SqlState::INVALID_TEXT_REPRESENTATION,
                format!("invalid input value for enum {name}: \"{text}\""),
            ));
        }
        if let Some(shape) = self.lookup.row_shape(oid) {
            return record::input(self, &shape, text);
        }
        if let Some(base) = self.lookup.domain_base(oid) {
            let value = self.input(base, text)?;
            self.lookup.check_domain(oid, &value)?;
            return Ok(value);
        }
        let name = self.type_name(oid);
        if Registry::get().type_by_oid(oid).is_some_and(|row| row.category == 'P') {
            return Err(SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("cannot accept a value of type {name}"),
            ));
        }
        Err(SqlError::not_built(format!("type {name}")))
    }

    /// A null of a type: a domain may reject it.
    pub fn null(&self, ty: TypeRef) -> Result<Datum> {
        if ty.oid >= Oid::FIRST_USER && self.lookup.domain_base(ty.oid).is_some() {
            self.lookup.check_domain(ty.oid, &Datum::Null)?;
        }
        Ok(Datum::Null)
    }

    /// The type's name as `format_type` prints it.
    pub fn type_name(&self, oid: Oid) -> String {
        if let Some(name) = self.lookup.type_name(oid) {
            return name;
        }
        super::typmod::format_type_be(oid)
    }

    /// Appends a value's text format; nothing for null.
    pub fn output(&self, ty: Oid, value: &Datum, out: &mut Vec<u8>) {
        match value {
            Datum::Null => {}
            Datum::Bool(value) => out.push(if *value { b't' } else { b'f' }),
            Datum::Int2(value) => scalar::int_out(i64::from(*value), out),
            Datum::Int4(value) => scalar::int_out(i64::from(*value), out),
            Datum::Int8(_) if matches!(ty, Oid::MONEY | Oid::XID8) => self.family_out(ty, value, out),
            Datum::Int8(value) => scalar::int_out(*value, out),
            Datum::Float4(value) => float::float4_out(*value, self.fmt.extra_float_digits, out),
            Datum::Float8(value) => float::float8_out(*value, self.fmt.extra_float_digits, out),
            Datum::Oid(value) => scalar::oid_out(self, ty, *value, out),
            Datum::Numeric(value) => append(out, value),
            Datum::Text(value) if ty == Oid::XML => out.extend_from_slice(xml::printed(value).as_bytes()),
            Datum::Text(value) => out.extend_from_slice(value.as_bytes()),
            Datum::Enum(value) => out.extend_from_slice(value.text.as_bytes()),
            Datum::Bytes(value) if ty == Oid::JSONB => jsonb::to_text(value, out),
            Datum::Bytes(value) if ty == Oid::BYTEA => bytea::output(value, self.fmt.bytea_output, out),
            Datum::Bytes(_) | Datum::Range(_) => self.family_out(ty, value, out),
            Datum::Date(value) => datetime::date_out(*value, self.fmt, out),
            Datum::Time(value) => datetime::time_out(*value, out),
            Datum::TimeTz(value) => datetime::timetz_out(*value, self.fmt, out),
            Datum::Timestamp(value) if ty == Oid::TIMESTAMPTZ => {
                datetime::timestamptz_out(*value, self.fmt, out);
            }
            Datum::Timestamp(value) => datetime::timestamp_out(*value, self.fmt, out),
            Datum::Interval(value)
                if !value.is_finite() && self.fmt.postgres_version.behavior().has_infinite_intervals =>
            {
                out.extend_from_slice(if value.months > 0 { "infinity" } else { "-infinity" }.as_bytes());
            }
            Datum::Interval(value) => datetime::interval_out(*value, self.fmt.interval_style, out),
            Datum::Uuid(value) => scalar::uuid_out(value, out),
            Datum::Array(_) if range::is_multirange(ty) => self.family_out(ty, value, out),
            Datum::Array(value) => self.array_out(ty, value, out),
            Datum::Record(fields) => record::output(self, fields, out),
        }
    }

    fn family_out(&self, ty: Oid, value: &Datum, out: &mut Vec<u8>) {
        if let Some(family) = family::of(ty) {
            (family.output)(self, ty, value, out);
        }
    }

    fn array_out(&self, ty: Oid, value: &ArrayValue, out: &mut Vec<u8>) {
        if matches!(ty, Oid::OIDVECTOR | Oid::INT2VECTOR) {
            for (at, item) in value.items.iter().enumerate() {
                if at > 0 {
                    out.push(b' ');
                }
                self.output(value.element, item, out);
            }
        } else {
            array::output(self, value, out);
        }
    }

    /// A value's text format; `None` for null.
    pub fn to_text(&self, ty: Oid, value: &Datum) -> Option<String> {
        if value.is_null() {
            return None;
        }
        let mut out = Vec::new();
        self.output(ty, value, &mut out);
        Some(
            String::from_utf8(out)
                .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
        )
    }

    /// Like `to_text`, but fails with 53200 or 54000 if the text would not fit. It is for values of any type.
    pub fn try_to_text(&self, ty: Oid, value: &Datum) -> Result<Option<String>> {
        let _memory = crate::memory::reserve_output(value)?;
        Ok(self.to_text(ty, value))
    }

    /// Reads a type's binary format.
    pub fn recv(&self, ty: TypeRef, bytes: &[u8]) -> Result<Datum> {
        let value = match ty.oid {
            Oid::BOOL => Datum::Bool(fixed::<1>(bytes)?[0] != 0),
            Oid::INT2 => Datum::Int2(i16::from_be_bytes(fixed(bytes)?)),
            Oid::INT4 => Datum::Int4(i32::from_be_bytes(fixed(bytes)?)),
            Oid::INT8 => Datum::Int8(i64::from_be_bytes(fixed(bytes)?)),
            Oid::FLOAT4 => Datum::Float4(f32::from_be_bytes(fixed(bytes)?)),
            Oid::FLOAT8 => Datum::Float8(f64::from_be_bytes(fixed(bytes)?)),
            Oid::NUMERIC => Datum::Numeric(Numeric::recv(bytes)?),
            Oid::OID | Oid::XID | Oid::CID => Datum::Oid(Oid(u32::from_be_bytes(fixed(bytes)?))),
            ty if scalar::is_reg(ty) => Datum::Oid(Oid(u32::from_be_bytes(fixed(bytes)?))),
            Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR | Oid::UNKNOWN | Oid::CSTRING | Oid::REFCURSOR => {
                Datum::text(self.received(bytes)?)
            }
            // Rows store it in this form.
            Oid::ACLITEM => self.input(ty, &self.received(bytes)?)?,
            Oid::NAME => text::name_recv(&self.received(bytes)?)?,
            Oid::CHAR => text::char_recv(fixed::<1>(bytes)?[0]),
            Oid::BYTEA => Datum::Bytes(Bytes::copy_from_slice(bytes)),
            Oid::UUID => Datum::Uuid(fixed(bytes)?),
            Oid::DATE => Datum::Date(datetime::date_recv(i32::from_be_bytes(fixed(bytes)?))?),
            Oid::TIME => Datum::Time(datetime::time_recv(i64::from_be_bytes(fixed(bytes)?))?),
            Oid::TIMETZ => Datum::TimeTz(datetime::timetz_recv(fixed(bytes)?)?),
            Oid::TIMESTAMP | Oid::TIMESTAMPTZ => {
                Datum::Timestamp(datetime::timestamp_recv(i64::from_be_bytes(fixed(bytes)?))?)
            }
            Oid::INTERVAL => Datum::Interval(datetime::interval_recv(fixed(bytes)?)),
            Oid::JSON => json::input(&self.received(bytes)?)?,
            Oid::XML => xml::input(&self.received(bytes)?, self.fmt.xml_option)?,
            Oid::JSONB => Datum::Bytes(jsonb::recv(self, bytes)?),
            Oid::VOID => Datum::text(""),
            Oid::OIDVECTOR => array::recv(self, Oid::OID, bytes)?,
            Oid::INT2VECTOR => array::recv(self, Oid::INT2, bytes)?,
            other => match (self.array_element(other), family::of(other)) {
                (Some(element), _) => array::recv(self, element, bytes)?,
                (None, Some(family)) => (family.recv)(self, other, bytes)?,
                (None, None) => return self.recv_user_defined(ty, bytes),
            },
        };
        super::typmod::apply_typmod(ty, value, super::Coercion::Input)
    }

    /// A text in a binary format.
    #[inline]
    pub(super) fn received<'b>(&self, bytes: &'b [u8]) -> Result<Cow<'b, str>> {
        self.fmt.client_encoding.decode(bytes)
    }

    fn recv_user_defined(&self, ty: TypeRef, bytes: &[u8]) -> Result<Datum> {
        if self.lookup.enum_labels(ty.oid).is_some() {
            return self.input(ty, &self.received(bytes)?);
        }
        if let Some(shape) = self.lookup.row_shape(ty.oid) {
            return record::recv(self, &shape, bytes);
        }
        if let Some(base) = self.lookup.domain_base(ty.oid) {
            let value = self.recv(base, bytes)?;
            self.lookup.check_domain(ty.oid, &value)?;
            return Ok(value);
        }
        if matches!(ty.oid, Oid::RECORD | Oid::RECORD_ARRAY) {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, ANONYMOUS_ROW));
        }
        let name = self.type_name(ty.oid);
        Err(SqlError::not_built(format!("binary input of type {name}")))
    }

    /// `send`, which fails with 22P05 if the value has a character that the client's encoding lacks.
    #[inline]
    pub fn send_checked(&self, ty: Oid, value: &Datum, out: &mut Vec<u8>) -> Result<()> {
        let is_container = matches!(value, Datum::Array(_) | Datum::Record(_));
        let _memory = crate::memory::reserve(if is_container { crate::memory::bytes_of(value) } else { 0 })?;
        if self.fmt.client_encoding.converts() && ty != Oid::BYTEA {
            let _memory = crate::memory::reserve_nested_output(value)?;
            let mut text = vec![];
            self.output(ty, value, &mut text);
            self.fmt.client_encoding.encode_tail(&mut text, 0)?;
        }
        self.send(ty, value, out);
        Ok(())
    }

    /// Appends a value's binary format; nothing for null.
    pub fn send(&self, ty: Oid, value: &Datum, out: &mut Vec<u8>) {
        let encoding = self.fmt.client_encoding;
        match value {
            Datum::Null => {}
            Datum::Bool(value) => out.push(u8::from(*value)),
            Datum::Int2(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::Int4(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::Int8(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::Float4(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::Float8(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::Oid(value) => out.extend_from_slice(&value.0.to_be_bytes()),
            Datum::Numeric(value) => value.send(out),
            Datum::Text(value) if ty == Oid::CHAR => out.push(text::char_byte(value)),
            Datum::Text(_) if family::is_textual(ty) => self.family_send(ty, value, out),
            Datum::Text(text) if ty == Oid::XML => encoding.put(&xml::printed(text), out),
            Datum::Text(value) => encoding.put(value, out),
            Datum::Enum(value) => encoding.put(&value.text, out),
            Datum::Bytes(value) if ty == Oid::JSONB => {
                out.push(1);
                let from = out.len();
                jsonb::to_text(value, out);
                encoding.encode_tail_lossy(out, from);
            }
            Datum::Bytes(value) if ty == Oid::BYTEA => out.extend_from_slice(value),
            Datum::Bytes(_) | Datum::Range(_) => self.family_send(ty, value, out),
            Datum::Date(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::Time(value) | Datum::Timestamp(value) => out.extend_from_slice(&value.to_be_bytes()),
            Datum::TimeTz(value) => {
                out.extend_from_slice(&value.micros.to_be_bytes());
                out.extend_from_slice(&value.zone.to_be_bytes());
            }
            Datum::Interval(value) => {
                out.extend_from_slice(&value.micros.to_be_bytes());
                out.extend_from_slice(&value.days.to_be_bytes());
                out.extend_from_slice(&value.months.to_be_bytes());
            }
            Datum::Uuid(value) => out.extend_from_slice(value),
            Datum::Array(_) if range::is_multirange(ty) => self.family_send(ty, value, out),
            Datum::Array(value) => array::send(self, ty, value, out),
            Datum::Record(fields) => record::send(self, ty, fields, out),
        }
    }

    fn family_send(&self, ty: Oid, value: &Datum, out: &mut Vec<u8>) {
        if let Some(family) = family::of(ty) {
            (family.send)(self, ty, value, out);
        }
    }

    /// Carries a value over to a binary-coercible type: the same bits, the other type's variant.
    pub fn relabel(&self, to: Oid, value: Datum) -> Datum {
        relabel(to, value)
    }
}

/// Carries a value over to a binary-coercible type: the same bits, the other type's variant.
pub fn relabel(to: Oid, value: Datum) -> Datum {
    match value {
        Datum::Int4(v) if to == Oid::OID || scalar::is_reg(to) => Datum::Oid(Oid(v as u32)),
        Datum::Oid(v) if to == Oid::INT4 => Datum::Int4(v.0 as i32),
        Datum::Array(array) => {
            let element = match to {
                Oid::OIDVECTOR => Some(Oid::OID),
                Oid::INT2VECTOR => Some(Oid::INT2),
                to => Registry::get().array_element(to),
            };
            match element {
                Some(element) if element != array.element => Datum::Array(Arc::new(ArrayValue {
                    element,
                    dims: array.dims.clone(),
                    items: array.items.iter().map(|item| relabel(element, item.clone())).collect(),
                })),
                _ => Datum::Array(array),
            }
        }
        other => other,
    }
}

/// Exactly N bytes of a binary value.
pub fn fixed<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| {
        if bytes.len() < N {
            SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message")
        } else {
            SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "incorrect binary data format")
        }
    })
}

/// The next four bytes of a nested binary value.
pub(super) fn word(rest: &mut &[u8]) -> Result<i32> {
    let (head, tail) = rest
        .split_first_chunk::<4>()
        .ok_or_else(|| SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message"))?;
    *rest = tail;
    Ok(i32::from_be_bytes(*head))
}

/// The next item of an array or row, behind its length; `None`: null.
pub(super) fn item<'b>(rest: &mut &'b [u8]) -> Result<Option<&'b [u8]>> {
    let len = word(rest)?;
    if len == -1 {
        return Ok(None);
    }
    let found = usize::try_from(len).ok().and_then(|len| rest.split_at_checked(len));
    let (value, tail) = found.ok_or_else(|| {
        let message = "insufficient data left in message";
        SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message)
    })?;
    *rest = tail;
    Ok(Some(value))
}

/// Whether the type that a client says it sends can be the one expected. Only built-in types have the same
/// OIDs everywhere: of others the client's may be those of another database.
pub(super) fn same_sent(sent: Oid, expected: Oid) -> bool {
    const FIRST_UNSTABLE: Oid = Oid(10_000);
    sent == expected || sent >= FIRST_UNSTABLE || expected >= FIRST_UNSTABLE
}

/// 22P02 with PostgreSQL's usual message.
pub(crate) fn invalid_syntax(ty: &str, text: &str) -> SqlError {
    SqlError::new(
        SqlState::INVALID_TEXT_REPRESENTATION,
        format!("invalid input syntax for type {ty}: \"{text}\""),
    )
}

/// 22003 for a number's text.
pub fn out_of_range(ty: &str, text: &str) -> SqlError {
    SqlError::new(
        SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
        format!("value \"{text}\" is out of range for type {ty}"),
    )
}

/// C's isspace().
pub fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r' | '\u{b}' | '\u{c}')
}

pub(crate) fn append(out: &mut Vec<u8>, value: &dyn std::fmt::Display) {
    use std::io::Write;
    write!(out, "{value}").expect("a Vec takes every write");
}
