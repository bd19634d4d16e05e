//! NOT NULL as a constraint with a name, which children inherit as they do a check. Under PostgreSQL 15, SET and DROP NOT NULL
//! do not come here: a child can then drop what its parent has.

use super::{Definition, allow_nulls, position, reject_system, unfit};
use crate::ddl::names::fold;
use crate::ddl::partition_tree::{self, not_only, rejected};
use crate::ddl::{change, constraint, foreign_key, index, rewrite};
use sql_catalog::catalog::{Column, Descriptor, IndexColumn, NotNull, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, NotNullClause};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Ident;

/// The constraint of a name. A derived name counts only in a version that shows it.
pub(in crate::ddl) fn named<'t>(
    cx: &ExecContext<'_>,
    table: &'t TableDescriptor,
    name: &str,
) -> Option<NotNull<'t>> {
    let found = cx.txn.catalog().snapshot().not_nulls(table).into_iter().find(|it| it.name == name);
    found.filter(|it| it.column.not_null_name.is_some() || cx.info.behavior().has_not_null_constraints)
}

/// Names the constraint of the column at a position.
fn name(cx: &ExecContext<'_>, table: &mut TableDescriptor, at: usize, name: String) -> Result<()> {
    table.columns[at].not_null_name = None;
    constraint::reject_taken(cx, table, &name)?;
    table.columns[at].not_null_name = Some(name);
    Ok(())
}

/// A derived name is stored before a rename of the table or another parent would change it.
pub(in crate::ddl) fn keep_names(cx: &ExecContext<'_>, table: &mut TableDescriptor) {
    let catalog = cx.txn.catalog().snapshot();
    let Some(old) = catalog.table(table.oid).filter(|_| cx.info.behavior().has_not_null_constraints) else {
        return;
    };
    if old.name == table.name && old.parents().eq(table.parents()) {
        return;
    }
    for known in catalog.not_nulls(old) {
        let Some(column) = table.columns.get_mut(known.column.number as usize - 1) else { continue };
        if column.rejects_nulls() {
            column.not_null_name.get_or_insert(known.name);
        }
    }
}

/// Records which constraints are the table's own, before it gets another parent.
pub(in crate::ddl) fn mark_local(cx: &ExecContext<'_>, table: &mut TableDescriptor) {
    let before = table.clone();
    for known in cx.txn.catalog().snapshot().not_nulls(&before) {
        table.columns[known.column.number as usize - 1].not_null_options.is_local = known.is_local();
    }
}

/// Declares the constraints of the table that LIKE names.
pub(in crate::ddl) fn copy(
    cx: &ExecContext<'_>,
    source: &TableDescriptor,
    definition: &mut Definition,
    with_comments: bool,
) -> Result<()> {
    for NotNull { name, column, .. } in cx.txn.catalog().snapshot().not_nulls(source) {
        let (at, options) = (position(&definition.table, &column.name)?, &column.not_null_options);
        definition.table.columns[at].not_null_options.comment =
            options.comment.clone().filter(|_| with_comments);
        let name = Some(Ident::with_quote('"', name));
        definition.not_nulls.push(NotNullClause {
            name,
            no_inherit: options.no_inherit,
            ..NotNullClause::of(&column.name)
        });
    }
    Ok(())
}

/// Gives new columns their constraints, which are valid whatever they say.
pub(in crate::ddl) fn declare(cx: &ExecContext<'_>, definition: &mut Definition) -> Result<()> {
    let Definition { table, not_nulls, .. } = definition;
    let mut declared = vec![];
    for clause in not_nulls.iter() {
        let (column, given) = (fold(&clause.column), clause.name.as_ref().map(fold));
        reject_system(table, &column, "add not-null constraint on")?;
        reject_partitioned(table, clause.no_inherit)?;
        let at = position(table, &column)?;
        let known = &table.columns[at];
        let has_other_name = known.not_null_name.as_ref().zip(given.as_ref()).is_some_and(|(a, b)| a != b);
        if declared.contains(&at)
            && (has_other_name || known.not_null_options.no_inherit != clause.no_inherit)
        {
            let message = format!("conflicting declarations for not-null constraint on column \"{column}\"");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let is_inherited = !cx.txn.catalog().snapshot().not_null_above(table, &column).is_empty();
        if is_inherited && clause.no_inherit {
            let message = format!("cannot define not-null constraint with NO INHERIT on column \"{column}\"");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                .with_detail("The column has an inherited not-null constraint."));
        }
        declared.push(at);
        let own = &mut table.columns[at];
        (own.not_null, own.not_null_options.no_inherit, own.not_null_options.is_local) =
            (true, clause.no_inherit, is_inherited);
        if let Some(given) = given {
            name(cx, table, at, given)?;
        }
    }
    Ok(())
}

fn reject_partitioned(table: &TableDescriptor, no_inherit: bool) -> Result<()> {
    if no_inherit && table.partitioned.is_some() {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "not-null constraints on partitioned tables cannot be NO INHERIT",
        ));
    }
    Ok(())
}

/// The attribute that keeps a column's constraint from standing for an inherited one, which `is_valid` or not.
fn weakness(column: &Column, is_valid: bool) -> Option<&'static str> {
    match column.not_null_options.no_inherit {
        true => Some("NO INHERIT"),
        false => (is_valid && column.rejects_nulls() && !column.not_null).then_some("NOT VALID"),
    }
}

fn name_of(cx: &ExecContext<'_>, table: &TableDescriptor, column: &str) -> String {
    cx.txn.catalog().snapshot().not_null_of(table, column).map(|it| it.name).unwrap_or_default()
}

fn incompatible(
    cx: &ExecContext<'_>,
    code: SqlState,
    table: &TableDescriptor,
    column: &str,
    kind: &str,
) -> SqlError {
    let name = name_of(cx, table, column);
    SqlError::new(code, format!("incompatible {kind} constraint \"{name}\" on relation \"{}\"", table.name))
}

/// Reports 42P17 for a new child whose constraint is weaker than the parent's.
pub(in crate::ddl) fn require_inheritable(
    cx: &ExecContext<'_>,
    above: &Column,
    child: &TableDescriptor,
    own: &Column,
) -> Result<()> {
    match weakness(own, above.not_null).filter(|_| above.hands_down_not_null()) {
        Some(kind) => Err(incompatible(cx, SqlState::INVALID_OBJECT_DEFINITION, child, &own.name, kind)),
        None => Ok(()),
    }
}

/// Reports 55000 for a constraint that is too weak for a primary key.
pub(in crate::ddl) fn require_for_key(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    key: &[IndexColumn],
) -> Result<()> {
    for relation in cx.txn.catalog().snapshot().partition_tree(table.oid) {
        for own in key.iter().filter_map(|part| relation.column_named(&table.column(part.column)?.name)) {
            if let Some(kind) = weakness(own, true) {
                let (column, name) = (&own.name, name_of(cx, relation, &own.name));
                let detail = format!(
                    "The constraint \"{name}\" on column \"{column}\" of table \"{}\", marked {kind}, is incompatible with a primary key.",
                    relation.name
                );
                return Err(
                    unfit(format!("cannot create primary key on column \"{column}\"")).with_detail(detail)
                );
            }
        }
    }
    Ok(())
}

/// Runs an action if it is about such a constraint, and returns whether it was.
pub(in crate::ddl) async fn alter(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    action: &AlterAction,
    only: bool,
) -> Result<bool> {
    let constraint = match action {
        AlterAction::AddNotNull(clause) => return add(cx, table, clause, only).await.map(|()| true),
        AlterAction::InheritConstraint { name, no_inherit } => {
            return set_inheritance(cx, table, &fold(name), *no_inherit).await.map(|()| true);
        }
        AlterAction::DropConstraint { name, .. }
        | AlterAction::RenameConstraint { name, .. }
        | AlterAction::ValidateConstraint(name) => fold(name),
        _ => return Ok(false),
    };
    let Some(known) = named(cx, table, &constraint) else { return Ok(false) };
    match action {
        AlterAction::DropConstraint { .. } => drop(cx, table, &known.column.name, only).await?,
        AlterAction::RenameConstraint { to, .. } => rename(cx, table, &known, &fold(to)).await?,
        _ => validate(cx, table, known.column, only).await?,
    }
    Ok(true)
}

/// SET NOT NULL. Under ONLY, a new constraint is NO INHERIT.
pub(super) async fn set(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    column: &str,
    only: bool,
) -> Result<()> {
    let own = &table.columns[position(table, column)?];
    if own.not_null_options.no_inherit && !only {
        return Err(incompatible(cx, SqlState::FEATURE_NOT_SUPPORTED, table, column, "NO INHERIT"));
    }
    let no_inherit = match own.rejects_nulls() {
        true => own.not_null_options.no_inherit,
        false => only && table.partitioned.is_none() && partition_tree::has_children(cx, table.oid),
    };
    add(cx, table, &NotNullClause { no_inherit, not_valid: true, ..NotNullClause::of(column) }, only).await?;
    let table = index::current(cx, table.oid)?;
    validate(cx, &table, &table.columns[own.number as usize - 1], only).await
}

async fn add(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    clause: &NotNullClause,
    only: bool,
) -> Result<()> {
    let (column, given) = (fold(&clause.column), clause.name.as_ref().map(fold));
    reject_system(table, &column, "add not-null constraint on")?;
    reject_partitioned(table, clause.no_inherit)?;
    let (at, mut changed) = (position(table, &column)?, table.clone());
    if let Some(known) = cx.txn.catalog().snapshot().not_null_of(table, &column) {
        let fits = known.column.not_null_options.no_inherit == clause.no_inherit
            && (known.column.not_null || clause.not_valid)
            && given.as_ref().is_none_or(|given| *given == known.name);
        if !fits {
            let name = given.unwrap_or_else(|| known.name.clone());
            let message = format!(
                "cannot create not-null constraint \"{name}\" on column \"{column}\" of table \"{}\"",
                table.name
            );
            return Err(unfit(message).with_detail(format!(
                "A not-null constraint named \"{}\" already exists for this column.",
                known.name
            )));
        }
        if known.parents > 0 {
            make_local(&mut changed.columns[at], known.name);
        }
    } else {
        if only && !clause.no_inherit && partition_tree::has_children(cx, table.oid) {
            return Err(not_only("constraint must be added to child tables too"));
        }
        if let Some(given) = given {
            name(cx, &mut changed, at, given)?;
        }
        changed.columns[at].not_null_options.no_inherit = clause.no_inherit;
        enforce(cx, &mut changed, at, !clause.not_valid).await?;
    }
    // A table from PostgreSQL 15 can have children without its constraint.
    let below = partition_tree::relations(cx, table.oid, only || clause.no_inherit);
    give(cx, &below[1..], &column, !clause.not_valid).await?;
    change::replace(cx, Descriptor::Table(changed)).await
}

fn make_local(column: &mut Column, name: String) {
    (column.not_null_name, column.not_null_options.is_local) = (Some(name), true);
}

async fn enforce(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
    at: usize,
    is_valid: bool,
) -> Result<()> {
    if is_valid {
        rewrite::reject_nulls(cx, table, at).await?;
    }
    let column = &mut table.columns[at];
    (column.not_null, column.not_null_options.not_valid) = (is_valid, !is_valid);
    Ok(())
}

/// Gives a table and all below it the valid constraint of its parent.
pub(super) async fn inherit(cx: &mut ExecContext<'_>, child: Oid, column: &str) -> Result<()> {
    let relations = partition_tree::relations(cx, child, false);
    give(cx, &relations, column, true).await
}

/// Gives tables the constraint that an ancestor is about to get.
async fn give(cx: &mut ExecContext<'_>, relations: &[Oid], column: &str, is_valid: bool) -> Result<()> {
    let before = cx.txn.catalog().shared().clone();
    for relation in relations {
        let mut table = partition_tree::take(cx, *relation).await?;
        let at = position(&table, column)?;
        if let Some(kind) = weakness(&table.columns[at], is_valid) {
            return Err(incompatible(cx, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, &table, column, kind));
        }
        match before.not_null_of(&table, column).map(|it| (it.parents, it.name)) {
            Some((0, name)) => make_local(&mut table.columns[at], name),
            Some(_) => continue,
            None => enforce(cx, &mut table, at, is_valid).await?,
        }
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

/// VALIDATE CONSTRAINT. Writers enforce the constraint already, and go on meanwhile.
async fn validate(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    column: &Column,
    only: bool,
) -> Result<()> {
    let mut validated = vec![];
    for relation in partition_tree::relations(cx, table.oid, column.not_null_options.no_inherit) {
        let mut relation = index::current(cx, relation)?;
        let at = position(&relation, &column.name)?;
        if relation.columns[at].not_null || !relation.columns[at].rejects_nulls() {
            continue;
        }
        if only && relation.oid != table.oid {
            return Err(rejected("constraint must be validated on child tables too"));
        }
        change::exclude_ddl(cx, &relation).await?;
        enforce(cx, &mut relation, at, true).await?;
        validated.push(relation);
    }
    for relation in validated {
        change::annotate(cx, Descriptor::Table(relation)).await?;
    }
    Ok(())
}

/// Drops a column's constraint, if it has one.
pub(super) async fn drop(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    column: &str,
    only: bool,
) -> Result<()> {
    let before = cx.txn.catalog().shared().clone();
    let Some(known) = before.not_null_of(table, column) else { return Ok(()) };
    if known.parents > 0 {
        return Err(rejected(format!(
            "cannot drop inherited constraint \"{}\" of relation \"{}\"",
            known.name, table.name
        )));
    }
    if only {
        release_children(cx, table.oid, column).await?;
    }
    let mut open = vec![table.oid];
    while let Some(oid) = open.pop() {
        let mut loser = partition_tree::take(cx, oid).await?;
        let Some(was_local) = before.not_null_of(&loser, column).map(|it| it.is_local()) else { continue };
        if oid != table.oid
            && (was_local || !cx.txn.catalog().snapshot().not_null_above(&loser, column).is_empty())
        {
            continue;
        }
        let at = position(&loser, column)?;
        allow_nulls(cx, &loser, at)?;
        loser.columns[at].drop_not_null();
        change::replace(cx, Descriptor::Table(loser)).await?;
        open.extend(partition_tree::children(cx, oid));
    }
    Ok(())
}

/// Makes the constraint the own one of each child.
async fn release_children(cx: &mut ExecContext<'_>, parent: Oid, column: &str) -> Result<()> {
    for child in partition_tree::children(cx, parent) {
        let mut table = partition_tree::take(cx, child).await?;
        let Some(name) = cx.txn.catalog().snapshot().not_null_of(&table, column).map(|it| it.name) else {
            continue;
        };
        let at = position(&table, column)?;
        make_local(&mut table.columns[at], name);
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    Ok(())
}

/// ALTER CONSTRAINT … [NO] INHERIT.
async fn set_inheritance(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    no_inherit: bool,
) -> Result<()> {
    let Some(NotNull { column, parents, .. }) = named(cx, table, name) else {
        return Err(match cx.info.behavior().has_not_null_constraints {
            true => foreign_key::alter::wrong_constraint(cx, table, name, "not-null"),
            false => SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "FOREIGN KEY constraints cannot be marked NO INHERIT",
            ),
        });
    };
    reject_partitioned(table, no_inherit)?;
    let below = partition_tree::relations(cx, table.oid, false);
    match no_inherit {
        true if parents > 0 => {
            return Err(unfit(format!(
                "cannot alter inherited constraint \"{name}\" on relation \"{}\"",
                table.name
            )));
        }
        true => release_children(cx, table.oid, &column.name).await?,
        false => give(cx, &below[1..], &column.name, column.not_null).await?,
    }
    let mut changed = table.clone();
    changed.columns[column.number as usize - 1].not_null_options.no_inherit = no_inherit;
    change::replace(cx, Descriptor::Table(changed)).await
}

/// The derived names of children follow by themselves.
async fn rename(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    known: &NotNull<'_>,
    to: &str,
) -> Result<()> {
    if known.parents > 0 {
        return Err(rejected(format!("cannot rename inherited constraint \"{}\"", known.name)));
    }
    for oid in partition_tree::relations(cx, table.oid, known.column.not_null_options.no_inherit) {
        let mut relation = partition_tree::take(cx, oid).await?;
        let at = position(&relation, &known.column.name)?;
        if oid == table.oid || relation.columns[at].not_null_name.as_ref() == Some(&known.name) {
            name(cx, &mut relation, at, to.to_owned())?;
            change::replace(cx, Descriptor::Table(relation)).await?;
        }
    }
    Ok(())
}
