//! BACKUP, SHOW BACKUPS, and CREATE and DROP BACKUP SCHEDULE. They belong to no transaction: what they have done stays.

use super::Outcome;
use crate::session::lifecycle::Session;
use crate::session::portals::PortalState;
use crate::session::run;
use sql_catalog::ir::OutputColumn;
use sql_ddl::ddl::database_scope;
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::log::audit::Entry;
use sql_state::shared::backup_values::{duration_of, granted, kind, time_of};
use sql_state::shared::backups::{BackupListing, BackupRequest, Backups, Schedule, ScheduleAction, Taken};
use sql_syntax::Statement;
use sql_syntax::backup::{BackupStatement, CreateSchedule, Location};
use sql_types::error::Notice;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The shortest time between two backups of a schedule.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the columns of the statement's result, if it has one.
pub(super) fn columns(what: &BackupStatement) -> Option<Arc<[OutputColumn]>> {
    let of_backup = [
        ("backup", Oid::TEXT),
        ("kind", Oid::TEXT),
        ("taken_at", Oid::TIMESTAMPTZ),
        ("entries", Oid::INT8),
        ("bytes", Oid::INT8),
    ];
    let more: &[(&str, Oid)] = match what {
        BackupStatement::Take { .. } => &[],
        BackupStatement::Show(_) => &[("database", Oid::TEXT), ("restorable_until", Oid::TIMESTAMPTZ)],
        BackupStatement::CreateSchedule(_) | BackupStatement::DropSchedule { .. } => return None,
    };
    let column =
        |&(name, ty): &(&str, Oid)| OutputColumn { name: name.to_owned(), ty: TypeRef::of(ty), origin: None };
    Some(of_backup.iter().chain(more).map(column).collect())
}

impl Session {
    pub(super) async fn backup(&mut self, statement: &Statement, what: &BackupStatement) -> Result<Outcome> {
        let info = self.info()?;
        let entry =
            if matches!(what, BackupStatement::Show(_)) { None } else { Entry::begin(statement, &info) };
        let ran = self.run_backup(what, &info).await;
        if let Some(entry) = entry {
            entry.end(what.tag(), &ran);
        }
        ran
    }

    async fn run_backup(&mut self, what: &BackupStatement, info: &Arc<SessionInfo>) -> Result<Outcome> {
        let (node, session, tag) = (&self.node, &self.entry.handle, what.tag());
        self.txn.require_own_transaction(tag)?;
        let backups = granted(&node.options.backups, info.superuser, tag)?;
        if self.txn.modes.read_only
            && !matches!(what, BackupStatement::Take { .. } | BackupStatement::Show(_))
        {
            let message = format!("cannot execute {tag} in a read-only transaction");
            return Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        match what {
            BackupStatement::Take { database, to, incremental } => {
                let taking = take(node, &*backups, database.as_deref(), to, *incremental, info.pid);
                let row = session.or_interrupt(pin!(taking)).await??;
                return Ok(Outcome::Next(PortalState::of_rows([row].into_iter().collect(), tag.into())));
            }
            BackupStatement::Show(place) => {
                let listing = session.or_interrupt(pin!(backups.list(place.into()))).await??;
                let rows = listing_rows(&listing).into_iter();
                let warning = |text: String| Notice {
                    severity: "WARNING",
                    error: SqlError::new(SqlState::WARNING, text),
                };
                self.notices.extend(listing.warnings.into_iter().map(warning));
                return Ok(Outcome::Next(PortalState::of_rows(rows.collect(), tag.into())));
            }
            BackupStatement::CreateSchedule(create) => {
                session.or_interrupt(pin!(add_schedule(node, &*backups, create, info))).await??;
            }
            BackupStatement::DropSchedule { name, if_exists } => {
                if !session.or_interrupt(pin!(drop_schedule(&*backups, name))).await?? {
                    let message = format!("backup schedule \"{name}\" does not exist");
                    if !if_exists {
                        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
                    }
                    let error =
                        SqlError::new(SqlState::SUCCESSFUL_COMPLETION, format!("{message}, skipping"));
                    self.notices.push(Notice { severity: "NOTICE", error });
                }
            }
        }
        super::done(tag)
    }
}

async fn take(
    node: &SqlNode,
    backups: &dyn Backups,
    database: Option<&str>,
    to: &Location,
    incremental: bool,
    pid: i32,
) -> Result<Vec<Datum>> {
    node.refresh().await?;
    let view = node.db.view(node.db.snapshot_ts()).pinned();
    let database = match database {
        Some(name) => Some(database_scope(&view, name).await?),
        None => None,
    };
    let order = BackupRequest { place: to.into(), take_over: to.take_over, incremental, view, database, pid };
    Ok(backup_row(&backups.take(order).await?))
}

fn listing_rows(listing: &BackupListing) -> Vec<Vec<Datum>> {
    let row = |(taken, database): &(Taken, Option<String>)| {
        let span = listing.spans.iter().find(|(first, last)| (*first..=*last).contains(&taken.ts));
        let mut row = backup_row(taken);
        row.push(database.as_deref().map_or(Datum::Null, Datum::text));
        row.push(span.map_or(Datum::Null, |(_, last)| time_of(*last)));
        row
    };
    listing.backups.iter().map(row).collect()
}

fn backup_row(taken: &Taken) -> Vec<Datum> {
    let number = |count: u64| Datum::Int8(i64::try_from(count).unwrap_or(i64::MAX));
    vec![
        Datum::text(&taken.id),
        Datum::text(kind(taken.incremental)),
        time_of(taken.ts),
        number(taken.entries),
        number(taken.bytes),
    ]
}

async fn add_schedule(
    node: &SqlNode,
    backups: &dyn Backups,
    create: &CreateSchedule,
    info: &SessionInfo,
) -> Result<()> {
    require_units(create)?;
    let length = |given: &Option<String>, usual: Duration| match given {
        Some(text) => run::input(Oid::INTERVAL, text, info).map(|value| duration_of(&value)),
        None => Ok(usual),
    };
    let every = length(&create.every, HOUR)?;
    let (full_every, keep) = (length(&create.full_every, DAY.max(every))?, length(&create.keep, WEEK)?);
    let demands = [
        (every >= MIN_INTERVAL, "\"every\" must be at least 1 second"),
        (full_every >= every, "\"full_every\" must not be shorter than \"every\""),
        (!keep.is_zero(), "\"keep\" must be greater than zero"),
    ];
    if let Some((_, message)) = demands.into_iter().find(|(holds, _)| !holds) {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let (id, name, place) = (node.next_oid().await?, create.name.clone(), (&create.to).into());
    let schedule = Schedule { id, name, place, every, full_every, keep, archive: create.archive };
    backups.add_schedule(schedule, create.to.take_over).await
}

/// An `interval` without a unit is in seconds, so `keep = 7` would prune all backups but the newest.
fn require_units(create: &CreateSchedule) -> Result<()> {
    let options = [("every", &create.every), ("full_every", &create.full_every), ("keep", &create.keep)];
    for (option, value) in options {
        if let Some(number) = value.as_deref().and_then(|text| text.trim().parse::<f64>().ok()) {
            return Err(SqlError::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("\"{option}\" needs a unit"),
            )
            .with_hint(format!("For days, write {option} = '{number} days'.")));
        }
    }
    Ok(())
}

/// `false`: there is none of that name.
async fn drop_schedule(backups: &dyn Backups, name: &str) -> Result<bool> {
    match backups.schedules()?.into_iter().find(|row| row.schedule.name == name) {
        Some(row) => backups.control_schedule(row.schedule.id, ScheduleAction::Remove).await,
        None => Ok(false),
    }
}
