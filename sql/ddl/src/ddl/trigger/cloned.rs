//! Row triggers of partitioned tables: each partition has a copy, which names the trigger above as its `parent` and
//! is replaced, renamed, switched and dropped with it.

use crate::ddl::dependency::{Object, describe};
use crate::ddl::index::current;
use crate::ddl::names::fold;
use crate::ddl::{change, foreign_key};
use sql_bind::bind::Names;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, Trigger};
use sql_catalog::privilege;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::Triggers;
use sql_syntax::words::{Fires, Privileges};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};

fn shows_rows_with_tables(trigger: &Trigger) -> bool {
    trigger.each_row && (trigger.old_table.is_some() || trigger.new_table.is_some())
}

/// Rejects a new trigger that the place of its table in a partition tree does not allow.
pub(super) fn reject_new(table: &TableDescriptor, trigger: &Trigger, or_replace: bool) -> Result<()> {
    let unbuilt = |message: String| SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
    let not_on = |what: &str| format!("ROW triggers with transition tables are not supported on {what}");
    if shows_rows_with_tables(trigger) {
        if table.partitioned.is_some() {
            let message = format!("\"{}\" is a partitioned table", table.name);
            return Err(unbuilt(message).with_detail(not_on("partitioned tables.")));
        } else if table.partition.is_some() {
            return Err(unbuilt(not_on("partitions")));
        } else if !table.inherits.is_empty() {
            return Err(unbuilt(not_on("inheritance children")));
        }
    }
    if or_replace
        && table.triggers.iter().any(|known| known.name == trigger.name && known.parent != Oid::NONE)
    {
        return Err(taken(&trigger.name, table, "is an internal or a child trigger"));
    }
    Ok(())
}

fn taken(name: &str, table: &TableDescriptor, how: &str) -> SqlError {
    let message = format!("trigger \"{name}\" for relation \"{}\" {how}", table.name);
    SqlError::new(SqlState::DUPLICATE_OBJECT, message)
}

/// Gives the partitions of a table their copies of a trigger that is new, or has replaced another.
pub(super) async fn spread(cx: &mut ExecContext<'_>, table: Oid, name: &str, or_replace: bool) -> Result<()> {
    let triggers = cx.txn.catalog().snapshot().table(table).map_or(&[][..], |table| &table.triggers);
    let Some(trigger) = triggers.iter().find(|it| it.name == name && it.each_row) else { return Ok(()) };
    let open = lacking(cx, table, trigger);
    give_all(cx, open, or_replace).await
}

/// Gives a new partition its copies of all row triggers.
pub(in crate::ddl) async fn adopt(cx: &mut ExecContext<'_>, parent: Oid, child: Oid) -> Result<()> {
    let table = current(cx, child)?;
    if let Some(trigger) = table.triggers.iter().find(|trigger| shows_rows_with_tables(trigger)) {
        let message = format!(
            "trigger \"{}\" prevents table \"{}\" from becoming a partition",
            trigger.name, table.name
        );
        let detail = "ROW triggers with transition tables are not supported on partitions.";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
    }
    let triggers = current(cx, parent)?.triggers.into_iter().filter(|trigger| trigger.each_row);
    give_all(cx, triggers.rev().map(|trigger| (parent, trigger, child)).collect(), false).await
}

/// The copies that a partition has go, and theirs.
pub(in crate::ddl) async fn release(cx: &mut ExecContext<'_>, child: Oid) -> Result<()> {
    for trigger in current(cx, child)?.triggers.iter().filter(|trigger| trigger.parent != Oid::NONE) {
        remove(cx, child, trigger.oid).await?;
    }
    Ok(())
}

/// A partitioned table, its trigger, and a partition without a copy.
type Lacking = (Oid, Trigger, Oid);

fn lacking(cx: &ExecContext<'_>, table: Oid, trigger: &Trigger) -> Vec<Lacking> {
    let partitions = cx.txn.catalog().snapshot().children(table).filter(|child| child.partition.is_some());
    let mut open: Vec<Lacking> =
        partitions.map(|partition| (table, trigger.clone(), partition.oid)).collect();
    open.reverse();
    open
}

async fn give_all(cx: &mut ExecContext<'_>, mut open: Vec<Lacking>, or_replace: bool) -> Result<()> {
    while let Some((table, trigger, partition)) = open.pop() {
        cx.cancel.check()?;
        let (table, mut partition) = (current(cx, table)?, current(cx, partition)?);
        require_privileges(cx, &partition, &trigger)?;
        let columns = partition.numbers_of(&table, &trigger.columns);
        let mut copy = Trigger {
            oid: cx.node.next_oid().await?,
            columns,
            comment: None,
            parent: trigger.oid,
            ..trigger
        };
        if let Some(constraint) = &mut copy.constraint {
            constraint.oid = cx.node.next_oid().await?;
        }
        if let Some(at) = partition.triggers.iter().position(|known| known.name == copy.name) {
            let known = partition.triggers.remove(at);
            if !or_replace {
                return Err(taken(&known.name, &partition, "already exists"));
            } else if known.constraint.is_some() {
                return Err(taken(&known.name, &partition, "is a constraint trigger"));
            }
            copy.oid = known.oid;
        }
        open.extend(lacking(cx, partition.oid, &copy));
        partition.triggers.push(copy);
        change::replace(cx, Descriptor::Table(partition)).await?;
    }
    Ok(())
}

/// A copy takes the privileges that a trigger of the partition's own would.
fn require_privileges(cx: &ExecContext<'_>, partition: &TableDescriptor, trigger: &Trigger) -> Result<()> {
    let (catalog, role) = (cx.txn.catalog().snapshot(), cx.info.role);
    privilege::Object::table(partition).require(catalog, role, Privileges::TRIGGER, &partition.name)?;
    let Some(function) = catalog.function(trigger.function) else { return Ok(()) };
    privilege::Object::function(function).require(catalog, role, Privileges::EXECUTE, &function.name)
}

/// A trigger and its copies, each with its table.
fn with_copies(catalog: &CatalogSnapshot, table: Oid, trigger: Oid) -> Vec<(Oid, Oid)> {
    let (mut all, mut at) = (vec![(table, trigger)], 0);
    while let Some((table, trigger)) = all.get(at).copied() {
        for partition in catalog.children(table) {
            let copy = partition.triggers.iter().find(|copy| copy.parent == trigger);
            all.extend(copy.map(|copy| (partition.oid, copy.oid)));
        }
        at += 1;
    }
    all
}

/// Takes a trigger and its copies away.
async fn remove(cx: &mut ExecContext<'_>, table: Oid, trigger: Oid) -> Result<()> {
    for (table, trigger) in with_copies(cx.txn.catalog().snapshot(), table, trigger) {
        let mut table = current(cx, table)?;
        table.triggers.retain(|own| own.oid != trigger);
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

/// Before DROP TRIGGER: the copies of the trigger go. 2BP01 if it is one itself.
pub(super) async fn drop_copies(cx: &mut ExecContext<'_>, table: &TableDescriptor, name: &str) -> Result<()> {
    let Some(trigger) = table.triggers.iter().find(|trigger| trigger.name == name) else { return Ok(()) };
    if let Some(partition) = table.partition.as_ref().filter(|_| trigger.parent != Oid::NONE) {
        let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
        let own = describe(&names, Object::Trigger(table.oid, trigger.oid));
        let above = describe(&names, Object::Trigger(partition.of, trigger.parent));
        let message = format!("cannot drop {own} because {above} requires it");
        return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_hint(format!("You can drop {above} instead.")));
    }
    if table.partitioned.is_none() {
        return Ok(());
    }
    remove(cx, table.oid, trigger.oid).await
}

fn named<'t>(table: &'t TableDescriptor, name: &str) -> Result<&'t Trigger> {
    table.triggers.iter().find(|trigger| trigger.name == name).ok_or_else(|| {
        let message = format!("trigger \"{name}\" for table \"{}\" does not exist", table.name);
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })
}

/// ALTER TRIGGER … RENAME TO.
pub(in crate::ddl) async fn rename(
    name: &Ident,
    table: &ObjectName,
    to: &Ident,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (table, name, to) = (super::relation::named(table, cx)?, fold(name), fold(to));
    let view = cx.txn.catalog().snapshot().view(table.oid).map(|view| view.as_table());
    change::require_owner(cx, if view.is_some() { "view" } else { "table" }, &table.name, table.owner)?;
    change::exclude_users(cx, &table).await?;
    let trigger = named(&table, &name)?;
    if let Some(partition) = table.partition.as_ref().filter(|_| trigger.parent != Oid::NONE) {
        let above = current(cx, partition.of)?.name;
        let message = format!("cannot rename trigger \"{name}\" on table \"{}\"", table.name);
        // PostgreSQL gives this error no code.
        return Err(SqlError::new(SqlState::INTERNAL_ERROR, message)
            .with_hint(format!("Rename the trigger on the partitioned table \"{above}\" instead.")));
    }
    for (table, trigger) in with_copies(cx.txn.catalog().snapshot(), table.oid, trigger.oid) {
        let mut table = view.clone().map_or_else(|| current(cx, table), Ok)?;
        if table.triggers.iter().any(|other| other.name == to && other.oid != trigger) {
            return Err(taken(&to, &table, "already exists"));
        }
        table.triggers.iter_mut().filter(|own| own.oid == trigger).for_each(|own| own.name.clone_from(&to));
        change::replace_relation(cx, table).await?;
    }
    Ok(())
}

/// ALTER TABLE … ENABLE TRIGGER and, without `fires`, DISABLE TRIGGER.
pub(in crate::ddl) async fn switch(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    which: &Triggers,
    fires: Option<Fires>,
    only: bool,
) -> Result<()> {
    let chosen: Vec<&Trigger> = match which {
        Triggers::Named(name) if fold(name).starts_with("RI_ConstraintTrigger_") => {
            let hint = "Use ENABLE TRIGGER ALL or DISABLE TRIGGER ALL.";
            let unbuilt = |_| SqlError::not_built("switching one trigger of a foreign key").with_hint(hint);
            vec![named(table, &fold(name)).map_err(unbuilt)?]
        }
        Triggers::Named(name) => vec![named(table, &fold(name))?],
        Triggers::All | Triggers::User => table.triggers.iter().collect(),
    };
    if matches!(which, Triggers::All) {
        foreign_key::alter::switch(cx, table.oid, fires.is_some(), only).await?;
    }
    for trigger in chosen {
        let all = match only {
            true => vec![(table.oid, trigger.oid)],
            false => with_copies(cx.txn.catalog().snapshot(), table.oid, trigger.oid),
        };
        for (table, trigger) in all {
            let mut table = current(cx, table)?;
            for own in table.triggers.iter_mut().filter(|own| own.oid == trigger) {
                (own.disabled, own.fires) = (fires.is_none(), fires.unwrap_or_default());
            }
            change::replace(cx, Descriptor::Table(table)).await?;
        }
    }
    Ok(())
}
