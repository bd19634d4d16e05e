//! Table constraints, and CHECK. `unique_key`, `foreign_key` and `exclusion` have the others.

use super::binding::{bind_text, with_binder};
use super::index::current;
use super::names::{fold, made_up};
use super::stored::{StoredText, kept_text};
use super::{change, exclusion, foreign_key, rewrite, unique_key};
use crate::bind::{Kept, bind_condition};
use crate::catalog::{CheckConstraint, Descriptor, TableDescriptor};
use crate::exec::access::ExecContext;
use crate::expr::compile;
use crate::ir::ExprKind;
use crate::table::check_violated;
use crate::types::TypeRef;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    CheckConstraint as AstCheck, ColumnOption, ForeignKeyConstraint, Ident, IndexColumn as AstColumn,
    PrimaryKeyConstraint, TableConstraint, UniqueConstraint,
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
        add(cx, oid, constraint, false, false).await?;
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
    only: bool,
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
        TableConstraint::PrimaryKey(key) => unique_key::add_primary(cx, oid, key, only).await,
        TableConstraint::Unique(key) => unique_key::add_unique(cx, oid, key, only).await,
        TableConstraint::Check(check) => self::check(cx, oid, check, not_valid).await,
        TableConstraint::ForeignKey(key) => foreign_key::add(cx, oid, key, not_valid, only).await,
        TableConstraint::PrimaryKeyUsingIndex(using) => {
            unique_key::using_index(cx, oid, using, true, only).await
        }
        TableConstraint::UniqueUsingIndex(using) => {
            unique_key::using_index(cx, oid, using, false, only).await
        }
        TableConstraint::Exclude(exclude) => exclusion::add(cx, oid, exclude).await,
        other => Err(SqlError::not_built(format!("constraint {other}"))),
    }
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
