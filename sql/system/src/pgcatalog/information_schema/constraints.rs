//! The views of constraints.

use sql_catalog::catalog::NotNull;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, optional, yes};
use sql_catalog::catalog::{
    CheckConstraint, ForeignKey, IndexDescriptor, ReferentialAction, TableDescriptor,
};
use sql_syntax::words::Deferral;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;

use super::types::all_domains;
use super::{all_tables, database, owns, sees_constraints};
use crate::pgcatalog::CatalogCx;
use crate::pgcatalog::deparse;
use crate::pgcatalog::expression::{self, StoredExprKind, Style};

/// What PostgreSQL 15 names a NOT NULL here: it is no constraint of its own.
fn not_null_name(cx: &CatalogCx<'_>, table: &TableDescriptor, not_null: &NotNull<'_>) -> String {
    match cx.session.behavior().has_not_null_constraints {
        true => not_null.name.clone(),
        false => format!("{}_{}_{}_not_null", table.schema, table.oid, not_null.column.number),
    }
}

/// Primary keys and unique constraints: the standard knows no others over an index.
fn constraint_indexes<'a>(
    cx: &CatalogCx<'a>,
    table: &TableDescriptor,
) -> impl Iterator<Item = &'a IndexDescriptor> {
    let indexes = cx.catalog.indexes_of(table.oid);
    indexes.filter(|index| {
        index.constraint != Oid::NONE && (index.exclusion.is_empty() || index.without_overlaps)
    })
}

fn schema(cx: &CatalogCx<'_>, table: &TableDescriptor) -> Datum {
    optional(cx.names().schema(table.schema))
}

pub(in crate::pgcatalog) fn table_constraints(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for table in all_tables(cx).into_iter().filter(|t| sees_constraints(cx, t)) {
        let mut add = |constraint: Datum,
                       kind: &str,
                       (deferrable, deferred): (bool, bool),
                       enforced: bool,
                       nulls_distinct| {
            rows.push(vec![
                database(cx),
                schema(cx, table),
                constraint,
                database(cx),
                schema(cx, table),
                name(&table.name),
                name(kind),
                yes(deferrable),
                yes(deferred),
                yes(enforced),
                nulls_distinct,
            ]);
        };
        for index in constraint_indexes(cx, table) {
            let (kind, nulls_distinct) = match index.primary {
                true => ("PRIMARY KEY", Datum::Null),
                false => ("UNIQUE", yes(!index.nulls_not_distinct)),
            };
            let deferral = index.deferral;
            let timing = (deferral.is_deferrable(), deferral == Deferral::Initially);
            add(name(&index.name), kind, timing, true, nulls_distinct);
        }
        for key in &table.foreign_keys {
            add(
                name(&key.name),
                "FOREIGN KEY",
                (key.deferrable, key.initially_deferred),
                !key.not_enforced,
                Datum::Null,
            );
        }
        for check in &table.checks {
            add(name(&check.name), "CHECK", (false, false), !check.not_enforced, Datum::Null);
        }
        for not_null in cx.catalog.not_nulls(table) {
            add(name(not_null_name(cx, table, &not_null)), "CHECK", (false, false), true, Datum::Null);
        }
    }
    Ok(rows)
}

pub(in crate::pgcatalog) fn key_column_usage(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for table in all_tables(cx).into_iter().filter(|t| sees_constraints(cx, t)) {
        let mut add = |constraint: &str, column: i16, position: usize, unique: Option<usize>| {
            let count = |n: usize| Datum::Int4(i32::try_from(n).unwrap_or(i32::MAX));
            rows.push(vec![
                database(cx),
                schema(cx, table),
                name(constraint),
                database(cx),
                schema(cx, table),
                name(&table.name),
                optional(table.column(column).map(|c| &c.name)),
                count(position),
                unique.map_or(Datum::Null, count),
            ]);
        };
        for index in constraint_indexes(cx, table) {
            for (at, column) in (1..).zip(&index.columns) {
                add(&index.name, column.column, at, None);
            }
        }
        for key in &table.foreign_keys {
            let index = cx.catalog.index(key.referenced_index);
            for (at, (own, parent)) in (1..).zip(key.columns.iter().zip(&key.referenced_columns)) {
                let unique = index.and_then(|i| i.columns.iter().position(|c| c.column == *parent));
                add(&key.name, *own, at, unique.map(|at| at + 1));
            }
        }
    }
    Ok(rows)
}

/// One row per column that a constraint relies on: its own for keys and checks, the referenced ones for
/// a foreign key. Only owned tables show.
pub(in crate::pgcatalog) fn constraint_column_usage(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for table in all_tables(cx) {
        let mut add = |of: &TableDescriptor, columns: &[i16], constraint: &str| {
            if !owns(cx, of.owner) {
                return;
            }
            for column in columns.iter().filter_map(|n| of.column(*n)) {
                rows.push(vec![
                    database(cx),
                    schema(cx, of),
                    name(&of.name),
                    name(&column.name),
                    database(cx),
                    schema(cx, table),
                    name(constraint),
                ]);
            }
        };
        for index in constraint_indexes(cx, table) {
            let columns: Vec<i16> = index.columns.iter().map(|c| c.column).collect();
            add(table, &columns, &index.name);
        }
        for check in &table.checks {
            let read = expression::bound(&cx.names(), table, StoredExprKind::Predicate, &check.expr)?;
            add(table, &expression::columns_read(&read), &check.name);
        }
        if cx.session.behavior().has_not_null_constraints {
            for not_null in cx.catalog.not_nulls(table) {
                add(table, &[not_null.column.number], &not_null.name);
            }
        }
        for key in &table.foreign_keys {
            if let Some(parent) = cx.catalog.table(key.referenced_table) {
                add(parent, &key.referenced_columns, &key.name);
            }
        }
    }
    Ok(rows)
}

pub(in crate::pgcatalog) fn constraint_table_usage(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for table in all_tables(cx) {
        let mut add = |of: &TableDescriptor, constraint: &str| {
            if owns(cx, of.owner) {
                let (of_schema, own_schema) = (schema(cx, of), schema(cx, table));
                rows.push(vec![
                    database(cx),
                    of_schema,
                    name(&of.name),
                    database(cx),
                    own_schema,
                    name(constraint),
                ]);
            }
        };
        for index in constraint_indexes(cx, table) {
            add(table, &index.name);
        }
        for key in &table.foreign_keys {
            if let Some(parent) = cx.catalog.table(key.referenced_table) {
                add(parent, &key.name);
            }
        }
    }
    Ok(rows)
}

fn rule(action: ReferentialAction) -> &'static str {
    match action {
        ReferentialAction::NoAction => "NO ACTION",
        ReferentialAction::Restrict => "RESTRICT",
        ReferentialAction::Cascade => "CASCADE",
        ReferentialAction::SetNull => "SET NULL",
        ReferentialAction::SetDefault => "SET DEFAULT",
    }
}

pub(in crate::pgcatalog) fn referential_constraints(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |table: &TableDescriptor, key: &ForeignKey| {
        // A unique index that no constraint owns has no name here.
        let unique = cx.catalog.index(key.referenced_index).filter(|i| i.constraint != Oid::NONE);
        vec![
            database(cx),
            schema(cx, table),
            name(&key.name),
            if unique.is_some() { database(cx) } else { Datum::Null },
            optional(unique.and_then(|i| cx.catalog.get(i.schema)).map(|s| s.name())),
            optional(unique.map(|i| &i.name)),
            name(if key.match_full { "FULL" } else { "NONE" }),
            name(rule(key.on_update)),
            name(rule(key.on_delete)),
        ]
    };
    let tables = all_tables(cx).into_iter().filter(|t| sees_constraints(cx, t));
    Ok(tables.flat_map(|t| t.foreign_keys.iter().map(move |key| row(t, key))).collect())
}

pub(in crate::pgcatalog) fn check_constraints(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (names, behavior) = (cx.names(), cx.session.behavior());
    let clause = |condition: String, check: &CheckConstraint| match behavior.shows_bare_check_clauses {
        true => condition,
        false => deparse::checked(condition, check).replacen("CHECK ", "", 1),
    };
    let mut all = Vec::new();
    for table in all_tables(cx).into_iter().filter(|t| owns(cx, t.owner)) {
        for check in &table.checks {
            let condition =
                expression::shown(&names, table, StoredExprKind::Predicate, &check.expr, Style::Plain);
            all.push((table.schema, check.name.clone(), clause(condition, check)));
        }
        for not_null in cx.catalog.not_nulls(table) {
            let clause = format!("{} IS NOT NULL", not_null.column.name);
            all.push((table.schema, not_null_name(cx, table, &not_null), clause));
        }
    }
    for (ty, domain) in all_domains(cx).into_iter().filter(|(ty, _)| owns(cx, ty.owner)) {
        for check in &domain.checks {
            let condition = expression::domain_check(&names, domain, &check.expr, Style::Plain);
            all.push((ty.schema, check.name.clone(), clause(condition, check)));
        }
        let not_null = domain.not_null_constraint(&ty.name).filter(|_| behavior.has_not_null_constraints);
        all.extend(not_null.map(|constraint| (ty.schema, constraint, "VALUE IS NOT NULL".to_owned())));
    }
    let mut seen = BTreeSet::new();
    all.retain(|row| behavior.shows_bare_check_clauses || seen.insert(row.clone()));
    let row = |(schema, constraint, clause): (Oid, String, String)| {
        vec![database(cx), optional(names.schema(schema)), name(constraint), name(clause)]
    };
    Ok(all.into_iter().map(row).collect())
}
