//! The wire format between nodes, after the handshake (`link`).
//!
//! Everything travels in messages: `length u32 LE · crc32c u32 LE · payload`. Numbers in a payload are LEB128 varints.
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
//! A reader ignores what follows the numbers of a heartbeat that it knows: that is how nodes of two versions get along. Hellos
//! and requests are JSON; the chunks of a snapshot are write batches. Among frames and heartbeats there are empty messages, and
//! against their direction single bytes travel (`keepalive`).

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use protobuf::ProtobufEnum as _;
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::engine::RangeId;
use storage::engine::batch::{get_varint, put_varint};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::lease::nanos;
use crate::transport::{Frame, HeartbeatMessage, Trouble};
use crate::{NodeId, Term};

const HEADER: usize = 8;
/// Above the entries that one group can have for a follower in one iteration, and above the largest row.
pub(super) const MAX_LENGTH: usize = 256 << 20;
/// Of JSON and heartbeats.
pub(super) const MAX_SMALL_LENGTH: usize = 1 << 20;

/// Appends a message with the payload that `fill` appends.
pub(super) fn put_message(out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER]);
    fill(out);
    let (header, payload) = out[start..].split_at_mut(HEADER);
    header[..4].copy_from_slice(&u32::try_from(payload.len()).unwrap_or(u32::MAX).to_le_bytes());
    header[4..].copy_from_slice(&crc32c::crc32c(payload).to_le_bytes());
}

pub(super) fn empty_message() -> Vec<u8> {
    let mut out = vec![];
    put_message(&mut out, |_| {});
    out
}

pub(super) async fn write_message(to: &mut (impl AsyncWrite + Unpin), payload: &[u8]) -> io::Result<()> {
    let mut out = Vec::with_capacity(HEADER + payload.len());
    put_message(&mut out, |out| out.extend_from_slice(payload));
    to.write_all(&out).await?;
    to.flush().await
}

/// Reads no byte beyond the message.
pub(super) async fn read_message(
    from: &mut (impl AsyncRead + Unpin),
    max_bytes: usize,
) -> io::Result<Vec<u8>> {
    let header = from.read_u64_le().await?;
    let (length, sum) = (header as u32 as usize, (header >> 32) as u32);
    if length > max_bytes {
        return Err(malformed("a message is too long"));
    }
    let mut payload = vec![0; length];
    from.read_exact(&mut payload).await?;
    if crc32c::crc32c(&payload) == sum { Ok(payload) } else { Err(malformed("a checksum does not match")) }
}

pub(super) async fn write_json(to: &mut (impl AsyncWrite + Unpin), value: &impl Serialize) -> io::Result<()> {
    write_message(to, &serde_json::to_vec(value)?).await
}

pub(super) async fn read_json<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    Ok(serde_json::from_slice(&read_message(from, MAX_SMALL_LENGTH).await?)?)
}

pub(super) fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn put_numbers(out: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| put_varint(out, *number));
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub(super) fn put_frame(out: &mut Vec<u8>, frame: &Frame) {
    let (range, retained, m) = match frame {
        Frame::Campaign(range) => return put_numbers(out, &[1, range.0]),
        Frame::TruncationPoint(point) => {
            put_numbers(out, &[2, point.len() as u64]);
            return point.iter().for_each(|(range, index)| put_numbers(out, &[range.0, *index]));
        }
        Frame::Raft { range, retained, message } => (range, retained, message),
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

pub(super) fn put_heartbeat(out: &mut Vec<u8>, heartbeat: HeartbeatMessage) {
    match heartbeat {
        HeartbeatMessage::Heartbeat { term, sent, serves, is_spare, is_in_sync, wall_millis } => {
            let serves = serves.map_or(0, |term| term.0);
            put_numbers(
                out,
                &[0, term, nanos(sent), serves, wall_millis, is_spare.into(), is_in_sync.into()],
            );
        }
        HeartbeatMessage::LeaseAck { term, sent, is_blank, wall_millis } => {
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

/// The data of entries stays where it is.
pub(super) fn frames(payload: Vec<u8>) -> io::Result<Vec<Frame>> {
    let (mut reader, mut frames) = (MessageReader(payload.into()), vec![]);
    while !reader.0.is_empty() {
        frames.push(reader.frame().ok_or_else(|| malformed("a frame is malformed"))?);
    }
    Ok(frames)
}

pub(super) fn heartbeat(payload: Vec<u8>) -> io::Result<HeartbeatMessage> {
    MessageReader(payload.into()).heartbeat().ok_or_else(|| malformed("a heartbeat message is malformed"))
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
            1 => Some(HeartbeatMessage::LeaseAck { term, sent, is_blank: reported.is_some(), wall_millis }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_the_documented_picture_and_cut_ones_are_rejected() {
        let entry = Entry { term: 6, index: 9, data: Bytes::from_static(b"ab"), ..Entry::default() };
        let (msg_type, entries) = (MessageType::MsgAppend, vec![entry].into());
        let message = Message {
            msg_type,
            to: 2,
            from: 1,
            term: 6,
            log_term: 5,
            index: 8,
            commit: 7,
            entries,
            ..Message::default()
        };
        let both = [Frame::Raft { range: RangeId(2), retained: 4, message }, Frame::Campaign(RangeId(3))];
        let mut bytes = vec![];
        both.iter().for_each(|frame| put_frame(&mut bytes, frame));
        assert_eq!(bytes, b"\0\x02\x04\x03\x02\x01\x06\x05\x08\x07\0\0\0\0\x01\0\x06\x09\x02ab\x01\x03");
        assert_eq!(frames(bytes.clone()).unwrap(), both);
        assert!((1..bytes.len() - 2).all(|cut| frames(bytes[..cut].to_vec()).is_err()));
        bytes[3] = MessageType::MsgPropose as u8;
        assert!(frames(bytes).is_err(), "nobody proposes over the network");
        let point = Frame::TruncationPoint(vec![(RangeId(2), 9)]);
        assert_eq!(frames(b"\x02\x01\x02\x09".to_vec()).unwrap(), [point]);
    }

    #[test]
    fn a_leader_that_does_not_track_who_is_in_sync_keeps_nobody_from_getting_ready() {
        let raft_heartbeat = heartbeat(b"\0\x03\x07\x03\x09\0".to_vec()).unwrap();
        assert!(matches!(raft_heartbeat, HeartbeatMessage::Heartbeat { is_in_sync: true, .. }));
    }

    #[tokio::test]
    async fn heartbeats_read_back_and_a_flipped_bit_or_a_wild_length_is_rejected() {
        let sent = Duration::from_nanos(300);
        for sent in [
            HeartbeatMessage::Heartbeat {
                term: 3,
                sent,
                serves: Some(Term(2)),
                is_spare: true,
                is_in_sync: false,
                wall_millis: 9,
            },
            HeartbeatMessage::Trouble(Trouble::DiskLow),
            HeartbeatMessage::Trouble(Trouble::DiskFull),
            HeartbeatMessage::LeaseAck { term: 3, sent, is_blank: true, wall_millis: 9 },
            HeartbeatMessage::Release { term: 3, successor: None },
        ] {
            let mut bytes = vec![];
            put_message(&mut bytes, |out| put_heartbeat(out, sent));
            assert_eq!(
                heartbeat(read_message(&mut &bytes[..], MAX_SMALL_LENGTH).await.unwrap()).unwrap(),
                sent
            );
            for at in [3, HEADER] {
                let mut damaged = bytes.clone();
                damaged[at] ^= 0x40;
                assert!(read_message(&mut &damaged[..], MAX_SMALL_LENGTH).await.is_err());
            }
        }
    }
}
