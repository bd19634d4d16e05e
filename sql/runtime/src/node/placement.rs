//! What the catalog asks of the nodes that store each key span, and what is in a span.

use super::SqlNode;
use crate::Oid;
use crate::catalog::keys::{out_of_line_prefix, stored_prefixes};
use crate::catalog::{CatalogSnapshot, Descriptor, schema_name, storage_of};
use crate::quote::quote_identifier;
use crate::table::TableCodec;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::engine::Span;
use storage::key::prefix_span;
use txn::SpanSet;
use txn::placement::Policy;

impl SqlNode {
    /// The storage of all databases under each policy but the default, in the order of the policies. No two sets overlap.
    /// Reads every descriptor of the newest committed catalog.
    pub fn placements(&self) -> Vec<(SpanSet, Policy)> {
        let mut by_policy: BTreeMap<Policy, Vec<Span>> = BTreeMap::new();
        for placed in self.catalog.all().iter().flat_map(|catalog| catalog.placed_storage()) {
            if placed.policy != Policy::default() {
                by_policy.entry(placed.policy).or_default().extend_from_slice(&placed.spans);
            }
        }
        by_policy.into_iter().map(|(policy, spans)| (spans.into_iter().collect(), policy)).collect()
    }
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
