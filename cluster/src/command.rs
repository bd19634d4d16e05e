//! The commands in raft entries.
//!
//! | version | then | effect |
//! |---|---|---|
//! | 1 | a write batch (`storage::engine::batch`) | applied to the engine |
//! | 2 | id of the new range, varint · key | the range gives its keys from `key` on to a new range |
//! | 3 | id of the new range, varint · spans, counted as in a `descriptor` | the range gives its keys in the spans to a new range |
//! | 4 | the range's version, varint · a command 2 or 3 | the same, for a range that has ceded spans |
//! | 5 | source range, its index, its version, this range's version, varint ×4 · spans | the range takes these keys of the source |
//! | 6 | the range's version, the lease's term, varint ×2 | the range becomes placed, and is fenced at that term |
//! | 7 | the marks of a placed range, as in a `descriptor` | they replace the range's |
//! | 8 | source range, its index, the term of that, varint ×3 | the placed range takes all keys of a frozen one |
//! | 9 | the lease's term, varint · a command 2 or 3 | the same for a placed range; the new one is fenced at that term |
//!
//! An entry without data is raft's own, made when a leader is elected; a change of the replicas is an entry of another
//! kind, in raft's own encoding. An unknown version stops the
//! node: skipping a command that other replicas apply would let them drift apart.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType};
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{ApplyState, RangeId, WriteBatch};

use crate::descriptor::{Placed, put_spans, read_spans};
use crate::{Error, Result, SpanSet, SplitAt, Term};

const WRITE: u8 = 1;
const SPLIT: u8 = 2;
const SPLIT_SPANS: u8 = 3;
const SPLIT_OF_VERSION: u8 = 4;
const MOVE_SPANS: u8 = 5;
const PLACE: u8 = 6;
const MARK: u8 = 7;
const MERGE: u8 = 8;
const SPLIT_IN_TERM: u8 = 9;
const NEWEST: u8 = SPLIT_IN_TERM;

/// What an entry does to its range.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Command {
    Write(WriteBatch),
    Split(Split),
    MoveSpans(MoveSpans),
    Replicas(ConfChangeV2),
    Place {
        version: u64,
        term: Term,
    },
    Mark(Placed),
    /// The source is frozen from this state on at the latest.
    Merge {
        source: RangeId,
        state: ApplyState,
    },
}

/// The range gives some of its keys to `child`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Split {
    pub(crate) at: SplitAt,
    pub(crate) child: RangeId,
    /// Of the range that splits, if it [has ceded](crate::Descriptor::has_ceded) spans.
    pub(crate) version: Option<u64>,
    /// Of the lease, if the range is placed.
    pub(crate) term: Option<Term>,
}

/// The range takes some keys of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MoveSpans {
    /// Its index is at or above that of every entry which has touched the spans.
    pub(crate) source: Prerequisite,
    pub(crate) target_version: u64,
    pub(crate) spans: SpanSet,
}

/// How far a replica must have come in a range before it may apply an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Prerequisite {
    pub(crate) range: RangeId,
    pub(crate) index: u64,
    pub(crate) version: u64,
}

/// What an entry of `range` needs of other logs. Nearly all need nothing, and are not decoded for that.
pub(crate) fn prerequisites(range: RangeId, entry: &Entry) -> Result<Vec<Prerequisite>> {
    let is_command = entry.entry_type == EntryType::EntryNormal;
    if !is_command || !matches!(entry.data.first(), Some(&(SPLIT_OF_VERSION | MOVE_SPANS | PLACE))) {
        return Ok(vec![]);
    }
    let own = |version| Prerequisite { range, index: 0, version };
    Ok(match Command::decode(range, &entry.data)? {
        Command::Split(split) => split.version.map(own).into_iter().collect(),
        Command::MoveSpans(moved) => vec![moved.source, own(moved.target_version)],
        Command::Place { version, .. } => vec![own(version)],
        Command::Write(_) | Command::Replicas(_) | Command::Mark(_) | Command::Merge { .. } => vec![],
    })
}

/// The source of an entry that is a merge.
pub(crate) fn merge_source(entry: &Entry) -> Option<(RangeId, ApplyState)> {
    let rest = entry.data.strip_prefix(&[MERGE]).filter(|_| entry.entry_type == EntryType::EntryNormal)?;
    read_numbers(rest).map(|[source, applied, term]| (RangeId(source), ApplyState { applied, term }))
}

/// The new range of an entry that is a split.
pub(crate) fn split_child(entry: &Entry) -> Option<RangeId> {
    let is_split =
        matches!(entry.data.first(), Some(&(SPLIT | SPLIT_SPANS | SPLIT_OF_VERSION | SPLIT_IN_TERM)));
    (is_split && entry.entry_type == EntryType::EntryNormal).then(|| Some(read_split(&entry.data)?.child))?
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
            Command::Split(split) => put_split(split),
            Command::MoveSpans(MoveSpans { source, target_version, spans }) => {
                let mut out =
                    put_numbers(MOVE_SPANS, &[source.range.0, source.index, source.version, *target_version]);
                put_spans(&mut out, spans);
                out
            }
            Command::Place { version, term } => put_numbers(PLACE, &[*version, term.0]),
            Command::Mark(placed) => {
                let mut out = vec![MARK];
                placed.put(&mut out);
                out
            }
            Command::Merge { source, state } => put_numbers(MERGE, &[source.0, state.applied, state.term]),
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
    pub(crate) fn decode(range: RangeId, data: &Bytes) -> Result<Command> {
        match data.split_first() {
            None => Ok(Command::Write(WriteBatch::new())),
            Some((&WRITE, batch)) => Ok(Command::Write(WriteBatch::from_bytes(batch.to_vec())?)),
            Some((&(SPLIT | SPLIT_SPANS | SPLIT_OF_VERSION | SPLIT_IN_TERM), _)) => {
                let malformed = storage::Error::Malformed { what: "split of a range" };
                Ok(Command::Split(read_split(data).ok_or(malformed)?))
            }
            Some((&MOVE_SPANS, rest)) => {
                let malformed = storage::Error::Malformed { what: "move of spans" };
                Ok(Command::MoveSpans(read_move(rest).ok_or(malformed)?))
            }
            Some((&kind @ (PLACE | MARK | MERGE), rest)) => {
                let malformed = storage::Error::Malformed { what: "change of a placed range" };
                Ok(read_placed(kind, rest).ok_or(malformed)?)
            }
            Some((&found, _)) => Err(Error::NewerCommand { range, found, supported: NEWEST }),
        }
    }
}

fn put_numbers(kind: u8, numbers: &[u64]) -> Vec<u8> {
    let mut out = vec![kind];
    numbers.iter().for_each(|number| put_varint(&mut out, *number));
    out
}

fn read_numbers<const N: usize>(mut rest: &[u8]) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = get_varint(&mut rest)?;
    }
    rest.is_empty().then_some(numbers)
}

fn read_placed(kind: u8, mut rest: &[u8]) -> Option<Command> {
    match kind {
        PLACE => read_numbers(rest).map(|[version, term]| Command::Place { version, term: Term(term) }),
        MARK => Placed::read(&mut rest).filter(|_| rest.is_empty()).map(Command::Mark),
        _ => read_numbers(rest).map(|[source, applied, term]| Command::Merge {
            source: RangeId(source),
            state: ApplyState { applied, term },
        }),
    }
}

fn put_split(Split { at, child, version, term }: &Split) -> Vec<u8> {
    let mut out = match (term, version) {
        (Some(term), _) => put_numbers(SPLIT_IN_TERM, &[term.0]),
        (None, Some(version)) => put_numbers(SPLIT_OF_VERSION, &[*version]),
        (None, None) => vec![],
    };
    out.push(if matches!(at, SplitAt::Key(_)) { SPLIT } else { SPLIT_SPANS });
    put_varint(&mut out, child.0);
    match at {
        SplitAt::Key(key) => out.extend_from_slice(key),
        SplitAt::Spans(spans) => put_spans(&mut out, spans),
    }
    out
}

fn read_split(mut data: &[u8]) -> Option<Split> {
    let (mut version, mut term) = (None, None);
    if let Some(rest) = data.strip_prefix(&[SPLIT_OF_VERSION]) {
        data = rest;
        version = Some(get_varint(&mut data)?);
    } else if let Some(rest) = data.strip_prefix(&[SPLIT_IN_TERM]) {
        data = rest;
        term = Some(Term(get_varint(&mut data)?));
    }
    let (&kind, mut rest) = data.split_first()?;
    let child = RangeId(get_varint(&mut rest)?);
    let at = match kind {
        SPLIT => SplitAt::Key(rest.to_vec()),
        SPLIT_SPANS => SplitAt::Spans(read_spans(&mut rest).filter(|_| rest.is_empty())?),
        _ => return None,
    };
    Some(Split { at, child, version, term })
}

fn read_move(mut rest: &[u8]) -> Option<MoveSpans> {
    let [range, index, version, target_version] = [(); 4].map(|()| get_varint(&mut rest));
    let source = Prerequisite { range: RangeId(range?), index: index?, version: version? };
    let spans = read_spans(&mut rest).filter(|_| rest.is_empty())?;
    Some(MoveSpans { source, target_version: target_version?, spans })
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::engine::Space;

    #[test]
    fn entries_read_back_and_unknown_versions_are_rejected() {
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, b"k", b"v");
        let split = |at| Command::Split(Split { at, child: RangeId(300), version: None, term: None });
        let of_version =
            Split { at: SplitAt::Key("m".into()), child: RangeId(9), version: Some(7), term: None };
        let source = Prerequisite { range: RangeId(3), index: 20, version: 6 };
        let moved = MoveSpans { source, target_version: 8, spans: crate::spans::parse("a-c") };
        let cases = [
            (Command::Write(batch), &b"\x01\x00\x01k\x01v"[..]),
            (split(SplitAt::Key("m".into())), b"\x02\xac\x02m"),
            (split(SplitAt::Spans(crate::spans::parse("a-c m-"))), b"\x03\xac\x02\x02\x01a\x01c\x01m\x00"),
            (Command::Split(of_version), b"\x04\x07\x02\x09m"),
            (Command::MoveSpans(moved), b"\x05\x03\x14\x06\x08\x01\x01a\x01c"),
            (Command::Place { version: 2, term: Term(3) }, b"\x06\x02\x03"),
            (Command::Mark(Placed { frozen_for: Some(RangeId(4)), was_large: true }), b"\x07\x04\x01"),
            (
                Command::Merge { source: RangeId(4), state: ApplyState { applied: 9, term: 3 } },
                b"\x08\x04\x09\x03",
            ),
        ];
        for (command, picture) in cases {
            let bytes = Bytes::from(command.encode());
            assert_eq!(&bytes[..], picture);
            assert_eq!(Command::decode(RangeId(2), &bytes).unwrap(), command);
        }
        let own = Command::decode(RangeId(2), &Bytes::new()).unwrap();
        assert_eq!(own, Command::Write(WriteBatch::new()));
        let newer = Bytes::from_static(b"\x0a");
        assert!(matches!(Command::decode(RangeId(2), &newer), Err(Error::NewerCommand { found: 10, .. })));
        let splits = [&b"\x02\xff"[..], b"\x03\x07\x02\x01a\x01c", b"\x03\x07\x00x", b"\x04\x07\x04\x07"];
        for bad in splits.into_iter().chain([&b"\x01\x00\x01"[..], b"\x05\x03\x14\x06\x08"]) {
            assert!(Command::decode(RangeId(2), &Bytes::from_static(bad)).is_err());
        }
    }
}
