//! The messages of DROP about objects and their dependents.

use super::{Dependent, Object, column_type, through_array};
use crate::ddl::extension::member::as_object;
use sql_bind::bind::{Names, function_shown};
use sql_catalog::catalog::{Descriptor, PLPGSQL_EXTENSION};
use sql_runtime::access::ExecContext;
use sql_system::pgcatalog::class_shown;
use sql_types::oid::derived;
use sql_types::quote::quote_identifier;
use sql_types::types::TypeLookup;
use sql_types::{Oid, SqlError, SqlState};
use std::collections::HashSet;

/// Lines of an error's detail; a note shows how many more there are.
const MAX_LINES: usize = 100;

/// An object as messages name it.
pub(in crate::ddl) fn describe(names: &Names<'_>, object: Object) -> String {
    let relation = |oid| names.relation_shown(oid).unwrap_or_default();
    let kind = |oid| if names.catalog.view(oid).is_some() { "view" } else { "table" };
    let column = |table: Oid, number: i16| {
        let columns = names.catalog.row_columns(derived::row_type(table)).unwrap_or_default();
        let column = columns.iter().find(|c| c.number == number).map_or("", |c| &c.name);
        let of = if names.catalog.composite(table).is_some() { "composite type" } else { kind(table) };
        format!("column {column} of {of} {}", relation(table))
    };
    match object {
        Object::Whole(PLPGSQL_EXTENSION) => "extension plpgsql".to_owned(),
        Object::Whole(oid) => match names.catalog.get(oid).map(|d| &**d) {
            Some(Descriptor::Schema(schema)) => format!("schema {}", quote_identifier(&schema.name)),
            Some(Descriptor::Type(_)) => format!("type {}", names.format_type(oid, -1)),
            Some(Descriptor::Composite(_)) => {
                format!("type {}", names.format_type(derived::row_type(oid), -1))
            }
            Some(Descriptor::Function(function)) => {
                let types = function.args.iter().map(|arg| names.format_type(arg.ty.oid, -1));
                let types = types.collect::<Vec<_>>().join(",");
                format!("function {}({types})", function_shown(names, function))
            }
            Some(Descriptor::Publication(it)) => format!("publication {}", it.name),
            Some(Descriptor::Extension(extension)) => format!("extension {}", extension.name),
            Some(Descriptor::Operator(_)) => {
                format!("operator {}", names.reg_output(Oid::REGOPERATOR, oid).unwrap_or_default())
            }
            Some(Descriptor::Rule(rule)) => {
                format!("rule {} on {} {}", rule.name, kind(rule.relation), relation(rule.relation))
            }
            Some(Descriptor::Foreign(it)) => format!("{} {}", it.word(), it.name),
            Some(Descriptor::EventTrigger(trigger)) => format!("event trigger {}", trigger.name),
            Some(Descriptor::Subscription(it)) => format!("subscription {}", it.name),
            Some(Descriptor::TextSearchConfiguration(_)) => {
                format!(
                    "text search configuration {}",
                    names.reg_output(Oid::REGCONFIG, oid).unwrap_or_default()
                )
            }
            Some(Descriptor::TextSearchDictionary(_)) => {
                format!(
                    "text search dictionary {}",
                    names.reg_output(Oid::REGDICTIONARY, oid).unwrap_or_default()
                )
            }
            Some(Descriptor::OperatorFamily(it)) => names.family_described(it),
            Some(Descriptor::Saga(saga)) => format!("saga {}", names.saga_qualified(saga)),
            Some(Descriptor::Collation(_)) => {
                format!("collation {}", names.collation_shown(oid).unwrap_or_default())
            }
            Some(descriptor) => format!("{} {}", kind_word(descriptor), relation(oid)),
            None => class_shown(names, oid).unwrap_or_else(|| format!("type {}", names.format_type(oid, -1))),
        },
        Object::Trigger(table, oid) => {
            let trigger = names.catalog.get(table).and_then(|t| t.triggers().iter().find(|t| t.oid == oid));
            let name = trigger.map_or_else(String::new, |t| quote_identifier(&t.name));
            format!("trigger {name} on {} {}", kind(table), relation(table))
        }
        Object::Cast(oid) => {
            let cast = names.catalog.casts().iter().find(|cast| cast.oid == oid);
            cast.map_or_else(String::new, |cast| {
                let shown = |ty| names.format_type(ty, -1);
                format!("cast from {} to {}", shown(cast.source), shown(cast.target))
            })
        }
        Object::Policy(table, oid) => {
            let policies = names.catalog.table(table).map(|table| &table.row_security.policies);
            let policy = policies.into_iter().flatten().find(|policy| policy.oid == oid);
            let name = policy.map_or_else(String::new, |policy| quote_identifier(&policy.name));
            format!("policy {name} on table {}", relation(table))
        }
        Object::Published(holder, oid) => {
            let member =
                names.catalog.get(holder).and_then(|it| it.publications().iter().find(|it| it.oid == oid));
            let publication = Object::Whole(member.map_or(Oid::NONE, |member| member.publication));
            format!(
                "publication of {} in {}",
                describe(names, Object::Whole(holder)),
                describe(names, publication)
            )
        }
        Object::Statistics(table, oid) => {
            let all = names.catalog.table(table).into_iter().flat_map(|table| &table.statistics);
            let shown = all.filter(|it| it.oid == oid).map(|it| match names.path().contains(&it.schema) {
                true => quote_identifier(&it.name),
                false => {
                    [names.schema(it.schema).unwrap_or_default(), &it.name].map(quote_identifier).join(".")
                }
            });
            format!("statistics object {}", shown.collect::<String>())
        }
        Object::Column(table, number) => column(table, number),
        Object::Default(table, number) => format!("default value for {}", column(table, number)),
        Object::Constraint(ty, oid) if names.catalog.domain(ty).is_some() => {
            let checks = names.catalog.domain(ty).map(|domain| &domain.checks);
            let check = checks.into_iter().flatten().find(|check| check.oid == oid);
            format!("constraint {}", check.map_or_else(String::new, |check| quote_identifier(&check.name)))
        }
        Object::Constraint(table, oid) => {
            let name = names.catalog.table(table).and_then(|t| {
                let keys = t.foreign_keys.iter().map(|k| (k.oid, &k.name));
                keys.chain(t.checks.iter().map(|c| (c.oid, &c.name))).find(|(found, _)| *found == oid)
            });
            let name = name.map_or_else(String::new, |(_, name)| quote_identifier(name));
            format!("constraint {name} on table {}", relation(table))
        }
    }
}

/// Reports 2BP01 for an object that goes only with the one that has brought it.
pub(in crate::ddl) fn required_by(part: Oid, whole: Oid, cx: &ExecContext<'_>) -> SqlError {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let [part, whole] = [part, whole].map(|oid| describe(&names, as_object(oid, names.catalog)));
    SqlError::new(
        SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
        format!("cannot drop {part} because {whole} requires it"),
    )
    .with_hint(format!("You can drop {whole} instead."))
}

/// The kind of a relation.
pub(in crate::ddl) fn kind_word(descriptor: &Descriptor) -> &'static str {
    match descriptor {
        Descriptor::Table(table) if table.materialized.is_some() => "materialized view",
        Descriptor::Table(table) if table.foreign.is_some() => "foreign table",
        Descriptor::Table(_) | Descriptor::ShadowTable(_) => "table",
        Descriptor::Sequence(_) => "sequence",
        Descriptor::View(_) => "view",
        Descriptor::Index(_) => "index",
        Descriptor::Type(_) | Descriptor::Composite(_) => "type",
        Descriptor::Publication(_) => "publication",
        Descriptor::Schema(_) => "schema",
        Descriptor::Function(_) => "function",
        Descriptor::Saga(_) => "saga",
        Descriptor::TextSearchConfiguration(_) => "text search configuration",
        Descriptor::TextSearchDictionary(_) => "text search dictionary",
        Descriptor::Foreign(it) => it.kind().word(),
        Descriptor::EventTrigger(_) => "event trigger",
        Descriptor::Subscription(_) => "subscription",
        Descriptor::Operator(_) => "operator",
        Descriptor::OperatorFamily(it) => it.kind().word(),
        Descriptor::Rule(_) => "rule",
        Descriptor::Collation(_) => "collation",
        Descriptor::Extension(_) => "extension",
        Descriptor::Builtin(_) => "built-in object",
        Descriptor::Role(_) => "role",
        Descriptor::Tablespace(_) => "tablespace",
        Descriptor::Database(_) => "database",
    }
}

/// Fails with 2BP01 when users of the objects are left, or the notice of what CASCADE takes along.
pub(in crate::ddl) fn confirm(
    cx: &mut ExecContext<'_>,
    requested: &[Object],
    all: &[Dependent],
    cascade: bool,
) -> sql_types::Result<()> {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    // PostgreSQL reports what was found last first.
    let users = all.iter().rev().filter(|d| d.needs_cascade());
    let whole: HashSet<Oid> = all.iter().filter_map(|d| d.object.whole()).collect();
    // Parts of a dropped object are not reported.
    let is_reported = |object: Object| match object {
        Object::Column(of, _) | Object::Constraint(of, _) | Object::Trigger(of, _) => !whole.contains(&of),
        _ => true,
    };
    let users = users.filter(|d| !requested.contains(&d.object) && is_reported(d.object));
    let users: Vec<&Dependent> = users.collect();
    if users.is_empty() {
        return Ok(());
    }
    if cascade {
        let lines = users.iter().map(|d| format!("drop cascades to {}", describe(&names, d.object)));
        let notice = match users.len() {
            1 => SqlError::new(SqlState::SUCCESSFUL_COMPLETION, lines.collect::<String>()),
            count => SqlError::new(
                SqlState::SUCCESSFUL_COMPLETION,
                format!("drop cascades to {count} other objects"),
            )
            .with_detail(listed(lines)),
        };
        cx.notice(notice);
        return Ok(());
    }
    let line = |d: &&Dependent| {
        let on = match d.on {
            Some(Object::Whole(PLPGSQL_EXTENSION)) => "language plpgsql".to_owned(),
            // A view relies on a constraint, a foreign key on its index.
            Some(on) => type_used(&names, d.object, on)
                .or_else(|| d.object.whole().and(constraint_of(&names, on)))
                .unwrap_or_else(|| describe(&names, on)),
            None => String::new(),
        };
        format!("{} depends on {on}", describe(&names, d.object))
    };
    let message = match requested {
        [one] => {
            let requested = constraint_of(&names, *one).unwrap_or_else(|| describe(&names, *one));
            format!("cannot drop {requested} because other objects depend on it")
        }
        _ => "cannot drop desired object(s) because other objects depend on them".to_owned(),
    };
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_detail(listed(users.iter().map(line)))
        .with_hint("Use DROP ... CASCADE to drop the dependent objects too."))
}

/// The type through which a column uses an object: an array type, or the row type of a table.
fn type_used(names: &Names<'_>, user: Object, on: Object) -> Option<String> {
    let (Object::Column(relation, number), Object::Whole(used)) = (user, on) else { return None };
    let ty = column_type(names.catalog, relation, number)?;
    let uses = ty == used || ty == derived::row_type(used) || through_array(names.catalog, user, on);
    uses.then(|| format!("type {}", names.format_type(ty, -1)))
}

/// The constraint that an index represents: only the constraint can be dropped.
fn constraint_of(names: &Names<'_>, object: Object) -> Option<String> {
    let Object::Whole(oid) = object else { return None };
    let index = names.catalog.index(oid).filter(|index| index.constraint != Oid::NONE)?;
    let table = names.relation_shown(index.table)?;
    Some(format!("constraint {} on table {table}", quote_identifier(&index.name)))
}

fn listed(lines: impl ExactSizeIterator<Item = String>) -> String {
    let more = lines.len().saturating_sub(MAX_LINES);
    let mut shown: Vec<String> = lines.take(MAX_LINES).collect();
    if more > 0 {
        let objects = if more == 1 { "object" } else { "objects" };
        shown.push(format!("and {more} other {objects} (see server log for list)"));
    }
    shown.join("\n")
}
