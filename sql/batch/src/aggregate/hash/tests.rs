use super::keys::KeyTable;
use datafusion::arrow::array::{ArrayRef, BooleanArray, Int32Array, Int64Array, StringViewArray};
use datafusion::arrow::datatypes::Field;
use datafusion::scalar::ScalarValue;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::HashMap;
use std::sync::Arc;

fn row(columns: &[ArrayRef], at: usize) -> Vec<ScalarValue> {
    columns.iter().map(|column| ScalarValue::try_from_array(column, at).unwrap()).collect()
}

/// Compares the numbers and the keys with those of a map.
fn check(batches: impl IntoIterator<Item = Vec<ArrayRef>>) {
    let (mut table, mut model, mut numbers) = (None, HashMap::new(), vec![]);
    for columns in batches {
        let fields: Vec<_> =
            columns.iter().map(|it| Arc::new(Field::new("k", it.data_type().clone(), true))).collect();
        assert!(KeyTable::supports(&fields));
        table.get_or_insert_with(|| KeyTable::new(&fields)).number(&columns, &mut numbers).unwrap();
        assert_eq!(numbers.len(), columns[0].len());
        for (at, number) in numbers.iter().enumerate() {
            let next = model.len();
            assert_eq!(model.entry(row(&columns, at)).or_insert(next), number);
        }
    }
    let keys = table.unwrap().into_columns().unwrap();
    keys.iter().for_each(|column| column.to_data().validate_full().unwrap());
    assert_eq!(keys[0].len(), model.len());
    model.iter().for_each(|(key, number)| assert_eq!(&row(&keys, *number), key));
}

fn integers(keys: impl IntoIterator<Item = Option<i64>>) -> Vec<ArrayRef> {
    vec![Arc::new(Int64Array::from_iter(keys))]
}

#[test]
fn integers_keep_their_numbers_when_the_array_grows_or_is_given_up() {
    let run = |from: i64| integers((from..from + 1000).map(|key| (key % 97 != 0).then_some(key)));
    check([integers([None]), run(0), run(-5000), run(700), run(-5500), run(1 << 40), run(300)]);
    check((0..50).map(|batch| run(-900 * batch)));
    check([run(i64::MIN + 10), integers([Some(i64::MIN)]), integers([Some(i64::MAX)]), run(i64::MIN)]);
    check([run(i64::MAX - 1000), integers([Some(i64::MAX), None, Some(0)]), integers([])]);
}

#[test]
fn keys_of_several_columns_are_equal_by_their_values() {
    let mut random = StdRng::seed_from_u64(1);
    for distinct in [3, 40, 100_000] {
        check((0..12).map(|batch| {
            let mut values = |distinct: usize| -> Vec<_> {
                (0..2000).map(|_| Some(random.random_range(0..distinct)).filter(|it| it % 11 != 1)).collect()
            };
            // Long strings differ only behind the prefix of their views. Every other batch has none.
            let text = |value: usize| {
                format!("{value:0>width$}", width = value % if batch % 2 == 0 { 30 } else { 9 })
            };
            let mut texts =
                || Arc::new(StringViewArray::from_iter(values(distinct).into_iter().map(|it| it.map(text))));
            let columns: [ArrayRef; 4] = [
                texts(),
                texts(),
                Arc::new(Int32Array::from_iter(values(3).into_iter().map(|it| it.map(|it| -(it as i32))))),
                Arc::new(BooleanArray::from_iter(values(3).into_iter().map(|it| it.map(|it| it > 0)))),
            ];
            columns.iter().map(|column| column.slice(batch, 1900)).collect()
        }));
    }
}
