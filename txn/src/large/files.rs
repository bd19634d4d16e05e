//! Sorted entries on their way into the range. A node that is alone writes them to staged files, bypassing its log, and names
//! those by one proposal. With other nodes they have to travel: then they go through the log, chunk by chunk.
//!
//! So do few entries on any node. Their file would make RocksDB flush its memtables, and both would land in level 0, where a few
//! such files start a compaction of all tables.

use std::collections::VecDeque;
use std::sync::Arc;

use cluster::Route;
use storage::engine::{Engine as _, Fill, Op, Sorted, Space, Span, WriteBatch};

use super::Large;
use super::spill_area::Layout;
use crate::backend::{Proposed, QUEUE_PAUSE, Rejected};
use crate::participant::RANGE;
use crate::{Error, Result, TxnDb};

/// Bytes of a chunk: commits of others wait behind one or two of them.
const CHUNK_BYTES: usize = 512 << 10;
/// Chunks in flight at once.
const CHUNKS_AT_ONCE: usize = 4;

/// Entries that no proposal has taken yet. Dropping them removes them.
pub(crate) struct Files {
    db: Arc<TxnDb>,
    space: Space,
    /// The transaction that the entries belong to. Once it is aborted, they are not stored.
    owner: Option<Arc<Large>>,
    is_logged: bool,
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
        let is_logged = !db.backend.loads_files();
        Files { db: db.clone(), space, owner: None, is_logged, names: vec![], chunks: VecDeque::new() }
    }

    pub(crate) fn for_spill_area(db: &Arc<TxnDb>, owner: &Arc<Large>) -> Files {
        Files::new(db, Space::Intent).owned_by(Some(owner.clone()))
    }

    /// For entries that have about so many bytes together.
    pub(crate) fn of_size(mut self, bytes: usize) -> Files {
        self.is_logged |= bytes <= self.db.limits.logged_bytes();
        self
    }

    pub(crate) fn owned_by(mut self, owner: Option<Arc<Large>>) -> Files {
        self.owner = owner;
        self
    }

    fn follows_rows(&self) -> bool {
        self.owner.as_ref().is_some_and(|large| large.layout == Layout::InRanges)
    }

    pub(crate) fn has_files(&self) -> bool {
        !self.names.is_empty()
    }

    /// Writes one file; waits for the disk.
    pub(crate) fn write(&mut self, fill: Fill<'_>) -> Result<()> {
        if self.is_logged || self.follows_rows() {
            return Ok(fill(self)?);
        }
        self.names.extend(self.db.backend.engine().stage(self.space, fill)?);
        Ok(())
    }

    /// Puts the entries into their spill area.
    pub(crate) async fn spill(self) -> Result<()> {
        match self.load(RANGE.into()).await {
            // A spill area means nothing without its commit.
            Err(Error::OutcomeUnknown) => Err(Error::LeadershipLost),
            loaded => loaded.map(drop),
        }
    }

    /// Puts the entries into a range. `false`: it has split, and the entries may not all be its own; some may be there.
    pub(crate) async fn load(mut self, route: Route) -> Result<bool> {
        if self.names.is_empty() {
            return self.send_chunks(route).await;
        }
        let mut batch = WriteBatch::new();
        self.names.iter().for_each(|name| batch.load(self.space, name));
        loop {
            // Once the proposal is in flight the files are the engine's, even if nobody waits for the result: an entry of the
            // log whose file is missing cannot be applied.
            let Some(proposed) = self.propose(route, &batch) else { return Ok(true) };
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
    async fn send_chunks(&mut self, route: Route) -> Result<bool> {
        let mut sent = VecDeque::new();
        loop {
            while sent.len() < CHUNKS_AT_ONCE
                && let Some(chunk) = self.chunks.pop_front()
            {
                let parts =
                    if self.follows_rows() { by_range(&self.db, &chunk)? } else { vec![(route, chunk)] };
                for (route, part) in parts {
                    let Some(proposed) = self.propose(route, &part) else { return Ok(true) };
                    sent.push_back((route.range, part, proposed));
                }
            }
            let Some((range, chunk, proposed)) = sent.pop_front() else { return Ok(true) };
            // An entry of a spill area may arrive late, since its removal takes the same log. A version may not.
            let outcome = match self.owner {
                Some(_) => {
                    self.db.unless_unavailable(&|ranges| ranges.get(&range).copied(), proposed).await?
                }
                None => proposed.await,
            };
            match outcome {
                Ok(()) => {}
                Err(Rejected::Moved) if !self.follows_rows() => return Ok(false),
                Err(Rejected::Busy | Rejected::Moved) => {
                    self.chunks.push_back(chunk);
                    self.db.backend.pause(QUEUE_PAUSE).await;
                }
                // A gateway's spill area outlives the term.
                Err(Rejected::Not(Error::LeadershipLost) | Rejected::Unknown(_))
                    if self.follows_rows() && self.db.peers.is_gateway() =>
                {
                    self.chunks.push_back(chunk);
                    self.db.await_leader().await?;
                }
                Err(Rejected::Not(error) | Rejected::Unknown(error)) => return Err(error),
            }
        }
    }

    /// `None`: the owner is aborted.
    fn propose(&self, route: Route, batch: &WriteBatch) -> Option<Proposed> {
        let propose = || self.db.backend.propose(route, batch.clone());
        self.owner.as_ref().map_or_else(|| Some(propose()), |large| large.unless_ended(propose))
    }
}

/// Divides the entries of a spill area by the ranges of their user keys.
fn by_range(db: &TxnDb, chunk: &WriteBatch) -> Result<Vec<(Route, WriteBatch)>> {
    let (mut parts, mut last) = (Vec::<(Route, WriteBatch)>::new(), None::<(usize, Span)>);
    for op in chunk.iter() {
        let Op::Put { space, key, value } = op else { unreachable!("a chunk has only entries") };
        let user_key = super::spill_area::user_key(key)?;
        let (at, _) = match last.take().filter(|(_, span)| span.contains(user_key)) {
            Some(same) => last.insert(same),
            None => {
                let (route, span) = db.backend.first_part(&Span { lo: user_key.to_vec(), hi: vec![] })?;
                let at = parts.iter().position(|(known, _)| *known == route).unwrap_or(parts.len());
                parts.resize_with(parts.len().max(at + 1), || (route, WriteBatch::new()));
                last.insert((at, span))
            }
        };
        parts[*at].1.put(space, key, value);
    }
    Ok(parts)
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
