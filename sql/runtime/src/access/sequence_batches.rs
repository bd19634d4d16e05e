//! On a gateway, each value of a sequence costs a round trip. A statement that has taken many gets them in batches, and returns
//! what is left when it ends. That leaves a gap only if another session has taken a value meanwhile.

use crate::node::SqlNode;
use parking_lot::Mutex;
use sql_catalog::catalog::SequenceDescriptor;
use sql_state::shared::peers::MetaLeader;
use sql_types::Result;
use std::collections::VecDeque;
use std::sync::Arc;

/// Values that a statement takes one by one.
const SINGLE_VALUES: usize = 3;
/// A batch has so many times the values that the statement has taken so far, up to `MAX_BATCH`.
const GROWTH: usize = 20;
const MAX_BATCH: usize = 4096;

/// Those of the running statement.
#[derive(Default)]
pub(crate) struct SequenceBatches(Mutex<Vec<Batch>>);

struct Batch {
    meta_leader: Arc<dyn MetaLeader>,
    sequence: SequenceDescriptor,
    taken: usize,
    left: VecDeque<i64>,
}

impl SequenceBatches {
    /// The statement has ended.
    pub(crate) fn clear(&mut self) {
        self.0.get_mut().clear();
    }

    /// The sequence is about to be set.
    pub(crate) fn forget(&self, sequence: &SequenceDescriptor) {
        self.0.lock().retain(|batch| batch.sequence.state() != sequence.state());
    }

    /// As `Sequences::next`.
    pub(crate) async fn next(&self, node: &SqlNode, sequence: &SequenceDescriptor) -> Result<i64> {
        match node.peers.meta_leader().filter(|_| !sequence.temporary && sequence.cache <= 1) {
            Some(meta_leader) => Box::pin(self.next_at(meta_leader, sequence)).await,
            None => node.sequences.next(&node.db, sequence).await,
        }
    }

    async fn next_at(&self, meta_leader: &Arc<dyn MetaLeader>, sequence: &SequenceDescriptor) -> Result<i64> {
        loop {
            let taken = match self.with(meta_leader, sequence, Batch::take) {
                Ok(value) => return Ok(value),
                Err(taken) => taken,
            };
            let count = if taken < SINGLE_VALUES { 1 } else { (taken * GROWTH).min(MAX_BATCH) };
            let values = meta_leader.take_sequence(sequence, count).await?;
            self.with(meta_leader, sequence, |batch| batch.left.extend(values));
        }
    }

    fn with<T>(
        &self,
        meta_leader: &Arc<dyn MetaLeader>,
        sequence: &SequenceDescriptor,
        act: impl FnOnce(&mut Batch) -> T,
    ) -> T {
        let mut batches = self.0.lock();
        let at = batches.iter().position(|batch| batch.sequence.state() == sequence.state()).unwrap_or_else(
            || {
                let (meta_leader, sequence) = (meta_leader.clone(), sequence.clone());
                batches.push(Batch { meta_leader, sequence, taken: 0, left: VecDeque::new() });
                batches.len() - 1
            },
        );
        act(&mut batches[at])
    }
}

impl Batch {
    /// The next value, or how many have been taken.
    fn take(&mut self) -> Result<i64, usize> {
        let value = self.left.pop_front().ok_or(self.taken)?;
        self.taken += 1;
        Ok(value)
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        if let Some((first, last)) = self.left.front().zip(self.left.back()) {
            self.meta_leader.return_sequence(&self.sequence, (*first, *last), self.left.len());
        }
    }
}
