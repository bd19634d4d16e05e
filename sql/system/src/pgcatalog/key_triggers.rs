//! The internal triggers by which PostgreSQL checks foreign keys and deferrable keys. Nothing runs them here: they are
//! computed, for those who read `pg_trigger`.

use sql_catalog::catalog::{
    CatalogSnapshot, ForeignKey, IndexDescriptor, ReferentialAction, TableDescriptor, Trigger,
    TriggerConstraint,
};
use sql_syntax::words::{Fires, TriggerEvent, TriggerTiming};
use sql_types::Oid;
use sql_types::oid::derived::member;

use super::comment::PG_TRIGGER;
use super::parts;

/// `unique_key_recheck`, `RI_FKey_check_ins`. Each function for an UPDATE has the OID after that for an INSERT or DELETE.
const RECHECK: u32 = 1250;
const CHECK: u32 = 1644;

fn action_function(action: ReferentialAction) -> u32 {
    match action {
        ReferentialAction::Cascade => 1646,
        ReferentialAction::Restrict => 1648,
        ReferentialAction::SetNull => 1650,
        ReferentialAction::SetDefault => 1652,
        ReferentialAction::NoAction => 1654,
    }
}

/// Those of a table, each with the index that it relies on.
pub(super) fn of_table(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Vec<(Trigger, Oid)> {
    let mut all = vec![];
    for (child, key) in catalog.keys_over(table).into_iter().filter(|(_, key)| !key.not_enforced) {
        let index =
            catalog.index_within(key.referenced_index, table.oid).map_or(Oid::NONE, |index| index.oid);
        all.extend([0, 1].map(|n| (action(catalog, table, (child.oid, key), n), index)));
    }
    for key in table.foreign_keys.iter().filter(|key| !key.not_enforced) {
        all.extend([0, 1].map(|n| (check(key, n), key.referenced_index)));
    }
    let deferrable = catalog.indexes_of(table.oid).filter(|index| index.deferral.is_deferrable());
    all.extend(deferrable.map(|index| (recheck(index), index.oid)));
    all
}

/// One of them with its table.
pub(crate) fn find(catalog: &CatalogSnapshot, oid: Oid) -> Option<(&TableDescriptor, Trigger)> {
    let table = catalog.table(parts::holder(catalog, PG_TRIGGER, oid)?.oid())?;
    Some((table, of_table(catalog, table).into_iter().find(|(it, _)| it.oid == oid)?.0))
}

/// Whether a table has any.
pub(super) fn has_any(catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    !table.foreign_keys.is_empty()
        || !catalog.keys_over(table).is_empty()
        || catalog.indexes_of(table.oid).any(|index| index.deferral.is_deferrable())
}

fn trigger(
    oid: Oid,
    name: &str,
    function: u32,
    events: Vec<TriggerEvent>,
    constraint: TriggerConstraint,
) -> Trigger {
    Trigger {
        oid,
        name: format!("{name}_{oid}"),
        function: Oid(function),
        timing: TriggerTiming::After,
        each_row: true,
        events,
        columns: vec![],
        condition: None,
        args: vec![],
        disabled: false,
        constraint: Some(constraint),
        old_table: None,
        new_table: None,
        fires: Fires::Origin,
        comment: None,
        parent: Oid::NONE,
    }
}

/// On the referenced side: number 0 is for DELETE, 1 for UPDATE. Only NO ACTION can wait.
fn action(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    (child, key): (Oid, &ForeignKey),
    n: u32,
) -> Trigger {
    let (event, action) =
        if n == 0 { (TriggerEvent::Delete, key.on_delete) } else { (TriggerEvent::Update, key.on_update) };
    let oid_at = |table: &TableDescriptor| match table.oid == key.referenced_table {
        true => (key.oid, member(key.oid, n)),
        false => {
            let rank = catalog.rank_of_key(table, key.oid);
            (member(table.oid, rank), member(table.oid, 2 * rank + n))
        }
    };
    let (constraint, oid) = oid_at(table);
    let above = catalog.partitioned_above(table).next().filter(|_| table.oid != key.referenced_table);
    let deferral = if action == ReferentialAction::NoAction { key.deferral() } else { Default::default() };
    let constraint = TriggerConstraint { oid: constraint, deferral, referenced: Some(child) };
    Trigger {
        disabled: key.unfollowed,
        parent: above.map_or(Oid::NONE, |above| oid_at(above).1),
        ..trigger(oid, "RI_ConstraintTrigger_a", action_function(action) + n, vec![event], constraint)
    }
}

/// On the referencing side: number 0 is for INSERT, 1 for UPDATE.
fn check(key: &ForeignKey, n: u32) -> Trigger {
    let event = if n == 0 { TriggerEvent::Insert } else { TriggerEvent::Update };
    let constraint =
        TriggerConstraint { oid: key.oid, deferral: key.deferral(), referenced: Some(key.referenced_table) };
    Trigger {
        disabled: key.unchecked,
        parent: if key.parent == Oid::NONE { Oid::NONE } else { member(key.parent, 2 + n) },
        ..trigger(member(key.oid, 2 + n), "RI_ConstraintTrigger_c", CHECK + n, vec![event], constraint)
    }
}

fn recheck(index: &IndexDescriptor) -> Trigger {
    let name = if index.primary { "PK_ConstraintTrigger" } else { "Unique_ConstraintTrigger" };
    let constraint = TriggerConstraint { oid: index.constraint, deferral: index.deferral, referenced: None };
    trigger(member(index.oid, 0), name, RECHECK, vec![TriggerEvent::Insert, TriggerEvent::Update], constraint)
}
