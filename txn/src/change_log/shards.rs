//! Which shard of the log a commit writes to, and which shards a reader has to visit.
//!
//! Each range has a shard set aside, which lies in another range until a commit has missed it. That commit asks the meta leader to
//! move it, and uses the global shard meanwhile. A shard outlives the range that it is named after.
//!
//! A commit with pinned changes waits instead, until the shard is on nodes of its range. It does not wait for the merge, which needs
//! every replica: until then the shard is a range of its own, and follows the other one's live replicas (`placer::merge`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::keys::{change_log, log_shard};
use cluster::proto::txn::request::Kind;
use cluster::{Descriptor, Format};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{Direction, RangeId, Span};

use super::format::Shard;
use crate::injected::Bug;
use crate::outage::unavailable;
use crate::{Error, KvBlock, ReadView, Result, Transaction, TxnDb};

/// Changes go with one of so many of their transaction's first keys.
const MAX_KEYS: usize = 256;
/// A gateway repeats its request for a shard after this time.
const REQUEST_MILLIS: u64 = 1000;
/// A commit with pinned changes looks for its shards so often, 30 seconds in all.
const MAX_POLLS: usize = 1500;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Scans that a reader has under way at once.
pub(super) const CONCURRENT_SCANS: usize = 16;

/// The ranges whose shards have been asked for, and when.
#[derive(Default)]
pub(crate) struct ShardRequests(Mutex<BTreeMap<RangeId, Ts>>);

impl Shard {
    /// The range's own shard, once it has arrived there.
    pub(super) fn held_by(range: &Descriptor) -> Option<Shard> {
        Some(Shard(Some(range.range))).filter(|shard| range.contains(&shard.span().lo))
    }
}

impl Transaction {
    /// A shard that adds no range to the commit, and is as durable as any of its rows.
    pub(super) fn shard_for(&self, pinned_to: Option<RangeId>) -> Shard {
        if pinned_to.is_some() {
            return Shard(pinned_to);
        }
        let (mut written, global) = (self.written_ranges(MAX_KEYS), Shard::GLOBAL.span().lo);
        if written.iter().any(|range| range.contains(&global)) {
            return Shard::GLOBAL;
        }
        let most = written.iter().map(|range| range.voters().len()).max();
        // A shard with a single replica would stall all readers when its node is down.
        written.retain(|range| Some(range.voters().len()) == most && (most > Some(1) || !range.is_placed()));
        written.iter().find_map(|range| Shard::held_by(range)).unwrap_or_else(|| {
            written.first().inspect(|range| self.db.request_shard(range.range));
            Shard::GLOBAL
        })
    }
}

impl TxnDb {
    pub(crate) fn request_shard(&self, range: RangeId) {
        let (now, mut requests) = (self.clock(), self.shard_requests.0.lock());
        if requests.get(&range).is_none_or(|then| now.millis().abs_diff(then.millis()) >= REQUEST_MILLIS) {
            requests.insert(range, now);
            drop(requests);
            self.peers.notify_meta_leader(Kind::RequestLogShard(range.0));
        }
    }

    /// Waits until the shards of these ranges can take pinned changes.
    pub(super) async fn await_shards(&self, ranges: &[RangeId]) -> Result<()> {
        ranges.iter().for_each(|range| self.request_shard(*range));
        let (mut polls, merged) = (0..MAX_POLLS, || Error::NotLeader);
        for range in ranges {
            while !self.is_shard_at_home(&*self.ranges().get(*range).ok_or_else(merged)?) {
                if self.backend.has_ended() {
                    return Err(Error::LeadershipLost);
                }
                polls.next().ok_or_else(|| unavailable(*range))?;
                self.request_shard(*range);
                self.backend.pause(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Whether only nodes of a range store its shard, and as many as a commit in the range needs.
    fn is_shard_at_home(&self, range: &Descriptor) -> bool {
        let stands_in = |holder: Arc<Descriptor>| {
            holder.slot_for() == Some(range.range)
                && holder.replicas.iter().all(|replica| range.has_replica(replica.node))
                && holder.voters().len() > range.voters().len() / 2
                // A meta leader of the previous release may move it anywhere.
                && self.format() >= Format::CURRENT
                && !self.participant.injected.has(Bug::ShardsAwaitMerges)
        };
        Shard::held_by(range).is_some()
            || self.ranges().find(&log_shard(Some(range.range)).lo).is_some_and(stands_in)
    }

    /// At the meta leader: whether `move_log_shards` has something to do.
    pub fn lacks_log_shards(&self) -> bool {
        !self.shard_requests.0.lock().is_empty()
    }

    /// Takes the next step for each shard that has been asked for. The meta leader calls it periodically.
    pub async fn move_log_shards(self: &Arc<Self>) -> Result<()> {
        let requested = Vec::from_iter(self.shard_requests.0.lock().keys().copied());
        for range in requested {
            if !self.move_slot(range, log_shard(Some(range))).await? {
                self.shard_requests.0.lock().remove(&range);
            }
        }
        Ok(())
    }
}

/// Waits for the commits that a view sees in the global shard and in these spans of others. Returns the shards among them that may
/// have entries.
pub(super) async fn close(view: &ReadView, spans: &[Span]) -> Result<Vec<Shard>> {
    let (db, [global, _]) = (view.db(), change_log());
    if !db.participant.injected.has(Bug::PendingHeadsPassed) {
        let closes =
            Vec::from_iter(spans.iter().chain([&global]).map(|it| db.close_span(it, view.ts(), None)));
        stream::iter(closes).buffered(CONCURRENT_SCANS).try_collect::<()>().await?;
    }
    search_all(view, spans.iter().flat_map(|span| db.parts_of(span.clone())).collect()).await
}

/// The shards that may have entries, outside of unavailable ranges. One such range must not let the others fill their disks.
pub(super) async fn available(view: &ReadView) -> Result<Vec<Shard>> {
    let ([_, of_ranges], unavailable) = (change_log(), view.db().unavailable_spans());
    let mut parts = view.db().parts_of(of_ranges);
    parts.retain(|part| !unavailable.meets(part));
    search_all(view, parts).await
}

async fn search_all(view: &ReadView, parts: Vec<Span>) -> Result<Vec<Shard>> {
    let searches = Vec::from_iter(parts.into_iter().map(|part| search(view, part)));
    let mut shards: Vec<Shard> = stream::iter(searches).buffered(CONCURRENT_SCANS).try_concat().await?;
    shards.push(Shard::GLOBAL);
    Ok(shards)
}

/// Skips from shard to shard within one range.
async fn search(view: &ReadView, mut rest: Span) -> Result<Vec<Shard>> {
    let (mut shards, mut first) = (vec![], KvBlock::new());
    while rest.lo < rest.hi {
        let shard = match Shard::of(&rest.lo).ok().filter(|shard| shard.span() == rest) {
            Some(only) => only,
            None if view.scan(rest.clone(), Direction::Forward).next_block(1, 1, &mut first).await? => {
                Shard::of(first.key(0))?
            }
            None => break,
        };
        shards.push(shard);
        rest.lo = shard.span().hi;
    }
    Ok(shards)
}
