//! What ALTER TABLE does to a foreign key that exists: when it is checked, and whether at all.

use sql_catalog::catalog::{CatalogSnapshot, Descriptor, ForeignKey, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::words::Deferral;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::partitioned::{rewrite_descriptors, validate_all};
use crate::ddl::index::current;
use crate::ddl::{change, constraint};

/// ALTER CONSTRAINT.
pub(in crate::ddl) async fn set_attributes(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    deferral: Option<Deferral>,
    enforced: Option<bool>,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let derived = catalog.derived_keys(table);
    let Some(key) = table.foreign_keys.iter().chain(derived.iter()).find(|key| key.name == name) else {
        return Err(wrong_constraint(cx, table, name, "foreign key"));
    };
    if key.parent != Oid::NONE {
        return Err(derived_from(catalog, table, key, &derived));
    }
    let (oid, referenced) = (key.oid, key.referenced_table);
    let enforced = enforced.filter(|enforced| *enforced == key.not_enforced);
    if enforced.is_some() {
        let referenced = current(cx, referenced)?;
        change::lock_table(cx, &referenced, txn::TableMode::ShareRowExclusive).await?;
    }
    change_copies(cx, table.oid, oid, |key| {
        if let Some(deferral) = deferral {
            key.deferrable = deferral.is_deferrable();
            key.initially_deferred = deferral == Deferral::Initially;
        }
        if let Some(enforced) = enforced {
            (key.not_enforced, key.not_valid) = (!enforced, !enforced);
        }
    })
    .await?;
    let referenced = current(cx, referenced)?;
    rewrite_descriptors(cx, &referenced).await?;
    if enforced != Some(true) {
        return Ok(());
    }
    let mut keys = vec![];
    for (table, key) in with_copies(cx.txn.catalog().snapshot(), table.oid, oid) {
        keys.extend(
            current(cx, table)?.foreign_keys.into_iter().filter(|own| own.oid == key).map(|own| (table, own)),
        );
    }
    validate_all(cx, keys).await
}

/// Changes a key and its copies.
async fn change_copies(
    cx: &mut ExecContext<'_>,
    table: Oid,
    key: Oid,
    change: impl Fn(&mut ForeignKey),
) -> Result<()> {
    for (table, key) in with_copies(cx.txn.catalog().snapshot(), table, key) {
        let mut table = current(cx, table)?;
        change::reject_waiting(cx, &table, "ALTER TABLE")?;
        table.foreign_keys.iter_mut().filter(|own| own.oid == key).for_each(&change);
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

fn with_copies(catalog: &CatalogSnapshot, table: Oid, key: Oid) -> Vec<(Oid, Oid)> {
    let table = catalog.table(table);
    let key = table.and_then(|table| table.foreign_keys.iter().find(|own| own.oid == key));
    let all = table.zip(key).map(|key| catalog.key_with_copies(key)).unwrap_or_default();
    all.into_iter().map(|(table, key)| (table.oid, key.oid)).collect()
}

/// The error for a name that no constraint of a kind has.
pub(in crate::ddl) fn wrong_constraint(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    kind: &str,
) -> SqlError {
    if constraint::has_constraint(cx, table, name) {
        let message =
            format!("constraint \"{name}\" of relation \"{}\" is not a {kind} constraint", table.name);
        return SqlError::new(SqlState::WRONG_OBJECT_TYPE, message);
    }
    let message = format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

/// PostgreSQL gives this error no code.
fn derived_from(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    key: &ForeignKey,
    derived: &[ForeignKey],
) -> SqlError {
    let mut known: Vec<(&TableDescriptor, &ForeignKey)> = derived.iter().map(|key| (table, key)).collect();
    for above in std::iter::once(table).chain(catalog.partitioned_above(table)) {
        known.extend(above.foreign_keys.iter().map(|key| (above, key)));
    }
    let mut first = (table, key);
    while let Some(above) = known.iter().find(|(_, above)| above.oid == first.1.parent) {
        first = *above;
    }
    let name = &key.name;
    let message = format!("cannot alter constraint \"{name}\" on relation \"{}\"", table.name);
    SqlError::new(SqlState::INTERNAL_ERROR, message)
        .with_detail(format!(
            "Constraint \"{name}\" is derived from constraint \"{}\" of relation \"{}\".",
            first.1.name, first.0.name
        ))
        .with_hint("You may alter the constraint it derives from, instead.")
}

/// Before DROP CONSTRAINT: 42P16 for a key, foreign or unique, that represents another one; 55006 while a copy of it has checks
/// that wait.
pub(in crate::ddl) fn reject_drop(cx: &ExecContext<'_>, table: &TableDescriptor, name: &str) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let derived = catalog.derived_keys(table);
    let key = table.foreign_keys.iter().chain(derived.iter()).find(|key| key.name == name);
    let index =
        catalog.indexes_of(table.oid).find(|index| index.constraint != Oid::NONE && index.name == name);
    let above = index.and_then(|index| catalog.index(index.parent));
    if key.is_some_and(|key| key.parent != Oid::NONE) || above.is_some_and(|it| it.constraint != Oid::NONE) {
        let message = format!("cannot drop inherited constraint \"{name}\" of relation \"{}\"", table.name);
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    if let Some(index) = index {
        crate::ddl::index::reject_part(cx, index)?;
    }
    let copies = key.map(|key| catalog.key_with_copies((table, key))).unwrap_or_default();
    copies.into_iter().try_for_each(|(table, _)| change::reject_waiting(cx, table, "ALTER TABLE"))
}

/// ENABLE and DISABLE TRIGGER ALL: the keys of a table are checked, and those to it followed, or no longer. The checks
/// are the system's: the owner of a table does not switch them.
pub(in crate::ddl) async fn switch(cx: &mut ExecContext<'_>, oid: Oid, on: bool, only: bool) -> Result<()> {
    let table = current(cx, oid)?;
    let keys = cx.txn.catalog().snapshot().keys_to(oid).into_iter();
    let leading_here: Vec<(Oid, ForeignKey)> = keys.map(|(table, key)| (table.oid, key.clone())).collect();
    if let Some(key) = table.foreign_keys.first().or(leading_here.first().map(|(_, key)| key))
        && !cx.info.superuser
    {
        let message = format!("permission denied: \"{}\" is a system trigger", key.name);
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    if only && table.partitioned.is_some() {
        let mut table = table;
        table.foreign_keys.iter_mut().for_each(|key| key.unchecked = !on);
        return change::replace(cx, Descriptor::Table(table)).await;
    }
    rewrite_descriptors(cx, &table).await?;
    for key in &table.foreign_keys {
        change_copies(cx, oid, key.oid, |key| key.unchecked = !on).await?;
    }
    for (child, key) in leading_here {
        change_copies(cx, child, key.oid, |key| key.unfollowed = !on).await?;
    }
    Ok(())
}
