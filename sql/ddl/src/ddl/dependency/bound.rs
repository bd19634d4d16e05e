//! Dependents whose stored query or expression is bound to an object or to a column.

use sql_bind::bind::{TextKind, bind_view_neutrally, keys_relied_on, stored_mentions};
use sql_catalog::catalog::{
    Bindings, CatalogSnapshot, ExpressionOwner, IndexDescriptor, PolicyPredicate, StoredRowType,
};
use sql_types::Oid;
use sql_types::oid::derived;

use super::{DependencyKind, Object, referring_queries, referring_tables};
use crate::ddl::stored::StoredText;

/// The object to drop when one of its expressions loses a dependency.
pub(super) fn holder(object: Oid, owner: ExpressionOwner) -> Object {
    match owner {
        ExpressionOwner::Object => Object::Whole(object),
        ExpressionOwner::Default(column) => Object::Default(object, column),
        ExpressionOwner::Generated(column) => Object::Column(object, column),
        ExpressionOwner::Check(oid) => Object::Constraint(object, oid),
        ExpressionOwner::Policy(oid) => Object::Policy(object, oid),
        ExpressionOwner::Trigger(oid) => Object::Trigger(object, oid),
        ExpressionOwner::Statistics(oid) => Object::Statistics(object, oid),
    }
}

/// The holders of the expressions that pass a test, among the `referrers` of an object.
pub(super) fn holders(catalog: &CatalogSnapshot, of: Oid, test: impl Fn(&str) -> bool) -> Vec<Object> {
    let mut found = vec![];
    for object in catalog.referrers(of) {
        object.for_each_expression(&mut |owner, text| {
            found.extend(test(text).then(|| holder(object.oid(), owner)))
        });
    }
    found
}

/// What names an object, its row type or its array type.
pub(super) fn of_object(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let names = |objects: &[(String, Oid)]| {
        objects.iter().any(|(key, it)| catalog.defining_object(*it) == oid && !Bindings::is_inside(key))
    };
    let views = referring_queries(catalog, oid)
        .filter(|(_, query)| names(&query.types))
        .map(|(view, _)| Object::Whole(view));
    views
        .chain(holders(catalog, oid, |text| names(&Bindings::of(text).objects)))
        .for_each(|user| add(user, DependencyKind::Use));
}

/// The views that group by a primary key and show other columns of its table.
pub(super) fn of_primary_key(
    catalog: &CatalogSnapshot,
    key: &IndexDescriptor,
    add: &mut dyn FnMut(Object, DependencyKind),
) {
    for (view, query) in referring_queries(catalog, key.table) {
        if query.relations.iter().any(|relation| relation.oid == key.table)
            && bind_view_neutrally(catalog, query)
                .is_ok_and(|bound| keys_relied_on(catalog, &bound).contains(&key.oid))
        {
            add(Object::Whole(view), DependencyKind::Use);
        }
    }
}

/// The views, policies and publications that read a column, and whatever selects it as a field of a row. The oldest comes first.
pub(in crate::ddl) fn readers_of_column(
    catalog: &CatalogSnapshot,
    relation: Oid,
    number: i16,
) -> Vec<Object> {
    let row_type = derived::row_type(relation);
    let selects =
        |all: &[StoredRowType]| all.iter().any(|row| row.oid == row_type && row.used.contains(&number));
    let mut found = holders(catalog, relation, |text| selects(&Bindings::of(text).row_types));
    for (view, query) in referring_queries(catalog, relation) {
        if selects(&query.row_types)
            || query.relations.iter().any(|it| it.oid == relation && it.used.contains(&number))
        {
            found.push(Object::Whole(view));
        }
    }
    let others = referring_tables(catalog, relation).filter(|table| table.oid != relation);
    for table in others.chain(catalog.table(relation)) {
        let reads = |PolicyPredicate { text, relations }: PolicyPredicate<'_>| {
            let columns = || stored_mentions(catalog, text, TextKind::Policy(table, relations)).columns;
            (table.oid == relation || relations.iter().any(|it| it.oid == relation))
                && columns().iter().any(|used| (used.table, used.column) == (relation, number))
        };
        let policies = table.row_security.policies.iter();
        let readers = policies.filter(|policy| policy.using().into_iter().chain(policy.check()).any(reads));
        found.extend(readers.map(|policy| Object::Policy(table.oid, policy.oid)));
    }
    if let Some(table) = catalog.table(relation) {
        let readers = table.publications.iter().filter(|member| {
            member.columns.as_ref().is_some_and(|listed| listed.contains(&number))
                || member
                    .filter
                    .as_ref()
                    .is_some_and(|text| StoredText::new(text).reads(catalog, table, number))
        });
        found.extend(readers.map(|member| Object::Published(relation, member.oid)));
    }
    found.sort_by_key(|reader| std::cmp::Reverse(super::order(*reader)));
    found
}
