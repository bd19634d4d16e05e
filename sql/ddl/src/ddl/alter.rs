//! ALTER of relations: TABLE, VIEW, MATERIALIZED VIEW, INDEX, SEQUENCE. `column` has what happens to a
//! column, `rename` new names, `lock_mode` the lock of each action.

pub(super) mod lock_mode;

use super::dependency::{self, Object};
use super::hint::{reset_options, set_options};
use super::names::{find, fold, missing, new_schema, no_relation};
use super::tablespace::assign;
use super::tablespace::options::check_table;
use super::{
    change, check, cluster, column, constraint, drop, foreign_key, hint, index, inherit, logged, method,
    owner, partition, partition_tree, rename, retype, role, sequence, table, trigger, typed, view,
};
use sql_catalog::catalog::Descriptor;
use sql_exec::write::Hold;
use sql_runtime::access::{ExecContext, Steps};
use sql_syntax::access::RoleName;
use sql_syntax::ddl::{AlterAction, ObjectKind};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName, TableConstraint};
use txn::TableMode;

pub(super) async fn relation(
    kind: ObjectKind,
    name: &ObjectName,
    if_exists: bool,
    only: bool,
    actions: &[AlterAction],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let found = match find(name, cx) {
        // Neither is a relation in a schema that does not exist.
        Err(error) if if_exists && error.code() == SqlState::INVALID_SCHEMA_NAME => None,
        found => found?,
    };
    let Some(found) = found else { return missing(no_relation(name, cx), if_exists, cx) };
    // ALTER INDEX renames any relation.
    if kind != ObjectKind::Index || !matches!(actions, [AlterAction::Rename(_)]) {
        reject_kind(kind, &found)?;
    }
    let owner = drop::owner_of(&found, cx.txn.catalog().snapshot());
    change::require_owner(cx, dependency::kind_word(&found), found.name(), owner)?;
    let mut ordered: Vec<&AlterAction> = actions.iter().collect();
    // A column that a USING reads goes only after that.
    let table = cx.txn.catalog().snapshot().table(found.oid());
    let is_read =
        |action: &AlterAction| table.is_some_and(|table| retype::needs_dropped(cx, table, actions, action));
    ordered
        .sort_by_cached_key(|action| if is_read(action) { (RETYPING, true) } else { (pass(action), false) });
    if actions.len() > 1 {
        // They happen together: none of them can leave work for later.
        cx.txn.steps = Steps::One;
    }
    let is_retyping = |action: &AlterAction| pass(action) == RETYPING;
    let groups: Vec<&[&AlterAction]> = ordered.chunk_by(|a, b| is_retyping(a) && is_retyping(b)).collect();
    // The strongest lock comes first: an upgrade could deadlock.
    let mode = actions.iter().map(lock_mode::of).max().unwrap_or(TableMode::AccessExclusive);
    if let Descriptor::View(view) = &*found {
        change::exclude_users(cx, &view.as_table()).await?;
    }
    for together in groups {
        let (oid, action) = (found.oid(), together[0]);
        if let Some(table) = cx.txn.catalog().snapshot().table(oid).cloned() {
            typed::reject_change(&table, action)?;
            change::reject_waiting(cx, &table, "ALTER TABLE")?;
            change::lock_table(cx, &table, mode).await?;
            if is_retyping(action) {
                retype::alter(cx, &table, together, only).await?;
                continue;
            }
        }
        apply(oid, action, only, cx).await?;
    }
    Ok(())
}

/// The `pass` of ALTER COLUMN TYPE.
const RETYPING: u8 = 1;

/// PostgreSQL's order of the actions of one statement: drops precede additions, columns their constraints, and keys the foreign keys.
pub(super) fn pass(action: &AlterAction) -> u8 {
    match action {
        AlterAction::DropColumn { .. }
        | AlterAction::DropConstraint { .. }
        | AlterAction::Default { value: None, .. }
        | AlterAction::NotNull { on: false, .. }
        | AlterAction::DropIdentity { .. }
        | AlterAction::DropExpression { .. } => 0,
        AlterAction::SetType { .. } => RETYPING,
        AlterAction::AddColumn { .. } => 2,
        AlterAction::Default { .. } | AlterAction::NotNull { .. } | AlterAction::AddNotNull(_) => 3,
        AlterAction::AddConstraint { constraint, .. } => {
            5 + u8::from(matches!(**constraint, TableConstraint::ForeignKey(_)))
        }
        _ => 4,
    }
}

/// The words of an action that neither a materialized view nor another kind of relation takes.
fn for_tables_only(action: &AlterAction, of: &Descriptor) -> Option<&'static str> {
    Some(match action {
        AlterAction::Inherit(_) => "INHERIT",
        AlterAction::NoInherit(_) => "NO INHERIT",
        AlterAction::Attach { .. } => "ATTACH PARTITION",
        AlterAction::Detach { .. } => "DETACH PARTITION",
        AlterAction::Logged(_) if matches!(of, Descriptor::Sequence(_)) => return None,
        AlterAction::Logged(true) => "SET LOGGED",
        AlterAction::Logged(false) => "SET UNLOGGED",
        _ => return None,
    })
}

/// ALTER TABLE takes every relation; the other forms take their own.
fn reject_kind(kind: ObjectKind, found: &Descriptor) -> Result<()> {
    if let Descriptor::Composite(ty) = found {
        let message = format!("\"{}\" is a composite type", ty.name);
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint("Use ALTER TYPE instead."));
    }
    let fits = match kind {
        ObjectKind::View => matches!(found, Descriptor::View(_)),
        ObjectKind::Index => matches!(found, Descriptor::Index(_)),
        ObjectKind::Sequence => matches!(found, Descriptor::Sequence(_)),
        ObjectKind::ForeignTable => found.foreign_parent().is_some(),
        ObjectKind::MaterializedView => {
            matches!(found, Descriptor::Table(table) if table.materialized.is_some())
        }
        _ => true,
    };
    if fits {
        return Ok(());
    }
    let article = if kind == ObjectKind::Index { "an" } else { "a" };
    let message = format!("\"{}\" is not {article} {}", found.name(), kind.word());
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
}

/// One action on a relation that the statement has locked.
pub(super) async fn apply(
    oid: Oid,
    action: &AlterAction,
    only: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    match action {
        AlterAction::Rename(to) => rename::relation(oid, fold(to), cx).await,
        AlterAction::OwnerTo(role) => set_owner(oid, role, cx).await,
        AlterAction::SetSchema(schema) => set_schema(oid, schema, cx).await,
        AlterAction::RenameColumn { name, to } => rename::column(oid, &fold(name), fold(to), only, cx).await,
        _ => one(oid, action, only, cx).await,
    }
}

/// An action that not every kind of relation takes.
async fn one(oid: Oid, action: &AlterAction, only: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let found = cx.txn.catalog().snapshot().get(oid).cloned();
    let found = found.ok_or_else(|| SqlError::internal("relation vanished during DDL"))?;
    if let Some(words) = for_tables_only(action, &found) {
        partition_tree::plain_table(&found, words)?;
    }
    let Descriptor::Table(table) = &*found else { return other(&found, action, cx).await };
    let mut table = table.clone();
    if Box::pin(column::not_null::alter(cx, &table, action, only)).await? {
        return Ok(());
    }
    match action {
        AlterAction::AddColumn { if_not_exists, column } => {
            return column::add(cx, table, *if_not_exists, column, only).await;
        }
        AlterAction::DropColumn { name, if_exists, cascade } => {
            return column::drop(cx, &table, &fold(name), (*if_exists, *cascade), only).await;
        }
        AlterAction::AddConstraint { constraint, not_valid } => {
            let constraint = Box::new(assign::with_default(cx, &table, constraint));
            return constraint::add(cx, oid, &constraint, *not_valid, only).await;
        }
        AlterAction::DropConstraint { name, if_exists, cascade } => {
            return match check::named(&table, &fold(name)) {
                Some(found) => check::drop(cx, &table, found, only).await,
                None => drop_key(cx, oid, &fold(name), *if_exists, *cascade).await,
            };
        }
        AlterAction::ClusterOn(index) => return cluster::choose(&table, index.as_ref(), cx).await,
        AlterAction::ValidateConstraint(name) => {
            return match check::named(&table, &fold(name)) {
                Some(found) => check::validate(cx, oid, found, only).await,
                None => validate_key(cx, oid, &fold(name)).await,
            };
        }
        AlterAction::AlterConstraint { name, deferral, enforced } => {
            return foreign_key::alter::set_attributes(cx, &table, &fold(name), *deferral, *enforced).await;
        }
        AlterAction::RenameConstraint { name, to } => {
            return rename::constraint(oid, &fold(name), fold(to), only, cx).await;
        }
        AlterAction::Default { column: Some(name), .. }
        | AlterAction::NotNull { column: Some(name), .. }
        | AlterAction::SetType { column: name, .. }
        | AlterAction::Hint { column: name, .. }
        | AlterAction::AddIdentity { column: name, .. }
        | AlterAction::SetIdentity { column: name, .. }
        | AlterAction::DropIdentity { column: name, .. }
        | AlterAction::SetExpression { column: name, .. }
        | AlterAction::DropExpression { column: name, .. } => {
            return column::alter(cx, table, &fold(name), action, only).await;
        }
        AlterAction::SetOptions(options) => {
            table::check_options(options)?;
            set_options(&mut table.options, options);
            check_table(&table, cx.txn.catalog().snapshot())?;
            return change::annotate(cx, Descriptor::Table(table)).await;
        }
        AlterAction::ResetOptions(names) => {
            reset_options(&mut table.options, names);
            return change::annotate(cx, Descriptor::Table(table)).await;
        }
        AlterAction::ForeignOptions(changes) if table.foreign.is_some() => {
            table
                .foreign
                .iter_mut()
                .try_for_each(|it| super::foreign_data::change_options(&mut it.options, changes))?;
        }
        AlterAction::OfType(of) => return typed::alter(cx, table, of.as_ref()).await,
        AlterAction::Inherit(parent) => return inherit::add(cx, table, parent).await,
        AlterAction::NoInherit(parent) => return inherit::remove(cx, table, parent).await,
        AlterAction::Attach { table: child, bound } => {
            return partition::attach(cx, &table, child, bound).await;
        }
        AlterAction::Detach { table: child, how } => return partition::detach(cx, &table, child, *how).await,
        AlterAction::Logged(on) => return logged::table(cx, table, *on).await,
        AlterAction::SetTablespace(name) => return assign::move_table(cx, table, name).await,
        AlterAction::SetAccessMethod(to) => return method::set(cx, oid, *to).await,
        AlterAction::ReplicaIdentity { identity, index } => {
            return hint::identify(cx, table, *identity, index.as_ref().map(fold)).await;
        }
        AlterAction::RowSecurity { force: false, on } => table.row_security.enabled = *on,
        AlterAction::RowSecurity { force: true, on } => table.row_security.forced = *on,
        AlterAction::Rule { name, fires } => {
            super::rule::switch(&Descriptor::Table(table.clone()), name, *fires, cx).await?;
        }
        AlterAction::Triggers { fires, which } => {
            return trigger::cloned::switch(cx, &table, which, *fires, only).await;
        }
        _ => return Err(SqlError::not_built("this form of ALTER TABLE")),
    }
    change::replace(cx, Descriptor::Table(table)).await
}

/// Actions of relations that are not tables.
async fn other(found: &Descriptor, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    match (found, action) {
        (Descriptor::Sequence(found), AlterAction::Sequence(options)) => {
            let owner = cx.txn.catalog().snapshot().identity_of(found).map(|(table, _)| table.name.clone());
            let takes_owner = |o: &sql_syntax::ddl::SequenceOption| {
                matches!(o, sql_syntax::ddl::SequenceOption::OwnedBy(_))
            };
            if let Some(table) = owner.filter(|_| options.iter().any(takes_owner)) {
                let message = "cannot change ownership of identity sequence";
                let detail = format!("Sequence \"{}\" is linked to table \"{table}\".", found.name);
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
            }
            sequence::alter(found.clone(), options, cx).await
        }
        (Descriptor::Sequence(found), AlterAction::Logged(on)) => {
            logged::sequence(cx, found.clone(), *on).await
        }
        (Descriptor::View(found), AlterAction::SetOptions(options)) => {
            view::check_new_options(found, options, cx)?;
            let mut view = found.clone();
            set_options(&mut view.options, options);
            change::replace(cx, Descriptor::View(view)).await
        }
        (Descriptor::View(found), AlterAction::Default { column: Some(name), value }) => {
            view::set_default(found.clone(), &fold(name), value.as_ref(), cx).await
        }
        (Descriptor::View(found), AlterAction::ResetOptions(names)) => {
            let mut view = found.clone();
            reset_options(&mut view.options, names);
            change::replace(cx, Descriptor::View(view)).await
        }
        (Descriptor::Index(found), AlterAction::AttachIndex(part)) => {
            index::partitioned::attach(cx, found, part).await
        }
        (Descriptor::Index(found), AlterAction::IndexStatistics { place, target }) => {
            hint::set_of_index(cx, found, *place, *target).await
        }
        (Descriptor::Index(found), AlterAction::SetOptions(options)) => {
            options.iter().try_for_each(|(name, _)| index::check_option(found.method, name))?;
            super::storage_parameter::check_values(options)?;
            let mut index = found.clone();
            set_options(&mut index.options, options);
            change::replace(cx, Descriptor::Index(index)).await
        }
        (Descriptor::Index(found), AlterAction::SetTablespace(name)) => {
            assign::move_index(cx, found, name).await
        }
        (Descriptor::Index(found), AlterAction::ResetOptions(names)) => {
            let mut index = found.clone();
            reset_options(&mut index.options, names);
            change::replace(cx, Descriptor::Index(index)).await
        }
        _ => {
            let what = dependency::kind_word(found);
            let ending = if what.ends_with('x') { "es" } else { "s" };
            Err(SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("ALTER action cannot be performed on relation \"{}\"", found.name()),
            )
            .with_detail(format!("This operation is not supported for {what}{ending}.")))
        }
    }
}

async fn set_owner(oid: Oid, role: &RoleName, cx: &mut ExecContext<'_>) -> Result<()> {
    let new = role::resolve(role, cx)?;
    let catalog = cx.txn.catalog().snapshot();
    // Objects that belong to a table have the table's owner.
    let owned = catalog.owned_sequences(oid).filter_map(|sequence| catalog.get(sequence.oid));
    let all: Vec<Descriptor> = owned.chain(catalog.get(oid)).map(|d| Descriptor::clone(d)).collect();
    for mut descriptor in all {
        if matches!(descriptor, Descriptor::Index(_)) {
            return Err(SqlError::not_built("ALTER INDEX ... OWNER TO"));
        }
        owner::give(&mut descriptor, new, cx)?;
        change::replace(cx, descriptor).await?;
    }
    Ok(())
}

/// Moves a relation with its indexes and owned sequences.
async fn set_schema(oid: Oid, schema: &Ident, cx: &mut ExecContext<'_>) -> Result<()> {
    let schema = new_schema(schema, cx)?;
    let catalog = cx.txn.catalog().snapshot();
    // An older build may have moved the sequence away: it can return to its table.
    if let Some(sequence) = catalog.sequence(oid)
        && let Some(table) = sequence.owned_by.and_then(|(table, _)| catalog.table(table))
        && table.schema != schema
    {
        let detail = format!("Sequence \"{}\" is linked to table \"{}\".", sequence.name, table.name);
        let message = "cannot move an owned sequence into another schema";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
    }
    let parts = catalog.indexes_of(oid).map(|it| it.oid).chain(catalog.owned_sequences(oid).map(|it| it.oid));
    let parts = parts.filter_map(|part| catalog.get(part));
    let all: Vec<Descriptor> =
        catalog.get(oid).into_iter().chain(parts).map(|d| Descriptor::clone(d)).collect();
    for mut descriptor in all {
        let Some(place) = descriptor.schema_mut() else { continue };
        if std::mem::replace(place, schema) != schema {
            change::replace(cx, descriptor).await?;
        }
    }
    Ok(())
}

/// DROP CONSTRAINT of one that is not a check.
async fn drop_key(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    name: &str,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let table = index::current(cx, oid)?;
    foreign_key::alter::reject_drop(cx, &table, name)?;
    let catalog = cx.txn.catalog().snapshot();
    let index = catalog.indexes_of(oid).find(|i| i.constraint != Oid::NONE && i.name == name);
    let own = table.foreign_keys.iter().find(|key| key.name == name);
    let object = match index {
        Some(index) => Some(Object::Whole(index.oid)),
        None => own.map(|key| Object::Constraint(oid, key.oid)),
    };
    match object {
        Some(object) => drop::with_dependents(&[object], cascade, cx).await,
        None => {
            let message = format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
            missing(SqlError::new(SqlState::UNDEFINED_OBJECT, message), if_exists, cx)
        }
    }
}

/// VALIDATE CONSTRAINT: the rows that were there before a NOT VALID foreign key are checked. Writers have enforced it since,
/// and go on meanwhile.
pub(super) async fn validate_key(cx: &mut ExecContext<'_>, oid: Oid, name: &str) -> Result<()> {
    let mut table = index::current(cx, oid)?;
    if let Some(at) = table.foreign_keys.iter().position(|key| key.name == name) {
        if table.foreign_keys[at].not_enforced {
            return Err(constraint::cannot_validate());
        }
        if table.foreign_keys[at].not_valid {
            let parent = index::current(cx, table.foreign_keys[at].referenced_table)?;
            change::pin_table_schema(cx, &parent).await?;
            foreign_key::validate(cx, oid, table.foreign_keys[at].clone(), Hold::EnforcedByWriters).await?;
            foreign_key::partitioned::validate_copies(cx, &table, &table.foreign_keys[at]).await?;
            table.foreign_keys[at].not_valid = false;
        }
    } else if constraint::has_constraint(cx, &table, name) {
        let message = format!(
            "constraint \"{name}\" of relation \"{}\" is not a foreign key or check constraint",
            table.name
        );
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    } else {
        let message = format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    }
    change::annotate(cx, Descriptor::Table(table)).await
}
