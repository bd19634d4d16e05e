//! The meta leader's part of `phantomdb restore --nodes` (`backup::PendingRestore`). No SQL runs before it has ended.
//!
//! 1. Wait for the nodes.
//! 2. Read a sample of the keys, split the empty ranges by it, and place them by the sizes that they will have.
//! 3. Load the rows. Each is written once to each replica of its range, and to no other node.

use super::Role;
use crate::backups::dropped_spans;
use crate::spread::{Balancer, SPREAD_RANGE_BYTES};
use backup::{PendingRestore, Repository, Source, Work};
use cluster::placement::Condition;
use sql::catalog::store::stored_catalogs;
use sql::node::{live_storage, placements, split_by_sample};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::engine::{Engine as _, RangeId};
use tokio::time::sleep;
use txn::{Placements, TxnDb};

/// A range gets so many sampled keys, and is half full then.
const KEYS_PER_RANGE: usize = 16;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Between two rounds of the placer, which replaces dead nodes during the load.
const PLACER_INTERVAL: Duration = Duration::from_secs(1);
/// After a failure that the operator may repair, such as a location that this node cannot read.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

type Failure = Box<dyn std::error::Error + Send + Sync>;

struct Restoring<'r> {
    role: &'r Role,
    db: &'r Arc<TxnDb>,
    balancer: &'r Balancer,
}

impl Role {
    /// What clients and operators are told while the restore has not ended.
    pub(crate) fn restore_progress(&self) -> Option<String> {
        if self.services().is_some() {
            return None;
        }
        let pending = self
            .pending_restore()
            .inspect_err(|error| tracing::warn!(%error, "the state of a restore"))
            .ok()??;
        let members = self.node.cluster.members().present().len();
        Some(match pending.percent() {
            Some(percent) => format!("{percent} % of the rows are loaded"),
            None if members < pending.nodes => format!("{members} of {} nodes have joined", pending.nodes),
            None => "its ranges are being split and placed".to_owned(),
        })
    }

    fn pending_restore(&self) -> backup::Result<Option<PendingRestore>> {
        PendingRestore::stored(&self.node.cluster.engine().snapshot())
    }

    /// Returns when no restore is pending. It fails only if the lease or the process ends first, or the node has no network.
    pub(super) async fn finish_restore(&self, db: &Arc<TxnDb>, balancer: &Balancer) -> Result<(), String> {
        let restore = async {
            while let Some(pending) = self.pending_restore().map_err(|error| error.to_string())? {
                if self.node.net.is_none() {
                    return Err(format!(
                        "the restore waits for {} nodes: start with --rpc-addr",
                        pending.nodes
                    ));
                }
                match (Restoring { role: self, db, balancer }).run(pending).await {
                    Ok(()) => tracing::info!("the cluster is restored"),
                    Err(error) => {
                        tracing::warn!(%error, "the restore has stopped, and will be retried");
                        sleep(RETRY_INTERVAL).await;
                    }
                }
            }
            Ok(())
        };
        tokio::select! {
            biased;
            ended = restore => ended,
            () = balancer.leader().lease().ended() => Err("the lease has ended during the restore".to_owned()),
            () = self.closes() => Err("the node stops during the restore".to_owned()),
        }
    }
}

impl Restoring<'_> {
    async fn run(&self, mut pending: PendingRestore) -> Result<(), Failure> {
        let engine = || self.role.node.cluster.engine().snapshot();
        let catalogs = stored_catalogs(&engine())?;
        let mut placements = Placements {
            policies: placements(&catalogs),
            live: live_storage(&catalogs),
            max_bytes: self.role.config.range_size.unwrap_or(SPREAD_RANGE_BYTES),
            expected_bytes: PendingRestore::sizes(&engine())?,
        };
        if pending.percent().is_none() {
            self.await_nodes(pending.nodes).await;
            let step = (placements.max_bytes / 2 / KEYS_PER_RANGE as u64).max(1);
            let sample =
                self.read(&pending, move |pending, work, source| pending.sample(work, source, step)).await?;
            if self.balancer.wants_placement(&placements) {
                split_by_sample(self.db, &catalogs, &sample.keys, KEYS_PER_RANGE).await?;
                self.place(&mut placements, &sample.keys, step).await?;
            }
            pending.set_sizes(self.db, sample.bytes, &placements.expected_bytes).await?;
        }
        let db = self.db.clone();
        tokio::select! {
            loaded = self.read(&pending, move |pending, work, source| pending.load(work, source, &db)) => Ok(loaded?),
            failed = self.keep_placing(&placements), if self.db.ranges().has_placed() => Err(failed.into()),
        }
    }

    async fn await_nodes(&self, wanted: usize) {
        tracing::info!(nodes = wanted, "the restore waits for its nodes");
        let leader = self.balancer.leader();
        loop {
            let (followers, mut nodes) = (leader.followers(), leader.node_views());
            let is_caught_up =
                |id| id == leader.id() || followers.get(&id).is_some_and(|it| it.is_caught_up());
            nodes.retain(|node| node.condition == Condition::Live && is_caught_up(node.id));
            if nodes.len() >= wanted {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn read<T: Send + 'static>(
        &self,
        pending: &PendingRestore,
        read: impl FnOnce(PendingRestore, &Work, Source<'_>) -> backup::Result<T> + Send + 'static,
    ) -> backup::Result<T> {
        let pending = pending.clone();
        let scratch = self.role.config.data_dir.clone();
        Work::run(move |work| {
            let repository = Repository::open(work, &pending.place)?;
            read(pending, work, Source { repository, dropped_spans: dropped_spans(), scratch: &scratch })
        })
        .await
    }

    /// Until no range has to move any more.
    async fn place(&self, placements: &mut Placements, keys: &[Vec<u8>], step: u64) -> Result<(), Failure> {
        loop {
            let mut sizes = BTreeMap::<RangeId, u64>::new();
            for range in keys.iter().filter_map(|key| self.db.ranges().id_of(key)) {
                *sizes.entry(range).or_default() += step;
            }
            placements.expected_bytes = sizes;
            let (is_busy, ranges) = (self.db.place_ranges(placements).await?, self.db.placed_ranges());
            if !is_busy && ranges.values().all(|range| range.is_settled) {
                let mut strict = ranges.into_values().filter(|range| range.policy.is_strict);
                let unmet = strict.find_map(|range| range.unmet);
                return unmet
                    .map_or(Ok(()), |why| Err(format!("a strict tablespace is not met: {why}").into()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn keep_placing(&self, placements: &Placements) -> txn::Error {
        loop {
            match self.db.place_ranges(placements).await {
                Ok(is_busy) => sleep(if is_busy { POLL_INTERVAL } else { PLACER_INTERVAL }).await,
                Err(error) => return error,
            }
        }
    }
}
