//! The vectorized implementations return what the scalar kernels return.

use super::find;
use super::input::{Arg, Input};
use crate::column::{ColumnBuilder, ColumnReader};
use proptest::prelude::*;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::expr::CallContext;
use sql_state::info::SessionInfo;
use sql_types::Oid;
use sql_types::registry::{ProcRow, Registry};
use sql_types::types::{Datum, Numeric};

/// Values that reach every branch: short and long, special, of both signs and many scales.
fn numeric() -> impl Strategy<Value = Datum> {
    let text = prop_oneof![
        8 => "-?[0-9]{1,17}\\.[0-9]{2}",
        6 => "-?[0-9]{1,9}(\\.[0-9]{0,6})?",
        1 => "-?[0-9]{15,40}(\\.[0-9]{0,25})?",
        1 => "(NaN|Infinity|-Infinity|0|0\\.000|9223372036854775807|-9223372036854775808)",
    ];
    text.prop_map(|text| Datum::Numeric(Numeric::parse(&text).unwrap()))
}

fn float() -> impl Strategy<Value = f32> {
    prop_oneof![
        6 => -1e3f32..1e3,
        2 => proptest::sample::select(&[0.0, -0.0, 1.0, f32::NAN, f32::INFINITY, f32::MAX, f32::MIN_POSITIVE][..]),
        1 => any::<f32>(),
    ]
}

fn date() -> impl Strategy<Value = Datum> {
    prop_oneof![8 => -5i32..5, 1 => Just(i32::MIN), 1 => Just(i32::MAX), 1 => -2_451_545..2_145_031_948]
        .prop_map(Datum::Date)
}

fn timestamp() -> impl Strategy<Value = Datum> {
    let day = 86_400_000_000i64;
    prop_oneof![
        6 => (-5i64..5).prop_map(move |d| d * day),
        3 => -5 * day..5 * day,
        3 => -900_000 * day..900_000 * day,
        1 => Just(i64::MIN),
        1 => Just(i64::MAX),
    ]
    .prop_map(Datum::Timestamp)
}

fn text() -> impl Strategy<Value = Datum> {
    "[abAßéÉ%_ ]{0,15}".prop_map(|text| Datum::text(text.as_str()))
}

fn pattern() -> impl Strategy<Value = Datum> {
    "[abßé%]{0,5}([_\\\\][ab%])?".prop_map(|text| Datum::text(text.as_str()))
}

fn word(of: &'static [&'static str]) -> impl Strategy<Value = Datum> {
    proptest::sample::select(of).prop_map(Datum::text)
}

fn document() -> impl Strategy<Value = Datum> {
    const TEXTS: &[&str] = &[
        r#"{"a": 1}"#,
        r#"{"a": [1, {"aa": null}], "ß": "a text that is not inlined"}"#,
        r#"{"a": {"$gt": 0}}"#,
        r#"{"a": null, "aa": {"$unknown": true}}"#,
        r#"["a", 1]"#,
        "{}",
        "1.0",
    ];
    proptest::sample::select(TEXTS)
        .prop_map(|text| Datum::Bytes(sql_types::types::jsonb::from_text(text).unwrap()))
}

/// These bytes are small numbers of either sign, in a `vector` and in a `halfvec`. A few vectors have another length.
fn stored_vector() -> impl Strategy<Value = Datum> {
    let bytes = |length: usize| prop::collection::vec(prop_oneof![0x3eu8..0x42, 0xbeu8..0xc2], length);
    prop_oneof![19 => bytes(40), 1 => bytes(4)].prop_map(|bytes| Datum::Bytes(bytes.into()))
}

fn integer(min: i64, max: i64) -> impl Strategy<Value = i64> {
    prop_oneof![8 => -3i64..9, 1 => Just(min), 1 => Just(max), 1 => min..=max]
}

/// Argument `at` of a function.
fn value(function: &ProcRow, at: usize) -> BoxedStrategy<Datum> {
    const UNITS: &[&str] =
        &["epoch", "julian", "century", "year", "week", "dow", "day", "hour", "second", "timezone", "never"];
    const EXPRESSIONS: &[&str] = &["a", "^(a*)b", "(b|ß)+", "A?", "é", "\\w+", "([^a]+).*$", "("];
    let ty = function.args[at];
    let has_unit = matches!(function.name, "extract" | "date_part" | "date_trunc");
    let some = match ty {
        Oid::NUMERIC => numeric().boxed(),
        Oid::FLOAT4 => float().prop_map(Datum::Float4).boxed(),
        Oid::FLOAT8 => float().prop_map(|value| Datum::Float8(f64::from(value).powi(8))).boxed(),
        Oid::DATE => date().boxed(),
        Oid::TIMESTAMP | Oid::TIMESTAMPTZ => timestamp().boxed(),
        Oid::BOOL => any::<bool>().prop_map(Datum::Bool).boxed(),
        Oid::INT2 => integer(i16::MIN.into(), i16::MAX.into()).prop_map(|v| Datum::Int2(v as i16)).boxed(),
        Oid::INT4 => integer(i32::MIN.into(), i32::MAX.into()).prop_map(|v| Datum::Int4(v as i32)).boxed(),
        Oid::INT8 => integer(i64::MIN, i64::MAX).prop_map(Datum::Int8).boxed(),
        Oid::REGCOLLATION => proptest::sample::select(&[Oid::DEFAULT_COLLATION, Oid::C_COLLATION][..])
            .prop_map(Datum::Oid)
            .boxed(),
        Oid::JSONB => document().boxed(),
        Oid::VECTOR | Oid::HALFVEC => stored_vector().boxed(),
        _ if has_unit => word(UNITS).boxed(),
        _ if at == 1 && function.src.contains("regex") => word(EXPRESSIONS).boxed(),
        _ if at == 1 && function.src.contains("like") => pattern().boxed(),
        _ if at == 3 => word(&["", "g", "gi", "?"]).boxed(),
        _ if at > 0 => word(&["", "a", "ß", "aa", "<\\1\\&>"]).boxed(),
        _ => text().boxed(),
    };
    prop_oneof![9 => some, 1 => Just(Datum::Null)].boxed()
}

fn column(values: &[Datum], ty: Oid, constant: bool) -> Arg {
    let mut builder = ColumnBuilder::new(ty, values.len());
    values.iter().for_each(|v| builder.push(v).unwrap());
    Arg { array: builder.finish(), constant }
}

/// Text format of a result, or the error's code.
fn show(value: sql_types::Result<Datum>) -> String {
    value.map_or_else(|e| e.code().code().to_owned(), |v| format!("{v:?}"))
}

fn catalog_with(locale: &str) -> CatalogSnapshot {
    use sql_catalog::catalog::{DatabaseDescriptor, DatabaseLocale, Descriptor};
    let locale = DatabaseLocale { collate: locale.into(), ctype: locale.into(), icu: None, builtin: None };
    let database = DatabaseDescriptor { oid: DatabaseDescriptor::TEMPLATE1, locale, ..Default::default() };
    CatalogSnapshot::of(database.oid, std::iter::once(Descriptor::Database(database)))
}

fn functions() -> Vec<&'static ProcRow> {
    Registry::get().procs().iter().filter(|row| find(row.oid).is_some()).collect()
}

#[test]
fn every_line_names_a_function() {
    let found = functions();
    for (name, _) in super::TABLES.iter().flat_map(|(_, table)| *table) {
        assert!(found.iter().any(|row| row.src == *name), "{name}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8192))]
    #[test]
    fn vectorized_results_match_scalar_results(
        (function, mut rows) in proptest::sample::select(functions()).prop_flat_map(|row| {
            let args: Vec<_> = (0..row.args.len()).map(|at| value(row, at)).collect();
            (Just(row.oid), prop::collection::vec(args, 1..6))
        }),
        varies in 0usize..3,
        locale in proptest::sample::select(&["C", "C.UTF-8"][..]),
    ) {
        let (row, vector) = (Registry::get().proc(function).unwrap(), find(function).unwrap());
        // One argument is a column, or all are.
        let first = rows[0].clone();
        let constant = |at: usize| varies < first.len().min(2) && at != varies && !first[at].is_null();
        for at in (0..first.len()).filter(|at| constant(*at)) {
            rows.iter_mut().for_each(|r| r[at] = first[at].clone());
        }
        let (session, catalog) = (SessionInfo::neutral(), catalog_with(locale));
        let call = CallContext::new(&session, &catalog);
        let cx = call.kernel(&row.args, row.ret);
        let kernel = sql_functions::scalar(function).unwrap();
        let expected: Vec<String> = rows.iter().map(|args| match args.iter().any(Datum::is_null) {
            true => show(Ok(Datum::Null)),
            false => show(kernel(&cx, args)),
        }).collect();
        let args: Vec<Arg> = row.args.iter().enumerate().map(|(at, ty)| {
            let values: Vec<Datum> = rows.iter().map(|r| r[at].clone()).collect();
            column(if constant(at) { &values[..1] } else { &values }, *ty, constant(at))
        }).collect();
        let (cancel, letters) = (CancelToken::default(), catalog.locale().collation().ctype);
        if let Some(array) = (vector.run)(&Input::new(&args, rows.len(), (&call.fmt.time_zone, letters), &cancel)) {
            let reader = ColumnReader::new(&array, row.ret).unwrap();
            let found: Vec<String> = (0..rows.len()).map(|at| show(reader.get(at))).collect();
            prop_assert_eq!(found, expected, "{}", row.src);
        }
    }
}
