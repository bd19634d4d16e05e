//! The parameters and the publication lists of CREATE and ALTER SUBSCRIPTION.

use super::wrong_state;
use sql_catalog::catalog::{MAX_NAME_LENGTH, SubscriptionDescriptor, SubscriptionOptions};
use sql_syntax::ddl::{Parameters, PublicationsChange};
use sql_types::types::money::lsn_in;
use sql_types::{Result, SqlError, SqlState};
use txn::Lsn;

/// Each worker has a connection to the publisher, and a chunk of rows in memory.
const MAX_COPY_WORKERS: usize = 64;

/// ALTER SUBSCRIPTION can set these.
pub(super) const LASTING: &[&str] = &[
    "slot_name",
    "binary",
    "streaming",
    "synchronous_commit",
    "two_phase",
    "disable_on_error",
    "password_required",
    "run_as_owner",
    "origin",
    "failover",
    "copy_workers",
    "stop_lsn",
];
const INITIAL: &[&str] = &["connect", "enabled", "create_slot", "copy_data"];

fn syntax_error(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

pub(super) fn require_known(given: &Parameters, known: &[&str]) -> Result<()> {
    if let Some(other) = given.beside(known).next() {
        return Err(syntax_error(format!("unrecognized subscription parameter: \"{}\"", other.name)));
    }
    given.require_known("subscription", known)
}

/// What CREATE SUBSCRIPTION does at once.
pub(super) struct Start {
    pub(super) connects: bool,
    pub(super) enabled: bool,
}

impl Start {
    pub(super) fn read(given: &Parameters) -> Result<Start> {
        require_known(given, &[LASTING, INITIAL].concat())?;
        let connects = given.flag("connect")?.unwrap_or(true);
        for name in ["enabled", "create_slot", "copy_data"] {
            let lacks_slot = name != "copy_data" && given.text("slot_name") == Some("none");
            let exclusive = |other| format!("{other} and {name} = true are mutually exclusive options");
            return Err(syntax_error(match given.flag(name)? {
                Some(true) if !connects => exclusive("connect = false"),
                Some(true) if lacks_slot => exclusive("slot_name = NONE"),
                None if connects && lacks_slot => {
                    format!("subscription with slot_name = NONE must also set {name} = false")
                }
                _ => continue,
            }));
        }
        Ok(Start { connects, enabled: given.flag("enabled")?.unwrap_or(connects) })
    }
}

pub(super) fn set(it: &mut SubscriptionDescriptor, given: &Parameters) -> Result<()> {
    if given.flag("two_phase")? == Some(true) {
        return Err(SqlError::not_built("a subscription with two_phase = true"));
    }
    match given.text("slot_name") {
        None => {}
        Some("none") if it.enabled => {
            return Err(wrong_state("cannot set slot_name = NONE for enabled subscription"));
        }
        Some("none") => it.slot = None,
        Some(name) => it.slot = Some(slot_name(name)?),
    }
    LASTING.iter().try_for_each(|name| set_option(&mut it.options, name, given))
}

fn set_option(options: &mut SubscriptionOptions, name: &str, given: &Parameters) -> Result<()> {
    let Some(text) = given.text(name) else { return Ok(()) };
    let is_on = || given.flag(name).map(|value| value == Some(true));
    let wrong = || invalid(format!("invalid value for parameter \"{name}\": \"{text}\""));
    match (name, &*text.to_ascii_lowercase()) {
        ("binary", _) => options.binary = is_on()?,
        ("disable_on_error", _) => options.disable_on_error = is_on()?,
        ("password_required", _) => options.password_required = is_on()?,
        ("run_as_owner", _) => options.runs_as_table_owner = !is_on()?,
        ("failover", _) => options.failover = is_on()?,
        ("streaming", "parallel") => options.streaming = 'p',
        ("streaming", _) => options.streaming = if is_on()? { 't' } else { 'f' },
        ("synchronous_commit", value) => {
            if !["local", "remote_write", "remote_apply", "yes", "no"].contains(&value) && is_on().is_err() {
                return Err(wrong());
            }
            text.clone_into(&mut options.synchronous_commit);
        }
        ("origin", value @ ("none" | "any")) => options.skips_replicated = value == "none",
        ("origin", _) => return Err(invalid(format!("unrecognized origin value: \"{text}\""))),
        ("copy_workers", value) => {
            let count = value.parse::<usize>().ok().filter(|count| (1..=MAX_COPY_WORKERS).contains(count));
            options.copy_workers = count.ok_or_else(wrong)?;
        }
        ("stop_lsn", _) => options.stop_lsn = lsn(text)?,
        _ => {}
    }
    Ok(())
}

fn slot_name(name: &str) -> Result<String> {
    let (code, fault) = match name.len() {
        0 => (SqlState::INVALID_NAME, "is too short"),
        length if length > MAX_NAME_LENGTH => (SqlState::NAME_TOO_LONG, "is too long"),
        _ if name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'_')) => {
            return Ok(name.to_owned());
        }
        _ => (SqlState::INVALID_NAME, "contains invalid character"),
    };
    Err(SqlError::new(code, format!("replication slot name \"{name}\" {fault}")))
}

fn lsn(text: &str) -> Result<Option<Lsn>> {
    match (text != "none").then(|| lsn_in(text)).transpose()? {
        Some(0) => Err(invalid(format!("invalid WAL location (LSN): {text}"))),
        number => Ok(number.map(Lsn)),
    }
}

pub(super) fn skip(given: &Parameters, applied: Option<Lsn>) -> Result<Option<Lsn>> {
    require_known(given, &["lsn"])?;
    match (lsn(given.text("lsn").unwrap_or_default())?, applied) {
        (Some(skip), Some(applied)) if skip < applied => {
            Err(invalid(format!("skip WAL location (LSN {skip}) must be greater than origin LSN {applied}")))
        }
        (skip, _) => Ok(skip),
    }
}

pub(super) fn change_publications(
    it: &mut SubscriptionDescriptor,
    how: PublicationsChange,
    names: &[String],
) -> Result<()> {
    if let Some((_, name)) = names.iter().enumerate().find(|(at, name)| names[..*at].contains(name)) {
        let message = format!("publication name \"{name}\" used more than once");
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    if how == PublicationsChange::Set {
        it.publications.clear();
    }
    for name in names {
        let message = |place| format!("publication \"{name}\" is {place} subscription \"{}\"", it.name);
        match (how, it.publications.contains(name)) {
            (PublicationsChange::Drop, true) => it.publications.retain(|known| known != name),
            (PublicationsChange::Drop, false) => {
                return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message("not in")));
            }
            (_, true) => return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message("already in"))),
            (_, false) => it.publications.push(name.clone()),
        }
    }
    if it.publications.is_empty() {
        let message = "cannot drop all the publications from a subscription";
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    Ok(())
}
