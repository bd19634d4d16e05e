//! The views of PostgreSQL's counters. This server counts none (`track_counts` is off and says so):
//! there is a row for each object, with the zeros that PostgreSQL shows under that setting.

use super::{CatalogCx, constraint, database, sequence};
use crate::bind::names;
use crate::catalog::builtin::value::{name, oid, optional};
use crate::catalog::builtin::{self, Row};
use crate::catalog::{VirtualColumn, VirtualTable, virtual_tables};
use crate::types::Datum;
use crate::{Oid, Result};

/// Which relations a view shows, after its name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Which {
    All,
    System,
    User,
}

impl Which {
    fn of(view: &VirtualTable) -> Which {
        match view.name {
            name if name.contains("_sys_") => Which::System,
            name if name.contains("_user_") => Which::User,
            _ => Which::All,
        }
    }
}

/// A row with the values that are known; counters are 0, everything else is null.
fn counted(view: &VirtualTable, known: &[(&str, Datum)]) -> Row {
    let value = |column: &VirtualColumn| {
        let found = known.iter().find(|(name, _)| *name == column.name);
        found.map_or_else(|| nothing(column.ty.oid), |(_, value)| value.clone())
    };
    view.columns.iter().map(value).collect()
}

fn nothing(ty: Oid) -> Datum {
    match ty {
        Oid::INT8 => Datum::Int8(0),
        Oid::INT4 => Datum::Int4(0),
        Oid::FLOAT8 => Datum::Float8(0.0),
        _ => Datum::Null,
    }
}

/// OID, schema and name of the tables that a view shows, and whether they have an index.
fn tables(cx: &CatalogCx<'_>, which: Which) -> Vec<(Oid, Datum, Datum, bool)> {
    let names = cx.names();
    let builtin = virtual_tables().iter().filter(|t| t.kind == 'r' && which != Which::User);
    let builtin = builtin.map(|t| (t.oid, name(t.schema_name()), name(t.name), t.has_index));
    let own = constraint::tables(cx).into_iter().filter(|_| which != Which::System).map(|t| {
        let has_index = cx.catalog.indexes_of(t.oid).next().is_some();
        (t.oid, optional(names.schema(t.schema)), name(&t.name), has_index)
    });
    builtin.chain(own).collect()
}

pub(super) fn of_tables(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |(table, schema, name, has_index): (Oid, Datum, Datum, bool)| {
        let mut known = vec![("relid", oid(table)), ("schemaname", schema), ("relname", name)];
        if !has_index {
            let of_indexes = ["idx_scan", "idx_tup_fetch", "idx_blks_read", "idx_blks_hit"];
            known.extend(of_indexes.map(|column| (column, Datum::Null)));
        }
        let of_toast = ["toast_blks_read", "toast_blks_hit", "tidx_blks_read", "tidx_blks_hit"];
        known.extend(of_toast.map(|column| (column, Datum::Null)));
        counted(view, &known)
    };
    Ok(tables(cx, Which::of(view)).into_iter().map(row).collect())
}

pub(super) fn of_indexes(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (which, names) = (Which::of(view), cx.names());
    let row = |table: Oid, index: Oid, index_name: &str| {
        let (schema, relation) = names.relation(table)?;
        let known = [
            ("relid", oid(table)),
            ("indexrelid", oid(index)),
            ("schemaname", optional(names.schema(schema))),
            ("relname", name(relation)),
            ("indexrelname", name(index_name)),
        ];
        Some(counted(view, &known))
    };
    let builtin = builtin::rows("pg_index").iter().filter(|_| which != Which::User);
    let builtin = builtin.filter_map(|r| match (&r[0], &r[1]) {
        (Datum::Oid(index), Datum::Oid(table)) => row(*table, *index, names::builtin_index(*index)?.name),
        _ => None,
    });
    let own = constraint::tables(cx).into_iter().filter(|_| which != Which::System);
    let own = own.flat_map(|t| cx.catalog.indexes_of(t.oid)).filter_map(|i| row(i.table, i.oid, &i.name));
    Ok(builtin.chain(own).collect())
}

pub(super) fn of_sequences(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |s: &crate::catalog::SequenceDescriptor| {
        let schema = optional(names.schema(s.schema));
        counted(view, &[("relid", oid(s.oid)), ("schemaname", schema), ("relname", name(&s.name))])
    };
    Ok(match Which::of(view) {
        Which::System => vec![],
        _ => sequence::all(cx).into_iter().map(row).collect(),
    })
}

pub(super) fn of_databases(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let databases = database::databases(cx)?;
    let sessions = cx.session.sessions.activity();
    let row = |database: Row| {
        let here =
            sessions.iter().filter(|(_, a)| matches!(&database[0], Datum::Oid(oid) if *oid == a.database));
        let backends = Datum::Int4(i32::try_from(here.count()).unwrap_or(i32::MAX));
        // No checksums of pages: there are none here.
        let known = [
            ("datid", database[0].clone()),
            ("datname", database[1].clone()),
            ("numbackends", backends),
            ("checksum_failures", Datum::Null),
        ];
        counted(view, &known)
    };
    // What belongs to no database has a row of its own.
    let shared = counted(
        view,
        &[("datid", oid(Oid::NONE)), ("numbackends", Datum::Int4(0)), ("checksum_failures", Datum::Null)],
    );
    let has_shared = view.name == "pg_stat_database";
    Ok(has_shared.then_some(shared).into_iter().chain(databases.into_iter().map(row)).collect())
}

/// The views of one row about the whole server.
pub(super) fn of_server(view: &VirtualTable, _: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(vec![counted(view, &[])])
}
