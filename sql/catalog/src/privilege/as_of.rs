//! Privileges for historical reads. A grant covers what exists when it is given, and not what its giver has removed before. So a
//! role needs the privileges of the read timestamp besides the latest ones.

use super::member::{has_privileges_of, is_superuser};
use super::need::may_use;
use super::object::require_schema;
use super::{Object, is_subject};
use crate::catalog::{
    Bindings, CatalogSnapshot, Column, Descriptor, FunctionDescriptor, Policy, TableDescriptor,
    stored_functions,
};
use sql_syntax::words::{PolicyCommand, Privileges};
use sql_types::Oid;
use std::collections::BTreeSet;

/// The catalog of the timestamp, if the read is historical and the role is no superuser.
pub fn past_catalog(catalog: &CatalogSnapshot, role: Oid) -> Option<&CatalogSnapshot> {
    let older = catalog.older.as_ref().filter(|older| older.is_historical && !is_superuser(catalog, role))?;
    Some(&older.then)
}

/// Why a role may not read these columns of a relation at the catalog's timestamp, whatever its latest privileges are.
pub(super) fn obstacle(
    catalog: &CatalogSnapshot,
    role: Oid,
    relation: Oid,
    columns: &BTreeSet<i16>,
) -> Option<&'static str> {
    let (then, now) = (past_catalog(catalog, role)?, &catalog.older.as_ref()?.now);
    let old = then.get(relation)?;
    if !could_read(then, role, old, columns) || has_gained_schema(catalog, then, role, old) {
        return Some("The role could not read it at the time of the snapshot.");
    }
    match (&**old, &**catalog.get(relation)?) {
        (Descriptor::Table(old), Descriptor::Table(new)) => {
            let is_misread = is_subject(catalog, role, new)
                && now.table(relation).is_some_and(|latest| has_reused_name(old, latest));
            (is_misread || admits_more((then, old), (catalog, new), role))
                .then_some("Its row security has changed since the snapshot.")
        }
        (Descriptor::View(old), Descriptor::View(new)) => (old.acts_as(role) != new.acts_as(role)
            && new.acts_as(role) != role)
            .then_some("The view read its tables as another role at the time of the snapshot."),
        _ => None,
    }
}

fn could_read(then: &CatalogSnapshot, role: Oid, relation: &Descriptor, columns: &BTreeSet<i16>) -> bool {
    Object::of(relation).is_none_or(|whole| {
        whole.effective_privileges(then, role).held.contains(Privileges::SELECT)
            || may_use(then, role, &whole, relation.grantable_columns(), Privileges::SELECT, columns)
    })
}

/// Whether the role may name an object now, and could not then.
fn has_gained_schema(now: &CatalogSnapshot, then: &CatalogSnapshot, role: Oid, object: &Descriptor) -> bool {
    let may_name = |catalog, schema| require_schema(catalog, role, schema, Privileges::USAGE).is_ok();
    object.schema().is_some_and(|schema| !may_name(then, schema) && may_name(now, schema))
}

/// Whether the latest policies, which name columns, would mean other columns of the old table.
fn has_reused_name(old: &TableDescriptor, latest: &TableDescriptor) -> bool {
    let is_reused = |new: &Column| old.column_named(&new.name).is_some_and(|it| it.number != new.number);
    latest.live_columns().any(is_reused)
}

/// A table in its catalog.
type TableIn<'c> = (&'c CatalogSnapshot, &'c TableDescriptor);

/// Whether the latest policies may show a row to a role that the earlier ones hid.
fn admits_more(then: TableIn<'_>, now: TableIn<'_>, role: Oid) -> bool {
    if !is_subject(then.0, role, then.1) {
        return false;
    }
    let (old, new) = (read_policies(then, role), read_policies(now, role));
    let is_among = |one: &Policy, all: &[&Policy]| {
        all.iter().any(|it| {
            (it.permissive, &it.using, &it.using_relations)
                == (one.permissive, &one.using, &one.using_relations)
        })
    };
    !is_subject(now.0, role, now.1)
        || new.iter().any(|policy| policy.permissive && !is_among(policy, &old))
        || old.iter().any(|policy| !policy.permissive && !is_among(policy, &new))
        || (new.iter().any(|policy| may_call_user_code(policy)) && has_replaced_function(then.0, now.0))
}

/// The bindings of a text list its operators, casts and domains, and a view that it reads may call functions too.
fn may_call_user_code(policy: &Policy) -> bool {
    let names_object = |text: &str| {
        stored_functions(text).next().is_some()
            || Bindings::of(text).objects.iter().any(|(_, oid)| *oid >= Oid::FIRST_USER)
    };
    !policy.using_relations.is_empty() || policy.using.as_deref().is_some_and(names_object)
}

/// A body may call any function by name, so each one counts.
fn has_replaced_function(then: &CatalogSnapshot, now: &CatalogSnapshot) -> bool {
    then.objects().any(|object| match (&**object, now.function(object.oid())) {
        (Descriptor::Function(old), Some(new)) => {
            (old.source(), old.for_owner, old.owner, &old.settings)
                != (new.source(), new.for_owner, new.owner, &new.settings)
        }
        _ => false,
    })
}

fn read_policies<'c>((catalog, table): TableIn<'c>, role: Oid) -> Vec<&'c Policy> {
    let concerns = |named: &Oid| *named == Oid::NONE || has_privileges_of(catalog, role, *named);
    let applies = |it: &&Policy| it.command.includes(PolicyCommand::Select) && it.roles.iter().any(concerns);
    table.row_security.policies.iter().filter(applies).collect()
}

/// Whether a SECURITY DEFINER function would read old rows for a role that could not call the same code at their time.
pub(super) fn lends_more(catalog: &CatalogSnapshot, role: Oid, function: &FunctionDescriptor) -> bool {
    let Some(then) = past_catalog(catalog, role) else { return false };
    if !function.for_owner || has_privileges_of(catalog, role, function.owner) {
        return false;
    }
    let Some((object, old)) = then.get(function.oid).zip(then.function(function.oid)) else { return true };
    let is_same = old.for_owner && old.owner == function.owner && old.source() == function.source();
    !is_same
        || !Object::function(old).effective_privileges(then, role).held.contains(Privileges::EXECUTE)
        || has_gained_schema(catalog, then, role, object)
}
