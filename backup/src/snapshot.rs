//! The snapshot for a point-in-time restore, read from the files of its plan: the backups (`stored`) and the archive's segments
//! (`runs`), laid over each other (`merge`).

mod merge;
mod runs;
mod stored;

use std::cmp::Reverse;
use std::path::Path;
use std::sync::Arc;

use cluster::SpanSet;
use storage::engine::Span;
use storage::{Ts, mvcc};
use txn::{KvBlock, TxnDb};

use crate::archive::partial;
use crate::{Error, Plan, Repository, Result, Work, take};
use merge::{Layer, Overlay};
use runs::Runs;
use stored::Stored;

/// Bytes that `load` holds at once: one file of a lone node's engine, or a few entries of a cluster's logs.
const FILE_BYTES: usize = 64 << 20;
const LOGGED_BLOCK_BYTES: usize = 4 << 20;

/// The records by which the layer above drops a span of keys. The span is erased later, which leaves no version in the archive,
/// so a snapshot excludes the span's contents at that time.
pub struct DroppedSpans {
    pub records: Span,
    /// The span that a key and its row name.
    pub read: fn(&[u8], &[u8]) -> storage::Result<Span>,
}

/// See the module documentation.
pub struct RestoreSnapshot {
    ts: Ts,
    backups: Vec<Arc<Stored>>,
    runs: Runs,
    /// With the timestamp of its record; the last keys first.
    dropped_spans: Vec<(Span, Ts)>,
    /// The files lack rows or commits of these keys, so they must not be read.
    omitted: SpanSet,
}

/// The keys of a span that have a row, ascending.
pub struct Rows {
    versions: Box<dyn Layer>,
    span: Span,
    is_omitted: bool,
    /// Spans given up that the keys have not come to, the next one last; and those that they lie in.
    ahead: Vec<(Span, Ts)>,
    around: Vec<(Span, Ts)>,
}

impl RestoreSnapshot {
    /// Fetches the segments, and sorts them in `scratch`.
    pub fn open(
        work: &Work,
        repository: Arc<Repository>,
        plan: &Plan,
        dropped_spans: &DroppedSpans,
        scratch: &Path,
    ) -> Result<RestoreSnapshot> {
        plan.backups.iter().try_for_each(|backup| take::check_files(work, &repository, backup))?;
        let backups =
            plan.backups.iter().cloned().map(|backup| Stored::new(repository.clone(), backup)).collect();
        let omitted = partial::omitted(work, &repository, &plan.changes)?;
        let mut base =
            RestoreSnapshot { ts: plan.ts, backups, runs: Runs::default(), dropped_spans: vec![], omitted };
        if let Some(backup) = plan.backups.last().filter(|backup| backup.is_partial()) {
            let unknown = || repository.damaged(&backup.rows_file(0), "it does not say what it omits");
            base.omitted = base.header(work)?.ok_or_else(unknown)?;
        }
        let mut spans = vec![];
        let mut note = |key: &[u8], value: &[u8]| {
            let (user, ts) = mvcc::split(key)?;
            if let Some(row) =
                mvcc::read_version(value)?.row.filter(|_| contains(&dropped_spans.records, user))
            {
                spans.push(((dropped_spans.read)(user, row)?, ts));
            }
            Ok(())
        };
        let mut records = base.rows(dropped_spans.records.clone());
        while records.advance(work)? {
            note(records.versions.key(), records.versions.value())?;
        }
        let runs = Runs::gather(work, &repository, &plan.changes, scratch, note)?;
        spans.sort_by_key(|(span, _)| Reverse(span.lo.clone()));
        Ok(RestoreSnapshot { runs, dropped_spans: spans, ..base })
    }

    /// What a partial backup omits.
    fn header(&self, work: &Work) -> Result<Option<SpanSet>> {
        let mut rows = self.rows(partial::header_span());
        Ok(rows
            .advance(work)?
            .then(|| partial::parse_header(rows.versions.key(), rows.versions.value()))
            .flatten())
    }

    pub fn ts(&self) -> Ts {
        self.ts
    }

    pub fn rows(&self, span: Span) -> Rows {
        let layers = self.backups.iter().map(|backup| backup.read(&span)).chain(self.runs.read(&span));
        let versions = layers.reduce(Overlay::of).expect("a plan has a backup");
        let touches = |(gone, _): &&(Span, Ts)| contains(gone, &span.lo) || contains(&span, &gone.lo);
        Rows {
            ahead: self.dropped_spans.iter().filter(touches).cloned().collect(),
            around: vec![],
            is_omitted: self.omitted.meets(&span),
            versions,
            span,
        }
    }

    /// Reads the files that `rows` of these spans would, to find damage before the rows are used.
    pub fn check(&self, work: &Work, spans: &[Span]) -> Result<()> {
        if spans.iter().any(|span| self.omitted.meets(span)) {
            return Err(Error::Omitted);
        }
        self.backups.iter().try_for_each(|backup| backup.check(work, spans))
    }

    /// Does what `load` does, without a store.
    pub(crate) fn dry_run(&self, work: &Work) -> Result<()> {
        // The rows of a partial backup are checked too.
        let (mut rows, mut last) = (Rows { is_omitted: false, ..self.rows(txn::lasting()) }, vec![]);
        while rows.advance(work)? {
            if rows.versions.key() <= &last[..] {
                return Err(storage::Error::Malformed { what: "merge: keys out of order" }.into());
            }
            rows.versions.key().clone_into(&mut last);
        }
        Ok(())
    }

    /// Puts the rows of a span into a store whose oracle is above `ts`, and returns how many. After each block, `loaded` gets its last
    /// key, and the bytes of its keys and rows.
    pub fn load(
        &self,
        work: &Work,
        db: &Arc<TxnDb>,
        span: Span,
        mut loaded: impl FnMut(&[u8], u64) -> Result<()>,
    ) -> Result<u64> {
        let (mut rows, mut count) = (self.rows(span), 0);
        let max_bytes = if db.is_clustered() { LOGGED_BLOCK_BYTES } else { FILE_BYTES };
        let mut has_more = rows.advance(work)?;
        while has_more {
            let (mut versions, mut bytes) = (KvBlock::new(), 0);
            while has_more && versions.bytes() < max_bytes {
                let (key, row) = rows.current()?;
                bytes += (key.len() + row.len()) as u64;
                versions.push(rows.versions.key(), rows.versions.value());
                has_more = rows.advance(work)?;
            }
            let last = merge::user(versions.key(versions.len() - 1)).to_vec();
            count += versions.len() as u64;
            work.wait(async { Ok(db.import(versions).await?) })?;
            loaded(&last, bytes)?;
        }
        Ok(count)
    }
}

impl Rows {
    /// Moves to the next row; `false` at the end.
    pub fn advance(&mut self, work: &Work) -> Result<bool> {
        if self.is_omitted {
            return Err(Error::Omitted);
        }
        while self.versions.advance(work)? {
            let (user, ts) = mvcc::split(self.versions.key())?;
            if !self.span.hi.is_empty() && user >= &self.span.hi[..] {
                break;
            }
            while let Some(begun) = self.ahead.pop_if(|(gone, _)| &gone.lo[..] <= user) {
                self.around.push(begun);
            }
            self.around.retain(|(gone, _)| contains(gone, user));
            let is_gone = user < &self.span.lo[..] || self.around.iter().any(|(_, since)| ts <= *since);
            if !is_gone && mvcc::read_version(self.versions.value())?.row.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The key and the row that `advance` has come to.
    pub fn current(&self) -> Result<(&[u8], &[u8])> {
        let row = mvcc::read_version(self.versions.value())?.row;
        Ok((merge::user(self.versions.key()), row.unwrap_or_default()))
    }
}

fn contains(span: &Span, key: &[u8]) -> bool {
    key >= &span.lo[..] && (span.hi.is_empty() || key < &span.hi[..])
}
