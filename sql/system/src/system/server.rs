//! The server: version, encodings, roles' names; and comments on objects. `wal` has the position of the log.

mod wal;

use sql_catalog::catalog::{virtual_table, virtual_table_by_oid};
use sql_functions::args::array;
use sql_types::types::{Datum, Encoding};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SystemContext, SystemFn, Table, int4, null, oid, text};
use crate::pgcatalog::comment;

pub(super) const TABLE: Table = &[
    ("PG_char_to_encoding", char_to_encoding),
    ("PG_encoding_to_char", encoding_to_char),
    ("getdatabaseencoding", |_, _| Ok(Datum::text("UTF8"))),
    ("oidvectortypes", oidvector_types),
    ("pg_client_encoding", |cx, _| Ok(Datum::text(cx.fmt.client_encoding.name()))),
    ("pg_control_checkpoint", wal::control_checkpoint),
    ("pg_control_system", wal::control_system),
    ("pg_current_wal_flush_lsn", wal::current_lsn),
    ("pg_current_wal_insert_lsn", wal::current_lsn),
    ("pg_current_wal_lsn", wal::current_lsn),
    ("pg_split_walfile_name", wal::split_file_name),
    ("pg_walfile_name", wal::file_name),
    ("pg_walfile_name_offset", wal::file_name_and_offset),
    ("pg_sync_replication_slots", |_, _| {
        let message = "replication slots can only be synchronized to a standby server";
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
    }),
    ("pg_get_userbyid", user_by_id),
    ("pg_is_wal_replay_paused", |_, _| {
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "recovery is not in progress")
            .with_hint("Recovery control functions can only be executed during recovery."))
    }),
    ("pg_is_in_recovery", |_, _| Ok(Datum::Bool(false))),
    ("pg_is_other_temp_schema", |cx, args| {
        let schema = oid(args, 0)?;
        let is_temporary = cx.names().schema(schema).is_some_and(|name| name.starts_with("pg_temp_"));
        Ok(Datum::Bool(is_temporary && cx.session.temporary_schema(cx.catalog) != Some(schema)))
    }),
    ("pg_my_temp_schema", |cx, _| {
        Ok(Datum::Oid(cx.session.temporary_schema(cx.catalog).unwrap_or(Oid::NONE)))
    }),
    ("pg_encoding_max_length_sql", |_, args| {
        Ok(Encoding::numbered(int4(args, 0)?).map_or(Datum::Null, |it| Datum::Int4(it.max_length())))
    }),
    ("pg_jit_available", |_, _| Ok(Datum::Bool(false))),
    // This server is the primary: it receives and replays no WAL.
    ("pg_last_wal_receive_lsn", null),
    ("pg_last_wal_replay_lsn", null),
    ("pg_last_xact_replay_timestamp", null),
    // Notifications go directly to listeners; there is no shared queue.
    ("pg_notification_queue_usage", |_, _| Ok(Datum::Float8(0.0))),
    ("pg_relation_is_publishable", |cx, args| {
        let relation = oid(args, 0)?;
        let is_publishable = cx.catalog.table(relation).is_some_and(|table| cx.catalog.is_publishable(table));
        Ok(cx.names().relation(relation).map_or(Datum::Null, |_| Datum::Bool(is_publishable)))
    }),
    ("pg_get_replica_identity_index", |cx, args| {
        let index = cx.catalog.table(oid(args, 0)?).and_then(|table| cx.catalog.identity_index(table));
        Ok(index.map_or(Datum::Null, |index| Datum::Oid(index.oid)))
    }),
    ("pg_trigger_depth", |cx, _| Ok(Datum::Int4(cx.session.trigger_depth.now()))),
    ("pg_tablespace_location", |cx, args| {
        Ok(Datum::text(cx.catalog.tablespace(oid(args, 0)?).map_or("", |found| &found.location[..])))
    }),
    ("pgsql_version", |cx, _| Ok(Datum::text(cx.session.behavior().banner))),
];

pub(super) const BY_OID: &[(u32, SystemFn)] = &[
    // obj_description(oid, name), obj_description(oid), col_description, shobj_description
    (1215, object_description),
    (1348, |cx, args| comment::find(&cx.catalog_cx(), oid(args, 0)?, None, 0)),
    (1216, |cx, args| comment::find(&cx.catalog_cx(), oid(args, 0)?, None, int4(args, 1)?)),
    (1993, shared_description),
];

fn encoding_to_char(_: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::text(Encoding::numbered(int4(args, 0)?).map_or("", Encoding::name)))
}

fn char_to_encoding(_: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(Encoding::named(text(args, 0)?).map_or(-1, Encoding::number)))
}

fn user_by_id(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let role = oid(args, 0)?;
    Ok(match cx.names().role(role) {
        Some(name) => Datum::text(name),
        None => Datum::text(format!("unknown (OID={role})")),
    })
}

/// `shobj_description(object, catalog)`: of databases and roles.
fn shared_description(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (object, catalog) = (oid(args, 0)?, text(args, 1)?);
    let class = virtual_table("pg_catalog", catalog).map(|table| table.oid);
    let mut rows = comment::shared(&cx.catalog_cx())?;
    rows.retain(|row| matches!(row[0], Datum::Oid(found) if found == object));
    let found = rows.iter().find(|row| matches!(row[1], Datum::Oid(found) if Some(found) == class));
    Ok(found.map_or(Datum::Null, |row| row[2].clone()))
}

fn oidvector_types(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let types = array(&args[0])?;
    let shown = types.items.iter().map(|ty| match ty {
        Datum::Oid(ty) => cx.names().format_type(*ty, -1),
        _ => String::new(),
    });
    Ok(Datum::text(shown.collect::<Vec<_>>().join(", ")))
}

/// `obj_description(object, catalog)`.
fn object_description(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let class = virtual_table("pg_catalog", text(args, 1)?).map(|table| table.oid);
    let Some(class) = class.filter(|class| virtual_table_by_oid(*class).is_some()) else {
        return Ok(Datum::Null);
    };
    comment::find(&cx.catalog_cx(), oid(args, 0)?, Some(class), 0)
}
