//! Dependents whose kept text names an object: found by binding the text, if need be also without the object.

use super::{Bond, Object, stored_queries};
use crate::bind::{
    TextKind, bind_policy, bind_stored_expr, bind_trigger_condition, binds_stored, kept_mentions,
};
use crate::catalog::{
    CatalogSnapshot, Descriptor, PolicyCondition, TableDescriptor, TypeDefinition, domain_row, kept_function,
};
use crate::info::SessionInfo;
use crate::ir::{CastKind, Expr, ExprKind, rewrite};
use crate::oid::derived;
use crate::types::TypeRef;
use crate::{Oid, Result, SqlError};

/// What keeps a query or an expression that means nothing without an extension.
pub(super) fn of_extension(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, Bond)) {
    let mut without = catalog.clone();
    without.remove(oid);
    for (view, query) in stored_queries(catalog) {
        if !binds_stored(&without, query) && binds_stored(catalog, query) {
            add(Object::Whole(view), Bond::Use);
        }
    }
    of_name(catalog, oid, add);
}

/// What is sorted under a collation.
pub(super) fn of_collation(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, Bond)) {
    let is_under = |ty: TypeRef| ty.collation == oid;
    for object in catalog.objects() {
        let whole = object.oid();
        let uses = match &**object {
            Descriptor::Table(_) | Descriptor::Composite(_) => {
                let columns = catalog.row_columns(derived::row_type(whole)).unwrap_or_default().iter();
                columns
                    .filter(|c| !c.dropped && is_under(c.ty))
                    .for_each(|c| add(Object::Column(whole, c.number), Bond::Use));
                false
            }
            Descriptor::Index(index) => index.columns.iter().any(|column| column.collation == oid),
            _ => catalog.domain(whole).is_some_and(|domain| is_under(domain.base)),
        };
        if uses {
            add(Object::Whole(whole), Bond::Use);
        }
    }
    of_noted(catalog, oid, add);
    of_name(catalog, oid, add);
}

/// The views that were made with a cast, and the kept expressions that mean something else without it.
pub(super) fn of_cast(catalog: &CatalogSnapshot, cast: Oid, add: &mut dyn FnMut(Object, Bond)) {
    of_noted(catalog, cast, add);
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

/// What keeps an expression that calls a function.
pub(super) fn of_call(catalog: &CatalogSnapshot, function: Oid, add: &mut dyn FnMut(Object, Bond)) {
    let kept = kept_function(function);
    let calls = |text: &str, kind: TextKind<'_>| {
        // Older builds kept the name in the condition of a trigger.
        let by_name = || kept_mentions(catalog, text, kind).functions.iter().any(|(_, it)| *it == function);
        text.contains(&kept)
            || matches!(kind, TextKind::Trigger(_)) && may_name(catalog, text, function) && by_name()
    };
    of_texts(catalog, &calls, add);
}

/// What keeps an expression that names a type, or its array. `owner`: the object that makes the type.
pub(super) fn of_type_name(
    catalog: &CatalogSnapshot,
    owner: Oid,
    ty: Oid,
    add: &mut dyn FnMut(Object, Bond),
) {
    let meant = [Some(ty), catalog.user_array_of(ty)];
    let names = |text: &str, kind: TextKind<'_>| {
        may_name(catalog, text, owner)
            && kept_mentions(catalog, text, kind).types.iter().any(|(_, it)| meant.contains(&Some(*it)))
    };
    of_texts(catalog, &names, add);
}

/// Spares binding most texts.
fn may_name(catalog: &CatalogSnapshot, text: &str, object: Oid) -> bool {
    catalog.get(object).is_some_and(|it| it.name().split('"').all(|part| text.contains(part)))
}

fn bound(catalog: &CatalogSnapshot, text: &str, kind: TextKind<'_>) -> Result<Expr> {
    match kind {
        TextKind::Value(table, _) => bind_stored_expr(catalog, text, table, None),
        TextKind::Policy(table, relations) => {
            bind_policy(catalog, &SessionInfo::neutral(), table, PolicyCondition { text, relations })
        }
        TextKind::Trigger(table) => bind_trigger_condition(catalog, table, text),
        TextKind::Query(_) => Err(SqlError::internal("a query is no expression")),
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

/// The views that have written down a collation or a cast.
fn of_noted(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, Bond)) {
    let views =
        stored_queries(catalog).filter(|(_, query)| query.types.iter().any(|(_, named)| *named == oid));
    views.for_each(|(view, _)| add(Object::Whole(view), Bond::Use));
}

/// Whether a kept expression finds an object by its name.
pub(in crate::ddl) fn is_named_in_expressions(catalog: &CatalogSnapshot, oid: Oid) -> bool {
    let mut is_named = false;
    of_name(catalog, oid, &mut |_, _| is_named = true);
    is_named
}

/// What keeps an expression that means nothing without an object. The bodies of its functions do not count.
fn of_name(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, Bond)) {
    let mut without = catalog.clone();
    without.remove(oid);
    let binds = |catalog: &CatalogSnapshot, text: &str, kind: TextKind<'_>| {
        kept_mentions(catalog, text, kind).is_whole
    };
    let needs = |text: &str, kind: TextKind<'_>| !binds(&without, text, kind) && binds(catalog, text, kind);
    of_texts(catalog, &needs, add);
}

type Test<'t> = &'t dyn Fn(&str, TextKind<'_>) -> bool;

/// What keeps an expression that a test takes.
fn of_texts(catalog: &CatalogSnapshot, test: Test<'_>, add: &mut dyn FnMut(Object, Bond)) {
    let add = &mut |user| add(user, Bond::Use);
    for object in catalog.objects() {
        let table = match &**object {
            Descriptor::Index(index) => catalog.table(index.table),
            _ => None,
        };
        let takes = |text: &Option<String>| text.iter().any(|text| test(text, TextKind::Value(table, None)));
        match &**object {
            Descriptor::Table(table) => of_table(table, test, add),
            Descriptor::View(view)
                if !view.triggers.is_empty() || view.columns.iter().any(|it| it.default.is_some()) =>
            {
                of_table(&view.as_table(), test, add);
            }
            Descriptor::Index(index)
                if takes(&index.predicate) || index.columns.iter().any(|column| takes(&column.expr)) =>
            {
                add(Object::Whole(index.oid));
            }
            Descriptor::Function(function) if function.args.iter().any(|arg| takes(&arg.default)) => {
                add(Object::Whole(function.oid));
            }
            Descriptor::Type(ty) => {
                let TypeDefinition::Domain(domain) = &ty.definition else { continue };
                if takes(&domain.default) {
                    add(Object::Whole(ty.oid));
                }
                let value = domain_row(domain.base);
                let kind = TextKind::Value(Some(&value), None);
                let checks = domain.checks.iter().filter(|check| test(&check.expr, kind));
                checks.for_each(|check| add(Object::Constraint(ty.oid, check.oid)));
            }
            _ => {}
        }
    }
}

fn of_table(table: &TableDescriptor, test: Test<'_>, add: &mut dyn FnMut(Object)) {
    let takes = |text: &String| test(text, TextKind::Value(Some(table), None));
    for column in table.live_columns() {
        if column.default.iter().any(takes) {
            add(Object::Default(table.oid, column.number));
        }
        if column.generated.iter().any(takes) {
            add(Object::Column(table.oid, column.number));
        }
    }
    if table.partitioned.iter().flat_map(|key| &key.columns).flat_map(|part| &part.expr).any(takes) {
        add(Object::Whole(table.oid));
    }
    let checks = table.checks.iter().filter(|check| takes(&check.expr));
    checks.for_each(|check| add(Object::Constraint(table.oid, check.oid)));
    let counted = table.statistics.iter().filter(|it| it.expressions.iter().any(takes));
    counted.for_each(|it| add(Object::Statistics(table.oid, it.oid)));
    for policy in &table.row_security.policies {
        let mut conditions = policy.using().into_iter().chain(policy.check());
        if conditions.any(|it| test(it.text, TextKind::Policy(table, it.relations))) {
            add(Object::Policy(table.oid, policy.oid));
        }
    }
    for trigger in &table.triggers {
        if trigger.condition.iter().any(|text| test(text, TextKind::Trigger(table))) {
            add(Object::Trigger(table.oid, trigger.oid));
        }
    }
}
