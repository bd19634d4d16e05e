//! Backfills an index that nobody reads yet, without a transaction.
//!
//! The caller derives entries from the rows of one snapshot, and they are stored at that snapshot's timestamp. A writer that
//! changes such a row commits later, so its tombstone covers the entry, whichever of the two is stored first. Each entry is
//! right by itself, and a crash may leave any part of them.
//!
//! These versions arrive after their timestamp has been closed. Until then an `Ingest` holds back garbage collection, which
//! could remove that tombstone, and exports, which would miss them.

use std::sync::Arc;
use storage::Ts;

use cluster::Route;
use storage::engine::{Engine as _, Sorted, Space, Span};
use storage::mvcc::{self, TxnTag, Version};

use crate::db::off_thread;
use crate::key::check_prefix_free;
use crate::large::files::Files;
use crate::memory::Share;
use crate::participant::tombstones::behind;
use crate::pins::Pin;
use crate::{Gathered, ReadView, Result, Run, TxnDb};

/// Bytes of a run that goes through the log: less is not worth a file, and more would take long there.
const LOGGED_BYTES: usize = 1 << 20;

/// One run: read `view` until it `is_full`, then `stage` and `load`.
pub struct Ingest {
    view: ReadView,
    memory: Share,
    staged: Vec<(Route, Span, Files)>,
    _exports_wait: Pin,
    _gathered: Gathered,
}

impl TxnDb {
    /// `None`: other nodes lead ranges or export their own, and they would not know of it.
    pub async fn begin_ingest(self: &Arc<Self>) -> Result<Option<Ingest>> {
        if self.peers.is_gateway() || self.peers.is_spread() || self.ranges().has_placed() {
            return Ok(None);
        }
        let _gathered = self.gather().await?;
        // Before the timestamp is issued, so that an export at a later one finds the pin.
        let _exports_wait = self.ingests.pin(self.snapshot_ts());
        let view = self.view(self.backend.next_ts()?).pinned();
        let memory = self.participant.memory.share();
        Ok(Some(Ingest { view, memory, staged: vec![], _exports_wait, _gathered }))
    }
}

impl Ingest {
    pub fn view(&self) -> &ReadView {
        &self.view
    }

    pub fn is_full(&mut self, run: &Run) -> bool {
        // Sorting takes about as much again.
        self.memory.set(2 * run.bytes())
            || !self.view.db().backend.loads_files() && run.bytes() > LOGGED_BYTES
    }

    /// Whether the index that `span` is of has had no commit after a timestamp. `false` says nothing.
    pub async fn is_unchanged(&self, span: &Span, since: Ts) -> Result<bool> {
        let db = self.view.db();
        db.close_span(span, db.backend.next_ts()?, None).await?;
        Ok(db.stamp(&db.participant.changes, span, since).is_some())
    }

    /// Writes the files of a run, which is sorted and holds no key twice.
    pub async fn stage(mut self, run: Arc<Run>) -> Result<Ingest> {
        off_thread(move || {
            run.indexes().try_for_each(|index| self.stage_index(&run, index))?;
            let db = self.view.db();
            let has_writers = |part| db.stamp(&db.participant.changes, part, self.view.ts()).is_none();
            if self.staged.iter().any(|(_, part, files)| files.has_files() && has_writers(part)) {
                // RocksDB flushes a memtable that overlaps a new file, and all commits would wait for that.
                db.backend.engine().checkpoint()?;
            }
            Ok(self)
        })
        .await
    }

    fn stage_index(&mut self, run: &Run, index: usize) -> Result<()> {
        check_prefix_free(run.index(index).map(|write| write.key))?;
        let Some(last) = run.index(index).next_back() else { return Ok(()) };
        let (db, mut writes) = (self.view.db(), run.index(index).peekable());
        let (mut key, mut value) = (vec![], vec![]);
        while let Some(first) = writes.peek() {
            let (route, part) =
                db.backend.first_part(&Span { lo: first.key.to_vec(), hi: behind(last.key) })?;
            let mut fill = |file: &mut dyn Sorted| {
                while let Some(write) = writes.next_if(|write| write.key < &part.hi[..]) {
                    write.key.clone_into(&mut key);
                    mvcc::push_suffix(&mut key, self.view.ts());
                    value.clear();
                    mvcc::push_version(&mut value, Version { tag: TxnTag(0), row: Some(write.row) });
                    file.add(&key, &value)?;
                }
                Ok(())
            };
            let mut files = Files::new(db, Space::Data);
            match run.bytes() > LOGGED_BYTES {
                true => files.write(&mut fill)?,
                false => fill(&mut files)?,
            }
            self.staged.push((route, part, files));
        }
        Ok(())
    }

    /// Stores what was staged; the future must not be dropped early. `false`: a range has split, and some entries are missing.
    pub async fn load(mut self) -> Result<bool> {
        let (participant, ts) = (&self.view.db().participant, self.view.ts());
        for (route, part, files) in std::mem::take(&mut self.staged) {
            let (bypasses_log, loaded) = (files.has_files(), files.load(route, None).await);
            if bypasses_log {
                participant.on_ingested(&part, ts);
            }
            if !loaded? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
