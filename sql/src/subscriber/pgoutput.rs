//! Decodes the streaming replication protocol and version 1 of `pgoutput` (PostgreSQL 15, 55.4 and 55.9).

use sql_runtime::access::subscription::TableName;
use sql_types::{Result, SqlError, SqlState};
use txn::Lsn;

/// This is about the year 10,000, in microseconds since 2000. Times are only shown.
const MAX_TIME: i64 = 8_000 * 365 * 86_400 * 1_000_000;
const RESTART_IDENTITY: u8 = 2;
const IN_REPLICA_IDENTITY: u8 = 1;

pub(super) enum Message<'m> {
    /// All transactions that commit below `end` have been sent.
    Keepalive {
        end: Lsn,
        wants_reply: bool,
    },
    Begin {
        commit: Lsn,
    },
    Commit {
        commit: Lsn,
        end: Lsn,
        time: i64,
    },
    Relation(u32, Relation),
    Row(RowChange<'m>),
    Truncate {
        relations: Vec<u32>,
        restarts_identity: bool,
    },
    /// Types, origins and logical messages change nothing here.
    Ignored,
}

pub(super) struct Relation {
    pub(super) name: TableName,
    pub(super) has_full_identity: bool,
    pub(super) columns: Vec<RelationColumn>,
}

pub(super) struct RelationColumn {
    pub(super) name: String,
    pub(super) is_in_identity: bool,
}

/// An insert has only `new`, and a delete only `old`.
pub(super) struct RowChange<'m> {
    pub(super) relation: u32,
    /// Only the columns of the replica identity are valid.
    pub(super) old: Option<Vec<Value<'m>>>,
    pub(super) new: Option<Vec<Value<'m>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Value<'m> {
    Null,
    /// An update has left a TOAST value as it was.
    Unchanged,
    Text(&'m [u8]),
    Binary(&'m [u8]),
}

pub(super) fn malformed(why: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, format!("invalid logical replication message: {why}"))
}

/// Returns the message in a CopyData, and when it was sent.
pub(super) fn decode(data: &[u8]) -> Result<(Message<'_>, i64)> {
    let mut reader = Reader(data);
    let decoded = match reader.byte()? {
        b'k' => {
            let (end, sent) = (reader.lsn()?, reader.time()?);
            (Message::Keepalive { end, wants_reply: reader.byte()? != 0 }, sent)
        }
        b'w' => {
            let (_start, _end, sent) = (reader.lsn()?, reader.lsn()?, reader.time()?);
            (reader.message()?, sent)
        }
        other => return Err(unknown("type", other)),
    };
    if reader.0.is_empty() { Ok(decoded) } else { Err(malformed("it is too long")) }
}

/// Encodes a standby status update.
pub(super) fn status_update(flushed: Lsn, time: i64, wants_reply: bool) -> Vec<u8> {
    let lsn = flushed.0.to_be_bytes();
    [&b"r"[..], &lsn, &lsn, &lsn, &time.to_be_bytes(), &[u8::from(wants_reply)]].concat()
}

fn unknown(what: &str, byte: u8) -> SqlError {
    malformed(format!("unexpected {what} \"{}\"", byte.escape_ascii()))
}

/// No count is trusted for an allocation: lists grow as their items are read.
struct Reader<'m>(&'m [u8]);

impl<'m> Reader<'m> {
    fn bytes(&mut self, length: usize) -> Result<&'m [u8]> {
        self.0.split_off(..length).ok_or_else(|| malformed("it is too short"))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.bytes(N)?.try_into().expect("N bytes were taken"))
    }

    fn byte(&mut self) -> Result<u8> {
        self.array().map(u8::from_be_bytes)
    }

    fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn lsn(&mut self) -> Result<Lsn> {
        self.array().map(u64::from_be_bytes).map(Lsn)
    }

    fn time(&mut self) -> Result<i64> {
        Ok(i64::from_be_bytes(self.array()?).clamp(0, MAX_TIME))
    }

    fn name(&mut self) -> Result<String> {
        let (name, _nul) = (self.bytes(memchr::memchr(0, self.0).unwrap_or(usize::MAX))?, self.byte()?);
        str::from_utf8(name).map(str::to_owned).map_err(|_| malformed("a name is not UTF-8"))
    }

    fn message(&mut self) -> Result<Message<'m>> {
        Ok(match self.byte()? {
            b'B' => {
                let (commit, _time, _xid) = (self.lsn()?, self.time()?, self.u32()?);
                Message::Begin { commit }
            }
            b'C' => {
                let _flags = self.byte()?;
                Message::Commit { commit: self.lsn()?, end: self.lsn()?, time: self.time()? }
            }
            b'R' => Message::Relation(self.u32()?, self.relation()?),
            operation @ (b'I' | b'U' | b'D') => Message::Row(self.row_change(operation)?),
            b'T' => {
                let (count, flags) = (self.u32()?, self.byte()?);
                let relations = (0..count).map(|_| self.u32()).collect::<Result<_>>()?;
                Message::Truncate { relations, restarts_identity: flags & RESTART_IDENTITY != 0 }
            }
            b'Y' | b'O' | b'M' => {
                self.0 = &[];
                Message::Ignored
            }
            other => return Err(unknown("type", other)),
        })
    }

    fn relation(&mut self) -> Result<Relation> {
        let name = TableName { schema: self.name()?, name: self.name()? };
        let (has_full_identity, mut columns) = (self.byte()? == b'f', vec![]);
        for _ in 0..self.u16()? {
            let (flags, name, _type, _modifier) = (self.byte()?, self.name()?, self.u32()?, self.u32()?);
            columns.push(RelationColumn { name, is_in_identity: flags & IN_REPLICA_IDENTITY != 0 });
        }
        Ok(Relation { name, has_full_identity, columns })
    }

    fn row_change(&mut self, operation: u8) -> Result<RowChange<'m>> {
        let (relation, kind, first) = (self.u32()?, self.byte()?, Some(self.tuple()?));
        let (old, new) = match (operation, kind) {
            (b'I', b'N') => (None, first),
            (b'D', b'K' | b'O') => (first, None),
            (b'U', b'N') => (first.clone(), first),
            (b'U', b'K' | b'O') => match self.byte()? {
                b'N' => (first, Some(self.tuple()?)),
                other => return Err(unknown("tuple type", other)),
            },
            _ => return Err(unknown("tuple type", kind)),
        };
        Ok(RowChange { relation, old, new })
    }

    fn tuple(&mut self) -> Result<Vec<Value<'m>>> {
        (0..self.u16()?).map(|_| self.value()).collect()
    }

    fn value(&mut self) -> Result<Value<'m>> {
        match self.byte()? {
            b'n' => Ok(Value::Null),
            b'u' => Ok(Value::Unchanged),
            b't' => self.counted().map(Value::Text),
            b'b' => self.counted().map(Value::Binary),
            other => Err(unknown("value type", other)),
        }
    }

    fn counted(&mut self) -> Result<&'m [u8]> {
        let length = self.u32()?;
        self.bytes(length as usize)
    }
}
