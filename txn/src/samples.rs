//! The keys of a sample of recent commits. They show the load of each range, and where a split would divide it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::RangeId;

use crate::change_log::is_log_key;
use crate::{Key, TxnDb};

/// One commit in so many is sampled.
const ONE_IN: u64 = 8;
/// How long a sample counts.
const WINDOW_MILLIS: u64 = 60_000;
const CURRENT_MILLIS: u64 = 3_000;
/// With the two limits below, the samples take 8 MiB at most.
const MAX_SAMPLES: usize = 2048;
/// A commit of more keys is represented by evenly spaced ones.
const MAX_KEYS: usize = 32;
/// The first column of a key decides its range.
const MAX_KEY_BYTES: usize = 128;

/// Keys that one commit wrote, ascending. Long ones are truncated.
pub type CommitSample = Arc<[Vec<u8>]>;

#[derive(Default)]
pub(crate) struct Samples(Mutex<VecDeque<(Ts, CommitSample)>>);

impl Samples {
    /// A hash of the timestamp decides: commits share no counter, and a periodic workload cannot align with the choice.
    pub(crate) fn note(&self, ts: Ts, keys: &[Key]) {
        const ODD: u64 = 0x9E37_79B9_7F4A_7C15;
        let mixed = ts.0.wrapping_mul(ODD);
        if (mixed ^ (mixed >> 32)).wrapping_mul(ODD) > u64::MAX / ONE_IN {
            return;
        }
        let spaced = keys.iter().step_by(keys.len().div_ceil(MAX_KEYS).max(1));
        let logged = spaced.filter(|key| !storage::key::is_unlogged(key) && !is_log_key(key));
        let sample: CommitSample = logged.map(|key| key[..key.len().min(MAX_KEY_BYTES)].to_vec()).collect();
        if !sample.is_empty() {
            self.push(ts, sample);
        }
    }

    fn push(&self, ts: Ts, sample: CommitSample) {
        let mut samples = self.0.lock();
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back((ts, sample));
    }

    /// Too low beyond some thousand commits a second, whose samples do not reach back so far.
    fn current_rate(&self, now: Ts) -> f64 {
        let is_current = |(ts, _): &&(Ts, CommitSample)| now.millis() <= ts.millis() + CURRENT_MILLIS;
        (self.0.lock().iter().filter(is_current).count() as u64 * ONE_IN * 1000) as f64
            / CURRENT_MILLIS as f64
    }

    /// The samples that still count, oldest first, and the commits per second that each stands for.
    fn recent(&self, now: Ts) -> (Vec<CommitSample>, f64) {
        let age = |ts: &Ts| now.millis().saturating_sub(ts.millis());
        let samples = self.0.lock();
        let millis = match samples.front() {
            Some((oldest, _)) if samples.len() == MAX_SAMPLES => age(oldest).clamp(1, WINDOW_MILLIS),
            _ => WINDOW_MILLIS,
        };
        let recent = samples.iter().filter(|(ts, _)| age(ts) <= WINDOW_MILLIS);
        (recent.map(|(_, sample)| sample.clone()).collect(), (ONE_IN * 1000) as f64 / millis as f64)
    }
}

impl TxnDb {
    /// The ranges of some keys, each once and in the order of the keys. Temporary tables do not count.
    pub fn ranges_of<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) -> Vec<Arc<cluster::Descriptor>> {
        let mut ranges: Vec<Arc<cluster::Descriptor>> = vec![];
        for key in keys.filter(|key| !storage::key::is_unlogged(key)) {
            if !ranges.iter().any(|range| range.contains(key)) {
                ranges.extend(self.ranges().find(key));
            }
        }
        ranges
    }

    /// At a gateway: its samples since the last call, which belong to the meta leader's.
    pub fn take_commit_samples(&self) -> Vec<(Ts, CommitSample)> {
        self.samples.0.lock().drain(..).collect()
    }

    /// At the meta leader: a sample from a gateway.
    pub fn add_commit_sample(&self, ts: Ts, sample: CommitSample) {
        self.samples.push(ts, sample);
    }

    /// A sample of the commits of the last minute, oldest first. Large transactions are not among them.
    pub fn commit_samples(&self) -> Vec<CommitSample> {
        self.samples.recent(self.backend.clock()).0
    }

    /// The commits per second, as the samples estimate them.
    pub fn commit_rate(&self) -> f64 {
        let (samples, rate) = self.samples.recent(self.backend.clock());
        samples.len() as f64 * rate
    }

    /// The same of the last few seconds, and so only roughly.
    pub(crate) fn current_commit_rate(&self) -> f64 {
        self.samples.current_rate(self.backend.clock())
    }

    /// The commits per second that write to each range, as the samples estimate them. Idle ranges are missing.
    pub fn range_loads(&self) -> BTreeMap<RangeId, f64> {
        let ((samples, rate), mut loads) = (self.samples.recent(self.backend.clock()), BTreeMap::new());
        for sample in samples {
            let written: BTreeSet<RangeId> =
                sample.iter().filter_map(|key| Some(self.ranges().find(key)?.range)).collect();
            written.into_iter().for_each(|range| *loads.entry(range).or_default() += rate);
        }
        loads
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_estimate_the_rate_stay_bounded_and_expire() {
        let keys: Vec<Key> = (0..1000).map(|n: u32| Key::from(n.to_be_bytes().repeat(50))).collect();
        for per_second in [200, 1000] {
            let (samples, end) = (Samples::default(), 100_000);
            (0..end)
                .step_by(1000 / per_second)
                .for_each(|millis| samples.note(Ts::from_millis(millis), &keys));
            let (recent, rate) = samples.recent(Ts::from_millis(end));
            let estimate = recent.len() as f64 * rate / per_second as f64;
            assert!((0.8..1.2).contains(&estimate), "{estimate}");
            assert!(recent.len() <= MAX_SAMPLES && recent[0].len() <= MAX_KEYS);
            assert_eq!(recent[0][0].len(), MAX_KEY_BYTES);
            assert!((0.6..1.4).contains(&(samples.current_rate(Ts::from_millis(end)) / per_second as f64)));
            assert_eq!(samples.current_rate(Ts::from_millis(end + CURRENT_MILLIS)), 0.0);
            assert!(samples.recent(Ts::from_millis(end + WINDOW_MILLIS)).0.is_empty());
        }
    }
}
