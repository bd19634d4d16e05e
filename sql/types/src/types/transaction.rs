//! xid8, the numbers of transactions, as an `Int8`; tid, the place of a row, as six bytes or a longer key; pg_snapshot, which transactions a
//! snapshot sees, as its text `oldest:next:running,…`.

use super::Datum;
use super::family::TypeFamily;
use super::io::{fixed, invalid_syntax, is_space};
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use num_bigint::BigUint;

pub(super) const XID8_FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::XID8],
    input: |_, _, text| Ok(Datum::Int8(super::scalar::unsigned_in(text) as i64)),
    output: |_, _, value, out| {
        if let Datum::Int8(xid) = value {
            out.extend_from_slice((*xid as u64).to_string().as_bytes());
        }
    },
    recv: |_, _, bytes| Ok(Datum::Int8(i64::from_be_bytes(fixed(bytes)?))),
    send: |_, _, value, out| {
        if let Datum::Int8(xid) = value {
            out.extend_from_slice(&xid.to_be_bytes());
        }
    },
};

pub(super) const TID_FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::TID],
    input: |_, _, text| tid_in(text),
    output: |_, _, value, out| {
        let Datum::Bytes(bytes) = value else { return };
        let mark = if bytes.len() > TID_BYTES { &[LONG_TID][..] } else { &[] };
        let number = BigUint::from_bytes_be(&[mark, bytes].concat());
        out.extend_from_slice(format!("({},{})", &number >> 16u8, &number % (1u32 << 16)).as_bytes());
    },
    recv: |_, _, bytes| match bytes.len() > TID_BYTES {
        true => Ok(tid_of_key(bytes)),
        false => Ok(tid_of_key(&fixed::<TID_BYTES>(bytes)?)),
    },
    send: |_, _, value, out| {
        if let Datum::Bytes(bytes) = value {
            out.extend_from_slice(bytes);
        }
    },
};

const TID_BYTES: usize = 6;
/// The byte before a longer key in the number that its text shows: it keeps leading zeros.
const LONG_TID: u8 = 1;
/// Digits of a block number at most. Reading them takes quadratic time.
const MAX_TID_DIGITS: usize = 100_000;

pub(super) const SNAPSHOT_FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::PG_SNAPSHOT, Oid::TXID_SNAPSHOT],
    input: |_, _, text| match SnapshotParts::parse(text) {
        Some(parts) => Ok(parts.value()),
        None => Err(invalid_syntax("pg_snapshot", text)),
    },
    output: |_, _, value, out| {
        if let Datum::Text(text) = value {
            out.extend_from_slice(text.as_bytes());
        }
    },
    recv: |_, _, bytes| snapshot_recv(bytes),
    send: |_, _, value, out| {
        if let Some(parts) = SnapshotParts::of(value) {
            out.extend_from_slice(&(parts.running.len() as i32).to_be_bytes());
            let all = [parts.oldest, parts.next].into_iter().chain(parts.running);
            all.for_each(|xid| out.extend_from_slice(&xid.to_be_bytes()));
        }
    },
};

/// A row's place as a value: 48 bits.
pub fn tid(at: u64) -> Datum {
    Datum::Bytes(Bytes::copy_from_slice(&at.to_be_bytes()[2..]))
}

/// The place of the row under an encoded primary key. No such key begins another, so padding keeps them apart.
pub fn tid_of_key(key: &[u8]) -> Datum {
    let mut bytes = key.to_vec();
    bytes.resize(key.len().max(TID_BYTES), 0);
    Datum::Bytes(bytes.into())
}

fn tid_in(text: &str) -> Result<Datum> {
    let inner = text.trim_matches(is_space).strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let parts =
        inner.and_then(|inner| inner.split_once(',')).filter(|(block, _)| block.len() <= MAX_TID_DIGITS);
    let read = parts.and_then(|(block, place)| {
        let (block, place) = (block.trim(), place.trim().parse::<u16>().ok()?);
        if let Ok(block) = block.parse::<u32>() {
            return Some(tid(u64::from(block) << 16 | u64::from(place)));
        }
        match &((block.parse::<BigUint>().ok()? << 16u8) + place).to_bytes_be()[..] {
            [LONG_TID, key @ ..] if key.len() > TID_BYTES => Some(tid_of_key(key)),
            _ => None,
        }
    });
    read.ok_or_else(|| invalid_syntax("tid", text))
}

/// A snapshot taken apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotParts {
    /// Below it all transactions have ended.
    pub oldest: u64,
    /// From it on none is seen.
    pub next: u64,
    /// Those in between that are not seen, ascending.
    pub running: Vec<u64>,
}

impl SnapshotParts {
    pub fn of(value: &Datum) -> Option<SnapshotParts> {
        match value {
            Datum::Text(text) => SnapshotParts::parse(text),
            _ => None,
        }
    }

    fn parse(text: &str) -> Option<SnapshotParts> {
        let mut fields = text.splitn(3, ':');
        let mut xid = || fields.next()?.parse::<u64>().ok().filter(|xid| *xid > 0);
        let (oldest, next) = (xid()?, xid()?);
        let list = fields.next()?;
        let mut running: Vec<u64> = vec![];
        for item in list.split(',').filter(|_| !list.is_empty()) {
            let xid = item.parse().ok()?;
            let ascends = running.last().is_none_or(|last| *last <= xid);
            if !ascends || !(oldest..next).contains(&xid) {
                return None;
            }
            if running.last() != Some(&xid) {
                running.push(xid);
            }
        }
        (oldest <= next).then_some(SnapshotParts { oldest, next, running })
    }

    pub fn value(&self) -> Datum {
        let running: Vec<String> = self.running.iter().map(u64::to_string).collect();
        Datum::text(format!("{}:{}:{}", self.oldest, self.next, running.join(",")))
    }

    pub fn sees(&self, xid: u64) -> bool {
        xid < self.oldest || xid < self.next && self.running.binary_search(&xid).is_err()
    }
}

fn snapshot_recv(bytes: &[u8]) -> Result<Datum> {
    let invalid =
        || SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "invalid external pg_snapshot data");
    let (count, rest) = bytes.split_first_chunk::<4>().ok_or_else(invalid)?;
    let count = usize::try_from(i32::from_be_bytes(*count)).map_err(|_| invalid())?;
    let (xids, tail) = rest.as_chunks::<8>();
    if xids.len() != count.saturating_add(2) || !tail.is_empty() {
        return Err(invalid());
    }
    let xids: Vec<String> = xids.iter().map(|xid| u64::from_be_bytes(*xid).to_string()).collect();
    let text = format!("{}:{}:{}", xids[0], xids[1], xids[2..].join(","));
    SnapshotParts::parse(&text).map(|parts| parts.value()).ok_or_else(invalid)
}
