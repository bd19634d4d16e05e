//! Rows that ship with PostgreSQL and with extensions, read once from the registry's files.
//!
//! `definition`: the relations and their columns. `value`: the values of their rows. `acl`: who may read them.

pub mod acl;
pub mod definition;
pub mod value;

pub use definition::Row;

use crate::catalog::CatalogSnapshot;
use definition::{File, VirtualTable, virtual_table};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::Oid;
use sql_types::registry::extension;
use sql_types::types::Datum;
use sql_types::version::PostgresVersion;
use std::sync::{Arc, OnceLock};

pub const PG_CLASS: Oid = Oid(1259);

/// The rows of a file, those of extensions last.
#[derive(Clone, Copy, Default)]
struct Rows {
    all: &'static [Row],
    /// How many of them every database has, under each version.
    own: [usize; 2],
}

fn file(name: &'static str) -> Rows {
    static ROWS: OnceLock<Mutex<FxHashMap<&'static str, Rows>>> = OnceLock::new();
    let cache = ROWS.get_or_init(Mutex::default);
    if let Some(rows) = cache.lock().get(name) {
        return *rows;
    }
    let read = virtual_table("pg_catalog", name).map_or_else(Rows::default, read);
    *cache.lock().entry(name).or_insert(read)
}

/// The rows of a catalog of `pg_catalog` as initdb leaves them; nothing for one without a file.
pub fn rows(name: &'static str) -> &'static [Row] {
    rows_in(PostgresVersion::V15, name)
}

/// The same with the objects that a version has added.
pub fn rows_in(version: PostgresVersion, name: &'static str) -> &'static [Row] {
    let Rows { all, own } = file(name);
    &all[..own[version as usize]]
}

/// The same with the rows of all extensions, as the registry has them.
pub fn all_rows(name: &'static str) -> &'static [Row] {
    file(name).all
}

/// The rows that the extensions of a database bring to a catalog.
pub fn brought(name: &'static str, catalog: &CatalogSnapshot) -> impl Iterator<Item = Row> {
    let Rows { all, own } = file(name);
    all[own[PostgresVersion::LATEST as usize]..].iter().filter_map(move |row| placed(name, row, catalog))
}

/// A row as a database has it: that of an extension's object in the extension's schema, if the extension is there.
pub fn placed(name: &'static str, row: &Row, catalog: &CatalogSnapshot) -> Option<Row> {
    let Some(Datum::Oid(object)) = row.first() else { return Some(row.clone()) };
    let Some(known) = extension::bringing(*object) else { return Some(row.clone()) };
    let extension = catalog.extension(known.name)?;
    let mut row = row.clone();
    for (at, column) in virtual_table("pg_catalog", name)?.columns.iter().enumerate() {
        if column.name.ends_with("namespace") {
            row[at] = Datum::Oid(extension.schema);
        } else if column.name.ends_with("owner") {
            row[at] = Datum::Oid(extension.owner);
        }
    }
    Some(row)
}

/// The positions of rows by the OID in one of their columns.
type Index = FxHashMap<Oid, Vec<u32>>;

/// Those of `all_rows` whose column at `position` is `oid`.
pub fn rows_of(name: &'static str, position: usize, oid: Oid) -> Vec<Row> {
    static INDEXES: OnceLock<Mutex<FxHashMap<(&'static str, usize), Arc<Index>>>> = OnceLock::new();
    let rows = all_rows(name);
    let index = INDEXES.get_or_init(Mutex::default).lock().get(&(name, position)).cloned();
    let index = index.unwrap_or_else(|| {
        let mut index = Index::default();
        for (at, row) in (0..).zip(rows) {
            if let Some(Datum::Oid(found)) = row.get(position) {
                index.entry(*found).or_default().push(at);
            }
        }
        let index = Arc::new(index);
        INDEXES.get_or_init(Mutex::default).lock().insert((name, position), index.clone());
        index
    });
    index.get(&oid).into_iter().flatten().map(|at| rows[*at as usize].clone()).collect()
}

fn read(table: &VirtualTable) -> Rows {
    if sql_types::registry::table::catalog(table.name).is_none() {
        return Rows::default();
    }
    let file = File::open(table.name);
    let positions: Vec<_> = table.columns.iter().map(|c| (file.column(c.name), c.ty.oid)).collect();
    let field = |row: &sql_types::registry::table::Row, (at, ty): &(Option<usize>, Oid)| {
        let text = at.and_then(|at| row.get(at));
        text.map_or(Datum::Null, |text| value::builtin(*ty, &text))
    };
    let all = file.all_rows().map(|row| positions.iter().map(|position| field(&row, position)).collect());
    let shared = file.rows().count();
    let own = PostgresVersion::ALL.map(|version| shared + file.added_rows(version).count());
    Rows { all: all.collect::<Vec<Row>>().leak(), own }
}
