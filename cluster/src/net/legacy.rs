//! The encodings of release 0.1.0, for connections whose other end does not announce protobuf. This module goes when upgrades
//! from that release end. Nothing is added to it.
//!
//! Requests, replies, welcomes and verdicts are the JSON that serde derives. The header of a snapshot is the content of its
//! file `MARKS` without the checksum. All else is LEB128 varints:
//!
//! | payload | first number | then |
//! |---|---|---|
//! | frames, until its end | 0 raft | range, index that all replicas hold, type, to, from, term, log term, index, commit, commit term, reject, reject hint, context (length, bytes), entries: how many, then of each type, term, index, data (length, bytes) |
//! | | 1 campaign | range |
//! | | 2 truncation point | how many, then of each range, index |
//! | one heartbeat message | 0 heartbeat | term, nanoseconds sent, term served or 0, wall clock, spare, in sync (1 if it is missing) |
//! | | 1 lease acknowledgement | term, nanoseconds sent, blank, wall clock |
//! | | 2 release | term, successor or 0 |
//! | | 3 trouble | 0 busy, 1 disk full; whether the reserve still takes entries (0 if it is missing) |
//!
//! A reader ignores what follows the numbers of a heartbeat that it knows.

use std::time::Duration;

use bytes::{Buf as _, Bytes};
use protobuf::ProtobufEnum as _;
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::engine::RangeId;
use storage::engine::batch::{get_varint, put_varint};

use super::Rejection;
use super::request::Request;
use crate::lease::nanos;
use crate::snapshot::{AppliedIndexes, decode_applied_indexes, encode_applied_indexes};
use crate::transport::{Frame, HeartbeatMessage, Trouble};
use crate::{NodeId, Term};

/// A payload that the release knows.
pub(super) trait LegacyPayload: Sized {
    fn put_legacy(&self, out: &mut Vec<u8>);
    fn from_legacy(payload: Bytes) -> Option<Self>;
}

/// Whether the answer to a hello comes from the release.
pub(super) fn is_welcome(payload: &[u8]) -> bool {
    payload.starts_with(b"{")
}

pub(super) trait Json: Serialize + DeserializeOwned {}

impl Json for Request {}

impl<T: Serialize + DeserializeOwned> Json for Result<T, Rejection> {}

impl<T: Json> LegacyPayload for T {
    fn put_legacy(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, self).expect("these types have no maps, and a vector takes all bytes");
    }

    fn from_legacy(payload: Bytes) -> Option<T> {
        serde_json::from_slice(&payload).ok()
    }
}

impl LegacyPayload for AppliedIndexes {
    fn put_legacy(&self, out: &mut Vec<u8>) {
        out.extend(encode_applied_indexes(self));
    }

    fn from_legacy(payload: Bytes) -> Option<AppliedIndexes> {
        decode_applied_indexes(&payload)
    }
}

impl LegacyPayload for Vec<Frame> {
    fn put_legacy(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|frame| put_frame(out, frame));
    }

    fn from_legacy(payload: Bytes) -> Option<Vec<Frame>> {
        let (mut reader, mut frames) = (MessageReader(payload), vec![]);
        while !reader.0.is_empty() {
            frames.push(reader.frame()?);
        }
        Some(frames)
    }
}

impl LegacyPayload for HeartbeatMessage {
    fn put_legacy(&self, out: &mut Vec<u8>) {
        put_heartbeat(out, *self);
    }

    fn from_legacy(payload: Bytes) -> Option<HeartbeatMessage> {
        MessageReader(payload).heartbeat()
    }
}

fn put_numbers(out: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| put_varint(out, *number));
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

fn put_frame(out: &mut Vec<u8>, frame: &Frame) {
    let (range, retained, m) = match frame {
        Frame::Campaign(range) => return put_numbers(out, &[1, range.0]),
        Frame::TruncationPoint(point) => {
            put_numbers(out, &[2, point.len() as u64]);
            return point.iter().for_each(|(range, index)| put_numbers(out, &[range.0, *index]));
        }
        Frame::Raft { range, retained, message } => (range, retained, message),
        // No range is placed while such a node is a member.
        Frame::Placement(_) => return,
    };
    put_numbers(out, &[0, range.0, *retained, m.msg_type as u64, m.to, m.from, m.term, m.log_term, m.index]);
    put_numbers(out, &[m.commit, m.commit_term, u64::from(m.reject), m.reject_hint]);
    put_bytes(out, &m.context);
    put_varint(out, m.entries.len() as u64);
    for entry in &m.entries {
        put_numbers(out, &[entry.entry_type as u64, entry.term, entry.index]);
        put_bytes(out, &entry.data);
    }
}

fn put_heartbeat(out: &mut Vec<u8>, heartbeat: HeartbeatMessage) {
    match heartbeat {
        HeartbeatMessage::Heartbeat { term, sent, serves, is_spare, is_in_sync, wall_millis } => {
            let serves = serves.map_or(0, |term| term.0);
            put_numbers(
                out,
                &[0, term, nanos(sent), serves, wall_millis, is_spare.into(), is_in_sync.into()],
            );
        }
        HeartbeatMessage::LeaseAck { term, sent, is_blank, wall_millis, .. } => {
            put_numbers(out, &[1, term, nanos(sent), u64::from(is_blank), wall_millis]);
        }
        HeartbeatMessage::Release { term, successor } => {
            put_numbers(out, &[2, term, successor.map_or(0, |node| node.0)])
        }
        HeartbeatMessage::Trouble(trouble) => {
            put_numbers(out, &[3, trouble.is_disk_space().into(), (trouble == Trouble::DiskLow).into()])
        }
    }
}

struct MessageReader(Bytes);

impl MessageReader {
    fn number(&mut self) -> Option<u64> {
        let mut rest = &self.0[..];
        let number = get_varint(&mut rest)?;
        self.0.advance(self.0.len() - rest.len());
        Some(number)
    }

    fn optional(&mut self) -> Option<Option<u64>> {
        self.number().map(|number| Some(number).filter(|number| *number != 0))
    }

    fn bytes(&mut self) -> Option<Bytes> {
        let length = usize::try_from(self.number()?).ok().filter(|length| *length <= self.0.len())?;
        Some(self.0.split_to(length))
    }

    fn frame(&mut self) -> Option<Frame> {
        match self.number()? {
            0 => Some(Frame::Raft {
                range: RangeId(self.number()?),
                retained: self.number()?,
                message: self.message()?,
            }),
            1 => Some(Frame::Campaign(RangeId(self.number()?))),
            2 => {
                let point = (0..self.number()?).map(|_| Some((RangeId(self.number()?), self.number()?)));
                point.collect::<Option<_>>().map(Frame::TruncationPoint)
            }
            _ => None,
        }
    }

    fn message(&mut self) -> Option<Message> {
        use MessageType::*;
        let kinds = [MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgHeartbeatResponse, MsgTimeoutNow];
        let votes = [MsgRequestVote, MsgRequestVoteResponse, MsgRequestPreVote, MsgRequestPreVoteResponse];
        let kind = self.number()?;
        Some(Message {
            msg_type: kinds.into_iter().chain(votes).find(|known| *known as u64 == kind)?,
            to: self.number()?,
            from: self.number()?,
            // Without one raft would take the message for this node's own.
            term: self.optional()??,
            log_term: self.number()?,
            index: self.number()?,
            commit: self.number()?,
            commit_term: self.number()?,
            reject: self.number()? != 0,
            reject_hint: self.number()?,
            context: self.bytes()?,
            entries: (0..self.number()?).map(|_| self.entry()).collect::<Option<_>>()?,
            ..Message::default()
        })
    }

    fn entry(&mut self) -> Option<Entry> {
        let entry_type = EntryType::from_i32(i32::try_from(self.number()?).ok()?)?;
        Some(Entry {
            entry_type,
            term: self.number()?,
            index: self.number()?,
            data: self.bytes()?,
            ..Entry::default()
        })
    }

    fn heartbeat(&mut self) -> Option<HeartbeatMessage> {
        let kind = self.number()?;
        if kind == 3 {
            return match (self.number()?, self.number()) {
                (0, _) => Some(HeartbeatMessage::Trouble(Trouble::Busy)),
                (1, Some(1)) => Some(HeartbeatMessage::Trouble(Trouble::DiskLow)),
                (1, _) => Some(HeartbeatMessage::Trouble(Trouble::DiskFull)),
                _ => None,
            };
        }
        let term = self.number()?;
        if kind == 2 {
            return Some(HeartbeatMessage::Release { term, successor: self.optional()?.map(NodeId) });
        }
        let (sent, reported, wall_millis) =
            (Duration::from_nanos(self.number()?), self.optional()?, self.number()?);
        match kind {
            0 => {
                let (is_spare, is_in_sync) = (self.number()? != 0, self.number() != Some(0));
                Some(HeartbeatMessage::Heartbeat {
                    term,
                    sent,
                    serves: reported.map(Term),
                    is_spare,
                    is_in_sync,
                    wall_millis,
                })
            }
            1 => Some(HeartbeatMessage::LeaseAck {
                term,
                sent,
                duration: crate::limits::ELECTION_TIMEOUT,
                is_blank: reported.is_some(),
                wall_millis,
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
