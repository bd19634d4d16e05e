//! CHECK constraints. Unless it is NO INHERIT, each table below has a check of the same name and meaning.

use super::binding::{ExprSite, bind_text, check_constants, check_place, with_binder};
use super::constraint::{has_constraint, reject_taken};
use super::dependency::Object;
use super::index::current;
use super::names::{fold, made_up};
use super::partition_tree::{self, Inheritable, not_only, rejected};
use super::stored::{StoredText, for_children, spelling, stored_text};
use super::{change, drop as dropping, rewrite, row_value};
use sql_bind::bind::body::{needs_session, prevents_inlining};
use sql_bind::bind::{PredicateKind, bind_predicate, bind_with_calls};
use sql_catalog::catalog::{CheckConstraint, Descriptor, TableDescriptor};
use sql_catalog::ir::ColumnRef;
use sql_plan::expr::compile;
use sql_plan::plan::ColumnSource;
use sql_plan::table::check_violated;
use sql_runtime::access::ExecContext;
use sql_system::pgcatalog::expression::columns_read;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{CheckConstraint as AstCheck, TableConstraint};

/// How a check comes to a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckOrigin {
    WithTable,
    Added,
    FromParent,
}

pub(super) fn named<'t>(table: &'t TableDescriptor, name: &str) -> Option<&'t CheckConstraint> {
    table.checks.iter().find(|check| check.name == name)
}

/// The checks among the constraints of a new table.
pub(super) async fn add_first(cx: &mut ExecContext<'_>, oid: Oid, all: &[TableConstraint]) -> Result<()> {
    let mut names = vec![];
    for constraint in all {
        let TableConstraint::Check(given) = constraint else { continue };
        let table = current(cx, oid)?;
        let check = read(cx, &table, given, false)?;
        if names.contains(&check.name) {
            let message = format!("check constraint \"{}\" already exists", check.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        names.push(check.name.clone());
        put(cx, table, &check, CheckOrigin::WithTable).await?;
    }
    Ok(())
}

/// Adds a check to a table that may hold rows, and to those below it.
pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    given: &AstCheck,
    not_valid: bool,
    only: bool,
) -> Result<()> {
    let table = current(cx, oid)?;
    change::exclude_users(cx, &table).await?;
    let mut check = read(cx, &table, given, not_valid)?;
    let reaches_others = !check.no_inherit && partition_tree::has_children(cx, oid);
    if reaches_others && only && named(&table, &check.name).is_none() {
        return Err(rejected("constraint must be added to child tables too"));
    }
    if reaches_others {
        check.expr = for_children(cx, &table, &check.expr)?;
    }
    if !put(cx, table, &check, CheckOrigin::Added).await? || !reaches_others {
        return Ok(());
    }
    let mut open: Vec<Oid> = partition_tree::children(cx, oid).into_iter().rev().collect();
    while let Some(child) = open.pop() {
        let table = partition_tree::take(cx, child).await?;
        if put(cx, table, &check, CheckOrigin::FromParent).await? {
            open.extend(partition_tree::children(cx, child).into_iter().rev());
        }
    }
    Ok(())
}

/// A check as it is to be stored, without its OID.
fn read(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    given: &AstCheck,
    not_valid: bool,
) -> Result<CheckConstraint> {
    let not_enforced = given.enforced == Some(false);
    if given.no_inherit && table.partitioned.is_some() {
        return Err(rejected(format!(
            "cannot add NO INHERIT constraint to partitioned table \"{}\"",
            table.name
        )));
    }
    let text = stored_text(cx, given.expr.to_string(), Some(table))?;
    let used = columns_read(&check_place(cx, ExprSite::Check, &text, Some(table))?);
    with_binder(cx, |bind_cx| match bind_predicate(bind_cx, &text, table, PredicateKind::Check) {
        Err(error) if prevents_inlining(&error) => {
            bind_with_calls(bind_cx, &text, Some(table), Some(TypeRef::of(Oid::BOOL)))
        }
        inlined => inlined,
    })?;
    let catalog = cx.txn.catalog().snapshot();
    let name = given.name.as_ref().map(fold).unwrap_or_else(|| {
        let column = match used[..] {
            [only] => table.column(only).map(|c| c.name.as_str()),
            _ => None,
        };
        let taken = |name: &str| has_constraint(cx, table, name);
        made_up(catalog, table.schema, &table.name, column.as_slice(), "check", taken)
    });
    let expr = StoredText::new(&text).unqualified(catalog, table);
    Ok(CheckConstraint {
        name,
        expr,
        not_valid: not_valid || not_enforced,
        not_enforced,
        no_inherit: given.no_inherit,
        ..Default::default()
    })
}

/// Gives one table a check; `false`: it had that one already.
async fn put(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    check: &CheckConstraint,
    coming: CheckOrigin,
) -> Result<bool> {
    let is_partition = table.partition.is_some();
    let same = table.checks.iter().position(|known| {
        let may_merge = coming != CheckOrigin::Added || (known.inherited && !is_partition);
        known.name == check.name
            && may_merge
            && spelling(cx, &table, &known.expr) == spelling(cx, &table, &check.expr)
    });
    if let Some(at) = same {
        reject_conflict(&table, &table.checks[at], check, coming)?;
        if table.checks[at].not_enforced && !check.not_enforced {
            if partition_tree::has_children(cx, table.oid) {
                return Err(SqlError::not_built("enforcing an inherited check in a table with children"));
            }
            if !check.not_valid {
                check_rows(cx, &table, check).await?;
            }
            (table.checks[at].not_enforced, table.checks[at].not_valid) = (false, check.not_valid);
        }
        let message = format!("merging constraint \"{}\" with inherited definition", check.name);
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
        let known = &mut table.checks[at];
        known.inherited = is_partition || (known.inherited && coming == CheckOrigin::FromParent);
    } else {
        reject_taken(cx, &table, &check.name)?;
        let inherited = coming == CheckOrigin::FromParent;
        let new = CheckConstraint { oid: cx.node.next_oid().await?, inherited, ..check.clone() };
        if !new.not_valid {
            if coming != CheckOrigin::WithTable && table.partitioned.is_none() {
                check_constants(cx, &new.expr, Some(&table))?;
            }
            check_rows(cx, &table, &new).await?;
        }
        table.checks.push(new);
        table.checks.sort_by(|a, b| a.name.cmp(&b.name));
    }
    change::replace(cx, Descriptor::Table(table)).await?;
    Ok(same.is_none())
}

/// Reports 42P17 for two checks of one name and meaning that cannot be one.
fn reject_conflict(
    table: &TableDescriptor,
    known: &CheckConstraint,
    new: &CheckConstraint,
    coming: CheckOrigin,
) -> Result<()> {
    let (above, own) = if coming == CheckOrigin::FromParent { (new, known) } else { (known, new) };
    let kind = match () {
        () if known.no_inherit => "non-inherited",
        () if new.no_inherit => "inherited",
        () if own.not_enforced && !above.not_enforced => "NOT ENFORCED",
        () if known.not_valid && !new.not_valid && !known.not_enforced => "NOT VALID",
        () => return Ok(()),
    };
    let message = format!(
        "constraint \"{}\" conflicts with {kind} constraint on relation \"{}\"",
        new.name, table.name
    );
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message))
}

/// Fails with 23514 when a row of the table itself does not pass the check.
pub(super) async fn check_rows(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    check: &CheckConstraint,
) -> Result<()> {
    let boolean = TypeRef::of(Oid::BOOL);
    let predicate = match bind_text(cx, &check.expr, Some(table), boolean) {
        Ok(expr) if needs_session(cx.txn.catalog().snapshot(), &expr) => {
            row_value::stored(cx, &check.expr, table, boolean)
        }
        Ok(mut expr) => {
            sql_bind::bind::virtuals::expand_row(&mut expr, table, cx.txn.catalog().snapshot())?;
            let width = table.columns.len();
            let slot =
                |c: ColumnRef| usize::try_from(c.column).ok()?.checked_sub(1).filter(|slot| *slot < width);
            ColumnSource::Expr(compile(&expr, &slot)?).into()
        }
        Err(error) if prevents_inlining(&error) => row_value::stored(cx, &check.expr, table, boolean),
        Err(error) => return Err(error),
    };
    let violated = check_violated(cx.txn.catalog().snapshot(), table, check);
    rewrite::check_rows(cx, table.oid, &predicate, || violated.clone()).await
}

/// The tables that have a check because this one has it, itself first; `alone`: the error if ONLY leaves some out.
fn holders(
    cx: &ExecContext<'_>,
    table: Oid,
    check: &CheckConstraint,
    alone: Option<String>,
) -> Result<Vec<Oid>> {
    let relations = partition_tree::relations(cx, table, check.no_inherit);
    match alone {
        Some(message) if relations.len() > 1 => Err(rejected(message)),
        _ => Ok(relations),
    }
}

/// VALIDATE CONSTRAINT: the rows that were there before a NOT VALID check are checked. Writers have enforced it since, and go
/// on meanwhile.
pub(super) async fn validate(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    check: &CheckConstraint,
    only: bool,
) -> Result<()> {
    if check.not_enforced {
        return Err(super::constraint::cannot_validate());
    }
    if !check.not_valid {
        return Ok(());
    }
    let alone = only.then(|| "constraint must be validated on child tables too".to_owned());
    let mut validated = vec![];
    for relation in holders(cx, oid, check, alone)? {
        let mut table = current(cx, relation)?;
        change::exclude_ddl(cx, &table).await?;
        let Some(own) = named(&table, &check.name).filter(|own| own.not_valid).cloned() else { continue };
        if table.partitioned.is_none() {
            check_constants(cx, &own.expr, Some(&table))?;
        }
        check_rows(cx, &table, &own).await?;
        table
            .checks
            .iter_mut()
            .filter(|known| known.oid == own.oid)
            .for_each(|known| known.not_valid = false);
        validated.push(table);
    }
    for table in validated {
        change::annotate(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

/// RENAME CONSTRAINT.
pub(super) async fn rename(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    check: &CheckConstraint,
    new: &str,
    only: bool,
) -> Result<()> {
    let old = &check.name;
    let alone = only.then(|| format!("inherited constraint \"{old}\" must be renamed in child tables too"));
    let relations = holders(cx, oid, check, alone)?;
    if Inheritable::Check(old).first_from_outside(cx, &relations).is_some() {
        return Err(rejected(format!("cannot rename inherited constraint \"{old}\"")));
    }
    for relation in relations.into_iter().rev() {
        let mut table = partition_tree::take(cx, relation).await?;
        reject_taken(cx, &table, new)?;
        table.checks.iter_mut().filter(|own| own.name == *old).for_each(|own| new.clone_into(&mut own.name));
        table.checks.sort_by(|a, b| a.name.cmp(&b.name));
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

/// DROP CONSTRAINT.
pub(super) async fn drop(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    check: &CheckConstraint,
    only: bool,
) -> Result<()> {
    let (name, inheritable) = (&check.name, Inheritable::Check(&check.name));
    if !inheritable.providing_parents(cx, table).is_empty() {
        return Err(rejected(format!(
            "cannot drop inherited constraint \"{name}\" of relation \"{}\"",
            table.name
        )));
    }
    if only
        && table.partitioned.is_some()
        && !cx.info.behavior().has_all_partitioned_constraints
        && partition_tree::has_children(cx, table.oid)
    {
        return Err(not_only(
            "cannot remove constraint from only the partitioned table when partitions exist",
        ));
    }
    let losers =
        if check.no_inherit { vec![table.oid] } else { inheritable.withdraw(cx, table.oid, only).await? };
    let catalog = cx.txn.catalog().snapshot();
    let object = |loser: Oid| Some(Object::Constraint(loser, named(catalog.table(loser)?, name)?.oid));
    let objects: Vec<Object> = losers.into_iter().filter_map(object).collect();
    dropping::with_dependents(&objects, false, cx).await
}
