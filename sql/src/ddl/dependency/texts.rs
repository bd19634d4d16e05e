//! Dependents whose kept text names an object: found by binding the text with the object and without it.

use super::{Bond, Object, stored_queries, tables};
use crate::Oid;
use crate::bind::{bind_policy, bind_stored_expr, bind_trigger_condition, binds_stored};
use crate::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, TypeDefinition, domain_row};
use crate::info::SessionInfo;
use crate::ir::{CastKind, Expr, ExprKind, rewrite};
use crate::oid::derived;
use crate::types::TypeRef;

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
    let differs = |bind: &dyn Fn(&CatalogSnapshot) -> crate::Result<Expr>| {
        bind(catalog).ok().map(conversions) != bind(&without).ok().map(conversions)
    };
    of_texts(catalog, &|text, table| differs(&|catalog| bind_stored_expr(catalog, text, table, None)), add);
    let nobody = SessionInfo::neutral();
    for table in tables(catalog) {
        for policy in &table.row_security.policies {
            let mut conditions = policy.using().into_iter().chain(policy.check());
            if conditions.any(|condition| differs(&|catalog| bind_policy(catalog, &nobody, table, condition)))
            {
                add(Object::Policy(table.oid, policy.oid), Bond::Use);
            }
        }
        for trigger in &table.triggers {
            if trigger
                .condition
                .iter()
                .any(|text| differs(&|catalog| bind_trigger_condition(catalog, table, text)))
            {
                add(Object::Trigger(table.oid, trigger.oid), Bond::Use);
            }
        }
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

/// What keeps an expression that means nothing without an object.
fn of_name(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, Bond)) {
    let mut without = catalog.clone();
    without.remove(oid);
    let binds = |catalog: &CatalogSnapshot, text: &str, table: Option<&TableDescriptor>| {
        bind_stored_expr(catalog, text, table, None).is_ok()
    };
    let needs = |text: &str, table: Option<&TableDescriptor>| {
        !binds(&without, text, table) && binds(catalog, text, table)
    };
    of_texts(catalog, &needs, add);
}

/// What keeps an expression that a test takes; the test also gets the table whose columns stand in it.
pub(super) fn of_texts(
    catalog: &CatalogSnapshot,
    test: &dyn Fn(&str, Option<&TableDescriptor>) -> bool,
    add: &mut dyn FnMut(Object, Bond),
) {
    for object in catalog.objects() {
        let table = match &**object {
            Descriptor::Table(table) => Some(table),
            Descriptor::Index(index) => catalog.table(index.table),
            _ => None,
        };
        let calls = |text: &Option<String>| text.as_ref().is_some_and(|text| test(text, table));
        match &**object {
            Descriptor::Table(table) => {
                for column in table.live_columns() {
                    if calls(&column.default) {
                        add(Object::Default(table.oid, column.number), Bond::Use);
                    }
                    if calls(&column.generated) {
                        add(Object::Column(table.oid, column.number), Bond::Use);
                    }
                }
                if table.partitioned.iter().flat_map(|key| &key.columns).any(|part| calls(&part.expr)) {
                    add(Object::Whole(table.oid), Bond::Use);
                }
                let checks = table.checks.iter().filter(|check| test(&check.expr, Some(table)));
                checks.for_each(|check| add(Object::Constraint(table.oid, check.oid), Bond::Use));
                let counted = table
                    .statistics
                    .iter()
                    .filter(|it| it.expressions.iter().any(|text| test(text, Some(table))));
                counted.for_each(|it| add(Object::Statistics(table.oid, it.oid), Bond::Use));
            }
            Descriptor::View(view) => {
                let users = view.columns.iter().filter(|column| calls(&column.default));
                users.for_each(|column| add(Object::Default(view.oid, column.number), Bond::Use));
            }
            Descriptor::Index(index)
                if calls(&index.predicate) || index.columns.iter().any(|column| calls(&column.expr)) =>
            {
                add(Object::Whole(index.oid), Bond::Use);
            }
            Descriptor::Function(function) if function.args.iter().any(|arg| calls(&arg.default)) => {
                add(Object::Whole(function.oid), Bond::Use);
            }
            Descriptor::Type(ty) => {
                let TypeDefinition::Domain(domain) = &ty.definition else { continue };
                if calls(&domain.default) {
                    add(Object::Whole(ty.oid), Bond::Use);
                }
                let value = domain_row(domain.base);
                let checks = domain.checks.iter().filter(|check| test(&check.expr, Some(&value)));
                checks.for_each(|check| add(Object::Constraint(ty.oid, check.oid), Bond::Use));
            }
            _ => {}
        }
    }
}
