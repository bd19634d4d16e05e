//! A snapshot over all ranges. Its iterator moves from window to window: a span of a local range, or a page of a remote one.

use std::sync::Arc;

use bytes::Bytes;
use storage::engine::{
    AnyIter, AnySnapshot, ApplyState, Direction, DynSnapshot, Engine as _, Iter, RangeId, ReadMode,
    Snapshot as _, Space, Span, Value,
};
use storage::key::TABLE_BYTE;
use storage::{Error, Result, Ts};

use super::client::put_span;
use super::{Access, Reads};
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::proto::placement::Response;
use crate::proto::placement::request::{Get, GetVersion, Kind, Scan};
use crate::proto::placement::response::Entry;
use crate::ranges::Table;
use crate::spans::ends_before;
use crate::{Descriptor, keys, spill};

/// A scan that goes on gets ever larger pages, up to [`SNAPSHOT_CHUNK_BYTES`].
const FIRST_PAGE_BYTES: usize = 4 << 10;
const PAGE_GROWTH: usize = 4;
/// No key begins with this.
const BEHIND_ALL: [u8; 64] = [0xFF; 64];

struct RoutedSnapshot {
    reads: Arc<Reads>,
    access: Access,
    engine: AnySnapshot,
    /// Says which ranges `engine` holds.
    table: Arc<Table>,
    /// Pages of later requests show all that it must.
    last_request: u64,
}

impl Reads {
    /// See [`Node::snapshot`](crate::Node::snapshot).
    pub(crate) fn snapshot(self: &Arc<Self>, access: Access) -> AnySnapshot {
        let ranges = &self.shared.ranges;
        if !ranges.has_placed() {
            let engine = self.engine.snapshot();
            if !ranges.has_placed() {
                return engine;
            }
        }
        // A replica is listed after the engine has it, and no more before it is removed there.
        loop {
            let (table, engine) = (ranges.table(), self.engine.snapshot());
            if Arc::ptr_eq(&table, &ranges.table()) {
                return AnySnapshot::Dyn(Arc::new(RoutedSnapshot {
                    reads: self.clone(),
                    access,
                    engine,
                    table,
                    last_request: self.read_ahead.last_request(),
                }));
            }
        }
    }
}

fn range_of<'t>(table: &'t Table, key: &[u8]) -> Option<&'t Arc<Descriptor>> {
    match keys::owner(key) {
        Some(range) => table.by_id.get(&range),
        None => table.find(key).map(|(_, range)| range),
    }
}

fn is_of_table(key: &[u8]) -> bool {
    key.first() >= Some(&TABLE_BYTE)
}

pub(super) fn end_of(span: &Span) -> &[u8] {
    if span.hi.is_empty() { &BEHIND_ALL } else { &span.hi }
}

impl RoutedSnapshot {
    fn is_local(&self, key: &[u8]) -> bool {
        range_of(&self.table, key).map_or(!is_of_table(key), |range| self.table.is_local(range))
    }

    fn ask(&self, key: &[u8], mode: ReadMode, kind: Kind) -> Result<Response> {
        if mode == ReadMode::CacheOnly {
            return Err(Error::WouldBlock);
        }
        let build = |table: &Table| Some((range_of(table, key)?.clone(), kind.clone(), ()));
        Ok(self.reads.request(self.access, build)?.0)
    }
}

impl DynSnapshot for RoutedSnapshot {
    fn get(&self, space: Space, key: &[u8], mode: ReadMode) -> Result<Option<Value>> {
        if self.is_local(key) {
            return self.engine.get(space, key, mode);
        }
        let get = Get { is_intent: space == Space::Intent, key: Bytes::copy_from_slice(key) };
        Ok(self.ask(key, mode, Kind::Get(get))?.entries.pop().map(|entry| entry.value))
    }

    fn get_le_ts(&self, user_key: &[u8], ts: Ts, mode: ReadMode) -> Result<Option<(Ts, Value)>> {
        if self.is_local(user_key) {
            return self.engine.get_le_ts(user_key, ts, mode);
        }
        if is_of_table(user_key)
            && let Some(found) =
                self.reads.find_ahead(user_key, ts, self.last_request, mode != ReadMode::CacheOnly)?
        {
            return Ok(found);
        }
        let get = GetVersion { key: Bytes::copy_from_slice(user_key), ts: ts.0 };
        let mut response = self.ask(user_key, mode, Kind::GetVersion(get))?;
        Ok(response.entries.pop().map(|entry| (Ts(response.number), entry.value)))
    }

    /// Of the keys that belong to ranges themselves it shows those that this node stores. A span within one `spill` area follows
    /// its user keys.
    fn iter(self: Arc<Self>, space: Space, whole: &Span, mode: ReadMode) -> Result<AnyIter> {
        let (prefix, span) = spill::original(whole);
        let holds_all =
            |(own, range): (&Span, &Arc<Descriptor>)| !ends_before(own, &span) && self.table.is_local(range);
        if !is_of_table(end_of(&span))
            || is_of_table(&span.lo) && self.table.find(&span.lo).is_some_and(holds_all)
        {
            return self.engine.iter(space, whole, mode);
        }
        let (prefix, page_bytes) = (prefix.to_vec(), FIRST_PAGE_BYTES);
        Ok(AnyIter::Dyn(Box::new(RoutedIter {
            snapshot: self,
            space,
            prefix,
            span,
            mode,
            page_bytes,
            window: None,
        })))
    }

    fn state(&self, range: RangeId) -> Result<Option<ApplyState>> {
        self.engine.state(range)
    }
}

struct RoutedIter {
    snapshot: Arc<RoutedSnapshot>,
    space: Space,
    /// Of a spill area, or empty. The spans here, and the keys of `seek`, are without it.
    prefix: Vec<u8>,
    span: Span,
    mode: ReadMode,
    page_bytes: usize,
    window: Option<(Span, Window)>,
}

/// All entries of a span.
enum Window {
    Local(AnyIter),
    Page { entries: Vec<Entry>, at: usize },
}

impl Window {
    fn seek(&mut self, key: &[u8], direction: Direction) -> Result<bool> {
        match (self, direction) {
            (Window::Local(iter), Direction::Forward) => iter.seek_ge(key),
            (Window::Local(iter), Direction::Reverse) => iter.seek_lt(key),
            (Window::Page { entries, at }, _) => {
                let before = entries.partition_point(|entry| entry.key < key);
                *at = if direction == Direction::Forward { before } else { before.wrapping_sub(1) };
                Ok(*at < entries.len())
            }
        }
    }

    fn step(&mut self, direction: Direction) -> Result<bool> {
        match (self, direction) {
            (Window::Local(iter), Direction::Forward) => iter.next(),
            (Window::Local(iter), Direction::Reverse) => iter.prev(),
            (Window::Page { entries, at }, _) => {
                *at = if direction == Direction::Forward { at.wrapping_add(1) } else { at.wrapping_sub(1) };
                Ok(*at < entries.len())
            }
        }
    }
}

impl RoutedIter {
    /// To the first entry from a key on, or to the last one before it.
    fn seek(&mut self, key: &[u8], direction: Direction) -> Result<bool> {
        let mut key = key.max(&self.span.lo).min(end_of(&self.span)).to_vec();
        loop {
            let is_inside = |span: &Span| match direction {
                Direction::Forward => span.lo <= key && &key[..] < end_of(span),
                Direction::Reverse => span.lo < key && &key[..] <= end_of(span),
            };
            if !is_inside(&self.span) {
                return Ok(false);
            }
            let (span, window) = match self.window.take().filter(|(span, _)| is_inside(span)) {
                Some(open) => self.window.insert(open),
                None => {
                    let opened = self.open(&key, direction)?;
                    self.window.insert(opened)
                }
            };
            if window.seek(&[&self.prefix[..], &key].concat(), direction)? {
                return Ok(true);
            }
            key = far_end(span, direction);
        }
    }

    fn step(&mut self, direction: Direction) -> Result<bool> {
        let Some((span, window)) = &mut self.window else { return Ok(false) };
        if window.step(direction)? {
            return Ok(true);
        }
        let key = far_end(span, direction);
        self.seek(&key, direction)
    }

    fn open(&mut self, key: &[u8], direction: Direction) -> Result<(Span, Window)> {
        let RoutedSnapshot { table, engine, .. } = &*self.snapshot;
        let before_tables = Span { lo: vec![], hi: vec![TABLE_BYTE] };
        let local = match part_at(table, key, direction) {
            _ if !is_of_table(key) || direction == Direction::Reverse && key == [TABLE_BYTE] => {
                Some(&before_tables)
            }
            found => found.filter(|(_, range)| table.is_local(range)).map(|(span, _)| span),
        };
        match local.map(|span| self.clip(span)) {
            Some(span) => engine
                .iter(self.space, &spill::image(&self.prefix, &span), self.mode)
                .map(|iter| (span, Window::Local(iter))),
            None if self.mode == ReadMode::CacheOnly => Err(Error::WouldBlock),
            None => self.read_page(key, direction),
        }
    }

    fn read_page(&mut self, key: &[u8], direction: Direction) -> Result<(Span, Window)> {
        let is_reverse = direction == Direction::Reverse;
        let build = |table: &Table| {
            let (part, range) = part_at(table, key, direction)?;
            let mut span = self.clip(part);
            *(if is_reverse { &mut span.hi } else { &mut span.lo }) = key.to_vec();
            let (is_intent, bytes) = (self.space == Space::Intent, self.page_bytes as u64);
            let scan = Scan {
                is_intent,
                span: Some(put_span(&spill::image(&self.prefix, &span))),
                is_reverse,
                bytes,
            };
            Some((range.clone(), Kind::Scan(scan), span))
        };
        let (Response { entries, has_more, .. }, mut span) =
            self.snapshot.reads.request(self.snapshot.access, build)?;
        match &entries[..] {
            [first, ..] if has_more && is_reverse => span.lo = self.without_prefix(&first.key).to_vec(),
            [.., last] if has_more => span.hi = [self.without_prefix(&last.key), &[0]].concat(),
            _ => {}
        }
        self.page_bytes = SNAPSHOT_CHUNK_BYTES.min(self.page_bytes * PAGE_GROWTH);
        Ok((span, Window::Page { entries, at: 0 }))
    }

    fn without_prefix<'k>(&self, key: &'k [u8]) -> &'k [u8] {
        key.strip_prefix(&self.prefix[..]).unwrap_or(if key < &self.prefix[..] { &[] } else { &BEHIND_ALL })
    }

    fn clip(&self, span: &Span) -> Span {
        let hi = if ends_before(span, &self.span) { &span.hi } else { &self.span.hi };
        Span { lo: (&span.lo).max(&self.span.lo).clone(), hi: hi.clone() }
    }

    fn window(&self) -> &Window {
        &self.window.as_ref().expect("the iterator is at an entry").1
    }
}

fn part_at<'t>(
    table: &'t Table,
    key: &[u8],
    direction: Direction,
) -> Option<(&'t Span, &'t Arc<Descriptor>)> {
    match direction {
        Direction::Forward => table.find(key),
        Direction::Reverse => table.before(key),
    }
}

fn far_end(span: &Span, direction: Direction) -> Vec<u8> {
    match direction {
        Direction::Forward => end_of(span).to_vec(),
        Direction::Reverse => span.lo.clone(),
    }
}

impl Iter for RoutedIter {
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool> {
        self.seek(self.without_prefix(key), Direction::Forward)
    }

    fn seek_lt(&mut self, key: &[u8]) -> Result<bool> {
        self.seek(self.without_prefix(key), Direction::Reverse)
    }

    fn next(&mut self) -> Result<bool> {
        self.step(Direction::Forward)
    }

    fn prev(&mut self) -> Result<bool> {
        self.step(Direction::Reverse)
    }

    fn key(&self) -> &[u8] {
        match self.window() {
            Window::Local(iter) => iter.key(),
            Window::Page { entries, at } => &entries[*at].key,
        }
    }

    fn value(&self) -> &[u8] {
        match self.window() {
            Window::Local(iter) => iter.value(),
            Window::Page { entries, at } => &entries[*at].value,
        }
    }
}
