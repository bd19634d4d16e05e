//! What partitioning and inheritance DDL share: traversing a tree of tables, attaching to it and detaching from it.
//!
//! A table that joins or leaves never changes its parent's descriptor: see `change::note_children`.

use super::{change, index};
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{Descriptor, Persistence, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::TableMode;

/// The tables directly below one.
pub(super) fn children(cx: &ExecContext<'_>, table: Oid) -> Vec<Oid> {
    cx.txn.catalog().snapshot().children(table).map(|child| child.oid).collect()
}

pub(super) fn has_children(cx: &ExecContext<'_>, table: Oid) -> bool {
    cx.txn.catalog().snapshot().children(table).next().is_some()
}

/// A table, and unless `only` all below it, level by level.
pub(super) fn relations(cx: &ExecContext<'_>, table: Oid, only: bool) -> Vec<Oid> {
    match only {
        true => vec![table],
        false => {
            cx.txn.catalog().snapshot().partition_tree(table).iter().map(|relation| relation.oid).collect()
        }
    }
}

/// Locks a child table exclusively, to change it along with its parent. Only its owner may.
pub(super) async fn take(cx: &mut ExecContext<'_>, relation: Oid) -> Result<TableDescriptor> {
    lock(cx, relation, TableMode::AccessExclusive).await
}

/// As `take`, in any mode.
pub(super) async fn lock(
    cx: &mut ExecContext<'_>,
    relation: Oid,
    mode: TableMode,
) -> Result<TableDescriptor> {
    let table = index::current(cx, relation)?;
    change::require_owner(cx, "table", &table.name, table.owner)?;
    if is_of_other_session(cx, &table) {
        let message = "cannot alter temporary tables of other sessions";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    change::reject_waiting(cx, &table, "ALTER TABLE")?;
    change::lock_table(cx, &table, mode).await?;
    Ok(table)
}

pub(super) fn is_temporary(table: &TableDescriptor) -> bool {
    table.persistence == Persistence::Temporary
}

pub(super) fn is_of_other_session(cx: &ExecContext<'_>, table: &TableDescriptor) -> bool {
    is_temporary(table) && cx.info.temporary_schema(cx.txn.catalog().snapshot()) != Some(table.schema)
}

/// Reports 42P16 for a change that the partition tree does not allow.
pub(super) fn rejected(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message.into())
}

/// As `rejected`, where ONLY is the fault.
pub(super) fn not_only(message: &str) -> SqlError {
    rejected(message).with_hint("Do not specify the ONLY keyword.")
}

/// Reports 42809 for a table that cannot have that place in a partition tree.
pub(super) fn unfit(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, message.into())
}

/// The table that a relation is: 42809 for another kind, which an action of ALTER TABLE does not take.
pub(super) fn plain_table(found: &Descriptor, action: &str) -> Result<TableDescriptor> {
    let kinds = match found {
        Descriptor::Table(table) if table.materialized.is_none() => return Ok(table.clone()),
        Descriptor::Index(_) => "indexes".to_owned(),
        Descriptor::Composite(_) => "composite types".to_owned(),
        other => format!("{}s", super::dependency::kind_word(other)),
    };
    Err(unfit(format!("ALTER action {action} cannot be performed on relation \"{}\"", found.name()))
        .with_detail(format!("This operation is not supported for {kinds}.")))
}

/// Reports 42P07 for a parent that is below its child already.
pub(super) fn reject_circle(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    child: &TableDescriptor,
) -> Result<()> {
    if !relations(cx, child.oid, false).contains(&parent.oid) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::DUPLICATE_TABLE, "circular inheritance not allowed")
        .with_detail(format!("\"{}\" is already a child of \"{}\".", parent.name, child.name)))
}

/// Reports 0A000 for a table whose row triggers have transition tables, and that is to become `what`.
pub(super) fn reject_transitions(child: &TableDescriptor, what: &str, place: &str) -> Result<()> {
    let mut triggers = child.triggers.iter();
    let found = triggers.find(|it| it.each_row && (it.old_table.is_some() || it.new_table.is_some()));
    let Some(trigger) = found else { return Ok(()) };
    let message =
        format!("trigger \"{}\" prevents table \"{}\" from becoming {what}", trigger.name, child.name);
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_detail(format!("ROW triggers with transition tables are not supported {place}.")))
}

/// After a table has lost a parent, marks as local what it inherits from no other parent.
pub(super) fn keep_orphans(cx: &ExecContext<'_>, table: &mut TableDescriptor) {
    let catalog = cx.txn.catalog().snapshot();
    let before = table.clone();
    for column in &mut table.columns {
        column.inherited &= catalog.parents_with_column(&before, &column.name).next().is_some();
    }
    for check in &mut table.checks {
        check.inherited &= catalog.parents_with_check(&before, &check.name).next().is_some();
    }
}

/// Something that child tables inherit.
#[derive(Clone, Copy)]
pub(super) enum Inheritable<'n> {
    Column(&'n str),
    Check(&'n str),
}

impl Inheritable<'_> {
    /// The parents that a table inherits it from.
    pub(super) fn providing_parents(self, cx: &ExecContext<'_>, table: &TableDescriptor) -> Vec<Oid> {
        let catalog = cx.txn.catalog().snapshot();
        match self {
            Inheritable::Column(name) => catalog.parents_with_column(table, name).collect(),
            Inheritable::Check(name) => catalog.parents_with_check(table, name).collect(),
        }
    }

    /// Its `inherited` in a table.
    fn flag(self, table: &mut TableDescriptor) -> Option<&mut bool> {
        match self {
            Inheritable::Column(name) => {
                table.columns.iter_mut().find(|c| !c.dropped && c.name == name).map(|c| &mut c.inherited)
            }
            Inheritable::Check(name) => {
                table.checks.iter_mut().find(|c| c.name == name).map(|c| &mut c.inherited)
            }
        }
    }

    /// The first of some child tables that has it from a table outside of them.
    pub(super) fn first_from_outside(self, cx: &ExecContext<'_>, relations: &[Oid]) -> Option<Oid> {
        let inside: FxHashSet<Oid> = relations.iter().copied().collect();
        let catalog = cx.txn.catalog().snapshot();
        let has_it_so = |relation: &&TableDescriptor| {
            self.providing_parents(cx, relation).iter().any(|it| !inside.contains(it))
        };
        relations
            .iter()
            .filter_map(|relation| catalog.table(*relation))
            .find(has_it_so)
            .map(|relation| relation.oid)
    }

    /// The tables that lose it when `top` drops it, `top` first: those that have it only from others that lose it. With
    /// `only` it becomes the children's own instead.
    pub(super) async fn withdraw(self, cx: &mut ExecContext<'_>, top: Oid, only: bool) -> Result<Vec<Oid>> {
        let (mut losers, mut lost) = (vec![top], FxHashSet::from_iter([top]));
        let mut at = 0;
        while let Some(parent) = losers.get(at).copied() {
            for child in children(cx, parent) {
                let mut table = take(cx, child).await?;
                let has_others = self.providing_parents(cx, &table).iter().any(|giver| !lost.contains(giver));
                let Some(inherited) = self.flag(&mut table).filter(|inherited| **inherited) else { continue };
                if only {
                    *inherited = false;
                    change::replace(cx, Descriptor::Table(table)).await?;
                } else if !has_others && lost.insert(child) {
                    losers.push(child);
                }
            }
            at += 1;
        }
        Ok(losers)
    }
}
