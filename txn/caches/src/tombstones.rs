//! Parts of indexes that hold only tombstones, so that readers skip them with one seek: the used up head of a queue, what a
//! large DELETE has left behind.
//!
//! A tombstone span says: no key in it has a version above `since`, and a snapshot at `since` sees no row there. So no snapshot
//! at or above `since` sees one, and nothing has changed there for who has seen that snapshot. Why it holds:
//! 1. A reader that crosses tombstones announces itself (`watch`), takes an engine snapshot after that, and finds no
//!    row at its own snapshot and no version above it.
//! 2. A version that was applied before the announcement is in the engine snapshot. A later one meets the
//!    announcement in `note`, which cuts the reader's span at its key.
//! 3. No version at or below the reader's snapshot is to come: it has closed its timestamp for its span before.
//! 4. `note` cuts the key out of the spans that are known, before its commit leaves the in-flight map: whoever has
//!    closed its timestamp for a span and must see the commit finds no tombstone span over it.
//!
//! Large transactions bring their versions late: `cut` accounts for them when they commit, and a reader that finds one that is
//! committed and not resolved does not announce anything.
//!
//! Neighbours are joined when they are of like size, so a queue of any length has a few spans, and those that end at
//! its present head are young only where they are small: readers at slightly older snapshots cross the others.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst, fence};

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use storage::Ts;
use storage::engine::{Direction, Span};
use txn_keys::{self as key, Padded};

const SHARDS: usize = 64;

/// Tombstones in a row that are worth being remembered: a search costs as much as stepping over these.
pub const WORTH: u64 = 32;

/// Spans kept of one index; the smallest one makes room.
const MAX: usize = 1024;

#[derive(Default)]
struct Shard {
    /// Indexes in the map, so that a commit looks no further where nothing is known.
    indexes: AtomicUsize,
    map: Mutex<FxHashMap<Vec<u8>, Index>>,
}

#[derive(Default)]
struct Index {
    /// By their first key; they do not overlap.
    spans: BTreeMap<Vec<u8>, TombstoneSpan>,
    watched: Vec<Watched>,
    next_watch: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct TombstoneSpan {
    hi: Vec<u8>,
    since: Ts,
    /// About how many keys readers had to step over.
    keys: u64,
}

/// Where a reader may yet find only tombstones.
struct Watched {
    id: u64,
    direction: Direction,
    span: Span,
}

pub struct TombstoneSpans {
    shards: Box<[Padded<Shard>]>,
}

impl Default for TombstoneSpans {
    fn default() -> TombstoneSpans {
        TombstoneSpans { shards: key::shards(SHARDS) }
    }
}

impl TombstoneSpans {
    /// Where a reader at `ts` has to look that comes to `from`: in ascending direction the first bound at or behind it,
    /// in descending direction the last one at or before it. `None`: right there.
    pub fn behind(&self, prefix: &[u8], from: &[u8], direction: Direction, ts: Ts) -> Option<Vec<u8>> {
        let shard = self.shard(prefix);
        if shard.indexes.load(SeqCst) == 0 {
            return None;
        }
        let map = shard.map.lock();
        let spans = &map.get(prefix)?.spans;
        let mut at = from;
        loop {
            let next = match direction {
                Direction::Forward => last_up_to(spans, Bound::Included(at)),
                Direction::Reverse => last_up_to(spans, Bound::Excluded(at)),
            };
            let Some((lo, tombstones)) = next.filter(|(_, tombstones)| tombstones.since <= ts) else { break };
            at = match direction {
                Direction::Forward if at < &tombstones.hi[..] => &tombstones.hi,
                Direction::Reverse if at <= &tombstones.hi[..] => lo,
                _ => break,
            };
        }
        (at != from).then(|| at.to_vec())
    }

    /// A version of `key` has been applied; the caller has the engine's change behind it.
    pub fn note(&self, prefix: &[u8], key: &[u8]) {
        let shard = self.shard(prefix);
        if shard.indexes.load(SeqCst) == 0 {
            return;
        }
        let mut map = shard.map.lock();
        let Some(index) = map.get_mut(prefix) else { return };
        let hit = last_up_to(&index.spans, Bound::Included(key))
            .is_some_and(|(_, tombstones)| key < &tombstones.hi[..]);
        if hit || !index.watched.is_empty() {
            index.cut(&Span { lo: key.to_vec(), hi: behind(key) });
        }
        shard.tidy(&mut map, prefix);
    }

    /// Anything may live in these spans from now on.
    pub fn cut(&self, spans: &[Span]) {
        fence(SeqCst);
        for Padded(shard) in &self.shards {
            if shard.indexes.load(SeqCst) == 0 {
                continue;
            }
            let mut map = shard.map.lock();
            map.values_mut().for_each(|index| spans.iter().for_each(|span| index.cut(span)));
            map.retain(|_, index| !index.is_idle());
            shard.indexes.store(map.len(), SeqCst);
        }
    }

    fn shard(&self, prefix: &[u8]) -> &Shard {
        &self.shards[key::shard_of(key::hash(prefix), SHARDS)].0
    }
}

impl Shard {
    fn tidy(&self, map: &mut FxHashMap<Vec<u8>, Index>, prefix: &[u8]) {
        if map.get(prefix).is_some_and(Index::is_idle) {
            map.remove(prefix);
        }
        self.indexes.store(map.len(), SeqCst);
    }
}

impl Index {
    fn is_idle(&self) -> bool {
        self.spans.is_empty() && self.watched.is_empty()
    }

    /// Takes a span out of what is known and what is watched.
    fn cut(&mut self, span: &Span) {
        self.watched.iter_mut().for_each(|watched| watched.clip(span));
        // How many keys lie on either side is not known.
        self.cut_known(span, 2);
    }

    /// Takes a span out of those that are known; what is left of one on either side counts as a part of its keys.
    fn cut_known(&mut self, span: &Span, part: u64) {
        let before = last_up_to(&self.spans, Bound::Excluded(&span.lo));
        let first =
            before.filter(|(_, tombstones)| tombstones.hi > span.lo).map_or(&span.lo, |(lo, _)| lo).clone();
        let inside = |lo: &Vec<u8>| span.hi.is_empty() || *lo < span.hi;
        let hit: Vec<Vec<u8>> =
            self.spans.range(first..).map(|(lo, _)| lo).take_while(|lo| inside(lo)).cloned().collect();
        for lo in hit {
            let Some(tombstones) = self.spans.remove(&lo) else { continue };
            let keys = tombstones.keys / part;
            if keys < WORTH {
                continue;
            }
            if lo < span.lo {
                self.spans.insert(lo, TombstoneSpan { hi: span.lo.clone(), since: tombstones.since, keys });
            }
            if !span.hi.is_empty() && span.hi < tombstones.hi {
                self.spans.insert(span.hi.clone(), TombstoneSpan { keys, ..tombstones });
            }
        }
    }

    fn add(&mut self, span: Span, since: Ts, keys: u64) {
        self.cut_known(&span, 1);
        let mut lo = span.lo;
        let mut tombstones = TombstoneSpan { hi: span.hi, since, keys };
        loop {
            let left = last_up_to(&self.spans, Bound::Excluded(&lo));
            if let Some((first, left)) =
                left.filter(|(_, left)| left.hi == lo && left.keys <= 2 * tombstones.keys)
            {
                tombstones = TombstoneSpan {
                    hi: tombstones.hi,
                    since: tombstones.since.max(left.since),
                    keys: tombstones.keys + left.keys,
                };
                lo = first.clone();
                self.spans.remove(&lo);
                continue;
            }
            let Some(right) =
                self.spans.get(&tombstones.hi).filter(|right| right.keys <= 2 * tombstones.keys)
            else {
                break;
            };
            let joined = TombstoneSpan {
                hi: right.hi.clone(),
                since: tombstones.since.max(right.since),
                keys: tombstones.keys + right.keys,
            };
            self.spans.remove(&tombstones.hi);
            tombstones = joined;
        }
        self.spans.insert(lo, tombstones);
        if self.spans.len() > MAX
            && let Some(min) =
                self.spans.iter().min_by_key(|(_, tombstones)| tombstones.keys).map(|(lo, _)| lo.clone())
        {
            self.spans.remove(&min);
        }
    }
}

impl Watched {
    fn clip(&mut self, cut: &Span) {
        let apart = cut.lo >= self.span.hi || (!cut.hi.is_empty() && cut.hi <= self.span.lo);
        if apart {
            return;
        }
        match self.direction {
            Direction::Forward => self.span.hi.clone_from((&cut.lo).max(&self.span.lo)),
            Direction::Reverse if cut.hi.is_empty() => self.span.lo.clone_from(&self.span.hi),
            Direction::Reverse => self.span.lo.clone_from((&cut.hi).min(&self.span.hi)),
        }
    }
}

/// The last span that begins at or before a bound.
fn last_up_to<'s>(
    spans: &'s BTreeMap<Vec<u8>, TombstoneSpan>,
    to: Bound<&[u8]>,
) -> Option<(&'s Vec<u8>, &'s TombstoneSpan)> {
    spans.range::<[u8], _>((Bound::Unbounded, to)).next_back()
}

/// The bound just behind a key: no key begins with another one.
pub fn behind(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The announcement of a reader that crosses tombstones; dropped, it is taken back.
pub struct Watch {
    spans: Arc<TombstoneSpans>,
    prefix: Vec<u8>,
    id: u64,
}

impl Watch {
    /// Announces a reader of the index `prefix` that goes through `span`, whose bounds are not empty. Its engine
    /// snapshot has to be taken afterwards.
    pub fn begin(spans: &Arc<TombstoneSpans>, prefix: &[u8], span: Span, direction: Direction) -> Watch {
        let shard = spans.shard(prefix);
        let id = {
            let mut map = shard.map.lock();
            let index = map.entry(prefix.to_vec()).or_default();
            let id = index.next_watch;
            index.next_watch += 1;
            index.watched.push(Watched { id, direction, span });
            shard.indexes.store(map.len(), SeqCst);
            id
        };
        // Against the one in `Participant::on_applied`: one side sees the other.
        fence(SeqCst);
        Watch { spans: spans.clone(), prefix: prefix.to_vec(), id }
    }

    /// The reader has crossed `span` and stepped over so many keys: no row at `since`, no version above it.
    pub fn found(self, span: Span, since: Ts, keys: u64) {
        let shard = self.spans.shard(&self.prefix);
        let mut map = shard.map.lock();
        let Some(index) = map.get_mut(&self.prefix) else { return };
        let Some(watched) = index.watched.iter().find(|watched| watched.id == self.id) else { return };
        let lo = span.lo.max(watched.span.lo.clone());
        let hi = span.hi.min(watched.span.hi.clone());
        if lo < hi {
            index.add(Span { lo, hi }, since, keys);
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let shard = self.spans.shard(&self.prefix);
        let mut map = shard.map.lock();
        if let Some(index) = map.get_mut(&self.prefix) {
            index.watched.retain(|watched| watched.id != self.id);
        }
        shard.tidy(&mut map, &self.prefix);
    }
}
