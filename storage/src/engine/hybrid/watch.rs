//! Watches: which keys of a span have been written, for data that a node derives from its rows.
//!
//! A write is noted before any snapshot shows it, and stays in the watch until its owner has dealt with it. So a key that the
//! watch does not name is as the owner last read it. Watches are in memory only.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::thread::Thread;

use parking_lot::Mutex;

use super::super::{Op, Space, Span, WriteBatch, versioned};
use crate::Result;
use crate::key::{TablePrefix, prefix_span, split_table_prefix};

/// Writes that take more memory are replaced by one span that covers them.
const MAX_BYTES: usize = 2 << 20;
/// The owner is woken when so many writes wait.
const WAKE_AT: usize = 16;

/// What has been written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Written {
    /// A user key.
    Key(Vec<u8>),
    /// Any keys of a span.
    Span(Span),
}

/// The position of a write among those that an engine has noted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteNumber(u64);

/// The writes to a span within one index. Dropping it ends the watch.
pub struct Watch {
    span: Span,
    owner: Option<Thread>,
    published: Arc<AtomicU64>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    writes: VecDeque<(WriteNumber, Written)>,
    bytes: usize,
}

/// The watches of an engine, which its writer's lock guards.
#[derive(Default)]
pub(super) struct Watches {
    by_index: BTreeMap<TablePrefix, Vec<Weak<Watch>>>,
    /// No key from here on is watched.
    end: Vec<u8>,
    noted: u64,
    /// Snapshots show the writes up to this number.
    published: Arc<AtomicU64>,
}

impl Written {
    fn bytes(&self) -> usize {
        let keys = match self {
            Written::Key(key) => key.len(),
            Written::Span(span) => span.lo.len() + span.hi.len(),
        };
        size_of::<(WriteNumber, Written)>() + keys
    }

    pub fn into_span(self) -> Span {
        match self {
            Written::Key(key) => prefix_span(&key),
            Written::Span(span) => span,
        }
    }
}

impl Watch {
    pub fn is_empty(&self) -> bool {
        self.queue.lock().writes.is_empty()
    }

    /// Returns all writes that have not been forgotten.
    pub fn pending(&self) -> Vec<Written> {
        self.queue.lock().writes.iter().map(|(_, written)| written.clone()).collect()
    }

    /// Returns at most `max` of the oldest writes. A snapshot that is taken afterwards shows them.
    pub fn oldest(&self, max: usize) -> Vec<(WriteNumber, Written)> {
        let (published, queue) = (WriteNumber(self.published.load(SeqCst)), self.queue.lock());
        queue.writes.iter().take(max).take_while(|(number, _)| *number <= published).cloned().collect()
    }

    /// Forgets the writes up to `last`, but for the `rest` of its span.
    pub fn forget(&self, last: WriteNumber, rest: Option<Span>) {
        let mut queue = self.queue.lock();
        let count = queue.writes.partition_point(|(number, _)| *number <= last);
        let freed: usize = queue.writes.drain(..count).map(|(_, written)| written.bytes()).sum();
        queue.bytes -= freed;
        if let Some(rest) = rest.map(Written::Span) {
            queue.bytes += rest.bytes();
            queue.writes.push_front((last, rest));
        }
        if queue.writes.is_empty() {
            queue.writes.shrink_to(2 * WAKE_AT);
        }
    }

    /// Counts the whole span as written before the watch began.
    pub fn assume_all_written(&self) {
        self.forget(WriteNumber::default(), Some(self.span.clone()));
    }

    fn push(&self, number: u64, mut written: Written) {
        let mut queue = self.queue.lock();
        if queue.bytes > MAX_BYTES {
            let spans =
                std::mem::take(&mut *queue).writes.into_iter().map(|(_, written)| written.into_span());
            let cover = |a: Span, b: Span| Span { lo: a.lo.min(b.lo), hi: a.hi.max(b.hi) };
            written = Written::Span(spans.fold(written.into_span(), cover));
        }
        queue.bytes += written.bytes();
        queue.writes.push_back((WriteNumber(number), written));
        if queue.writes.len() == WAKE_AT {
            self.owner.iter().for_each(Thread::unpark);
        }
    }
}

impl Watches {
    pub(super) fn add(&mut self, span: Span, owner: Option<Thread>) -> Result<Arc<Watch>> {
        let (index, _) = split_table_prefix(&span.lo)?;
        self.by_index.retain(|_, watches| {
            watches.retain(|watch| watch.strong_count() > 0);
            !watches.is_empty()
        });
        if span.hi > self.end {
            self.end.clone_from(&span.hi);
        }
        let watch =
            Arc::new(Watch { span, owner, published: self.published.clone(), queue: Mutex::default() });
        self.by_index.entry(index).or_default().push(Arc::downgrade(&watch));
        Ok(watch)
    }

    /// A purge is no write: it removes a tombstone that lies below every reader.
    pub(super) fn note(&mut self, batch: &WriteBatch) {
        for op in batch.iter() {
            match op {
                Op::Put { space: Space::Data, key, .. } | Op::Delete { space: Space::Data, key }
                    if key < &self.end[..] =>
                {
                    self.note_version(key);
                }
                Op::DeleteRange { space: Space::Data, lo, hi } => {
                    // Its bounds may lie between the versions of a key.
                    self.note_part(&Span { lo: lo.to_vec(), hi: hi.to_vec() }, Span::clone);
                }
                _ => {}
            }
        }
    }

    /// Notes a file whose user keys lie in a span.
    pub(super) fn note_file(&mut self, span: &Span) {
        self.note_part(span, |watched| Span {
            lo: (&watched.lo).max(&span.lo).clone(),
            hi: if span.contains(&watched.hi) { watched.hi.clone() } else { span.hi.clone() },
        });
    }

    /// The engine's snapshot now shows all that has been noted.
    pub(super) fn publish(&self) {
        self.published.store(self.noted, SeqCst);
    }

    fn note_version(&mut self, key: &[u8]) {
        let Some((key, _)) = versioned(key) else { return };
        let watches = split_table_prefix(key).ok().and_then(|(index, _)| self.by_index.get(&index));
        self.noted += 1;
        for watch in watches.into_iter().flatten().filter_map(Weak::upgrade) {
            if watch.span.contains(key) {
                watch.push(self.noted, Written::Key(key.to_vec()));
            }
        }
    }

    fn note_part(&mut self, span: &Span, part_of: impl Fn(&Span) -> Span) {
        self.noted += 1;
        for watch in self.by_index.values().flatten().filter_map(Weak::upgrade) {
            if watch.span.meets(span) {
                watch.push(self.noted, Written::Span(part_of(&watch.span)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::table_prefix;

    fn key(table: u64, row: u32) -> Vec<u8> {
        [table_prefix(table, 0), row.to_be_bytes().to_vec()].concat()
    }

    fn write(watches: &mut Watches, mut key: Vec<u8>) {
        crate::mvcc::push_suffix(&mut key, crate::Ts(1));
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, &key, b"");
        watches.note(&batch);
    }

    #[test]
    fn a_write_is_pending_at_once_and_handed_out_when_it_is_published() {
        let mut watches = Watches::default();
        let watch = watches.add(prefix_span(&table_prefix(7, 0)), None).unwrap();
        (6..9).for_each(|table| write(&mut watches, key(table, 1)));
        assert_eq!(watch.pending(), [Written::Key(key(7, 1))]);
        assert!(watch.oldest(9).is_empty());
        watches.publish();
        watch.forget(watch.oldest(9)[0].0, None);
        assert!(watch.is_empty());
    }

    #[test]
    fn too_many_keys_become_a_span_that_outlasts_the_keys_handed_out() {
        let mut watches = Watches::default();
        let watch = watches.add(prefix_span(&table_prefix(7, 0)), None).unwrap();
        write(&mut watches, key(7, 0));
        watches.publish();
        let first = watch.oldest(1)[0].0;
        (1..50_000).for_each(|row| write(&mut watches, key(7, row)));
        watch.forget(first, None);
        let pending = watch.pending();
        let as_keys = pending.len() as u32 - 1;
        let span = pending[0].clone().into_span();
        assert!(as_keys < 25_000 && span.contains(&key(7, 1)) && span.contains(&key(7, 49_999 - as_keys)));
    }
}
