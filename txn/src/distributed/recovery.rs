//! The meta leader decides the commits that an ended epoch has left behind.
//!
//! 1. Every node *fences* the epoch: it takes no further part and no cleanup from it, and keeps its latches.
//! 2. The epoch restores nothing at a range's next leader. So the meta leader latches what its stored records and intents name,
//!    before it serves a range that it has recalled (`latch_orphans`).
//! 3. Each leader reports those records and intents, once the epoch's last batches are applied. What is missing then never comes.
//! 4. The rule of `parallel_commit` decides. A key is released when its range has reported and no undecided commit has written it.
//!
//! A commit with a part in an unavailable range may have been acknowledged. It stays undecided, and those who need its keys fail.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use cluster::SpanSet;
use cluster::keys::META;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{EndEpoch, Intents, RangeIntents, ReadIntents, Recovered, RestoredCommit};
use futures::future::{join_all, select};
use storage::Ts;
use storage::engine::{RangeId, WriteBatch};

use super::routing::{Lead, RoutingTable};
use super::wire;
use crate::db::off_thread;
use crate::injected::Bug;
use crate::outage::{OUTAGE_POLL, unavailable};
use crate::parallel_commit::orphans::{self, Orphans};
use crate::pins::Pin;
use crate::{Result, TxnDb};

/// One request reads so many ranges at most.
const MAX_RANGES: usize = 256;

/// What the routing table knows of an epoch that is being recovered.
pub(super) struct Unrecovered {
    /// Its commits lie above this. An earlier term may have had an epoch of the same number.
    floor: Ts,
    /// The keys of its commits that wait for an unavailable range.
    stuck: SpanSet,
}

pub(super) struct Recovery {
    epoch: u32,
    floor: Ts,
    orphans: Orphans,
    /// What the gateways have been told last.
    announced: Option<Recovered>,
    /// It ends when an outage delays the recovery. The latches of the undecided commits then spare their keys alone.
    pin: Option<Pin>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    Reading,
    /// What is left waits for an unavailable range, or for disk space.
    Stuck,
    Done,
}

impl Recovery {
    /// Step 1, in a change of the routing table. The pin lies below all commits of the epoch that may be undecided.
    pub(super) fn begin(db: &TxnDb, table: &mut RoutingTable, epoch: u32, floor: Ts, pin: Pin) -> Recovery {
        table.unrecovered.insert(epoch, Unrecovered { floor, stuck: SpanSet::default() });
        table.gateways().for_each(|peer| peer.notify(Kind::EndEpoch(EndEpoch { epoch })));
        db.peers.latches.fence(epoch);
        db.participant.locks.end_epoch(epoch);
        Recovery { epoch, floor, orphans: Orphans::default(), announced: None, pin: Some(pin) }
    }

    /// Runs steps 3 and 4 until they have come so far. The end of the lease leaves the rest to the next meta leader.
    pub(super) async fn run_until(&mut self, db: &Arc<TxnDb>, wanted: Progress) -> Progress {
        let mut has_warned = false;
        while !db.backend.is_over() {
            let generation = db.peers.routing.generation();
            match self.advance(db).await {
                Ok(progress) if progress >= wanted => return progress,
                Ok(Progress::Stuck) => {
                    // A range that is recalled meanwhile gets latches in step 2, which only the next round releases.
                    let unread = self.orphans.unread(db).iter().map(|range| range.range).collect();
                    select(pin!(db.pause_for(&unread)), pin!(db.peers.routing.changed_since(generation)))
                        .await;
                    continue;
                }
                Err(error) if !std::mem::replace(&mut has_warned, true) => {
                    tracing::warn!(%error, epoch = self.epoch, "the recovery of a gateway's commits is delayed");
                }
                Ok(_) | Err(_) => {}
            }
            db.backend.pause(OUTAGE_POLL).await;
        }
        db.peers.latches.release_where(db, |epoch, _| epoch == self.epoch);
        Progress::Done
    }

    async fn advance(&mut self, db: &Arc<TxnDb>) -> Result<Progress> {
        self.read_ranges(db).await?;
        let undecided = self.orphans.decide(db).await?;
        let (unread, unavailable) = (self.orphans.unread(db), db.unavailable_ranges());
        // A global range may split under a commit, so its intents can name keys of any other range.
        if unread.iter().any(|range| !range.is_placed()) {
            return Ok(Progress::Reading);
        }
        let progress = match unread.iter().all(|range| unavailable.contains(&range.range)) {
            true if unread.is_empty() && self.orphans.finish(db) => Progress::Done,
            true => Progress::Stuck,
            false => Progress::Reading,
        };
        let awaited = unread.first().map(|range| range.range).filter(|_| progress == Progress::Stuck);
        let closed = unread.iter().flat_map(|range| range.spans.iter()).chain(undecided.iter());
        let closed = closed.map(wire::put_span).collect();
        let recovered = Recovered { epoch: self.epoch, closed, awaited: awaited.map(|range| range.0) };
        if progress == Progress::Done || self.announced.as_ref() != Some(&recovered) {
            let stuck = if awaited.is_some() { undecided } else { SpanSet::default() };
            db.peers.routing.change(|table| {
                table.gateways().for_each(|peer| peer.notify(Kind::Recovered(recovered.clone())));
                match progress {
                    Progress::Done => table.unrecovered.remove(&self.epoch),
                    _ => table.unrecovered.insert(self.epoch, Unrecovered { floor: self.floor, stuck }),
                }
            });
        }
        // Step 2 may have added latches since the last round.
        release(db, self.announced.insert(recovered).clone());
        self.pin.take_if(|_| progress == Progress::Stuck);
        Ok(progress)
    }

    /// Step 3. A range that is not reported is asked for again in the next round.
    async fn read_ranges(&mut self, db: &Arc<TxnDb>) -> Result<()> {
        let served = db.backend.leader().map(|leader| leader.placed_leaders()).unwrap_or_default();
        let mut by_leader: BTreeMap<Option<u32>, (Lead, Vec<u64>)> = BTreeMap::new();
        for range in self.orphans.unread(db) {
            let lead = db.peers.routing.of_range(range.range);
            // The read of a range without a leader would hold up the others.
            if !lead.is_moving() && (!range.is_placed() || served.contains_key(&range.range)) {
                by_leader
                    .entry(lead.peer().map(|peer| peer.epoch))
                    .or_insert((lead, vec![]))
                    .1
                    .push(range.range.0);
            }
        }
        let mut calls = vec![];
        for (lead, ranges) in by_leader.values() {
            for some in ranges.chunks(MAX_RANGES) {
                let request = ReadIntents { epoch: self.epoch, floor: self.floor.0, ranges: some.to_vec() };
                calls.push(async move {
                    match lead.peer() {
                        Some(peer) => peer.call::<Intents>(Kind::ReadIntents(request)).await,
                        None => read_intents(db, request).await,
                    }
                });
            }
        }
        for response in join_all(calls).await {
            let reports = match response {
                Err(error) if error.asks_again() => continue,
                response => response?.ranges,
            };
            for RangeIntents { range, spans, batch } in reports {
                self.orphans.add(
                    RangeId(range),
                    &wire::spans(spans),
                    &WriteBatch::from_bytes(batch.into())?,
                )?;
            }
        }
        Ok(())
    }
}

/// Step 1 at a gateway. The meta leader's later requests find the epoch fenced.
pub(super) async fn fence(db: &TxnDb, epoch: u32) {
    if !db.participant.injected.has(Bug::EpochNotFenced) {
        db.peers.latches.fence(epoch);
        db.peers.links.close(epoch).await;
    }
    db.participant.locks.end_epoch(epoch);
}

/// Step 2, for a range that has been reclaimed.
pub(super) async fn latch_orphans(db: &Arc<TxnDb>, range: RangeId) -> Result<()> {
    if db.peers.routing.table().unrecovered.is_empty() || db.participant.injected.has(Bug::OrphansNotLatched)
    {
        return Ok(());
    }
    db.peers.member()?.apply_state(range).ok_or(unavailable(range))?;
    let backend = db.backend.clone();
    let stored = off_thread(move || backend.intents(range)).await?;
    for (epoch, Unrecovered { floor, .. }) in &db.peers.routing.table().unrecovered {
        let restored = |(ts, keys): (Ts, Vec<crate::Key>)| {
            let keys = keys.iter().filter(|key| db.is_in(range, key)).map(|key| wire::bytes(key)).collect();
            // No attempt has a number as high as a timestamp.
            RestoredCommit { commit: ts.0, ts: ts.0, keys }
        };
        let parts = orphans::parts(&orphans::of_epoch(&stored, *epoch, *floor)?)?;
        db.peers.latches.restore(db, *epoch, parts.into_iter().map(restored).collect());
    }
    Ok(())
}

/// Step 3 at a leader.
pub(super) async fn read_intents(db: &Arc<TxnDb>, request: ReadIntents) -> Result<Intents> {
    let db = db.clone();
    off_thread(move || {
        let mut ranges = vec![];
        for range in request.ranges.into_iter().map(RangeId).filter(|range| *range != META) {
            let led = || db.ranges().get(range).filter(|_| db.peers.routing.of_range(range).is_here());
            let Some(known) = led().filter(|_| !db.peers.latches.is_proposing(request.epoch, range)) else {
                continue;
            };
            let stored = match db.backend.intents(range) {
                Err(error) if error.passes() => continue,
                stored => orphans::of_epoch(&stored?, request.epoch, Ts(request.floor))?,
            };
            if led().is_some_and(|now| now.version == known.version) {
                let (spans, batch) = (wire::put_spans(&known.spans), wire::bytes(stored.as_bytes()));
                ranges.push(RangeIntents { range: range.0, spans, batch });
            }
        }
        Ok(Intents { ranges })
    })
    .await
}

/// Step 4 at a leader.
pub(super) fn release(db: &TxnDb, recovered: Recovered) {
    let closed = wire::spans(recovered.closed);
    db.peers.latches.release_where(db, |epoch, key| epoch == recovered.epoch && !closed.contains(key));
    db.peers.latches.set_stuck(recovered.epoch, recovered.awaited.map(RangeId));
}

impl TxnDb {
    /// At the meta leader: the keys whose commits have lost their coordinator, and wait for an unavailable range.
    pub(crate) fn stuck_orphans(&self) -> SpanSet {
        self.peers
            .routing
            .table()
            .unrecovered
            .values()
            .flat_map(|epoch| epoch.stuck.iter().cloned())
            .collect()
    }
}
