//! Identifiers of RFC 4122.

use super::args::{integer, text, uuid};
use super::{KernelContext, Table};
use md5::Md5;
use rand::Rng;
use sha1::{Digest, Sha1};
use sql_types::Result;
use sql_types::types::datetime::calendar::UNIX_EPOCH_MICROS;
use sql_types::types::{Datum, now};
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
    let before = LAST.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(now.max(last + 1)));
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

pub(crate) const TABLE: Table = &[
    ("gen_random_uuid", |_, _| value(Uuid::new_v4())),
    ("uuid_of_time", of_time),
    ("uuid_of_name", of_name),
];
