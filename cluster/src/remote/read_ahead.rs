//! Serves lookups of rising keys from pages, as a bulk write makes them: one round trip for many rows.
//!
//! A page serves a snapshot that is older than the request for it, and any other while the range is not known to have gone on.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::Mutex;
use storage::engine::{RangeId, Span, Value};
use storage::{Result, Ts, key, mvcc};

use super::client::put_span;
use super::{Access, Reads};
use crate::proto::placement::request::{Kind, Scan};
use crate::proto::placement::response::Entry;
use crate::ranges::Table;
use crate::spans::ends_before;

/// Rising lookups in a row, after which a page is read. Random keys seldom have as many.
const MIN_RUN: u32 = 4;
/// A page that has served lookups is followed by a larger one.
const FIRST_PAGE_BYTES: usize = 4 << 10;
const MAX_PAGE_BYTES: usize = 256 << 10;
const PAGE_GROWTH: usize = 4;
const MAX_RUNS: usize = 128;

#[derive(Default)]
pub(super) struct ReadAhead {
    /// The number of the last request for a page.
    requests: AtomicU64,
    /// By range and index.
    runs: Mutex<BTreeMap<(RangeId, Vec<u8>), Run>>,
}

#[derive(Default)]
struct Run {
    last_key: Vec<u8>,
    length: u32,
    page: Option<Page>,
}

struct Page {
    /// It has all entries of this span.
    span: Span,
    entries: Vec<Entry>,
    request: u64,
    /// Of the range, and its applied index.
    version: u64,
    applied: u64,
    bytes: usize,
    hits: u32,
}

/// What `get_le_ts` returns.
type Found = Option<(Ts, Value)>;

impl Page {
    /// `versions`: those of one key, from a timestamp on. `None`: the page cannot tell.
    fn find(&self, versions: &Span) -> Option<Found> {
        let first = self.entries.get(self.entries.partition_point(|entry| entry.key < versions.lo));
        match first.filter(|entry| entry.key < versions.hi) {
            _ if versions.lo < self.span.lo => None,
            Some(entry) => Some(Some((mvcc::split(&entry.key).ok()?.1, entry.value.clone()))),
            None => (!ends_before(&self.span, versions)).then_some(None),
        }
    }
}

impl ReadAhead {
    pub(super) fn last_request(&self) -> u64 {
        self.requests.load(SeqCst)
    }
}

impl Reads {
    /// For a snapshot that was taken after the request `after`. `None`: the key needs a lookup of its own.
    pub(super) fn find_ahead(
        &self,
        user_key: &[u8],
        ts: Ts,
        after: u64,
        may_block: bool,
    ) -> Result<Option<Found>> {
        let range = self.shared.ranges.find(user_key);
        let Some(range) = range.filter(|range| self.shared.progress.is_open(range.range, Access::Ordinary))
        else {
            return Ok(None);
        };
        let (id, known) =
            ((range.range, index_prefix(user_key).to_vec()), self.shared.known_state(range.range));
        let versions = versions(user_key, ts)?;
        let bytes = {
            let mut runs = self.read_ahead.runs.lock();
            if runs.len() >= MAX_RUNS && !runs.contains_key(&id) {
                runs.clear();
            }
            let run = runs.entry(id.clone()).or_default();
            let is_fresh = |page: &&mut Page| {
                page.version == range.version && (page.request > after || page.applied >= known.applied)
            };
            if let Some(page) = run.page.as_mut().filter(is_fresh)
                && let Some(found) = page.find(&versions)
            {
                page.hits += 1;
                return Ok(Some(found));
            }
            if !may_block {
                return Ok(None);
            }
            let served =
                run.page.take_if(|_| run.length >= MIN_RUN).map(|page| (page.hits > 0).then_some(page.bytes));
            run.length =
                if &run.last_key[..] < user_key && served != Some(None) { run.length + 1 } else { 0 };
            run.last_key = user_key.to_vec();
            if run.length < MIN_RUN {
                return Ok(None);
            }
            served.flatten().map_or(FIRST_PAGE_BYTES, |bytes| MAX_PAGE_BYTES.min(bytes * PAGE_GROWTH))
        };
        let page = self.read_page(user_key, bytes)?;
        let found = page.find(&versions);
        self.read_ahead.runs.lock().entry(id).and_modify(|run| run.page = Some(page));
        Ok(found)
    }

    /// From the newest version of a key on, within its index.
    fn read_page(&self, user_key: &[u8], bytes: usize) -> Result<Page> {
        let request = self.read_ahead.requests.fetch_add(1, SeqCst) + 1;
        let index = key::prefix_span(index_prefix(user_key));
        let build = |table: &Table| {
            let (part, range) = table.find(user_key)?;
            let hi = if ends_before(part, &index) { &part.hi } else { &index.hi };
            let span = Span { lo: user_key.to_vec(), hi: hi.clone() };
            let scan = Scan {
                is_intent: false,
                span: Some(put_span(&span)),
                is_reverse: false,
                bytes: bytes as u64,
            };
            Some((range.clone(), Kind::Scan(scan), (span, range.version)))
        };
        let (response, (mut span, version)) = self.request(Access::Ordinary, build)?;
        if let Some(last) = response.entries.last().filter(|_| response.has_more) {
            span.hi = [&last.key[..], &[0]].concat();
        }
        let applied = response.applied.unwrap_or_default().index;
        Ok(Page { span, entries: response.entries, request, version, applied, bytes, hits: 0 })
    }
}

fn versions(user_key: &[u8], ts: Ts) -> Result<Span> {
    let mut key = user_key.to_vec();
    mvcc::push_suffix(&mut key, ts);
    mvcc::this_and_older(&key)
}

/// A key of another shape is an index of its own.
fn index_prefix(user_key: &[u8]) -> &[u8] {
    key::split_table_prefix(user_key)
        .map_or(user_key, |(_, columns)| &user_key[..user_key.len() - columns.len()])
}
