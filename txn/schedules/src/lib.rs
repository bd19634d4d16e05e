//! A key that is read and written at once, in thousands of interleavings.
//!
//! The two files in which readers and commits meet are compiled here a second time, over the scheduler of `shuttle`: that
//! decides at each atomic operation and each lock who goes on. What must hold: a read at a timestamp sees every commit of
//! its key that ends up at or below it.

// `cargo test --lib` would run the unit tests of those files, which are `txn`'s, outside of a schedule.
#![cfg(not(test))]
#![allow(dead_code, unreachable_pub, reason = "one key is read here, and no span")]
#![allow(
    clippy::allow_attributes,
    reason = "clippy compiles the tests of these files, too, which use the rest"
)]

mod sync;

#[path = "../../src/participant/highwater.rs"]
mod highwater;
#[path = "../../src/participant/inflight.rs"]
mod inflight;

use highwater::HighWater;
use inflight::{CommitSlot, InFlight};
use std::convert::Infallible;
use std::sync::Arc;
use storage::Ts;
use sync::{AtomicU64, Mutex, SeqCst, yield_now};
use txn_keys::Key;

const COMMITS: usize = 2;
const READS: usize = 2;
/// Below it a stamp means something else than a timestamp.
const FIRST: u64 = 100;
/// How far reads are ahead of the range's clock, as those that come from a node with a faster one.
const AHEAD: u64 = 2;

/// How the two sides go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    AsWritten,
    /// A reader looks for commits first and raises the mark then.
    LooksFirst,
    /// A commit does not mind which reads were served.
    IgnoresReads,
}

struct Range {
    variant: Variant,
    key: Key,
    clock: AtomicU64,
    highwater: HighWater,
    inflight: InFlight,
    /// The timestamps of the versions that are there.
    versions: Mutex<Vec<Ts>>,
}

impl Range {
    fn now(&self) -> Ts {
        Ts(self.clock.fetch_add(1, SeqCst))
    }

    /// Steps 1, 3 and 5 of `txn::commit`.
    fn commit(&self) {
        let slot = CommitSlot::new();
        if let Some(mut granted) = self.inflight.latch(&self.key, &slot) {
            while granted.try_recv().is_err() {
                yield_now();
            }
        }
        let (hash, index) = (txn_keys::hash(&self.key), txn_keys::hash(txn_keys::index_prefix(&self.key)));
        let served = || match self.variant {
            Variant::IgnoresReads => Ts::ZERO,
            _ => self.highwater.of(hash, index),
        };
        let Ok(ts) = slot.stamp_above(served, || Ok::<_, Infallible>(self.now()));
        self.inflight.finish(&self.key, ts, || self.versions.lock().push(ts));
        slot.end();
    }

    /// A read at a timestamp, and the newest version that it sees.
    fn read(&self) -> (Ts, Ts) {
        let (at, hash) = (Ts(self.now().0 + AHEAD), txn_keys::hash(&self.key));
        let looks_first = self.variant == Variant::LooksFirst;
        if !looks_first {
            self.highwater.raise_key(hash, at);
        }
        while let Some(commit) = self.inflight.blocker(hash, &self.key, at) {
            while !commit.is_done() {
                yield_now();
            }
        }
        if looks_first {
            self.highwater.raise_key(hash, at);
        }
        (at, self.newest(at))
    }

    fn newest(&self, at: Ts) -> Ts {
        let versions = self.versions.lock();
        versions.iter().copied().filter(|ts| *ts <= at).max().unwrap_or(Ts::ZERO)
    }
}

/// Runs some commits and reads beside each other, then looks at every read again. Panics if one has missed a commit.
pub fn run(variant: Variant) {
    let range = Arc::new(Range {
        variant,
        key: Key::copy_from_slice(b"key"),
        clock: AtomicU64::new(FIRST),
        highwater: HighWater::new(),
        inflight: InFlight::new(),
        versions: Mutex::default(),
    });
    let spawn = |work: fn(&Range) -> Option<(Ts, Ts)>| {
        let range = range.clone();
        shuttle::thread::spawn(move || work(&range))
    };
    let commit: fn(&Range) -> Option<(Ts, Ts)> = |range| {
        range.commit();
        None
    };
    let threads: Vec<_> = (0..COMMITS)
        .map(|_| spawn(commit))
        .chain((0..READS).map(|_| spawn(|range| Some(range.read()))))
        .collect();
    let reads: Vec<_> =
        threads.into_iter().filter_map(|thread| thread.join().expect("it has not failed")).collect();
    for (at, seen) in reads {
        assert_eq!(seen, range.newest(at), "a read at {at:?} has missed a commit");
    }
    assert_eq!(range.inflight.len(), 0);
}
