//! The state of START_REPLICATION. It makes and reads the bodies of CopyData messages, and the front end carries them.

use super::command::StartReplication;
use super::output::{self, OutputPlugin};
use super::slot::{AcquiredSlot, current_lsn};
use super::stream::{ChangeStream, NO_LIMIT};
use bytes::{Buf, BufMut};
use futures::future::BoxFuture;
use sql_runtime::node::SqlNode;
use sql_runtime::node::slots::SenderStatus;
use sql_state::info::SessionInfo;
use sql_types::types::now;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use txn::Lsn;

/// After a crash, a consumer may get again what it confirmed within this time.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// Each save is a commit, whose LSN the consumer confirms in turn. A stream without changes for this long saves only this often.
const IDLE_SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// Consumers answer keepalives, so commits that send nothing are reported at most this often.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(100);
/// A batch ends at this size or this number of log entries, so that feedback is read in between.
const BATCH_BYTES: usize = 64 << 10;
const BATCH_ENTRIES: usize = 4096;
/// A consumer that has added a message's length to its LSN may ask to start so far beyond the end of the log.
const MAX_OVERSHOOT_BYTES: u64 = 1 << 20;
/// A standby status update has three LSNs, a time and a flag after its type.
const STATUS_UPDATE_BYTES: usize = 33;

/// Whether the log has more to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backlog {
    More,
    Empty,
}

pub struct Sender {
    stream: ChangeStream,
    plugin: Box<dyn OutputPlugin>,
    info: Arc<SessionInfo>,
    status: SenderStatus,
    saved: Option<(SenderStatus, Instant)>,
    /// `wal_sender_timeout`.
    timeout: Duration,
    last_change: Instant,
    last_reply: Instant,
    /// The position and the time of the last keepalive.
    last_keepalive: (Lsn, Instant),
    /// The consumer has asked for a keepalive.
    owes_keepalive: bool,
    /// A keepalive has asked for a reply.
    awaits_reply: bool,
}

impl Sender {
    pub(crate) async fn start(
        node: &Arc<SqlNode>,
        info: Arc<SessionInfo>,
        command: StartReplication,
    ) -> Result<Sender> {
        let slot = AcquiredSlot::for_reading(node, &info, &command.slot).await?;
        let plugin = output::start(slot.row.plugin, &command.options)?;
        let end = current_lsn(node).await?;
        if command.lsn.0 > end.0 + MAX_OVERSHOOT_BYTES {
            // The position comes from another cluster. Confirming it would discard all changes unsent.
            let message =
                format!("requested starting point {} is ahead of the end of the log, {end}", command.lsn);
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let millis = info.settings.integer("wal_sender_timeout").filter(|millis| *millis > 0);
        Ok(Sender {
            stream: ChangeStream::new(slot, command.lsn.min(end), plugin.selection()),
            plugin,
            status: SenderStatus { pid: info.pid, ..SenderStatus::default() },
            info,
            saved: None,
            timeout: millis.map_or(Duration::MAX, |millis| Duration::from_millis(millis.unsigned_abs())),
            last_change: Instant::now(),
            last_reply: Instant::now(),
            last_keepalive: (Lsn(0), Instant::now()),
            owes_keepalive: true,
            awaits_reply: false,
        })
    }

    /// Appends the next batch of messages. It does not wait for commits.
    pub fn next_batch<'s>(&'s mut self, out: &'s mut Vec<Vec<u8>>) -> BoxFuture<'s, Result<Backlog>> {
        Box::pin(async move {
            let backlog = self.read_log(out).await?;
            if !out.is_empty() {
                self.last_change = Instant::now();
            }
            self.status.sent = self.stream.position().0;
            self.status.has_caught_up |= backlog == Backlog::Empty;
            out.extend(self.keepalive());
            Ok(backlog)
        })
    }

    async fn read_log(&mut self, out: &mut Vec<Vec<u8>>) -> Result<Backlog> {
        let (mut messages, mut bytes, time) = (vec![], 0, now().to_be_bytes());
        for _ in 0..BATCH_ENTRIES {
            let Some(event) = self.stream.next(NO_LIMIT).await? else { return Ok(Backlog::Empty) };
            self.plugin.write(&event, &self.info, &mut messages)?;
            for message in messages.drain(..) {
                let lsn = message.lsn.unwrap_or_default().0.to_be_bytes();
                bytes += message.data.len();
                out.push([&b"w"[..], &lsn, &lsn, &time, &message.data].concat());
            }
            // The next page could take long, and must not delay what is ready.
            if bytes >= BATCH_BYTES || self.stream.is_between_pages() {
                break;
            }
        }
        Ok(Backlog::More)
    }

    fn keepalive(&mut self) -> Option<Vec<u8>> {
        let position = self.stream.position();
        let wants_reply = !self.awaits_reply && self.last_reply.elapsed() >= self.timeout / 2;
        let has_news =
            position > self.last_keepalive.0 && self.last_keepalive.1.elapsed() >= KEEPALIVE_INTERVAL;
        if !(std::mem::take(&mut self.owes_keepalive) || wants_reply || has_news) {
            return None;
        }
        self.last_keepalive = (position, Instant::now());
        if wants_reply {
            // The consumer gets half the timeout to answer, even if reading the log has delayed the request.
            (self.awaits_reply, self.last_reply) = (true, Instant::now() - self.timeout / 2);
        }
        let mut message = vec![b'k'];
        message.put_u64(position.0);
        message.put_i64(now());
        message.put_u8(wants_reply.into());
        Some(message)
    }

    /// Takes the body of a CopyData message from the consumer.
    pub fn receive(&mut self, message: &[u8]) -> Result<()> {
        match message.split_first() {
            Some((b'r', mut update)) if update.len() >= STATUS_UPDATE_BYTES => {
                self.status.written = update.get_u64();
                self.status.flushed = self.status.flushed.max(update.get_u64());
                self.status.replayed = update.get_u64();
                // The consumer's clock could be outside the range of timestamps.
                update.advance(8);
                self.status.reply_time = Some(now());
                self.owes_keepalive |= update.get_u8() != 0;
            }
            // Hot standby feedback concerns only physical replication.
            Some((b'h', _)) => {}
            _ => return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "invalid standby message")),
        }
        (self.last_reply, self.awaits_reply) = (Instant::now(), false);
        Ok(())
    }

    /// Saves the consumer's progress if that is due. Fails if the slot is lost, or the consumer has been silent for too long.
    pub fn tick(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if self.last_reply.elapsed() >= self.timeout {
                let message = "terminating walsender process due to replication timeout";
                return Err(SqlError::new(SqlState::CONNECTION_FAILURE, message));
            }
            let is_idle = self.last_change.elapsed() >= IDLE_SAVE_INTERVAL;
            let interval = if is_idle { IDLE_SAVE_INTERVAL } else { SAVE_INTERVAL };
            match self.saved {
                Some((_, at)) if at.elapsed() < interval => return Ok(()),
                Some((status, _)) if status == self.status => self.stream.check_slot().await?,
                _ => self.stream.confirm(Lsn(self.status.flushed), Some(self.status)).await?,
            }
            self.saved = Some((self.status, Instant::now()));
            Ok(())
        })
    }

    /// After an empty backlog, waits until `next_batch` may have something to send. It is cancel-safe.
    pub fn wait(&mut self) -> BoxFuture<'_, ()> {
        let has_news = self.owes_keepalive || self.stream.position() > self.last_keepalive.0;
        let limit = if has_news { KEEPALIVE_INTERVAL } else { SAVE_INTERVAL }.min(self.timeout / 4);
        Box::pin(async move { tokio::time::timeout(limit, self.stream.wait()).await.unwrap_or(()) })
    }

    /// Saves the consumer's progress, and releases the slot.
    pub fn finish(mut self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move { self.stream.confirm(Lsn(self.status.flushed), None).await })
    }
}
