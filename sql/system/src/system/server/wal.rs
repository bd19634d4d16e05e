//! The position of the log, in the terms of PostgreSQL's WAL and control file. No segment files exist, but tools use their names.

use sql_types::types::Datum;
use sql_types::types::money::{lsn, lsn_number};
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::system::{SystemContext, text};

/// `wal_segment_size`.
const SEGMENT_BYTES: u64 = 16 << 20;
/// A file's name has the number of its segment in two parts, of which the second stays below this.
const SEGMENTS_PER_PART: u64 = (1 << 32) / SEGMENT_BYTES;
/// A failover continues the same history, so there is one timeline.
const TIMELINE: i32 = 1;

fn position(cx: &SystemContext<'_>) -> Option<u64> {
    cx.session.held_lsn().or_else(|| cx.session.node.as_ref().map(|node| node.cluster.log_position()))
}

pub(super) fn current_lsn(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    Ok(position(cx).map_or(Datum::Null, lsn))
}

/// There is no control file, so only `system_identifier` has a value.
pub(super) fn control_system(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    let identifier = cx.session.node.as_ref().and_then(|node| node.system_identifier);
    Ok(Datum::record(vec![
        (Oid::INT4, Datum::Null),
        (Oid::INT4, Datum::Null),
        (Oid::INT8, identifier.map_or(Datum::Null, Datum::Int8)),
        (Oid::TIMESTAMPTZ, Datum::Null),
    ]))
}

/// No checkpoint retains the change log, so both of its positions are the current one.
pub(super) fn control_checkpoint(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    let current = position(cx);
    let mut fields = vec![
        (Oid::PG_LSN, current.map_or(Datum::Null, lsn)),
        (Oid::PG_LSN, current.map_or(Datum::Null, lsn)),
        (Oid::TEXT, current.map_or(Datum::Null, name_at)),
        (Oid::INT4, Datum::Int4(TIMELINE)),
        (Oid::INT4, Datum::Int4(TIMELINE)),
    ];
    let (oid, xid) = (Oid::OID, Oid::XID);
    let others = [Oid::BOOL, Oid::TEXT, oid, xid, xid, xid, oid, xid, xid, oid, xid, xid, Oid::TIMESTAMPTZ];
    fields.extend(others.map(|ty| (ty, Datum::Null)));
    Ok(Datum::record(fields))
}

pub(super) fn file_name(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let before = u64::from(cx.session.behavior().ends_wal_files_inclusively);
    Ok(name_at(lsn_number(&args[0]).wrapping_sub(before)))
}

pub(super) fn file_name_and_offset(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let offset = Datum::Int4((lsn_number(&args[0]) % SEGMENT_BYTES) as i32);
    Ok(Datum::record(vec![(Oid::TEXT, file_name(cx, args)?), (Oid::INT4, offset)]))
}

pub(super) fn split_file_name(_: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let name = text(args, 0)?;
    let is_valid = name.len() == 24 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let Some(number) = u128::from_str_radix(name, 16).ok().filter(|_| is_valid) else {
        let message = format!("invalid WAL file name \"{name}\"");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    };
    let [timeline, high, low] = [64, 32, 0].map(|shift| u64::from((number >> shift) as u32));
    let segment = sql_types::types::Numeric::from_i128((high * SEGMENTS_PER_PART + low).into());
    Ok(Datum::record(vec![
        (Oid::NUMERIC, Datum::Numeric(segment)),
        (Oid::INT8, Datum::Int8(timeline as i64)),
    ]))
}

fn name_at(position: u64) -> Datum {
    let segment = position / SEGMENT_BYTES;
    Datum::text(format!(
        "{TIMELINE:08X}{:08X}{:08X}",
        segment / SEGMENTS_PER_PART,
        segment % SEGMENTS_PER_PART
    ))
}
