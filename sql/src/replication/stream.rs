//! The decoded changes after a slot's position, in the order of their commits.

use super::slot::AcquiredSlot;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::txn_error;
use sql_runtime::capture::{Decoded, Decoder, Origin, Selection};
use sql_runtime::node::slots::{SenderStatus, Slot};
use sql_types::{Result, SqlError};
use std::collections::VecDeque;
use std::mem::take;
use storage::Ts;
use txn::{ChangeEvent, ChangeReader, LoggedCommit, Lsn};

/// The limit of a reader that follows the log for ever.
pub(super) const NO_LIMIT: Lsn = Lsn(u64::MAX);

pub(super) struct ChangeStream {
    slot: AcquiredSlot,
    reader: ChangeReader,
    decoder: Decoder,
    page: VecDeque<ChangeEvent>,
    /// The transaction of the last event, and where it came from.
    commit: Option<LoggedCommit>,
    origin: Option<Origin>,
    /// All transactions that end at or before this LSN have been returned.
    position: Lsn,
    unsaved_transactions: u64,
    unsaved_bytes: u64,
}

pub(super) struct Event<'s> {
    pub(super) kind: EventKind,
    pub(super) lsn: Lsn,
    pub(super) commit: LoggedCommit,
    /// The wall-clock time of the commit.
    pub(super) time: Ts,
    pub(super) origin: Option<&'s Origin>,
    /// The catalog as of the change.
    pub(super) catalog: &'s CatalogSnapshot,
}

pub(super) enum EventKind {
    Change(Decoded),
    /// An entry with nothing to send. It is returned so that the caller can bound its work.
    Skipped,
    Commit,
}

impl Event<'_> {
    /// Only a message can be outside a transaction.
    pub(super) fn is_transactional(&self) -> bool {
        !matches!(self.kind, EventKind::Change(Decoded::Message { transactional: false, .. }))
    }

    /// The 32-bit transaction id, which is 0 outside a transaction.
    pub(super) fn xid(&self) -> u32 {
        if self.is_transactional() { self.commit.tag as u32 } else { 0 }
    }
}

impl ChangeStream {
    /// Starts at the slot's position, or at `start` if that is later.
    pub(super) fn new(slot: AcquiredSlot, start: Lsn, selection: Selection) -> ChangeStream {
        let position = start.max(slot.row.restart_lsn());
        ChangeStream {
            reader: slot.node.db.read_changes(slot.row.database.0, position),
            decoder: Decoder::new(slot.node.clone(), slot.row.database, selection),
            slot,
            page: VecDeque::new(),
            commit: None,
            origin: None,
            position,
            unsaved_transactions: 0,
            unsaved_bytes: 0,
        }
    }

    pub(super) fn position(&self) -> Lsn {
        self.position
    }

    pub(super) fn has_read_since_confirmation(&self) -> bool {
        self.unsaved_transactions > 0
    }

    pub(super) fn is_between_pages(&self) -> bool {
        self.page.is_empty()
    }

    pub(super) async fn check_slot(&mut self) -> Result<()> {
        self.slot.check().await
    }

    /// Returns `None` at the end of the log, and before a transaction whose commit lies at or after `limit`.
    pub(super) async fn next(&mut self, limit: Lsn) -> Result<Option<Event<'_>>> {
        tokio::task::coop::consume_budget().await;
        if self.page.is_empty() {
            let page = self.reader.next_page().await;
            // In this order: a slot is marked as lost before its changes stop being logged.
            self.slot.check().await?;
            self.page = page.map_err(txn_error)?.into();
        }
        let is_within =
            |event: &mut ChangeEvent| !matches!(event, ChangeEvent::Begin(it) if it.commit_lsn() >= limit);
        let Some(event) = self.page.pop_front_if(is_within) else {
            self.position = self.position.max(self.reader.frontier().min(limit));
            return Ok(None);
        };
        let (lsn, kind) = self.decode(event).await?;
        let commit = self.commit.ok_or_else(|| SqlError::internal("a change outside a transaction"))?;
        let time = self.slot.node.db.timeline().time_of(commit.ts);
        let mut event =
            Event { kind, lsn, commit, time, origin: self.origin.as_ref(), catalog: self.decoder.catalog() };
        if !event.is_transactional() {
            // No commit message follows, so the consumer must be able to confirm this LSN.
            event.lsn = commit.end_lsn();
        }
        Ok(Some(event))
    }

    async fn decode(&mut self, event: ChangeEvent) -> Result<(Lsn, EventKind)> {
        Ok(match event {
            ChangeEvent::Begin(commit) => {
                self.decoder.begin(commit.ts).await?;
                (self.commit, self.origin) = (Some(commit), None);
                (commit.first_lsn(), EventKind::Skipped)
            }
            ChangeEvent::Change { lsn, data } => {
                self.unsaved_bytes += data.len() as u64;
                match self.decoder.decode(&data)? {
                    Some(Decoded::Origin(origin)) => {
                        self.origin = Some(origin);
                        (lsn, EventKind::Skipped)
                    }
                    change => (lsn, change.map_or(EventKind::Skipped, EventKind::Change)),
                }
            }
            ChangeEvent::Commit(commit) => {
                self.unsaved_transactions += 1;
                self.position = commit.end_lsn();
                (self.position, EventKind::Commit)
            }
        })
    }

    /// At the end of the log, waits until there may be more. It is cancel-safe.
    pub(super) async fn wait(&mut self) {
        if self.page.is_empty() {
            self.reader.wait().await;
        }
    }

    /// Advances the slot, and stores the counters and the status of its sender.
    pub(super) async fn confirm(&mut self, lsn: Lsn, sender: Option<SenderStatus>) -> Result<()> {
        let (transactions, bytes) = (take(&mut self.unsaved_transactions), take(&mut self.unsaved_bytes));
        let count = move |row: &mut Slot| {
            row.decoded_transactions += transactions;
            row.decoded_bytes += bytes;
            row.sender = sender;
        };
        self.slot.advance(lsn, count).await
    }
}
