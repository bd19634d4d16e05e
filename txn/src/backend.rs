//! What transactions need from the node below: timestamps, snapshots, proposals.
//!
//! `node` is the real one. The tests have another that holds proposals back, reorders and loses them
//! at will, so that every interleaving of a commit can be produced without a thread.

mod node;
#[cfg(test)]
pub(crate) use node::result;

use std::time::Duration;

use cluster::snapshot::AppliedIndexes;
use cluster::spill::Count;
use cluster::{Access, Descriptor, Leader, Node, ProposeError, Ranges, Route, SpanSet, SplitAt, Spread};
use futures::future::{BoxFuture, join_all};
use storage::Ts;
use storage::engine::{AnyEngine, AnySnapshot, Engine as _, RangeId, Span, WriteBatch};

use crate::{Error, Result};

/// How long a full queue, or a range that is changing, is given before a batch is retried.
pub(crate) const QUEUE_PAUSE: Duration = Duration::from_millis(2);

/// Pause after a full disk, before work in the background is retried.
const DISK_FULL_PAUSE: Duration = Duration::from_secs(1);

/// Why a proposal failed.
#[derive(Debug)]
pub(crate) enum Rejected {
    /// Too much is queued: the batch has not been taken, and may be retried shortly.
    Busy,
    /// The range's spans have changed: the batch has not been taken, and its keys have to be looked up again.
    Moved,
    /// The batch has not been and will not be applied.
    Not(crate::Error),
    /// The outcome is unknown.
    Unknown(crate::Error),
}

/// The positions of a commit's keys, by range.
pub(crate) type Parts = Vec<(Route, Vec<usize>)>;

/// A batch in flight.
pub(crate) type Proposed = BoxFuture<'static, Result<(), Rejected>>;

/// Work in the background. It gets a thread of its own, so it may block on the disk.
pub(crate) type Job = BoxFuture<'static, ()>;

pub(crate) trait Backend: Send + Sync + 'static {
    /// A timestamp above every one issued before.
    fn next_ts(&self) -> Result<Ts>;
    /// As `next_ts`. So many timestamps right below the result go to nobody else. An oracle that threads share needs one atomic step.
    fn next_ts_reserving(&self, reserved: u64) -> Result<Ts> {
        (0..reserved).try_fold(self.next_ts()?, |_, _| self.next_ts())
    }
    /// The time that timestamps follow; zero if they follow none.
    fn clock(&self) -> Ts {
        Ts::ZERO
    }
    /// The engine below. Only batches of the log change what it shows.
    fn engine(&self) -> &AnyEngine;
    /// `None`: all ranges are in the engine.
    fn node(&self) -> Option<&Node> {
        None
    }

    /// Under the meta leader's lease.
    fn leader(&self) -> Option<&Leader> {
        None
    }

    /// Everything applied or reached so far. A read of a range that is not local blocks for a round trip.
    fn snapshot(&self) -> AnySnapshot {
        self.snapshot_with(Access::Ordinary)
    }

    fn snapshot_with(&self, access: Access) -> AnySnapshot {
        self.node().map_or_else(|| self.engine().snapshot(), |node| node.snapshot(access))
    }
    /// Where keys lie.
    fn ranges(&self) -> &Ranges;
    /// Replicates a batch in one range; the future ends when it is applied and `Participant::on_applied` has run. The batch is
    /// in flight when this returns, whether or not the future is polled.
    fn propose(&self, route: Route, batch: WriteBatch) -> Proposed;
    /// As `propose` for several batches, which become durable together if the node can.
    fn propose_together(&self, batches: Vec<(Route, WriteBatch)>) -> Vec<Proposed> {
        batches.into_iter().map(|(route, batch)| self.propose(route, batch)).collect()
    }
    /// Gives some keys of a range to a new one. Only the leaseholder can.
    fn split_range<'a>(
        &'a self,
        _parent: &'a Descriptor,
        _at: SplitAt,
    ) -> BoxFuture<'a, cluster::Result<()>> {
        Box::pin(async { Err(ProposeError::LeadershipLost.into()) })
    }
    /// Gives some keys of a range to another one. Only the leaseholder can.
    fn move_spans(
        &self,
        _source: Route,
        _target: Route,
        _spans: SpanSet,
    ) -> BoxFuture<'_, cluster::Result<()>> {
        Box::pin(async { Err(ProposeError::LeadershipLost.into()) })
    }
    /// Whether a batch may name staged files. Other nodes would not have them.
    fn loads_files(&self) -> bool {
        true
    }
    /// Whether the term has ended under which all of this runs: nothing is proposed or acknowledged in it any more.
    fn is_over(&self) -> bool {
        false
    }
    /// Whether no later term can follow, as it can for a gateway.
    fn has_ended(&self) -> bool {
        self.is_over()
    }
    /// Runs work that takes long and may wait for the disk and for proposals, later and elsewhere.
    fn spawn(&self, job: Job);
    /// Lets time pass before something is retried.
    fn pause(&self, time: Duration) -> BoxFuture<'static, ()>;
}

impl dyn Backend {
    pub(crate) fn approx_bytes(&self, span: &Span, count: Count) -> Result<u64> {
        Ok(self
            .node()
            .map_or_else(|| self.engine().approx_bytes(span), |node| node.approx_bytes(span, count))?)
    }

    /// See [`Node::intents`].
    pub(crate) fn intents(&self, range: RangeId) -> Result<WriteBatch> {
        Ok(match (self.node(), self.ranges().get(range)) {
            (_, None) => WriteBatch::new(),
            (Some(node), _) => node.intents(range)?,
            (None, Some(range)) => cluster::remote::intents(&self.snapshot(), &range, usize::MAX)?,
        })
    }

    /// See [`Node::known_states`].
    pub(crate) fn known_states(&self) -> Result<Option<AppliedIndexes>> {
        Ok(self.node().map_or_else(|| self.engine().ranges().map(Some), Node::known_states)?)
    }

    /// The ranges of keys in ascending order.
    pub(crate) fn spread<K: AsRef<[u8]>>(&self, keys: &[K]) -> Result<Spread> {
        self.ranges().spread(keys).ok_or_else(elsewhere)
    }

    /// The first part of a span that lies in one range.
    pub(crate) fn first_part(&self, span: &Span) -> Result<(Route, Span)> {
        self.ranges().first_part(span).ok_or_else(elsewhere)
    }

    /// The positions of keys in ascending order, by range.
    pub(crate) fn parts<K: AsRef<[u8]>>(&self, keys: &[K]) -> Result<Parts> {
        Ok(match self.spread(keys)? {
            Spread::One(route) => vec![(route, (0..keys.len()).collect())],
            Spread::Many(parts) => parts,
        })
    }

    /// Replicates for each range what `batch` makes of the keys that lie there, in ascending order; begins
    /// again when a range splits meanwhile, so it must do no harm to do it twice.
    pub(crate) async fn replicate_by_key<K: AsRef<[u8]> + Sync>(
        &self,
        keys: &[K],
        batch: impl Fn(&[&K]) -> WriteBatch + Sync,
    ) -> Result<()> {
        let mut rest: Vec<&K> = keys.iter().collect();
        while !rest.is_empty() {
            let (parts, batch, mut rounds, mut moved) = (self.parts(&rest)?, &batch, vec![], vec![]);
            for (route, positions) in &parts {
                let part: Vec<&K> = positions.iter().map(|at| rest[*at]).collect();
                rounds.push(self.replicate(*route, move || batch(&part)));
            }
            for (is_applied, (_, positions)) in join_all(rounds).await.into_iter().zip(parts) {
                if !is_applied? {
                    moved.extend(positions);
                }
            }
            moved.sort_unstable();
            rest = moved.into_iter().map(|at| rest[at]).collect();
        }
        Ok(())
    }

    /// Repeats a step of work in the background until the disk has room for it, and its range is available.
    pub(crate) async fn with_retries<T, F>(&self, step: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        loop {
            match step().await {
                Err(error) if error.passes() && !self.is_over() => {}
                ended => return ended,
            }
            self.pause(DISK_FULL_PAUSE).await;
        }
    }

    /// Replicates a batch, with retries; `false`: its keys have moved.
    pub(crate) async fn replicate(
        &self,
        route: Route,
        batch: impl Fn() -> WriteBatch + Sync,
    ) -> Result<bool> {
        loop {
            match self.propose(route, batch()).await {
                Ok(()) => return Ok(true),
                Err(Rejected::Busy) => self.pause(QUEUE_PAUSE).await,
                Err(Rejected::Moved) => {
                    self.pause(QUEUE_PAUSE).await;
                    return Ok(false);
                }
                Err(Rejected::Not(error) | Rejected::Unknown(error)) => return Err(error),
            }
        }
    }
}

fn elsewhere() -> Error {
    Error::Cluster(Box::new(ProposeError::NotLeader))
}
