//! `pg_attribute` and `pg_attrdef`.

use super::expression::{StoredExprKind, node_tree};
use super::index::class_name;
use super::{CatalogCx, privilege};
use rustc_hash::FxHashMap;
use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::definition::File;
use sql_catalog::catalog::builtin::value::{flag, letter, name, no_letter, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{
    AccessMethod, AclItem, Column, ColumnHints, Descriptor, Identity, IndexDescriptor, TypeDefinition,
    virtual_table_by_oid,
};
use sql_types::oid::derived;
use sql_types::registry::Registry;
use sql_types::registry::table;
use sql_types::types::{Datum, TypeLookup, TypeRef};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result};
use std::sync::OnceLock;

/// PostgreSQL's system columns: name, type, number.
const SYSTEM: [(&str, Oid, i16); 6] = [
    ("tableoid", Oid::OID, -6),
    ("cmax", Oid::CID, -5),
    ("xmax", Oid::XID, -4),
    ("cmin", Oid::CID, -3),
    ("xmin", Oid::XID, -2),
    ("ctid", Oid::TID, -1),
];

/// How values of a type are laid out: length, by value, alignment, storage.
pub(super) fn layout(names: &Names<'_>, ty: Oid) -> (i16, bool, char, char) {
    if let Some(row) = Registry::get().type_by_oid(ty) {
        return (row.len, row.byval, row.align, row.storage);
    }
    if let Some(element) = names.array_element(ty).or_else(|| Some(Registry::get().range(ty)?.element)) {
        let (_, _, align, _) = layout(names, element);
        return (-1, false, if align == 'd' { 'd' } else { 'i' }, 'x');
    }
    match names.catalog.type_by_oid(ty).map(|ty| &ty.definition) {
        Some(TypeDefinition::Enum { .. }) => (4, true, 'i', 'p'),
        Some(TypeDefinition::Domain(domain)) => layout(names, domain.base.oid),
        _ => (-1, false, 'd', 'x'),
    }
}

/// How values of a type are stored unless a column says otherwise: PostgreSQL's code.
pub fn type_storage(names: &Names<'_>, ty: Oid) -> char {
    layout(names, ty).3
}

struct Attribute<'a> {
    relation: Oid,
    name: &'a str,
    ty: TypeRef,
    number: i16,
    not_null: bool,
    has_default: bool,
    identity: Option<Identity>,
    generated: Option<char>,
    dropped: bool,
    acl: Option<&'a Vec<AclItem>>,
    hints: ColumnHints,
}

impl Attribute<'_> {
    fn row(&self, names: &Names<'_>) -> Row {
        let (len, byval, align, storage) = layout(names, self.ty.oid);
        let is_array = names.array_element(self.ty.oid).is_some()
            || Registry::get().array_element(self.ty.oid).is_some();
        vec![
            oid(self.relation),
            name(self.name),
            oid(if self.dropped { Oid::NONE } else { self.ty.oid }),
            Datum::Int4(match self.hints.statistics_target {
                _ if self.number < 0 || self.dropped => 0,
                target => target.map_or(-1, i32::from),
            }),
            Datum::Int2(len),
            Datum::Int2(self.number),
            Datum::Int4(i32::from(is_array && self.number > 0)),
            Datum::Int4(-1),
            Datum::Int4(self.ty.typmod),
            flag(byval),
            letter(align),
            letter(self.hints.storage.unwrap_or(storage)),
            self.hints.compression.map_or_else(no_letter, letter),
            flag(self.not_null),
            flag(self.has_default),
            flag(false),
            match self.identity {
                Some(Identity::Always) => letter('a'),
                Some(Identity::ByDefault) => letter('d'),
                None => no_letter(),
            },
            self.generated.map_or_else(no_letter, letter),
            flag(self.dropped),
            flag(true),
            Datum::Int4(0),
            oid(names.catalog.base_type(self.ty).collation),
            privilege::acl(names, self.acl),
            Datum::Null,
            Datum::Null,
            Datum::Null,
        ]
    }
}

/// The positions of `attislocal`, `attinhcount` and `attoptions`.
const IS_LOCAL: usize = 19;
const ANCESTORS: usize = 20;
const OPTIONS: usize = 23;

/// The columns of all relations, or of one.
pub(super) fn rows(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    let (names, builtin) = (cx.names(), builtin(cx.session.postgres_version()));
    let mut rows = Vec::new();
    if only != Oid::NONE {
        if let Some(descriptor) = cx.catalog.get(only) {
            own(&names, descriptor, &mut rows);
        } else {
            rows.extend(builtin.get(&only).into_iter().flatten().cloned());
        }
        return Ok(rows);
    }
    let mut relations: Vec<Oid> = builtin.keys().copied().collect();
    relations.sort_unstable();
    rows.extend(relations.iter().filter_map(|relation| builtin.get(relation)).flatten().cloned());
    for descriptor in cx.catalog.objects() {
        own(&names, descriptor, &mut rows);
    }
    Ok(rows)
}

fn own(names: &Names<'_>, descriptor: &Descriptor, rows: &mut Vec<Row>) {
    match descriptor {
        Descriptor::Table(t) => {
            system(names, t.oid, &t.system_columns, rows);
            rows.extend(t.columns.iter().map(|c| {
                let mut row = column(names, t.oid, c);
                let parents = names.catalog.parents_with_column(t, &c.name).count();
                (row[IS_LOCAL], row[ANCESTORS]) = (flag(!c.inherited), Datum::Int4(parents as i32));
                row[OPTIONS] = super::relation::options(&c.options);
                row
            }));
        }
        Descriptor::View(v) => rows.extend(v.columns.iter().map(|c| column(names, v.oid, c))),
        Descriptor::Composite(t) => rows.extend(t.columns.iter().map(|c| column(names, t.oid, c))),
        Descriptor::Index(i) => index(names, i, rows),
        Descriptor::Sequence(s) => {
            system(names, s.oid, &[], rows);
            let columns = [("last_value", Oid::INT8), ("log_cnt", Oid::INT8), ("is_called", Oid::BOOL)];
            for (at, (name, ty)) in (1..).zip(columns) {
                rows.push(plain(s.oid, name, TypeRef::of(ty), at, true).row(names));
            }
        }
        _ => {}
    }
}

fn plain(relation: Oid, name: &str, ty: TypeRef, number: i16, not_null: bool) -> Attribute<'_> {
    Attribute {
        relation,
        name,
        ty,
        number,
        not_null,
        has_default: false,
        identity: None,
        generated: None,
        dropped: false,
        acl: None,
        hints: ColumnHints::default(),
    }
}

fn system(names: &Names<'_>, relation: Oid, granted: &[Column], rows: &mut Vec<Row>) {
    for (name, ty, number) in SYSTEM {
        let mut attribute = plain(relation, name, TypeRef::of(ty), number, true);
        attribute.acl = granted.iter().find(|it| it.number == number).and_then(|it| it.acl.as_ref());
        rows.push(attribute.row(names));
    }
}

fn column(names: &Names<'_>, relation: Oid, c: &Column) -> Row {
    let dropped = format!("........pg.dropped.{}........", c.number);
    Attribute {
        relation,
        name: if c.dropped { &dropped } else { &c.name },
        ty: c.ty,
        number: c.number,
        not_null: !c.dropped
            && (c.not_null || (c.rejects_nulls() && names.session.behavior().has_not_null_constraints)),
        has_default: !c.dropped && (c.default.is_some() || c.generated.is_some()),
        identity: c.identity.filter(|_| !c.dropped),
        generated: (c.generated.is_some() && !c.dropped).then_some(if c.is_virtual {
            names.session.behavior().virtual_column_code
        } else {
            's'
        }),
        dropped: c.dropped,
        acl: c.acl.as_ref(),
        hints: c.hints,
    }
    .row(names)
}

fn index(names: &Names<'_>, index: &IndexDescriptor, rows: &mut Vec<Row>) {
    let Some(table) = names.catalog.table(index.table) else { return };
    let keys = index.columns.iter().map(|c| (c.column, c.expr_type, c.class));
    let all = keys.chain(index.include.iter().map(|number| (*number, None, Oid::NONE)));
    for ((at, (number, expr_type, class)), name) in (1..).zip(all).zip(index.column_names(table)) {
        let ty = expr_type.or_else(|| table.column(number).map(|column| column.ty));
        // What a GIN index holds of a document is text, or hashes of paths.
        let ty = match (index.method, ty) {
            (AccessMethod::Gin, _) if class_name(class).as_deref() == Some("jsonb_path_ops") => {
                TypeRef::of(Oid::INT4)
            }
            (AccessMethod::Gin, Some(ty)) if ty.oid == Oid::JSONB => TypeRef::of(Oid::TEXT),
            (AccessMethod::Gin, Some(ty)) => match Registry::get().array_element(ty.oid) {
                Some(element) => TypeRef::of(element),
                None => ty,
            },
            (_, ty) => ty.unwrap_or(TypeRef::of(Oid::TEXT)),
        };
        let mut column = plain(index.oid, &name, ty, at, false);
        let target = index.statistics_targets.iter().find(|(place, _)| *place == at);
        column.hints.statistics_target = target.map(|(_, target)| *target);
        rows.push(column.row(names));
    }
}

/// The columns of the built-in relations, their indexes included.
fn builtin(version: PostgresVersion) -> &'static FxHashMap<Oid, Vec<Row>> {
    static ROWS: [OnceLock<FxHashMap<Oid, Vec<Row>>>; 2] = [const { OnceLock::new() }; 2];
    ROWS[version as usize].get_or_init(|| {
        let mut all: FxHashMap<Oid, Vec<Row>> = FxHashMap::default();
        let file = File::open("pg_attribute");
        let number = |row: &_, column| file.text(row, column).parse::<i32>().unwrap_or(0);
        let replaced: Vec<Oid> = file.added_rows(version).map(|row| file.oid(&row, "attrelid")).collect();
        let is_kept = |row: &table::Row| !replaced.contains(&file.oid(row, "attrelid"));
        for row in file.rows().filter(is_kept).chain(file.added_rows(version)) {
            let relation = file.oid(&row, "attrelid");
            let one = |column| letter(file.text(&row, column).chars().next().unwrap_or('\0'));
            let yes = |column| flag(file.text(&row, column) == "t");
            let attnum = number(&row, "attnum");
            all.entry(relation).or_default().push(vec![
                oid(relation),
                name(file.text(&row, "attname")),
                oid(file.oid(&row, "atttypid")),
                Datum::Int4(if attnum < 0 { 0 } else { -1 }),
                Datum::Int2(number(&row, "attlen") as i16),
                Datum::Int2(attnum as i16),
                Datum::Int4(number(&row, "attndims")),
                Datum::Int4(-1),
                Datum::Int4(number(&row, "atttypmod")),
                yes("attbyval"),
                one("attalign"),
                one("attstorage"),
                no_letter(),
                yes("attnotnull"),
                flag(false),
                flag(false),
                no_letter(),
                no_letter(),
                flag(false),
                flag(true),
                Datum::Int4(0),
                oid(file.oid(&row, "attcollation")),
                Datum::Null,
                Datum::Null,
                Datum::Null,
                Datum::Null,
            ]);
        }
        for row in builtin::rows("pg_index") {
            let (Some(Datum::Oid(index)), Some(Datum::Oid(table)), Some(Datum::Array(keys))) =
                (row.first(), row.get(1), row.get(15))
            else {
                continue;
            };
            let Some(table) = virtual_table_by_oid(*table) else { continue };
            let columns = all.get(&table.oid).cloned().unwrap_or_default();
            for (at, key) in (1..).zip(&keys.items) {
                let Datum::Int2(key) = key else { continue };
                let Some(key) = table.columns.iter().find(|column| column.number == *key) else { continue };
                let found = columns.iter().find(|c| matches!(&c[1], Datum::Text(name) if name == key.name));
                let Some(mut row) = found.cloned() else { continue };
                row[0] = oid(*index);
                row[5] = Datum::Int2(at);
                row[13] = flag(false);
                all.entry(*index).or_default().push(row);
            }
        }
        all
    })
}

/// `pg_attrdef`: the defaults and generation expressions of all tables, or of one.
pub(super) fn defaults(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    let relations = match only {
        Oid::NONE => cx.all(Some),
        _ => Vec::from_iter(cx.catalog.get(only).map(|object| &**object)),
    };
    let mut rows = Vec::new();
    for table in relations.into_iter().filter_map(|object| object.as_table()) {
        for column in table.live_columns() {
            let text = column.default.as_ref().or(column.generated.as_ref());
            let Some(text) = text else { continue };
            rows.push(vec![
                oid(derived::member(table.oid, column.number as u32)),
                oid(table.oid),
                Datum::Int2(column.number),
                node_tree(StoredExprKind::Column(column.number), text),
            ]);
        }
    }
    Ok(rows)
}
