//! `pg_locks`: tables, advisory keys, and waits on transactions; `pg_prepared_xacts`.
//!
//! A transaction that has an id holds a `transactionid` lock on it. Only the session's own `virtualxid` lock is shown.

use super::CatalogCx;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::txn_error::mode_name;
use sql_state::shared::PreparedInfo;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::BTreeMap;
use txn::{LockEntry, LockObject, LockedThing, TableMode};

const PG_LOCKS: Oid = Oid(12073);
const TRANSACTIONID: usize = 6;
const VIRTUALTRANSACTION: usize = 10;
const WAITSTART: usize = 15;

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let entries = cx.session.locks.all();
    let is_of_other =
        |entry: &LockEntry| entry.session.is_some_and(|pid| i32::try_from(pid) != Ok(cx.session.pid));
    let sessions = if entries.iter().any(is_of_other) { cx.session.sessions.all_activity()? } else { vec![] };
    let sessions = BTreeMap::from_iter(sessions.into_iter().map(|(pid, activity)| (pid as u64, activity)));
    let writer = |entry: &LockEntry| {
        let pid = entry.session?;
        Some((entry.owner, (pid as i32, Oid(sessions.get(&pid)?.xid? as u32))))
    };
    let writers: BTreeMap<u64, (i32, Oid)> = entries.iter().filter_map(writer).collect();
    let with_start = |entry: &LockEntry| {
        let mut row = row(entry);
        if entry.session.is_some_and(|pid| i32::try_from(pid) == Ok(cx.session.pid)) {
            row[VIRTUALTRANSACTION] = own_name(cx);
        }
        if let Some(start) =
            entry.session.filter(|_| !entry.granted).and_then(|pid| sessions.get(&pid)?.lock_wait_start)
        {
            row[WAITSTART] = Datum::Timestamp(start);
        }
        if let LockedThing::Owner(owner) = entry.what
            && let Some((_, xid)) = writers.get(&owner)
        {
            row[TRANSACTIONID] = Datum::Oid(*xid);
        }
        row
    };
    let mut rows: Vec<Row> = entries.iter().map(with_start).collect();
    let by_pid = BTreeMap::from_iter(writers.iter().map(|(owner, (pid, xid))| (*pid, (*owner, *xid))));
    for (pid, (owner, xid)) in by_pid.into_iter().filter(|(pid, _)| *pid != cx.session.pid) {
        let tag = LockTag { kind: "transactionid", transaction: Datum::Oid(xid), ..LockTag::default() };
        rows.push(tag.row(Datum::text(format!("{pid}/{owner}")), Some(pid), TableMode::Exclusive, true));
    }
    rows.extend(own(cx)?);
    Ok(rows)
}

fn own_name(cx: &CatalogCx<'_>) -> Datum {
    Datum::text(format!("{}/{}", cx.session.pid, cx.session.locks.identity.number()))
}

/// The locks that a running transaction holds on itself and on this view.
fn own(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let pid = cx.session.pid;
    let name = own_name(cx);
    let held = |thing: LockTag, virtual_xid: Datum| {
        let mut row = thing.row(name.clone(), Some(pid), TableMode::Exclusive, true);
        row[5] = virtual_xid;
        row
    };
    let transaction = cx.session.locks.identity.xid_if_assigned(cx.session)?.map(|xid| {
        let transaction = Datum::Oid(Oid(xid as u32));
        held(LockTag { kind: "transactionid", transaction, ..LockTag::default() }, Datum::Null)
    });
    let running = held(LockTag { kind: "virtualxid", ..LockTag::default() }, name.clone());
    // Monitors rely on the lock that PostgreSQL takes for reading this view: check_postgres fails if no database has a lock.
    let (database, relation) = (Datum::Oid(cx.session.database), Datum::Oid(PG_LOCKS));
    let view = LockTag { kind: "relation", database, relation, ..LockTag::default() };
    let reading = view.row(name.clone(), Some(pid), TableMode::AccessShare, true);
    Ok([reading, running].into_iter().chain(transaction).collect())
}

/// `pg_prepared_xacts`.
pub(super) fn prepared(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let database =
        |oid: Oid| cx.catalog.get(oid).map_or(Datum::Null, |database| Datum::text(database.name()));
    let row = |info: PreparedInfo| {
        let owner = names.role(info.owner).map_or(Datum::Null, Datum::text);
        let (number, at) = (Datum::Oid(Oid(info.number)), Datum::Timestamp(info.at));
        vec![number, Datum::text(info.gid), at, owner, database(info.database)]
    };
    Ok(cx.session.locks.prepared().list()?.into_iter().map(row).collect())
}

fn row(entry: &LockEntry) -> Row {
    let oid = |value: u32| Datum::Oid(Oid(value));
    let short = |owner: u64| Datum::Oid(Oid(owner as u32));
    let mut thing = LockTag::default();
    let mode = match entry.what {
        LockedThing::Object(LockObject::Table { database, table }, mode) => {
            thing = LockTag { kind: "relation", database: oid(database), relation: oid(table), ..thing };
            mode
        }
        LockedThing::Object(LockObject::Advisory { database, high, low, pair }, mode) => {
            let key = [oid(high), oid(low), Datum::Int2(1 + i16::from(pair))];
            thing = LockTag { kind: "advisory", database: oid(database), key, ..thing };
            mode
        }
        LockedThing::Owner(owner) => {
            thing = LockTag { kind: "transactionid", transaction: short(owner), ..thing };
            TableMode::Share
        }
    };
    let pid = entry.session.and_then(|pid| i32::try_from(pid).ok());
    let owner = Datum::text(format!("{}/{}", pid.unwrap_or_default(), entry.owner));
    thing.row(owner, pid, mode, entry.granted)
}

/// The columns that say what is locked.
struct LockTag {
    kind: &'static str,
    database: Datum,
    relation: Datum,
    transaction: Datum,
    /// classid, objid, objsubid.
    key: [Datum; 3],
}

impl LockTag {
    fn row(self, owner: Datum, pid: Option<i32>, mode: TableMode, granted: bool) -> Row {
        let [class, object, part] = self.key;
        vec![
            Datum::text(self.kind),
            self.database,
            self.relation,
            Datum::Null,
            Datum::Null,
            Datum::Null,
            self.transaction,
            class,
            object,
            part,
            owner,
            pid.map_or(Datum::Null, Datum::Int4),
            Datum::text(mode_name(mode)),
            Datum::Bool(granted),
            Datum::Bool(false),
            Datum::Null,
        ]
    }
}

impl Default for LockTag {
    fn default() -> LockTag {
        let key = [Datum::Null, Datum::Null, Datum::Null];
        LockTag { kind: "", database: Datum::Null, relation: Datum::Null, transaction: Datum::Null, key }
    }
}
