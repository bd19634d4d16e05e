//! Dependents whose stored text names an object: found by binding the text, if need be also without the object.

use super::bound::{holder, holders};
use super::{DependencyKind, Object, stored_queries};
use sql_bind::bind::{
    TextKind, bind_policy, bind_stored_expr, bind_trigger_condition, bind_view_neutrally, stored_mentions,
};
use sql_catalog::catalog::stored_text::stored_sequences;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, ExpressionOwner, PolicyPredicate, domain_row, function_oid_name,
};
use sql_catalog::ir::{CastKind, Expr, ExprKind, rewrite};
use sql_state::info::SessionInfo;
use sql_types::oid::derived;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};
use std::borrow::Cow;

/// The objects that store a query or an expression that means nothing without an extension.
pub(super) fn of_extension(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let mut without = catalog.clone();
    without.remove(oid);
    for (view, query) in stored_queries(catalog) {
        if bind_view_neutrally(&without, query).is_err() && bind_view_neutrally(catalog, query).is_ok() {
            add(Object::Whole(view), DependencyKind::Use);
        }
    }
    of_name(catalog, oid, add);
}

/// What is sorted under a collation.
pub(super) fn of_collation(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let is_under = |ty: TypeRef| ty.collation == oid;
    for object in catalog.objects() {
        let whole = object.oid();
        let uses = match &**object {
            Descriptor::Table(_) | Descriptor::Composite(_) => {
                let columns = catalog.row_columns(derived::row_type(whole)).unwrap_or_default().iter();
                columns
                    .filter(|c| !c.dropped && is_under(c.ty))
                    .for_each(|c| add(Object::Column(whole, c.number), DependencyKind::Use));
                false
            }
            Descriptor::Index(index) => index.columns.iter().any(|column| column.collation == oid),
            _ => catalog.domain(whole).is_some_and(|domain| is_under(domain.base)),
        };
        if uses {
            add(Object::Whole(whole), DependencyKind::Use);
        }
    }
    of_name(catalog, oid, add);
}

/// The views that were made with a cast, and the stored expressions that mean something else without it.
pub(super) fn of_cast(catalog: &CatalogSnapshot, cast: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    super::bound::of_object(catalog, cast, add);
    let Some(Descriptor::Database(mut database)) =
        catalog.get(catalog.database).map(|found| (**found).clone())
    else {
        return;
    };
    database.casts.retain(|other| other.oid != cast);
    let mut without = catalog.clone();
    without.put(Descriptor::Database(database));
    let differs = |text: &str, kind: TextKind<'_>| {
        bound(catalog, text, kind).ok().map(conversions) != bound(&without, text, kind).ok().map(conversions)
    };
    of_texts(catalog, &differs, add);
}

/// The objects that store an expression that calls a function.
pub(super) fn of_call(catalog: &CatalogSnapshot, function: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let stored_name = function_oid_name(function);
    of_texts(catalog, &|text, _| text.contains(&stored_name), add);
}

fn bound(catalog: &CatalogSnapshot, text: &str, kind: TextKind<'_>) -> Result<Expr> {
    match kind {
        TextKind::Value(table, _) => bind_stored_expr(catalog, text, table, None),
        TextKind::Policy(table, relations) => {
            bind_policy(catalog, &SessionInfo::neutral(), table, PolicyPredicate { text, relations })
        }
        TextKind::Trigger(table) => bind_trigger_condition(catalog, table, text),
        TextKind::Query(..) => Err(SqlError::internal("a query is no expression")),
    }
}

/// The calls and casts in an expression and its subqueries, each with the type of its value.
fn conversions(mut expr: Expr) -> Vec<(CastKind, Oid)> {
    let mut all = vec![];
    // The walk cannot fail: the closure does not.
    let _ = rewrite::expr(&mut expr, 0, &mut |e, _| {
        match e.kind {
            ExprKind::Call { function, .. } => all.push((CastKind::Function(function), e.ty.oid)),
            ExprKind::Cast { kind, .. } => all.push((kind, e.ty.oid)),
            _ => {}
        }
        Ok(())
    });
    all
}

/// The defaults that are the next value of a sequence.
pub(super) fn of_sequence(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    holders(catalog, oid, |text| stored_sequences(text).any(|sequence| sequence == oid))
        .into_iter()
        .for_each(|user| add(user, DependencyKind::Use));
}

/// The objects that store an expression that means nothing without an object. The bodies of its functions do not count.
fn of_name(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let mut without = catalog.clone();
    without.remove(oid);
    let binds = |catalog: &CatalogSnapshot, text: &str, kind: TextKind<'_>| {
        stored_mentions(catalog, text, kind).is_whole
    };
    let needs = |text: &str, kind: TextKind<'_>| !binds(&without, text, kind) && binds(catalog, text, kind);
    of_texts(catalog, &needs, add);
}

type Test<'t> = &'t dyn Fn(&str, TextKind<'_>) -> bool;

/// The objects that store an expression that a test takes.
fn of_texts(catalog: &CatalogSnapshot, test: Test<'_>, add: &mut dyn FnMut(Object, DependencyKind)) {
    for object in catalog.objects().filter(|object| object.any_expression(|_| true)) {
        let table = match &**object {
            Descriptor::Index(index) => catalog.table(index.table).map(Cow::Borrowed),
            Descriptor::Type(ty) => catalog.domain(ty.oid).map(|domain| Cow::Owned(domain_row(domain.base))),
            other => other.as_table(),
        };
        object.for_each_expression(&mut |owner, text| {
            let passes = match (owner, table.as_deref()) {
                (ExpressionOwner::Trigger(_), Some(table)) => test(text, TextKind::Trigger(table)),
                (ExpressionOwner::Policy(oid), Some(table)) => {
                    let policy = table.row_security.policies.iter().filter(|policy| policy.oid == oid);
                    let mut conditions =
                        policy.flat_map(|policy| policy.using().into_iter().chain(policy.check()));
                    conditions.any(|it| it.text == text && test(text, TextKind::Policy(table, it.relations)))
                }
                (_, table) => test(text, TextKind::Value(table, None)),
            };
            if passes {
                add(holder(object.oid(), owner), DependencyKind::Use);
            }
        });
    }
}
