//! PRIMARY KEY and UNIQUE. `only`: the tables below the named one are left as they are.

use super::dependency::Object;
use super::index::{self, NewIndex, current, generated_name, included, partitioned};
use super::names::fold;
use super::tablespace::assign;
use super::{change, constraint, drop, foreign_key, rewrite, table as tables};
use sql_catalog::catalog::{AccessMethod, Descriptor, IndexColumn, IndexDescriptor, TableDescriptor};
use sql_plan::table::InexactKey;
use sql_runtime::access::ExecContext;
use sql_syntax::keys::is_temporal;
use sql_syntax::tablespace::of_key;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    ConstraintUsingIndex, Expr, Ident, IndexColumn as AstColumn, NullsDistinctOption, PrimaryKeyConstraint,
    TableConstraint, UniqueConstraint,
};

pub(super) async fn add_primary(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    key: &PrimaryKeyConstraint,
    only: bool,
) -> Result<()> {
    let table = current(cx, oid)?;
    assign::check_primary_key(cx, &table, of_key(&key.include)).await?;
    let index = IndexDescriptor {
        deferral: foreign_key::deferral(key.characteristics.as_ref())?,
        columns: key_columns(&table, &key.columns, "primary key")?,
        include: included(&table, &key.include)?,
        options: index::key_options(AccessMethod::Btree, &key.include)?,
        without_overlaps: is_temporal(&key.columns),
        primary: true,
        ..Default::default()
    };
    add(cx, table, key.name.as_ref(), index, only).await
}

pub(super) async fn add_unique(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    key: &UniqueConstraint,
    only: bool,
) -> Result<()> {
    let table = current(cx, oid)?;
    let tablespace = assign::of_index(cx, &table, of_key(&key.include)).await?;
    let index = IndexDescriptor {
        tablespace,
        deferral: foreign_key::deferral(key.characteristics.as_ref())?,
        columns: key_columns(&table, &key.columns, "unique")?,
        include: included(&table, &key.include)?,
        options: index::key_options(AccessMethod::Btree, &key.include)?,
        without_overlaps: is_temporal(&key.columns),
        nulls_not_distinct: matches!(key.nulls_distinct, NullsDistinctOption::NotDistinct),
        ..Default::default()
    };
    add(cx, table, key.name.as_ref(), index, only).await
}

/// Whether two constraints are keys that ask for the same index.
pub(super) fn is_same(one: &TableConstraint, other: &TableConstraint) -> bool {
    let shape = |constraint: &TableConstraint| {
        let (columns, include, characteristics, nulls_not_distinct) = match constraint {
            TableConstraint::PrimaryKey(key) => (&key.columns, &key.include, &key.characteristics, false),
            TableConstraint::Unique(key) => {
                let nulls_not_distinct = key.nulls_distinct == NullsDistinctOption::NotDistinct;
                (&key.columns, &key.include, &key.characteristics, nulls_not_distinct)
            }
            _ => return None,
        };
        let name = |column: &AstColumn| match &column.column.expr {
            Expr::Identifier(name) if column.operator_class.is_none() => Some(fold(name)),
            _ => None,
        };
        let columns: Vec<String> = columns.iter().map(name).collect::<Option<_>>()?;
        let include: Vec<String> = include.iter().map(fold).collect();
        Some((columns, include, foreign_key::deferral(characteristics.as_ref()).ok()?, nulls_not_distinct))
    };
    shape(one).is_some_and(|one| Some(one) == shape(other))
}

async fn add(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    name: Option<&Ident>,
    index: IndexDescriptor,
    only: bool,
) -> Result<()> {
    let mut index = IndexDescriptor { unique: true, constraint: cx.node.next_oid().await?, ..index };
    index.name = name.map_or_else(|| generated_name(cx, &table, &index), fold);
    // The name of an index is rejected when that is made.
    if cx.txn.catalog().snapshot().relation(table.schema, &index.name).is_none() {
        constraint::reject_taken(cx, &table, &index.name)?;
    }
    if index.primary {
        super::column::not_null::require_for_key(cx, &table, &index.columns)?;
    }
    super::column::virtuals::reject_index(cx, &table, &index)?;
    let (oid, period) = (table.oid, index.period_check(&table));
    if let Some(check) = &period {
        super::exclusion::make_temporal(cx, &table, &mut index)?;
        super::check::check_rows(cx, &table, check).await?;
    }
    let made = if index.primary {
        forbid_nulls_below(cx, &table, &index.columns, only).await?;
        primary_key(cx, table, NewIndex(index)).await?
    } else {
        index::add(cx, table.oid, NewIndex(index)).await?
    };
    if period.is_some() {
        super::exclusion::check_rows(cx, oid, made).await?;
    }
    partitioned::spread(cx, made, only).await
}

/// The columns of a primary key are NOT NULL in all tables that have them from its table.
async fn forbid_nulls_below(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    columns: &[IndexColumn],
    only: bool,
) -> Result<()> {
    if only && table.partitioned.is_none() && !cx.info.behavior().has_not_null_constraints {
        return Ok(());
    }
    let numbers: Vec<i16> = columns.iter().map(|column| column.column).collect();
    let below = cx.txn.catalog().snapshot().partition_tree(table.oid).into_iter().skip(1);
    for mut relation in below.cloned().collect::<Vec<_>>() {
        let numbers = relation.numbers_of(table, &numbers);
        let nullable =
            numbers.iter().filter_map(|number| relation.column(*number)).find(|column| !column.not_null);
        let Some(nullable) = nullable else { continue };
        if only {
            let detail = format!(
                "Column \"{}\" of relation \"{}\" is not already NOT NULL.",
                nullable.name, relation.name
            );
            return Err(SqlError::new(
                SqlState::INVALID_TABLE_DEFINITION,
                "constraint must be added to child tables too",
            )
            .with_detail(detail)
            .with_hint("Do not specify the ONLY keyword."));
        }
        super::partition_tree::take(cx, relation.oid).await?;
        forbid_nulls(cx, &mut relation, &numbers).await?;
    }
    Ok(())
}

async fn forbid_nulls(cx: &mut ExecContext<'_>, table: &mut TableDescriptor, numbers: &[i16]) -> Result<()> {
    for at in numbers.iter().map(|number| *number as usize - 1) {
        if !table.columns[at].not_null {
            rewrite::reject_nulls(cx, table, at).await?;
            table.columns[at].not_null = true;
        }
    }
    change::replace(cx, Descriptor::Table(table.clone())).await
}

/// The primary key of one table; its index. The columns become NOT NULL and the key that rows are stored under. A
/// deferrable one is an index beside the rows, since two of them may have the same key for a while.
pub(super) async fn primary_key(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    NewIndex(new): NewIndex,
) -> Result<Oid> {
    if cx.txn.catalog().snapshot().indexes_of(table.oid).any(|index| index.primary) {
        let message = format!("multiple primary keys for table \"{}\" are not allowed", table.name);
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    let new = IndexDescriptor { tablespace: None, ..new };
    partitioned::require_key(&table, &new)?;
    change::exclude_users(cx, &table).await?;
    let numbers: Vec<i16> = new.columns.iter().map(|column| column.column).collect();
    let catalog = cx.txn.catalog().snapshot();
    let mut types = new.columns.iter().filter_map(|column| column.type_in(&table));
    // A row key cannot hold collation keys.
    if new.deferral.is_deferrable()
        || new.without_overlaps
        || types.any(|ty| InexactKey::of(catalog.base_type(ty), catalog).is_some())
    {
        forbid_nulls(cx, &mut table, &numbers).await?;
        return index::add(cx, table.oid, NewIndex(new)).await;
    }
    let old = rewrite::codec(cx, table.oid)?;
    numbers.iter().for_each(|number| table.columns[*number as usize - 1].not_null = true);
    table.key_columns = numbers;
    let oid = cx.node.next_oid().await?;
    let index = IndexDescriptor {
        oid,
        database: table.database,
        schema: table.schema,
        table: table.oid,
        number: 0,
        ..new
    };
    let index = index.rebuilt(&table, cx.txn.catalog().snapshot());
    table.primary_key = oid;
    tables::set_layout(&mut table);
    change::create(cx, Descriptor::Index(index)).await?;
    rewrite::rewrite_rows(cx, &old, table, &[]).await?;
    Ok(oid)
}

/// Turns the primary key into an index beside the rows, if one of its columns is about to get a type that a row key cannot hold.
/// Returns whether it did. The caller must then rewrite the rows as `table` says.
pub(super) async fn detach_inexact_key(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
) -> Result<bool> {
    let catalog = cx.txn.catalog().shared().clone();
    let mut columns = table.key_columns.iter().filter_map(|number| table.column(*number));
    let is_inexact = columns.any(|column| InexactKey::of(catalog.base_type(column.ty), &catalog).is_some());
    let Some(key) = catalog.index(table.primary_key).filter(|_| is_inexact) else { return Ok(false) };
    change::exclude_users(cx, table).await?;
    let key = IndexDescriptor { number: table.next_index_number, ..key.clone() }.rebuilt(table, &catalog);
    table.next_index_number += 1;
    table.primary_key = Oid::NONE;
    table.key_columns.clear();
    change::replace(cx, Descriptor::Index(key)).await.map(|()| true)
}

/// Drops a primary key: its rows move under row ids. The columns stay NOT NULL.
pub(super) async fn drop_primary_key(
    cx: &mut ExecContext<'_>,
    index: &Descriptor,
    mut table: TableDescriptor,
) -> Result<()> {
    let old = rewrite::codec(cx, table.oid)?;
    table.primary_key = Oid::NONE;
    table.key_columns.clear();
    tables::set_layout(&mut table);
    change::remove(cx, index).await?;
    rewrite::rewrite_rows(cx, &old, table, &[]).await
}

/// Key columns: plain, each once, without order of their own.
fn key_columns(table: &TableDescriptor, given: &[AstColumn], what: &str) -> Result<Vec<IndexColumn>> {
    let mut plain = given.to_vec();
    if let Some(period) = plain.last_mut().filter(|_| is_temporal(given)) {
        period.operator_class = None;
    }
    let resolved = index::columns(table, &plain).map_err(|e| match e.code() {
        SqlState::UNDEFINED_COLUMN => {
            let message = e.message().replace("does not exist", "named in key does not exist");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        }
        _ => e,
    })?;
    for (i, column) in resolved.iter().enumerate() {
        if resolved[..i].iter().any(|c| c.column == column.column) {
            let name = table.column(column.column).map_or("", |c| &c.name);
            let message = format!("column \"{name}\" appears twice in {what} constraint");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
    }
    Ok(resolved)
}

/// ADD CONSTRAINT … USING INDEX: an index becomes the constraint's.
pub(super) async fn using_index(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    using: &ConstraintUsingIndex,
    primary: bool,
    only: bool,
) -> Result<()> {
    let deferral = foreign_key::deferral(using.characteristics.as_ref())?;
    let (table, name) = (current(cx, oid)?, fold(&using.index_name));
    let catalog = cx.txn.catalog().snapshot();
    let Some(index) = catalog.indexes_of(oid).find(|index| index.name == name).cloned() else {
        let message = format!("index \"{name}\" does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    };
    reject_unfit(&table, &index)?;
    if index.parent != Oid::NONE && deferral.is_deferrable() {
        return Err(SqlError::not_built("a deferrable constraint on a part of a partitioned index"));
    }
    let wanted = using.name.as_ref().map_or_else(|| name.clone(), fold);
    if wanted != name {
        let message =
            format!("ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"{name}\" to \"{wanted}\"");
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    }
    let index =
        IndexDescriptor { name: wanted, constraint: cx.node.next_oid().await?, primary, deferral, ..index };
    if !primary && !deferral.is_deferrable() {
        return change::replace(cx, Descriptor::Index(index)).await;
    }
    // Rows are stored under a primary key, and the entries of a deferrable key have another format.
    drop::with_dependents(&[Object::Whole(index.oid)], false, cx).await?;
    if primary {
        let table = current(cx, oid)?;
        super::column::not_null::require_for_key(cx, &table, &index.columns)?;
        forbid_nulls_below(cx, &table, &index.columns, only).await?;
        primary_key(cx, table, NewIndex(IndexDescriptor { nulls_not_distinct: false, ..index })).await?;
    } else {
        index::add(cx, oid, NewIndex(index)).await?;
    }
    Ok(())
}

fn reject_unfit(table: &TableDescriptor, index: &IndexDescriptor) -> Result<()> {
    let (name, not_ready) = (&index.name, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
    if index.constraint != Oid::NONE {
        return Err(SqlError::new(
            not_ready,
            format!("index \"{name}\" is already associated with a constraint"),
        ));
    }
    if !index.is_valid() {
        return Err(SqlError::new(not_ready, format!("index \"{name}\" is not valid")));
    }
    let is_unusual = |c: &IndexColumn| {
        let collates =
            c.collation != Oid::NONE && c.type_in(table).is_some_and(|ty| ty.collation != c.collation);
        c.descending || c.nulls_first || c.class != Oid::NONE || collates
    };
    let message = if !index.unique {
        format!("\"{name}\" is not a unique index")
    } else if index.columns.iter().any(|c| c.expr.is_some()) {
        format!("index \"{name}\" contains expressions")
    } else if index.predicate.is_some() {
        format!("\"{name}\" is a partial index")
    } else if let Some(at) = index.columns.iter().position(is_unusual) {
        format!("index \"{name}\" column number {} does not have default sorting behavior", at + 1)
    } else if table.partitioned.is_some() {
        let message = "ALTER TABLE / ADD CONSTRAINT USING INDEX is not supported on partitioned tables";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    } else {
        return Ok(());
    };
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        .with_detail("Cannot create a primary key or unique constraint using such an index."))
}
