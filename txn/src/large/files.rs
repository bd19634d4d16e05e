//! Sorted entries on their way into the range. A node that is alone writes them to staged files, bypassing its log, and names
//! those by one proposal. With other nodes they have to travel: then they go through the log, chunk by chunk.

use std::collections::VecDeque;
use std::sync::Arc;

use cluster::Route;
use storage::engine::{Engine as _, Fill, Sorted, Space, WriteBatch};

use super::Large;
use crate::backend::{Proposed, QUEUE_PAUSE, Rejected};
use crate::{Result, TxnDb};

/// Bytes of a chunk: commits of others wait behind one or two of them.
const CHUNK_BYTES: usize = 512 << 10;
/// Chunks in flight at once.
const CHUNKS_AT_ONCE: usize = 4;

/// Entries that no proposal has taken yet. Dropping them removes them.
pub(crate) struct Files {
    db: Arc<TxnDb>,
    space: Space,
    names: Vec<String>,
    chunks: VecDeque<WriteBatch>,
}

impl Sorted for Files {
    fn add(&mut self, key: &[u8], value: &[u8]) -> storage::Result<()> {
        let has_room = |last: &WriteBatch| last.as_bytes().len() + key.len() + value.len() <= CHUNK_BYTES;
        if !self.chunks.back().is_some_and(has_room) {
            self.chunks.push_back(WriteBatch::new());
        }
        self.chunks.back_mut().expect("one was just added").put(self.space, key, value);
        Ok(())
    }
}

impl Files {
    pub(crate) fn new(db: &Arc<TxnDb>, space: Space) -> Files {
        Files { db: db.clone(), space, names: vec![], chunks: VecDeque::new() }
    }

    pub(crate) fn has_files(&self) -> bool {
        !self.names.is_empty()
    }

    /// Writes one file; waits for the disk.
    pub(crate) fn write(&mut self, fill: Fill<'_>) -> Result<()> {
        if !self.db.backend.loads_files() {
            return Ok(fill(self)?);
        }
        self.names.extend(self.db.backend.engine().stage(self.space, fill)?);
        Ok(())
    }

    /// Puts the entries into a range; into the spill area of `owner`, if there is one, only while that is not aborted. `false`:
    /// the range has split, and the entries may not all be its own; some may be there.
    pub(crate) async fn load(mut self, route: Route, owner: Option<&Large>) -> Result<bool> {
        if self.names.is_empty() {
            return self.send_chunks(route, owner).await;
        }
        let mut batch = WriteBatch::new();
        self.names.iter().for_each(|name| batch.load(self.space, name));
        loop {
            // Once the proposal is in flight the files are the engine's, even if nobody waits for the result: an entry of the
            // log whose file is missing cannot be applied.
            let Some(proposed) = self.propose(route, owner, &batch) else { return Ok(true) };
            let names = std::mem::take(&mut self.names);
            match proposed.await {
                Ok(()) => return Ok(true),
                Err(Rejected::Busy) => self.names = names,
                Err(Rejected::Moved) => {
                    self.names = names;
                    return Ok(false);
                }
                Err(Rejected::Not(error)) => {
                    self.names = names;
                    return Err(error);
                }
                Err(Rejected::Unknown(error)) => return Err(error),
            }
            self.db.backend.pause(QUEUE_PAUSE).await;
        }
    }

    /// In any order: each key comes once.
    async fn send_chunks(&mut self, route: Route, owner: Option<&Large>) -> Result<bool> {
        let mut sent = VecDeque::new();
        loop {
            while sent.len() < CHUNKS_AT_ONCE
                && let Some(chunk) = self.chunks.pop_front()
            {
                let Some(proposed) = self.propose(route, owner, &chunk) else { return Ok(true) };
                sent.push_back((chunk, proposed));
            }
            let Some((chunk, proposed)) = sent.pop_front() else { return Ok(true) };
            match proposed.await {
                Ok(()) => {}
                Err(Rejected::Busy) => {
                    self.chunks.push_back(chunk);
                    self.db.backend.pause(QUEUE_PAUSE).await;
                }
                Err(Rejected::Moved) => return Ok(false),
                Err(Rejected::Not(error) | Rejected::Unknown(error)) => return Err(error),
            }
        }
    }

    /// `None`: the owner is aborted.
    fn propose(&self, route: Route, owner: Option<&Large>, batch: &WriteBatch) -> Option<Proposed> {
        let _loading = owner.map(|large| large.loading.lock());
        owner.is_none_or(|large| !large.slot.is_done()).then(|| self.db.backend.propose(route, batch.clone()))
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        for name in &self.names {
            if let Err(error) = self.db.backend.engine().unstage(Some(name)) {
                tracing::warn!(%error, name, "a staged file stays until the next start");
            }
        }
    }
}
