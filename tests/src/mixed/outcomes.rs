//! What clients were told about their transactions. Each transaction stores its key, so the database must agree.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use super::session::{Attempt, Session, require};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Committed,
    Aborted,
    Unknown,
}

/// A transaction's key is its index.
#[derive(Default)]
pub(super) struct Outcomes(Mutex<Vec<Outcome>>);

impl Outcomes {
    /// Returns the key of a new transaction, which counts as aborted until its `commit`.
    pub(super) fn begin(&self) -> usize {
        let mut outcomes = self.lock();
        outcomes.push(Outcome::Aborted);
        outcomes.len() - 1
    }

    /// Runs the statements that commit the transaction.
    pub(super) fn commit(&self, session: &mut Session, key: usize, sql: &str) -> Attempt {
        let result = session.execute(sql);
        self.lock()[key] = match &result {
            Ok(()) => Outcome::Committed,
            Err(failure) if failure.is_disconnect() => Outcome::Unknown,
            Err(_) => Outcome::Aborted,
        };
        result
    }

    pub(super) fn is_committed(&self, key: usize) -> bool {
        self.lock().get(key) == Some(&Outcome::Committed)
    }

    /// Records the database's final word on a transaction, which must not contradict an earlier one.
    pub(super) fn resolve(&self, key: usize, is_committed: bool) -> Attempt {
        let found = if is_committed { Outcome::Committed } else { Outcome::Aborted };
        let told = std::mem::replace(&mut self.lock()[key], found);
        require([found, Outcome::Unknown].contains(&told), || {
            format!("transaction {key} is {found:?}, but its client was told {told:?}")
        })
    }

    /// Compares the outcomes with the keys that the database has after all clients have ended.
    pub(super) fn verify(&self, stored: &[usize]) -> Attempt {
        let (count, keys) = (self.lock().len(), BTreeSet::from_iter(stored.iter().copied()));
        require(keys.len() == stored.len(), || "a transaction was applied twice".into())?;
        require(keys.iter().all(|key| *key < count), || "a key belongs to no transaction".into())?;
        (0..count).try_for_each(|key| self.resolve(key, keys.contains(&key)))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Outcome>> {
        self.0.lock().expect("a client does not panic")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unknown_outcome_may_go_either_way() {
        let accepts = |stored: &[usize]| {
            let told = vec![Outcome::Committed, Outcome::Aborted, Outcome::Unknown];
            Outcomes(Mutex::new(told)).verify(stored).is_ok()
        };
        assert!(accepts(&[0]) && accepts(&[2, 0]));
        assert!(!accepts(&[2]) && !accepts(&[0, 1]) && !accepts(&[0, 0]) && !accepts(&[0, 3]));
    }
}
