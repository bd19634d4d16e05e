//! CREATE and ALTER TYPE and DOMAIN; `composite` has the types of several fields.

use sql_catalog::catalog::{
    CheckConstraint, Column, Descriptor, Domain, TableDescriptor, TypeDefinition, TypeDescriptor, domain_row,
};
use sql_plan::expr::EvalContext;
use sql_runtime::access::{ExecContext, TableReader};
use sql_syntax::ddl::{AlterAction, CreateDomain, ObjectKind, ValuePlace};
use sql_types::types::EnumValue;

use super::names::{display, fold, missing, new_schema, parts, path, usable_schema};
use super::stored::{granted_text, stored_value_text};
use super::{change, composite, drop, owner, rewrite, temporary, volatility};

use super::binding::{self, bind_default, usable_type};
use sql_bind::bind::Names;
use sql_types::registry::extension;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, ObjectName, TableConstraint};
use std::sync::Arc;

/// Bytes of a label (NAMEDATALEN - 1).
const MAX_LABEL_LENGTH: usize = 63;

pub(super) async fn create_enum(
    name: &ObjectName,
    labels: &[String],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut values = vec![];
    for (at, label) in labels.iter().enumerate() {
        check_label(label)?;
        let oid = cx.node.next_oid().await?;
        if labels[..at].contains(label) {
            let message = "duplicate key value violates unique constraint \"pg_enum_typid_label_index\"";
            return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, message));
        }
        values.push(EnumValue { oid, order: (at + 1) as f32 });
    }
    add(name, TypeDefinition::Enum { labels: labels.to_vec(), values }, cx).await
}

fn check_label(label: &str) -> Result<()> {
    if label.len() > MAX_LABEL_LENGTH {
        return Err(SqlError::new(SqlState::INVALID_NAME, format!("invalid enum label \"{label}\""))
            .with_detail(format!("Labels must be {MAX_LABEL_LENGTH} bytes or less.")));
    }
    Ok(())
}

async fn add(name: &ObjectName, definition: TypeDefinition, cx: &mut ExecContext<'_>) -> Result<()> {
    let place = temporary::target(name, false, cx).await?;
    add_at(place, cx.node.next_oid().await?, definition, cx).await.map(|_| ())
}

/// Adds a type; the OID of its array type.
pub(super) async fn add_at(
    (schema, name): (Oid, String),
    oid: Oid,
    definition: TypeDefinition,
    cx: &mut ExecContext<'_>,
) -> Result<Oid> {
    let (database, owner, array_oid) = (cx.info.database, cx.info.role, cx.node.next_oid().await?);
    let ty = TypeDescriptor {
        oid,
        database,
        name,
        schema,
        owner,
        array_oid,
        definition,
        acl: None,
        comment: None,
    };
    change::create(cx, Descriptor::Type(ty)).await?;
    Ok(array_oid)
}

pub(super) async fn create_domain(create: &CreateDomain, cx: &mut ExecContext<'_>) -> Result<()> {
    let base = binding::collated(cx, usable_type(cx, &create.base)?, create.collation.as_ref())?;
    let default = cx.txn.catalog().snapshot().domain(base.oid).and_then(|parent| parent.default.clone());
    let not_null_name =
        create.not_null_name.as_ref().filter(|_| cx.info.behavior().has_not_null_constraints).map(fold);
    let mut domain = Domain { base, not_null_name, not_null: create.not_null, default, checks: vec![] };
    if let Some(default) = &create.default {
        let text = stored_value_text(cx, default.to_string(), None, base)?;
        bind_default(cx, &text, base)?;
        domain.default = Some(text);
    }
    let name = parts(&create.name)?.pop().unwrap_or_default();
    for (constraint, expr) in &create.checks {
        let check = new_check(cx, &name, &domain, constraint.as_ref(), expr).await?;
        domain.checks.push(check);
    }
    add(&create.name, TypeDefinition::Domain(domain), cx).await
}

async fn new_check(
    cx: &ExecContext<'_>,
    name: &str,
    domain: &Domain,
    constraint: Option<&Ident>,
    expr: &Expr,
) -> Result<CheckConstraint> {
    let text = granted_text(cx, expr.to_string(), Some(&domain_row(domain.base)))?;
    sql_plan::expr::bind_domain_check(cx.txn.catalog().snapshot(), domain.base, &text)?;
    let taken = |name: &str| {
        domain.checks.iter().any(|check| check.name == name) || domain.not_null_name.as_deref() == Some(name)
    };
    let name = match constraint {
        Some(constraint) => fold(constraint),
        None => (0..)
            .map(|n| if n == 0 { format!("{name}_check") } else { format!("{name}_check{n}") })
            .find(|name| !taken(name))
            .unwrap_or_default(),
    };
    if taken(&name) {
        let message = format!("constraint \"{name}\" for domain already exists");
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    Ok(CheckConstraint { oid: cx.node.next_oid().await?, name, expr: text, ..Default::default() })
}

/// A type that is not built in, by name; for a row type, its relation.
pub(super) fn find(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Option<Arc<Descriptor>>> {
    let catalog = cx.txn.catalog().snapshot();
    Ok(named(name, cx)?.and_then(|oid| catalog.get(oid).or_else(|| catalog.relation_of(oid))).cloned())
}

/// Reports 2BP01 for a type that an extension brings.
pub(super) fn reject_member(name: &ObjectName, cx: &ExecContext<'_>) -> Result<()> {
    let Some(extension) = named(name, cx)?.and_then(extension::bringing) else { return Ok(()) };
    let (name, extension) = (display(name), extension.name);
    let message = format!("cannot drop type {name} because extension {extension} requires it");
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_hint(format!("You can drop extension {extension} instead.")))
}

fn named(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Option<Oid>> {
    let mut all = parts(name)?;
    let last = all.pop().unwrap_or_default();
    let schemas = match all.pop() {
        Some(schema) => vec![usable_schema(&schema, cx)?],
        None => path(cx),
    };
    let catalog = cx.txn.catalog().snapshot();
    Ok(schemas.into_iter().find_map(|schema| catalog.type_named(schema, &last)))
}

pub(super) async fn alter(
    kind: ObjectKind,
    name: &ObjectName,
    actions: &[AlterAction],
    only: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let found = find(name, cx)?.ok_or_else(|| {
        if let [
            AlterAction::AddColumn { .. } | AlterAction::DropColumn { .. } | AlterAction::SetType { .. },
            ..,
        ] = actions
        {
            return super::names::no_relation(name, cx);
        }
        let message = format!("type \"{}\" does not exist", display(name));
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })?;
    composite::reject_row_type(&found)?;
    let owner = drop::owner_of(&found, cx.txn.catalog().snapshot());
    change::require_owner(cx, "type", &shown(&found, cx), owner)?;
    let mut ty = match &*found {
        Descriptor::Type(ty) => ty.clone(),
        other if kind == ObjectKind::Domain => return Err(no_domain(other.name())),
        other => return composite::change(other.oid(), actions, only, cx).await,
    };
    let action = actions.first().ok_or_else(|| SqlError::internal("ALTER without an action"))?;
    if kind == ObjectKind::Domain && !matches!(ty.definition, TypeDefinition::Domain(_)) {
        return Err(no_domain(&ty.name));
    }
    match action {
        AlterAction::Rename(to) => ty.name = fold(to),
        AlterAction::SetSchema(schema) => ty.schema = new_schema(schema, cx)?,
        AlterAction::OwnerTo(new) => {
            return owner::hand_over(Descriptor::Type(ty), new, cx).await;
        }
        AlterAction::AddValue { .. } | AlterAction::RenameValue { .. } => {
            if !alter_labels(&mut ty, action, cx).await? {
                return Ok(());
            }
        }
        _ => alter_domain(&mut ty, action, cx).await?,
    }
    change::replace(cx, Descriptor::Type(ty)).await
}

/// The name of an object in messages: a type's with its schema, where the search path does not find it.
pub(super) fn shown(object: &Descriptor, cx: &ExecContext<'_>) -> String {
    match object {
        Descriptor::Type(_) | Descriptor::Composite(_) => {
            let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
            names.format_type(object.oid(), -1)
        }
        _ => object.name().to_owned(),
    }
}

fn no_domain(name: &str) -> SqlError {
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("{name} is not a domain"))
}

/// ADD VALUE and RENAME VALUE; `false`: the label is there already, and that is all right.
pub(super) async fn alter_labels(
    ty: &mut TypeDescriptor,
    action: &AlterAction,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let TypeDefinition::Enum { labels, values } = &mut ty.definition else {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("{} is not an enum", ty.name)));
    };
    let place = |labels: &[String], label: &str| {
        labels.iter().position(|l| l == label).ok_or_else(|| {
            let message = format!("\"{label}\" is not an existing enum label");
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })
    };
    let taken = |label: &str| {
        SqlError::new(SqlState::DUPLICATE_OBJECT, format!("enum label \"{label}\" already exists"))
    };
    match action {
        AlterAction::RenameValue { label, to } => {
            let at = place(labels, label)?;
            check_label(to)?;
            if labels.contains(to) {
                return Err(taken(to));
            }
            super::enum_literal::exclude(cx, ty.oid, label).await?;
            volatility::reject_stored_labels(cx.txn.catalog().snapshot(), ty.oid)?;
            labels[at].clone_from(to);
        }
        AlterAction::AddValue { label, if_not_exists, place: beside } => {
            check_label(label)?;
            if labels.contains(label) {
                if !if_not_exists {
                    return Err(taken(label));
                }
                let message = format!("enum label \"{label}\" already exists, skipping");
                cx.notice(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                return Ok(false);
            }
            let at = match beside {
                None => labels.len(),
                Some((ValuePlace::Before, neighbour)) => place(labels, neighbour)?,
                Some((ValuePlace::After, neighbour)) => place(labels, neighbour)? + 1,
            };
            let order = order_at(values, at)?;
            labels.insert(at, label.clone());
            values.insert(at, EnumValue { oid: cx.node.next_oid().await?, order });
        }
        _ => return Err(SqlError::internal("not an action on labels")),
    }
    Ok(true)
}

/// What five halvings leave between two labels.
const NARROW_GAP: f32 = 1.0 / 32.0;
/// In units of the last place.
const ORDER_STEP: f32 = 64.0;

/// A place between two labels. Stored keys hold the others' places, so they cannot move.
fn order_at(values: &[EnumValue], at: usize) -> Result<f32> {
    let before = at.checked_sub(1).map(|before| values[before].order);
    match (before, values.get(at).map(|value| value.order)) {
        (None, None) => Ok(1.0),
        (Some(before), None) => Ok(before + 1.0),
        (None, Some(after)) => Ok(after - 1.0),
        (Some(before), Some(after)) => {
            // Halving, as PostgreSQL does, exhausts a gap after some 20 labels. Labels tend to follow the newer neighbour,
            // so a narrow gap is used up from that side, in small steps.
            let step = (before.next_up() - before).max(after - after.next_down()) * ORDER_STEP;
            let middle = match after - before {
                gap if gap > NARROW_GAP || gap < 2.0 * step => before / 2.0 + after / 2.0,
                _ if values[at - 1].oid > values[at].oid => before + step,
                _ => after - step,
            };
            if middle <= before || middle >= after {
                return Err(SqlError::not_built("more enum labels between two neighbours"));
            }
            Ok(middle)
        }
    }
}

async fn alter_domain(ty: &mut TypeDescriptor, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let (oid, name) = (ty.oid, ty.name.clone());
    let TypeDefinition::Domain(domain) = &mut ty.definition else {
        let message = format!("relation \"{name}\" does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
    };
    let is_shown = domain.not_null_name.is_some() || cx.info.behavior().has_not_null_constraints;
    let not_null = domain.not_null_constraint(&name).filter(|_| is_shown);
    match action {
        AlterAction::AddNotNull(clause) => {
            if !std::mem::replace(&mut domain.not_null, true) {
                name_not_null(domain, clause.name.as_ref().map(fold))?;
                check_rows(cx, oid, domain, None).await?;
            }
        }
        AlterAction::DropConstraint { name, .. } if not_null == Some(fold(name)) => {
            (domain.not_null, domain.not_null_name) = (false, None)
        }
        AlterAction::RenameConstraint { name, to } if not_null == Some(fold(name)) => {
            name_not_null(domain, Some(fold(to)))?
        }
        AlterAction::Default { value, .. } => {
            let text = value
                .as_ref()
                .map(|value| stored_value_text(cx, value.to_string(), None, domain.base))
                .transpose()?;
            if let Some(text) = &text {
                bind_default(cx, text, domain.base)?;
            }
            domain.default = text;
        }
        AlterAction::NotNull { on, .. } => {
            domain.not_null_name.take_if(|_| !*on);
            if !std::mem::replace(&mut domain.not_null, *on) && *on {
                check_rows(cx, oid, domain, None).await?;
            }
        }
        AlterAction::AddConstraint { constraint, not_valid } => {
            let TableConstraint::Check(check) = &**constraint else {
                let message = "unrecognized constraint subtype";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            };
            if check.enforced == Some(false) {
                let message = "CHECK constraints cannot be marked NOT ENFORCED";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            let mut check = new_check(cx, &name, domain, check.name.as_ref(), &check.expr).await?;
            check.not_valid = *not_valid;
            if !not_valid {
                check_rows(cx, oid, domain, Some(&check)).await?;
            }
            domain.checks.push(check);
        }
        AlterAction::ValidateConstraint(constraint) => {
            let constraint = fold(constraint);
            let at = check_named(domain, &name, &constraint)?;
            let check = domain.checks[at].clone();
            check_rows(cx, oid, domain, Some(&check)).await?;
            domain.checks[at].not_valid = false;
        }
        AlterAction::DropConstraint { name: constraint, if_exists, .. } => {
            let constraint = fold(constraint);
            match check_named(domain, &name, &constraint) {
                Ok(at) => drop(domain.checks.remove(at)),
                Err(error) => missing(error, *if_exists, cx)?,
            }
        }
        AlterAction::RenameConstraint { name: constraint, to } => {
            let at = check_named(domain, &name, &fold(constraint))?;
            domain.checks[at].name = fold(to);
        }
        _ => return Err(SqlError::not_built("this form of ALTER DOMAIN")),
    }
    Ok(())
}

fn name_not_null(domain: &mut Domain, name: Option<String>) -> Result<()> {
    if let Some(check) = domain.checks.iter().find(|check| Some(&check.name) == name.as_ref()) {
        return Err(SqlError::new(
            SqlState::DUPLICATE_OBJECT,
            format!("constraint \"{}\" for domain already exists", check.name),
        ));
    }
    domain.not_null_name = name;
    Ok(())
}

/// Takes a check away from a domain.
pub(super) async fn drop_check(domain: Oid, check: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let Some(mut ty) = cx.txn.catalog().snapshot().type_by_oid(domain).cloned() else { return Ok(()) };
    if let TypeDefinition::Domain(domain) = &mut ty.definition {
        domain.checks.retain(|known| known.oid != check);
    }
    change::replace(cx, Descriptor::Type(ty)).await
}

fn check_named(domain: &Domain, name: &str, constraint: &str) -> Result<usize> {
    domain.checks.iter().position(|check| check.name == constraint).ok_or_else(|| {
        let message = format!("constraint \"{constraint}\" of domain \"{name}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })
}

/// Looks at all stored values of a domain: for nulls, or with a new check.
async fn check_rows(
    cx: &mut ExecContext<'_>,
    ty: Oid,
    domain: &Domain,
    check: Option<&CheckConstraint>,
) -> Result<()> {
    let check = match check {
        Some(check) => {
            binding::check_constants(cx, &check.expr, Some(&domain_row(domain.base)))?;
            Some(sql_plan::expr::bind_domain_check(cx.txn.catalog().snapshot(), domain.base, &check.expr)?)
        }
        None => None,
    };
    let tables = cx.txn.catalog().snapshot().objects().filter_map(|d| match &**d {
        Descriptor::Table(table) => Some(table.clone()),
        _ => None,
    });
    for table in tables.collect::<Vec<_>>() {
        let base = |of: &Oid| Some(cx.txn.catalog().snapshot().domain(*of)?.base.oid);
        let of_domain =
            |column: &&Column| std::iter::successors(Some(column.ty.oid), base).any(|it| it == ty);
        let catalog = cx.txn.catalog().snapshot();
        let is_container =
            |column: &&Column| !of_domain(column) && composite::holds(catalog, column.ty.oid, ty);
        if let Some(column) = table.live_columns().find(is_container) {
            let name = Names { catalog, session: cx.info }.format_type(ty, -1);
            let message = format!(
                "cannot alter type \"{name}\" because column \"{}.{}\" uses it",
                table.name, column.name
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let columns: Vec<Column> = table.live_columns().filter(of_domain).cloned().collect();
        if columns.is_empty() {
            continue;
        }
        change::exclude_users(cx, &table).await?;
        // A writer with an older snapshot learns of the constraint from the table's new version.
        change::write(cx, Descriptor::Table(table.clone())).await?;
        let codec = rewrite::codec(cx, table.oid)?;
        let mut rows = TableReader::all(&codec, cx).await?;
        while rows.refill(&codec).await? {
            cx.cancel.check()?;
            while let Some((_, values)) = rows.next_row(&codec)? {
                for column in &columns {
                    let value = &values[column.number as usize - 1];
                    let eval = EvalContext { call: cx.call(), params: &[] };
                    let fails = match &check {
                        None => value.is_null(),
                        Some(check) => !check.holds(&eval, value)?,
                    };
                    if fails {
                        return Err(rejected(&table, column, check.is_some()));
                    }
                }
            }
        }
    }
    Ok(())
}

fn rejected(table: &TableDescriptor, column: &Column, by_check: bool) -> SqlError {
    let on = format!("column \"{}\" of table \"{}\"", column.name, table.name);
    if by_check {
        let message = format!("{on} contains values that violate the new constraint");
        return SqlError::new(SqlState::CHECK_VIOLATION, message);
    }
    SqlError::new(SqlState::NOT_NULL_VIOLATION, format!("{on} contains null values"))
}
