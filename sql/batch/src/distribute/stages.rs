//! From a plan for one node to one with stages.

use super::codec::Codec;
use super::coordinator::Coordinator;
use super::place::{Placer, Rules};
use super::scope::Scope;
use super::shares::{Shares, TableScan};
use crate::aggregate::{HashedGroups, SpillingGroups};
use crate::env::QueryEnv;
use crate::evaluate::Evaluate;
use crate::lookup::likely_lookups;
use crate::physical::{Planned, with_memory_wrappers};
use crate::scan::{ScanExec, max_rows};
use crate::sort::{ExternalSort, Merge};
use crate::spill::{Spill, Table};
use crate::unary::UnaryExec;
use crate::width::WidthCheck;
use crate::wrap::{Plan, WrapExec, Wrapping};
use cluster::proto::tasks::Open;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::prelude::SessionConfig;
use datafusion_distributed::{NetworkBoundaryExt, Stage};
use sql_runtime::remote::{Peer, context_of, transaction_of};
use sql_runtime::resources::engine::Threads;
use sql_runtime::resources::error::from_df;
use sql_runtime::resources::threads::Priority;
use sql_types::Result;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A shuffle has a stream between every two nodes.
const MAX_NODES: usize = 32;
/// Tasks are cheaper than looking up more keys on other nodes.
const MAX_REMOTE_LOOKUPS: usize = 100;

/// The plan with its large scans, and what can follow them, on all nodes; or the plan as it is.
pub(crate) async fn with_stages(planned: Planned, env: &Arc<QueryEnv>, is_measured: bool) -> Result<Planned> {
    let is_parallel = planned.threads == Threads::All;
    let Some(scope) = env.scope.get().filter(|scope| scope.is_forced || is_parallel) else {
        return Ok(planned);
    };
    let peers = scope.peers();
    let scans = if peers.is_empty() { vec![] } else { divisible_scans(&planned.plan, scope, env)? };
    let nodes = nodes_for(&scans, scope.service.workers.host.id(), &peers);
    let Some(modes) = env.info.locks.identity.modes().filter(|_| nodes.len() > 1 && !scans.is_empty()) else {
        return Ok(planned);
    };
    let mut shares = Shares::divide(scans, &nodes, !is_parallel, scope, env).await?;
    let config = env.session.node.engine.session(planned.threads).config();
    let rules = Rules::new(scope, env, nodes.len(), planned.threads);
    let Some(plan) =
        cut(&planned.plan, Placer::new(rules, &Codec::new(env), &mut shares), config).map_err(from_df)?
    else {
        return Ok(planned);
    };
    let Some(snapshot) = scope.snapshot(env).await? else { return Ok(planned) };
    let settings = env.info.settings.all_chosen().map(|(name, value)| (name.clone(), value.clone()));
    let open = Open {
        build: super::service::build(),
        context: Some(context_of(&env.info, &env.catalog, settings.collect())),
        transaction: Some(transaction_of(&env.info, modes)),
        snapshot: Some(snapshot),
        is_urgent: planned.priority(env) == Priority::Normal,
        is_parallel,
        max_rows: max_rows(&plan),
    };
    let coordinator = Coordinator::new(env, nodes, shares, open, is_measured);
    Ok(Planned { plan: coordinator.over(plan), ..planned })
}

fn divisible_scans(plan: &Plan, scope: &Scope, env: &QueryEnv) -> Result<Vec<TableScan>> {
    let (mut scans, mut left) = (vec![], vec![plan]);
    let lookups = if scope.is_forced { vec![] } else { likely_lookups(plan, env)? };
    while let Some(node) = left.pop() {
        if let Some(scan) = node.downcast_ref::<ScanExec>() {
            let keys =
                lookups.iter().filter(|(other, _)| std::ptr::eq(*other, scan)).map(|(_, keys)| *keys).min();
            let is_cheaper =
                |table: &TableScan| keys.is_none_or(|keys| table.is_remote && keys > MAX_REMOTE_LOOKUPS);
            scans.extend(TableScan::of(scan, scope, env).filter(is_cheaper));
        }
        // A network boundary is read once.
        if !node.downcast_ref::<UnaryExec>().is_some_and(UnaryExec::reruns_input) {
            left.extend(node.children());
        }
    }
    Ok(scans)
}

/// Ascending, so that a node gets the same keys from every coordinator and finds their columns in its cache. A node of another
/// region takes part only for rows that no node of this one stores.
fn nodes_for(scans: &[TableScan], own: u64, peers: &[Peer]) -> Vec<u64> {
    let near = peers.iter().filter(|peer| peer.is_in_region).map(|peer| peer.id);
    let mut nodes: BTreeSet<u64> = near.take(MAX_NODES / 2).chain([own]).collect();
    for replicas in scans.iter().flat_map(TableScan::replicas) {
        if nodes.len() < MAX_NODES && !replicas.iter().any(|node| nodes.contains(node)) {
            let holders = peers.iter().filter(|peer| replicas.contains(&peer.id));
            nodes.extend(holders.max_by_key(|peer| peer.is_in_region).map(|peer| peer.id));
        }
    }
    let room = MAX_NODES - nodes.len();
    let others = peers.iter().filter(|peer| peer.is_in_region && !nodes.contains(&peer.id));
    let others: Vec<u64> = others.take(room).map(|peer| peer.id).collect();
    nodes.extend(others);
    nodes.into_iter().collect()
}

/// `None`: no operator is worth moving.
fn cut(plan: &Plan, placer: Placer<'_>, config: &SessionConfig) -> DfResult<Option<Plan>> {
    let mut stages = 0;
    let numbered = placer.place_all(&without_memory_wrappers(plan.clone())?)?.transform_up(|node| {
        let Some(boundary) = node.as_network_boundary() else { return Ok(Transformed::no(node)) };
        let Stage::Local(mut stage) = boundary.input_stage().clone() else {
            return Ok(Transformed::no(node));
        };
        stages += 1;
        stage.num = stages;
        Ok(Transformed::yes(boundary.with_input_stage(Stage::Local(stage))? as Plan))
    })?;
    (stages > 0).then(|| with_memory_wrappers(numbered.data, config)).transpose()
}

/// They have to stay next to their operators, so they are put back after the cut.
fn without_memory_wrappers(plan: Plan) -> DfResult<Plan> {
    let bare = plan.transform_up(|node| {
        let is_wrapper = node.is::<WrapExec<Spill>>()
            || node.is::<WrapExec<Table>>()
            || node.is::<WrapExec<ExternalSort>>()
            || node.is::<WrapExec<SpillingGroups>>()
            || node.is::<WrapExec<HashedGroups>>()
            || node.is::<WrapExec<Evaluate>>()
            || node.is::<WrapExec<WidthCheck>>()
            || node.is::<WrapExec<Merge>>();
        Ok(if is_wrapper { Transformed::yes(node.children()[0].clone()) } else { Transformed::no(node) })
    });
    Ok(bare?.data)
}
