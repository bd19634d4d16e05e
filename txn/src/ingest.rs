//! Backfills an index that nobody reads yet, without a transaction.
//!
//! The caller derives entries from the rows of one snapshot, and they are stored at that snapshot's timestamp. A writer that
//! changes such a row commits later, so its tombstone covers the entry, whichever of the two is stored first. Each entry is
//! right by itself, and a crash may leave any part of them.
//!
//! These versions arrive after their timestamp has been closed. Until then an `Ingest` holds back garbage collection, which
//! could remove that tombstone, and exports, which would miss them. Gateways may have closed it too, so they catch up after each run.

use futures::future::join_all;
use std::sync::Arc;
use storage::Ts;

use cluster::Route;
use storage::engine::{Engine as _, Sorted, Space, Span};
use storage::mvcc::{self, TxnTag, Version};
use txn_keys::check_prefix_free;

use crate::backend::QUEUE_PAUSE;
use crate::db::off_thread;
use crate::large::Large;
use crate::large::files::Files;
use crate::memory::Share;
use crate::outage::RangeSet;
use crate::participant::tombstones::behind;
use crate::pins::Pin;
use crate::{ReadView, Result, Run, SpanPin, TxnDb, Uncancellable};

/// Bytes of a run where all go through the log: more would take long there.
const LOGGED_BYTES: usize = 1 << 20;

/// One run: read `view` until it `is_full`, then `stage` and `load`.
pub struct Ingest {
    view: ReadView,
    memory: Share,
    staged: Vec<(Route, Span, Files)>,
    /// The transaction whose load this is a run of (`large::in_place`).
    owner: Option<Arc<Large>>,
    _exports_wait: Pin,
}

impl TxnDb {
    /// At the meta leader, which alone begins exports and moves the safe point.
    pub fn begin_ingest(self: &Arc<Self>) -> Result<Ingest> {
        // Before the timestamp is issued, so that an export at a later one finds the pin.
        let _exports_wait = self.ingests.pin(self.snapshot_ts());
        let view = self.view(self.backend.next_ts()?).pinned();
        Ok(Ingest {
            view,
            memory: self.participant.memory.share(),
            staged: vec![],
            owner: None,
            _exports_wait,
        })
    }
}

impl Ingest {
    pub(crate) fn owned_by(self, owner: &Arc<Large>) -> Ingest {
        Ingest { owner: Some(owner.clone()), ..self }
    }

    /// Stages and loads some indexes of a run, again if a range splits meanwhile.
    pub(crate) async fn store(mut self, run: &Arc<Run>, indexes: &[usize]) -> Result<()> {
        loop {
            let (run, indexes) = (run.clone(), indexes.to_vec());
            let stage =
                move || indexes.iter().try_for_each(|index| self.stage_index(&run, *index)).map(|()| self);
            self = off_thread(stage).await?;
            if self.load_staged().await? {
                return Ok(());
            }
            self.view.db().backend.pause(QUEUE_PAUSE).await;
        }
    }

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
        Ok(db.last_change_up_to(span, db.backend.next_ts()?).await? <= since)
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
        let (mut key, mut value, tag) =
            (vec![], vec![], self.owner.as_ref().map_or(TxnTag(0), |owner| owner.tag));
        while let Some(first) = writes.peek() {
            let (route, part) =
                db.backend.first_part(&Span { lo: first.key.to_vec(), hi: behind(last.key) })?;
            let mut fill = |file: &mut dyn Sorted| {
                while let Some(write) = writes.next_if(|write| write.key < &part.hi[..]) {
                    write.key.clone_into(&mut key);
                    mvcc::push_suffix(&mut key, self.view.ts());
                    value.clear();
                    mvcc::push_version(&mut value, Version { tag, row: Some(write.row) });
                    file.add(&key, &value)?;
                }
                Ok(())
            };
            let mut files = Files::new(db, Space::Data).of_size(run.bytes()).owned_by(self.owner.clone());
            files.write(&mut fill)?;
            self.staged.push((route, part, files));
        }
        Ok(())
    }

    /// Stores what was staged; the future must not be dropped early. `false`: a range has split, and some entries are missing.
    pub async fn load(mut self) -> Result<bool> {
        self.load_staged().await
    }

    async fn load_staged(&mut self) -> Result<bool> {
        let (db, staged) = (self.view.db().clone(), std::mem::take(&mut self.staged));
        let (ranges, parts): (RangeSet, Vec<Span>) =
            staged.iter().map(|(route, part, _)| (route.range, part.clone())).unzip();
        // A batch for an unavailable range may arrive at any later time. The pin keeps the tombstones above it until then.
        let pin = db.pin_late_writes(&parts, self.view.ts());
        let loads = Uncancellable::new(load_all(db.clone(), pin, staged));
        let is_whole = db
            .unless_unavailable(&|unavailable| ranges.intersection(unavailable).next().copied(), loads)
            .await??;
        db.catch_up_everywhere(&parts).await?;
        Ok(is_whole)
    }
}

async fn load_all(db: Arc<TxnDb>, pin: SpanPin, staged: Vec<(Route, Span, Files)>) -> Result<bool> {
    let (db, ts, mut loads) = (&db, pin.ts(), vec![]);
    for (route, part, files) in staged {
        loads.push(async move {
            let (bypasses_log, loaded) = (files.has_files(), files.load(route).await);
            if bypasses_log {
                db.participant.on_ingested(&part, ts);
            }
            loaded
        });
    }
    join_all(loads).await.into_iter().try_fold(true, |is_whole, loaded| Ok(loaded? && is_whole))
}
