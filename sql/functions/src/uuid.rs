//! Identifiers of RFC 9562.

use super::args::{integer, interval, text, uuid};
use super::datetime::add_interval;
use super::{KernelContext, Table};
use md5::Md5;
use rand::RngExt;
use sha1::{Digest, Sha1};
use sql_types::types::datetime::calendar::UNIX_EPOCH_MICROS;
use sql_types::types::{Datum, now};
use sql_types::{Result, SqlError, SqlState};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use uuid::{Builder, Uuid};

/// From the start of the Gregorian calendar, 1582-10-15, to that of Unix time, in units of 100 ns.
const GREGORIAN: u64 = 0x01b2_1dd2_1381_4000;

fn value(uuid: Uuid) -> Result<Datum> {
    Ok(Datum::Uuid(*uuid.as_bytes()))
}

/// Version 1: the time, and a random per-process node id, flagged as not being a MAC address.
fn of_time(_: &KernelContext<'_>, _: &[Datum]) -> Result<Datum> {
    static LAST: AtomicU64 = AtomicU64::new(0);
    static NODE: OnceLock<([u8; 6], u16)> = OnceLock::new();
    let (node, clock) = NODE.get_or_init(|| {
        let mut node: [u8; 6] = rand::rng().random();
        node[0] |= 1;
        (node, rand::rng().random())
    });
    let now = GREGORIAN + (now() + UNIX_EPOCH_MICROS) as u64 * 10;
    // Never the same time twice, also when the clock goes back.
    let before = LAST.try_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(now.max(last + 1)));
    let ticks = now.max(before.unwrap_or_default() + 1);
    value(Builder::from_gregorian_timestamp(ticks, *clock, node).into_uuid())
}

/// `uuid_of_name(namespace, name, version)`: version 3 by MD5, 5 by SHA-1.
fn of_name(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (namespace, name) = (uuid(&args[0])?, text(&args[1])?.as_bytes());
    let mut bytes = [0; 16];
    value(match integer(&args[2])? {
        3 => {
            bytes.copy_from_slice(&Md5::new().chain_update(namespace).chain_update(name).finalize());
            Builder::from_md5_bytes(bytes).into_uuid()
        }
        _ => {
            bytes.copy_from_slice(&Sha1::new().chain_update(namespace).chain_update(name).finalize()[..16]);
            Builder::from_sha1_bytes(bytes).into_uuid()
        }
    })
}

/// Version 7: Unix time in milliseconds, 12 bits of their fraction, and random bits. The optional argument shifts the time.
/// The values of one process ascend.
fn version_7(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    /// This many nanoseconds change the last bit of the fraction.
    const STEP: u64 = 1_000_000 / 4096 + 1;
    static LAST: AtomicU64 = AtomicU64::new(0);
    let now = (now() + UNIX_EPOCH_MICROS) as u64 * 1000;
    let before = LAST.try_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(now.max(last + STEP)));
    let nanos = now.max(before.unwrap_or_default() + STEP);
    let mut time = (nanos / 1000) as i64 - UNIX_EPOCH_MICROS;
    if let Some(shift) = args.first() {
        time = add_interval(Some(&cx.fmt.time_zone), time, interval(shift)?)?;
    }
    let micros =
        u64::try_from(time.saturating_add(UNIX_EPOCH_MICROS)).ok().filter(|micros| micros / 1000 < 1 << 48);
    let micros = micros.ok_or_else(|| {
        SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "timestamp out of range for UUID version 7")
    })?;
    let fraction = (micros % 1000 * 1000 + nanos % 1000) * 4096 / 1_000_000;
    value(Uuid::from_u64_pair(
        ((micros / 1000) << 16) | 0x7000 | fraction,
        (1 << 63) | (rand::random::<u64>() >> 2),
    ))
}

/// Only the variant of the RFC has versions.
fn version_of(uuid: [u8; 16]) -> Option<u8> {
    (uuid[8] >> 6 == 0b10).then_some(uuid[6] >> 4)
}

fn extract_timestamp(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let uuid = uuid(&args[0])?;
    let (high, _) = Uuid::from_bytes(uuid).as_u64_pair();
    let micros = match version_of(uuid) {
        Some(1) => {
            let ticks = ((high & 0xfff) << 48) | ((high & 0xffff_0000) << 16) | (high >> 32);
            (ticks / 10) as i64 - (GREGORIAN / 10) as i64
        }
        Some(7) => (high >> 16) as i64 * 1000,
        _ => return Ok(Datum::Null),
    };
    Ok(Datum::Timestamp(micros - UNIX_EPOCH_MICROS))
}

pub(crate) const TABLE: Table = &[
    ("uuidv7", version_7),
    ("uuidv7_interval", version_7),
    ("uuid_extract_timestamp", extract_timestamp),
    ("uuid_extract_version", |_, args| {
        Ok(version_of(uuid(&args[0])?).map_or(Datum::Null, |it| Datum::Int2(it.into())))
    }),
    ("gen_random_uuid", |_, _| value(Uuid::new_v4())),
    ("uuid_of_time", of_time),
    ("uuid_of_name", of_name),
];
