//! Transactions: snapshots, row locks, buffered writes, commit. No SQL, no sockets.
//!
//! The path of a bank transfer:
//! 1. `TxnDb::begin` (`db`) hands out a `Transaction` (`transaction`); `start_statement` gives each
//!    statement its snapshot.
//! 2. Rows are read through a `ReadView` (`view`): own writes first (`buffer`), then the check for commits in flight
//!    (`participant::highwater`, `participant::inflight`), then the row cache (`participant::cache`),
//!    then the engine. Spans are read by a `Scan` (`scan`, over the rows that are `live`) into a `KvBlock`,
//!    in `key_ranges` by several threads, or through the engine's `columnar` copies.
//! 3. Rows to change are locked (`lock`): a hint that makes others wait. What was locked is remembered
//!    as required; under SERIALIZABLE everything that was read is (`reads`). A row that got another key while it was
//!    waited for is found there (`follow_row`).
//! 4. `put`, `delete` and `insert` go to the write buffer (`buffer`), which knows savepoints.
//! 5. `commit` (`commit`) latches the keys, validates all that the transaction depends on, takes a
//!    timestamp, proposes one batch (`backend`), and returns when it is applied. When its keys lie in several
//!    ranges each gets its part, and all parts count at once (`parallel_commit`). Temporary tables need no log (`unlogged`).
//! 6. A transaction that outgrows its buffer spills to the ranges and commits by one record (`large`).
//! 7. When no snapshot can see the versions that it covered, they are collected (`gc`).
//!
//! Sessions and range leaders may be on several nodes (`distributed`). The `placer` moves replicas between them.
//! The `outage` of a range fails only the statements that need it.
//! A client's session (`session`) begins its transactions one after the other and holds advisory locks. A transaction can leave
//! its session and survive a restart (`prepared`); what it has read stays `reserved`. A node that does not lead reads as a
//! `replica`. AS OF reads need timestamps that follow the wall clock (`clock`). Backups take versions out and put them in as
//! they are stored (`export`), and follow the commits by a `feed`. The layer above decides where ranges `split`, and `samples` of commits
//! show it the load. A new index is backfilled without transactions (`ingest`). Logical replication reads the `change_log`.
//!
//! Rules that hold everywhere: locks are hints, validation is authoritative; timestamps come from the oracle and nowhere else;
//! a reader raises the high-water mark, then looks at the commits in progress, then reads; a writer publishes its keys, then
//! takes a timestamp above the mark.

mod backend;
mod bulk;
mod change_log;
mod clock;
mod columnar;
mod commit;
mod db;
mod detach;
mod distributed;
mod error;
mod export;
mod feed;
mod follow_row;
mod gc;
mod ingest;
mod injected;
mod key_ranges;
mod large;
mod live;
mod lock;
mod memory;
mod metrics;
mod options;
mod ordered;
mod outage;
mod parallel_commit;
mod participant;
mod pins;
mod placer;
mod prepared;
mod reads;
mod replica;
mod reserved;
mod samples;
mod scan;
mod session;
mod split;
mod sync;
#[cfg(test)]
mod testing;
mod transaction;
mod unlogged;
mod view;

pub use bulk::Load;
pub use change_log::{ChangeEvent, ChangeReader, LogPosition, LoggedCommit, Lsn};
pub use cluster::keys::{ARCHIVE_SID, change_log as change_log_spans, data_outside_tables};
pub use cluster::{Route, SpanSet, SplitAt, placement};
pub use commit::Commit;
pub use db::{Gauges, Lookup, TxnDb};
pub use detach::Uncancellable;
pub use distributed::Dial;
pub use error::{DeadlockEdge, Error, MoveRefusal, Result};
pub use export::{Export, lasting};
pub use feed::{Feed, Window};
pub use gc::SpanPin;
pub use ingest::Ingest;
pub use large::in_place::NewStorage;
pub use lock::object::LockObject;
pub use lock::observed::{LockWait, LockWaits};
pub use lock::table::{LockEntry, LockedThing};
pub use lock::{LockMode, TableMode, WaitPolicy};
pub use metrics::TxnMetrics;
pub use options::{Access, Isolation, Limits, TxnOptions};
pub use participant::Participant;
pub use participant::changes::Stamp;
pub use placer::{Placements, RangeStatus};
pub use prepared::UnrestoredTables;
pub use replica::{ClosedTimestamp, Replica};
pub use samples::CommitSample;
pub use scan::Scan;
pub use session::{CommitLeader, Holders, LockScope, LockSession};
pub use storage::engine::{Direction, Span};
pub use transaction::{Latest, LatestSource, Locked, MAX_PREFETCH, SavepointId, Statement, Transaction};
pub use txn_buffer::run::{Run, RunWrite};
pub use txn_keys::{Key, KvBlock};
pub use view::{ReadView, Writer};
