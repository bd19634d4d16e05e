//! The commands in raft entries.
//!
//! | version | then | effect |
//! |---|---|---|
//! | 1 | a write batch (`storage::engine::batch`) | applied to the engine |
//! | 2 | id of the new range, varint · key | the range gives its keys from `key` on to a new range |
//! | 3 | id of the new range, varint · spans, counted as in a `descriptor` | the range gives its keys in the spans to a new range |
//!
//! An entry without data is raft's own, made when a leader is elected; a change of the replicas is an entry of another
//! kind, in raft's own encoding. An unknown version stops the
//! node: skipping a command that other replicas apply would let them drift apart.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType};
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{RangeId, WriteBatch};

use crate::descriptor::{put_spans, read_spans};
use crate::{Error, Result, SplitAt};

const WRITE: u8 = 1;
const SPLIT: u8 = 2;
const SPLIT_SPANS: u8 = 3;
const NEWEST: u8 = SPLIT_SPANS;

/// What an entry does to its range.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Command {
    Write(WriteBatch),
    Split(Split),
    Replicas(ConfChangeV2),
}

/// The range gives some of its keys to `child`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Split {
    pub(crate) at: SplitAt,
    pub(crate) child: RangeId,
}

impl Command {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Command::Write(batch) => {
                let mut out = Vec::with_capacity(1 + batch.as_bytes().len());
                out.push(WRITE);
                out.extend_from_slice(batch.as_bytes());
                out
            }
            Command::Split(Split { at: SplitAt::Key(key), child }) => {
                let mut out = vec![SPLIT];
                put_varint(&mut out, child.0);
                out.extend_from_slice(key);
                out
            }
            Command::Split(Split { at: SplitAt::Spans(spans), child }) => {
                let mut out = vec![SPLIT_SPANS];
                put_varint(&mut out, child.0);
                put_spans(&mut out, spans);
                out
            }
            Command::Replicas(_) => unreachable!("raft proposes a change of the replicas itself"),
        }
    }

    pub(crate) fn of_entry(range: RangeId, entry: &Entry) -> Result<Command> {
        let change = match entry.entry_type {
            EntryType::EntryNormal => return Command::decode(range, &entry.data),
            EntryType::EntryConfChangeV2 => ConfChangeV2::parse_from_bytes(&entry.data).ok(),
            EntryType::EntryConfChange => None,
        };
        Ok(Command::Replicas(
            change.ok_or(storage::Error::Malformed { what: "change of a range's replicas" })?,
        ))
    }

    /// The command of an entry; raft's own ones write nothing.
    fn decode(range: RangeId, data: &Bytes) -> Result<Command> {
        match data.split_first() {
            None => Ok(Command::Write(WriteBatch::new())),
            Some((&WRITE, batch)) => Ok(Command::Write(WriteBatch::from_bytes(batch.to_vec())?)),
            Some((&version @ (SPLIT | SPLIT_SPANS), rest)) => {
                let malformed = storage::Error::Malformed { what: "split of a range" };
                Ok(Command::Split(read_split(version, rest).ok_or(malformed)?))
            }
            Some((&found, _)) => Err(Error::NewerCommand { range, found, supported: NEWEST }),
        }
    }
}

fn read_split(version: u8, mut rest: &[u8]) -> Option<Split> {
    let child = RangeId(get_varint(&mut rest)?);
    let at = match version {
        SPLIT => SplitAt::Key(rest.to_vec()),
        _ => SplitAt::Spans(read_spans(&mut rest).filter(|_| rest.is_empty())?),
    };
    Some(Split { at, child })
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::engine::Space;

    #[test]
    fn entries_read_back_and_unknown_versions_are_rejected() {
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, b"k", b"v");
        let split = |at| Command::Split(Split { at, child: RangeId(300) });
        let cases = [
            (Command::Write(batch), &b"\x01\x00\x01k\x01v"[..]),
            (split(SplitAt::Key("m".into())), b"\x02\xac\x02m"),
            (split(SplitAt::Spans(crate::spans::parse("a-c m-"))), b"\x03\xac\x02\x02\x01a\x01c\x01m\x00"),
        ];
        for (command, picture) in cases {
            let bytes = Bytes::from(command.encode());
            assert_eq!(&bytes[..], picture);
            assert_eq!(Command::decode(RangeId(2), &bytes).unwrap(), command);
        }
        let own = Command::decode(RangeId(2), &Bytes::new()).unwrap();
        assert_eq!(own, Command::Write(WriteBatch::new()));
        let newer = Bytes::from_static(b"\x04");
        assert!(matches!(Command::decode(RangeId(2), &newer), Err(Error::NewerCommand { found: 4, .. })));
        for bad in [&b"\x01\x00\x01"[..], b"\x02\xff", b"\x03\x07\x02\x01a\x01c", b"\x03\x07\x00x"] {
            assert!(Command::decode(RangeId(2), &Bytes::from_static(bad)).is_err());
        }
    }
}
