//! Table constraints: PRIMARY KEY, UNIQUE, CHECK. `foreign_key` and `exclusion` have the others.

use super::binding::{bind_text, with_binder};
use super::index::{NewIndex, columns, current};
use super::names::{fold, made_up};
use super::stored::{StoredText, kept_text};
use super::{change, exclusion, foreign_key, partition, rewrite, table as tables};
use crate::bind::{Kept, bind_condition};
use crate::catalog::{CheckConstraint, Descriptor, IndexColumn, IndexDescriptor, TableDescriptor};
use crate::exec::access::ExecContext;
use crate::expr::compile;
use crate::ir::ExprKind;
use crate::table::check_violated;
use crate::types::TypeRef;
use crate::words::Deferral;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    CheckConstraint as AstCheck, ColumnOption, ConstraintUsingIndex, ForeignKeyConstraint, Ident,
    IndexColumn as AstColumn, NullsDistinctOption, PrimaryKeyConstraint, TableConstraint, UniqueConstraint,
};

/// A column's constraint as one of the table; `None`: no constraint.
pub(super) fn of_column(
    option: &ColumnOption,
    column: &str,
    name: Option<&Ident>,
) -> Option<TableConstraint> {
    let own = || Ident::with_quote('"', column);
    Some(match option {
        ColumnOption::PrimaryKey(key) => TableConstraint::PrimaryKey(PrimaryKeyConstraint {
            name: name.cloned(),
            columns: vec![AstColumn::from(own())],
            ..key.clone()
        }),
        ColumnOption::Unique(unique) => TableConstraint::Unique(UniqueConstraint {
            name: name.cloned(),
            columns: vec![AstColumn::from(own())],
            ..unique.clone()
        }),
        ColumnOption::ForeignKey(key) => TableConstraint::ForeignKey(ForeignKeyConstraint {
            name: name.cloned(),
            columns: vec![own()],
            ..key.clone()
        }),
        ColumnOption::Check(check) => {
            TableConstraint::Check(AstCheck { name: name.cloned(), ..check.clone() })
        }
        _ => return None,
    })
}

/// Adds constraints in PostgreSQL's order: keys first, so that foreign keys find them.
pub(super) async fn add_all(cx: &mut ExecContext<'_>, oid: Oid, all: &[TableConstraint]) -> Result<()> {
    let mut ordered: Vec<&TableConstraint> = all.iter().collect();
    ordered.sort_by_key(|c| rank(c));
    for constraint in ordered {
        add(cx, oid, constraint, false).await?;
    }
    Ok(())
}

/// 42710 for two checks of one name in a new table.
pub(super) fn refuse_twins(all: &[TableConstraint]) -> Result<()> {
    let mut names = vec![];
    for constraint in all {
        let TableConstraint::Check(AstCheck { name: Some(name), .. }) = constraint else { continue };
        let name = fold(name);
        if names.contains(&name) {
            let message = format!("check constraint \"{name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        names.push(name);
    }
    Ok(())
}

fn rank(constraint: &TableConstraint) -> u8 {
    match constraint {
        TableConstraint::PrimaryKey(_) | TableConstraint::PrimaryKeyUsingIndex(_) => 0,
        TableConstraint::Unique(_) | TableConstraint::UniqueUsingIndex(_) => 1,
        TableConstraint::Check(_) => 2,
        _ => 3,
    }
}

/// Adds one constraint to a table that may hold rows.
pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    constraint: &TableConstraint,
    not_valid: bool,
) -> Result<()> {
    let enforced = match constraint {
        TableConstraint::Check(check) => check.enforced,
        TableConstraint::ForeignKey(key) => key.characteristics.as_ref().and_then(|c| c.enforced),
        _ => None,
    };
    if enforced.is_some() {
        return Err(SqlError::not_built("ENFORCED and NOT ENFORCED"));
    }
    match constraint {
        TableConstraint::PrimaryKey(key) => {
            let deferral = foreign_key::deferral(key.characteristics.as_ref())?;
            let table = current(cx, oid)?;
            let columns = key_columns(&table, &key.columns, "primary key")?;
            let include = super::index::included(&table, &key.include)?;
            primary_key(cx, table, key.name.as_ref(), (columns, include), deferral).await
        }
        TableConstraint::Unique(unique) => self::unique(cx, oid, unique).await,
        TableConstraint::Check(check) => self::check(cx, oid, check, not_valid).await,
        TableConstraint::ForeignKey(key) => foreign_key::add(cx, oid, key, not_valid).await,
        TableConstraint::PrimaryKeyUsingIndex(using) => using_index(cx, oid, using, true).await,
        TableConstraint::UniqueUsingIndex(using) => using_index(cx, oid, using, false).await,
        TableConstraint::Exclude(exclude) => exclusion::add(cx, oid, exclude).await,
        other => Err(SqlError::not_built(format!("constraint {other}"))),
    }
}

/// PRIMARY KEY: the columns become NOT NULL and the key that rows are stored under. A deferrable one is an index
/// beside the rows, since two of them may have the same key for a while.
pub(super) async fn primary_key(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    name: Option<&Ident>,
    (columns, include): (Vec<IndexColumn>, Vec<i16>),
    deferral: Deferral,
) -> Result<()> {
    if cx.txn.catalog().snapshot().indexes_of(table.oid).any(|index| index.primary) {
        let message = format!("multiple primary keys for table \"{}\" are not allowed", table.name);
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    partition::require_key(&table, &columns, "PRIMARY KEY")?;
    change::exclude_users(cx, &table).await?;
    let name = match name {
        Some(name) => fold(name),
        None => made_up(cx.txn.catalog().snapshot(), table.schema, &table.name, &[], "pkey", |_| false),
    };
    if deferral.is_deferrable() {
        return beside_rows(cx, table, name, (columns, include), deferral).await;
    }
    let old = rewrite::codec(cx, table.oid)?;
    table.key_columns = columns.iter().map(|c| c.column).collect();
    for column in &columns {
        table.columns[column.column as usize - 1].not_null = true;
    }
    let index = IndexDescriptor {
        oid: cx.node.next_oid().await?,
        database: table.database,
        name,
        schema: table.schema,
        table: table.oid,
        columns,
        include,
        unique: true,
        primary: true,
        constraint: cx.node.next_oid().await?,
        ..Default::default()
    };
    table.primary_key = index.oid;
    tables::set_layout(&mut table);
    change::create(cx, Descriptor::Index(index)).await?;
    rewrite::rewrite_rows(cx, &old, table, &[]).await
}

async fn beside_rows(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    name: String,
    (columns, include): (Vec<IndexColumn>, Vec<i16>),
    deferral: Deferral,
) -> Result<()> {
    for column in &columns {
        let at = column.column as usize - 1;
        if !table.columns[at].not_null {
            rewrite::refuse_nulls(cx, &table, at).await?;
            table.columns[at].not_null = true;
        }
    }
    change::replace(cx, Descriptor::Table(table.clone())).await?;
    let constraint = cx.node.next_oid().await?;
    let (unique, primary) = (true, true);
    let index = IndexDescriptor {
        name,
        columns,
        include,
        unique,
        primary,
        constraint,
        deferral,
        ..Default::default()
    };
    super::index::add(cx, table.oid, NewIndex(index)).await.map(drop)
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
    let resolved = columns(table, given).map_err(|e| match e.code() {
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

async fn unique(cx: &mut ExecContext<'_>, oid: Oid, unique: &UniqueConstraint) -> Result<()> {
    let deferral = foreign_key::deferral(unique.characteristics.as_ref())?;
    let table = current(cx, oid)?;
    let columns = key_columns(&table, &unique.columns, "unique")?;
    let names: Vec<&str> = columns
        .iter()
        .filter_map(|c| table.column(c.column))
        .map(|c| c.name.as_str())
        .chain(unique.include.iter().map(|name| &name.value[..]))
        .collect();
    let name = match &unique.name {
        Some(name) => fold(name),
        None => made_up(cx.txn.catalog().snapshot(), table.schema, &table.name, &names, "key", |_| false),
    };
    let constraint = cx.node.next_oid().await?;
    let index = IndexDescriptor {
        name,
        columns,
        include: super::index::included(&table, &unique.include)?,
        unique: true,
        constraint,
        deferral,
        nulls_not_distinct: matches!(unique.nulls_distinct, NullsDistinctOption::NotDistinct),
        ..Default::default()
    };
    super::index::add(cx, oid, NewIndex(index)).await?;
    Ok(())
}

/// ADD CONSTRAINT … USING INDEX: an index becomes the constraint's.
async fn using_index(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    using: &ConstraintUsingIndex,
    primary: bool,
) -> Result<()> {
    let deferral = foreign_key::deferral(using.characteristics.as_ref())?;
    let (table, name) = (current(cx, oid)?, fold(&using.index_name));
    let catalog = cx.txn.catalog().snapshot();
    let Some(mut index) = catalog.indexes_of(oid).find(|index| index.name == name).cloned() else {
        let message = format!("index \"{name}\" does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    };
    let refused = |code, message| Err(SqlError::new(code, message));
    if index.constraint != Oid::NONE {
        let message = format!("index \"{name}\" is already associated with a constraint");
        return refused(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
    }
    if !index.is_valid() {
        return refused(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("index \"{name}\" is not valid"));
    }
    let plain = |c: &IndexColumn| c.expr.is_none() && !c.descending && !c.nulls_first;
    let unfit = [
        (!index.unique, "is not a unique index"),
        (index.columns.iter().any(|c| c.expr.is_some()), "contains expressions"),
        (index.predicate.is_some(), "is a partial index"),
        (!index.columns.iter().all(plain), "column number 1 does not have default sorting behavior"),
    ];
    if let Some((_, why)) = unfit.iter().find(|(unfit, _)| *unfit) {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" {why}"))
            .with_detail("Cannot create a primary key or unique constraint using such an index."));
    }
    let wanted = using.name.as_ref().map_or_else(|| name.clone(), fold);
    if wanted != name {
        let message =
            format!("ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"{name}\" to \"{wanted}\"");
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    }
    if primary {
        // Rows are stored under a primary key: it takes the place of the index.
        let (columns, include) = (index.columns.clone(), index.include.clone());
        super::drop::with_dependents(&[super::dependency::Object::Whole(index.oid)], false, cx).await?;
        let name = Ident::with_quote('"', wanted);
        let table = current(cx, table.oid)?;
        return primary_key(cx, table, Some(&name), (columns, include), deferral).await;
    }
    index.name = wanted;
    index.constraint = cx.node.next_oid().await?;
    if deferral.is_deferrable() {
        // Its entries have another form.
        super::drop::with_dependents(&[super::dependency::Object::Whole(index.oid)], false, cx).await?;
        let new = NewIndex(IndexDescriptor { deferral, ..index });
        return super::index::add(cx, table.oid, new).await.map(drop);
    }
    change::replace(cx, Descriptor::Index(index)).await
}

async fn check(cx: &mut ExecContext<'_>, oid: Oid, check: &AstCheck, not_valid: bool) -> Result<()> {
    let mut table = current(cx, oid)?;
    change::exclude_users(cx, &table).await?;
    let text = kept_text(cx, check.expr.to_string(), Some(&table));
    let expr = with_binder(cx, |bind_cx| bind_condition(bind_cx, &text, &table, Kept::Check))?;
    let mut used = vec![];
    expr.walk(&mut |e| {
        if let ExprKind::Column(c) = &e.kind
            && !used.contains(&c.column)
        {
            used.push(c.column);
        }
    });
    let name = match &check.name {
        Some(name) => fold(name),
        None => {
            let column = match &used[..] {
                [only] => table.column(*only).map(|c| c.name.as_str()),
                _ => None,
            };
            let names: Vec<&str> = column.into_iter().collect();
            let taken = |name: &str| has_constraint(cx, &table, name);
            made_up(cx.txn.catalog().snapshot(), table.schema, &table.name, &names, "check", taken)
        }
    };
    refuse_taken(cx, &table, &name)?;
    let new =
        CheckConstraint { oid: cx.node.next_oid().await?, name, expr: text, not_valid, ..Default::default() };
    if !not_valid {
        validate_check(cx, &table, &new).await?;
    }
    table.checks.push(new);
    table.checks.sort_by(|a, b| a.name.cmp(&b.name));
    change::replace(cx, Descriptor::Table(table)).await
}

/// 23514 when a row of the table does not pass the check.
pub(super) async fn validate_check(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    check: &CheckConstraint,
) -> Result<()> {
    let expr = bind_text(cx, &check.expr, Some(table), TypeRef::of(Oid::BOOL))?;
    let width = table.columns.len();
    let compiled = compile(&expr, &|c| {
        usize::try_from(c.column).ok().and_then(|n| n.checked_sub(1)).filter(|slot| *slot < width)
    })?;
    let violated = check_violated(cx.txn.catalog().snapshot(), table, check);
    rewrite::check_rows(cx, table.oid, &compiled, || violated.clone()).await
}

/// Whether a table has a constraint of that name, keys included.
pub(super) fn has_constraint(cx: &ExecContext<'_>, table: &TableDescriptor, name: &str) -> bool {
    let mut indexes = cx.txn.catalog().snapshot().indexes_of(table.oid);
    table.checks.iter().any(|c| c.name == name)
        || table.foreign_keys.iter().any(|k| k.name == name)
        || indexes.any(|i| i.constraint != Oid::NONE && i.name == name)
}

pub(super) fn refuse_taken(cx: &ExecContext<'_>, table: &TableDescriptor, name: &str) -> Result<()> {
    if has_constraint(cx, table, name) {
        let message = format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    Ok(())
}

/// Carries the renaming of a column into the expressions that the table keeps.
pub(super) fn rename_in_texts(cx: &ExecContext<'_>, table: &mut TableDescriptor, column: i16, new: &str) {
    let catalog = cx.txn.catalog().snapshot();
    let before = table.clone();
    let renamed = |text: &str| StoredText::new(text).renamed(catalog, &before, column, new);
    for check in &mut table.checks {
        check.expr = renamed(&check.expr);
    }
    for generated in table.columns.iter_mut().filter_map(|c| c.generated.as_mut()) {
        *generated = renamed(generated);
    }
    for policy in &mut table.row_security.policies {
        policy.using.iter_mut().chain(&mut policy.check).for_each(|text| *text = renamed(text));
    }
    for condition in table.triggers.iter_mut().filter_map(|trigger| trigger.condition.as_mut()) {
        *condition = StoredText::of_trigger(condition).renamed(catalog, &before, column, new);
    }
    for text in table.statistics.iter_mut().flat_map(|statistics| &mut statistics.expressions) {
        *text = renamed(text);
    }
}
