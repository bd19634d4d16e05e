//! `pg_description`.

use super::CatalogCx;
use super::cast::PG_CAST;
use super::collation::PG_COLLATION;
use super::depend::{PG_POLICY, PG_REWRITE, PG_STATISTIC_EXT};
use super::event_trigger::PG_EVENT_TRIGGER;
use super::extension::PG_EXTENSION;
use super::operator::PG_OPERATOR;
use super::relation::PG_CLASS;
use super::text_search::{PG_TS_CONFIG, PG_TS_DICT};
use sql_catalog::catalog::builtin::value::{name, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{
    BuiltinClass, CatalogSnapshot, Column, Descriptor, PLPGSQL_EXTENSION, TableDescriptor, TypeDefinition,
};
use sql_types::oid::derived;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) const PG_AUTHID: Oid = Oid(1260);
pub(crate) const PG_DATABASE: Oid = Oid(1262);
pub(crate) const PG_TABLESPACE: Oid = Oid(1213);
pub(crate) const PG_TYPE: Oid = Oid(1247);
pub(crate) const PG_PROC: Oid = Oid(1255);
pub(crate) const PG_CONSTRAINT: Oid = Oid(2606);
pub(crate) const PG_LANGUAGE: Oid = Oid(2612);
pub(crate) const PG_NAMESPACE: Oid = Oid(2615);
pub(crate) const PG_TRIGGER: Oid = Oid(2620);

/// All comments, or those of the object of that OID.
pub(super) fn rows(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    let mut rows = match only {
        Oid::NONE => builtin::rows_in(cx.session.postgres_version(), "pg_description").to_vec(),
        only => builtin::rows_of("pg_description", 0, only),
    };
    // The database's own comments on these two take the place of those that ship.
    let plpgsql = cx.catalog.changed_builtin(BuiltinClass::Extension, PLPGSQL_EXTENSION);
    let is_replaced = |object: Oid| match cx.catalog.get(object).map(|found| &**found) {
        Some(Descriptor::Schema(public)) => public.comment.is_some(),
        _ => object == PLPGSQL_EXTENSION && plpgsql.is_some(),
    };
    rows.retain(
        |row| !matches!(row[0], Datum::Oid(it @ (Oid::PUBLIC | PLPGSQL_EXTENSION)) if is_replaced(it)),
    );
    for cast in cx.catalog.casts().iter().filter(|cast| only == Oid::NONE || only == cast.oid) {
        rows.extend(
            cast.comment.iter().map(|text| vec![oid(cast.oid), oid(PG_CAST), Datum::Int4(0), name(text)]),
        );
    }
    let found = cx.catalog.get(only).or_else(|| cx.catalog.type_descriptor(only));
    let mut objects: Vec<_> = match found {
        Some(found) => vec![found],
        None if only != Oid::NONE && only < Oid::FIRST_USER => {
            plpgsql.and_then(|record| cx.catalog.get(record.oid)).into_iter().collect()
        }
        None if only == Oid::NONE => cx.catalog.objects().collect(),
        // A constraint or trigger is part of its table's descriptor.
        None => holders(cx.catalog, only),
    };
    objects.sort_unstable_by_key(|d| d.oid());
    for descriptor in objects {
        of(descriptor, &mut |class, object, column, comment| {
            if let Some(text) = comment
                && !text.is_empty()
                && (only == Oid::NONE || only == object)
            {
                rows.push(vec![oid(object), oid(class), Datum::Int4(i32::from(column)), name(text)]);
            }
        });
    }
    Ok(rows)
}

/// The descriptors with a comment on an object of that OID. All comments are indexed once for each snapshot.
fn holders(catalog: &CatalogSnapshot, object: Oid) -> Vec<&Arc<Descriptor>> {
    struct Commented(BTreeSet<(Oid, Oid)>);
    let commented = catalog.compiled.get_or_put(Oid::NONE, || {
        let mut all = BTreeSet::new();
        for holder in catalog.objects() {
            of(holder, &mut |_, object, _, comment| {
                all.extend(comment.as_ref().map(|_| (object, holder.oid())))
            });
        }
        Commented(all)
    });
    let holders = commented.0.range((object, Oid::NONE)..=(object, Oid(u32::MAX)));
    holders.filter_map(|(_, holder)| catalog.get(*holder)).collect()
}

/// `pg_shdescription`: comments on roles, databases and tablespaces, which belong to no database. PostgreSQL's own databases keep
/// the comment that they came with until they get another one.
pub fn shared(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |object: Oid, class: Oid, text: &String| vec![oid(object), oid(class), name(text)];
    let own = cx.all(|descriptor| match descriptor {
        Descriptor::Database(d) => d.comment.as_ref().map(|text| row(d.oid, PG_DATABASE, text)),
        Descriptor::Tablespace(t) => t.comment.as_ref().map(|text| row(t.oid, PG_TABLESPACE, text)),
        Descriptor::Role(r) => r.comment.as_ref().map(|text| row(r.oid, PG_AUTHID, text)),
        _ => None,
    });
    let is_own = |came: &&Row| own.iter().any(|row| same(&row[0], &came[0]));
    let mut rows: Vec<Row> =
        builtin::rows("pg_shdescription").iter().filter(|row| !is_own(row)).cloned().collect();
    rows.extend(own);
    Ok(rows)
}

fn same(one: &Datum, other: &Datum) -> bool {
    matches!((one, other), (Datum::Oid(one), Datum::Oid(other)) if one == other)
}

/// Hands over catalog, object, column and comment of everything that a descriptor holds.
fn of(descriptor: &Descriptor, add: &mut dyn FnMut(Oid, Oid, i16, &Option<String>)) {
    match descriptor {
        Descriptor::Table(t) => of_table(t, add),
        Descriptor::View(v) => {
            add(PG_CLASS, v.oid, 0, &v.comment);
            of_columns(v.oid, &v.columns, add);
            v.triggers.iter().for_each(|t| add(PG_TRIGGER, t.oid, 0, &t.comment));
        }
        Descriptor::Composite(t) => {
            add(PG_TYPE, derived::row_type(t.oid), 0, &t.comment);
            of_columns(t.oid, &t.columns, add);
        }
        Descriptor::Index(i) => {
            add(PG_CLASS, i.oid, 0, &i.comment);
            add(PG_CONSTRAINT, i.constraint, 0, &i.constraint_comment);
        }
        Descriptor::Sequence(s) => add(PG_CLASS, s.oid, 0, &s.comment),
        Descriptor::Builtin(b) => add(PG_EXTENSION, b.object, 0, &b.comment),
        Descriptor::Publication(p) => add(super::publication::PG_PUBLICATION, p.oid, 0, &p.comment),
        Descriptor::Schema(s) => add(PG_NAMESPACE, s.oid, 0, &s.comment),
        Descriptor::Extension(e) => add(PG_EXTENSION, e.oid, 0, &e.comment),
        Descriptor::Collation(c) => add(PG_COLLATION, c.oid, 0, &c.comment),
        Descriptor::Rule(r) => add(PG_REWRITE, r.oid, 0, &r.comment),
        Descriptor::OperatorFamily(it) => add(super::operator_family::catalog_of(it), it.oid, 0, &it.comment),
        Descriptor::Operator(o) => add(PG_OPERATOR, o.oid, 0, &o.comment),
        Descriptor::Foreign(it) => add(super::foreign_data::catalog_of(it), it.oid, 0, &it.comment),
        Descriptor::EventTrigger(t) => add(PG_EVENT_TRIGGER, t.oid, 0, &t.comment),
        Descriptor::Subscription(t) => add(sql_catalog::catalog::PG_SUBSCRIPTION, t.oid, 0, &t.comment),
        Descriptor::TextSearchConfiguration(it) => add(PG_TS_CONFIG, it.oid, 0, &it.comment),
        Descriptor::TextSearchDictionary(it) => add(PG_TS_DICT, it.oid, 0, &it.comment),
        Descriptor::Function(f) => add(PG_PROC, f.oid, 0, &f.comment),
        Descriptor::Type(t) => {
            add(PG_TYPE, t.oid, 0, &t.comment);
            if let TypeDefinition::Domain(domain) = &t.definition {
                domain.checks.iter().for_each(|c| add(PG_CONSTRAINT, c.oid, 0, &c.comment));
            }
        }
        Descriptor::Database(_)
        | Descriptor::Role(_)
        | Descriptor::Tablespace(_)
        | Descriptor::ShadowTable(_)
        | Descriptor::Saga(_) => {}
    }
}

fn of_table(table: &TableDescriptor, add: &mut dyn FnMut(Oid, Oid, i16, &Option<String>)) {
    add(PG_CLASS, table.oid, 0, &table.comment);
    of_columns(table.oid, &table.columns, add);
    let keys = table.foreign_keys.iter().map(|k| (k.oid, &k.comment));
    let checks = table.checks.iter().map(|c| (c.oid, &c.comment));
    keys.chain(checks).for_each(|(oid, comment)| add(PG_CONSTRAINT, oid, 0, comment));
    for column in table.live_columns().filter(|it| it.rejects_nulls()) {
        add(
            PG_CONSTRAINT,
            sql_types::oid::derived::not_null(table.oid, column.number),
            0,
            &column.not_null_options.comment,
        );
    }
    table.triggers.iter().for_each(|t| add(PG_TRIGGER, t.oid, 0, &t.comment));
    table.row_security.policies.iter().for_each(|p| add(PG_POLICY, p.oid, 0, &p.comment));
    table.statistics.iter().for_each(|s| add(PG_STATISTIC_EXT, s.oid, 0, &s.comment));
}

fn of_columns(relation: Oid, columns: &[Column], add: &mut dyn FnMut(Oid, Oid, i16, &Option<String>)) {
    columns.iter().for_each(|column| add(PG_CLASS, relation, column.number, &column.comment));
}

/// The comment on an object of a catalog, or on its column.
pub fn find(cx: &CatalogCx<'_>, object: Oid, class: Option<Oid>, column: i32) -> Result<Datum> {
    let matches = |row: &Row| {
        class.is_none_or(|class| matches!(row[1], Datum::Oid(found) if found == class))
            && matches!(row[2], Datum::Int4(found) if found == column)
    };
    let found = rows(cx, object)?.into_iter().find(matches);
    Ok(found.and_then(|mut row| row.pop()).unwrap_or(Datum::Null))
}
