//! FOREIGN KEY: finding the key that it refers to, and checking the existing rows.
//!
//! `partitioned`: keys from and to partitioned tables. `alter`: later changes of a key.

pub(super) mod alter;
pub(super) mod partitioned;

use super::constraint::{has_constraint, reject_taken};
use super::index::{column_number, current, is_system_column};
use super::names::{display, fold, made_up, table};
use super::{change, rewrite};
use sql_bind::bind::Names;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, ForeignKey, IndexColumn, IndexDescriptor, Persistence, ReferentialAction,
    TableDescriptor,
};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::need::may_use;
use sql_exec::write::{Hold, check_all_references};
use sql_plan::plan::ForeignKeyPlan;
use sql_runtime::access::ExecContext;
use sql_syntax::keys::{unmarked, with_period};
use sql_syntax::words::{Deferral, Privileges};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    ConstraintCharacteristics, ConstraintReferenceMatchKind, DeferrableInitial, ForeignKeyConstraint, Ident,
    ReferentialAction as AstAction,
};
use std::sync::Arc;
use txn::TableMode;

pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    oid: Oid,
    key: &ForeignKeyConstraint,
    not_valid: bool,
    only: bool,
) -> Result<()> {
    if key.match_kind == Some(ConstraintReferenceMatchKind::Partial) {
        let message = "MATCH PARTIAL not yet implemented";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let mut table = current(cx, oid)?;
    let (set, parent_name) = unmarked(&key.foreign_table);
    let parent = self::table(&parent_name, cx)?;
    reject_fleeting(&table, &parent)?;
    if table.partitioned.is_some()
        && (only || (not_valid && !cx.info.behavior().has_all_partitioned_constraints))
    {
        return Err(on_partitioned(&table, &parent, only));
    }
    change::lock_table(cx, &table, TableMode::ShareRowExclusive).await?;
    if parent.oid != table.oid {
        change::lock_table(cx, &parent, TableMode::ShareRowExclusive).await?;
    }
    let (columns, has_period) = with_period(&key.columns);
    let columns = numbers(&table, columns)?;
    let set_columns = set_columns(&table, &set, &columns)?;
    let referenced_columns = match with_period(&key.referred_columns).0 {
        [] => primary_key_columns(cx, &parent)?,
        given => numbers(&parent, given)?,
    };
    if (1..referenced_columns.len()).any(|at| referenced_columns[..at].contains(&referenced_columns[at])) {
        let message = "foreign key referenced-columns list must not contain duplicates";
        return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
    }
    if columns.len() != referenced_columns.len() {
        let message = "number of referencing and referenced columns for foreign key disagree";
        return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
    }
    check_period(cx, key, &parent)?;
    let referenced_index = unique_index(cx, &parent, &referenced_columns, has_period)?.ok_or_else(|| {
        let name = display(&parent_name);
        let message =
            format!("there is no unique constraint matching given keys for referenced table \"{name}\"");
        SqlError::new(SqlState::INVALID_FOREIGN_KEY, message)
    })?;
    require_on_columns(cx, &parent, &referenced_columns, Privileges::REFERENCES)?;
    let name = key.name.as_ref().map_or_else(|| generated_name(cx, &table, &columns), fold);
    reject_taken(cx, &table, &name)?;
    reject_other_types(cx, &name, (&table, &columns), (&parent, &referenced_columns))?;
    let deferral = deferral(key.characteristics.as_ref())?;
    let not_enforced = key.characteristics.as_ref().is_some_and(|it| it.enforced == Some(false));
    let not_valid = not_valid || not_enforced;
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
        set_columns,
        not_enforced,
        has_period,
        deferrable: deferral.is_deferrable(),
        initially_deferred: deferral == Deferral::Initially,
        ..Default::default()
    };
    reject_generated(&table, &new)?;
    super::column::virtuals::reject(&table, "foreign key constraints", |it| {
        new.columns.contains(&it.number)
    })?;
    table.foreign_keys.push(new.clone());
    change::replace(cx, Descriptor::Table(table)).await?;
    let mut all = vec![(oid, new.clone())];
    all.extend(partitioned::spread(cx, oid, &new).await?);
    // Plans which do not look for children of this kind go stale.
    let parent = current(cx, parent.oid)?;
    partitioned::rewrite_descriptors(cx, &parent).await?;
    if not_valid { Ok(()) } else { partitioned::validate_all(cx, all).await }
}

/// Both sides have a PERIOD or neither has, and such a key has no action.
fn check_period(cx: &ExecContext<'_>, key: &ForeignKeyConstraint, parent: &TableDescriptor) -> Result<()> {
    let has_period = with_period(&key.columns).1;
    let refers_to_period = match &key.referred_columns[..] {
        [] => cx.txn.catalog().snapshot().indexes_of(parent.oid).any(|it| it.primary && it.without_overlaps),
        given => with_period(given).1,
    };
    if refers_to_period != has_period {
        let (with, without) =
            if has_period { ("referencing", "referenced") } else { ("referenced", "referencing") };
        let message = format!("foreign key uses PERIOD on the {with} table but not the {without} table");
        return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
    }
    for (event, given) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        if has_period && action(given) != ReferentialAction::NoAction {
            let message = format!("unsupported ON {event} action for foreign key constraint using PERIOD");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
    }
    Ok(())
}

/// Reports 42601 for an action that would assign to a generated column.
fn reject_generated(table: &TableDescriptor, key: &ForeignKey) -> Result<()> {
    use ReferentialAction::{Cascade, SetDefault, SetNull};
    let clause = match (key.on_update, key.on_delete) {
        _ if key
            .columns
            .iter()
            .filter_map(|number| table.column(*number))
            .all(|it| it.generated.is_none()) =>
        {
            return Ok(());
        }
        (Cascade | SetNull | SetDefault, _) => "ON UPDATE",
        (_, SetNull | SetDefault) => "ON DELETE",
        _ => return Ok(()),
    };
    let message = format!("invalid {clause} action for foreign key constraint containing generated column");
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
}

/// Reports 42809 for ONLY and NOT VALID.
fn on_partitioned(table: &TableDescriptor, parent: &TableDescriptor, only: bool) -> SqlError {
    let what = if only { "use ONLY for" } else { "add NOT VALID" };
    let message = format!(
        "cannot {what} foreign key on partitioned table \"{}\" referencing relation \"{}\"",
        table.name, parent.name
    );
    let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, message);
    if only { error } else { error.with_detail("This feature is not yet supported on partitioned tables.") }
}

/// Rejects a referenced table whose rows are removed without foreign key checks: those of a materialized view, or of a session.
fn reject_fleeting(table: &TableDescriptor, parent: &TableDescriptor) -> Result<()> {
    if !parent.is_base_table() {
        let message = format!("referenced relation \"{}\" is not a table", parent.name);
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    let message = match (table.persistence, parent.persistence) {
        (Persistence::Permanent, Persistence::Temporary) => "permanent tables may reference only permanent",
        (Persistence::Unlogged, Persistence::Temporary) => {
            "unlogged tables may reference only permanent or unlogged"
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("constraints on {message} tables")))
}

/// The name of a key that was given none.
fn generated_name(cx: &ExecContext<'_>, table: &TableDescriptor, columns: &[i16]) -> String {
    let catalog = cx.txn.catalog().snapshot();
    let names: Vec<&str> = columns.iter().filter_map(|n| table.column(*n)).map(|c| c.name.as_str()).collect();
    let derived = catalog.derived_keys(table);
    let taken = |name: &str| has_constraint(cx, table, name) || derived.iter().any(|key| key.name == name);
    made_up(catalog, table.schema, &table.name, &names, "fkey", taken)
}

/// The columns that ON DELETE SET NULL or SET DEFAULT names, each once.
fn set_columns(table: &TableDescriptor, names: &[&str], key: &[i16]) -> Result<Vec<i16>> {
    let names: Vec<Ident> = names.iter().map(|name| Ident::with_quote('"', *name)).collect();
    let mut set = vec![];
    for (name, number) in names.iter().zip(numbers(table, &names)?) {
        if !key.contains(&number) {
            let message = format!(
                "column \"{}\" referenced in ON DELETE SET action must be part of foreign key",
                name.value
            );
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
        }
        if !set.contains(&number) {
            set.push(number);
        }
    }
    Ok(set)
}

/// Fails with 42501 unless the role has a privilege on the table, or on each of the columns.
fn require_on_columns(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    columns: &[i16],
    wanted: Privileges,
) -> Result<()> {
    let (catalog, role) = (cx.txn.catalog().snapshot(), cx.info.role);
    let columns = columns.iter().copied().collect();
    if may_use(catalog, role, &Object::table(table), table.columns.iter(), wanted, &columns) {
        return Ok(());
    }
    Object::table(table).require(catalog, role, wanted, &table.name)
}

/// 55000: a key that allows temporary duplicates cannot be referenced.
fn primary_key_columns(cx: &ExecContext<'_>, parent: &TableDescriptor) -> Result<Vec<i16>> {
    match cx.txn.catalog().snapshot().indexes_of(parent.oid).find(|index| index.primary) {
        Some(key) if key.deferral.is_deferrable() => Err(deferrable_key("primary key", parent)),
        Some(key) => Ok(key.columns.iter().map(|part| part.column).collect()),
        None => {
            let message = format!("there is no primary key for referenced table \"{}\"", parent.name);
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
    }
}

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
                if is_system_column(&name) {
                    let message = "system columns cannot be used in foreign keys";
                    return SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
                }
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
    has_period: bool,
) -> Result<Option<Oid>> {
    let catalog = cx.txn.catalog().snapshot();
    let compares_as_column = |part: &IndexColumn| {
        part.collation == Oid::NONE
            || part.type_in(parent).map(|ty| catalog.base_type(ty)).is_some_and(|ty| {
                catalog.inexact_collation(ty)
                    == catalog.inexact_collation(TypeRef { collation: part.collation, ..ty })
            })
    };
    let same = |index: &&IndexDescriptor| {
        let is_key = match has_period {
            true => index.without_overlaps && index.columns.last().map(|last| &last.column) == columns.last(),
            false => index.unique,
        };
        is_key
            && index.is_valid()
            && index.predicate.is_none()
            && index.columns.len() == columns.len()
            && index
                .columns
                .iter()
                .all(|c| c.expr.is_none() && compares_as_column(c) && columns.contains(&c.column))
    };
    let fitting: Vec<&IndexDescriptor> =
        cx.txn.catalog().snapshot().indexes_of(parent.oid).filter(same).collect();
    match fitting.iter().find(|index| !index.deferral.is_deferrable()) {
        None if !fitting.is_empty() => Err(deferrable_key("unique constraint", parent)),
        found => Ok(found.map(|index| index.oid)),
    }
}

/// A lookup encodes values of the one column as the other's: 42804 where no value can be equal.
pub(super) fn reject_other_types(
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
        let types = [a_type, b_type].map(|ty| catalog.base_type(ty));
        if catalog.inexact_collation(types[0]) != catalog.inexact_collation(types[1]) {
            types
                .into_iter()
                .try_for_each(|ty| catalog.reject_nondeterministic("only one side of a foreign key", ty))?;
        }
        let both = |of: &[Oid]| of.contains(&a_base) && of.contains(&b_base);
        // Each may refer to those after it, as it is cast to them implicitly.
        const NUMBERS: [&[Oid]; 3] =
            [&[Oid::INT2, Oid::INT4, Oid::INT8], &[Oid::NUMERIC], &[Oid::FLOAT4, Oid::FLOAT8]];
        let rank = |ty: Oid| NUMBERS.iter().position(|partition_tree| partition_tree.contains(&ty));
        let is_cast = rank(a_base).zip(rank(b_base)).is_some_and(|(a, b)| a <= b);
        let has_same_values = both(&[Oid::TEXT, Oid::VARCHAR, Oid::NAME])
            || both(&[Oid::TEXT, Oid::VARCHAR, Oid::BPCHAR])
            || both(&[Oid::DATE, Oid::TIMESTAMP])
            || both(&[Oid::BIT, Oid::VARBIT]);
        if a_base == b_base || is_cast || has_same_values {
            continue;
        }
        if both(&[Oid::BPCHAR, Oid::NAME]) || both(&[Oid::DATE, Oid::TIMESTAMP, Oid::TIMESTAMPTZ]) {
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
    let Some(table) = catalog.table(table) else { return vec![] };
    let own = table.foreign_keys.iter().filter(|key| key.columns.contains(&column));
    let mut keys: Vec<(Oid, ForeignKey)> = own.map(|key| (table.oid, key.clone())).collect();
    for (child, key) in catalog.keys_over(table) {
        let Some(target) = catalog.table(key.referenced_table) else { continue };
        let is_new = keys.iter().all(|(_, known)| known.oid != key.oid);
        if is_new && table.numbers_of(target, &key.referenced_columns).contains(&column) {
            let copies = catalog.key_with_copies((child, key)).into_iter();
            keys.extend(copies.map(|(child, key)| (child.oid, key.clone())));
        }
    }
    keys
}

/// The keys over a column that has got another type: their types and rows must still fit.
pub(super) async fn revalidate_column(cx: &mut ExecContext<'_>, table: Oid, column: i16) -> Result<()> {
    for (child, key) in over(cx.txn.catalog().snapshot(), table, column) {
        let (child, parent) = (current(cx, child)?, current(cx, key.referenced_table)?);
        if !is_uniform(cx, &parent, &key.referenced_columns) {
            // The child table that changes last looks at the rows.
            continue;
        }
        reject_other_types(cx, &key.name, (&child, &key.columns), (&parent, &key.referenced_columns))?;
        if !key.not_valid {
            change::exclude_writers(cx, &child).await?;
            validate(cx, child.oid, key, Hold::Each).await?;
        }
    }
    Ok(())
}

/// Whether some columns have the same types in all partitions of a table.
fn is_uniform(cx: &ExecContext<'_>, table: &TableDescriptor, columns: &[i16]) -> bool {
    let agrees = |relation: &&TableDescriptor| {
        let mut columns = columns.iter().filter_map(|number| table.column(*number));
        columns.all(|column| relation.column_named(&column.name).is_some_and(|own| own.ty == column.ty))
    };
    table.partitioned.is_none() || cx.txn.catalog().snapshot().partition_tree(table.oid).iter().all(agrees)
}

/// Looks every existing row's key up.
pub(super) async fn validate(cx: &mut ExecContext<'_>, oid: Oid, key: ForeignKey, hold: Hold) -> Result<()> {
    // The rows that are there are checked now, whatever the constraint says of later ones.
    let plan = plan_of(cx, oid, ForeignKey { deferrable: false, ..key })?;
    check_all_references(&plan, hold, cx).await
}

fn plan_of(cx: &ExecContext<'_>, oid: Oid, key: ForeignKey) -> Result<Arc<ForeignKeyPlan>> {
    let child = rewrite::codec(cx, oid)?;
    let parent = rewrite::codec(cx, key.referenced_table)?;
    let positions = |numbers: &[i16]| numbers.iter().map(|n| *n as usize - 1).collect::<Vec<_>>();
    let (child_columns, parent_columns) = (positions(&key.columns), positions(&key.referenced_columns));
    Ok(Arc::new(ForeignKeyPlan {
        key,
        child,
        child_columns,
        parent,
        parent_columns,
        referring: Default::default(),
    }))
}
