//! xid8, the numbers of transactions, as an `Int8`; pg_snapshot, which transactions a
//! snapshot sees, as its text `oldest:next:running,…`.

use super::Datum;
use super::family::TypeFamily;
use super::io::{fixed, invalid_syntax};
use crate::{Oid, Result, SqlError, SqlState};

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
