//! Comparison operators and the btree comparison functions, over `types::compare`.

use super::{KernelContext, Table, args};
use sql_types::types::datetime::{MICROS_PER_DAY, zone};
use sql_types::types::{Datum, compare, opaque};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::cmp::Ordering;

/// An operator over one type's order.
macro_rules! operator {
    ($name:literal, $ty:ident, $test:ident) => {
        ($name, |_, args| Ok(Datum::Bool(compare(Oid::$ty, &args[0], &args[1]).$test())))
    };
}

/// A three-way comparison: -1, 0 or 1.
macro_rules! three_way {
    ($name:literal, $ty:ident) => {
        ($name, |_, args| Ok(Datum::Int4(compare(Oid::$ty, &args[0], &args[1]) as i32)))
    };
}

/// The greater of two values, or the smaller.
macro_rules! extreme {
    ($larger:literal, $smaller:literal, $ty:ident) => {
        ($larger, |_, args| Ok(pick(Oid::$ty, args, Ordering::Greater)))
    };
    ($smaller:literal, $ty:ident) => {
        ($smaller, |_, args| Ok(pick(Oid::$ty, args, Ordering::Less)))
    };
}

/// Of equal values the second, of padded texts the first.
pub(super) fn pick(ty: Oid, args: &[Datum], wanted: Ordering) -> Datum {
    let order = compare(ty, &args[0], &args[1]);
    let first = order == wanted || order.is_eq() && ty == Oid::BPCHAR;
    if first { args[0].clone() } else { args[1].clone() }
}

/// A transaction's number, of an integer too.
fn xid(value: &Datum) -> Result<u32> {
    match value {
        Datum::Oid(value) => Ok(value.0),
        other => Ok(args::integer(other)? as u32),
    }
}

/// An operator between date and time types, which meet as instants or local times.
macro_rules! mixed {
    ($name:literal, $test:ident) => {
        ($name, |cx, args| Ok(Datum::Bool(compare_times(cx, args)?.$test())))
    };
}

/// Rows, field by field: 42804 once fields of different types meet, or one row has more of them.
fn compare_rows(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Ordering> {
    compare_fields(cx, args, compare)
}

/// `*<` and related operators: rows by the bytes of their fields.
fn compare_images(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Ordering> {
    compare_fields(cx, args, |_, a, b| (a.is_null(), image(a)).cmp(&(b.is_null(), image(b))))
}

/// What fits into a word is in the order of that word without a sign, texts in that of their bytes.
fn image(value: &Datum) -> Vec<u8> {
    let word = match value {
        Datum::Int2(v) => i64::from(*v),
        Datum::Int4(v) | Datum::Date(v) => i64::from(*v),
        Datum::Int8(v) | Datum::Time(v) | Datum::Timestamp(v) => *v,
        Datum::Float4(v) => i64::from(v.to_bits().cast_signed()),
        Datum::Float8(v) => v.to_bits().cast_signed(),
        Datum::Oid(v) => i64::from(v.0),
        Datum::Text(text) => return text.as_bytes().to_vec(),
        Datum::Bytes(bytes) => return bytes.to_vec(),
        other => {
            let mut bytes = vec![];
            opaque::encode(other, &mut bytes);
            return bytes;
        }
    };
    word.to_be_bytes().to_vec()
}

fn compare_fields(
    cx: &KernelContext<'_>,
    args: &[Datum],
    compare: fn(Oid, &Datum, &Datum) -> Ordering,
) -> Result<Ordering> {
    let (Datum::Record(left), Datum::Record(right)) = (&args[0], &args[1]) else {
        return Err(SqlError::internal("rows compared with something else"));
    };
    let mismatch = |message: String| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    for (at, ((ty, a), (other, b))) in (1..).zip(left.iter().zip(right.iter())) {
        if ty != other {
            let (ty, other) = (cx.io().type_name(*ty), cx.io().type_name(*other));
            return mismatch(format!(
                "cannot compare dissimilar column types {ty} and {other} at record column {at}"
            ));
        }
        let order = compare(*ty, a, b);
        if order.is_ne() {
            return Ok(order);
        }
    }
    if left.len() != right.len() {
        return mismatch("cannot compare record types with different numbers of columns".to_owned());
    }
    Ok(Ordering::Equal)
}

/// date, timestamp and timestamptz against each other: a local time is taken in the session's
/// zone when the other side is an instant.
fn compare_times(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Ordering> {
    let instants = (0..2).any(|at| cx.arg_type(at) == Oid::TIMESTAMPTZ);
    let micros = |at: usize| -> Result<i128> {
        let local = match &args[at] {
            Datum::Date(i32::MIN) | Datum::Timestamp(i64::MIN) => return Ok(i128::MIN),
            Datum::Date(i32::MAX) | Datum::Timestamp(i64::MAX) => return Ok(i128::MAX),
            Datum::Date(days) => i128::from(*days) * i128::from(MICROS_PER_DAY),
            Datum::Timestamp(micros) => i128::from(*micros),
            other => return Err(SqlError::internal(format!("no date or time: {other:?}"))),
        };
        if !instants || cx.arg_type(at) == Oid::TIMESTAMPTZ {
            return Ok(local);
        }
        let Ok(narrow) = i64::try_from(local) else { return Ok(local) };
        let offset = zone::offset_of_local(&cx.fmt.time_zone, narrow);
        Ok(local - i128::from(offset) * 1_000_000)
    };
    Ok(micros(0)?.cmp(&micros(1)?))
}

/// An operator on enums of the first argument's type.
macro_rules! enums {
    ($name:literal, $test:ident) => {
        ($name, |cx, args| Ok(Datum::Bool(compare(cx.arg_type(0), &args[0], &args[1]).$test())))
    };
}

pub const TABLE: Table = &[
    operator!("int2eq", INT8, is_eq),
    operator!("int2ne", INT8, is_ne),
    operator!("int2lt", INT8, is_lt),
    operator!("int2le", INT8, is_le),
    operator!("int2gt", INT8, is_gt),
    operator!("int2ge", INT8, is_ge),
    operator!("int4eq", INT8, is_eq),
    operator!("int4ne", INT8, is_ne),
    operator!("int4lt", INT8, is_lt),
    operator!("int4le", INT8, is_le),
    operator!("int4gt", INT8, is_gt),
    operator!("int4ge", INT8, is_ge),
    operator!("int8eq", INT8, is_eq),
    operator!("int8ne", INT8, is_ne),
    operator!("int8lt", INT8, is_lt),
    operator!("int8le", INT8, is_le),
    operator!("int8gt", INT8, is_gt),
    operator!("int8ge", INT8, is_ge),
    operator!("int24eq", INT8, is_eq),
    operator!("int24ne", INT8, is_ne),
    operator!("int24lt", INT8, is_lt),
    operator!("int24le", INT8, is_le),
    operator!("int24gt", INT8, is_gt),
    operator!("int24ge", INT8, is_ge),
    operator!("int42eq", INT8, is_eq),
    operator!("int42ne", INT8, is_ne),
    operator!("int42lt", INT8, is_lt),
    operator!("int42le", INT8, is_le),
    operator!("int42gt", INT8, is_gt),
    operator!("int42ge", INT8, is_ge),
    operator!("int28eq", INT8, is_eq),
    operator!("int28ne", INT8, is_ne),
    operator!("int28lt", INT8, is_lt),
    operator!("int28le", INT8, is_le),
    operator!("int28gt", INT8, is_gt),
    operator!("int28ge", INT8, is_ge),
    operator!("int82eq", INT8, is_eq),
    operator!("int82ne", INT8, is_ne),
    operator!("int82lt", INT8, is_lt),
    operator!("int82le", INT8, is_le),
    operator!("int82gt", INT8, is_gt),
    operator!("int82ge", INT8, is_ge),
    operator!("int48eq", INT8, is_eq),
    operator!("int48ne", INT8, is_ne),
    operator!("int48lt", INT8, is_lt),
    operator!("int48le", INT8, is_le),
    operator!("int48gt", INT8, is_gt),
    operator!("int48ge", INT8, is_ge),
    operator!("int84eq", INT8, is_eq),
    operator!("int84ne", INT8, is_ne),
    operator!("int84lt", INT8, is_lt),
    operator!("int84le", INT8, is_le),
    operator!("int84gt", INT8, is_gt),
    operator!("int84ge", INT8, is_ge),
    operator!("float4eq", FLOAT8, is_eq),
    operator!("float4ne", FLOAT8, is_ne),
    operator!("float4lt", FLOAT8, is_lt),
    operator!("float4le", FLOAT8, is_le),
    operator!("float4gt", FLOAT8, is_gt),
    operator!("float4ge", FLOAT8, is_ge),
    operator!("float8eq", FLOAT8, is_eq),
    operator!("float8ne", FLOAT8, is_ne),
    operator!("float8lt", FLOAT8, is_lt),
    operator!("float8le", FLOAT8, is_le),
    operator!("float8gt", FLOAT8, is_gt),
    operator!("float8ge", FLOAT8, is_ge),
    operator!("float48eq", FLOAT8, is_eq),
    operator!("float48ne", FLOAT8, is_ne),
    operator!("float48lt", FLOAT8, is_lt),
    operator!("float48le", FLOAT8, is_le),
    operator!("float48gt", FLOAT8, is_gt),
    operator!("float48ge", FLOAT8, is_ge),
    operator!("float84eq", FLOAT8, is_eq),
    operator!("float84ne", FLOAT8, is_ne),
    operator!("float84lt", FLOAT8, is_lt),
    operator!("float84le", FLOAT8, is_le),
    operator!("float84gt", FLOAT8, is_gt),
    operator!("float84ge", FLOAT8, is_ge),
    operator!("oideq", OID, is_eq),
    operator!("oidne", OID, is_ne),
    operator!("oidlt", OID, is_lt),
    operator!("oidle", OID, is_le),
    operator!("oidgt", OID, is_gt),
    operator!("oidge", OID, is_ge),
    operator!("booleq", BOOL, is_eq),
    operator!("boolne", BOOL, is_ne),
    operator!("boollt", BOOL, is_lt),
    operator!("boolle", BOOL, is_le),
    operator!("boolgt", BOOL, is_gt),
    operator!("boolge", BOOL, is_ge),
    operator!("chareq", CHAR, is_eq),
    operator!("charne", CHAR, is_ne),
    operator!("charlt", CHAR, is_lt),
    operator!("charle", CHAR, is_le),
    operator!("chargt", CHAR, is_gt),
    operator!("charge", CHAR, is_ge),
    operator!("nameeq", NAME, is_eq),
    operator!("namene", NAME, is_ne),
    operator!("namelt", NAME, is_lt),
    operator!("namele", NAME, is_le),
    operator!("namegt", NAME, is_gt),
    operator!("namege", NAME, is_ge),
    operator!("texteq", TEXT, is_eq),
    operator!("textne", TEXT, is_ne),
    operator!("text_lt", TEXT, is_lt),
    operator!("text_le", TEXT, is_le),
    operator!("text_gt", TEXT, is_gt),
    operator!("text_ge", TEXT, is_ge),
    operator!("text_pattern_lt", TEXT, is_lt),
    operator!("text_pattern_le", TEXT, is_le),
    operator!("text_pattern_gt", TEXT, is_gt),
    operator!("text_pattern_ge", TEXT, is_ge),
    operator!("nameeqtext", TEXT, is_eq),
    operator!("namenetext", TEXT, is_ne),
    operator!("namelttext", TEXT, is_lt),
    operator!("nameletext", TEXT, is_le),
    operator!("namegttext", TEXT, is_gt),
    operator!("namegetext", TEXT, is_ge),
    operator!("texteqname", TEXT, is_eq),
    operator!("textnename", TEXT, is_ne),
    operator!("textltname", TEXT, is_lt),
    operator!("textlename", TEXT, is_le),
    operator!("textgtname", TEXT, is_gt),
    operator!("textgename", TEXT, is_ge),
    operator!("bpchareq", BPCHAR, is_eq),
    operator!("bpcharne", BPCHAR, is_ne),
    operator!("bpcharlt", BPCHAR, is_lt),
    operator!("bpcharle", BPCHAR, is_le),
    operator!("bpchargt", BPCHAR, is_gt),
    operator!("bpcharge", BPCHAR, is_ge),
    operator!("byteaeq", BYTEA, is_eq),
    operator!("byteane", BYTEA, is_ne),
    operator!("bytealt", BYTEA, is_lt),
    operator!("byteale", BYTEA, is_le),
    operator!("byteagt", BYTEA, is_gt),
    operator!("byteage", BYTEA, is_ge),
    operator!("date_eq", DATE, is_eq),
    operator!("date_ne", DATE, is_ne),
    operator!("date_lt", DATE, is_lt),
    operator!("date_le", DATE, is_le),
    operator!("date_gt", DATE, is_gt),
    operator!("date_ge", DATE, is_ge),
    operator!("time_eq", TIME, is_eq),
    operator!("time_ne", TIME, is_ne),
    operator!("time_lt", TIME, is_lt),
    operator!("time_le", TIME, is_le),
    operator!("time_gt", TIME, is_gt),
    operator!("time_ge", TIME, is_ge),
    operator!("timetz_eq", TIMETZ, is_eq),
    operator!("timetz_ne", TIMETZ, is_ne),
    operator!("timetz_lt", TIMETZ, is_lt),
    operator!("timetz_le", TIMETZ, is_le),
    operator!("timetz_gt", TIMETZ, is_gt),
    operator!("timetz_ge", TIMETZ, is_ge),
    operator!("timestamp_eq", TIMESTAMP, is_eq),
    operator!("timestamp_ne", TIMESTAMP, is_ne),
    operator!("timestamp_lt", TIMESTAMP, is_lt),
    operator!("timestamp_le", TIMESTAMP, is_le),
    operator!("timestamp_gt", TIMESTAMP, is_gt),
    operator!("timestamp_ge", TIMESTAMP, is_ge),
    operator!("interval_eq", INTERVAL, is_eq),
    operator!("interval_ne", INTERVAL, is_ne),
    operator!("interval_lt", INTERVAL, is_lt),
    operator!("interval_le", INTERVAL, is_le),
    operator!("interval_gt", INTERVAL, is_gt),
    operator!("interval_ge", INTERVAL, is_ge),
    operator!("uuid_eq", UUID, is_eq),
    operator!("uuid_ne", UUID, is_ne),
    operator!("uuid_lt", UUID, is_lt),
    operator!("uuid_le", UUID, is_le),
    operator!("uuid_gt", UUID, is_gt),
    operator!("uuid_ge", UUID, is_ge),
    operator!("numeric_eq", NUMERIC, is_eq),
    operator!("numeric_ne", NUMERIC, is_ne),
    operator!("numeric_lt", NUMERIC, is_lt),
    operator!("numeric_le", NUMERIC, is_le),
    operator!("numeric_gt", NUMERIC, is_gt),
    operator!("numeric_ge", NUMERIC, is_ge),
    operator!("jsonb_eq", JSONB, is_eq),
    operator!("jsonb_ne", JSONB, is_ne),
    operator!("jsonb_lt", JSONB, is_lt),
    operator!("jsonb_le", JSONB, is_le),
    operator!("jsonb_gt", JSONB, is_gt),
    operator!("jsonb_ge", JSONB, is_ge),
    operator!("array_eq", ANYARRAY, is_eq),
    operator!("array_ne", ANYARRAY, is_ne),
    operator!("array_lt", ANYARRAY, is_lt),
    operator!("array_le", ANYARRAY, is_le),
    operator!("array_gt", ANYARRAY, is_gt),
    operator!("array_ge", ANYARRAY, is_ge),
    ("record_image_eq", |cx, args| Ok(Datum::Bool(compare_images(cx, args)?.is_eq()))),
    ("record_image_ne", |cx, args| Ok(Datum::Bool(compare_images(cx, args)?.is_ne()))),
    ("record_image_lt", |cx, args| Ok(Datum::Bool(compare_images(cx, args)?.is_lt()))),
    ("record_image_le", |cx, args| Ok(Datum::Bool(compare_images(cx, args)?.is_le()))),
    ("record_image_gt", |cx, args| Ok(Datum::Bool(compare_images(cx, args)?.is_gt()))),
    ("record_image_ge", |cx, args| Ok(Datum::Bool(compare_images(cx, args)?.is_ge()))),
    ("btrecordimagecmp", |cx, args| Ok(Datum::Int4(compare_images(cx, args)? as i32))),
    ("record_eq", |cx, args| Ok(Datum::Bool(compare_rows(cx, args)?.is_eq()))),
    ("record_ne", |cx, args| Ok(Datum::Bool(compare_rows(cx, args)?.is_ne()))),
    ("record_lt", |cx, args| Ok(Datum::Bool(compare_rows(cx, args)?.is_lt()))),
    ("record_le", |cx, args| Ok(Datum::Bool(compare_rows(cx, args)?.is_le()))),
    ("record_gt", |cx, args| Ok(Datum::Bool(compare_rows(cx, args)?.is_gt()))),
    ("record_ge", |cx, args| Ok(Datum::Bool(compare_rows(cx, args)?.is_ge()))),
    operator!("oidvectoreq", OIDVECTOR, is_eq),
    operator!("oidvectorne", OIDVECTOR, is_ne),
    operator!("oidvectorlt", OIDVECTOR, is_lt),
    operator!("oidvectorle", OIDVECTOR, is_le),
    operator!("oidvectorgt", OIDVECTOR, is_gt),
    operator!("oidvectorge", OIDVECTOR, is_ge),
    ("xideq", |_, args| Ok(Datum::Bool(xid(&args[0])? == xid(&args[1])?))),
    ("xidneq", |_, args| Ok(Datum::Bool(xid(&args[0])? != xid(&args[1])?))),
    operator!("cideq", OID, is_eq),
    three_way!("btint4cmp", INT8),
    three_way!("btint8cmp", INT8),
    three_way!("btint24cmp", INT8),
    three_way!("btint28cmp", INT8),
    three_way!("btint42cmp", INT8),
    three_way!("btint48cmp", INT8),
    three_way!("btint82cmp", INT8),
    three_way!("btint84cmp", INT8),
    three_way!("btfloat4cmp", FLOAT8),
    three_way!("btfloat8cmp", FLOAT8),
    three_way!("btfloat48cmp", FLOAT8),
    three_way!("btfloat84cmp", FLOAT8),
    three_way!("btoidcmp", OID),
    three_way!("btboolcmp", BOOL),
    three_way!("date_cmp", DATE),
    three_way!("time_cmp", TIME),
    three_way!("timetz_cmp", TIMETZ),
    three_way!("timestamp_cmp", TIMESTAMP),
    three_way!("interval_cmp", INTERVAL),
    three_way!("numeric_cmp", NUMERIC),
    three_way!("jsonb_cmp", JSONB),
    three_way!("btarraycmp", ANYARRAY),
    ("btrecordcmp", |cx, args| Ok(Datum::Int4(compare_rows(cx, args)? as i32))),
    extreme!("int2larger", "int2smaller", INT8),
    extreme!("int2smaller", INT8),
    extreme!("int4larger", "int4smaller", INT8),
    extreme!("int4smaller", INT8),
    extreme!("int8larger", "int8smaller", INT8),
    extreme!("int8smaller", INT8),
    extreme!("float4larger", "float4smaller", FLOAT8),
    extreme!("float4smaller", FLOAT8),
    extreme!("float8larger", "float8smaller", FLOAT8),
    extreme!("float8smaller", FLOAT8),
    extreme!("oidlarger", "oidsmaller", OID),
    extreme!("oidsmaller", OID),
    extreme!("text_larger", "text_smaller", TEXT),
    extreme!("text_smaller", TEXT),
    extreme!("bpchar_larger", "bpchar_smaller", BPCHAR),
    extreme!("bpchar_smaller", BPCHAR),
    extreme!("date_larger", "date_smaller", DATE),
    extreme!("date_smaller", DATE),
    extreme!("time_larger", "time_smaller", TIME),
    extreme!("time_smaller", TIME),
    extreme!("timetz_larger", "timetz_smaller", TIMETZ),
    extreme!("timetz_smaller", TIMETZ),
    extreme!("timestamp_larger", "timestamp_smaller", TIMESTAMP),
    extreme!("timestamp_smaller", TIMESTAMP),
    extreme!("interval_larger", "interval_smaller", INTERVAL),
    extreme!("interval_smaller", INTERVAL),
    extreme!("numeric_larger", "numeric_smaller", NUMERIC),
    extreme!("numeric_smaller", NUMERIC),
    extreme!("array_larger", "array_smaller", ANYARRAY),
    extreme!("array_smaller", ANYARRAY),
    mixed!("date_eq_timestamp", is_eq),
    mixed!("date_ne_timestamp", is_ne),
    mixed!("date_lt_timestamp", is_lt),
    mixed!("date_le_timestamp", is_le),
    mixed!("date_gt_timestamp", is_gt),
    mixed!("date_ge_timestamp", is_ge),
    mixed!("date_eq_timestamptz", is_eq),
    mixed!("date_ne_timestamptz", is_ne),
    mixed!("date_lt_timestamptz", is_lt),
    mixed!("date_le_timestamptz", is_le),
    mixed!("date_gt_timestamptz", is_gt),
    mixed!("date_ge_timestamptz", is_ge),
    mixed!("timestamp_eq_date", is_eq),
    mixed!("timestamp_ne_date", is_ne),
    mixed!("timestamp_lt_date", is_lt),
    mixed!("timestamp_le_date", is_le),
    mixed!("timestamp_gt_date", is_gt),
    mixed!("timestamp_ge_date", is_ge),
    mixed!("timestamptz_eq_date", is_eq),
    mixed!("timestamptz_ne_date", is_ne),
    mixed!("timestamptz_lt_date", is_lt),
    mixed!("timestamptz_le_date", is_le),
    mixed!("timestamptz_gt_date", is_gt),
    mixed!("timestamptz_ge_date", is_ge),
    mixed!("timestamp_eq_timestamptz", is_eq),
    mixed!("timestamp_ne_timestamptz", is_ne),
    mixed!("timestamp_lt_timestamptz", is_lt),
    mixed!("timestamp_le_timestamptz", is_le),
    mixed!("timestamp_gt_timestamptz", is_gt),
    mixed!("timestamp_ge_timestamptz", is_ge),
    mixed!("timestamptz_eq_timestamp", is_eq),
    mixed!("timestamptz_ne_timestamp", is_ne),
    mixed!("timestamptz_lt_timestamp", is_lt),
    mixed!("timestamptz_le_timestamp", is_le),
    mixed!("timestamptz_gt_timestamp", is_gt),
    mixed!("timestamptz_ge_timestamp", is_ge),
    operator!("bpchar_pattern_lt", BPCHAR, is_lt),
    operator!("bpchar_pattern_le", BPCHAR, is_le),
    operator!("bpchar_pattern_gt", BPCHAR, is_gt),
    operator!("bpchar_pattern_ge", BPCHAR, is_ge),
    ("date_cmp_timestamp", |cx, args| Ok(Datum::Int4(compare_times(cx, args)? as i32))),
    ("date_cmp_timestamptz", |cx, args| Ok(Datum::Int4(compare_times(cx, args)? as i32))),
    ("timestamp_cmp_date", |cx, args| Ok(Datum::Int4(compare_times(cx, args)? as i32))),
    ("timestamp_cmp_timestamptz", |cx, args| Ok(Datum::Int4(compare_times(cx, args)? as i32))),
    ("timestamptz_cmp_date", |cx, args| Ok(Datum::Int4(compare_times(cx, args)? as i32))),
    ("timestamptz_cmp_timestamp", |cx, args| Ok(Datum::Int4(compare_times(cx, args)? as i32))),
    enums!("enum_eq", is_eq),
    enums!("enum_ne", is_ne),
    enums!("enum_lt", is_lt),
    enums!("enum_le", is_le),
    enums!("enum_gt", is_gt),
    enums!("enum_ge", is_ge),
    ("enum_cmp", |cx, args| Ok(Datum::Int4(compare(cx.arg_type(0), &args[0], &args[1]) as i32))),
    ("booland_statefunc", |_, args| Ok(Datum::Bool(args::boolean(&args[0])? && args::boolean(&args[1])?))),
    ("boolor_statefunc", |_, args| Ok(Datum::Bool(args::boolean(&args[0])? || args::boolean(&args[1])?))),
];
