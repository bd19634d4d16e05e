//! `pg_constraint`.

use super::CatalogCx;
use super::expression::{self, StoredExprKind, Style, node_tree};
use sql_catalog::catalog::builtin::value::{flag, letter, name, named, oid, oids, smallints};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{
    CatalogSnapshot, CheckConstraint, Descriptor, ForeignKey, IndexDescriptor, NotNull, ReferentialAction,
    TableDescriptor, TypeDefinition, virtual_table,
};
use sql_syntax::words::Deferral;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;

/// The position of `confrelid`.
pub(super) const REFERENCED: usize = 11;

struct Constraint<'a> {
    oid: Oid,
    name: &'a str,
    table: &'a TableDescriptor,
    kind: char,
    validated: bool,
    index: Oid,
    no_inherit: bool,
    columns: Datum,
    expr: Datum,
    deferral: Deferral,
    /// Of an exclusion constraint.
    operators: &'a [Oid],
    foreign: Option<&'a ForeignKey>,
    not_null: Option<&'a NotNull<'a>>,
}

impl Constraint<'_> {
    fn row(self, cx: &CatalogCx<'_>) -> Row {
        let key = self.foreign;
        let parent = match self.kind {
            'f' => key.map(|key| key.parent),
            _ => cx
                .catalog
                .index(self.index)
                .and_then(|index| Some(cx.catalog.index(index.parent)?.constraint)),
        };
        let parent = parent.unwrap_or(Oid::NONE);
        let check = self.table.checks.iter().find(|check| check.oid == self.oid);
        let (is_local, givers) = match check {
            Some(check) => {
                (!check.inherited, cx.catalog.parents_with_check(self.table, &check.name).count() as i32)
            }
            None if let Some(it) = self.not_null => (it.is_local(), it.parents as i32),
            None => (parent == Oid::NONE, i32::from(parent != Oid::NONE)),
        };
        let action = |action: fn(&ForeignKey) -> char| letter(key.map_or(' ', action));
        let operators = match key {
            Some(key) => oids(key.columns.iter().filter_map(|n| equality(cx.catalog, self.table, *n))),
            None => Datum::Null,
        };
        let referenced = key.and_then(|key| cx.catalog.table(key.referenced_table).map(|t| (t, key)));
        let parents = match referenced {
            Some((t, key)) => oids(key.referenced_columns.iter().filter_map(|n| equality(cx.catalog, t, *n))),
            None => Datum::Null,
        };
        vec![
            oid(self.oid),
            name(self.name),
            oid(self.table.schema),
            letter(self.kind),
            flag(self.deferral.is_deferrable()),
            flag(self.deferral == Deferral::Initially),
            flag(self.validated),
            oid(self.table.oid),
            oid(Oid::NONE),
            oid(self.index),
            oid(parent),
            oid(key.map_or(Oid::NONE, |k| k.referenced_table)),
            action(|k| action_letter(k.on_update)),
            action(|k| action_letter(k.on_delete)),
            action(|k| if k.match_full { 'f' } else { 's' }),
            flag(is_local),
            Datum::Int4(givers),
            flag(self.no_inherit),
            self.columns,
            key.map_or(Datum::Null, |k| smallints(k.referenced_columns.iter().copied())),
            parents.clone(),
            parents,
            operators,
            key.filter(|k| !k.set_columns.is_empty())
                .map_or(Datum::Null, |k| smallints(k.set_columns.iter().copied())),
            if self.operators.is_empty() { Datum::Null } else { oids(self.operators.iter().copied()) },
            self.expr,
            // PostgreSQL 18 has these: `conenforced`, `coninhcount` and `conperiod`.
            flag(!(check.is_some_and(|it| it.not_enforced) || key.is_some_and(|it| it.not_enforced))),
            Datum::Int2(givers as i16),
            flag(cx.catalog.index(self.index).is_some_and(|index| index.without_overlaps)),
        ]
    }
}

fn action_letter(action: ReferentialAction) -> char {
    match action {
        ReferentialAction::NoAction => 'a',
        ReferentialAction::Restrict => 'r',
        ReferentialAction::Cascade => 'c',
        ReferentialAction::SetNull => 'n',
        ReferentialAction::SetDefault => 'd',
    }
}

fn equality(catalog: &CatalogSnapshot, table: &TableDescriptor, number: i16) -> Option<Oid> {
    let ty = table.column(number)?.ty.oid;
    Registry::get().default_btree_opclass(catalog.class_type(ty)).map(|class| class.eq)
}

/// The constraints of all tables, or of one.
pub(super) fn rows(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    if only != Oid::NONE && only < Oid::FIRST_USER {
        return Ok(builtin::rows_of("pg_constraint", 7, only));
    }
    let mut rows = vec![];
    if only != Oid::NONE {
        cx.catalog.table(only).into_iter().for_each(|table| of_table(cx, table, &mut rows));
        return Ok(rows);
    }
    let holders = holders(cx);
    rows.extend(cx.wanted(builtin::rows("pg_constraint")));
    holders.iter().filter_map(|oid| cx.catalog.table(*oid)).for_each(|table| of_table(cx, table, &mut rows));
    of_domains(cx, &holders, &mut rows);
    Ok(rows)
}

/// The constraints of the tables with a foreign key to a table, or to one that it is a partition of.
pub(super) fn with_keys_to(cx: &CatalogCx<'_>, table: &TableDescriptor) -> Vec<Row> {
    let targets = cx.catalog.partitioned_above(table).map(|above| above.oid).chain([table.oid]);
    let holders: BTreeSet<Oid> =
        targets.flat_map(|oid| cx.catalog.referencing(oid)).map(|it| it.oid).collect();
    let mut rows = vec![];
    holders.iter().filter_map(|oid| cx.catalog.table(*oid)).for_each(|table| of_table(cx, table, &mut rows));
    rows
}

/// The objects that may have a wanted constraint.
fn holders(cx: &CatalogCx<'_>) -> BTreeSet<Oid> {
    let Some(name) = cx.name else { return cx.catalog.objects().map(|object| object.oid()).collect() };
    let holder =
        |object: &Descriptor| cx.catalog.index(object.oid()).map_or(object.oid(), |index| index.table);
    let with_derived_keys = cx.catalog.referencing_parents().map(|table| table.oid);
    cx.catalog.objects_by_name(name).map(holder).chain(with_derived_keys).collect()
}

fn of_domains(cx: &CatalogCx<'_>, among: &BTreeSet<Oid>, rows: &mut Vec<Row>) {
    let Some(view) = virtual_table("pg_catalog", "pg_constraint") else { return };
    for ty in among.iter().filter_map(|oid| cx.catalog.type_by_oid(*oid)) {
        let TypeDefinition::Domain(domain) = &ty.definition else { continue };
        let checks = domain.checks.iter().map(|check| {
            let condition = expression::domain_check(&cx.names(), domain, &check.expr, Style::Plain);
            (check.oid, name(&check.name), 'c', !check.not_valid, name(condition))
        });
        let not_null =
            domain.not_null_constraint(&ty.name).filter(|_| cx.session.behavior().has_not_null_constraints);
        let not_null = not_null.map(|called| {
            (sql_types::oid::derived::not_null(ty.oid, 1), name(called), 'n', true, Datum::Null)
        });
        for (own, called, kind, is_valid, condition) in not_null.into_iter().chain(checks) {
            let none = || oid(Oid::NONE);
            let known = [
                ("oid", oid(own)),
                ("conname", called),
                ("connamespace", oid(ty.schema)),
                ("contype", letter(kind)),
                ("condeferrable", flag(false)),
                ("condeferred", flag(false)),
                ("convalidated", flag(is_valid)),
                ("conrelid", none()),
                ("contypid", oid(ty.oid)),
                ("conindid", none()),
                ("conparentid", none()),
                ("confrelid", none()),
                ("confupdtype", letter(' ')),
                ("confdeltype", letter(' ')),
                ("confmatchtype", letter(' ')),
                ("conislocal", flag(true)),
                ("coninhcount", Datum::Int4(0)),
                ("connoinherit", flag(false)),
                ("conbin", condition),
            ];
            rows.push(named(view, &known));
        }
    }
}

/// All tables, by OID.
pub(super) fn tables<'a>(cx: &CatalogCx<'a>) -> Vec<&'a TableDescriptor> {
    cx.all(|d| if let Descriptor::Table(table) = d { Some(table) } else { None })
}

fn of_table(cx: &CatalogCx<'_>, table: &TableDescriptor, rows: &mut Vec<Row>) {
    let start = rows.len();
    for index in cx.catalog.indexes_of(table.oid).filter(|i| i.constraint != Oid::NONE) {
        rows.push(of_index(cx, table, index).row(cx));
    }
    for check in &table.checks {
        rows.push(of_check(cx, table, check).row(cx));
    }
    if cx.session.behavior().has_not_null_constraints {
        rows.extend(cx.catalog.not_nulls(table).iter().map(|it| of_not_null(table, it).row(cx)));
    }
    let derived = cx.catalog.derived_keys(table);
    for key in table.foreign_keys.iter().chain(derived.iter()) {
        let constraint = Constraint {
            oid: key.oid,
            name: &key.name,
            table,
            kind: 'f',
            validated: !key.not_valid,
            index: key.referenced_index,
            no_inherit: key.parent == Oid::NONE && table.partitioned.is_none(),
            columns: smallints(key.columns.iter().copied()),
            expr: Datum::Null,
            deferral: key.deferral(),
            operators: &[],
            foreign: Some(key),
            not_null: None,
        };
        rows.push(constraint.row(cx));
    }
    for trigger in &table.triggers {
        let Some(constraint) = &trigger.constraint else { continue };
        let constraint = Constraint {
            oid: constraint.oid,
            name: &trigger.name,
            table,
            kind: 't',
            validated: true,
            index: Oid::NONE,
            no_inherit: true,
            columns: Datum::Null,
            expr: Datum::Null,
            deferral: constraint.deferral,
            operators: &[],
            foreign: None,
            not_null: None,
        };
        rows.push(constraint.row(cx));
    }
    rows[start..].sort_by_key(|row| match row.first() {
        Some(Datum::Oid(oid)) => *oid,
        _ => Oid::NONE,
    });
}

fn of_not_null<'a>(table: &'a TableDescriptor, not_null: &'a NotNull<'_>) -> Constraint<'a> {
    Constraint {
        oid: not_null.oid,
        name: &not_null.name,
        table,
        kind: 'n',
        validated: not_null.column.not_null,
        index: Oid::NONE,
        no_inherit: not_null.column.not_null_options.no_inherit,
        columns: smallints([not_null.column.number]),
        expr: Datum::Null,
        deferral: Deferral::Never,
        operators: &[],
        foreign: None,
        not_null: Some(not_null),
    }
}

fn of_index<'a>(
    cx: &CatalogCx<'_>,
    table: &'a TableDescriptor,
    index: &'a IndexDescriptor,
) -> Constraint<'a> {
    Constraint {
        oid: index.constraint,
        name: &index.name,
        table,
        kind: match (
            index.exclusion.is_empty() || index.without_overlaps && cx.session.behavior().has_temporal_keys,
            index.primary,
        ) {
            (true, true) => 'p',
            (true, false) => 'u',
            (false, _) => 'x',
        },
        validated: true,
        index: index.oid,
        no_inherit: index.parent == Oid::NONE,
        columns: smallints(index.columns.iter().map(|c| c.column)),
        expr: Datum::Null,
        deferral: index.deferral,
        operators: &index.exclusion,
        foreign: None,
        not_null: None,
    }
}

fn of_check<'a>(
    cx: &CatalogCx<'_>,
    table: &'a TableDescriptor,
    check: &'a CheckConstraint,
) -> Constraint<'a> {
    let columns = match expression::bound(&cx.names(), table, StoredExprKind::Predicate, &check.expr) {
        Ok(expr) => smallints(expression::columns_read(&expr)),
        Err(_) => Datum::Null,
    };
    Constraint {
        oid: check.oid,
        name: &check.name,
        table,
        kind: 'c',
        validated: !check.not_valid,
        index: Oid::NONE,
        no_inherit: check.no_inherit,
        columns,
        expr: node_tree(StoredExprKind::Predicate, &check.expr),
        deferral: Deferral::Never,
        operators: &[],
        foreign: None,
        not_null: None,
    }
}
