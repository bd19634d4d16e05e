//! `pg_class`.

use sql_bind::bind::Names;
use sql_bind::bind::names::{builtin_index, builtin_indexes};
use sql_catalog::catalog::builtin::acl::initial_acl;
use sql_catalog::catalog::builtin::value::{count, flag, letter, name, oid, optional, texts};
use sql_catalog::catalog::builtin::{self, Row, rows_of};
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, Persistence, TableDescriptor, TablespaceDescriptor, VirtualTable,
    virtual_table_by_oid,
};
use sql_catalog::privilege::{builtin_acl, extension_acl};
use sql_syntax::words::ReplicaIdentity;
use sql_types::oid::derived;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::comment::PG_PROC;
use super::{CatalogCx, column_statistics, partition, privilege};

/// The table access method that PostgreSQL names `heap`: here rows by key, in the LSM.
const HEAP: Oid = Oid(2);
pub(super) const BTREE: Oid = Oid(403);
/// `pg_class` itself.
pub use sql_catalog::catalog::builtin::PG_CLASS;

/// What differs between the kinds of relations.
struct Class<'a> {
    oid: Oid,
    name: &'a str,
    schema: Oid,
    row_type: Oid,
    /// Of a typed table.
    of_type: Oid,
    owner: Oid,
    method: Oid,
    file: Oid,
    tablespace: Option<Oid>,
    has_index: bool,
    shared: bool,
    persistence: char,
    kind: char,
    columns: usize,
    checks: usize,
    /// Views have their rule.
    rules: bool,
    triggers: bool,
    /// A materialized view before its first REFRESH is not.
    populated: bool,
    /// Whether policies count, and for the owner too.
    secured: (bool, bool),
    has_partitions: bool,
    /// The partition bound.
    bound: Option<String>,
    is_index_part: bool,
    replica_identity: ReplicaIdentity,
    acl: Datum,
    options: Datum,
}

impl Class<'_> {
    fn row(self) -> Row {
        let is_table = matches!(self.kind, 'r' | 'm' | 'p') && self.oid >= Oid::FIRST_USER;
        vec![
            oid(self.oid),
            name(self.name),
            oid(self.schema),
            oid(self.row_type),
            oid(self.of_type),
            oid(self.owner),
            oid(self.method),
            oid(self.file),
            oid(if self.shared {
                TablespaceDescriptor::GLOBAL
            } else {
                self.tablespace.unwrap_or(Oid::NONE)
            }),
            Datum::Int4(0),
            // Not known, as PostgreSQL has it before the first ANALYZE.
            Datum::Float4(-1.0),
            Datum::Int4(0),
            oid(Oid::NONE),
            flag(self.has_index),
            flag(self.shared),
            letter(self.persistence),
            letter(self.kind),
            count(self.columns),
            count(self.checks),
            flag(self.rules),
            flag(self.triggers),
            flag(self.has_partitions),
            flag(self.secured.0),
            flag(self.secured.1),
            flag(self.populated),
            letter(match self.replica_identity {
                _ if !is_table => 'n',
                ReplicaIdentity::PrimaryKey => 'd',
                ReplicaIdentity::Index => 'i',
                ReplicaIdentity::Full => 'f',
                ReplicaIdentity::Nothing => 'n',
            }),
            flag(self.bound.is_some() || self.is_index_part),
            oid(Oid::NONE),
            oid(Oid::NONE),
            oid(Oid::NONE),
            self.acl,
            self.options,
            optional(self.bound),
        ]
    }
}

const RELPAGES: usize = 9;
const RELTUPLES: usize = 10;
const RELKIND: usize = 16;
const RELFROZENXID: usize = 28;
const RELMINMXID: usize = 29;

/// `pg_init_privs`.
pub(super) fn first_privileges(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut all = vec![];
    for known in builtin::rows_in(cx.session.postgres_version(), "pg_init_privs") {
        let mut row = known.clone();
        if let (Datum::Oid(relation), Datum::Oid(PG_CLASS)) = (&known[0], &known[1]) {
            let (Some(table), Datum::Int4(0)) = (virtual_table_by_oid(*relation), &known[2]) else {
                continue;
            };
            row[4] = privilege::acl(&cx.names(), Some(&initial_acl(table).to_vec()));
        }
        all.push(row);
    }
    all.extend(cx.all(|object| {
        let acl = privilege::acl(&cx.names(), Some(&extension_acl(object)?));
        let class = if matches!(object, Descriptor::View(_)) { PG_CLASS } else { PG_PROC };
        Some(vec![oid(object.oid()), oid(class), Datum::Int4(0), letter('e'), acl])
    }));
    all.extend(super::extension::initial_privileges(cx));
    Ok(all)
}

/// All relations, or the one of that OID.
pub(super) fn rows(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    let names = cx.names();
    let frozen_xid = cx.frozen_xid();
    let one = |relation| {
        let mut row = one(&names, relation)?;
        if let Some((pages, tuples)) = column_statistics::pages_and_tuples(cx, relation) {
            (row[RELPAGES], row[RELTUPLES]) = (Datum::Int4(pages), Datum::Float4(tuples));
        }
        if matches!(&row[RELKIND], Datum::Text(kind) if matches!(kind.as_str(), "r" | "m")) {
            (row[RELFROZENXID], row[RELMINMXID]) = (oid(frozen_xid), oid(super::FIRST_MULTIXACT));
        }
        Some(row)
    };
    if only != Oid::NONE {
        return Ok(one(only).into_iter().collect());
    }
    let builtin = cx.virtual_tables().map(|table| table.oid);
    let indexes = builtin_indexes().iter().filter(|index| cx.wants(index.name)).map(|index| index.oid);
    let own = cx.all(|object| Some(object.oid()));
    Ok(builtin.chain(indexes).chain(own).filter_map(one).collect())
}

fn one(names: &Names<'_>, relation: Oid) -> Option<Row> {
    if let Some(descriptor) = names.catalog.get(relation) {
        return own(names, descriptor).map(Class::row);
    }
    if let Some(table) = virtual_table_by_oid(relation) {
        return Some(builtin(table, names).row());
    }
    builtin_index(relation).map(|index| {
        let columns = rows_of("pg_index", 0, index.oid);
        let columns = columns.first().and_then(|row| row.get(2)).cloned();
        let columns = if let Some(Datum::Int2(n)) = columns { n as usize } else { 0 };
        let class = Class { method: BTREE, kind: 'i', columns, ..plain(index.oid, index.name, index.schema) };
        Class { shared: index.shared, ..class }.row()
    })
}

/// A relation with nothing but a name.
fn plain(oid: Oid, name: &str, schema: Oid) -> Class<'_> {
    Class {
        oid,
        name,
        schema,
        row_type: Oid::NONE,
        of_type: Oid::NONE,
        owner: Oid::BOOTSTRAP_ROLE,
        method: Oid::NONE,
        file: Oid::NONE,
        tablespace: None,
        has_index: false,
        shared: false,
        persistence: 'p',
        kind: 'r',
        columns: 0,
        checks: 0,
        rules: false,
        triggers: false,
        populated: true,
        secured: (false, false),
        has_partitions: false,
        bound: None,
        is_index_part: false,
        replica_identity: ReplicaIdentity::default(),
        acl: Datum::Null,
        options: Datum::Null,
    }
}

fn builtin<'a>(table: &'a VirtualTable, names: &Names<'_>) -> Class<'a> {
    Class {
        row_type: table.row_type,
        method: if table.kind == 'r' { HEAP } else { Oid::NONE },
        has_index: table.has_index,
        shared: table.shared,
        kind: table.kind,
        columns: table.columns_in(names.session.postgres_version()).len(),
        rules: table.kind == 'v',
        acl: privilege::acl(names, Some(&builtin_acl(names.catalog, table).to_vec())),
        ..plain(table.oid, table.name, table.schema)
    }
}

fn own<'a>(names: &Names<'_>, descriptor: &'a Descriptor) -> Option<Class<'a>> {
    let catalog = names.catalog;
    Some(match descriptor {
        Descriptor::Table(t) => Class {
            row_type: derived::row_type(t.oid),
            owner: t.owner,
            method: match t.method() {
                _ if t.partitioned.is_some() || t.foreign.is_some() => Oid::NONE,
                sql_syntax::words::TableMethod::Heap => HEAP,
                // Names in `pg_am` are unique, so tables and indexes share the row.
                sql_syntax::words::TableMethod::Btree => BTREE,
            },
            file: file_of(catalog, descriptor),
            tablespace: t.tablespace,
            has_index: catalog.indexes_of(t.oid).next().is_some(),
            persistence: persistence(t),
            columns: t.columns.len(),
            checks: t.checks.len(),
            kind: match (&t.materialized, &t.partitioned) {
                (Some(_), _) => 'm',
                (_, Some(_)) => 'p',
                _ if t.foreign.is_some() => 'f',
                _ => 'r',
            },
            has_partitions: catalog.children(t.oid).next().is_some(),
            bound: partition::bound_shown(names, t),
            replica_identity: t.replica_identity,
            of_type: if t.of_type == Oid::NONE { Oid::NONE } else { derived::row_type(t.of_type) },
            populated: t.materialized.as_ref().is_none_or(|m| m.populated),
            rules: t.materialized.is_some() || catalog.rules_of(t.oid).next().is_some(),
            triggers: has_triggers(catalog, t),
            secured: (t.row_security.enabled, t.row_security.forced),
            acl: privilege::acl(names, t.acl.as_ref()),
            // PostgreSQL has the others in the row of the TOAST table, and rejects a dump that lists them here.
            options: options(&Vec::from_iter(
                t.options.iter().filter(|(name, _)| !name.starts_with("toast.")).cloned(),
            )),
            ..plain(t.oid, &t.name, t.schema)
        },
        Descriptor::Index(i) => Class {
            persistence: catalog.table(i.table).map_or('p', persistence),
            owner: catalog.table(i.table).map_or(Oid::BOOTSTRAP_ROLE, |t| t.owner),
            method: i.method.oid(),
            options: options(&i.options),
            file: file_of(catalog, descriptor),
            tablespace: i.tablespace,
            has_partitions: catalog.index_parts(i).next().is_some(),
            is_index_part: i.parent != Oid::NONE,
            kind: match catalog.table(i.table) {
                Some(TableDescriptor { partitioned: Some(_), .. }) => 'I',
                _ => 'i',
            },
            columns: i.columns.len() + i.include.len(),
            ..plain(i.oid, &i.name, i.schema)
        },
        Descriptor::Sequence(s) => Class {
            owner: s.owner,
            file: file_of(catalog, descriptor),
            kind: 'S',
            persistence: match (s.temporary, s.unlogged) {
                (true, _) => 't',
                (_, true) => 'u',
                _ => 'p',
            },
            columns: 3,
            acl: privilege::acl(names, s.acl.as_ref()),
            ..plain(s.oid, &s.name, s.schema)
        },
        Descriptor::Composite(t) => Class {
            row_type: derived::row_type(t.oid),
            owner: t.owner,
            kind: 'c',
            columns: t.columns.len(),
            ..plain(t.oid, &t.name, t.schema)
        },
        Descriptor::View(v) => Class {
            persistence: if catalog.is_temporary(v.schema) { 't' } else { 'p' },
            row_type: derived::row_type(v.oid),
            owner: v.owner,
            kind: 'v',
            columns: v.columns.len(),
            rules: true,
            triggers: !v.triggers.is_empty(),
            options: options(&v.options),
            acl: privilege::acl(names, v.acl.as_ref()),
            ..plain(v.oid, &v.name, v.schema)
        },
        _ => return None,
    })
}

/// `relfilenode`: another one whenever a relation is rewritten; none where nothing is stored.
pub(crate) fn file_of(catalog: &CatalogSnapshot, relation: &Descriptor) -> Oid {
    match relation {
        Descriptor::Table(table) if table.partitioned.is_none() && table.foreign.is_none() => {
            table.storage_oid()
        }
        Descriptor::Index(index) if catalog.table(index.table).is_some_and(|it| it.partitioned.is_none()) => {
            // An index that was built concurrently uses an OID as its number.
            match index.number {
                number if Oid(number) >= Oid::FIRST_USER => Oid(number),
                number => derived::member(index.oid, number),
            }
        }
        Descriptor::Sequence(sequence) => sequence.oid,
        _ => Oid::NONE,
    }
}

/// Foreign keys are triggers in PostgreSQL, on both sides; psql shows none where this is false.
pub(super) fn has_triggers(catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    !table.triggers.is_empty() || super::key_triggers::has_any(catalog, table)
}

fn persistence(table: &TableDescriptor) -> char {
    match table.persistence {
        Persistence::Permanent => 'p',
        Persistence::Unlogged => 'u',
        Persistence::Temporary => 't',
    }
}

pub(super) fn options(options: &[(String, String)]) -> Datum {
    match options {
        [] => Datum::Null,
        all => texts(all.iter().map(|(name, value)| format!("{name}={value}"))),
    }
}
