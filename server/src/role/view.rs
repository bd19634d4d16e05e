//! The cluster as SQL sees it: rows for its views, followers for its reads, and the feature gate.

use crate::node::Node;
use crate::store::Store;
use cluster::NodeId;
use cluster::NodeStatus;
use cluster::descriptor::Role;
use cluster::members::MemberState;
use cluster::net::{FeatureGateError, Net};
use futures::FutureExt;
use futures::future::BoxFuture;
use sql::catalog::{Feature, Requirements};
use sql::node::SqlOptions;
use sql::shared::{Cluster, NodeRole, NodeRow, RangeRow, Stream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use storage::engine::{Engine as _, Snapshot as _};

struct View {
    cluster: Arc<cluster::Node>,
    net: Option<Arc<Net>>,
    store: Arc<Store>,
    /// Followers are chosen round-robin.
    dialed: AtomicUsize,
}

pub(super) fn sql_options(node: &Node) -> SqlOptions {
    let (cluster, net, store) = (node.cluster.clone(), node.net.clone(), node.store.clone());
    let view = Arc::new(View { cluster, net, store, dialed: AtomicUsize::new(0) });
    SqlOptions {
        memory_bytes: node.budget.shared,
        limit_bytes: node.budget.all,
        requirements: view.clone(),
        cluster: view,
        backups: None,
    }
}

impl View {
    fn readers(&self) -> Vec<NodeId> {
        let is_active = |id| {
            self.cluster.members().all().get(id).is_some_and(|member| member.state == MemberState::Active)
        };
        let followers = self.cluster.followers();
        followers
            .iter()
            .filter(|(id, follower)| follower.is_caught_up() && is_active(*id))
            .map(|(id, _)| *id)
            .collect()
    }
}

impl Cluster for View {
    fn nodes(&self) -> Vec<NodeRow> {
        self.cluster.status().into_iter().map(node_row).collect()
    }

    fn ranges(&self) -> Vec<RangeRow> {
        let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
        let (engine, leader) = (self.cluster.engine(), self.cluster.leader().map(|leader| leader.id().0));
        let row = |range: Arc<cluster::Descriptor>| RangeRow {
            id: range.range.0,
            start_key: range.spans.first().map(|span| span.lo.clone()).unwrap_or_default(),
            end_key: range.spans.last().map(|span| span.hi.clone()).unwrap_or_default(),
            leader,
            voters: ids(range.voters()),
            learners: ids(range.nodes(&[Role::Learner, Role::Outgoing])),
            applied_index: engine
                .snapshot()
                .state(range.range)
                .ok()
                .flatten()
                .map_or(0, |state| state.applied),
            bytes: range.spans.iter().map(|span| engine.approx_bytes(span).ok()).sum(),
        };
        self.cluster.ranges().all().into_values().map(row).collect()
    }

    fn follower(&self) -> BoxFuture<'static, Option<(u64, Box<dyn Stream>)>> {
        let (net, mut readers) = (self.net.clone(), self.readers());
        let first = self.dialed.fetch_add(1, Relaxed).checked_rem(readers.len()).unwrap_or(0);
        readers.rotate_left(first);
        async move {
            for id in readers {
                if let Ok(link) = net.as_ref()?.query_link(id).await {
                    return Some((id.0, Box::new(link) as Box<dyn Stream>));
                }
            }
            None
        }
        .boxed()
    }

    fn has_follower(&self) -> bool {
        !self.readers().is_empty()
    }
}

fn node_row(status: NodeStatus) -> NodeRow {
    let reported = |text: String| Some(text).filter(|text| !text.is_empty());
    let roles = [NodeRole::Leader, NodeRole::Voter, NodeRole::Learner, NodeRole::Changing];
    NodeRow {
        id: status.id.0,
        address: reported(status.address),
        sql_address: reported(status.sql_address),
        locality: status.locality.to_string(),
        state: status.state.name().to_owned(),
        role: roles.into_iter().find(|role| role.name() == status.role).unwrap_or(NodeRole::None),
        live: status.live.unwrap_or(false),
        lag: status.lag,
        is_caught_up: status.caught_up == Some(true),
        version: reported(status.version).or_else(|| Some(cluster::version::full().to_owned())),
        clock_offset_ms: status.clock_offset_ms,
    }
}

impl Requirements for View {
    /// In the middle of an upgrade nothing is written that a node could not read when it comes to lead.
    fn require(&self, feature: &'static Feature) -> storage::Result<()> {
        match (&self.net, self.cluster.leader()) {
            (Some(net), Some(leader)) => net.require(&leader, feature.name).map_err(|error| match error {
                FeatureGateError::Unknown(node) => {
                    storage::Error::NewerThanNode { feature: feature.name, node: node.0 }
                }
                FeatureGateError::Propose(error) => storage::Error::Engine(error.to_string()),
            })?,
            // A session that has outlived its lease commits nothing.
            (Some(_), None) if !self.cluster.members().features().contains(feature.name) => return Ok(()),
            _ => {}
        }
        self.store.require(feature)
    }
}

impl std::fmt::Debug for View {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the cluster from node {}", self.cluster.id().0)
    }
}
