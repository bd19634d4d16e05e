//! `pg_publication`, `pg_publication_rel`, `pg_publication_namespace` and `pg_publication_tables`.

use super::CatalogCx;
use super::expression::{self, StoredExprKind, Style};
use super::partition::ancestors;
use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, int2vector, name, oid, optional};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, PublicationDescriptor, PublicationMember};
use sql_syntax::words::TriggerEvent::{Delete, Insert, Truncate, Update};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::HashSet;

pub(crate) const PG_PUBLICATION: Oid = Oid(6104);
pub(crate) const PG_PUBLICATION_REL: Oid = Oid(6106);
pub(crate) const PG_PUBLICATION_NAMESPACE: Oid = Oid(6237);

/// The system catalog that lists the memberships of a table or a schema.
pub(super) fn catalog_of(holder: &Descriptor) -> Oid {
    if matches!(holder, Descriptor::Schema(_)) { PG_PUBLICATION_NAMESPACE } else { PG_PUBLICATION_REL }
}

/// The memberships that one of those two catalogs lists.
fn members(catalog: &CatalogSnapshot, class: Oid) -> impl Iterator<Item = (&Descriptor, &PublicationMember)> {
    let all = catalog.publications().flat_map(move |it| catalog.publication_members(it.oid));
    all.filter(move |(holder, _)| catalog_of(holder) == class)
}

/// The table or schema of a membership, and the name of its publication.
pub(crate) fn membership(catalog: &CatalogSnapshot, class: Oid, object: Oid) -> Option<(Oid, &str)> {
    let (holder, member) = members(catalog, class).find(|(_, member)| member.oid == object)?;
    Some((holder.oid(), catalog.get(member.publication)?.name()))
}

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |it: &PublicationDescriptor| {
        let mut row = vec![oid(it.oid), name(&it.name), oid(it.owner), flag(it.all_tables)];
        row.extend([Insert, Update, Delete, Truncate].map(|action| flag(it.actions.contains(&action))));
        row.extend([flag(it.via_root), Datum::text(if it.sends_generated { "s" } else { "n" })]);
        row
    };
    Ok(cx.catalog.publications().map(row).collect())
}

pub(super) fn relations(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let rows = members(cx.catalog, PG_PUBLICATION_REL).map(|(table, it)| {
        let (filter, columns) = (row_filter(it.filter.as_deref()), column_list(it.columns.as_deref()));
        vec![oid(it.oid), oid(it.publication), oid(table.oid()), filter, columns]
    });
    Ok(rows.collect())
}

pub(super) fn schemas(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let all = members(cx.catalog, PG_PUBLICATION_NAMESPACE);
    Ok(all.map(|(schema, it)| vec![oid(it.oid), oid(it.publication), oid(schema.oid())]).collect())
}

pub(super) fn tables(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let rows = cx.catalog.publications().flat_map(|it| cx.catalog.published_tables(it)).map(|it| {
        let listed: Vec<_> = match it.columns.is_some() || cx.session.behavior().publishes_generated_columns {
            true => it.sent_columns().collect(),
            // PostgreSQL 15 also shows the generated columns, which it does not send.
            false => it.target.live_columns().collect(),
        };
        let columns: Vec<Datum> = listed.into_iter().map(|column| name(&column.name)).collect();
        let shown =
            |text| expression::shown(&names, it.target, StoredExprKind::Predicate, text, Style::Plain);
        vec![
            name(&it.publication.name),
            optional(names.schema(it.target.schema)),
            name(&it.target.name),
            if columns.is_empty() { Datum::Null } else { Datum::array(Oid::NAME, columns) },
            optional(it.filter.map(shown)),
        ]
    });
    Ok(rows.collect())
}

/// The rows of `pg_get_publication_tables`.
pub(crate) fn tables_of(catalog: &CatalogSnapshot, publication: &str) -> Result<Vec<Datum>> {
    let rows = catalog.published_tables(catalog.require_publication(publication)?).into_iter().map(|it| {
        Datum::record(vec![
            (Oid::OID, oid(it.target.oid)),
            (Oid::INT2VECTOR, column_list(it.columns)),
            (Oid::PG_NODE_TREE, row_filter(it.filter)),
        ])
    });
    Ok(rows.collect())
}

/// The rows of its variadic form, which subscribers of PostgreSQL 16 and later call.
pub(crate) fn tables_of_all(names: &Names<'_>, publications: &[&str]) -> Result<Vec<Datum>> {
    let mut tables = vec![];
    for publication in publications {
        tables.extend(names.catalog.published_tables(names.catalog.require_publication(publication)?));
    }
    let listed: HashSet<Oid> = tables.iter().map(|it| it.target.oid).collect();
    tables.retain(|it| !ancestors(names, it.target.oid).iter().skip(1).any(|above| listed.contains(above)));
    let rows = tables.into_iter().map(|it| {
        let sent: Vec<i16> = it.sent_columns().map(|column| column.number).collect();
        Datum::record(vec![
            (Oid::OID, oid(it.publication.oid)),
            (Oid::OID, oid(it.target.oid)),
            (Oid::INT2VECTOR, column_list((!sent.is_empty()).then_some(sent.as_slice()))),
            (Oid::PG_NODE_TREE, row_filter(it.filter)),
        ])
    });
    Ok(rows.collect())
}

fn row_filter(text: Option<&str>) -> Datum {
    text.map_or(Datum::Null, |text| expression::node_tree(StoredExprKind::Predicate, text))
}

fn column_list(columns: Option<&[i16]>) -> Datum {
    columns.map_or(Datum::Null, |columns| int2vector(columns.iter().copied()))
}
