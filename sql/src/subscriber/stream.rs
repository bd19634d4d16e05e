//! Follows the publisher's stream. Many of its transactions share one commit here, which also stores their LSN.
//!
//! Only a stored LSN is confirmed, and a worker starts at the stored one. So each transaction is applied exactly once.

use super::apply::Applier;
use super::local::LocalSession;
use super::pgoutput::{self, Message, malformed};
use bytes::Bytes;
use futures::FutureExt;
use sql_runtime::access::subscription::Publisher;
use sql_runtime::access::subscription::progress::{MessageTimes, Progress, TableProgress};
use sql_types::types::now;
use sql_types::{Result, SqlError, SqlState};
use std::future::poll_fn;
use std::mem::take;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use txn::{LockMode, Lsn};

/// A batch commits at the end of a transaction if no message waits, or at one of these limits.
const MAX_BATCH_BYTES: usize = 512 << 10;
const MAX_BATCH_TIME: Duration = Duration::from_millis(100);
/// The LSN of keepalives is stored at most this often.
const SAVE_INTERVAL: Duration = Duration::from_millis(200);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// A silent publisher is asked for a keepalive after this time.
const PING_AFTER: Duration = Duration::from_secs(5);
/// This is PostgreSQL's default of `wal_receiver_timeout`.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(60);

/// The publisher's transaction that was being applied at an error, by the LSN of its commit.
#[derive(Clone, Copy)]
pub(super) enum Culprit {
    None,
    Transaction(Lsn),
    /// Several were rolled back. Committing them singly finds the one at fault, and keeps those before it.
    OneUpTo(Lsn),
}

/// The publisher's transactions in the open local one.
struct Batch {
    first: Lsn,
    last: Lsn,
    /// It is `None` until the last one's Commit has arrived.
    commit_time: Option<i64>,
    bytes: usize,
    began: Instant,
}

pub(super) struct Stream {
    local: LocalSession,
    publisher: Publisher,
    applier: Applier,
    skip: Option<Lsn>,
    singly_until: Option<Lsn>,
    batch: Option<Batch>,
    /// The next commit stores this LSN, and the last one has stored `saved`.
    applied: Lsn,
    saved: Lsn,
    /// It is `None` if nothing has arrived since the last commit.
    last_message: Option<MessageTimes>,
    saved_at: Instant,
    reported_at: Instant,
    silence: Duration,
}

impl Stream {
    pub(super) fn new(
        local: LocalSession,
        publisher: Publisher,
        progress: &Progress,
        tables: &[TableProgress],
        singly_until: Option<Lsn>,
    ) -> Stream {
        let applied = progress.applied.unwrap_or_default();
        Stream {
            local,
            publisher,
            applier: Applier::new(tables),
            skip: progress.skip,
            singly_until,
            batch: None,
            applied,
            saved: applied,
            last_message: None,
            saved_at: Instant::now(),
            reported_at: Instant::now(),
            silence: Duration::ZERO,
        }
    }

    pub(super) fn culprit(&self) -> Culprit {
        match &self.batch {
            None => Culprit::None,
            Some(batch) if batch.first == batch.last => Culprit::Transaction(batch.last),
            Some(batch) => Culprit::OneUpTo(batch.last),
        }
    }

    /// Ends at the subscription's `stop_lsn`.
    pub(super) async fn run(&mut self, slot: &str) -> Result<()> {
        let of = self.local.of.clone();
        self.publisher.start_replication(&of.definition, slot, self.saved).await?;
        let stop = of.definition.options.stop_lsn;
        while stop.is_none_or(|stop| self.applied < stop) {
            let data = self.receive().await?;
            if let Some(data) = &data {
                self.handle(data, stop.unwrap_or(Lsn(u64::MAX))).await?;
            }
            if self.is_save_due(data.is_none()) {
                self.save().await?;
            }
            if self.reported_at.elapsed() >= STATUS_INTERVAL {
                self.report()?;
            }
            tokio::task::coop::consume_budget().await;
        }
        self.save().await
    }

    /// Returns the commit LSN of the transaction whose changes are arriving.
    fn open_transaction(&self) -> Option<Lsn> {
        self.batch.as_ref().filter(|batch| batch.commit_time.is_none()).map(|batch| batch.last)
    }

    /// Waits a short time for a message, but not if a batch could commit.
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        let can_commit = self.batch.is_some() && self.open_transaction().is_none();
        let next = poll_fn(|cx| self.publisher.connection.poll_data(cx));
        let received = if can_commit { next.now_or_never() } else { timeout(SAVE_INTERVAL, next).await.ok() };
        self.silence = if received.is_some() { Duration::ZERO } else { self.silence + SAVE_INTERVAL };
        let lost = |message| Err(SqlError::new(SqlState::CONNECTION_FAILURE, message));
        match received.transpose()? {
            Some(None) => lost("the publisher has ended the stream"),
            None if self.silence > RECEIVE_TIMEOUT => lost("the publisher does not respond"),
            data => Ok(data.flatten()),
        }
    }

    async fn handle(&mut self, data: &[u8], stop: Lsn) -> Result<()> {
        let (message, sent) = pgoutput::decode(data)?;
        self.last_message = Some(MessageTimes { sent, received: now() });
        if let Some(batch) = &mut self.batch {
            batch.bytes += data.len();
        }
        match (message, self.open_transaction()) {
            (Message::Keepalive { end, wants_reply }, open) => {
                if open.is_none() {
                    self.applied = self.applied.max(end.min(stop));
                }
                if wants_reply {
                    self.report()?;
                }
            }
            (Message::Ignored, _) => {}
            (Message::Relation(id, relation), _) => self.applier.describe(id, relation),
            (Message::Begin { commit }, None) if commit >= stop => self.applied = stop,
            (Message::Begin { commit }, None) if commit >= self.applied => self.extend_batch(commit, None),
            (Message::Commit { commit, end, time }, Some(open)) if commit == open && end > commit => {
                self.extend_batch(commit, Some(time));
                self.applied = end;
            }
            (Message::Row(_) | Message::Truncate { .. }, Some(open)) if self.skip == Some(open) => {}
            (Message::Row(change), Some(open)) => self.applier.change(&mut self.local, &change, open).await?,
            (Message::Truncate { relations, restarts_identity }, Some(open)) => {
                self.applier.truncate(&mut self.local, &relations, restarts_identity, open).await?;
            }
            _ => return Err(malformed("it is out of order")),
        }
        Ok(())
    }

    fn extend_batch(&mut self, last: Lsn, commit_time: Option<i64>) {
        let batch = self.batch.get_or_insert_with(|| Batch {
            first: last,
            last,
            commit_time,
            bytes: 0,
            began: Instant::now(),
        });
        (batch.last, batch.commit_time) = (last, commit_time);
    }

    fn is_save_due(&self, is_idle: bool) -> bool {
        let Some(batch) = &self.batch else {
            return self.last_message.is_some() && self.saved_at.elapsed() >= SAVE_INTERVAL;
        };
        batch.commit_time.is_some()
            && (is_idle
                || Some(batch.last) <= self.singly_until
                || batch.bytes >= MAX_BATCH_BYTES
                || batch.began.elapsed() >= MAX_BATCH_TIME)
    }

    async fn save(&mut self) -> Result<()> {
        let mut progress = self.local.fence(LockMode::Update).await?;
        if progress.applied != Some(self.saved) {
            return Err(SqlError::internal("two workers have applied one subscription"));
        }
        progress.applied = Some(self.applied);
        progress.skip.take_if(|skip| *skip < self.applied);
        progress.failure.take_if(|failure| failure.lsn < Some(self.applied));
        progress.last_message = self.last_message.take().or(progress.last_message);
        progress.last_commit_time =
            self.batch.as_ref().map_or(progress.last_commit_time, |batch| batch.commit_time);
        progress.missing_updates += take(&mut self.applier.missing_updates);
        progress.missing_deletes += take(&mut self.applier.missing_deletes);
        self.local.save(&progress).await?;
        (self.saved, self.saved_at, self.batch) = (self.applied, Instant::now(), None);
        self.report()
    }

    fn report(&mut self) -> Result<()> {
        self.reported_at = Instant::now();
        self.publisher.connection.send_data(&pgoutput::status_update(
            self.saved,
            now(),
            self.silence >= PING_AFTER,
        ))
    }
}
