//! FOREIGN KEY: finding the key that it refers to, and checking the rows that are there.

use super::constraint::{has_constraint, refuse_taken};
use super::index::{column_number, current};
use super::names::{display, fold, made_up, table};
use super::{change, rewrite};
use crate::bind::Names;
use crate::catalog::{
    CatalogSnapshot, Descriptor, ForeignKey, IndexDescriptor, ReferentialAction, TableDescriptor,
};
use crate::exec::access::ExecContext;
use crate::exec::write::{Hold, check_all_references};
use crate::plan::ForeignKeyPlan;
use crate::privilege::Object;
use crate::privilege::need::may_use;
use crate::words::{Deferral, Privileges};
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    ConstraintCharacteristics, ConstraintReferenceMatchKind, DeferrableInitial, ForeignKeyConstraint, Ident,
    ReferentialAction as AstAction,
};
use std::sync::Arc;

pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    key: &ForeignKeyConstraint,
    not_valid: bool,
) -> Result<()> {
    if key.match_kind == Some(ConstraintReferenceMatchKind::Partial) {
        let message = "MATCH PARTIAL not yet implemented";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let mut table = current(cx, oid)?;
    let parent = self::table(&key.foreign_table, cx)?;
    change::exclude_users(cx, &table).await?;
    if parent.oid != table.oid {
        change::exclude_users(cx, &parent).await?;
    }
    let columns = numbers(&table, &key.columns)?;
    let referenced_columns = match &key.referred_columns[..] {
        [] if cx.txn.catalog().snapshot().indexes_of(parent.oid).any(|i| i.primary && !i.holds_rows()) => {
            return Err(deferrable_key("primary key", &parent));
        }
        [] if parent.primary_key == Oid::NONE => {
            let message = format!("there is no primary key for referenced table \"{}\"", parent.name);
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        [] => parent.key_columns.clone(),
        given => numbers(&parent, given)?,
    };
    if columns.len() != referenced_columns.len() {
        let message = "number of referencing and referenced columns for foreign key disagree";
        return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
    }
    let referenced_index = unique_index(cx, &parent, &referenced_columns)?.ok_or_else(|| {
        let name = display(&key.foreign_table);
        let message =
            format!("there is no unique constraint matching given keys for referenced table \"{name}\"");
        SqlError::new(SqlState::INVALID_FOREIGN_KEY, message)
    })?;
    may_reference(cx, &parent, &referenced_columns)?;
    let name = match &key.name {
        Some(name) => fold(name),
        None => {
            let names: Vec<&str> =
                columns.iter().filter_map(|n| table.column(*n)).map(|c| c.name.as_str()).collect();
            let taken = |name: &str| has_constraint(cx, &table, name);
            made_up(cx.txn.catalog().snapshot(), table.schema, &table.name, &names, "fkey", taken)
        }
    };
    refuse_taken(cx, &table, &name)?;
    refuse_other_types(cx, &name, (&table, &columns), (&parent, &referenced_columns))?;
    let deferral = deferral(key.characteristics.as_ref())?;
    let new = ForeignKey {
        oid: cx.node.next_oid().await?,
        name,
        columns,
        referenced_table: parent.oid,
        referenced_index,
        referenced_columns,
        on_delete: action(key.on_delete),
        on_update: action(key.on_update),
        match_full: key.match_kind == Some(ConstraintReferenceMatchKind::Full),
        not_valid,
        deferrable: deferral.is_deferrable(),
        initially_deferred: deferral == Deferral::Initially,
        ..Default::default()
    };
    table.foreign_keys.push(new.clone());
    change::replace(cx, Descriptor::Table(table)).await?;
    if parent.oid != oid {
        // Written again so that plans which do not look for children of this kind go stale.
        change::replace(cx, Descriptor::Table(parent)).await?;
    }
    if not_valid { Ok(()) } else { validate(cx, oid, new, Hold::Table).await }
}

/// REFERENCES on the table that is referred to, or on the columns.
fn may_reference(cx: &ExecContext<'_>, parent: &TableDescriptor, columns: &[i16]) -> Result<()> {
    let (catalog, role) = (cx.txn.catalog().snapshot(), cx.info.role);
    let columns = columns.iter().copied().collect();
    if may_use(catalog, role, parent.owner, &parent.columns, Privileges::REFERENCES, &columns) {
        return Ok(());
    }
    Object::table(parent).require(catalog, role, Privileges::REFERENCES, &parent.name)
}

/// 55000: what may be there twice cannot be referred to.
fn deferrable_key(what: &str, parent: &TableDescriptor) -> SqlError {
    let message = format!("cannot use a deferrable {what} for referenced table \"{}\"", parent.name);
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// DEFERRABLE and INITIALLY DEFERRED; the second one implies the first.
pub(super) fn deferral(given: Option<&ConstraintCharacteristics>) -> Result<Deferral> {
    let Some(given) = given else { return Ok(Deferral::Never) };
    let deferred = given.initially == Some(DeferrableInitial::Deferred);
    if deferred && given.deferrable == Some(false) {
        let message = "constraint declared INITIALLY DEFERRED must be DEFERRABLE";
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(match given.deferrable.unwrap_or(deferred) {
        false => Deferral::Never,
        true if deferred => Deferral::Initially,
        true => Deferral::OnRequest,
    })
}

fn numbers(table: &TableDescriptor, names: &[Ident]) -> Result<Vec<i16>> {
    names
        .iter()
        .map(|name| {
            let name = fold(name);
            column_number(table, &name).map_err(|_| {
                let message =
                    format!("column \"{name}\" referenced in foreign key constraint does not exist");
                SqlError::new(SqlState::UNDEFINED_COLUMN, message)
            })
        })
        .collect()
}

fn action(action: Option<AstAction>) -> ReferentialAction {
    match action {
        None | Some(AstAction::NoAction) => ReferentialAction::NoAction,
        Some(AstAction::Restrict) => ReferentialAction::Restrict,
        Some(AstAction::Cascade) => ReferentialAction::Cascade,
        Some(AstAction::SetNull) => ReferentialAction::SetNull,
        Some(AstAction::SetDefault) => ReferentialAction::SetDefault,
    }
}

/// The unique index whose columns are exactly these, in any order; 55000 when there are only deferrable ones.
pub(super) fn unique_index(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    columns: &[i16],
) -> Result<Option<Oid>> {
    let same = |index: &&IndexDescriptor| {
        index.unique
            && index.is_valid()
            && index.predicate.is_none()
            && index.columns.len() == columns.len()
            && index.columns.iter().all(|c| c.expr.is_none() && columns.contains(&c.column))
    };
    let fitting: Vec<&IndexDescriptor> =
        cx.txn.catalog().snapshot().indexes_of(parent.oid).filter(same).collect();
    match fitting.iter().find(|index| !index.deferral.is_deferrable()) {
        None if !fitting.is_empty() => Err(deferrable_key("unique constraint", parent)),
        found => Ok(found.map(|index| index.oid)),
    }
}

/// A look-up encodes values of the one column as the other's: 42804 where no value can be equal.
pub(super) fn refuse_other_types(
    cx: &ExecContext<'_>,
    name: &str,
    (child, columns): (&TableDescriptor, &[i16]),
    (parent, referenced): (&TableDescriptor, &[i16]),
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let column = |table: &TableDescriptor, number: i16| {
        let column = table.column(number).ok_or_else(|| SqlError::internal("key without column"))?;
        Ok::<_, SqlError>((column.name.clone(), column.ty, catalog.base_type(column.ty).oid))
    };
    for (a, b) in columns.iter().zip(referenced) {
        let ((a, a_type, a_base), (b, b_type, b_base)) = (column(child, *a)?, column(parent, *b)?);
        let both = |of: &[Oid]| of.contains(&a_base) && of.contains(&b_base);
        if a_base == b_base
            || both(&[Oid::TEXT, Oid::VARCHAR, Oid::NAME])
            || both(&[Oid::INT2, Oid::INT4, Oid::INT8])
        {
            continue;
        }
        const NUMBERS: [Oid; 6] = [Oid::INT2, Oid::INT4, Oid::INT8, Oid::NUMERIC, Oid::FLOAT4, Oid::FLOAT8];
        if both(&NUMBERS) || both(&[Oid::TEXT, Oid::VARCHAR, Oid::BPCHAR, Oid::NAME]) {
            return Err(SqlError::not_built(format!(
                "foreign key \"{name}\" between columns of these types"
            )));
        }
        let names = Names { catalog, session: cx.info };
        let (a_type, b_type) = (names.format_type(a_type.oid, -1), names.format_type(b_type.oid, -1));
        let message = format!("foreign key constraint \"{name}\" cannot be implemented");
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(format!(
            "Key columns \"{a}\" and \"{b}\" are of incompatible types: {a_type} and {b_type}."
        )));
    }
    Ok(())
}

/// The keys over a column, on both sides, each with its table.
pub(super) fn over(catalog: &CatalogSnapshot, table: Oid, column: i16) -> Vec<(Oid, ForeignKey)> {
    let mut keys: Vec<(Oid, ForeignKey)> = vec![];
    for child in catalog.table(table).into_iter().chain(catalog.referencing(table)) {
        for key in &child.foreign_keys {
            let refers = key.referenced_table == table && key.referenced_columns.contains(&column);
            let is_new = keys.iter().all(|(_, known)| known.oid != key.oid);
            if is_new && (refers || (child.oid == table && key.columns.contains(&column))) {
                keys.push((child.oid, key.clone()));
            }
        }
    }
    keys
}

/// The keys over a column that has got another type: their types and rows must still fit.
pub(super) async fn check_again(cx: &mut ExecContext<'_>, table: Oid, column: i16) -> Result<()> {
    for (child, key) in over(cx.txn.catalog().snapshot(), table, column) {
        let (child, parent) = (current(cx, child)?, current(cx, key.referenced_table)?);
        refuse_other_types(cx, &key.name, (&child, &key.columns), (&parent, &key.referenced_columns))?;
        if !key.not_valid {
            change::exclude_writers(cx, &child).await?;
            validate(cx, child.oid, key, Hold::Each).await?;
        }
    }
    Ok(())
}

/// Looks every existing row's key up.
pub(super) async fn validate(cx: &mut ExecContext<'_>, oid: Oid, key: ForeignKey, hold: Hold) -> Result<()> {
    let child = rewrite::codec(cx, oid)?;
    let parent = rewrite::codec(cx, key.referenced_table)?;
    let positions = |numbers: &[i16]| numbers.iter().map(|n| *n as usize - 1).collect::<Vec<_>>();
    let plan = ForeignKeyPlan {
        child_columns: positions(&key.columns),
        parent_columns: positions(&key.referenced_columns),
        child: child.clone(),
        parent,
        // The rows that are there are checked now, whatever the constraint says of later ones.
        key: ForeignKey { deferrable: false, ..key },
    };
    check_all_references(&Arc::new(plan), hold, cx).await
}
