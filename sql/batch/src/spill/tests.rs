//! Compares spilled joins with DataFusion's joins under unlimited memory.

use super::*;
use datafusion::arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringViewArray};
use datafusion::arrow::datatypes::Int64Type;
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::{JoinType, NullEquality};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, lit};
use datafusion::physical_plan::collect_partitioned;
use datafusion::physical_plan::execution_plan::reset_plan_states;
use datafusion::physical_plan::joins::{HashJoinExecBuilder, PartitionMode};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::prelude::SessionConfig;
use std::collections::BTreeMap;

const PARTITIONS: usize = 2;
/// Less than either side takes.
const MEMORY: usize = 3 << 20;

fn key() -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new("key", 0))
}

/// Rows of a key and a text of 2 KB.
fn side(rows: i64, partitions: usize, key_of: impl Fn(i64) -> Option<i64>) -> Plan {
    let batch = |from: i64| {
        let keys: ArrayRef = Arc::new((from..from + 100).map(&key_of).collect::<Int64Array>());
        let texts = StringViewArray::from_iter_values((from..from + 100).map(|row| format!("{row:<2000}")));
        RecordBatch::try_from_iter_with_nullable([("key", keys, true), ("text", Arc::new(texts.gc()), true)])
            .unwrap()
    };
    let mut batches = vec![vec![]; partitions];
    (0..rows).step_by(100).enumerate().for_each(|(at, from)| batches[at % partitions].push(batch(from)));
    MemorySourceConfig::try_new_exec(&batches, batches[0][0].schema(), None).unwrap()
}

async fn hashed(plan: Plan) -> Plan {
    let (schema, by_key) = (plan.schema(), Partitioning::Hash(vec![key()], PARTITIONS));
    let plan = Arc::new(RepartitionExec::try_new(plan, by_key).unwrap());
    let batches = collect_partitioned(plan, context(usize::MAX)).await.unwrap();
    MemorySourceConfig::try_new_exec(&batches, schema, None).unwrap()
}

fn context(memory: usize) -> Arc<TaskContext> {
    let runtime = RuntimeEnvBuilder::new().with_memory_limit(memory, 1.0).build_arc().unwrap();
    let config = SessionConfig::new().with_target_partitions(PARTITIONS).with_batch_size(100);
    Arc::new(TaskContext::default().with_runtime(runtime).with_session_config(config))
}

/// Shows a value without the padding that all texts have. One comparison removes it, where trimming would visit each character.
fn value(column: &ArrayRef, row: usize) -> String {
    const PADDING: &[u8] = &[b' '; 1990];
    let mut text = array_value_to_string(column, row).unwrap();
    if text.as_bytes().ends_with(PADDING) {
        text = text[..text.len() - PADDING.len()].to_owned();
    }
    text + "|"
}

async fn rows(plan: &Plan, memory: usize) -> DfResult<Vec<String>> {
    let batches = collect_partitioned(reset_plan_states(plan.clone())?, context(memory)).await?;
    let mut rows = vec![];
    for batch in batches.iter().flatten() {
        rows.extend(
            (0..batch.num_rows()).map(|row| batch.columns().iter().map(|it| value(it, row)).collect()),
        );
    }
    rows.sort();
    Ok(rows)
}

fn join(left: &Plan, right: &Plan, kind: JoinType, mode: PartitionMode) -> HashJoinExecBuilder {
    HashJoinExecBuilder::new(left.clone(), right.clone(), vec![(key(), key())], kind)
        .with_partition_mode(mode)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_join_gives_the_same_rows_in_parts() {
    use JoinType::*;
    let left = side(3000, 1, |row| (row % 200 != 0).then_some(row / 2));
    // About as long, so that in some parts the sides change places.
    let right = side(3000, PARTITIONS, |row| (row % 300 != 0).then_some(500 + row / 2));
    let (left_hashed, right_hashed) = (hashed(left.clone()).await, hashed(right.clone()).await);
    for kind in [Inner, Left, Right, Full, LeftSemi, RightSemi, LeftAnti, RightAnti, LeftMark, RightMark] {
        for (join, nulls) in [
            (join(&left, &right, kind, PartitionMode::CollectLeft), NullEquality::NullEqualsNothing),
            (join(&left, &right, kind, PartitionMode::CollectLeft), NullEquality::NullEqualsNull),
            (
                join(&left_hashed, &right_hashed, kind, PartitionMode::Partitioned),
                NullEquality::NullEqualsNothing,
            ),
        ] {
            let plain = join.with_null_equality(nulls).build_exec().unwrap();
            let (spilling, expected) =
                (with_spilling_joins(plain.clone()).unwrap(), rows(&plain, usize::MAX).await.unwrap());
            assert!(rows(&plain, MEMORY).await.is_err());
            assert!(rows(&spilling, MEMORY).await.unwrap() == expected, "{kind} {nulls:?}");
            assert!(rows(&spilling, usize::MAX).await.unwrap() == expected, "{kind} {nulls:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_arrive_in_the_declared_partitions() {
    let by_key = Partitioning::Hash(vec![key()], PARTITIONS);
    // The texts are added afterwards: rows that wait in the repartition would take the join's memory, depending on timing.
    let keys = Arc::new(ProjectionExec::try_new([(key(), "key".to_owned())], side(3000, 1, Some)).unwrap());
    let hashed = Arc::new(RepartitionExec::try_new(keys, by_key).unwrap());
    let columns = [(key(), "key".to_owned()), (lit(" ".repeat(2000)), "text".to_owned())];
    let right: Plan = Arc::new(ProjectionExec::try_new(columns, hashed).unwrap());
    let plain = join(&side(3000, 1, Some), &right, JoinType::RightSemi, PartitionMode::CollectLeft)
        .build_exec()
        .unwrap();
    let mut places = vec![];
    for (plan, memory) in [(plain.clone(), usize::MAX), (with_spilling_joins(plain).unwrap(), MEMORY)] {
        let partitions =
            collect_partitioned(reset_plan_states(plan).unwrap(), context(memory)).await.unwrap();
        let mut place = BTreeMap::new();
        for (at, batch) in
            partitions.iter().enumerate().flat_map(|(at, all)| all.iter().map(move |it| (at, it)))
        {
            place.extend(batch.column(0).as_primitive::<Int64Type>().values().iter().map(|key| (*key, at)));
        }
        places.push(place);
    }
    assert!(places[0].len() == 3000 && places[0] == places[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_key_is_too_much_only_if_both_sides_are_full_of_it() {
    let spilling = |left: &Plan, right: &Plan| {
        with_spilling_joins(
            join(left, right, JoinType::LeftSemi, PartitionMode::CollectLeft).build_exec().unwrap(),
        )
        .unwrap()
    };
    let (same, different, nulls) = (side(3000, 1, |_| Some(7)), side(3000, 1, Some), side(3000, 1, |_| None));
    assert_eq!(rows(&spilling(&same, &different), MEMORY).await.unwrap().len(), 3000);
    assert!(rows(&spilling(&nulls, &nulls), MEMORY).await.unwrap().is_empty());
    let rejection = rows(&spilling(&same, &same), MEMORY).await.unwrap_err();
    assert!(matches!(rejection.find_root(), DataFusionError::ResourcesExhausted(_)), "{rejection}");
}
