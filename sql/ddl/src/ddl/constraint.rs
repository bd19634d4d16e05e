//! Table constraints of all kinds: `check`, `unique_key`, `foreign_key` and `exclusion` have one each.

use super::stored::StoredText;
use super::{check, exclusion, foreign_key, unique_key};
use sql_catalog::catalog::TableDescriptor;
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};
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
        ColumnOption::Unique(unique) => {
            let (name, has_one_null) = sql_syntax::keys::unique_name(name);
            let mut key = UniqueConstraint { name, columns: vec![AstColumn::from(own())], ..unique.clone() };
            if has_one_null {
                key.nulls_distinct = sqlparser::ast::NullsDistinctOption::NotDistinct;
            }
            TableConstraint::Unique(key)
        }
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
    for constraint in without_repeated_keys(&ordered) {
        add(cx, oid, &constraint, false, false).await?;
    }
    Ok(())
}

/// A UNIQUE that repeats an earlier key makes no index. It gives its name to that key, if that has none.
fn without_repeated_keys(all: &[&TableConstraint]) -> Vec<TableConstraint> {
    let mut kept: Vec<TableConstraint> = vec![];
    for constraint in all {
        if let TableConstraint::Unique(unique) = constraint
            && let Some(
                TableConstraint::Unique(UniqueConstraint { name, .. })
                | TableConstraint::PrimaryKey(PrimaryKeyConstraint { name, .. }),
            ) = kept.iter_mut().find(|earlier| unique_key::is_same(earlier, constraint))
        {
            *name = name.take().or_else(|| unique.name.clone());
        } else {
            kept.push(TableConstraint::clone(constraint));
        }
    }
    kept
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
    let indexed = match constraint {
        TableConstraint::PrimaryKey(key) => Some(("PRIMARY KEY", &key.characteristics)),
        TableConstraint::Unique(key) => Some(("UNIQUE", &key.characteristics)),
        TableConstraint::Exclude(key) => Some(("EXCLUDE", &key.characteristics)),
        _ => None,
    };
    if let Some((kind, Some(given))) = indexed
        && let Some(enforced) = given.enforced
    {
        let message =
            format!("{kind} constraints cannot be marked {}ENFORCED", if enforced { "" } else { "NOT " });
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    match constraint {
        TableConstraint::PrimaryKey(key) => unique_key::add_primary(cx, oid, key, only).await,
        TableConstraint::Unique(key) => unique_key::add_unique(cx, oid, key, only).await,
        TableConstraint::Check(given) => check::add(cx, oid, given, not_valid, only).await,
        TableConstraint::ForeignKey(key) => foreign_key::add(cx, oid, key, not_valid, only).await,
        TableConstraint::PrimaryKeyUsingIndex(using) => {
            unique_key::using_index(cx, oid, using, true, only).await
        }
        TableConstraint::UniqueUsingIndex(using) => {
            unique_key::using_index(cx, oid, using, false, only).await
        }
        TableConstraint::Exclude(exclude) => exclusion::add(cx, oid, exclude, only).await,
        other => Err(SqlError::not_built(format!("constraint {other}"))),
    }
}

pub(super) fn cannot_validate() -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot validate NOT ENFORCED constraint")
}

/// Whether a table has a constraint of that name, keys included.
pub(super) fn has_constraint(cx: &ExecContext<'_>, table: &TableDescriptor, name: &str) -> bool {
    let mut indexes = cx.txn.catalog().snapshot().indexes_of(table.oid);
    table.checks.iter().any(|c| c.name == name)
        || table.foreign_keys.iter().any(|k| k.name == name)
        || table.columns.iter().any(|c| c.not_null_name.as_deref() == Some(name))
        || indexes.any(|i| i.constraint != Oid::NONE && i.name == name)
}

pub(super) fn reject_taken(cx: &ExecContext<'_>, table: &TableDescriptor, name: &str) -> Result<()> {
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
    let key = table.partitioned.iter_mut().flat_map(|key| &mut key.columns);
    for text in key.filter_map(|part| part.expr.as_mut()) {
        *text = renamed(text);
    }
    for policy in &mut table.row_security.policies {
        let conditions =
            [(&mut policy.using, &policy.using_relations), (&mut policy.check, &policy.check_relations)];
        for (text, relations) in conditions {
            let Some(text) = text else { continue };
            *text = StoredText::of_policy(text, relations).renamed(catalog, &before, column, new);
        }
    }
    for condition in table.triggers.iter_mut().filter_map(|trigger| trigger.condition.as_mut()) {
        *condition = StoredText::of_trigger(condition).renamed(catalog, &before, column, new);
    }
    for text in table.publications.iter_mut().filter_map(|member| member.filter.as_mut()) {
        *text = renamed(text);
    }
    for text in table.statistics.iter_mut().flat_map(|statistics| &mut statistics.expressions) {
        *text = renamed(text);
    }
}
