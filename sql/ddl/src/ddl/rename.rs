//! Renames. Dependents reference an object by OID or column number; only the expressions that a table keeps as text name its
//! columns, and they are rewritten. Their other names have bindings.

use sql_bind::bind::{bind_policy, bind_stored_expr};
use sql_catalog::catalog::{Descriptor, IndexDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::partition_tree::{self, Inheritable, rejected};
use super::renamed_type::may_contain_name;
use super::stored::StoredText;
use super::{change, check, column as columns, constraint as constraints, index};

/// How many of the expressions that tables keep do not bind. Those without one of a column's `names` are left out: a rename
/// cannot affect them. A policy may read the column by a NATURAL JOIN.
fn unbound(cx: &ExecContext<'_>, names: [&str; 2]) -> usize {
    let catalog = cx.txn.catalog().snapshot();
    let has_name = |text: &&String| names.iter().any(|name| may_contain_name(text, name));
    let of_table = |table: &TableDescriptor| {
        let policies = table.row_security.policies.iter();
        let conditions = policies.flat_map(|policy| policy.using().into_iter().chain(policy.check()));
        let conditions =
            conditions.filter(|condition| bind_policy(catalog, cx.info, table, *condition).is_err());
        let checks = table.checks.iter().map(|check| &check.expr);
        let texts = checks.chain(table.columns.iter().filter_map(|column| column.generated.as_ref()));
        let key = table.partitioned.iter().flat_map(|key| &key.columns).filter_map(|part| part.expr.as_ref());
        let texts = texts
            .chain(key)
            .filter(has_name)
            .filter(|text| bind_stored_expr(catalog, text, Some(table), None).is_err());
        conditions.count() + texts.count()
    };
    let tables = catalog.objects().filter_map(|d| match &**d {
        Descriptor::Table(table) => Some(table),
        _ => None,
    });
    tables.map(of_table).sum()
}

/// Reports 0A000 for a renaming that an expression would miss; `before`: how many did not bind without it.
fn reject_loss(before: usize, names: [&str; 2], cx: &ExecContext<'_>) -> Result<()> {
    if unbound(cx, names) > before {
        return Err(SqlError::not_built(
            "renaming what a check, a partition key or a policy names in this way",
        ));
    }
    Ok(())
}

pub(super) async fn relation(oid: Oid, name: String, cx: &mut ExecContext<'_>) -> Result<()> {
    let found = cx.txn.catalog().snapshot().get(oid).cloned();
    let found = found.ok_or_else(|| SqlError::internal("relation vanished during DDL"))?;
    let mut descriptor = Descriptor::clone(&found);
    match &mut descriptor {
        Descriptor::Table(d) => d.name = name,
        Descriptor::View(d) => d.name = name,
        Descriptor::Composite(d) => d.name = name,
        Descriptor::Sequence(d) => d.name = name,
        Descriptor::Index(d) => {
            d.name = name;
            let table = index::current(cx, d.table)?;
            change::exclude_ddl(cx, &table).await?;
        }
        _ => return Err(SqlError::internal("not a relation")),
    }
    change::replace(cx, descriptor).await
}

pub(super) async fn column(
    oid: Oid,
    old: &str,
    new: String,
    only: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let before = unbound(cx, [old, &new]);
    let found = cx.txn.catalog().snapshot().get(oid).cloned();
    match found.as_deref() {
        Some(Descriptor::View(view)) => {
            let mut view = view.clone();
            reject_taken(view.columns.iter().map(|c| &*c.name), &view.name, old, &new)?;
            view.columns.iter_mut().filter(|c| c.name == old).for_each(|c| c.name.clone_from(&new));
            change::replace(cx, Descriptor::View(view)).await?;
        }
        Some(Descriptor::Composite(ty)) => {
            let mut ty = ty.clone();
            let live = || ty.columns.iter().filter(|c| !c.dropped);
            reject_taken(live().map(|c| &*c.name), &ty.name, old, &new)?;
            ty.columns.iter_mut().filter(|c| c.name == old).for_each(|c| c.name.clone_from(&new));
            return change::replace(cx, Descriptor::Composite(ty)).await;
        }
        Some(Descriptor::Table(table)) => in_partition_tree(table, old, &new, only, cx).await?,
        Some(other) => {
            let message = format!("cannot rename columns of relation \"{}\"", other.name());
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        None => return Err(SqlError::internal("relation vanished during DDL")),
    }
    reject_loss(before, [old, &new], cx)
}

/// Renames a column of a table and of all below it.
async fn in_partition_tree(
    table: &TableDescriptor,
    old: &str,
    new: &str,
    only: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if only && partition_tree::has_children(cx, table.oid) {
        return Err(rejected(format!("inherited column \"{old}\" must be renamed in child tables too")));
    }
    columns::reject_system(table, old, "rename")?;
    let relations = partition_tree::relations(cx, table.oid, false);
    if table.column_named(old).is_some()
        && Inheritable::Column(old).first_from_outside(cx, &relations).is_some()
    {
        return Err(rejected(format!("cannot rename inherited column \"{old}\"")));
    }
    let before = cx.txn.catalog().shared().clone();
    for relation in relations {
        let mut table = partition_tree::take(cx, relation).await?;
        reject_taken(table.live_columns().map(|c| &*c.name), &table.name, old, new)?;
        columns::reject_system_name(new)?;
        let number = table.column_named(old).map_or(0, |c| c.number);
        for index in renamed_indexes(cx, &table, number, new) {
            change::replace(cx, Descriptor::Index(index)).await?;
        }
        constraints::rename_in_texts(cx, &mut table, number, new);
        if cx.info.behavior().has_not_null_constraints {
            // An inherited name derives from the parent's column, which is renamed first.
            table.columns[number as usize - 1].not_null_name =
                before.not_null_of(&table, old).map(|it| it.name);
        }
        new.clone_into(&mut table.columns[number as usize - 1].name);
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

fn reject_taken<'n>(
    columns: impl Iterator<Item = &'n str>,
    relation: &str,
    old: &str,
    new: &str,
) -> Result<()> {
    let columns: Vec<&str> = columns.collect();
    if !columns.contains(&old) {
        let message = format!("column \"{old}\" does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
    }
    if columns.contains(&new) {
        let message = format!("column \"{new}\" of relation \"{relation}\" already exists");
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    Ok(())
}

/// The indexes whose expressions name the column.
fn renamed_indexes(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    column: i16,
    new: &str,
) -> Vec<IndexDescriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let renamed = |text: &mut String| {
        let changed = StoredText::new(text).renamed(catalog, table, column, new);
        let differs = changed != *text;
        *text = changed;
        differs
    };
    let mut indexes = vec![];
    for index in catalog.indexes_of(table.oid) {
        let mut index = index.clone();
        let texts = index.columns.iter_mut().filter_map(|c| c.expr.as_mut()).chain(&mut index.predicate);
        if texts.map(renamed).fold(false, |any, differs| any | differs) {
            indexes.push(index);
        }
    }
    indexes
}

pub(super) async fn constraint(
    oid: Oid,
    old: &str,
    new: String,
    only: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut table = index::current(cx, oid)?;
    if let Some(found) = check::named(&table, old) {
        return check::rename(cx, oid, found, &new, only).await;
    }
    let catalog = cx.txn.catalog().snapshot();
    let index = catalog.indexes_of(oid).find(|i| i.constraint != Oid::NONE && i.name == old);
    if let Some(mut index) = index.cloned() {
        index.name = new;
        return change::replace(cx, Descriptor::Index(index)).await;
    }
    if !constraints::has_constraint(cx, &table, old) {
        let message = format!("constraint \"{old}\" for table \"{}\" does not exist", table.name);
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    }
    constraints::reject_taken(cx, &table, &new)?;
    let keys = table.foreign_keys.iter_mut().map(|k| &mut k.name);
    keys.filter(|name| *name == old).for_each(|name| name.clone_from(&new));
    change::replace(cx, Descriptor::Table(table)).await
}
