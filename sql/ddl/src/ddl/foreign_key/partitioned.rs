//! Foreign keys from and to partitioned tables: the copies that partitions have, and partitions that are attached or detached.
//!
//! A transaction that changes referenced rows searches for referencing rows in the partitions that it knows. So a partition is
//! attached only while the referenced table has no writer, and detached only while the referencing tables have none.

use sql_catalog::catalog::{Descriptor, ForeignKey, TableDescriptor};
use sql_exec::write::{Hold, reject_leaving};
use sql_runtime::access::ExecContext;
use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{generated_name, plan_of, require_on_columns, validate};
use crate::ddl::change;
use crate::ddl::constraint::has_constraint;
use crate::ddl::index::current;

/// Copies that were made, each with its table. Their rows have not been looked at.
type Made = Vec<(Oid, ForeignKey)>;

/// Gives each partition of a table its copy of a new key.
pub(in crate::ddl) async fn spread(cx: &mut ExecContext<'_>, table: Oid, key: &ForeignKey) -> Result<Made> {
    let open = partitions_of(cx, table).into_iter().map(|partition| (table, key.clone(), partition));
    let open: Vec<_> = open.collect();
    give_all(cx, open).await
}

/// Gives a new partition its copies of all keys. If it may have rows, they are looked at.
pub(in crate::ddl) async fn adopt(
    cx: &mut ExecContext<'_>,
    parent: Oid,
    child: Oid,
    has_rows: bool,
) -> Result<()> {
    for key in current(cx, parent)?.foreign_keys {
        if key.referenced_table == child {
            let message = format!(
                "cannot attach table \"{}\" as a partition because it is referenced by foreign key \"{}\"",
                current(cx, child)?.name,
                key.name
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let referenced = current(cx, key.referenced_table)?;
        change::replace(cx, Descriptor::Table(referenced.clone())).await?;
        let made = give_all(cx, vec![(parent, key, child)]).await?;
        if has_rows && !made.is_empty() {
            rewrite_descriptors(cx, &referenced).await?;
            validate_all(cx, made).await?;
        }
    }
    Ok(())
}

/// Fails with 23503 when rows of a partition that is to be detached are referred to. Its copies become keys of its own.
pub(in crate::ddl) async fn release(cx: &mut ExecContext<'_>, parent: Oid, child: Oid) -> Result<()> {
    let above = current(cx, parent)?;
    let keys = cx.txn.catalog().snapshot().keys_over(&above).into_iter();
    let keys: Vec<(Oid, ForeignKey)> = keys.map(|(table, key)| (table.oid, key.clone())).collect();
    for (table, key) in keys {
        let referencing = current(cx, table)?;
        let leaving = current(cx, child)?;
        let referenced = leaving.numbers_of(&current(cx, key.referenced_table)?, &key.referenced_columns);
        // The check compares the keys of both tables, and its error shows one.
        require_on_columns(cx, &referencing, &key.columns, Privileges::SELECT)?;
        require_on_columns(cx, &leaving, &referenced, Privileges::SELECT)?;
        rewrite_descriptors(cx, &referencing).await?;
        let plan = plan_of(cx, table, key)?;
        reject_leaving(&plan, child, cx).await?;
    }
    let mut table = current(cx, child)?;
    if table.foreign_keys.iter().all(|key| key.parent == Oid::NONE) {
        return Ok(());
    }
    // A check that waits would no longer look into the partition.
    let catalog = cx.txn.catalog().snapshot();
    catalog
        .partitioned_above(&table)
        .try_for_each(|above| change::reject_waiting(cx, above, "ALTER TABLE"))?;
    let copies = table.foreign_keys.iter_mut().filter(|key| key.parent != Oid::NONE);
    let mut referenced = vec![];
    for key in copies {
        key.parent = Oid::NONE;
        referenced.push(key.referenced_table);
    }
    change::replace(cx, Descriptor::Table(table)).await?;
    // Their writers have one more key to follow.
    for table in referenced {
        let table = current(cx, table)?;
        rewrite_descriptors(cx, &table).await?;
    }
    Ok(())
}

/// A table, and its partitions at all levels.
fn relations(cx: &ExecContext<'_>, table: &TableDescriptor) -> Vec<TableDescriptor> {
    match table.partitioned {
        Some(_) => cx.txn.catalog().snapshot().partition_tree(table.oid).into_iter().cloned().collect(),
        None => vec![table.clone()],
    }
}

/// Writes a table and its partitions as they are: their writers are waited for, and plans of theirs go stale.
pub(in crate::ddl) async fn rewrite_descriptors(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
) -> Result<()> {
    for relation in relations(cx, table) {
        change::replace(cx, Descriptor::Table(relation)).await?;
    }
    Ok(())
}

/// Looks at the rows of tables with one key, or its copies. The referenced table has no writer.
pub(in crate::ddl) async fn validate_all(cx: &mut ExecContext<'_>, keys: Made) -> Result<()> {
    let mut hold = Hold::Table;
    for (table, key) in keys.into_iter().filter(|(_, key)| !key.not_valid) {
        validate(cx, table, key, hold).await?;
        hold = Hold::EnforcedByWriters;
    }
    Ok(())
}

/// VALIDATE CONSTRAINT in the partitions of a table.
pub(in crate::ddl) async fn validate_copies(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    key: &ForeignKey,
) -> Result<()> {
    let copies = cx.txn.catalog().snapshot().key_with_copies((table, key)).into_iter().skip(1);
    let copies: Made =
        copies.filter(|(_, copy)| copy.not_valid).map(|(it, copy)| (it.oid, copy.clone())).collect();
    for (partition, copy) in &copies {
        validate(cx, *partition, copy.clone(), Hold::EnforcedByWriters).await?;
    }
    for (partition, copy) in copies {
        let mut partition = current(cx, partition)?;
        partition
            .foreign_keys
            .iter_mut()
            .filter(|own| own.oid == copy.oid)
            .for_each(|own| own.not_valid = false);
        change::annotate(cx, Descriptor::Table(partition)).await?;
    }
    Ok(())
}

/// As a stack, the oldest uppermost.
fn partitions_of(cx: &ExecContext<'_>, table: Oid) -> Vec<Oid> {
    let partitions = cx.txn.catalog().snapshot().children(table).filter(|child| child.partition.is_some());
    let mut partitions: Vec<Oid> = partitions.map(|partition| partition.oid).collect();
    partitions.reverse();
    partitions
}

/// `open`: a partitioned table, its key, and a partition without a copy.
async fn give_all(cx: &mut ExecContext<'_>, mut open: Vec<(Oid, ForeignKey, Oid)>) -> Result<Made> {
    let mut made = vec![];
    while let Some((table, key, partition)) = open.pop() {
        cx.cancel.check()?;
        let (table, mut partition) = (current(cx, table)?, current(cx, partition)?);
        change::reject_waiting(cx, &partition, "ALTER TABLE")?;
        let mut copy = ForeignKey {
            columns: partition.numbers_of(&table, &key.columns),
            set_columns: partition.numbers_of(&table, &key.set_columns),
            comment: None,
            unchecked: false,
            parent: key.oid,
            ..key
        };
        let takes_invalid = cx.info.behavior().has_all_partitioned_constraints;
        let fits = |own: &ForeignKey| {
            may_represent(own, &copy) && (takes_invalid || own.not_enforced || !own.not_valid)
        };
        if let Some(at) = partition.foreign_keys.iter().position(fits) {
            let own = partition.foreign_keys[at].clone();
            if own.not_enforced != copy.not_enforced {
                let message = format!(
                    "constraint \"{}\" enforceability conflicts with constraint \"{}\" on relation \"{}\"",
                    copy.name, own.name, partition.name
                );
                return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
            }
            if own.not_valid && !copy.not_valid {
                validate(cx, partition.oid, own.clone(), Hold::EnforcedByWriters).await?;
                validate_copies(cx, &partition, &own).await?;
            }
            partition.foreign_keys[at] =
                ForeignKey { parent: copy.parent, not_valid: own.not_valid && copy.not_valid, ..own };
        } else {
            copy.oid = cx.node.next_oid().await?;
            if has_constraint(cx, &partition, &copy.name) {
                copy.name = generated_name(cx, &partition, &copy.columns);
            }
            let oid = partition.oid;
            open.extend(partitions_of(cx, oid).into_iter().map(|below| (oid, copy.clone(), below)));
            partition.foreign_keys.push(copy.clone());
            made.push((oid, copy));
        }
        change::replace(cx, Descriptor::Table(partition)).await?;
    }
    Ok(made)
}

fn may_represent(own: &ForeignKey, copy: &ForeignKey) -> bool {
    own.parent == Oid::NONE
        && (own.referenced_table, &own.referenced_columns)
            == (copy.referenced_table, &copy.referenced_columns)
        && own.referenced_index == copy.referenced_index
        && (&own.columns, &own.set_columns) == (&copy.columns, &copy.set_columns)
        && (own.on_delete, own.on_update, own.match_full) == (copy.on_delete, copy.on_update, copy.match_full)
        && own.deferral() == copy.deferral()
}
