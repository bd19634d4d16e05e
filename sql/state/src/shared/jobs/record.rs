//! The persistent state of a job: a row of its own, which changes with every block of work.
//!
//! Value: format byte 1, then JSON of `JobRecord`. Fields are only added, with a default.

use serde::{Deserialize, Serialize};
use sql_catalog::catalog::store::{job_key, jobs_span};
use sql_catalog::txn_error;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::Direction;
use txn::{KvBlock, ReadView, Transaction};

const FORMAT: u8 = 1;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct JobRecord {
    /// The OID of the index that the job builds, or of the shadow table that it backfills.
    pub id: Oid,
    #[serde(default)]
    pub kind: JobKind,
    pub database: Oid,
    pub table: Oid,
    /// The role that started the job.
    pub owner: Oid,
    /// The index whose place the new one takes at the end; `Oid::NONE`: it is an index of its own.
    #[serde(default)]
    pub replaces: Oid,
    /// The first words of its statement.
    pub command: String,
    /// The settings of the session that started the job, under which its expressions are evaluated.
    #[serde(default)]
    pub settings: Vec<(String, String)>,
    pub state: JobState,
    /// Microseconds since 2000-01-01 UTC.
    pub began: i64,
    /// Rows that are done.
    pub rows: u64,
    /// The columns' part of the last row key that is done; empty: none is.
    pub done: Vec<u8>,
    /// Its table's rows must stay in their regions. Every node stores the record, so it is stored without its progress, which is a key.
    #[serde(skip)]
    pub is_regional: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobKind {
    #[default]
    Index,
    /// The rows of a table as an ALTER TABLE wants them, and all its indexes.
    #[serde(rename = "Successor")]
    ShadowTable,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobState {
    #[default]
    Running,
    Paused,
    /// The job failed with this error while no session was waiting for it.
    Failed(String),
}

impl JobRecord {
    /// Buffers the row.
    pub fn put(&self, txn: &mut Transaction) -> Result<()> {
        let value = match self.is_regional {
            true => JobRecord { rows: 0, done: vec![], ..self.clone() }.encode()?,
            false => self.encode()?,
        };
        txn.put(job_key(self.id), value.into());
        Ok(())
    }

    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut value = vec![FORMAT];
        serde_json::to_writer(&mut value, self).map_err(|e| SqlError::internal(format!("job: {e}")))?;
        Ok(value)
    }

    pub fn decode(value: &[u8]) -> Result<JobRecord> {
        let damaged = |what: String| SqlError::new(SqlState::DATA_CORRUPTED, format!("job row: {what}"));
        match value.split_first() {
            Some((&FORMAT, json)) => serde_json::from_slice(json).map_err(|e| damaged(e.to_string())),
            _ => Err(damaged("unknown format".into())),
        }
    }
}

/// The jobs that `view` shows.
pub(super) async fn all(view: &ReadView) -> Result<Vec<JobRecord>> {
    let mut scan = view.scan(jobs_span(), Direction::Forward);
    let (mut block, mut found) = (KvBlock::default(), vec![]);
    while scan.next_block(256, 1 << 20, &mut block).await.map_err(txn_error)? {
        for (_, value) in block.iter() {
            found.push(JobRecord::decode(value)?);
        }
    }
    Ok(found)
}
