//! Sequences: one row each, moved forward by transactions of their own, so that a value is never
//! given twice and a rollback leaves a gap, as in PostgreSQL. There is no row before the first value.
//!
//! The meta leader counts for all nodes, so that values ascend across them. A gateway keeps values only for `CACHE n`, and counts
//! its temporary sequences itself.

use super::peers::MetaLeader;
use futures::FutureExt;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::SequenceDescriptor;
use sql_catalog::catalog::store::sequence_key;
use sql_catalog::txn_error;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex as AsyncMutex;
use txn::{LockMode, ReadView, TxnDb, TxnOptions, Uncancellable, WaitPolicy};

/// Values a node reserves at once, as PostgreSQL logs 32 ahead.
const AHEAD: i64 = 32;
/// A reservation grows to about this much use: each is a commit that its statement waits for.
const RESERVED_TIME: Duration = Duration::from_millis(20);
/// The same while other nodes lead ranges, when every node has to apply it.
const RESERVED_TIME_SPREAD: Duration = Duration::from_secs(1);
const MAX_AHEAD: i64 = 65_536;
/// A failover skips the reserved values, so a reservation grows only to one in so many of the values that are left.
const MIN_RESERVATIONS_LEFT: i128 = 4096;

/// Values that a gateway caches at most, whatever `CACHE` says.
const MAX_BORROWED: usize = 65_536;

/// Values of one sequence that this node may hand out without a new reservation.
#[derive(Clone, Copy, Debug, Default)]
struct Cached {
    next: i64,
    left: i64,
    /// The last value that this node returned since it started or the sequence was set.
    last: Option<i64>,
    /// The time and the size of the last reservation.
    reserved: Option<(Instant, i64)>,
}

/// The stored state of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceState {
    pub last: i64,
    pub called: bool,
}

impl SequenceState {
    /// Before the first `nextval`, or since the sequence was altered.
    pub fn initial(sequence: &SequenceDescriptor) -> SequenceState {
        match sequence.position {
            Some(position) => SequenceState { last: position.last, called: position.called },
            None => SequenceState { last: sequence.start, called: false },
        }
    }

    pub fn encode(self) -> Vec<u8> {
        let mut bytes = self.last.to_le_bytes().to_vec();
        bytes.push(u8::from(self.called));
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<SequenceState> {
        let malformed = || SqlError::new(SqlState::DATA_CORRUPTED, "malformed sequence row");
        let last = bytes.first_chunk().map(|b| i64::from_le_bytes(*b)).ok_or_else(malformed)?;
        let called = *bytes.get(8).ok_or_else(malformed)? != 0;
        Ok(SequenceState { last, called })
    }
}

/// The node's reserved values by sequence.
#[derive(Default)]
pub struct Sequences {
    cached: Mutex<FxHashMap<Oid, Arc<AsyncMutex<Cached>>>>,
    /// Of a gateway.
    meta_leader: Option<Arc<dyn MetaLeader>>,
    /// What a gateway has of sequences with a cache.
    borrowed: Mutex<FxHashMap<Oid, Arc<Mutex<VecDeque<i64>>>>>,
}

impl Sequences {
    pub fn of_gateway(meta_leader: Arc<dyn MetaLeader>) -> Sequences {
        Sequences { meta_leader: Some(meta_leader), ..Sequences::default() }
    }

    /// The node that counts for a sequence, unless it is this one.
    fn counted_by(&self, sequence: &SequenceDescriptor) -> Option<&dyn MetaLeader> {
        self.meta_leader.as_deref().filter(|_| !sequence.temporary)
    }

    async fn borrow(
        &self,
        from: &dyn MetaLeader,
        sequence: &SequenceDescriptor,
        count: usize,
    ) -> Result<Vec<i64>> {
        let cache = usize::try_from(sequence.cache).unwrap_or(1).min(MAX_BORROWED);
        let mut values = vec![];
        loop {
            // Values that arrive after `discard` go into the discarded queue.
            let queue =
                (cache > 1).then(|| self.borrowed.lock().entry(sequence.state()).or_default().clone());
            if let Some(queue) = &queue {
                let mut queue = queue.lock();
                let available = queue.len().min(count - values.len());
                values.extend(queue.drain(..available));
            }
            let missing = count - values.len();
            if missing == 0 {
                return Ok(values);
            }
            let mut more = from.take_sequence(sequence, missing.max(cache)).await?.into_iter();
            values.extend(more.by_ref().take(missing));
            if let Some(queue) = queue {
                queue.lock().extend(more);
            }
        }
    }

    /// The sequence with this `SequenceDescriptor::state` has been set. Discards a gateway's cached values.
    pub fn discard(&self, state: Oid) {
        self.borrowed.lock().remove(&state);
    }

    /// For a gateway: `count` values, or those that are left of a sequence that ends.
    pub async fn lend(
        &self,
        db: &Arc<TxnDb>,
        sequence: &SequenceDescriptor,
        count: usize,
    ) -> Result<Vec<i64>> {
        let mut values = vec![];
        match self.fill(db, sequence, count, &mut values).await {
            Err(error) if values.is_empty() => Err(error),
            _ => Ok(values),
        }
    }

    /// A gateway has not used `count` values from `first` to `last`. They are given again if they are the last that were given.
    pub fn take_back(&self, sequence: &SequenceDescriptor, (first, last): (i64, i64), count: i64) {
        let Some(cached) = self.cached.lock().get(&sequence.state()).cloned() else { return };
        let Ok(mut cached) = cached.try_lock() else { return };
        let is_one_run =
            i128::from(last) - i128::from(first) == i128::from(count - 1) * i128::from(sequence.increment);
        let previous =
            first.checked_sub(sequence.increment).filter(|it| (sequence.min..=sequence.max).contains(it));
        if cached.last == Some(last) && is_one_run && previous.is_some() {
            *cached = Cached { next: first, left: cached.left + count, last: previous, ..*cached };
        }
    }

    /// `nextval`.
    pub async fn next(&self, db: &Arc<TxnDb>, sequence: &SequenceDescriptor) -> Result<i64> {
        let values = self.take(db, sequence, 1).await?;
        values.first().copied().ok_or_else(|| SqlError::internal("sequence without value"))
    }

    /// `nextval`, as often as `count` says.
    pub async fn take(
        &self,
        db: &Arc<TxnDb>,
        sequence: &SequenceDescriptor,
        count: usize,
    ) -> Result<Vec<i64>> {
        if let Some(meta_leader) = self.counted_by(sequence) {
            return Box::pin(self.borrow(meta_leader, sequence, count)).await;
        }
        let mut values = Vec::with_capacity(count);
        self.fill(db, sequence, count, &mut values).await.map(|()| values)
    }

    async fn fill(
        &self,
        db: &Arc<TxnDb>,
        sequence: &SequenceDescriptor,
        count: usize,
        values: &mut Vec<i64>,
    ) -> Result<()> {
        let cached = self.cached.lock().entry(sequence.state()).or_default().clone();
        let mut cached = cached.lock().await;
        while values.len() < count {
            if cached.left == 0 {
                Box::pin(cached.reserve(db, sequence, (count - values.len()) as i64)).await?;
            }
            values.push(cached.next);
            cached.last = Some(cached.next);
            cached.left -= 1;
            cached.next = cached.next.saturating_add(sequence.increment);
        }
        Ok(())
    }

    /// Makes sure that the next value is reserved. If it is not, about `expected` values are, with one write.
    pub async fn reserve_ahead(
        &self,
        db: &Arc<TxnDb>,
        sequence: &SequenceDescriptor,
        expected: i64,
    ) -> Result<()> {
        if self.counted_by(sequence).is_some() {
            return Ok(());
        }
        let cached = self.cached.lock().entry(sequence.state()).or_default().clone();
        let mut cached = cached.lock().await;
        if cached.left == 0 {
            Box::pin(cached.reserve(db, sequence, expected)).await?;
        }
        Ok(())
    }

    /// Stores a position and drops this node's cached values. `SqlNode::set_sequence` also drops those of the other nodes.
    pub async fn set(
        &self,
        db: &Arc<TxnDb>,
        sequence: &SequenceDescriptor,
        state: SequenceState,
    ) -> Result<()> {
        check_bounds(sequence, state.last)?;
        let stored = self.store(db, sequence, state).await;
        self.discard(sequence.state());
        stored
    }

    async fn store(
        &self,
        db: &Arc<TxnDb>,
        sequence: &SequenceDescriptor,
        state: SequenceState,
    ) -> Result<()> {
        if let Some(meta_leader) = self.counted_by(sequence) {
            return meta_leader.set_sequence(sequence, state).await;
        }
        let cached = self.cached.lock().entry(sequence.state()).or_default().clone();
        let mut cached = cached.lock_owned().await;
        let (db, sequence) = (db.clone(), sequence.clone());
        let set = async move {
            update(&db, &sequence, |_| Ok((state, ()))).await?;
            *cached = Cached::default();
            Ok(())
        };
        Uncancellable::new(set).await
    }

    /// The position of a sequence. What was reserved and not given before a restart counts as given.
    pub async fn state(&self, view: &ReadView, sequence: &SequenceDescriptor) -> Result<SequenceState> {
        if let Some(meta_leader) = self.counted_by(sequence) {
            return meta_leader.sequence_state(sequence).await;
        }
        let cached = self.cached.lock().get(&sequence.state()).cloned();
        if let Some(cached) = cached
            && let Some(last) = cached.lock().await.last
        {
            return Ok(SequenceState { last, called: true });
        }
        let stored = view.get(&sequence_key(sequence)).await.map_err(txn_error)?;
        stored.map_or(Ok(SequenceState::initial(sequence)), |row| SequenceState::decode(&row))
    }

    /// Forgets the node's values: the sequence was dropped.
    pub fn forget(&self, sequence: &SequenceDescriptor) {
        self.cached.lock().remove(&sequence.state());
        if let Some(meta_leader) = self.counted_by(sequence) {
            self.borrowed.lock().remove(&sequence.state());
            meta_leader.forget_sequence(sequence);
        }
    }
}

impl Cached {
    /// Takes a block of about `want` values or more.
    async fn reserve(&mut self, db: &Arc<TxnDb>, sequence: &SequenceDescriptor, want: i64) -> Result<()> {
        let time = if db.needs_refresh() { RESERVED_TIME_SPREAD } else { RESERVED_TIME };
        let expected = self.reserved.map_or(0, |(at, size)| expected_use(time, size, at.elapsed()));
        (self.next, self.left) = update(db, sequence, |state| {
            let state = state.unwrap_or(SequenceState::initial(sequence));
            let first = first_value(sequence, state)?;
            let count = block_size(sequence, first, want, expected);
            let last = first + (count - 1) * sequence.increment;
            Ok((SequenceState { last, called: true }, (first, count)))
        })
        .await?;
        self.reserved = Some((Instant::now(), self.left));
        Ok(())
    }
}

/// How many values to expect within `time`, after a reservation of `size` has lasted so long. It at most doubles.
fn expected_use(time: Duration, size: i64, lasted: Duration) -> i64 {
    ((size as f64 * time.div_duration_f64(lasted).min(2.0)) as i64).min(MAX_AHEAD)
}

/// 22003 for a value that `setval` may not set.
pub fn check_bounds(sequence: &SequenceDescriptor, value: i64) -> Result<()> {
    if (sequence.min..=sequence.max).contains(&value) {
        return Ok(());
    }
    Err(SqlError::new(
        SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
        format!(
            "setval: value {value} is out of bounds for sequence \"{}\" ({}..{})",
            sequence.name, sequence.min, sequence.max
        ),
    ))
}

/// The value after `state`; 2200H where the sequence ends and does not cycle.
fn first_value(sequence: &SequenceDescriptor, state: SequenceState) -> Result<i64> {
    if !state.called {
        return Ok(state.last);
    }
    let next =
        state.last.checked_add(sequence.increment).filter(|v| (sequence.min..=sequence.max).contains(v));
    match next {
        Some(value) => Ok(value),
        None if sequence.cycle => Ok(if sequence.increment > 0 { sequence.min } else { sequence.max }),
        None => {
            let (word, bound) =
                if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
            Err(SqlError::new(
                SqlState::SEQUENCE_GENERATOR_LIMIT_EXCEEDED,
                format!("nextval: reached {word} value of sequence \"{}\" ({bound})", sequence.name),
            ))
        }
    }
}

/// How many values from `first` on stay inside the bounds, up to what is worth reserving.
fn block_size(sequence: &SequenceDescriptor, first: i64, want: i64, expected: i64) -> i64 {
    let room = if sequence.increment > 0 {
        i128::from(sequence.max) - i128::from(first)
    } else {
        i128::from(first) - i128::from(sequence.min)
    };
    let steps = room / i128::from(sequence.increment.unsigned_abs()) + 1;
    let grown = i128::from(expected).min(steps / MIN_RESERVATIONS_LEFT);
    steps.min(i128::from(sequence.cache.max(AHEAD).max(want)).max(grown)) as i64
}

/// Changes a sequence's row in a transaction of its own.
async fn update<T>(
    db: &Arc<TxnDb>,
    sequence: &SequenceDescriptor,
    change: impl FnOnce(Option<SequenceState>) -> Result<(SequenceState, T)>,
) -> Result<T> {
    let key = txn::Key::from(sequence_key(sequence));
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    let locked = txn
        .lock(std::slice::from_ref(&key), LockMode::Update, WaitPolicy::Wait { timeout: None })
        .await
        .map_err(txn_error)?;
    let newest = locked.first().and_then(|l| l.newest.as_ref());
    let (state, result) = change(newest.map(|value| SequenceState::decode(value)).transpose()?)?;
    txn.put(key, state.encode().into());
    // Its type would nest too deeply for the compiler in that of each statement that draws a value.
    txn.commit().boxed().await.map_err(txn_error)?;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_follows_the_rate_and_spares_a_short_sequence() {
        let next = |max, size, millis| {
            let sequence = SequenceDescriptor { increment: 1, max, ..SequenceDescriptor::default() };
            block_size(
                &sequence,
                1,
                1,
                expected_use(RESERVED_TIME_SPREAD, size, Duration::from_millis(millis)),
            )
        };
        assert_eq!(
            [0, 10, 1000, 4000, 60_000].map(|millis| next(i64::MAX, 1000, millis)),
            [2000, 2000, 1000, 250, AHEAD]
        );
        assert_eq!(next(i64::MAX, MAX_AHEAD, 10), MAX_AHEAD);
        assert_eq!([32_767, 5].map(|max| next(max, 1000, 10)), [AHEAD, 5]);
    }
}
