//! The forms for columns answer what the scalar kernels answer.

use super::{Arg, find};
use crate::catalog::CatalogSnapshot;
use crate::exec::batch::column::{ColumnBuilder, ColumnReader};
use crate::expr::CallContext;
use crate::info::SessionInfo;
use crate::registry::Registry;
use crate::types::{Datum, Numeric};
use crate::{Oid, kernels};
use proptest::prelude::*;

/// Values that reach every branch: short and long, special, of both signs and many scales.
fn numeric() -> impl Strategy<Value = Datum> {
    let text = prop_oneof![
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
    prop_oneof![8 => -5i32..5, 1 => Just(i32::MIN), 1 => Just(i32::MAX), 1 => any::<i32>()]
        .prop_map(Datum::Date)
}

fn timestamp() -> impl Strategy<Value = Datum> {
    let day = 86_400_000_000i64;
    prop_oneof![
        6 => (-5i64..5).prop_map(move |d| d * day),
        3 => -5 * day..5 * day,
        1 => Just(i64::MIN),
        1 => Just(i64::MAX),
    ]
    .prop_map(Datum::Timestamp)
}

fn text() -> impl Strategy<Value = Datum> {
    "[abß%_]{0,9}".prop_map(|text| Datum::text(text.as_str()))
}

fn pattern() -> impl Strategy<Value = Datum> {
    "[abß%]{0,5}([_\\\\][ab%])?".prop_map(|text| Datum::text(text.as_str()))
}

fn value(ty: Oid, second: bool) -> BoxedStrategy<Datum> {
    let some = match ty {
        Oid::NUMERIC => numeric().boxed(),
        Oid::FLOAT4 => float().prop_map(Datum::Float4).boxed(),
        Oid::FLOAT8 => float().prop_map(|value| Datum::Float8(f64::from(value).powi(8))).boxed(),
        Oid::DATE => date().boxed(),
        Oid::TIMESTAMP => timestamp().boxed(),
        Oid::INT2 => any::<i16>().prop_map(Datum::Int2).boxed(),
        Oid::INT4 => any::<i32>().prop_map(Datum::Int4).boxed(),
        Oid::INT8 => any::<i64>().prop_map(Datum::Int8).boxed(),
        _ if second => pattern().boxed(),
        _ => text().boxed(),
    };
    prop_oneof![9 => some, 1 => Just(Datum::Null)].boxed()
}

fn column(values: &[Datum], ty: Oid, constant: bool) -> Arg {
    let mut builder = ColumnBuilder::new(ty, values.len());
    values.iter().for_each(|v| builder.push(v).unwrap());
    Arg { array: builder.finish(), constant }
}

/// Text form of an answer, or the error's code.
fn show(value: crate::Result<Datum>) -> String {
    value.map_or_else(|e| e.code().code().to_owned(), |v| format!("{v:?}"))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn columns_answer_as_rows_do(
        (function, rows) in (0..Registry::get().procs().iter().filter(|p| find(p.oid).is_some()).count())
            .prop_flat_map(|at| {
                let row = Registry::get().procs().iter().filter(|p| find(p.oid).is_some()).nth(at).unwrap();
                let args: Vec<_> = row.args.iter().enumerate().map(|(i, ty)| value(*ty, i == 1)).collect();
                (Just(row.oid), prop::collection::vec(args, 1..20))
            }),
        constant in any::<bool>(),
    ) {
        let row = Registry::get().proc(function).unwrap();
        let mut rows = rows;
        if constant && row.args.len() == 2 {
            let last = rows[0][1].clone();
            rows.iter_mut().for_each(|r| r[1] = last.clone());
        }
        let (session, catalog) = (SessionInfo::neutral(), CatalogSnapshot::default());
        let call = CallContext::new(&session, &catalog);
let cx = call.kernel(&row.args, row.ret);
        let kernel = kernels::scalar(function).unwrap();
        let expected: Vec<String> = rows.iter().map(|args| match args.iter().any(Datum::is_null) {
            true => show(Ok(Datum::Null)),
            false => show(kernel(&cx, args)),
        }).collect();
        let args: Vec<Arg> = row.args.iter().enumerate().map(|(i, ty)| {
            let values: Vec<Datum> = rows.iter().map(|r| r[i].clone()).collect();
            match constant && i == 1 {
                true => column(&values[..1], *ty, true),
                false => column(&values, *ty, false),
            }
        }).collect();
        match (find(function).unwrap().run)(&args, rows.len()) {
            Ok(array) => {
                let reader = ColumnReader::new(&array, row.ret).unwrap();
                let found: Vec<String> = (0..rows.len()).map(|at| show(reader.get(at))).collect();
                prop_assert_eq!(found, expected, "{}", row.src);
            }
            // One row's error ends the batch.
            Err(error) => prop_assert!(expected.contains(&error.code().code().to_owned())),
        }
    }
}
