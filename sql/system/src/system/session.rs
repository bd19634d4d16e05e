//! Session and catalog information that needs no more than the statement's snapshot.

use super::{SystemContext, SystemFn, Table};
use sql_catalog::catalog::builtin::value::texts;
use sql_catalog::catalog::sequence_of;
use sql_catalog::privilege::disclosure::require_examine;
use sql_catalog::privilege::need::require_sequence;
use sql_catalog::settings::{SettingSource, Settings};
use sql_functions::args::{self, text};
use sql_functions::datetime::add_interval;
use sql_state::info::effects::{Effect, SettingChange};
use sql_state::info::role::check_identity;
use sql_state::shared::activity::Activity;
use sql_state::shared::{SequenceState, check_bounds, check_notification};
use sql_syntax::lexer::MAX_IDENTIFIER;
use sql_syntax::words::Privileges;
use sql_types::registry::{Registry, table};
use sql_types::types::datetime::calendar;
use sql_types::types::{Datum, TypeRef, format_type, format_type_be};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::net::SocketAddr;

fn format_type_kernel(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Oid(oid) = &args[0] else { return Ok(Datum::Null) };
    if let Some(name) = cx.caller.type_name(*oid) {
        return Ok(Datum::text(match &args[1] {
            Datum::Int4(typmod) => cx.names().format_type(*oid, *typmod),
            _ => name,
        }));
    }
    Ok(Datum::text(match &args[1] {
        Datum::Int4(typmod) => format_type(*oid, *typmod),
        _ => format_type_be(*oid),
    }))
}

fn current_setting(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let name = text(&args[0])?;
    let missing_ok = args.get(1).map(args::boolean).transpose()?.unwrap_or(false);
    require_examine(cx.catalog, cx.session.role, name)?;
    let lower = name.to_ascii_lowercase();
    if let Some(value) = cx.session.locks.identity.setting(&lower) {
        return Ok(Datum::text(value));
    }
    match cx.session.settings.get(&lower) {
        Some(value) => Ok(Datum::text(value)),
        None if missing_ok => Ok(Datum::Null),
        None => Err(SqlError::new(
            SqlState::UNDEFINED_OBJECT,
            format!("unrecognized configuration parameter \"{name}\""),
        )),
    }
}

/// The name of the first schema of the search path.
fn current_schema(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    let schemas = cx.session.schemas(&cx.session.search_path, cx.catalog);
    let first = schemas.first().and_then(|oid| cx.catalog.get(*oid));
    Ok(first.map_or(Datum::Null, |schema| Datum::text(schema.name())))
}

fn current_schemas(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (all, names) = (args::boolean(&args[0])?, cx.names());
    let schemas = if all { names.path() } else { cx.session.schemas(&cx.session.search_path, cx.catalog) };
    let schemas = schemas.into_iter().filter_map(|oid| names.schema(oid)).map(Datum::text).collect();
    Ok(Datum::array(Oid::NAME, schemas))
}

fn to_regtype(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    lenient(cx, Oid::REGTYPE, &args[0])
}

fn to_regclass(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    lenient(cx, Oid::REGCLASS, &args[0])
}

/// A `reg…` input that returns NULL for a name that does not exist.
fn lenient(cx: &SystemContext<'_>, ty: Oid, value: &Datum) -> Result<Datum> {
    match cx.io().input(TypeRef::of(ty), text(value)?) {
        Ok(value) => Ok(value),
        Err(error)
            if matches!(
                error.code(),
                SqlState::UNDEFINED_TABLE | SqlState::UNDEFINED_OBJECT | SqlState::INVALID_SCHEMA_NAME
            ) =>
        {
            Ok(Datum::Null)
        }
        Err(error) => Err(error),
    }
}

fn type_is_visible(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let oid = args::oid(&args[0])?;
    if let Some(row) = Registry::get().type_by_oid(oid) {
        return Ok(Datum::Bool(row.namespace == Oid::PG_CATALOG));
    }
    Ok(cx.names().type_is_visible(oid).map_or(Datum::Null, Datum::Bool))
}

/// Checks the value and requests the change: later calls see it at once, and the session adopts it after the statement.
fn set_config(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    if args[0].is_null() {
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "SET requires parameter name"));
    }
    let name = text(&args[0])?;
    let resets = args[1].is_null();
    let value = &match resets {
        true => cx.session.origins.reset_value_of(name, cx.session.postgres_version()).to_owned(),
        false => cx.names().resolved_setting(name, text(&args[1])?)?,
    };
    let local = !args[2].is_null() && args::boolean(&args[2])?;
    check_identity(cx.session, cx.catalog, name, value)?;
    let shown = Settings::preview(name, value, SettingSource::Session { superuser: cx.session.superuser })?;
    let change = SettingChange { name: name.to_owned(), value: value.to_owned(), local, resets };
    cx.session.effects.request(Effect::Setting(change));
    Ok(Datum::text(shown))
}

/// Marks a table or sequence of the extension whose script is running as one whose rows `pg_dump` writes.
fn extension_config_dump(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (extension, script) = cx.catalog.running_script().ok_or_else(|| {
        let message =
            "pg_extension_config_dump() can only be called from an SQL script executed by CREATE EXTENSION";
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
    })?;
    let relation = args::oid(&args[0])?;
    let name = cx.names().relation_shown(relation).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_TABLE, format!("OID {relation} does not refer to a table"))
    })?;
    if cx.catalog.owning_extension(relation).is_none_or(|owner| owner.oid != extension.oid) {
        let message = format!("table \"{name}\" is not a member of the extension being created");
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    script.lock().config.push((relation, text(&args[1])?.to_owned()));
    Ok(Datum::text(""))
}

/// Requests the sleep; the executor waits.
fn sleep(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    /// Longer sleeps end after this time: a century.
    const MAX_SECONDS: f64 = 3.2e9;
    let seconds = args::float8(&args[0])?;
    if seconds > 0.0 {
        cx.session.pending_sleep.request(std::time::Duration::from_secs_f64(seconds.min(MAX_SECONDS)));
    }
    Ok(Datum::text(""))
}

/// `pg_sleep_for(interval)`: as long as from now to that much later.
pub(crate) fn sleep_for(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let now = calendar::now();
    let then = add_interval(Some(&cx.fmt.time_zone), now, args::interval(&args[0])?)?;
    sleep(cx, &[Datum::Float8((then - now) as f64 / 1e6)])
}

/// `pg_sleep_until(timestamptz)`.
pub(crate) fn sleep_until(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let now = calendar::now();
    sleep(cx, &[Datum::Float8((args::timestamp(&args[0])? as f64 - now as f64) / 1e6)])
}

/// Requests the notification; it goes out when the transaction commits.
fn notify(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let given =
        |value: &Datum| if value.is_null() { Ok(String::new()) } else { text(value).map(str::to_owned) };
    let (channel, payload) = (given(&args[0])?, given(&args[1])?);
    check_notification(&channel, &payload)?;
    cx.session.effects.request(Effect::Notify { channel, payload });
    Ok(Datum::text(""))
}

/// Gives a value that the executor fetched before the row.
fn nextval(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let sequence = sequence_of(cx.catalog, args::oid(&args[0])?)?;
    if cx.session.sequences.is_unstored(sequence.oid) {
        return Err(SqlError::not_built("nextval after setval of the same sequence in one statement"));
    }
    let value = cx.session.sequences.give(sequence.oid);
    value.map(Datum::Int8).ok_or_else(|| SqlError::not_built("nextval in this place"))
}

fn currval(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let sequence = sequence_of(cx.catalog, args::oid(&args[0])?)?;
    require_sequence(cx.catalog, cx.session.role, sequence, Privileges::USAGE.with(Privileges::SELECT))?;
    cx.session.sequences.current(sequence.oid).map(Datum::Int8).ok_or_else(|| {
        SqlError::new(
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("currval of sequence \"{}\" is not yet defined in this session", sequence.name),
        )
    })
}

fn setting_flags(_: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Some(setting) = sql_catalog::settings::find(&text(&args[0])?.to_lowercase()) else {
        return Ok(Datum::Null);
    };
    let of_setting = |row: &table::Row| row.get(0).as_deref() == Some(setting.definition().name);
    let flags = table::catalog("setting_flags").and_then(|all| all.rows().find(of_setting)?.get(1));
    Ok(texts(flags.unwrap_or_default().split_whitespace()))
}

fn lastval(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    let last = cx.session.sequences.last().filter(|last| cx.catalog.sequence(*last).is_some());
    let message = "lastval is not yet defined in this session";
    currval(
        cx,
        &[Datum::Oid(
            last.ok_or_else(|| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))?,
        )],
    )
}

/// The executor stores the value when the statement pauses or ends.
fn setval(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let sequence = sequence_of(cx.catalog, args::oid(&args[0])?)?;
    let last = args::integer(&args[1])?;
    require_sequence(cx.catalog, cx.session.role, sequence, Privileges::UPDATE)?;
    let called = args.get(2).map(args::boolean).transpose()?.unwrap_or(true);
    check_bounds(sequence, last)?;
    cx.session.sequences.set(sequence.oid, SequenceState { last, called });
    Ok(Datum::Int8(last))
}

/// What the session shows of itself.
fn activity(cx: &SystemContext<'_>) -> Option<Activity> {
    cx.session.sessions.activity_of(cx.session.pid)
}

/// The address of one end of the connection; null without one.
fn address(cx: &SystemContext<'_>, end: Option<SocketAddr>) -> Result<Datum> {
    match end {
        Some(end) => cx.io().input(TypeRef::of(Oid::INET), &end.ip().to_string()),
        None => Ok(Datum::Null),
    }
}

fn port(end: Option<SocketAddr>) -> Result<Datum> {
    Ok(end.map_or(Datum::Null, |end| Datum::Int4(end.port().into())))
}

pub(crate) const TABLE: Table = &[
    ("nameconcatoid", name_with_oid),
    ("pg_sleep", sleep),
    ("pg_extension_config_dump", extension_config_dump),
    ("pg_notify", notify),
    ("current_query", |cx, _| Ok(activity(cx).map_or(Datum::Null, |own| Datum::text(own.query)))),
    ("set_config_by_name", set_config),
    ("format_type", format_type_kernel),
    ("show_config_by_name", current_setting),
    ("show_config_by_name_missing_ok", current_setting),
    ("current_database", |cx, _| Ok(Datum::text(&*cx.session.database_name))),
    ("current_user", |cx, _| Ok(Datum::text(&*cx.session.role_name))),
    ("session_user", |cx, _| Ok(Datum::text(&*cx.session.session_role_name))),
    ("current_schema", current_schema),
    ("current_schemas", current_schemas),
    ("pg_backend_pid", |cx, _| Ok(Datum::Int4(cx.session.pid))),
    ("pg_type_is_visible", type_is_visible),
    ("to_regtype", to_regtype),
    ("system_user", |cx, _| {
        let own = cx.session.sessions.find(cx.session.pid);
        Ok(own.and_then(|own| own.system_user.get().map(Datum::text)).unwrap_or(Datum::Null))
    }),
    ("to_regclass", to_regclass),
    ("inet_client_addr", |cx, _| address(cx, activity(cx).and_then(|a| a.client?.address()))),
    ("inet_client_port", |cx, _| port(activity(cx).and_then(|a| a.client?.address()))),
    ("inet_server_addr", |cx, _| address(cx, activity(cx).and_then(|a| a.server))),
    ("inet_server_port", |cx, _| port(activity(cx).and_then(|a| a.server))),
    ("nextval_oid", nextval),
    ("currval_oid", currval),
    ("pg_settings_get_flags", setting_flags),
    ("lastval", lastval),
    ("setval_oid", setval),
    ("setval3_oid", setval),
];

/// `specific_name` of the information schema: a name and its object's OID, in the length of a name.
fn name_with_oid(_: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Datum::Oid(oid) = &args[1] else { return Ok(Datum::Null) };
    let (name, suffix) = (text(&args[0])?, format!("_{}", oid.0));
    let end = name.floor_char_boundary(MAX_IDENTIFIER - suffix.len());
    Ok(Datum::text(format!("{}{suffix}", &name[..end])))
}

/// Those that PostgreSQL defines in SQL.
pub(super) const BY_OID: &[(u32, SystemFn)] = &[(3935, sleep_for), (3936, sleep_until)];
