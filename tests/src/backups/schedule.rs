//! The statements of backups, and waiting for what a schedule does by itself. A server has one schedule at a time.

use std::fmt;
use std::time::{Duration, Instant};

use bench::paired::statement;
use launcher::wire::{Target, Wire};

/// How long a backup may take, and the archive to reach a timestamp.
const LIMIT: Duration = Duration::from_secs(600);
/// How long a schedule may show an error: its store is back before anybody waits for it.
const ERROR_TIMEOUT: Duration = Duration::from_secs(90);
/// How often a schedule is polled; each request costs the load a little.
const POLL: Duration = Duration::from_millis(50);

/// A time of the server's clock, in UTC and without an offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timestamp(pub(crate) String);

impl Timestamp {
    pub(super) fn now(target: &Target) -> Result<Timestamp, String> {
        statement(target, "SELECT clock_timestamp() AT TIME ZONE 'UTC'").map(Timestamp)
    }

    /// A whole second since 1970.
    pub(super) fn of_second(target: &Target, second: u64) -> Result<Timestamp, String> {
        statement(target, &format!("SELECT to_timestamp({second}) AT TIME ZONE 'UTC'")).map(Timestamp)
    }

    /// As a constant of SQL.
    pub(crate) fn literal(&self) -> String {
        format!("'{}+00'", self.0)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The first whole second since 1970 that is not before a time, which is given in SQL.
pub(super) fn second_from(target: &Target, time: &str) -> Result<u64, String> {
    let second = statement(target, &format!("SELECT ceil(extract(epoch FROM {time}))::bigint"))?;
    second.parse().map_err(|_| format!("{time} is the second {second:?}"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Full,
    Incremental,
}

/// What BACKUP returns.
#[derive(Debug, Clone, Copy)]
pub(super) struct Taken {
    pub entries: u64,
    pub bytes: u64,
}

/// BACKUP CLUSTER; a backup of the other kind is an error.
pub(super) fn backup(target: &Target, location: &str, kind: Kind) -> Result<Taken, String> {
    let (options, name) = match kind {
        Kind::Full => ("", "full"),
        Kind::Incremental => (" WITH (incremental)", "incremental"),
    };
    let sql = format!("BACKUP CLUSTER TO {}{options}", quoted(location));
    let row = first_row(&mut connect(target)?, &sql)?;
    if let [_, Some(found), _, Some(entries), Some(bytes)] = &row[..]
        && found == name
        && let (Ok(entries), Ok(bytes)) = (entries.parse(), bytes.parse())
    {
        return Ok(Taken { entries, bytes });
    }
    Err(format!("{sql}: returned {row:?}"))
}

/// Makes the schedule, with an archive; its first backup begins.
pub(super) fn create(target: &Target, location: &str) -> Result<(), String> {
    let sql = format!("CREATE BACKUP SCHEDULE harness TO {} WITH (archive = on)", quoted(location));
    statement(target, &sql).map(drop)
}

pub(super) fn remove(target: &Target) -> Result<(), String> {
    statement(target, "DROP BACKUP SCHEDULE harness").map(drop)
}

/// Waits until the schedule's first backup is complete.
pub(super) fn wait_backup(target: &Target) -> Result<(), String> {
    wait(target, "last_full_backup IS NOT NULL")
}

/// Waits until all commits up to a timestamp are in the store.
pub(super) fn wait_archive(target: &Target, instant: &Timestamp) -> Result<(), String> {
    wait(target, &format!("archived_until >= {}", instant.literal()))
}

fn wait(target: &Target, condition: &str) -> Result<(), String> {
    let sql = format!("SELECT {condition}, error FROM pg_backup_schedules");
    let mut wire = connect(target)?;
    let began = Instant::now();
    loop {
        let row = first_row(&mut wire, &sql)?;
        let (waited, error) = match &row[..] {
            [Some(holds), _] if holds == "t" => return Ok(()),
            [_, error] => (began.elapsed(), error),
            // A node that has just become the leader may not have read its schedules yet.
            _ => (began.elapsed(), &Some("there is no schedule".to_owned())),
        };
        if waited > if error.is_some() { ERROR_TIMEOUT } else { LIMIT } {
            return Err(format!("not {condition} after {waited:.0?}; the schedule's error: {error:?}"));
        }
        std::thread::sleep(POLL);
    }
}

pub(super) fn connect(target: &Target) -> Result<Wire, String> {
    Wire::connect(target, LIMIT).map_err(|error| format!("connecting to port {}: {error}", target.port))
}

/// The rows of the last statement.
pub(super) fn rows(wire: &mut Wire, sql: &str) -> Result<Vec<Vec<Option<String>>>, String> {
    let mut results = wire.simple(sql).map_err(|error| format!("{sql}: {error}"))?;
    Ok(results.pop().unwrap_or_default().rows)
}

fn first_row(wire: &mut Wire, sql: &str) -> Result<Vec<Option<String>>, String> {
    Ok(rows(wire, sql)?.into_iter().next().unwrap_or_default())
}

pub(crate) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
