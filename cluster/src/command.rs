//! The commands in raft entries.
//!
//! | version | then | effect |
//! |---|---|---|
//! | 1 | a write batch (`storage::engine::batch`) | applied to the engine |
//! | 2 | id of the new range, varint · key | the range gives its keys from `key` on to a new range |
//!
//! An entry without data is raft's own, made when a leader is elected; a change of the replicas is an entry of another
//! kind, in raft's own encoding. An unknown version stops the
//! node: skipping a command that other replicas apply would let them drift apart.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType};
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{RangeId, WriteBatch};

use crate::{Error, Result};

const WRITE: u8 = 1;
const SPLIT: u8 = 2;
const NEWEST: u8 = SPLIT;

/// What an entry does to its range.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Command {
    Write(WriteBatch),
    Split(Split),
    Replicas(ConfChangeV2),
}

/// The range keeps the keys below `key`; `child` gets the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Split {
    pub(crate) key: Vec<u8>,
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
            Command::Split(split) => {
                let mut out = vec![SPLIT];
                put_varint(&mut out, split.child.0);
                out.extend_from_slice(&split.key);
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
            Some((&SPLIT, mut rest)) => {
                let malformed = storage::Error::Malformed { what: "split of a range" };
                let child = RangeId(get_varint(&mut rest).ok_or(malformed)?);
                Ok(Command::Split(Split { key: rest.to_vec(), child }))
            }
            Some((&found, _)) => Err(Error::NewerCommand { range, found, supported: NEWEST }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::engine::Space;

    #[test]
    fn entries_read_back_and_unknown_versions_are_rejected() {
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, b"k", b"v");
        let split = Split { key: b"m".to_vec(), child: RangeId(300) };
        let cases =
            [(Command::Write(batch), &b"\x01\x00\x01k\x01v"[..]), (Command::Split(split), b"\x02\xac\x02m")];
        for (command, picture) in cases {
            let bytes = Bytes::from(command.encode());
            assert_eq!(&bytes[..], picture);
            assert_eq!(Command::decode(RangeId(2), &bytes).unwrap(), command);
        }
        let own = Command::decode(RangeId(2), &Bytes::new()).unwrap();
        assert_eq!(own, Command::Write(WriteBatch::new()));
        let newer = Bytes::from_static(b"\x03");
        assert!(matches!(Command::decode(RangeId(2), &newer), Err(Error::NewerCommand { found: 3, .. })));
        for bad in [&b"\x01\x00\x01"[..], b"\x02\xff"] {
            assert!(Command::decode(RangeId(2), &Bytes::from_static(bad)).is_err());
        }
    }
}
