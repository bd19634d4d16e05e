//! With placed ranges every node writes a share of a backup: rows that it stores, straight to the location.
//!
//! The leader divides the keys, hands each node one share after the other, and writes the manifest. It writes itself what a
//! node fails to, and reads those rows from the other replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::NodeId;
use cluster::proto::backup::{self as proto, Written};
use cluster::rpc::{Channel, Service};
use futures::future::try_join_all;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{ApplyState, RangeId, Span};
use txn::{ClosedTimestamp, TxnDb};

use super::request::Watched;
use crate::manifest::{Hex, Part};
use crate::take::{BackupSource, Progress, Share, write_share};
use crate::{BackupId, Error, Manifest, Repository, Result, Work};

/// Fewer bytes are not worth files of their own. They stay in the share before, wherever they are stored.
const MIN_SHARE_BYTES: u64 = 1 << 20;
/// A failure costs no more than this, and progress shows.
const MAX_SHARE_BYTES: u64 = 256 << 20;
/// See [`cluster::proto::decode`]. Enough for 100,000 ranges.
pub(super) const MAX_FIELDS: usize = 1 << 20;

const CLOSE_ATTEMPTS: u32 = 100;
const CLOSE_PAUSE: Duration = Duration::from_millis(20);

/// The channels of the followers.
pub(super) type Channels = BTreeMap<NodeId, Arc<Channel>>;

struct Assigned {
    /// `None`: the leader.
    node: Option<NodeId>,
    keys: Span,
    bytes: u64,
}

/// One backup that is written in shares.
pub(super) struct SharedBackup {
    pub(super) watched: Arc<Watched>,
    pub(super) repository: Arc<Repository>,
    pub(super) id: BackupId,
    pub(super) parent: Option<Arc<Manifest>>,
    pub(super) unchanged: Arc<cluster::SpanSet>,
    pub(super) closed: ClosedTimestamp,
}

impl SharedBackup {
    pub(super) async fn write(&self, db: &TxnDb, channels: &Channels) -> Result<Vec<Part>> {
        let (shares, written) = (divide(db, &self.watched.spans, channels), Mutex::new(BTreeMap::new()));
        let total = shares.iter().map(|share| share.bytes).sum::<u64>().max(1);
        let write_those_of = async |node: Option<NodeId>| {
            let mut channel = node.and_then(|node| channels.get(&node));
            for (number, assigned) in shares.iter().enumerate().filter(|(_, share)| share.node == node) {
                let (parts, entries_read) = self.write_one(&mut channel, number, &assigned.keys).await?;
                let mut progress = self.watched.progress.lock();
                progress.entries_read += entries_read;
                progress.bytes_written += parts.iter().map(|part| part.bytes).sum::<u64>();
                *progress.fraction.get_or_insert(0.0) += assigned.bytes as f64 / total as f64;
                written.lock().insert(number, parts);
            }
            Ok::<_, Error>(())
        };
        try_join_all(channels.keys().copied().map(Some).chain([None]).map(write_those_of)).await?;
        // Only the leader knows what it has collected meanwhile.
        self.watched.spans.iter().try_for_each(|span| self.watched.export.check(span))?;
        Ok(written.into_inner().into_values().flatten().collect())
    }

    /// A node that fails gets no further share. The leader's files have other names: that node may still be writing.
    async fn write_one(
        &self,
        channel: &mut Option<&Arc<Channel>>,
        number: usize,
        keys: &Span,
    ) -> Result<(Vec<Part>, u64)> {
        if let Some(to) = *channel {
            match self.delegate(to, &Share { number: 2 * number + 1, keys: keys.clone() }).await {
                Ok(written) => return Ok(written),
                Err(error) => tracing::warn!(
                    node = to.peer().0,
                    error,
                    "the leader writes this node's shares of a backup"
                ),
            }
            *channel = None;
        }
        let (watched, repository, id, parent) =
            (self.watched.clone(), self.repository.clone(), self.id.clone(), self.parent.clone());
        let (share, progress) =
            (Share { number: 2 * number, keys: keys.clone() }, Mutex::<Progress>::default());
        let unchanged = self.unchanged.clone();
        Work::run(move |work| {
            let source = BackupSource {
                id: &id,
                export: &watched.export,
                spans: &watched.spans,
                parent: parent.as_deref(),
                unchanged: &unchanged,
            };
            Ok((write_share(work, &repository, &source, &share, &progress)?, progress.lock().entries_read))
        })
        .await
    }

    async fn delegate(&self, channel: &Arc<Channel>, share: &Share) -> Result<(Vec<Part>, u64), String> {
        let span = |span: &Span| proto::Span {
            lo: Bytes::copy_from_slice(&span.lo),
            hi: Bytes::copy_from_slice(&span.hi),
        };
        let applied = |(range, state): &(RangeId, ApplyState)| proto::Applied {
            range: range.0,
            index: state.applied,
            term: state.term,
        };
        let place = &self.watched.request.place;
        let request = proto::Share {
            location: place.location.clone(),
            passphrase_file: place.passphrase_file.clone(),
            repository: self.repository.id.0.clone().into(),
            backup: self.id.0.clone(),
            parent: self.parent.as_ref().map(|parent| parent.id.0.clone()),
            number: share.number as u64,
            keys: Some(span(&share.keys)),
            spans: self.watched.spans.iter().filter(|it| it.meets(&share.keys)).map(span).collect(),
            unchanged: self.unchanged.iter().filter(|it| it.meets(&share.keys)).map(span).collect(),
            ts: self.closed.ts.0,
            horizon: self.closed.horizon.0,
            applied: self.closed.applied_indexes.iter().map(applied).collect(),
            ..proto::Share::default()
        };
        let response = channel.call(Service::Backup, &request).await.map_err(|error| error.to_string())?;
        let written: Written =
            cluster::proto::decode(response, MAX_FIELDS).ok_or("its response is malformed")?;
        let part = |it: proto::Part| Part {
            first: Hex(it.first.into()),
            number: Some(it.number as usize),
            entries: it.entries,
            bytes: it.bytes,
        };
        written.error.map_or(Ok((written.parts.into_iter().map(part).collect(), written.entries_read)), Err)
    }
}

/// Waits a while for ranges that are between two leaders, but not for one that is unavailable.
pub(super) async fn close_timestamp(db: &TxnDb, ts: Ts) -> Result<Option<ClosedTimestamp>> {
    for _ in 0..CLOSE_ATTEMPTS {
        if !db.unavailable_indexes().is_empty() {
            break;
        }
        if let Some(closed) = db.close_timestamp(ts).await? {
            return Ok(Some(closed));
        }
        tokio::time::sleep(CLOSE_PAUSE).await;
    }
    Ok(None)
}

/// Shares that cover all keys, in their order. Each goes to that one of its replicas which has the least to write.
fn divide(db: &TxnDb, spans: &[Span], channels: &Channels) -> Vec<Assigned> {
    // The gap that the change log leaves in a range's span must not make that count twice.
    let mut wanted = spans.to_vec();
    wanted
        .extend(txn::change_log_spans().into_iter().filter(|log| spans.iter().any(|span| span.hi == log.lo)));
    let (sizes, wanted) = (db.placed_ranges(), cluster::SpanSet::from_iter(wanted));
    let mut pieces = vec![];
    for range in db.ranges().all().into_values().filter(|range| range.is_placed()) {
        let bytes =
            sizes.get(&range.range).and_then(|status| status.bytes).unwrap_or(0) / range.spans.len() as u64;
        let own = range.spans.intersection(&wanted);
        pieces.extend(own.iter().map(|span| (span.lo.clone(), bytes, range.clone())));
    }
    pieces.sort_by(|a, b| a.0.cmp(&b.0));
    let mut shares = vec![Assigned { node: None, keys: Span { lo: vec![], hi: vec![] }, bytes: 0 }];
    let mut loads = BTreeMap::<Option<NodeId>, u64>::new();
    for (lo, bytes, range) in pieces {
        // A replica without a channel is the leader's, or down.
        let holders =
            range.replicas.iter().map(|it| Some(it.node).filter(|node| channels.contains_key(node)));
        let node = holders.min_by_key(|node| loads.get(node).copied().unwrap_or(0)).flatten();
        let last = shares.last_mut().expect("there is a first one");
        if bytes < MIN_SHARE_BYTES || last.node == node && last.bytes + bytes <= MAX_SHARE_BYTES {
            last.bytes += bytes;
            *loads.entry(last.node).or_default() += bytes;
        } else {
            last.keys.hi.clone_from(&lo);
            shares.push(Assigned { node, keys: Span { lo, hi: vec![] }, bytes });
            *loads.entry(node).or_default() += bytes;
        }
    }
    shares
}
