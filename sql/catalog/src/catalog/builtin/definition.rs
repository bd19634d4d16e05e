//! The relations of `pg_catalog` and `information_schema` with PostgreSQL's OIDs and columns.
//!
//! A row has the columns of PostgreSQL 15, and then those that are new or have another type in 18. A version sees a selection
//! of them, so a plan or a view reads the same rows whichever version it was bound under.

use crate::catalog::builtin;
use rustc_hash::FxHashMap;
use sql_types::Oid;
use sql_types::registry::{Registry, table};
use sql_types::types::{Datum, TypeRef};
use sql_types::version::PostgresVersion;
use std::sync::OnceLock;

/// The schema `information_schema` as initdb numbers it.
pub const INFORMATION_SCHEMA: Oid = Oid(13_207);

/// A column of a virtual table.
#[derive(Clone, Copy, Debug)]
pub struct VirtualColumn {
    pub name: &'static str,
    /// What expressions over it see: the base type of a domain, with its modifier.
    pub ty: TypeRef,
    /// The type that `pg_attribute` shows.
    pub declared: Oid,
    /// Its position in a row, from 1.
    pub number: i16,
    pub not_null: bool,
}

/// A relation whose rows are computed.
#[derive(Debug)]
pub struct VirtualTable {
    pub oid: Oid,
    pub schema: Oid,
    pub name: &'static str,
    /// `r` or `v`, as PostgreSQL has it.
    pub kind: char,
    pub shared: bool,
    pub row_type: Oid,
    pub has_index: bool,
    /// The first version that has it.
    pub since: PostgresVersion,
    /// The columns that it has in that version.
    pub columns: Vec<VirtualColumn>,
    /// These begin with `columns`, and go on with those of later versions.
    pub row_columns: Vec<VirtualColumn>,
    columns_18: Vec<VirtualColumn>,
}

impl VirtualTable {
    /// The columns that a version shows, in its order.
    pub fn columns_in(&self, version: PostgresVersion) -> &[VirtualColumn] {
        match version {
            PostgresVersion::V15 => &self.columns,
            PostgresVersion::V18 => &self.columns_18,
        }
    }

    /// Rows that it has in a small database, about.
    pub fn usual_size(&self) -> usize {
        const OF_VIEW: usize = 200;
        if self.schema == Oid::PG_CATALOG { builtin::rows(self.name).len().max(1) } else { OF_VIEW }
    }

    /// Whether its rows show sequence positions.
    pub fn shows_sequences(&self) -> bool {
        self.schema == Oid::PG_CATALOG && self.name == "pg_sequences"
    }

    /// The position of a column.
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }

    /// The schema's name.
    pub fn schema_name(&self) -> &'static str {
        if self.schema == Oid::PG_CATALOG { "pg_catalog" } else { "information_schema" }
    }
}

struct Definitions {
    tables: Vec<VirtualTable>,
    by_oid: FxHashMap<Oid, usize>,
    by_name: FxHashMap<(&'static str, &'static str), usize>,
}

fn definitions() -> &'static Definitions {
    static DEFINITIONS: OnceLock<Definitions> = OnceLock::new();
    DEFINITIONS.get_or_init(|| {
        let tables = read();
        let by_oid = tables.iter().enumerate().map(|(at, t)| (t.oid, at)).collect();
        let by_name = tables.iter().enumerate().map(|(at, t)| ((t.schema_name(), t.name), at)).collect();
        Definitions { tables, by_oid, by_name }
    })
}

/// A relation of `pg_catalog` or `information_schema` that every version has, by name.
pub fn virtual_table(schema: &str, name: &str) -> Option<&'static VirtualTable> {
    virtual_table_in(PostgresVersion::V15, schema, name)
}

/// The same among the relations of a version.
pub fn virtual_table_in(version: PostgresVersion, schema: &str, name: &str) -> Option<&'static VirtualTable> {
    let all = definitions();
    // The map's keys live forever, a caller's strings need not.
    let found = all.by_name.get(&(schema, name) as &(&str, &str));
    found.map(|at| &all.tables[*at]).filter(|table| table.since <= version)
}

/// The relation of the catalog that a name means: by its schema, or before everything else in the search path.
pub fn virtual_named(parts: &[&str]) -> Option<&'static VirtualTable> {
    virtual_named_in(PostgresVersion::V15, parts)
}

/// The same among the relations of a version.
pub fn virtual_named_in(version: PostgresVersion, parts: &[&str]) -> Option<&'static VirtualTable> {
    match parts {
        [name] => virtual_table_in(version, "pg_catalog", name),
        [.., schema, name] => virtual_table_in(version, schema, name),
        [] => None,
    }
}

/// A relation of `pg_catalog` or `information_schema` by OID.
pub fn virtual_table_by_oid(oid: Oid) -> Option<&'static VirtualTable> {
    let all = definitions();
    all.by_oid.get(&oid).map(|at| &all.tables[*at])
}

/// Those that every version has, by OID.
pub fn virtual_tables() -> &'static [VirtualTable] {
    virtual_tables_in(PostgresVersion::V15)
}

/// Those of a version.
pub fn virtual_tables_in(version: PostgresVersion) -> &'static [VirtualTable] {
    let all = &definitions().tables;
    &all[..all.partition_point(|table| table.since <= version)]
}

/// Reads fields of a compiled-in file by column name.
pub struct File {
    table: table::Table,
}

impl File {
    pub fn open(name: &str) -> File {
        File { table: table::catalog(name).expect("the registry holds this catalog") }
    }

    pub fn rows(&self) -> impl Iterator<Item = table::Row> {
        self.table.rows()
    }

    /// The rows that a version has beyond `rows`.
    pub fn added_rows(&self, version: PostgresVersion) -> impl Iterator<Item = table::Row> {
        self.table.added_rows(version)
    }

    /// With those of all versions and extensions.
    pub(super) fn all_rows(&self) -> impl Iterator<Item = table::Row> {
        self.table.all_rows()
    }

    pub fn column(&self, name: &str) -> Option<usize> {
        self.table.column(name)
    }

    pub fn text(&self, row: &table::Row, column: &str) -> &'static str {
        let field = self.column(column).and_then(|at| row.get(at));
        match field {
            Some(std::borrow::Cow::Borrowed(text)) => text,
            Some(std::borrow::Cow::Owned(text)) => text.leak(),
            None => "",
        }
    }

    pub fn oid(&self, row: &table::Row, column: &str) -> Oid {
        Oid(self.text(row, column).parse().unwrap_or_default())
    }
}

fn read() -> Vec<VirtualTable> {
    let attributes = File::open("pg_attribute");
    let mut of_15 = columns(&attributes, attributes.rows());
    let mut of_18 = columns(&attributes, attributes.added_rows(PostgresVersion::V18));
    let classes = File::open("pg_class");
    let relations = classes.table.versioned_rows().filter(|(_, row)| classes.text(row, "relkind") != "i");
    relations
        .map(|(since, row)| {
            let (oid, schema) = (classes.oid(&row, "oid"), classes.oid(&row, "relnamespace"));
            let name = classes.text(&row, "relname");
            let columns = of_15.remove(&oid).or_else(|| of_18.remove(&oid)).unwrap_or_default();
            let mut columns_18 = of_18.remove(&oid).unwrap_or_else(|| columns.clone());
            let row_columns = merge(&columns, &mut columns_18);
            VirtualTable {
                oid,
                schema,
                name,
                kind: classes.text(&row, "relkind").chars().next().unwrap_or('r'),
                shared: classes.text(&row, "relisshared") == "t",
                row_type: classes.oid(&row, "reltype"),
                has_index: classes.text(&row, "relhasindex") == "t",
                since,
                columns,
                row_columns,
                columns_18,
            }
        })
        .collect()
}

/// The columns of both versions. Gives each of `newer` its position among them.
fn merge(older: &[VirtualColumn], newer: &mut [VirtualColumn]) -> Vec<VirtualColumn> {
    let mut all = older.to_vec();
    for column in newer {
        let same = older.iter().find(|known| (known.name, known.declared) == (column.name, column.declared));
        column.number = same.map_or(all.len() as i16 + 1, |same| same.number);
        all.extend(same.is_none().then_some(*column));
    }
    all
}

fn columns(attributes: &File, rows: impl Iterator<Item = table::Row>) -> FxHashMap<Oid, Vec<VirtualColumn>> {
    let mut columns: FxHashMap<Oid, Vec<VirtualColumn>> = FxHashMap::default();
    for row in rows {
        let number = attributes.text(&row, "attnum").parse().unwrap_or(0);
        if number < 1 {
            continue;
        }
        let declared = attributes.oid(&row, "atttypid");
        let domain = Registry::get().type_by_oid(declared).filter(|ty| ty.base != Oid::NONE);
        let (base, typmod) = domain.map_or((declared, -1), |ty| (ty.base, ty.typmod));
        let collation = attributes.oid(&row, "attcollation");
        columns.entry(attributes.oid(&row, "attrelid")).or_default().push(VirtualColumn {
            name: attributes.text(&row, "attname"),
            ty: TypeRef { oid: base, typmod, collation },
            declared,
            number,
            not_null: attributes.text(&row, "attnotnull") == "t",
        });
    }
    columns
}

/// A row of a virtual table: one value per column.
pub type Row = Vec<Datum>;
