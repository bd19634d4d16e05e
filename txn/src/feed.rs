//! The change feed: every committed version, in consecutive windows of timestamps.
//!
//! The engine is authoritative: it keeps all versions above the safe point, and a feed holds that back. To search it for the
//! last second's would cost as much as reading everything, so a tap copies what is applied. Where the copy is unavailable, the
//! window says so and reads those spans from the engine:
//! - commits from before the feed was opened, which may be anywhere;
//! - large transactions, whose versions come by files;
//! - commits of a gateway that has failed: those in placed ranges reach the tap only as the gateway relays them;
//! - what has not fitted into `MAX_BYTES`, because nobody took the windows.
//!
//! A commit that is rolled back (`parallel_commit`) is written over or deleted before its slot ends, and a window waits for that.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{Op, RangeId, Space, Span, WriteBatch};
use storage::mvcc;

use crate::participant::tombstones::behind;
use crate::pins::Pin;
use crate::{Error, Export, Result, TxnDb};

/// Bytes of copied versions that wait for their window to be passed.
const MAX_BYTES: usize = 32 << 20;

/// The taps of a participant. While there is none, a batch costs one load.
#[derive(Default)]
pub(crate) struct Taps {
    count: AtomicUsize,
    list: Mutex<Vec<Arc<Mutex<Tap>>>>,
    /// At a gateway, once its meta leader has had a feed.
    pub(crate) relay: OnceLock<Relay>,
}

pub(crate) type Relay = Box<dyn Fn(RangeId, &WriteBatch) + Send + Sync>;

/// What has been applied since the last cut.
struct Tap {
    spans: Vec<Span>,
    copied: WriteBatch,
    /// Bytes that `copied` may have.
    room: usize,
    unseen: Unseen,
    /// It may have missed any commit up to this timestamp.
    missed: Ts,
}

/// By index: a span with versions that were not copied, and the newest of them.
#[derive(Default)]
struct Unseen(BTreeMap<Vec<u8>, (Span, Ts)>);

/// See the module documentation.
pub struct Feed {
    db: Arc<TxnDb>,
    tap: Arc<Mutex<Tap>>,
    spans: Vec<Span>,
    /// Where the next window begins.
    from: Pin,
    /// The tap has missed commits behind `from`.
    is_behind: bool,
    /// In the order of the log.
    copied: Vec<WriteBatch>,
    unseen: Unseen,
}

/// The versions above the feed's `from` and up to `to`. If it is dropped, the next window has them again.
pub struct Window(Export);

impl Taps {
    pub(crate) fn applied(&self, batch: &WriteBatch) {
        self.each(|tap| batch.iter().for_each(|op| tap.note(op)));
    }

    pub(crate) fn relay(&self, range: RangeId, batch: &WriteBatch) {
        self.relay.get().inspect(|relay| relay(range, batch));
    }

    pub(crate) fn is_open(&self) -> bool {
        self.count.load(SeqCst) > 0
    }

    /// Commits up to `ts` may have been missed.
    pub(crate) fn missed(&self, ts: Ts) {
        self.each(|tap| tap.missed = ts.max(tap.missed));
    }

    /// These spans, each within an index, have versions at `ts` that no batch may show.
    pub(crate) fn bypassed(&self, spans: &[Span], ts: Ts) {
        self.each(|tap| {
            for span in spans {
                if tap.wants(&span.lo) {
                    tap.unseen.add(span.clone(), ts);
                }
            }
        });
    }

    fn each(&self, note: impl Fn(&mut Tap)) {
        if self.count.load(SeqCst) > 0 {
            self.list.lock().iter().for_each(|tap| note(&mut tap.lock()));
        }
    }

    fn change(&self, change: impl FnOnce(&mut Vec<Arc<Mutex<Tap>>>)) {
        let mut list = self.list.lock();
        change(&mut list);
        self.count.store(list.len(), SeqCst);
    }
}

impl Tap {
    fn wants(&self, key: &[u8]) -> bool {
        self.spans.iter().any(|span| span.contains(key))
    }

    fn note(&mut self, op: Op<'_>) {
        let Some((key, value)) = version(op).filter(|(key, _)| self.wants(key)) else { return };
        if self.copied.as_bytes().len() + key.len() + value.map_or(0, <[u8]>::len) <= self.room {
            copy(&mut self.copied, key, value);
        } else if let Ok((user, ts)) = mvcc::split(key) {
            self.unseen.add(Span { lo: user.to_vec(), hi: behind(user) }, ts);
        }
    }
}

impl Unseen {
    fn add(&mut self, more: Span, ts: Ts) {
        let Some((span, newest)) = self.0.get_mut(txn_keys::index_prefix(&more.lo)) else {
            self.0.insert(txn_keys::index_prefix(&more.lo).to_vec(), (more, ts));
            return;
        };
        *newest = ts.max(*newest);
        if more.lo < span.lo {
            span.lo = more.lo;
        }
        if more.hi > span.hi {
            span.hi = more.hi;
        }
    }

    fn has(&self, user: &[u8]) -> bool {
        self.0.get(txn_keys::index_prefix(user)).is_some_and(|(span, _)| span.contains(user))
    }
}

impl TxnDb {
    /// A feed of some spans, ascending and made of whole indexes, from a timestamp that is not below the safe point.
    /// `None`: from now.
    pub async fn feed(self: &Arc<Self>, spans: Vec<Span>, from: Option<Ts>) -> Result<Feed> {
        let (copied, unseen) = (WriteBatch::new(), Unseen::default());
        let tap = Arc::new(Mutex::new(Tap {
            spans: spans.clone(),
            copied,
            room: MAX_BYTES,
            unseen,
            missed: Ts::ZERO,
        }));
        self.participant.taps.change(|list| list.push(tap.clone()));
        let mut feed = Feed {
            db: self.clone(),
            tap,
            spans,
            from: self.pins.pin(from.unwrap_or_else(|| self.snapshot_ts())),
            is_behind: from.is_some(),
            copied: vec![],
            unseen: Unseen::default(),
        };
        if from.is_none() {
            feed.from = self.pins.pin(self.now().await?);
        }
        self.check_age(feed.from())?;
        Ok(feed)
    }
}

impl Feed {
    pub fn from(&self) -> Ts {
        self.from.ts()
    }

    /// Whether nothing has been committed since the last window, as far as is known without waiting.
    pub fn is_quiet(&self) -> bool {
        let tap = self.tap.lock();
        let is_passed = !self.is_behind && self.copied.is_empty() && self.unseen.0.is_empty();
        is_passed && tap.missed <= self.from() && tap.copied.is_empty() && tap.unseen.0.is_empty()
    }

    /// Ends a window now. Its versions are to be had from `versions` until it is given to `pass`.
    pub async fn cut(&mut self) -> Result<Window> {
        let export = self.db.export(&self.spans, self.db.now().await?).await?;
        let mut tap = self.tap.lock();
        self.copied.extend(Some(std::mem::take(&mut tap.copied)).filter(|copied| !copied.is_empty()));
        tap.room = self.room();
        self.is_behind |= self.from() < tap.missed;
        std::mem::take(&mut tap.unseen).0.into_values().for_each(|(span, ts)| self.unseen.add(span, ts));
        Ok(Window(export))
    }

    /// Shows the versions of the window that was cut last: engine keys ascending, and then perhaps once more from the
    /// beginning. Blocks.
    pub fn versions<E: From<Error>>(
        &self,
        Window(export): &Window,
        mut show: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.is_behind {
            return self.spans.iter().try_for_each(|span| export.changes(span, self.from(), &mut show));
        }
        let mut last = BTreeMap::new();
        for (key, value) in self.copied.iter().flat_map(WriteBatch::iter).filter_map(version) {
            let (user, ts) = mvcc::split(key).map_err(Error::from)?;
            if self.from() < ts && ts <= export.ts() && !self.unseen.has(user) {
                last.insert(key, value);
            }
        }
        last.into_iter().try_for_each(|(key, value)| value.map_or(Ok(()), |value| show(key, value)))?;
        self.unseen.0.values().try_for_each(|(span, _)| export.changes(span, self.from(), &mut show))
    }

    /// The window that was cut last is done with: the next one begins at its end.
    pub fn pass(&mut self, window: Window) {
        let (to, mut later) = (window.to(), WriteBatch::new());
        for (key, value) in self.copied.iter().flat_map(WriteBatch::iter).filter_map(version) {
            if mvcc::split(key).is_ok_and(|(_, ts)| ts > to) {
                copy(&mut later, key, value);
            }
        }
        self.copied = Vec::from_iter(Some(later).filter(|later| !later.is_empty()));
        self.unseen.0.retain(|_, (_, newest)| *newest > to);
        self.tap.lock().room = self.room();
        (self.from, self.is_behind) = (self.db.pins.pin(to), false);
    }

    fn room(&self) -> usize {
        MAX_BYTES.saturating_sub(self.copied.iter().map(|batch| batch.as_bytes().len()).sum())
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.db.participant.taps.change(|list| list.retain(|tap| !Arc::ptr_eq(tap, &self.tap)));
    }
}

impl Window {
    pub fn to(&self) -> Ts {
        self.0.ts()
    }
}

/// The engine key of a version that is written, with its value, or that is rolled back.
fn version(op: Op<'_>) -> Option<(&[u8], Option<&[u8]>)> {
    match op {
        Op::Put { space: Space::Data, key, value } => Some((key, Some(value))),
        Op::Delete { space: Space::Data, key } => Some((key, None)),
        _ => None,
    }
}

fn copy(to: &mut WriteBatch, key: &[u8], value: Option<&[u8]>) {
    match value {
        Some(value) => to.put(Space::Data, key, value),
        None => to.delete(Space::Data, key),
    }
}
