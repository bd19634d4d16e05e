//! Lookup joins. Once the build side of a hash join has been gathered (`spill`), and before its probe side starts, the join
//! offers its keys to the scans that the probe keys come from. Each scan decides by cost whether it reads by them
//! (`scan::lookup`), and one in `Deferred` tasks filters by them. So does a large scan, by a `KeySet`.
//! The join itself runs as it was planned.

use super::distribute::Deferred;
use super::env::QueryEnv;
use super::key::key_type;
use super::scan::{KeySet, ScanExec};
use super::unary::UnaryExec;
use super::wrap::{self, Plan, WrapExec};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{JoinType, NullEquality, Result as DfResult};
use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};
use datafusion::physical_plan::union::UnionExec;
use datafusion_distributed::{BroadcastExec, NetworkBoundaryExt};
use sql_types::Oid;
use std::sync::Arc;

/// A larger build side offers only a `KeySet`: its keys would be held outside the query's memory.
const MAX_BUILD_ROWS: usize = 65_536;
/// A short query gives up the written order of a join for a table of so many rows, and so many times those of the other side.
const MIN_TABLE_ROWS: f64 = 1000.0;
const MIN_RATIO: f64 = 20.0;

/// Offers the keys of `build`, which are all rows of the join's build side.
pub(super) fn offer_keys(join: &HashJoinExec, build: &[RecordBatch]) -> DfResult<()> {
    let rows: usize = build.iter().map(RecordBatch::num_rows).sum();
    if !needs_only_matches(join, *join.join_type()) {
        return Ok(());
    }
    for (build_key, probe_key) in join.on().iter().filter(|(key, _)| !is_volatile(key)) {
        let scans = scans_of(join.right(), probe_key, None);
        let large: Vec<_> = scans.iter().filter(|(scan, _)| scan.wants_key_sets()).collect();
        let has_set = !large.is_empty() && build_key.data_type(&join.left().schema())?.is_integer();
        if !has_set && (scans.is_empty() || rows > MAX_BUILD_ROWS) {
            continue;
        }
        let keys = build.iter().map(|batch| build_key.evaluate(batch)?.into_array(batch.num_rows()));
        let keys = keys.collect::<DfResult<Vec<_>>>()?;
        if let Some(set) = has_set.then(|| KeySet::of(&keys)).flatten().map(Arc::new) {
            large.into_iter().for_each(|(scan, output)| scan.offer_set(*output, set.clone()));
        }
        if rows <= MAX_BUILD_ROWS {
            scans.into_iter().for_each(|(scan, output)| scan.offer(output, keys.clone()));
        }
    }
    Ok(())
}

/// Whether a join would offer its keys to a scan if its probe side were `probe`.
pub(super) fn offers_keys(join: &HashJoinExec, probe: &Plan) -> bool {
    needs_only_matches(join, *join.join_type())
        && join.on().iter().any(|(build, key)| {
            !is_volatile(build)
                && scans_of(probe, key, None)
                    .iter()
                    .any(|(scan, output)| scan.plan().filters_by_keys(*output))
        })
}

/// The scans that will probably read by the keys of a join, and not from end to end; each with the number of keys.
pub(super) fn likely_lookups<'p>(
    plan: &'p Plan,
    env: &QueryEnv,
) -> sql_types::Result<Vec<(&'p ScanExec, usize)>> {
    let (mut found, mut left) = (vec![], vec![plan]);
    while let Some(node) = left.pop() {
        left.extend(node.children());
        let join =
            node.downcast_ref::<HashJoinExec>().filter(|join| needs_only_matches(join, *join.join_type()));
        let Some((join, keys)) = join.and_then(|join| Some((join, estimated_rows(join.left())?))) else {
            continue;
        };
        for (scan, output) in join.on().iter().flat_map(|(_, key)| indexed_scans_of(join.right(), key)) {
            if keys <= MAX_BUILD_ROWS && scan.plan().prefers_lookup(output, keys as f64, env)? {
                found.push((scan, keys));
            }
        }
    }
    Ok(found)
}

fn estimated_rows(plan: &Plan) -> Option<usize> {
    let statistics = StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    statistics.num_rows.get_value().copied()
}

/// Whether a probe row without an equal key on the build side has no effect on a join of that type.
fn needs_only_matches(join: &HashJoinExec, kind: JoinType) -> bool {
    use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi, RightSemi};
    matches!(kind, Inner | Left | LeftSemi | LeftAnti | LeftMark | RightSemi)
        && !join.null_aware
        && join.null_equality() == NullEquality::NullEqualsNothing
}

fn indexed_scans_of<'p>(plan: &'p Plan, value: &Arc<dyn PhysicalExpr>) -> Vec<(&'p ScanExec, usize)> {
    scans_of(plan, value, None).into_iter().filter(|(scan, output)| scan.plan().is_indexed(*output)).collect()
}

/// Whether a value of a plan's rows comes from a table that is worth lookups by that value.
pub(super) fn has_large_indexed_scan(plan: &Plan, value: &Arc<dyn PhysicalExpr>) -> bool {
    indexed_scans_of(plan, value).iter().any(|(scan, _)| scan.plan().size.all >= MIN_TABLE_ROWS)
}

/// The scans that a value of a plan's rows comes from, with its place in their output. A row that such a scan leaves out changes
/// no row of the plan that has another value. `keyed` is the type as which the join hashes its key (`crate::key`), if it does.
fn scans_of<'p>(
    plan: &'p Plan,
    value: &Arc<dyn PhysicalExpr>,
    keyed: Option<Oid>,
) -> Vec<(&'p ScanExec, usize)> {
    if let Some(ty @ (Oid::NUMERIC | Oid::BPCHAR)) =
        value.downcast_ref::<ScalarFunctionExpr>().and_then(|call| key_type(call.fun()))
    {
        return scans_of(plan, value.children()[0], Some(ty));
    }
    if let Some(cast) = value.downcast_ref::<CastExpr>().filter(|cast| *cast.cast_type() == DataType::Int64) {
        return scans_of(plan, cast.expr(), keyed);
    }
    value.downcast_ref::<Column>().map_or(vec![], |column| scans_of_column(plan, column.index(), keyed))
}

fn scans_of_column(plan: &Plan, at: usize, keyed: Option<Oid>) -> Vec<(&ScanExec, usize)> {
    if plan.fetch().is_some() {
        vec![]
    } else if let Some(scan) = plan.downcast_ref::<ScanExec>() {
        // A `varchar` that is compared as a `char(n)` has another equality than its index.
        let own = scan.plan().output_type(at);
        let fits = keyed.map_or(own != Oid::NUMERIC, |ty| ty == own);
        (fits && scan.plan().takes_keys(at)).then_some((scan, at)).into_iter().collect()
    } else if let Some(deferred) = plan.downcast_ref::<WrapExec<Deferred>>() {
        scans_of_column(&deferred.wrapping.plan, at, keyed)
    } else if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        scans_of(projection.input(), &projection.expr()[at].expr, keyed)
    } else if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        scans_of_column(filter.input(), filter.projection().as_ref().map_or(at, |columns| columns[at]), keyed)
    } else if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        let is_plain = !aggregate.group_expr().has_grouping_set() && aggregate.limit_options().is_none();
        let key = aggregate.group_expr().expr().get(at).filter(|_| is_plain);
        key.map_or(vec![], |(key, _)| scans_of(aggregate.input(), key, keyed))
    } else if let Some(join) = plan.downcast_ref::<HashJoinExec>() {
        preserved_side(join, at).map_or(vec![], |(side, at)| scans_of_column(side, at, keyed))
    } else if plan.is::<UnionExec>()
        || plan.is::<RepartitionExec>()
        || plan.is::<CoalescePartitionsExec>()
        || plan.is::<CooperativeExec>()
        || plan.is::<BroadcastExec>()
        || plan.is_network_boundary()
        || plan.name() == wrap::NAME
        || plan.downcast_ref::<UnaryExec>().is_some_and(UnaryExec::passes_join_keys)
    {
        plan.children().into_iter().flat_map(|input| scans_of_column(input, at, keyed)).collect()
    } else {
        vec![]
    }
}

/// The input of a join that one of its columns comes from, and its place there. `None`: the join may put nulls in its place.
pub(super) fn preserved_side(join: &HashJoinExec, at: usize) -> Option<(&Plan, usize)> {
    use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightMark, RightSemi};
    let at = join.projection.as_ref().map_or(at, |columns| columns[at]);
    let [left, right] = [join.left(), join.right()].map(|side| side.schema().fields().len());
    match join.join_type() {
        Inner | Left | LeftSemi | LeftAnti | LeftMark if at < left => Some((join.left(), at)),
        Inner | Right if at >= left => Some((join.right(), at - left)),
        RightSemi | RightAnti | RightMark if at < right => Some((join.right(), at)),
        _ => None,
    }
}

/// DataFusion does not choose the build sides of a short query, whose rows keep their written order. This rule swaps those
/// where a table would be hashed that a few rows could look up instead.
#[derive(Debug)]
pub(super) struct LookupSides;

impl PhysicalOptimizerRule for LookupSides {
    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> DfResult<Plan> {
        if config.optimizer.join_reordering {
            return Ok(plan);
        }
        let swapped = plan.transform_up(|node| match node.downcast_ref::<HashJoinExec>() {
            Some(join) if is_better_swapped(join) => {
                join.swap_inputs(*join.partition_mode()).map(Transformed::yes)
            }
            _ => Ok(Transformed::no(node)),
        });
        Ok(swapped?.data)
    }

    fn name(&self) -> &str {
        "lookup_sides"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn is_better_swapped(join: &HashJoinExec) -> bool {
    let scans = join.on().iter().flat_map(|(key, _)| indexed_scans_of(join.left(), key));
    let table = scans.map(|(scan, _)| scan.plan().size.all).fold(0.0, f64::max);
    if table < MIN_TABLE_ROWS || !needs_only_matches(join, join.join_type().swap()) {
        return false;
    }
    let sides = estimated_rows(join.left()).zip(estimated_rows(join.right()));
    sides.is_some_and(|(build, probe)| probe < build && probe as f64 * MIN_RATIO <= table)
}
