//! System functions that give rows.

use sql_bind::bind::names::split;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::{TextSearchKind, virtual_table};
use sql_catalog::privilege::Object;
use sql_functions::set::Rows;
use sql_syntax::keywords::{self, KeywordClass};
use sql_syntax::words::Privileges;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SetTable, SystemContext, acl, oid};
use crate::pgcatalog::partition;
use crate::pgcatalog::{publication, source, token_type};

pub(crate) const SETS: SetTable = &[
    ("aclexplode", acl::explode),
    ("pg_partition_ancestors", |cx, args| {
        let found = partition::ancestors(&cx.names(), oid(args, 0)?);
        Ok(Box::new(found.into_iter().map(|table| Ok(Datum::Oid(table)))))
    }),
    ("pg_partition_tree", |cx, args| {
        Ok(Box::new(partition::tree(&cx.names(), oid(args, 0)?).into_iter().map(Ok)))
    }),
    ("pg_get_publication_tables", |cx, args| {
        Ok(Box::new(publication::tables_of(cx.catalog, super::text(args, 0)?)?.into_iter().map(Ok)))
    }),
    ("pg_get_publications_tables", |cx, args| {
        let items: &[Datum] = if let Some(Datum::Array(array)) = args.first() { &array.items } else { &[] };
        if items.iter().any(|item| matches!(item, Datum::Null)) {
            return Err(SqlError::new(
                SqlState::NULL_VALUE_NOT_ALLOWED,
                "null array element not allowed in this context",
            ));
        }
        let publications = (0..items.len()).map(|at| super::text(items, at)).collect::<Result<Vec<_>>>()?;
        Ok(Box::new(publication::tables_of_all(&cx.names(), &publications)?.into_iter().map(Ok)))
    }),
    ("ts_token_type_byid", token_types),
    ("ts_token_type_byname", token_types),
    // What views show.
    ("pg_available_extension_versions", |cx, _| without_installed(cx, "pg_available_extension_versions")),
    ("pg_available_extensions", |cx, _| without_installed(cx, "pg_available_extensions")),
    ("pg_cursor", |cx, _| of_view(cx, "pg_cursors", 6)),
    ("pg_lock_status", |cx, _| of_view(cx, "pg_locks", 16)),
    ("pg_prepared_statement", |cx, _| of_view(cx, "pg_prepared_statements", 7)),
    ("pg_timezone_abbrevs", |cx, _| of_view(cx, "pg_timezone_abbrevs", 3)),
    ("pg_timezone_names", |cx, _| of_view(cx, "pg_timezone_names", 4)),
    ("show_all_settings", |cx, _| of_view(cx, "pg_settings", 17)),
    ("pg_ls_waldir", log_files),
    ("pg_get_sequence_data", sequence_data),
    ("pg_get_keywords", |_, _| Ok(Box::new(keywords::all().into_iter().map(keyword).map(Ok)))),
    ("pg_listening_channels", |cx, _| {
        let channels = cx.session.sessions.channels(cx.session.pid);
        Ok(Box::new(channels.into_iter().map(|channel| Ok(Datum::text(&*channel)))))
    }),
];

/// `last_value` and `is_called`, which are null unless the role may read the sequence.
fn sequence_data(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Rows> {
    let (role, sequence) = (cx.session.role, oid(args, 0)?);
    let holds = |object: Oid, privilege: Privileges| {
        let object = cx.catalog.get(object).and_then(|found| Object::of(found));
        object.is_some_and(|it| it.effective_privileges(cx.catalog, role).held.contains(privilege))
    };
    let is_readable = cx.catalog.sequence(sequence).is_some_and(|it| match it.temporary {
        true => cx.session.temporary_schema(cx.catalog) == Some(it.schema),
        false => holds(it.schema, Privileges::USAGE),
    });
    let rows = match cx
        .names()
        .relation_shown(sequence)
        .filter(|_| is_readable && holds(sequence, Privileges::SELECT))
    {
        Some(name) => cx.caller.query(&format!("SELECT last_value, is_called FROM {name}"))?,
        None => vec![Datum::record(vec![(Oid::INT8, Datum::Null), (Oid::BOOL, Datum::Null)])],
    };
    Ok(Box::new(rows.into_iter().map(Ok)))
}

/// Returns the rows of a view of available extensions without its third column, which says what the database has.
fn without_installed(cx: &SystemContext<'_>, view: &str) -> Result<Rows> {
    Ok(Box::new(of_view(cx, view, usize::MAX)?.map(|row| {
        let mut fields = sql_functions::args::record(&row?)?.fields.clone();
        fields.remove(2);
        Ok(Datum::record(fields))
    })))
}

/// `pg_ls_waldir` lists the Raft log, which is the only write-ahead log.
fn log_files(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Rows> {
    const UNIX_SECONDS_AT_2000: i64 = 946_684_800;
    let files = cx.session.node.as_ref().map_or(Ok(vec![]), |node| node.cluster.log_files());
    let files =
        files.map_err(|e| SqlError::new(SqlState::IO_ERROR, format!("could not list the log: {e}")))?;
    Ok(Box::new(files.into_iter().map(|(name, file)| {
        let modified = file.modified().ok().and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
        let micros = modified.map(|time| (time.as_secs() as i64 - UNIX_SECONDS_AT_2000) * 1_000_000);
        Ok(Datum::record(vec![
            (Oid::TEXT, Datum::text(name)),
            (Oid::INT8, Datum::Int8(file.len() as i64)),
            (Oid::TIMESTAMPTZ, micros.map_or(Datum::Null, Datum::Timestamp)),
        ]))
    })))
}

/// The first columns of a view's rows.
fn of_view(cx: &SystemContext<'_>, name: &str, columns: usize) -> Result<Rows> {
    let Some(view) = virtual_table("pg_catalog", name) else { return Ok(Box::new(std::iter::empty())) };
    let types: Vec<Oid> = view.columns.iter().take(columns).map(|column| column.ty.oid).collect();
    let record = move |row: Row| Ok(Datum::record(types.iter().copied().zip(row).collect()));
    Ok(Box::new(source::rows(view, &cx.catalog_cx())?.into_iter().map(record)))
}

fn token_types(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Rows> {
    let parser = match args.first() {
        Some(Datum::Text(name)) => cx.names().text_search_meant(TextSearchKind::Parser, &split(name)?)?,
        _ => oid(args, 0)?,
    };
    if parser != token_type::DEFAULT_PARSER {
        return Err(SqlError::internal(format!("cache lookup failed for text search parser {parser}")));
    }
    let text = |word: &str| (Oid::TEXT, Datum::text(word));
    Ok(Box::new(token_type::all().map(move |(number, alias, description)| {
        Ok(Datum::record(vec![(Oid::INT4, Datum::Int4(number)), text(alias), text(description)]))
    })))
}

/// A row of `pg_get_keywords`.
fn keyword((word, class): (&'static str, KeywordClass)) -> Datum {
    let (code, category) = match class {
        KeywordClass::Unreserved => ("U", "unreserved"),
        KeywordClass::ColumnName => ("C", "unreserved (cannot be function or type name)"),
        KeywordClass::FunctionOrType => ("T", "reserved (can be function or type name)"),
        KeywordClass::Reserved => ("R", "reserved"),
    };
    let is_bare = keywords::is_bare_label(word);
    Datum::record(vec![
        (Oid::TEXT, Datum::text(word)),
        (Oid::CHAR, Datum::text(code)),
        (Oid::BOOL, Datum::Bool(is_bare)),
        (Oid::TEXT, Datum::text(category)),
        (Oid::TEXT, Datum::text(if is_bare { "can be bare label" } else { "requires AS" })),
    ])
}
