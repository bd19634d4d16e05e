//! `pg_depend`, with the dependencies that clients use: sequences and their columns, defaults, constraints, indexes, and those
//! by which `pg_dump` orders objects.

use super::CatalogCx;
use super::cast::PG_CAST;
use super::collation::PG_COLLATION;
use super::comment::{PG_AUTHID, PG_CONSTRAINT, PG_DATABASE, PG_NAMESPACE, PG_PROC, PG_TRIGGER, PG_TYPE};
use super::constraint::tables;
use super::event_trigger::PG_EVENT_TRIGGER;
use super::expression::{self, StoredExprKind};
use super::extension::PG_EXTENSION;
use super::key_triggers;
use super::operator::PG_OPERATOR;
use super::operator_family::{PG_OPCLASS, PG_OPFAMILY};
use super::publication::{self, PG_PUBLICATION, PG_PUBLICATION_REL};
use super::relation::PG_CLASS;
use super::text_search::{PG_TS_CONFIG, PG_TS_DICT};
use super::views::{bound_view, own_views};
use sql_bind::bind::{TextKind, keys_relied_on, stored_mentions};
use sql_catalog::catalog::builtin::value::{letter, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{
    Bindings, Column, Descriptor, EXTENSION_KEY, ExpressionOwner, ExtensionDescriptor, StoredQuery,
    StoredRowType, TableDescriptor, Trigger, TypeDefinition, UserCastMethod, ViewDescriptor,
    stored_functions, virtual_table,
};
use sql_catalog::privilege;
use sql_catalog::privilege::need::relations_read;
use sql_syntax::words::MemberKind;
use sql_types::oid::derived;
use sql_types::registry::{RangeRow, Registry, extension};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::BTreeSet;

pub(crate) const PG_ATTRDEF: Oid = Oid(2604);
pub(crate) const PG_POLICY: Oid = Oid(3256);
pub(crate) const PG_STATISTIC_EXT: Oid = Oid(3381);
pub(crate) const PG_REWRITE: Oid = Oid(2618);

/// An object: catalog, OID, column or 0.
type Object = (Oid, Oid, i16);

fn row(of: Object, on: Object, kind: char) -> Row {
    vec![
        oid(of.0),
        oid(of.1),
        Datum::Int4(i32::from(of.2)),
        oid(on.0),
        oid(on.1),
        Datum::Int4(i32::from(on.2)),
        letter(kind),
    ]
}

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows("pg_depend").to_vec();
    for descriptor in cx.catalog.objects() {
        if let Descriptor::Sequence(s) = &**descriptor
            && let Some((table, number)) = s.owned_by
        {
            let kind = if cx.catalog.identity_of(s).is_some() { 'i' } else { 'a' };
            rows.push(row((PG_CLASS, s.oid, 0), (PG_CLASS, table, number), kind));
        }
    }
    for descriptor in cx.catalog.objects() {
        rows.extend(made_of(cx, descriptor));
        of_expressions(cx, descriptor, &mut rows);
        of_publications(descriptor, &mut rows);
        match &**descriptor {
            Descriptor::Extension(e) => {
                rows.push(row((PG_EXTENSION, e.oid, 0), (PG_NAMESPACE, e.schema, 0), 'n'));
                rows.extend(members(e));
                let (own, Some(external)) = ((PG_EXTENSION, e.oid, 0), &e.external) else { continue };
                rows.extend(external.requires.iter().map(|it| row(own, (PG_EXTENSION, *it, 0), 'n')));
                let members = external.members.iter().filter_map(|member| {
                    cx.catalog.get(*member).map_or(Some((PG_CAST, *member)), |it| address(it))
                });
                rows.extend(members.map(|(class, member)| row((class, member, 0), own, 'e')));
            }
            Descriptor::View(ViewDescriptor { oid, extension: Some(extension), .. }) => {
                rows.push(row((PG_CLASS, *oid, 0), (PG_EXTENSION, *extension, 0), 'e'));
            }
            Descriptor::Function(f) => {
                let extension = f.extension.map(|extension| (PG_EXTENSION, extension, 0));
                rows.extend(extension.map(|extension| row((PG_PROC, f.oid, 0), extension, 'e')));
                let leads = f.depends_on.iter().map(|extension| (PG_EXTENSION, *extension, 0));
                rows.extend(leads.map(|extension| row((PG_PROC, f.oid, 0), extension, 'x')));
                of_statements(cx, (PG_PROC, f.oid, 0), f.stored_queries(), &mut rows);
            }
            Descriptor::Rule(rule) => {
                rows.push(row((PG_REWRITE, rule.oid, 0), (PG_CLASS, rule.relation, 0), 'a'));
                of_statements(cx, (PG_REWRITE, rule.oid, 0), &rule.queries, &mut rows);
            }
            _ => {}
        }
    }
    for cast in cx.catalog.casts() {
        let function = match cast.method {
            UserCastMethod::Function(function) => Some((PG_PROC, function, 0)),
            _ => None,
        };
        let types = [cast.source, cast.target].map(|ty| (PG_TYPE, ty, 0));
        let needs = types.into_iter().chain(function).filter(|(_, needed, _)| *needed >= Oid::FIRST_USER);
        rows.extend(needs.map(|needed| row((PG_CAST, cast.oid, 0), needed, 'n')));
    }
    for table in tables(cx) {
        let column = |number: i16| (PG_CLASS, table.oid, number);
        let dependency_kind = if table.partition.is_some() { 'a' } else { 'n' };
        rows.extend(table.parents().map(|parent| row(column(0), (PG_CLASS, parent, 0), dependency_kind)));
        if table.of_type != Oid::NONE {
            rows.push(row(column(0), (PG_TYPE, derived::row_type(table.of_type), 0), 'n'));
        }
        for part in table.partitioned.iter().flat_map(|key| &key.columns) {
            rows.extend(
                (part.class >= Oid::FIRST_USER).then(|| row(column(0), (PG_OPCLASS, part.class, 0), 'n')),
            );
            rows.extend(part.expr.is_none().then(|| row(column(part.column), column(0), 'i')));
        }
        of_defaults(table.oid, &table.columns, &mut rows);
        of_policies(cx, table, &mut rows);
        of_keys(cx, table, &mut rows);
        of_row_expressions(cx, table, &mut rows);
    }
    for view in with_rules(cx) {
        of_view(cx, &view, &mut rows);
        of_defaults(view.oid, &view.columns, &mut rows);
        view.triggers.iter().for_each(|trigger| of_trigger(view.oid, trigger, &mut rows));
    }
    Ok(rows)
}

/// Returns the columns that a stored text reads. A whole row depends on none of its columns.
fn columns_in(cx: &CatalogCx<'_>, text: &str, kind: TextKind<'_>) -> BTreeSet<Object> {
    let used = stored_mentions(cx.catalog, text, kind).columns.into_iter();
    used.filter(|it| it.column != 0).map(|it| (PG_CLASS, it.table, it.column)).collect()
}

/// Checks, generated columns, statistics, and the conditions of triggers and publications depend on the columns that they read.
fn of_row_expressions(cx: &CatalogCx<'_>, table: &TableDescriptor, rows: &mut Vec<Row>) {
    let read = |text: &String| columns_in(cx, text, TextKind::Value(Some(table), None));
    let or_table = |columns: BTreeSet<Object>| match columns.is_empty() {
        true => BTreeSet::from([(PG_CLASS, table.oid, 0)]),
        false => columns,
    };
    let mut add = |own: Object, columns: BTreeSet<Object>, kind: char| {
        rows.extend(columns.into_iter().map(|column| row(own, column, kind)));
    };
    for check in &table.checks {
        let (own, columns) = ((PG_CONSTRAINT, check.oid, 0), read(&check.expr));
        add(own, or_table(columns.clone()), 'a');
        add(own, columns, 'n');
    }
    for column in table.live_columns() {
        let own = (PG_ATTRDEF, derived::member(table.oid, column.number as u32), 0);
        add(own, column.generated.iter().flat_map(read).collect(), 'n');
    }
    for statistics in &table.statistics {
        let own = (PG_STATISTIC_EXT, statistics.oid, 0);
        add(own, or_table(statistics.columns.iter().map(|it| (PG_CLASS, table.oid, *it)).collect()), 'a');
        add(own, statistics.expressions.iter().flat_map(read).collect(), 'a');
        add(own, BTreeSet::from([(PG_NAMESPACE, statistics.schema, 0)]), 'n');
    }
    for trigger in &table.triggers {
        let Some(text) = &trigger.condition else { continue };
        add((PG_TRIGGER, trigger.oid, 0), columns_in(cx, text, TextKind::Trigger(table)), 'n');
    }
    for member in &table.publications {
        add((PG_PUBLICATION_REL, member.oid, 0), member.filter.iter().flat_map(read).collect(), 'n');
    }
}

/// Of a table's indexes, keys and triggers. What a partition has from its table belongs to both.
fn of_keys(cx: &CatalogCx<'_>, table: &TableDescriptor, rows: &mut Vec<Row>) {
    let column = |number: i16| (PG_CLASS, table.oid, number);
    let part_of = |own: Object, parent: Oid| match parent {
        Oid::NONE => vec![],
        _ => vec![row(own, (own.0, parent, 0), 'P'), row(own, column(0), 'S')],
    };
    for index in cx.catalog.indexes_of(table.oid) {
        let own = (PG_CLASS, index.oid, 0);
        let constraint = (PG_CONSTRAINT, index.constraint, 0);
        let dependent = if index.constraint == Oid::NONE { own } else { constraint };
        if index.constraint != Oid::NONE {
            rows.push(row(own, constraint, 'i'));
            rows.extend(part_of(
                constraint,
                cx.catalog.index(index.parent).map_or(Oid::NONE, |it| it.constraint),
            ));
        }
        let plain = index.columns.iter().map(|c| c.column).filter(|number| *number != 0);
        let plain = BTreeSet::from_iter(plain.chain(index.include.iter().copied()));
        let plain = if plain.is_empty() { BTreeSet::from([0]) } else { plain };
        rows.extend(plain.into_iter().map(|number| row(dependent, column(number), 'a')));
        let read = |text: &String| {
            let bound = expression::bound(&cx.names(), table, StoredExprKind::Expression, text);
            bound.map(|expr| expression::columns_read(&expr)).unwrap_or_default()
        };
        let of_columns = BTreeSet::from_iter(index.columns.iter().flat_map(|c| &c.expr).flat_map(read));
        let of_texts = of_columns.into_iter().chain(index.predicate.iter().flat_map(read));
        rows.extend(of_texts.map(|number| row(own, column(number), 'a')));
        rows.extend(part_of(own, index.parent));
    }
    let derived = cx.catalog.derived_keys(table);
    for key in table.foreign_keys.iter().chain(derived.iter()) {
        let own = (PG_CONSTRAINT, key.oid, 0);
        rows.extend(key.columns.iter().map(|n| row(own, column(*n), 'a')));
        let parent = |n: i16| (PG_CLASS, key.referenced_table, n);
        rows.extend(key.referenced_columns.iter().map(|n| row(own, parent(*n), 'n')));
        rows.push(row(own, (PG_CLASS, key.referenced_index, 0), 'n'));
    }
    rows.extend(table.foreign_keys.iter().flat_map(|key| part_of((PG_CONSTRAINT, key.oid, 0), key.parent)));
    rows.extend(
        derived.iter().map(|key| row((PG_CONSTRAINT, key.oid, 0), (PG_CONSTRAINT, key.parent, 0), 'i')),
    );
    for (trigger, _) in key_triggers::of_table(cx.catalog, table) {
        let own = (PG_TRIGGER, trigger.oid, 0);
        rows.extend(trigger.constraint.map(|constraint| row(own, (PG_CONSTRAINT, constraint.oid, 0), 'i')));
    }
    for trigger in &table.triggers {
        of_trigger(table.oid, trigger, rows);
        rows.extend(part_of((PG_TRIGGER, trigger.oid, 0), trigger.parent));
    }
}

/// A trigger belongs to its relation and to the one in its FROM, and needs its function and the columns of UPDATE OF.
fn of_trigger(relation: Oid, trigger: &Trigger, rows: &mut Vec<Row>) {
    let own = (PG_TRIGGER, trigger.oid, 0);
    let other = trigger.constraint.as_ref().and_then(|constraint| constraint.referenced);
    rows.extend([relation].into_iter().chain(other).map(|it| row(own, (PG_CLASS, it, 0), 'a')));
    rows.extend(trigger.columns.iter().map(|number| row(own, (PG_CLASS, relation, *number), 'n')));
    rows.extend((trigger.function >= Oid::FIRST_USER).then(|| row(own, (PG_PROC, trigger.function, 0), 'n')));
}

/// A membership belongs to its publication and to its table or schema, and needs the columns that it lists.
fn of_publications(holder: &Descriptor, rows: &mut Vec<Row>) {
    let Some((class, object)) = address(holder) else { return };
    for member in holder.publications() {
        let own = (publication::catalog_of(holder), member.oid, 0);
        rows.extend(
            [(PG_PUBLICATION, member.publication, 0), (class, object, 0)].map(|on| row(own, on, 'a')),
        );
        rows.extend(member.columns.iter().flatten().map(|number| row(own, (class, object, *number), 'n')));
    }
}

/// A stored expression needs the functions that it calls and the objects that it is bound to.
fn of_expressions(cx: &CatalogCx<'_>, descriptor: &Descriptor, rows: &mut Vec<Row>) {
    let mut needs = BTreeSet::new();
    descriptor.for_each_expression(&mut |owner, text| {
        let (class, object) = match owner {
            ExpressionOwner::Object => address(descriptor).unwrap_or((PG_CLASS, descriptor.oid())),
            ExpressionOwner::Default(column) | ExpressionOwner::Generated(column) => {
                (PG_ATTRDEF, derived::member(descriptor.oid(), column as u32))
            }
            ExpressionOwner::Check(oid) => (PG_CONSTRAINT, oid),
            ExpressionOwner::Policy(oid) => (PG_POLICY, oid),
            ExpressionOwner::Trigger(oid) => (PG_TRIGGER, oid),
            ExpressionOwner::Statistics(oid) => (PG_STATISTIC_EXT, oid),
        };
        let bindings = Bindings::of(text);
        let called = stored_functions(text).map(|function| (PG_PROC, function, 0));
        let all = called.chain(bound_to(cx, &bindings.objects, &bindings.row_types));
        // pg_dump cannot order a table after its own row type.
        let all = all.filter(|(_, needed, _)| cx.catalog.defining_object(*needed) != object);
        needs.extend(all.map(|needed| ((class, object, 0), needed)));
    });
    rows.extend(needs.into_iter().map(|(own, needed)| row(own, needed, 'n')));
}

fn bound_to(cx: &CatalogCx<'_>, objects: &[(String, Oid)], row_types: &[StoredRowType]) -> BTreeSet<Object> {
    let class = |oid: Oid| match cx.catalog.get(oid).map(|found| &**found) {
        Some(Descriptor::Composite(_)) => PG_CLASS,
        Some(found) => address(found).map_or(PG_CLASS, |(class, _)| class),
        None if cx.catalog.casts().iter().any(|cast| cast.oid == oid) => PG_CAST,
        None => PG_TYPE,
    };
    let objects = objects.iter().filter(|(key, oid)| *oid != Oid::NONE && !key.starts_with(EXTENSION_KEY));
    let mut all = BTreeSet::from_iter(objects.map(|(_, oid)| (class(*oid), *oid, 0)));
    for row in row_types {
        all.extend(row.used.iter().map(|field| (PG_CLASS, cx.catalog.defining_object(row.oid), *field)));
    }
    all
}

/// The schema, and the user-defined types, collations and functions that an object's definition names.
fn made_of(cx: &CatalogCx<'_>, descriptor: &Descriptor) -> Vec<Row> {
    let own = descriptor.oid();
    let mut rows = vec![];
    if let Some(((class, object), schema)) = address(descriptor).zip(descriptor.schema()) {
        rows.push(row((class, object, 0), (PG_NAMESPACE, schema, 0), 'n'));
    }
    let mut needs = |of: Object, class: Oid, on: Oid, kind: char| {
        if on >= Oid::FIRST_USER {
            rows.push(row(of, (class, on, 0), kind));
        }
    };
    if let Some(parent) = descriptor.foreign_parent().and_then(|it| cx.catalog.foreign(it))
        && let Some((class, _)) = address(descriptor)
    {
        needs((class, own, 0), super::foreign_data::catalog_of(parent), parent.oid, 'n');
    }
    if let Some(columns) = cx.catalog.row_columns(derived::row_type(own)) {
        needs((PG_TYPE, derived::row_array(own), 0), PG_TYPE, derived::row_type(own), 'i');
        for Column { number, ty, .. } in columns.iter().filter(|column| !column.dropped) {
            needs((PG_CLASS, own, *number), PG_TYPE, ty.oid, 'n');
            needs((PG_CLASS, own, *number), PG_COLLATION, ty.collation, 'n');
        }
    }
    match descriptor {
        Descriptor::Table(_) | Descriptor::View(_) => {
            needs((PG_TYPE, derived::row_type(own), 0), PG_CLASS, own, 'i')
        }
        Descriptor::Composite(_) => needs((PG_CLASS, own, 0), PG_TYPE, derived::row_type(own), 'i'),
        Descriptor::Function(function) => {
            let own = (PG_PROC, own, 0);
            BTreeSet::from_iter(function.types()).into_iter().for_each(|ty| needs(own, PG_TYPE, ty, 'n'));
            function.constructor_of.into_iter().for_each(|ty| needs(own, PG_TYPE, ty, 'i'));
            let parts = function.aggregate.iter().flat_map(|aggregate| aggregate.functions());
            parts.for_each(|part| needs(own, PG_PROC, part, 'n'));
        }
        Descriptor::EventTrigger(trigger) => {
            needs((PG_EVENT_TRIGGER, own, 0), PG_PROC, trigger.function, 'n')
        }
        Descriptor::TextSearchConfiguration(configuration) => {
            let dictionaries = BTreeSet::from_iter(configuration.dictionaries());
            dictionaries
                .into_iter()
                .for_each(|dictionary| needs((PG_TS_CONFIG, own, 0), PG_TS_DICT, dictionary, 'n'));
        }
        Descriptor::OperatorFamily(it) => {
            let catalog = super::operator_family::catalog_of(it);
            if let Some(class) = it.class {
                needs((catalog, own, 0), PG_OPFAMILY, class.family, 'a');
                [class.input, class.storage]
                    .into_iter()
                    .for_each(|ty| needs((catalog, own, 0), PG_TYPE, ty, 'n'));
            }
            let (on_holder, on_object) = if it.class.is_some() { ('i', 'n') } else { ('a', 'a') };
            for (listed_in, entry, member) in super::operator_family::members(it) {
                let of_object = if member.kind == MemberKind::Operator { PG_OPERATOR } else { PG_PROC };
                needs((listed_in, entry, 0), catalog, own, on_holder);
                needs((listed_in, entry, 0), of_object, member.object, on_object);
            }
        }
        Descriptor::Operator(operator) => {
            let types = BTreeSet::from([operator.left, operator.right, operator.result]);
            types.into_iter().for_each(|ty| needs((PG_OPERATOR, own, 0), PG_TYPE, ty, 'n'));
            needs((PG_OPERATOR, own, 0), PG_PROC, operator.function, 'n');
        }
        Descriptor::Type(ty) => {
            needs((PG_TYPE, ty.array_oid, 0), PG_TYPE, own, 'i');
            let own = (PG_TYPE, own, 0);
            match (&ty.definition, RangeRow::of_user(ty.oid)) {
                (TypeDefinition::Domain(domain), _) => {
                    needs(own, PG_TYPE, domain.base.oid, 'n');
                    needs(own, PG_COLLATION, domain.base.collation, 'n');
                }
                (TypeDefinition::Range { difference: Some(function), .. }, _) => {
                    needs(own, PG_PROC, *function, 'n')
                }
                (TypeDefinition::Multirange, Some(of)) => needs(own, PG_TYPE, of.range, 'i'),
                _ => {}
            }
        }
        _ => {}
    }
    rows
}

/// The catalogs in which extensions have objects of their own.
const OF_EXTENSIONS: [&str; 9] = [
    "pg_type",
    "pg_proc",
    "pg_am",
    "pg_operator",
    "pg_cast",
    "pg_opfamily",
    "pg_opclass",
    "pg_ts_template",
    "pg_ts_dict",
];

/// What an extension's rows describe belongs to it; an array type to its elements' type.
fn members(extension: &ExtensionDescriptor) -> Vec<Row> {
    let Some(known) = extension::named(&extension.name) else { return vec![] };
    let mut rows = vec![];
    for catalog in OF_EXTENSIONS {
        let class = virtual_table("pg_catalog", catalog).map_or(Oid::NONE, |table| table.oid);
        for object in known.objects_in(catalog) {
            let element = Registry::get().array_element(object).filter(|_| catalog == "pg_type");
            rows.push(match element {
                Some(element) => row((class, object, 0), (class, element, 0), 'i'),
                None => row((class, object, 0), (PG_EXTENSION, extension.oid, 0), 'e'),
            });
        }
    }
    rows
}

/// A default belongs to its column, and needs the sequence that it draws from.
fn of_defaults(relation: Oid, columns: &[Column], rows: &mut Vec<Row>) {
    for c in columns.iter().filter(|c| c.default.is_some() || c.generated.is_some()) {
        let default = (PG_ATTRDEF, derived::member(relation, c.number as u32), 0);
        rows.push(row(
            default,
            (PG_CLASS, relation, c.number),
            if c.generated.is_some() { 'i' } else { 'a' },
        ));
        let sequence = c.default.as_deref().and_then(sequence_of);
        rows.extend(sequence.map(|s| row(default, (PG_CLASS, s, 0), 'n')));
    }
}

/// A policy belongs to its table, and needs the columns that it reads. It needs a relation as a whole if it reads none of its columns.
fn of_policies(cx: &CatalogCx<'_>, table: &TableDescriptor, rows: &mut Vec<Row>) {
    for policy in &table.row_security.policies {
        let own = (PG_POLICY, policy.oid, 0);
        rows.push(row(own, (PG_CLASS, table.oid, 0), 'a'));
        for predicate in policy.using().into_iter().chain(policy.check()) {
            let mut needed = columns_in(cx, predicate.text, TextKind::Policy(table, predicate.relations));
            for relation in predicate.relations {
                if !needed.iter().any(|(_, of, _)| *of == relation.oid) {
                    needed.insert((PG_CLASS, relation.oid, 0));
                }
            }
            rows.extend(needed.into_iter().map(|on| row(own, on, 'n')));
        }
    }
}

/// The sequence whose next value a default is.
fn sequence_of(default: &str) -> Option<Oid> {
    let (oid, _) = default.strip_prefix("nextval('")?.split_once('\'')?;
    oid.parse().ok().map(Oid)
}

/// A view's rule belongs to the view, and needs the relations and columns that the query reads.
fn of_view(cx: &CatalogCx<'_>, view: &ViewDescriptor, rows: &mut Vec<Row>) {
    let rule = (PG_REWRITE, rule_of(view.oid), 0);
    rows.push(row(rule, (PG_CLASS, view.oid, 0), 'i'));
    rows.push(row(rule, (PG_CLASS, view.oid, 0), 'n'));
    let called = BTreeSet::from_iter(view.query.functions.iter().map(|(_, function)| *function));
    rows.extend(called.into_iter().map(|function| row(rule, (PG_PROC, function, 0), 'n')));
    let bound = bound_to(cx, &view.query.types, &view.query.row_types);
    rows.extend(bound.into_iter().map(|needed| row(rule, needed, 'n')));
    let Ok(query) = bound_view(&cx.names(), view) else { return };
    let keys = keys_relied_on(cx.catalog, &query).into_iter().filter_map(|key| cx.catalog.index(key));
    rows.extend(keys.map(|key| row(rule, (PG_CONSTRAINT, key.constraint, 0), 'n')));
    for (relation, columns) in relations_read(cx.catalog, &query) {
        let none = [0];
        let columns = if columns.is_empty() { &none[..] } else { &columns };
        rows.extend(columns.iter().map(|column| row(rule, (PG_CLASS, relation, *column), 'n')));
    }
}

/// A rule, or a function with an unquoted body, needs what its statements name.
fn of_statements(cx: &CatalogCx<'_>, own: Object, queries: &[StoredQuery], rows: &mut Vec<Row>) {
    let mut needed = BTreeSet::new();
    for query in queries {
        needed.extend(query.functions.iter().map(|(_, called)| (PG_PROC, *called, 0)));
        needed.extend(bound_to(cx, &query.types, &query.row_types));
        for relation in &query.relations {
            let columns = if relation.used.is_empty() { &[0][..] } else { &relation.used };
            needed.extend(columns.iter().map(|column| (PG_CLASS, relation.oid, *column)));
        }
    }
    rows.extend(needed.into_iter().map(|needed| row(own, needed, 'n')));
}

/// Views and materialized views.
pub(super) fn with_rules(cx: &CatalogCx<'_>) -> Vec<ViewDescriptor> {
    let materialized = tables(cx).into_iter().filter_map(|table| table.as_view());
    own_views(cx).into_iter().cloned().chain(materialized).collect()
}

/// The rule behind a view has no descriptor of its own.
pub(super) fn rule_of(view: Oid) -> Oid {
    derived::member(view, 0)
}

/// Catalog and OID of an object that has an owner.
pub(super) fn address(descriptor: &Descriptor) -> Option<(Oid, Oid)> {
    let class = match descriptor {
        Descriptor::Table(_) | Descriptor::View(_) | Descriptor::Sequence(_) => PG_CLASS,
        Descriptor::Composite(ty) => return Some((PG_TYPE, derived::row_type(ty.oid))),
        Descriptor::Builtin(it) => return Some((super::changed_builtins::catalog_of(it.class), it.object)),
        Descriptor::Type(_) => PG_TYPE,
        Descriptor::Function(_) => PG_PROC,
        Descriptor::Collation(_) => PG_COLLATION,
        Descriptor::TextSearchConfiguration(_) => PG_TS_CONFIG,
        Descriptor::TextSearchDictionary(_) => PG_TS_DICT,
        Descriptor::Foreign(it) => super::foreign_data::catalog_of(it),
        Descriptor::EventTrigger(_) => PG_EVENT_TRIGGER,
        Descriptor::Subscription(_) => sql_catalog::catalog::PG_SUBSCRIPTION,
        Descriptor::Operator(_) => PG_OPERATOR,
        Descriptor::OperatorFamily(it) => super::operator_family::catalog_of(it),
        Descriptor::Publication(_) => PG_PUBLICATION,
        Descriptor::Rule(_) => PG_REWRITE,
        Descriptor::Schema(_) => PG_NAMESPACE,
        Descriptor::Extension(_) => PG_EXTENSION,
        Descriptor::Database(_) => PG_DATABASE,
        Descriptor::Tablespace(_) => super::comment::PG_TABLESPACE,
        Descriptor::Index(_) | Descriptor::Role(_) | Descriptor::ShadowTable(_) | Descriptor::Saga(_) => {
            return None;
        }
    };
    Some((class, descriptor.oid()))
}

/// `pg_shdepend`: the roles that own databases and the objects of this one, or appear in their privilege lists or policies.
pub(super) fn on_roles(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for descriptor in cx.all(Some) {
        let (Some((class, object)), Some(owned)) = (address(descriptor), privilege::Object::of(descriptor))
        else {
            continue;
        };
        let listed = owned.acl.into_iter().flatten().flat_map(|item| [item.grantee, item.grantor]);
        let roles = BTreeSet::from_iter(listed.chain([owned.owner]).filter(|role| *role >= Oid::FIRST_USER));
        let row = |class: Oid, object: Oid, role: Oid, kind: char| {
            let database = oid(descriptor.database());
            vec![database, oid(class), oid(object), Datum::Int4(0), oid(PG_AUTHID), oid(role), letter(kind)]
        };
        rows.extend(
            roles
                .into_iter()
                .map(|role| row(class, object, role, if role == owned.owner { 'o' } else { 'a' })),
        );
        let Descriptor::Table(table) = descriptor else { continue };
        for policy in &table.row_security.policies {
            let roles = BTreeSet::from_iter(policy.roles.iter().filter(|role| **role >= Oid::FIRST_USER));
            rows.extend(roles.into_iter().map(|role| row(PG_POLICY, policy.oid, *role, 'r')));
        }
    }
    Ok(rows)
}
