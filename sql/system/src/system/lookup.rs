//! From a function's OID to the system function that computes it.

use super::{
    SetTable, SystemFn, SystemSetFn, Table, acl, backend, backend_activity, counters, definitions,
    event_trigger, history, index_maintenance, input, lock, object_address, objects, partition, privileges,
    properties, saga, server, session, sets, size, standard, stats, transaction, visibility,
};
use rustc_hash::FxHashMap;
use sql_functions::by_oid;
use sql_types::Oid;
use std::sync::LazyLock;

const FUNCTION_GROUPS: &[Table] = &[
    acl::TABLE,
    backend::TABLE,
    backend_activity::TABLE,
    counters::TABLE,
    definitions::TABLE,
    saga::TABLE,
    lock::TABLE,
    object_address::TABLE,
    objects::TABLE,
    history::TABLE,
    index_maintenance::TABLE,
    input::TABLE,
    partition::TABLE,
    privileges::TABLE,
    properties::TABLE,
    server::TABLE,
    session::TABLE,
    size::TABLE,
    transaction::TABLE,
    stats::TABLE,
    visibility::TABLE,
];

const SET_FUNCTION_GROUPS: &[SetTable] = &[
    backend_activity::SETS,
    counters::SETS,
    event_trigger::SETS,
    history::SETS,
    sets::SETS,
    transaction::SETS,
    stats::SETS,
];

/// Functions that PostgreSQL defines in SQL.
const BY_OID: &[&[(u32, SystemFn)]] = &[server::BY_OID, session::BY_OID, size::BY_OID, standard::BY_OID];

fn lines<L: Copy>(tables: &'static [&'static [L]]) -> impl Iterator<Item = L> {
    tables.iter().copied().flatten().copied()
}

pub fn scalar(function: Oid) -> Option<SystemFn> {
    static ALL: LazyLock<FxHashMap<Oid, SystemFn>> = LazyLock::new(|| {
        by_oid(lines(FUNCTION_GROUPS)).chain(lines(BY_OID).map(|(oid, run)| (Oid(oid), run))).collect()
    });
    ALL.get(&function).copied()
}

pub fn set_returning(function: Oid) -> Option<SystemSetFn> {
    static ALL: LazyLock<FxHashMap<Oid, SystemSetFn>> =
        LazyLock::new(|| by_oid(lines(SET_FUNCTION_GROUPS)).collect());
    ALL.get(&function).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::registry::Registry;

    #[test]
    fn every_line_names_a_function_once() {
        let mut seen = std::collections::HashSet::new();
        for name in
            lines(FUNCTION_GROUPS).map(|line| line.0).chain(lines(SET_FUNCTION_GROUPS).map(|line| line.0))
        {
            let (oid, ()) = by_oid([(name, ())].into_iter()).next().expect(name);
            assert!(
                sql_functions::scalar(oid).is_none() && sql_functions::set_returning(oid).is_none(),
                "{name} is a kernel"
            );
            assert!(seen.insert(name), "{name} appears twice");
        }
        for (oid, _) in lines(BY_OID) {
            assert!(Registry::get().proc(Oid(oid)).is_some(), "{oid}");
        }
    }
}
