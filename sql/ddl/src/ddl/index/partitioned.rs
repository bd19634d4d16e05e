//! Indexes of partitioned tables. Such an index has no entries: each partition has a part of it, an ordinary index that
//! names it as its `parent`. It is valid when every partition has a valid part.

use super::{NewIndex, add, current, generated_name};
use crate::ddl::stored::stored_text;
use crate::ddl::{change, check, exclusion, names, unique_key};
use sql_bind::bind::{Names, bind_stored_expr};
use sql_catalog::catalog::{Descriptor, IndexColumn, IndexDescriptor, IndexState, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_system::pgcatalog::deparse;
use sql_system::pgcatalog::expression::{self, StoredExprKind, Style};
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

/// Reports 0A000 for a unique index that two partitions could have the same key of.
pub(in crate::ddl) fn require_key(table: &TableDescriptor, index: &IndexDescriptor) -> Result<()> {
    let Some(key) = table.partitioned.as_ref().filter(|_| index.unique || !index.exclusion.is_empty()) else {
        return Ok(());
    };
    let kind = if index.primary {
        "PRIMARY KEY"
    } else if index.unique || index.without_overlaps {
        "UNIQUE"
    } else {
        "EXCLUDE"
    };
    let operator = |at: usize| {
        index.exclusion.get(at).map_or("=", |it| Registry::get().operator(*it).map_or("", |row| row.name))
    };
    let rejected = |message: String, detail: String| {
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail))
    };
    for part in &key.columns {
        let Some(column) = table.column(part.column) else {
            return rejected(
                format!("unsupported {kind} constraint with partition key definition"),
                format!("{kind} constraints cannot be used when partition keys include expressions."),
            );
        };
        let collation =
            |of: &IndexColumn| if of.collation == Oid::NONE { column.ty.collation } else { of.collation };
        let found = index
            .columns
            .iter()
            .position(|own| own.column == part.column && collation(own) == collation(part));
        if let Some(operator) = found.map(operator).filter(|name| *name != "=") {
            let message = format!(
                "cannot match partition key to index on column \"{}\" using non-equal operator \"{operator}\"",
                column.name
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if found.is_none() {
            return rejected(
                "unique constraint on partitioned table must include all partitioning columns".to_owned(),
                format!(
                    "{kind} constraint on table \"{}\" lacks column \"{}\" which is part of the partition key.",
                    table.name, column.name
                ),
            );
        }
    }
    Ok(())
}

/// Gives each partition its part of a new index. With `only` they get none, and the index is not valid until they have.
pub(in crate::ddl) async fn spread(cx: &mut ExecContext<'_>, index: Oid, only: bool) -> Result<()> {
    let index = index_now(cx, index)?;
    let open = lacking(cx, &index);
    if only && !open.is_empty() {
        let invalid = IndexDescriptor { state: IndexState::WriteOnly, ..index };
        return change::replace(cx, Descriptor::Index(invalid)).await;
    }
    give_all(cx, open).await
}

/// Gives a new partition its parts of all indexes.
pub(in crate::ddl) async fn adopt(cx: &mut ExecContext<'_>, parent: Oid, child: Oid) -> Result<()> {
    let indexes = cx.txn.catalog().snapshot().indexes_of(parent);
    let mut open: Vec<(Oid, Oid)> = indexes.map(|index| (index.oid, child)).collect();
    open.reverse();
    give_all(cx, open).await
}

/// The parts that a partition has become indexes of its own.
pub(in crate::ddl) async fn release(cx: &mut ExecContext<'_>, child: Oid) -> Result<()> {
    let parts = cx.txn.catalog().snapshot().indexes_of(child).filter(|index| index.parent != Oid::NONE);
    for part in parts.cloned().collect::<Vec<_>>() {
        change::replace(cx, Descriptor::Index(IndexDescriptor { parent: Oid::NONE, ..part })).await?;
    }
    Ok(())
}

fn index_now(cx: &ExecContext<'_>, index: Oid) -> Result<IndexDescriptor> {
    let found = cx.txn.catalog().snapshot().index(index).cloned();
    found.ok_or_else(|| SqlError::internal("index vanished during DDL"))
}

/// A new index with each partition of its table, as a stack.
fn lacking(cx: &ExecContext<'_>, index: &IndexDescriptor) -> Vec<(Oid, Oid)> {
    let partitions = cx.txn.catalog().snapshot().children(index.table).filter(|t| t.partition.is_some());
    let mut open: Vec<(Oid, Oid)> = partitions.map(|partition| (index.oid, partition.oid)).collect();
    open.reverse();
    open
}

async fn give_all(cx: &mut ExecContext<'_>, mut open: Vec<(Oid, Oid)>) -> Result<()> {
    while let Some((index, partition)) = open.pop() {
        cx.cancel.check()?;
        let (index, partition) = (index_now(cx, index)?, current(cx, partition)?);
        change::exclude_writers(cx, &partition).await?;
        let wanted = part_for(cx, &index, &partition)?;
        let fits = |own: &&IndexDescriptor| {
            own.parent == Oid::NONE
                && own.is_valid()
                && (index.constraint == Oid::NONE || own.constraint != Oid::NONE)
                && is_same(cx, &partition, own, &wanted)
        };
        let found = cx.txn.catalog().snapshot().indexes_of(partition.oid).find(fits).cloned();
        if let Some(own) = found {
            change::replace(cx, Descriptor::Index(IndexDescriptor { parent: index.oid, ..own })).await?;
            continue;
        }
        let made = make(cx, partition, wanted).await?;
        open.extend(lacking(cx, &index_now(cx, made)?));
    }
    Ok(())
}

async fn make(
    cx: &mut ExecContext<'_>,
    partition: TableDescriptor,
    mut part: IndexDescriptor,
) -> Result<Oid> {
    change::reject_waiting(cx, &partition, "CREATE INDEX")?;
    part.name = generated_name(cx, &partition, &part);
    if part.constraint != Oid::NONE {
        part.constraint = cx.node.next_oid().await?;
    }
    if let Some(period) = part.period_check(&partition) {
        check::check_rows(cx, &partition, &period).await?;
    }
    let (table, excludes) = (partition.oid, !part.exclusion.is_empty());
    let made = match part.primary {
        true => unique_key::primary_key(cx, partition, NewIndex(part)).await,
        false => add(cx, partition.oid, NewIndex(part)).await,
    }?;
    if excludes {
        exclusion::check_rows(cx, table, made).await?;
    }
    Ok(made)
}

/// What a partition's part of an index is like.
fn part_for(
    cx: &ExecContext<'_>,
    index: &IndexDescriptor,
    partition: &TableDescriptor,
) -> Result<IndexDescriptor> {
    let table = current(cx, index.table)?;
    let catalog = cx.txn.catalog().snapshot();
    // One that names its table is rewritten.
    let text =
        |text: &String, kind: StoredExprKind| match bind_stored_expr(catalog, text, Some(partition), None) {
            Ok(_) => Ok(text.clone()),
            Err(_) => {
                let names = Names { catalog, session: cx.info };
                stored_text(cx, expression::shown(&names, &table, kind, text, Style::Plain), Some(partition))
            }
        };
    let column = |column: &IndexColumn| {
        Ok(IndexColumn {
            column: partition.numbers_of(&table, &[column.column]).pop().unwrap_or(0),
            expr: column.expr.as_ref().map(|expr| text(expr, StoredExprKind::Expression)).transpose()?,
            ..column.clone()
        })
    };
    Ok(IndexDescriptor {
        method: index.method,
        columns: index.columns.iter().map(column).collect::<Result<_>>()?,
        include: partition.numbers_of(&table, &index.include),
        unique: index.unique,
        exclusion: index.exclusion.clone(),
        without_overlaps: index.without_overlaps,
        primary: index.primary,
        constraint: index.constraint,
        deferral: index.deferral,
        predicate: index
            .predicate
            .as_ref()
            .map(|predicate| text(predicate, StoredExprKind::Predicate))
            .transpose()?,
        nulls_not_distinct: index.nulls_not_distinct,
        options: index.options.clone(),
        tablespace: index.tablespace,
        parent: index.oid,
        ..Default::default()
    })
}

/// Whether two indexes of a table find and reject the same rows, whatever their order and the spelling of their texts.
fn is_same(cx: &ExecContext<'_>, table: &TableDescriptor, a: &IndexDescriptor, b: &IndexDescriptor) -> bool {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let shown = |index: &IndexDescriptor| {
        let mut bare = IndexDescriptor { name: String::new(), options: vec![], ..index.clone() };
        bare.columns.iter_mut().for_each(|column| (column.descending, column.nulls_first) = (false, false));
        deparse::index(&names, &bare, table, Style::Plain)
    };
    a.deferral == b.deferral && a.exclusion == b.exclusion && shown(a) == shown(b)
}

/// ALTER INDEX … ATTACH PARTITION.
pub(in crate::ddl) async fn attach(
    cx: &mut ExecContext<'_>,
    index: &IndexDescriptor,
    name: &ObjectName,
) -> Result<()> {
    let table = current(cx, index.table)?;
    if table.partitioned.is_none() {
        let message =
            format!("ALTER action ATTACH PARTITION cannot be performed on relation \"{}\"", index.name);
        let detail = "This operation is not supported for indexes.";
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_detail(detail));
    }
    let found = names::find(name, cx)?.ok_or_else(|| names::no_relation(name, cx))?;
    let Descriptor::Index(part) = &*found else {
        let message = format!("\"{}\" is not an index", found.name());
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    };
    // The indexes above may become valid too. From the top down, as every statement about a whole partition tree locks.
    let above: Vec<_> = cx.txn.catalog().snapshot().partitioned_above(&table).cloned().collect();
    for table in above.iter().rev() {
        change::exclude_ddl(cx, table).await?;
    }
    change::exclude_ddl(cx, &table).await?;
    // Rewritten unchanged, so that when two transactions attach its last parts the second sees the first.
    change::replace(cx, Descriptor::Index(index.clone())).await?;
    if part.parent != index.oid {
        let partition = current(cx, part.table)?;
        reject_part(cx, (index, &table), (part, &partition))?;
        change::pin_table_schema(cx, &partition).await?;
        change::replace(cx, Descriptor::Index(IndexDescriptor { parent: index.oid, ..part.clone() })).await?;
    }
    validate(cx, index.oid).await
}

fn reject_part(
    cx: &ExecContext<'_>,
    (index, table): (&IndexDescriptor, &TableDescriptor),
    (part, partition): (&IndexDescriptor, &TableDescriptor),
) -> Result<()> {
    let (not_ready, unfit) =
        (SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, SqlState::INVALID_OBJECT_DEFINITION);
    let (name, own) = (&index.name, &part.name);
    let (code, detail) = if cx.txn.catalog().snapshot().index_part(index.oid, partition.oid).is_some() {
        (not_ready, format!("Another index is already attached for partition \"{}\".", partition.name))
    } else if part.parent != Oid::NONE {
        (not_ready, format!("Index \"{own}\" is already attached to another index."))
    } else if partition.partition.as_ref().is_none_or(|it| it.of != table.oid) {
        (not_ready, format!("Index \"{own}\" is not an index on any partition of table \"{}\".", table.name))
    } else if !is_same(cx, partition, part, &part_for(cx, index, partition)?) {
        (unfit, "The index definitions do not match.".to_owned())
    } else if index.constraint != Oid::NONE && part.constraint == Oid::NONE {
        let belongs = format!("The index \"{name}\" belongs to a constraint in table \"{}\"", table.name);
        (unfit, format!("{belongs} but no constraint exists for index \"{own}\"."))
    } else {
        return Ok(());
    };
    let message = format!("cannot attach index \"{own}\" as a partition of index \"{name}\"");
    Err(SqlError::new(code, message).with_detail(detail))
}

/// An index whose partitions all have a valid part is valid, and so may be the one above it.
async fn validate(cx: &mut ExecContext<'_>, mut oid: Oid) -> Result<()> {
    while oid != Oid::NONE {
        let mut index = index_now(cx, oid)?;
        let table = current(cx, index.table)?;
        change::exclude_ddl(cx, &table).await?;
        let catalog = cx.txn.catalog().snapshot();
        let has_part = |partition: &TableDescriptor| {
            catalog.index_part(oid, partition.oid).is_some_and(IndexDescriptor::is_valid)
        };
        let is_whole = catalog.children(index.table).all(has_part);
        if is_whole {
            index.state = IndexState::Public;
        }
        oid = if is_whole { index.parent } else { Oid::NONE };
        change::replace(cx, Descriptor::Index(index)).await?;
    }
    Ok(())
}
