//! Conversions between this crate's types and those of `cluster/proto/txn.proto`.

use bytes::Bytes;
use cluster::SpanSet;
use cluster::proto::txn as proto;
use cluster::snapshot::AppliedIndexes;
use proto::ErrorCode;
use storage::Ts;
use storage::engine::{ApplyState, RangeId, Span};
use storage::mvcc::TxnTag;
use txn_buffer::{Expect, Position, Write};

use crate::commit::Work;
use crate::lock::Modes;
use crate::participant::cache::Newest;
use crate::transaction::{MayChange, Require, RequiredSpan};
use crate::{DeadlockEdge, Error, Isolation, Key, Result};

pub(super) fn malformed() -> Error {
    storage::Error::Malformed { what: "message of another node" }.into()
}

pub(super) fn decode<M: prost::Message + Default>(body: Bytes) -> Result<M> {
    M::decode(body).map_err(|_| malformed())
}

pub(super) fn bytes(key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(key)
}

pub(super) fn key(bytes: &[u8]) -> Key {
    Key::copy_from_slice(bytes)
}

pub(super) fn modes(bits: u32) -> Modes {
    Modes::from_bits(bits as u16)
}

pub(super) fn put_span(span: &Span) -> proto::Span {
    proto::Span { lo: bytes(&span.lo), hi: bytes(&span.hi) }
}

pub(super) fn span(span: proto::Span) -> Span {
    Span { lo: span.lo.into(), hi: span.hi.into() }
}

pub(super) fn put_spans(spans: &[Span]) -> Vec<proto::Span> {
    spans.iter().map(put_span).collect()
}

pub(super) fn spans(spans: Vec<proto::Span>) -> SpanSet {
    spans.into_iter().map(span).collect()
}

pub(super) fn applied_indexes<'a>(ranges: impl IntoIterator<Item = &'a proto::Applied>) -> AppliedIndexes {
    let state = |of: &proto::Applied| (RangeId(of.range), ApplyState { applied: of.index, term: of.term });
    ranges.into_iter().map(state).collect()
}

pub(super) fn put_version(newest: Newest) -> proto::Version {
    proto::Version { ts: newest.ts.0, tag: newest.tag.0, row: newest.row }
}

pub(super) fn version(version: proto::Version) -> Newest {
    Newest { ts: Ts(version.ts), tag: TxnTag(version.tag), row: version.row }
}

pub(super) fn put_isolation(isolation: Isolation) -> proto::Isolation {
    match isolation {
        Isolation::ReadCommitted => proto::Isolation::ReadCommitted,
        Isolation::RepeatableRead => proto::Isolation::RepeatableRead,
        Isolation::Serializable => proto::Isolation::Serializable,
    }
}

pub(super) fn isolation(isolation: i32) -> Result<Isolation> {
    Ok(match proto::Isolation::try_from(isolation).map_err(|_| malformed())? {
        proto::Isolation::ReadCommitted => Isolation::ReadCommitted,
        proto::Isolation::RepeatableRead => Isolation::RepeatableRead,
        proto::Isolation::Serializable => Isolation::Serializable,
    })
}

pub(super) fn put_write(key: &Key, write: Write) -> proto::Write {
    let (expect, constraint) = match write.expect {
        Expect::Any => (proto::Expect::Any, 0),
        Expect::Own => (proto::Expect::Own, 0),
        Expect::Absent { constraint } => (proto::Expect::Absent, constraint),
        Expect::Never { constraint } => (proto::Expect::Never, constraint),
    };
    let key_changes = write.key_changes.map(|list| bytes(&list));
    proto::Write { key: bytes(key), row: write.row, expect: expect.into(), constraint, key_changes }
}

/// The row is copied: the row cache may keep it, and must not keep the whole message with it.
pub(super) fn write(write: proto::Write) -> Result<(Key, Write)> {
    let expect = match proto::Expect::try_from(write.expect).map_err(|_| malformed())? {
        proto::Expect::Any => Expect::Any,
        proto::Expect::Own => Expect::Own,
        proto::Expect::Absent => Expect::Absent { constraint: write.constraint },
        proto::Expect::Never => Expect::Never { constraint: write.constraint },
    };
    let (row, key_changes) = (write.row.map(|row| bytes(&row)), write.key_changes.map(|to| key(&to).into()));
    Ok((key(&write.key), Write { at: Position::default(), row, expect, key_changes }))
}

/// What the validation of one write needs.
pub(super) fn put_checked_write(work: &Work, at: usize) -> proto::CheckedWrite {
    let row = work.writes[at].row.as_ref().map(|_| Bytes::new());
    let write = put_write(&work.keys[at], Write { row, key_changes: None, ..work.writes[at] });
    proto::CheckedWrite { write: Some(write), require: work.own_required[at].map(put_require) }
}

/// The result is good for `validate_writes` alone.
pub(super) fn checked_writes(sent: Vec<proto::CheckedWrite>, snapshot: Option<u64>) -> Result<Work> {
    let mut work = Work { snapshot: snapshot.map(Ts), ..Work::default() };
    for checked in sent {
        let (key, write) = write(checked.write.ok_or_else(malformed)?)?;
        work.keys.push(key);
        work.writes.push(write);
        work.own_required.push(checked.require.map(require));
    }
    if work.keys.is_sorted_by(|a, b| a < b) { Ok(work) } else { Err(malformed()) }
}

pub(super) fn put_require(require: Require) -> proto::Require {
    let unchanged_since = match require {
        Require::Unchanged(since) => Some(since.0),
        Require::Alive => None,
    };
    proto::Require { unchanged_since }
}

pub(super) fn require(require: proto::Require) -> Require {
    require.unchanged_since.map_or(Require::Alive, |since| Require::Unchanged(Ts(since)))
}

pub(super) fn put_required_span(required: &RequiredSpan) -> proto::RequiredSpan {
    let may_lose_rows = required.may_change == MayChange::WithoutNewRows;
    proto::RequiredSpan { span: Some(put_span(&required.span)), since: required.since.0, may_lose_rows }
}

pub(super) fn required_span(required: proto::RequiredSpan) -> Result<RequiredSpan> {
    let may_change = if required.may_lose_rows { MayChange::WithoutNewRows } else { MayChange::Nothing };
    Ok(RequiredSpan {
        span: span(required.span.ok_or_else(malformed)?),
        since: Ts(required.since),
        may_change,
    })
}

pub(super) fn put_edge(edge: &DeadlockEdge) -> proto::DeadlockEdge {
    let DeadlockEdge { waiter, holder, owner, .. } = *edge;
    let modes = edge.mode.map_or(Modes::NONE, Modes::from).bits().into();
    proto::DeadlockEdge { waiter, holder, owner, key: bytes(&edge.key), modes }
}

pub(super) fn edge(edge: proto::DeadlockEdge) -> DeadlockEdge {
    let proto::DeadlockEdge { waiter, holder, owner, .. } = edge;
    DeadlockEdge { waiter, holder, owner, key: key(&edge.key), mode: modes(edge.modes).of_table().last() }
}

impl Error {
    /// For another node. An error that nobody there acts on keeps only its text.
    pub fn to_proto(&self) -> proto::Error {
        let plain = |code: ErrorCode| proto::Error { code: code.into(), ..proto::Error::default() };
        let keyed = |code, key: &Key| proto::Error { key: bytes(key), ..plain(code) };
        match self {
            Error::WriteConflict { key } => keyed(ErrorCode::WriteConflict, key),
            Error::ReadConflict { key } => keyed(ErrorCode::ReadConflict, key),
            Error::DuplicateKey { key, constraint } => {
                proto::Error { constraint: *constraint, ..keyed(ErrorCode::DuplicateKey, key) }
            }
            Error::Deadlock { cycle } => {
                proto::Error { cycle: cycle.iter().map(put_edge).collect(), ..plain(ErrorCode::Deadlock) }
            }
            Error::LockTimeout { key } => keyed(ErrorCode::LockTimeout, key),
            Error::LockNotAvailable { key } => keyed(ErrorCode::LockNotAvailable, key),
            Error::SnapshotTooOld => plain(ErrorCode::SnapshotTooOld),
            Error::TooOldForBtree => plain(ErrorCode::TooOldForBtree),
            Error::ReadOnly => plain(ErrorCode::ReadOnly),
            Error::OutcomeUnknown => plain(ErrorCode::OutcomeUnknown),
            Error::LeadershipLost | Error::Disconnected => plain(ErrorCode::LeadershipLost),
            Error::DiskFull => plain(ErrorCode::DiskFull),
            Error::OutOfMemory => plain(ErrorCode::OutOfMemory),
            Error::NotLeader => plain(ErrorCode::NotLeader),
            Error::Storage(storage::Error::Unavailable { range }) => {
                proto::Error { range: *range, ..plain(ErrorCode::Unavailable) }
            }
            Error::Cluster(source) => proto::Error { message: source.to_string(), ..plain(ErrorCode::Other) },
            Error::NoSuchSavepoint
            | Error::ChangesTrimmed
            | Error::DamagedSerializedState
            | Error::CannotMove { .. }
            | Error::Storage(_) => proto::Error { message: self.to_string(), ..plain(ErrorCode::Other) },
        }
    }

    pub fn from_proto(error: proto::Error) -> Error {
        let key = key(&error.key);
        match error.code() {
            ErrorCode::WriteConflict => Error::WriteConflict { key },
            ErrorCode::ReadConflict => Error::ReadConflict { key },
            ErrorCode::DuplicateKey => Error::DuplicateKey { key, constraint: error.constraint },
            ErrorCode::Deadlock => Error::Deadlock { cycle: error.cycle.into_iter().map(edge).collect() },
            ErrorCode::LockTimeout => Error::LockTimeout { key },
            ErrorCode::LockNotAvailable => Error::LockNotAvailable { key },
            ErrorCode::SnapshotTooOld => Error::SnapshotTooOld,
            ErrorCode::TooOldForBtree => Error::TooOldForBtree,
            ErrorCode::ReadOnly => Error::ReadOnly,
            ErrorCode::OutcomeUnknown => Error::OutcomeUnknown,
            ErrorCode::LeadershipLost => Error::LeadershipLost,
            ErrorCode::DiskFull => Error::DiskFull,
            ErrorCode::OutOfMemory => Error::OutOfMemory,
            ErrorCode::NotLeader => Error::NotLeader,
            ErrorCode::Unavailable => storage::Error::Unavailable { range: error.range }.into(),
            ErrorCode::Other => Error::Cluster(error.message.into()),
        }
    }

    /// Whether the node that was asked does not lead the range, or has gone: the request may be repeated.
    pub(super) fn asks_again(&self) -> bool {
        matches!(self, Error::NotLeader | Error::Disconnected | Error::LeadershipLost)
    }
}
