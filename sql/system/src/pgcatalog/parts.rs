//! Finds the descriptor that holds a constraint, trigger, policy, default, rule or statistics object.
//!
//! Functions such as `pg_get_constraintdef` are called for each row of a catalog. So the first call indexes all objects of its
//! class, for as long as the snapshot lasts.

use super::comment::{PG_CONSTRAINT, PG_TRIGGER};
use super::depend::{PG_ATTRDEF, PG_POLICY, PG_REWRITE, PG_STATISTIC_EXT};
use super::key_triggers;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor};
use sql_types::Oid;
use sql_types::oid::derived::{member, not_null};

struct Holders(FxHashMap<Oid, Oid>);

pub(crate) fn holder(catalog: &CatalogSnapshot, class: Oid, part: Oid) -> Option<&Descriptor> {
    let holders = catalog.compiled.get_or_put(class, || {
        let mut holders = FxHashMap::default();
        for whole in catalog.objects() {
            holders.extend(parts(catalog, class, whole).into_iter().map(|part| (part, whole.oid())));
        }
        holders.remove(&Oid::NONE);
        Holders(holders)
    });
    catalog.get(*holders.0.get(&part)?).map(|whole| &**whole)
}

fn parts(catalog: &CatalogSnapshot, class: Oid, whole: &Descriptor) -> Vec<Oid> {
    let default = |column: i16| member(whole.oid(), column as u32);
    match (class, whole) {
        (PG_CONSTRAINT, Descriptor::Table(table)) => constraints(catalog, table),
        (PG_CONSTRAINT, Descriptor::Index(index)) => vec![index.constraint],
        (PG_CONSTRAINT, Descriptor::Type(ty)) => catalog.domain(ty.oid).map_or(vec![], |domain| {
            let checks = domain.checks.iter().map(|check| check.oid);
            checks.chain(domain.not_null.then(|| not_null(ty.oid, 1))).collect()
        }),
        (PG_TRIGGER, Descriptor::Table(table)) => {
            let internal = key_triggers::of_table(catalog, table).into_iter().map(|(trigger, _)| trigger.oid);
            table.triggers.iter().map(|trigger| trigger.oid).chain(internal).collect()
        }
        (PG_TRIGGER, _) => whole.triggers().iter().map(|trigger| trigger.oid).collect(),
        (PG_POLICY, Descriptor::Table(table)) => {
            table.row_security.policies.iter().map(|it| it.oid).collect()
        }
        (PG_STATISTIC_EXT, Descriptor::Table(table)) => table.statistics.iter().map(|it| it.oid).collect(),
        (PG_ATTRDEF, Descriptor::Table(table)) => table.live_columns().map(|it| default(it.number)).collect(),
        (PG_ATTRDEF, Descriptor::View(view)) => view.columns.iter().map(|it| default(it.number)).collect(),
        (PG_REWRITE, Descriptor::Rule(rule)) => vec![rule.oid],
        (PG_REWRITE, _) => vec![member(whole.oid(), 0)],
        _ => vec![],
    }
}

fn constraints(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Vec<Oid> {
    let derived = catalog.derived_keys(table);
    let keys = table.foreign_keys.iter().chain(derived.iter()).map(|key| key.oid);
    let triggers = table.triggers.iter().filter_map(|trigger| Some(trigger.constraint.as_ref()?.oid));
    let required =
        table.live_columns().filter(|it| it.rejects_nulls()).map(|it| not_null(table.oid, it.number));
    table.checks.iter().map(|check| check.oid).chain(keys).chain(triggers).chain(required).collect()
}
