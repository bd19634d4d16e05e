//! Answers a read from one snapshot of this node's engine, which has the replica's descriptor and applied index too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use storage::engine::{
    AnySnapshot, ApplyState, Engine as _, Iter as _, RangeId, ReadMode, Snapshot as _, Space, Span,
    WriteBatch,
};
use storage::{Result, Ts, mvcc};

use super::Reads;
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::proto::placement::request::{self, Kind, Scan, Spans};
use crate::proto::placement::response::Entry;
use crate::proto::placement::{self as proto, Request, Response};
use crate::snapshot::Export;
use crate::{Descriptor, NodeId, SpanSet, keys, spill};

/// A snapshot that its receiver has not asked for in so long is given up: it holds the engine's files.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// The snapshots that other nodes are fetching, by id. A node fetches one at a time.
#[derive(Default)]
pub(crate) struct Exports(Mutex<BTreeMap<u64, Outgoing>>);

struct Outgoing {
    to: NodeId,
    asked_at: Duration,
    chunks: Arc<Mutex<Chunks>>,
}

struct Chunks {
    export: Export,
    /// How many have been read, and the last of them.
    count: u64,
    last: Option<Bytes>,
}

impl Reads {
    /// `CacheOnly` serves lookups at most.
    pub(crate) fn serve(&self, request: &Request, mode: ReadMode) -> Result<Response> {
        if mode == ReadMode::CacheOnly && !matches!(request.kind, Some(Kind::Get(_) | Kind::GetVersion(_))) {
            return Err(storage::Error::WouldBlock);
        }
        if let Some(Kind::Chunk(chunk)) = &request.kind {
            return self.chunk(chunk);
        }
        let (engine, range) = (self.engine.snapshot(), RangeId(request.range));
        let state =
            engine.state(range)?.filter(|state| state.applied >= request.min.unwrap_or_default().index);
        let own =
            keys::get(&engine, &keys::descriptor(range))?.and_then(|bytes| Descriptor::decode(&bytes).ok());
        let own = own.filter(|own| own.version >= request.version);
        let (Some(state), Some(own), Some(kind)) = (state, own, &request.kind) else {
            return Ok(Response::default());
        };
        if own.version != request.version && !is_within(kind, &own) {
            return Ok(Response::default());
        }
        let response = match kind {
            Kind::Get(get) => found(engine.get(space(get.is_intent), &get.key, mode)?),
            Kind::GetVersion(get) => match engine.get_le_ts(&get.key, Ts(get.ts), mode)? {
                Some((ts, value)) => Response { number: ts.0, ..found(Some(value)) },
                None => Response::default(),
            },
            Kind::Scan(scan) => page(&engine, scan)?,
            Kind::Size(spans) => {
                let count = if spans.with_spills { spill::Count::RowsAndSpills } else { spill::Count::Rows };
                Response {
                    number: spill::approx_bytes(&self.engine, &spans_of(spans), count)?,
                    ..Response::default()
                }
            }
            Kind::Middle(spans) => {
                let key = crate::split::choose(&self.engine, &spans_of(spans))?;
                let entries = Vec::from_iter(key.map(|key| Entry { key: key.into(), value: Bytes::new() }));
                Response { entries, ..Response::default() }
            }
            Kind::Intents(_) => {
                let batch = Bytes::copy_from_slice(intents(&engine, &own, usize::MAX)?.as_bytes());
                Response { batch, ..Response::default() }
            }
            Kind::Export(export) => return self.export(&engine, &own, state, export),
            Kind::Chunk(_) => return Ok(Response::default()),
        };
        Ok(Response { is_served: true, applied: Some(state.into()), ..response })
    }

    fn export(
        &self,
        engine: &AnySnapshot,
        own: &Descriptor,
        state: ApplyState,
        request: &request::Export,
    ) -> Result<Response> {
        let (to, min) = (NodeId(request.node), request.min.unwrap_or_default());
        if !own.has_replica(to) || (state.term, state.applied) < (min.term, min.index) {
            return Ok(Response::default());
        }
        let export = Export::of(engine, vec![(own.range, state)], own.engine_spans())?;
        let (chunks, asked_at) =
            (Arc::new(Mutex::new(Chunks { export, count: 0, last: None })), self.env.mono());
        let mut exports = self.exports.0.lock();
        exports.retain(|_, other| other.to != to);
        // Not one that a receiver may remember from before a restart.
        let id =
            exports.keys().last().map_or(0, |last| last + 1).max(self.env.wall_millis() << 8 | to.0 & 0xFF);
        exports.insert(id, Outgoing { to, asked_at, chunks });
        Ok(Response { is_served: true, number: id, applied: Some(state.into()), ..Response::default() })
    }

    fn chunk(&self, request: &request::Chunk) -> Result<Response> {
        let chunks = self.exports.0.lock().get_mut(&request.export).map(|outgoing| {
            outgoing.asked_at = self.env.mono();
            outgoing.chunks.clone()
        });
        let Some(chunks) = chunks else { return Ok(Response::default()) };
        let mut chunks = chunks.lock();
        if request.number == chunks.count {
            let next = chunks
                .export
                .next_chunk()
                .inspect_err(|_| drop(self.exports.0.lock().remove(&request.export)));
            chunks.last = next?.map(|batch| Bytes::copy_from_slice(batch.as_bytes()));
            chunks.count += 1;
        }
        let (is_served, has_more) = (request.number + 1 == chunks.count, chunks.last.is_some());
        Ok(Response {
            is_served,
            has_more,
            batch: chunks.last.clone().unwrap_or_default(),
            ..Response::default()
        })
    }

    /// To be called every few seconds.
    pub(crate) fn expire_exports(&self) {
        let now = self.env.mono();
        self.exports.0.lock().retain(|_, outgoing| now < outgoing.asked_at + EXPORT_TIMEOUT);
    }
}

/// Whether a replica has all that a request names.
fn is_within(kind: &Kind, own: &Descriptor) -> bool {
    let held = own.engine_spans();
    match kind {
        Kind::Get(request::Get { key, .. }) | Kind::GetVersion(request::GetVersion { key, .. }) => {
            held.contains(key)
        }
        Kind::Scan(Scan { span: Some(span), .. }) => {
            SpanSet::from(spill::original(&span_of(span)).1).difference(&held).is_empty()
        }
        Kind::Size(spans) | Kind::Middle(spans) => spans_of(spans).difference(&held).is_empty(),
        Kind::Scan(_) | Kind::Intents(_) | Kind::Export(_) | Kind::Chunk(_) => false,
    }
}

fn page(engine: &AnySnapshot, scan: &Scan) -> Result<Response> {
    let span = scan.span.as_ref().map(span_of).ok_or(storage::Error::Malformed { what: "remote scan" })?;
    let mut iter = engine.iter(space(scan.is_intent), &span, ReadMode::Block)?;
    let mut has_more = match scan.is_reverse {
        true => iter.seek_lt(super::snapshot::end_of(&span))?,
        false => iter.seek_ge(&span.lo)?,
    };
    let (mut entries, mut room) = (Vec::<Entry>::new(), (scan.bytes as usize).clamp(1, SNAPSHOT_CHUNK_BYTES));
    // Backwards a tombstone comes behind the versions that it hides, and may be purged with them before the next page.
    let continues = |last: &Entry, key: &[u8]| scan.is_reverse && user_key(&last.key) == user_key(key);
    while has_more && (room > 0 || entries.last().is_some_and(|last| continues(last, iter.key()))) {
        room = room.saturating_sub(iter.key().len() + iter.value().len());
        entries.push(Entry {
            key: Bytes::copy_from_slice(iter.key()),
            value: Bytes::copy_from_slice(iter.value()),
        });
        has_more = if scan.is_reverse { iter.prev()? } else { iter.next()? };
    }
    if scan.is_reverse {
        entries.reverse();
    }
    Ok(Response { entries, has_more, ..Response::default() })
}

/// The first `max` of a range's records of the layer above, and of its intents.
pub fn intents(engine: &AnySnapshot, range: &Descriptor, max: usize) -> Result<WriteBatch> {
    let (records, mut batch) = (keys::upper_local(range.range), WriteBatch::new());
    let spans = range.spans.iter().map(|span| (Space::Intent, span));
    for (space, span) in [(Space::Data, &records)].into_iter().chain(spans) {
        // An intent belongs to the range of its user key. If a span ends just behind that key, the intent sorts behind the end.
        let hi = span.hi.strip_suffix(&[0]).filter(|_| space == Space::Intent);
        let hi = hi.map_or_else(|| span.hi.clone(), |last| [last, &[0xFF; mvcc::SUFFIX + 1]].concat());
        let mut iter = engine.iter(space, &Span { lo: span.lo.clone(), hi }, ReadMode::Block)?;
        let mut has_more = iter.seek_ge(&span.lo)?;
        while has_more {
            if space == Space::Data || span.contains(user_key(iter.key())) {
                batch.put(space, iter.key(), iter.value());
            }
            if batch.len() >= max {
                return Ok(batch);
            }
            has_more = iter.next()?;
        }
    }
    Ok(batch)
}

fn user_key(key: &[u8]) -> &[u8] {
    &key[..key.len().saturating_sub(mvcc::SUFFIX)]
}

fn found(value: Option<Bytes>) -> Response {
    Response {
        entries: Vec::from_iter(value.map(|value| Entry { key: Bytes::new(), value })),
        ..Response::default()
    }
}

fn space(is_intent: bool) -> Space {
    if is_intent { Space::Intent } else { Space::Data }
}

pub(super) fn span_of(span: &proto::Span) -> Span {
    Span { lo: span.lo.to_vec(), hi: span.hi.to_vec() }
}

fn spans_of(spans: &Spans) -> SpanSet {
    spans.spans.iter().map(span_of).collect()
}
