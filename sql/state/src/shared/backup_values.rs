//! Conversions between SQL values and the types of `backups`, and the privilege check for backups.

use super::backups::{BackupLocation, Backups, MaybeBackups};
use sql_syntax::backup::Location;
use sql_types::types::datetime::calendar::UNIX_EPOCH_MICROS;
use sql_types::types::{Datum, Interval};
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;

/// Microseconds.
const DAY: i128 = 86_400_000_000;

/// Backups are for superusers: they read every row, and read and write the server's files.
pub fn granted(backups: &MaybeBackups, superuser: bool, command: &str) -> Result<Arc<dyn Backups>> {
    if !superuser {
        return Err(SqlError::new(
            SqlState::INSUFFICIENT_PRIVILEGE,
            format!("must be superuser to do {command}"),
        ));
    }
    backups.clone().ok_or_else(|| SqlError::not_built(format!("{command} on this node")))
}

impl From<&Location> for BackupLocation {
    fn from(location: &Location) -> BackupLocation {
        BackupLocation { location: location.text.clone(), passphrase_file: location.passphrase_file.clone() }
    }
}

pub fn kind(incremental: bool) -> &'static str {
    if incremental { "incremental" } else { "full" }
}

/// A `timestamptz` as a time of the `Timeline`, which knows its timestamp.
pub fn ts_of(micros: i64) -> Ts {
    let millis = micros.saturating_add(UNIX_EPOCH_MICROS) / 1000;
    Ts::from_millis(u64::try_from(millis).unwrap_or_default().min(Ts::MAX.millis()))
}

/// A time of the `Timeline` as a `timestamptz`.
pub fn time_of(ts: Ts) -> Datum {
    Datum::Timestamp(micros_of(ts))
}

/// Returns the microseconds since 2000-01-01 UTC.
pub fn micros_of(ts: Ts) -> i64 {
    i64::try_from(ts.millis()).unwrap_or(i64::MAX).saturating_mul(1000) - UNIX_EPOCH_MICROS
}

/// The length of an `interval`, with months of 30 days; zero for one below zero.
pub fn duration_of(value: &Datum) -> Duration {
    let Datum::Interval(Interval { months, days, micros }) = value else { return Duration::ZERO };
    let micros = (i128::from(*months) * 30 + i128::from(*days)) * DAY + i128::from(*micros);
    Duration::from_micros(micros.clamp(0, i128::from(i64::MAX)) as u64)
}

/// As an `interval`, with whole days as days.
pub fn interval_of(length: Duration) -> Datum {
    let micros = i128::try_from(length.as_micros()).unwrap_or(i128::MAX);
    let days = i32::try_from(micros / DAY).unwrap_or(i32::MAX);
    Datum::Interval(Interval { months: 0, days, micros: (micros % DAY) as i64 })
}
