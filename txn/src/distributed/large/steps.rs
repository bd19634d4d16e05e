//! The work on a large transaction's rows, which the meta leader hands to the leaders of their ranges.
//!
//! A leader has all entries of its ranges when a step begins. Every step can be repeated, so one that fails with its leader goes to
//! the next.

use std::sync::Arc;

use cluster::proto::txn::request::Kind as Request;
use cluster::proto::txn::{LargeStep, LargeStepDone, LargeStepKind};
use cluster::rpc::Channel;
use storage::Ts;
use storage::engine::Span;

use crate::detach::yield_once;
use crate::distributed::wire;
use crate::large::spill_area::Kind;
use crate::large::{Large, resolve, validate};
use crate::{Error, Result, TxnDb};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// No written key may have a version above this snapshot.
    ValidateWrites(Option<Ts>),
    /// The required reads or the locks, at the commit's timestamp.
    ValidateReads(Kind, Ts),
    /// One file of writes goes to the data space. The meta leader can read it afterwards.
    Move(Ts),
}

impl Step {
    /// At the meta leader: takes the step for the beginning of a span. Returns what is left of the span.
    pub(crate) async fn run(self, db: &Arc<TxnDb>, large: &Arc<Large>, span: Span) -> Result<Option<Span>> {
        loop {
            let (route, part) = db.backend.first_part(&span)?;
            let attempt = Box::pin(self.at_leader(db, large, route.range, part));
            match db.unless_unavailable(&|ranges| ranges.get(&route.range).copied(), attempt).await? {
                Err(Error::NotLeader) => db.await_leader_of(&span.lo).await?,
                next => return Ok(txn_keys::rest(span, next?)),
            }
        }
    }

    async fn at_leader(
        self,
        db: &Arc<TxnDb>,
        large: &Arc<Large>,
        range: storage::engine::RangeId,
        part: Span,
    ) -> Result<Vec<u8>> {
        let Some(peer) = db.peers.routing.of_range(range).peer().cloned() else {
            return self.here(db, large, part).await;
        };
        let done: LargeStepDone = match peer.call(Request::LargeStep(self.message(large, &part))).await {
            // The gateway's epoch has ended.
            Err(error) if error.asks_again() || matches!(error, Error::OutcomeUnknown) => {
                return Err(Error::NotLeader);
            }
            done => done?,
        };
        if let Step::Move(_) = self {
            db.catch_up(&[part]).await?;
        }
        Ok(done.next.into())
    }

    /// Returns the key to go on at.
    async fn here(self, db: &Arc<TxnDb>, large: &Arc<Large>, span: Span) -> Result<Vec<u8>> {
        let (generation, end) = (db.peers.generation(), span.hi.clone());
        if !db.ranges().all_overlapping(&span, |range| db.peers.routing.of_range(range.range).is_here()) {
            return Err(Error::NotLeader);
        }
        match self {
            Step::ValidateWrites(snapshot) => {
                validate::await_earlier_commits(db, large, &span).await?;
                // A range that leaves releases the latches of undecided commits.
                if db.peers.generation() != generation {
                    return Err(Error::NotLeader);
                }
                validate::writes(db, large, span, snapshot).await.map(|()| end)
            }
            Step::ValidateReads(kind, ts) => validate::reads(db, large, kind, span, ts).await.map(|()| end),
            Step::Move(ts) => resolve::move_some(db, large, span, ts).await,
        }
    }

    fn message(self, large: &Large, span: &Span) -> LargeStep {
        let (kind, ts) = match self {
            Step::ValidateWrites(snapshot) => (LargeStepKind::ValidateWrites, snapshot),
            Step::ValidateReads(Kind::Locks, ts) => (LargeStepKind::ValidateLocks, Some(ts)),
            Step::ValidateReads(_, ts) => (LargeStepKind::ValidateReads, Some(ts)),
            Step::Move(ts) => (LargeStepKind::Move, Some(ts)),
        };
        LargeStep { id: large.id, kind: kind.into(), span: Some(wire::put_span(span)), ts: ts.map(|ts| ts.0) }
    }
}

/// A gateway's half of `Step::run`.
pub(in crate::distributed) async fn serve(
    db: &Arc<TxnDb>,
    channel: &Channel,
    request: LargeStep,
) -> Result<LargeStepDone> {
    let step = match (request.kind(), request.ts.map(Ts)) {
        (LargeStepKind::ValidateWrites, snapshot) => Step::ValidateWrites(snapshot),
        (LargeStepKind::ValidateReads, Some(ts)) => Step::ValidateReads(Kind::Reads, ts),
        (LargeStepKind::ValidateLocks, Some(ts)) => Step::ValidateReads(Kind::Locks, ts),
        (LargeStepKind::Move, Some(ts)) => Step::Move(ts),
        (_, None) => return Err(wire::malformed()),
    };
    let (db, large) = (db.clone(), db.participant.large.find(request.id).ok_or(Error::LeadershipLost)?);
    let span = wire::span(request.span.ok_or_else(wire::malformed)?);
    let work = async move {
        yield_once().await;
        step.here(&db, &large, span).await
    };
    Ok(LargeStepDone { next: channel.offload(Box::pin(work)).await?.into() })
}
