//! What the catalog asks of the nodes that store each key span, and what is in a span.

use sql_catalog::catalog::keys::{
    OUT_OF_LINE_INDEX, PREPARED_INDEX, index_prefixes, out_of_line_prefix, stored_prefixes,
};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, schema_name, storage_of};
use sql_plan::table::TableCodec;
use sql_types::Oid;
use sql_types::quote::quote_identifier;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::engine::Span;
use storage::key::{prefix_span, table_prefix};
use txn::SpanSet;
use txn::placement::Policy;

/// The storage of these databases under each policy but the default, in the order of the policies. No two sets overlap. Reads
/// every descriptor.
pub fn placements(catalogs: &[Arc<CatalogSnapshot>]) -> Vec<(SpanSet, Arc<Policy>)> {
    let mut by_policy: BTreeMap<Policy, Vec<Span>> = BTreeMap::new();
    for placed in catalogs.iter().flat_map(|catalog| catalog.placed_storage()) {
        if placed.policy != Policy::default() {
            by_policy.entry(placed.policy).or_default().extend_from_slice(&placed.spans);
        }
    }
    by_policy.into_iter().map(|(policy, spans)| (spans.into_iter().collect(), Arc::new(policy))).collect()
}

/// The keys of the tables and indexes that exist.
pub fn live_storage(catalogs: &[Arc<CatalogSnapshot>]) -> SpanSet {
    let mut prefixes = vec![];
    for catalog in catalogs {
        for object in catalog.objects() {
            let Descriptor::Table(table) = &**object else { continue };
            prefixes.extend(
                [0, OUT_OF_LINE_INDEX, PREPARED_INDEX].map(|index| table_prefix(table.storage_id, index)),
            );
            prefixes.extend(catalog.indexes_of(table.oid).flat_map(|index| index_prefixes(table, index)));
        }
    }
    prefixes.iter().map(|prefix| prefix_span(prefix)).collect()
}

pub(super) fn may_have_large_values(catalog: &CatalogSnapshot, table: Oid) -> bool {
    TableCodec::of(catalog, table).is_ok_and(|codec| !codec.large_columns().is_empty())
}

/// Names all that has keys in some spans: the tables and indexes of these databases, large objects and commit marks.
pub fn contents_of(catalogs: &[Arc<CatalogSnapshot>], spans: &SpanSet) -> Vec<String> {
    let mut found = vec![];
    for catalog in catalogs {
        let database = catalog.get(catalog.database).map_or("", |it| it.name());
        for table in catalog.objects().filter_map(|it| catalog.table(it.oid())) {
            let schema = schema_name(catalog, table.schema);
            let shown = [database, &schema, &table.name].map(quote_identifier).join(".");
            let inside = stored_prefixes(catalog, table).filter(|(_, it)| spans.meets(&prefix_span(it)));
            found.extend(inside.map(|(index, _)| match index {
                None => format!("table {shown}"),
                Some(index) => format!("index {} of table {shown}", quote_identifier(&index.name)),
            }));
            let rows = stored_prefixes(catalog, table).next();
            if rows.is_some_and(|(_, rows)| !spans.meets(&prefix_span(&rows)))
                && spans.meets(&prefix_span(&out_of_line_prefix(table)))
                && may_have_large_values(catalog, table.oid)
            {
                found.push(format!("the large values of table {shown}, if it has any"));
            }
        }
        found.extend(catalog.objects().filter_map(|object| match &**object {
            Descriptor::ShadowTable(shadow) if spans.meets(&storage_of(&shadow.table)) => {
                let schema = schema_name(catalog, shadow.table.schema);
                let shown = [database, &schema, &shadow.table.name].map(quote_identifier).join(".");
                Some(format!("the unfinished rewrite of table {shown}"))
            }
            _ => None,
        }));
    }
    if spans.meets(&txn::data_outside_tables()) {
        found.push("large objects and commit marks".to_owned());
    }
    found.sort();
    found.dedup();
    found
}
