//! Frames and the header of a snapshot, as `replication.proto` has them. The data of entries is moved, never copied.

use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use storage::engine::{ApplyState, RangeId};

use super::Payload;
use crate::proto::replication::{self as proto, entry, frame::Kind, raft::Type, truncation_point};
use crate::snapshot::AppliedIndexes;
use crate::transport::Frame;

const MESSAGE_TYPES: [(MessageType, Type); 9] = [
    (MessageType::MsgAppend, Type::Append),
    (MessageType::MsgAppendResponse, Type::AppendResponse),
    (MessageType::MsgHeartbeat, Type::Heartbeat),
    (MessageType::MsgHeartbeatResponse, Type::HeartbeatResponse),
    (MessageType::MsgTimeoutNow, Type::TimeoutNow),
    (MessageType::MsgRequestVote, Type::Vote),
    (MessageType::MsgRequestVoteResponse, Type::VoteResponse),
    (MessageType::MsgRequestPreVote, Type::PreVote),
    (MessageType::MsgRequestPreVoteResponse, Type::PreVoteResponse),
];

impl Payload for Vec<Frame> {
    type Proto = proto::Frames;
    const NAME: &'static str = "a frame";
    const MAX_LENGTH: usize = super::MAX_LENGTH;
    /// An entry has four fields, and a frame ends at `APPEND_MESSAGE_BYTES` of data: enough for entries of two bytes.
    const MAX_FIELDS: usize = 1 << 20;

    fn into_proto(self) -> proto::Frames {
        proto::Frames { frames: self.into_iter().map(encode_frame).collect() }
    }

    fn from_proto(proto: proto::Frames) -> Option<Vec<Frame>> {
        decode_all(proto.frames, decode_frame)
    }
}

/// Allocates once, which collecting into an `Option` does not.
fn decode_all<P, T>(protos: Vec<P>, decode: impl Fn(P) -> Option<T>) -> Option<Vec<T>> {
    let mut all = Vec::with_capacity(protos.len());
    for proto in protos {
        all.push(decode(proto)?);
    }
    Some(all)
}

fn encode_frame(frame: Frame) -> proto::Frame {
    let kind = match frame {
        Frame::Raft { range, retained, message } => Kind::Raft(encode_raft(range, retained, message)),
        Frame::Campaign(range) => Kind::Campaign(range.0),
        Frame::Placement(envelope) => Kind::Placement(envelope),
        Frame::TruncationPoint(point) => {
            let ranges =
                point.into_iter().map(|(range, index)| truncation_point::Range { id: range.0, index });
            Kind::TruncationPoint(proto::TruncationPoint { ranges: ranges.collect() })
        }
    };
    proto::Frame { kind: Some(kind) }
}

fn decode_frame(frame: proto::Frame) -> Option<Frame> {
    Some(match frame.kind? {
        Kind::Raft(it) => {
            Frame::Raft { range: RangeId(it.range), retained: it.retained, message: decode_raft(it)? }
        }
        Kind::Campaign(range) => Frame::Campaign(RangeId(range)),
        Kind::Placement(envelope) => Frame::Placement(envelope),
        Kind::TruncationPoint(point) => Frame::TruncationPoint(
            point.ranges.iter().map(|range| (RangeId(range.id), range.index)).collect(),
        ),
    })
}

fn encode_raft(range: RangeId, retained: u64, message: Message) -> proto::Raft {
    let known = MESSAGE_TYPES.iter().find(|(own, _)| *own == message.msg_type);
    proto::Raft {
        range: range.0,
        retained,
        r#type: known.map_or(Type::Unspecified, |(_, sent)| *sent).into(),
        to: message.to,
        from: message.from,
        term: message.term,
        log_term: message.log_term,
        index: message.index,
        commit: message.commit,
        commit_term: message.commit_term,
        reject: message.reject,
        reject_hint: message.reject_hint,
        context: message.context,
        entries: message.entries.into_iter().map(encode_entry).collect(),
    }
}

fn decode_raft(message: proto::Raft) -> Option<Message> {
    Some(Message {
        msg_type: MESSAGE_TYPES.iter().find(|(_, sent)| i32::from(*sent) == message.r#type)?.0,
        to: message.to,
        from: message.from,
        // Without one raft would take the message for this node's own.
        term: Some(message.term).filter(|term| *term != 0)?,
        log_term: message.log_term,
        index: message.index,
        commit: message.commit,
        commit_term: message.commit_term,
        reject: message.reject,
        reject_hint: message.reject_hint,
        context: message.context,
        entries: decode_all(message.entries, decode_entry)?.into(),
        ..Message::default()
    })
}

fn encode_entry(entry: Entry) -> proto::Entry {
    let kind = match entry.entry_type {
        EntryType::EntryNormal => entry::Type::Normal,
        EntryType::EntryConfChange => entry::Type::ConfChange,
        EntryType::EntryConfChangeV2 => entry::Type::ConfChangeV2,
    };
    proto::Entry { r#type: kind.into(), term: entry.term, index: entry.index, data: entry.data }
}

fn decode_entry(entry: proto::Entry) -> Option<Entry> {
    let entry_type = match entry::Type::try_from(entry.r#type).ok()? {
        entry::Type::Normal => EntryType::EntryNormal,
        entry::Type::ConfChange => EntryType::EntryConfChange,
        entry::Type::ConfChangeV2 => EntryType::EntryConfChangeV2,
    };
    Some(Entry { entry_type, term: entry.term, index: entry.index, data: entry.data, ..Entry::default() })
}

impl Payload for AppliedIndexes {
    type Proto = proto::SnapshotHeader;
    const NAME: &'static str = "the header of a snapshot";
    const MAX_LENGTH: usize = super::MAX_LENGTH;
    /// Four for each range.
    const MAX_FIELDS: usize = 1 << 20;

    fn into_proto(self) -> proto::SnapshotHeader {
        proto::SnapshotHeader { applied_indexes: self.into_iter().map(Into::into).collect() }
    }

    fn from_proto(proto: proto::SnapshotHeader) -> Option<AppliedIndexes> {
        Some(proto.applied_indexes.into_iter().map(Into::into).collect())
    }
}

impl From<(RangeId, ApplyState)> for proto::AppliedIndex {
    fn from((range, state): (RangeId, ApplyState)) -> proto::AppliedIndex {
        proto::AppliedIndex { range: range.0, index: state.applied, term: state.term }
    }
}

impl From<proto::AppliedIndex> for (RangeId, ApplyState) {
    fn from(proto: proto::AppliedIndex) -> (RangeId, ApplyState) {
        (RangeId(proto.range), ApplyState { applied: proto.index, term: proto.term })
    }
}
