//! The backups of one point in time, as RESTORE reads them.

use super::restore::describe;
use super::{dropped_spans, sql_error};
use backup::{ClusterId, Restore, Work};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql::error::Notice;
use sql::shared::backups::{BackupSnapshot, DataSnapshot, SnapshotScan};
use sql::{Result, SqlError, SqlState};
use std::path::PathBuf;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Span;
use txn::KvBlock;

/// Bytes of rows that a restore takes at once.
const BLOCK_BYTES: usize = 1 << 20;

/// Shared with the thread that runs `check`.
pub(super) struct Opened(Arc<Mutex<OpenedState>>);

struct OpenedState {
    restore: Restore,
    snapshot: backup::RestoreSnapshot,
    scratch: PathBuf,
    this_cluster: Option<ClusterId>,
}

/// `None` at the end.
struct Scan(Option<backup::Rows>);

impl Opened {
    pub(super) fn new(
        work: &Work,
        mut restore: Restore,
        scratch: PathBuf,
        this_cluster: Option<ClusterId>,
    ) -> backup::Result<Opened> {
        let snapshot = restore.open(work, &dropped_spans(), &scratch)?;
        Ok(Opened(Arc::new(Mutex::new(OpenedState { restore, snapshot, scratch, this_cluster }))))
    }

    pub(super) fn format(&self) -> cluster::Format {
        self.0.lock().restore.format()
    }
}

impl OpenedState {
    fn check(&mut self, work: &Work, spans: &[Span]) -> backup::Result<bool> {
        // Without a fallback, damage is the same error when the rows are read.
        if self.restore.has_fallback()
            && let Err(error) = self.snapshot.check(work, spans)
        {
            self.restore.fall_back(error)?;
            self.snapshot = self.restore.open(work, &dropped_spans(), &self.scratch)?;
            return Ok(false);
        }
        Ok(true)
    }
}

impl DataSnapshot for Opened {
    fn ts(&self) -> Ts {
        self.0.lock().snapshot.ts()
    }

    fn scan(&self, span: Span) -> Box<dyn SnapshotScan> {
        Box::new(Scan(Some(self.0.lock().snapshot.rows(span))))
    }
}

impl BackupSnapshot for Opened {
    fn check(&mut self, spans: Vec<Span>) -> BoxFuture<'_, Result<bool>> {
        let state = self.0.clone();
        Work::run(move |work| state.lock().check(work, &spans))
            .map(|checked| checked.map_err(sql_error))
            .boxed()
    }

    fn notices(&self) -> Vec<Notice> {
        let OpenedState { restore, this_cluster, .. } = &*self.0.lock();
        let mut source =
            SqlError::new(SqlState::SUCCESSFUL_COMPLETION, format!("restoring {}", describe(restore.plan())));
        if restore.plan().cluster().is_some_and(|cluster| Some(cluster) != *this_cluster) {
            source = source.with_detail("Another cluster took this backup.");
        }
        let warning =
            |text: String| Notice { severity: "WARNING", error: SqlError::new(SqlState::WARNING, text) };
        restore
            .warnings()
            .into_iter()
            .map(warning)
            .chain([Notice { severity: "NOTICE", error: source }])
            .collect()
    }
}

impl SnapshotScan for Scan {
    fn next_block<'s>(&'s mut self, out: &'s mut KvBlock) -> BoxFuture<'s, Result<bool>> {
        async move {
            out.clear();
            let Some(mut rows) = self.0.take() else { return Ok(false) };
            let mut block = std::mem::take(out);
            let read = Work::run(move |work| {
                while block.bytes() < BLOCK_BYTES {
                    if !rows.advance(work)? {
                        return Ok((None, block));
                    }
                    let (key, row) = rows.current()?;
                    block.push(key, row);
                }
                Ok((Some(rows), block))
            });
            (self.0, *out) = read.await.map_err(sql_error)?;
            Ok(!out.is_empty())
        }
        .boxed()
    }
}
