//! The cluster as SQL sees it: rows for its views, and followers for its reads.

use crate::checks::{self, Checker};
use crate::history::{History, remote};
use crate::spread::{Balancer, MetaLeaderClient};
use crate::store::Store;
use cluster::descriptor::Role;
use cluster::members::MemberState;
use cluster::net::{LostRange, Net, Rejection, Status};
use cluster::proto::history::{Page, Request};
use cluster::{NodeId, NodeStatus, Route, SpanSet};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use sql::node::SqlOptions;
use sql::privilege::disclosure::Viewer;
use sql::shared::peers::block_on;
use sql::shared::{CheckRow, Cluster, NodeRole, NodeRow, RangeRow, Recorder, Stream};
use sql::{SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use storage::engine::{ApplyState, RangeId};

/// Who knows where ranges are led and sessions run.
pub(super) enum Source {
    MetaLeader(Arc<Balancer>),
    Gateway(MetaLeaderClient),
    /// No statement that a follower reads for another node asks.
    Replica,
}

struct View {
    source: Source,
    cluster: Arc<cluster::Node>,
    net: Option<Arc<Net>>,
    store: Arc<Store>,
    history: Arc<History>,
    checker: Arc<Checker>,
    vectors: Arc<sql::vector_index::VectorStore>,
    /// Followers are chosen round-robin.
    dialed: AtomicUsize,
}

pub(super) fn sql_options(role: &super::Role, source: Source) -> SqlOptions {
    let node = &role.node;
    let (cluster, net, store) = (node.cluster.clone(), node.net.clone(), node.store.clone());
    let view = Arc::new(View {
        source,
        cluster,
        net,
        store,
        history: node.history.clone(),
        checker: role.checker.clone(),
        vectors: node.vectors.store().clone(),
        dialed: AtomicUsize::new(0),
    });
    SqlOptions {
        memory: node.budget.shared.clone(),
        columnar_builds: role.columnar_builds.clone(),
        limit_bytes: node.budget.all,
        release_memory: crate::allocator::release_free_pages,
        cluster: view,
        backups: None,
        tasks: role.tasks.clone().map(|tasks| tasks as _),
        vectors: Some(node.vectors.store().clone()),
        locale: Default::default(),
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
        match &self.source {
            Source::MetaLeader(balancer) => balancer.nodes(),
            Source::Gateway(client) => client.nodes(),
            Source::Replica => node_rows(&self.cluster),
        }
    }

    fn ranges(&self) -> Vec<RangeRow> {
        let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
        let meta_leader = self.cluster.leader_id().map(|node| node.0);
        let status = match &self.source {
            Source::MetaLeader(balancer) => balancer.status(),
            Source::Gateway(client) => client.status(),
            Source::Replica => Default::default(),
        };
        let row = |range: Arc<cluster::Descriptor>| RangeRow {
            id: range.range.0,
            start_key: range.spans.first().map(|span| span.lo.clone()).unwrap_or_default(),
            end_key: range.spans.last().map(|span| span.hi.clone()).unwrap_or_default(),
            leader: status
                .leaders
                .get(&range.range.0)
                .copied()
                .or(meta_leader.filter(|_| !range.is_placed())),
            commits_per_second: status.loads.get(&range.range.0).copied().unwrap_or(0.0),
            voters: ids(range.voters()),
            learners: ids(range.nodes(&[Role::Learner, Role::Outgoing])),
            applied_index: self.cluster.known_state(range.range).map_or(0, |state| state.applied),
            bytes: match status.placed.get(&range.range.0) {
                Some(placed) => placed.bytes,
                None => self.cluster.range_bytes(&range).ok(),
            },
            placed: status.placed.get(&range.range.0).cloned(),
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

    fn log_position(&self) -> u64 {
        match &self.source {
            Source::MetaLeader(balancer) => balancer.log_position(),
            Source::Gateway(client) => client.status().log_position(),
            Source::Replica => 0,
        }
    }

    fn log_files(&self) -> std::io::Result<Vec<(String, std::fs::Metadata)>> {
        self.store.log_files()
    }

    fn vector_index_bytes(&self, storage_id: u64, index: sql::Oid) -> u64 {
        self.vectors.file_bytes(storage_id, index)
    }

    fn disk_space(&self) -> Option<storage::vfs::DiskSpace> {
        self.store.disk_space()
    }

    fn has_full_disk(&self) -> bool {
        self.cluster.has_full_disk()
            || self.cluster.followers().values().any(|it| it.is_live && it.has_full_disk)
    }

    fn room_for_writes(&self) -> Option<u64> {
        let (voters, followers) =
            (self.cluster.ranges().get(cluster::keys::META)?.voters(), self.cluster.followers());
        // A voter that only restarts must not cost a slot, so a silent one counts once it is due to be replaced.
        let lacks_room = |node: &&cluster::NodeId| match followers.get(*node) {
            Some(follower) => follower.is_dead || follower.is_live && follower.has_full_disk,
            None => **node == self.cluster.id() && self.cluster.has_full_disk(),
        };
        // The others commit without a minority, and one of them takes over from a leader that is full.
        match voters.len() - voters.iter().filter(lacks_room).count() {
            with_room if with_room <= voters.len() / 2 => Some(0),
            1 => self.store.disk_space().map(|disk| disk.free),
            _ => None,
        }
    }

    fn node_id(&self) -> Option<u64> {
        Some(self.cluster.id().0)
    }

    fn recorder(&self) -> Option<&Recorder> {
        Some(&self.history.recorder)
    }

    fn history(&self, node: u64, request: Request) -> BoxFuture<'static, sql::Result<Page>> {
        match self.net.clone().filter(|_| node != self.cluster.id().0) {
            None => self.history.answer(request).map(Ok).boxed(),
            Some(net) => {
                let failed =
                    |error: std::io::Error| SqlError::new(SqlState::CONNECTION_FAILURE, error.to_string());
                self.history.ask(net, NodeId(node), request, remote::TIMEOUT).map_err(failed).boxed()
            }
        }
    }

    fn checks(&self, viewer: Viewer<'_>) -> sql::Result<Vec<CheckRow>> {
        Ok(checks::rows(&block_on(self.checker.ask_all(self.nodes()))?, viewer))
    }

    fn set_node_state(
        &self,
        node: u64,
        state: MemberState,
        may_shrink: bool,
    ) -> BoxFuture<'_, sql::Result<()>> {
        async move { self.net()?.request_state(NodeId(node), state, may_shrink).await.map_err(refused) }
            .boxed()
    }

    fn status(&self) -> BoxFuture<'_, sql::Result<Status>> {
        async move { self.net()?.request_status().await.map_err(refused) }.boxed()
    }

    fn recover_ranges(
        &self,
        lost_nodes: Vec<u64>,
        accepts_loss: bool,
        after_range: u64,
    ) -> BoxFuture<'_, sql::Result<(Vec<LostRange>, u64)>> {
        let lost_nodes = Vec::from_iter(lost_nodes.into_iter().map(NodeId));
        async move { self.net()?.request_recovery(lost_nodes, accepts_loss, after_range).await.map_err(refused) }.boxed()
    }

    fn move_leader(&self, range: u64, node: u64) -> BoxFuture<'_, sql::Result<()>> {
        let (range, node) = (RangeId(range), NodeId(node));
        match &self.source {
            Source::MetaLeader(balancer) => balancer.move_leader(range, node).boxed(),
            Source::Gateway(client) => client.move_leader(range, node).boxed(),
            Source::Replica => std::future::ready(Err(sql::txn_error(txn::Error::NotLeader))).boxed(),
        }
    }

    fn split_range(&self, parent: Route, given: SpanSet) -> BoxFuture<'_, sql::Result<()>> {
        async move { self.reach(parent, self.client()?.split(parent, &given).await?).await }.boxed()
    }

    fn move_spans(&self, source: Route, target: Route, spans: SpanSet) -> BoxFuture<'_, sql::Result<()>> {
        async move { self.reach(target, self.client()?.move_spans(source, target, &spans).await?).await }
            .boxed()
    }
}

impl View {
    fn net(&self) -> sql::Result<&Net> {
        self.net
            .as_deref()
            .ok_or_else(|| refused(Rejection::Never("this node is not in a cluster".to_owned())))
    }

    fn client(&self) -> sql::Result<&MetaLeaderClient> {
        match &self.source {
            Source::Gateway(client) => Ok(client),
            _ => Err(sql::txn_error(txn::Error::NotLeader)),
        }
    }

    /// If the replica is late, the caller finds the same descriptor and asks again.
    async fn reach(&self, route: Route, state: ApplyState) -> sql::Result<()> {
        let _ = self.cluster.reach(vec![(route.range, state)]).await;
        Ok(())
    }
}

/// 57P03 tells a command that its request may succeed later.
fn refused(rejection: Rejection) -> SqlError {
    match rejection {
        Rejection::Later(why) => SqlError::new(SqlState::CANNOT_CONNECT_NOW, why),
        Rejection::Never(why) => SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, why),
        other => SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, other.to_string()),
    }
}

/// The members, without what runs on them.
pub(crate) fn node_rows(cluster: &cluster::Node) -> Vec<NodeRow> {
    cluster.status().into_iter().map(node_row).collect()
}

fn node_row(status: NodeStatus) -> NodeRow {
    let reported = |text: String| Some(text).filter(|text| !text.is_empty());
    NodeRow {
        id: status.id.0,
        address: reported(status.address),
        sql_address: reported(status.sql_address),
        locality: status.locality.to_string(),
        state: status.state.name().to_owned(),
        role: NodeRole::named(&status.role),
        live: status.live.unwrap_or(false),
        lag: status.lag,
        is_caught_up: status.caught_up == Some(true),
        can_stop: status.can_stop,
        reason: status.reason,
        version: reported(status.version).or_else(|| Some(cluster::version::full().to_owned())),
        clock_offset_ms: status.clock_offset_ms,
        is_gateway: false,
        led_ranges: 0,
        sessions: 0,
    }
}

impl std::fmt::Debug for View {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the cluster from node {}", self.cluster.id().0)
    }
}
