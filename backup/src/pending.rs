//! A restore of a cluster that may fit on no single disk. The command restores what every node stores, and leaves this record. The
//! meta leader loads the rows of the tables before it serves anybody, and the next one goes on where it has stopped.
//!
//! Versions keep their timestamps, so loading some of them twice changes nothing.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use cluster::keys::user_tables;
use serde::{Deserialize, Serialize};
use storage::Ts;
use storage::engine::{AnySnapshot, RangeId, Span};
use txn::TxnDb;

use crate::error::wrong;
use crate::manifest::{Hex, number};
use crate::state::{self, Row};
use crate::{
    BackupId, Contents, DroppedSpans, Repository, RepositoryConfig, Restore, RestoreSnapshot, RestoreTarget,
    Result, Work, time,
};

/// See the module documentation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingRestore {
    pub place: RepositoryConfig,
    /// The members that the cluster waits for.
    pub nodes: usize,
    #[serde(with = "number")]
    ts: Ts,
    backup: Option<BackupId>,
    /// Of the tables' keys and rows. `None`: their ranges are not ready.
    bytes: Option<u64>,
    loaded_bytes: u64,
    /// The first key that may be missing.
    next: Hex,
}

/// What the tables' rows will take.
pub struct Sample {
    pub bytes: u64,
    /// Ascending. Each stands for equally many bytes.
    pub keys: Vec<Vec<u8>>,
}

/// Where a node reads the backups.
pub struct Source<'s> {
    pub repository: Repository,
    pub dropped_spans: DroppedSpans,
    pub scratch: &'s Path,
}

impl PendingRestore {
    /// Adds the record to a store that has all other keys of the snapshot. Blocks.
    pub fn begin(
        db: &Arc<TxnDb>,
        (place, backup): (RepositoryConfig, Option<BackupId>),
        ts: Ts,
        nodes: usize,
    ) -> Result<()> {
        let next = Hex(user_tables().lo);
        state::import(
            db,
            Row::Restore,
            &PendingRestore { place, nodes, ts, backup, bytes: None, loaded_bytes: 0, next },
            ts,
        )
    }

    /// As far as the replica of any node knows.
    pub fn stored(engine: &AnySnapshot) -> Result<Option<PendingRestore>> {
        state::read_newest(engine, Row::Restore)
    }

    /// `None`: no row can be loaded yet.
    pub fn percent(&self) -> Option<u64> {
        Some(self.loaded_bytes * 100 / self.bytes?.max(1))
    }

    /// Reads all rows, and keeps a key for every `step` bytes. Blocks.
    pub fn sample(&self, work: &Work, source: Source<'_>, step: u64) -> Result<Sample> {
        self.clone().read(work, source, |_, snapshot| {
            let (mut rows, mut sample) = (snapshot.rows(user_tables()), Sample { bytes: 0, keys: vec![] });
            while rows.advance(work)? {
                let (key, row) = rows.current()?;
                sample.bytes += (key.len() + row.len()) as u64;
                sample.keys.resize_with((sample.bytes / step) as usize, || key.to_vec());
            }
            Ok(sample)
        })
    }

    /// The ranges are ready for rows of so many `bytes` in all, and `by_range` in each.
    pub async fn set_sizes(
        &mut self,
        db: &Arc<TxnDb>,
        bytes: u64,
        by_range: &BTreeMap<RangeId, u64>,
    ) -> Result<()> {
        state::write(
            db,
            Row::RestoreSizes,
            &Vec::from_iter(by_range.iter().map(|(id, bytes)| (id.0, *bytes))),
        )
        .await?;
        self.bytes = Some(bytes);
        state::write(db, Row::Restore, self).await
    }

    pub fn sizes(engine: &AnySnapshot) -> Result<BTreeMap<RangeId, u64>> {
        let sizes: Vec<(u64, u64)> = state::read_newest(engine, Row::RestoreSizes)?.unwrap_or_default();
        Ok(sizes.into_iter().map(|(id, bytes)| (RangeId(id), bytes)).collect())
    }

    /// Loads the remaining rows, and removes the record. Blocks.
    pub fn load(self, work: &Work, source: Source<'_>, db: &Arc<TxnDb>) -> Result<()> {
        self.read(work, source, |pending, snapshot| {
            let rest = Span { lo: pending.next.0.clone(), ..user_tables() };
            snapshot.load(work, db, rest, |last, bytes| {
                let before = pending.percent();
                (pending.next, pending.loaded_bytes) =
                    (Hex([last, &[0]].concat()), pending.loaded_bytes + bytes);
                if pending.percent() != before {
                    tracing::info!(percent = pending.percent(), "the rows of the tables are being restored");
                }
                work.wait(state::write(db, Row::Restore, pending))
            })
        })?;
        work.wait(state::delete(db, &[Row::Restore, Row::RestoreSizes]))
    }

    /// Runs `read` again on other files if a backup is damaged.
    fn read<T>(
        mut self,
        work: &Work,
        Source { repository, dropped_spans, scratch }: Source<'_>,
        mut read: impl FnMut(&mut PendingRestore, &RestoreSnapshot) -> Result<T>,
    ) -> Result<T> {
        let target = RestoreTarget { at: Some(self.ts), backup: self.backup.clone(), database: None };
        let contents = Contents::read(work, &repository)?;
        let wanted = time(contents.time_of(self.ts));
        let mut restore = Restore::to_timestamp(repository, contents, target)?;
        loop {
            let snapshot = restore.open(work, &dropped_spans, scratch)?;
            if snapshot.ts() != self.ts {
                return wrong(format!("no backup and archive lead to {wanted} any more"));
            }
            match read(&mut self, &snapshot) {
                Err(error) => restore.fall_back(error)?,
                done => return done,
            }
        }
    }
}
