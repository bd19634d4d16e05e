use super::external::Sorter;
use super::merge::OUTPUT_BYTES;
use crate::leaf::adapt_df;
use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringViewArray, UInt64Array};
use datafusion::arrow::datatypes::UInt64Type;
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use futures::{TryStreamExt, stream};
use std::sync::Arc;

/// Mostly up to 4 kB. One is longer than any batch.
fn text_of(key: u64) -> String {
    format!("{key:08}").repeat(if key == 77 { 400_000 } else { key as usize % 500 })
}

fn batch_of(keys: &[u64]) -> RecordBatch {
    let texts = StringViewArray::from_iter_values(keys.iter().copied().map(text_of));
    let keys: ArrayRef = Arc::new(UInt64Array::from(keys.to_vec()));
    RecordBatch::try_from_iter([("key", keys), ("text", Arc::new(texts))]).unwrap()
}

/// Checks the sort of a permutation, and returns how many files it wrote.
async fn files_of_sort(rows: u64, batch_rows: usize, memory: usize) -> usize {
    let runtime = RuntimeEnvBuilder::new().with_memory_limit(memory, 1.0).build_arc().unwrap();
    let (context, spills) = (TaskContext::default().with_runtime(runtime), ExecutionPlanMetricsSet::new());
    let (keys, schema) = (Vec::from_iter((0..rows).map(|n| n * 7919 % rows)), batch_of(&[]).schema());
    let batches = Vec::from_iter(keys.chunks(batch_rows).chain([&[][..]]).map(batch_of).map(Ok));
    let order = [PhysicalSortExpr::new_default(col("key", &schema).unwrap())].into();
    let sorter = Sorter::new(schema.clone(), order, &spills, &context);
    let (mut sorted, mut expected) =
        (sorter.sort(adapt_df(schema, stream::iter(batches))).await.unwrap(), 0..rows);
    assert!(context.memory_pool().reserved() <= memory + (7 << 20));
    while let Some(batch) = sorted.try_next().await.unwrap() {
        assert!(batch.num_rows() == 1 || batch.get_array_memory_size() < 2 * OUTPUT_BYTES);
        let keys = batch.column(0).as_primitive::<UInt64Type>().values();
        for (key, text) in keys.iter().zip(batch.column(1).as_string_view()) {
            assert_eq!((Some(*key), text), (expected.next(), Some(&*text_of(*key))));
        }
    }
    assert_eq!((expected.next(), context.memory_pool().reserved()), (None, 0));
    spills.clone_inner().spill_count().unwrap()
}

#[tokio::test]
async fn what_fits_stays_in_memory() {
    for (rows, batch_rows, memory) in [(0, 1, 0), (50, 1, 0), (9000, 9000, 1 << 30), (9000, 7, 1 << 30)] {
        assert_eq!(files_of_sort(rows, batch_rows, memory).await, 0);
    }
}

#[tokio::test]
async fn a_sort_needs_no_free_memory() {
    // Each batch makes a run. Of 31, 16 are merged early; of 47, twice 16 and at the end two more.
    for (runs, files) in [(1, 1), (16, 17), (31, 32), (47, 50)] {
        assert_eq!(files_of_sort(runs * 1500, 1500, 0).await, files);
    }
    assert!(files_of_sort(20_001, 100, 16 << 20).await > 1);
}
