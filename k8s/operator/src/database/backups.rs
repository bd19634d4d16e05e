//! The operator's backup schedule. Its name has the digest of `spec.backup`, so an outdated one shows without further state.

use super::command;
use crate::error::Result;
use crate::manifests::{BACKUP_PASSPHRASE_FILE, SQL_PORT};
use crate::resource::{Backup, hex, parse_hex, revision};
use decision::Revision;
use serde::Deserialize;
use std::net::IpAddr;
use std::time::Duration;

const PREFIX: &str = "operator_";
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// A restored cluster waits up to 30 s before it takes over a location.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
pub(crate) struct Schedule {
    name: String,
    location: String,
    pub(crate) last_backup: Option<String>,
    pub(crate) error: Option<String>,
}

impl Schedule {
    pub(crate) fn revision(&self) -> Option<Revision> {
        parse_hex(self.name.strip_prefix(PREFIX)?).map(Revision)
    }
}

pub(crate) struct Backups {
    pub(crate) address: IpAddr,
    /// Of the role `postgres`.
    pub(crate) password: String,
}

impl Backups {
    pub(crate) fn schedules(&self) -> Result<Vec<Schedule>> {
        let query =
            format!("SELECT * FROM pg_catalog.pg_backup_schedules WHERE name ~ '^{PREFIX}[0-9a-f]{{16}}$'");
        Ok(serde_json::from_str(&self.run(&query, READ_TIMEOUT)?)?)
    }

    pub(crate) fn update(&self, desired: Option<&Backup>) -> Result<()> {
        statements(&self.schedules()?, desired)
            .iter()
            .try_for_each(|sql| self.run(sql, WRITE_TIMEOUT).map(drop))
    }

    /// Channel binding authenticates the server, whose certificate may be self-signed.
    fn run(&self, sql: &str, timeout: Duration) -> Result<String> {
        let options = "user=postgres dbname=postgres sslmode=require channel_binding=require";
        let url = format!("--url=host={} port={SQL_PORT} {options}", self.address);
        command::run(
            &["sql", "--quiet", "--json", &url, "--command", sql],
            ("PGPASSWORD", &self.password),
            "",
            timeout,
        )
    }
}

/// The old schedule stays until the new one exists, unless it occupies the same location.
fn statements(existing: &[Schedule], desired: Option<&Backup>) -> Vec<String> {
    let is_current = |schedule: &Schedule| schedule.revision() == desired.map(revision);
    let is_in_the_way = |schedule: &&Schedule| desired.is_some_and(|it| it.location == schedule.location);
    let (before, after): (Vec<_>, Vec<_>) =
        existing.iter().filter(|it| !is_current(it)).partition(is_in_the_way);
    let drop = |schedule: &Schedule| format!("DROP BACKUP SCHEDULE IF EXISTS {}", schedule.name);
    let create = desired.filter(|_| !existing.iter().any(is_current)).map(create_statement);
    before.into_iter().map(drop).chain(create).chain(after.into_iter().map(drop)).collect()
}

fn create_statement(backup: &Backup) -> String {
    let quote = |text: &str| format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"));
    let mut options = vec![
        format!("every = {}", quote(&backup.every)),
        format!("full_every = {}", quote(&backup.full_every)),
        format!("keep = {}", quote(&backup.keep)),
        format!("archive = {}", backup.archive),
        format!("take_over = {}", backup.take_over),
    ];
    if backup.passphrase_secret.is_some() {
        options.push(format!("passphrase_file = {}", quote(BACKUP_PASSPHRASE_FILE)));
    }
    let (digest, location) = (hex(revision(backup).0), quote(&backup.location));
    format!("CREATE BACKUP SCHEDULE {PREFIX}{digest} TO {location} WITH ({})", options.join(", "))
}
