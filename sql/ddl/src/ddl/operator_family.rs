//! CREATE, ALTER and DROP of operator classes and families. `member`: their operators and functions.
//!
//! Partition keys use these classes; indexes do not.

mod member;

pub(super) use member::forget;

use super::binding::resolve_type;
use super::dependency::Object;
use super::index::access_method;
use super::names::{self, display, fold};
use super::{change, drop, owner, role};
use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::{Row, all_rows};
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Descriptor, OperatorClass, OperatorFamilyDescriptor,
};
use sql_functions::is_hashable;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, ClassItem, CreateClass, FamilyAction, FamilyName};
use sql_syntax::words::FamilyKind;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

pub(super) async fn run(
    name: &FamilyName,
    action: &FamilyAction,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    match action {
        FamilyAction::Create => {
            let family = empty(name, cx).await?;
            change::create(cx, Descriptor::OperatorFamily(family)).await?
        }
        FamilyAction::CreateClass(class) => create_class(name, class, cx).await?,
        FamilyAction::Alter(action) => alter(existing(name, cx)?, action, cx).await?,
        FamilyAction::AddMembers(items) => member::add(&alterable(name, cx)?, items, cx).await?,
        FamilyAction::DropMembers(slots) => member::remove(alterable(name, cx)?, slots, cx).await?,
        FamilyAction::Drop { if_exists, cascade } => {
            access_method(cx, &fold(&name.method))?;
            if let Some(found) = names::unless_missing(existing(name, cx), *if_exists, cx)? {
                let object = Object::Whole(found.oid);
                drop::require_privileges(&Descriptor::OperatorFamily(found), &display(&name.name), cx)?;
                drop::with_dependents(&[object], *cascade, cx).await?;
            }
        }
    }
    Ok(action.tag(name.kind))
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
}

fn type_shown(ty: Oid, cx: &ExecContext<'_>) -> String {
    Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.type_shown(ty)
}

fn builtins(
    kind: FamilyKind,
    method: AccessMethod,
    catalog: &CatalogSnapshot,
) -> impl Iterator<Item = &'static Row> {
    all_rows(kind.catalog()).iter().filter(move |row| {
        matches!(row[..2], [Datum::Oid(own), Datum::Oid(of)] if of == method.oid() && catalog.has(own))
    })
}

/// The user-defined class or family of a name; `None`: it is built in.
pub(super) fn find(
    kind: FamilyKind,
    method: AccessMethod,
    name: &ObjectName,
    cx: &ExecContext<'_>,
) -> Result<Option<OperatorFamilyDescriptor>> {
    let catalog = cx.txn.catalog().snapshot();
    let (schema, last) = names::qualified(names::parts(name)?, cx)?;
    let is_builtin =
        builtins(kind, method, catalog).any(|row| matches!(&row[2], Datum::Text(own) if *own == *last));
    let schemas = match schema {
        Some(schema) => vec![names::usable_schema(&schema, cx)?],
        None if is_builtin => return Ok(None),
        None => names::path(cx),
    };
    let found = catalog.operator_family_in(&schemas, kind, method, &last);
    if found.is_none() && !is_builtin {
        let (kind, name, method) = (kind.word(), display(name), method.name());
        let message = format!("{kind} \"{name}\" does not exist for access method \"{method}\"");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    }
    Ok(found.cloned())
}

pub(super) fn existing(name: &FamilyName, cx: &ExecContext<'_>) -> Result<OperatorFamilyDescriptor> {
    let found = find(name.kind, access_method(cx, &fold(&name.method))?, &name.name, cx)?;
    found.ok_or_else(|| SqlError::not_built(format!("changing a built-in {}", name.kind.word())))
}

fn alterable(name: &FamilyName, cx: &ExecContext<'_>) -> Result<OperatorFamilyDescriptor> {
    let family = existing(name, cx)?;
    role::reject_superuser(cx, "must be superuser to alter an operator family").map(|()| family)
}

/// A new family without members.
async fn empty(given: &FamilyName, cx: &mut ExecContext<'_>) -> Result<OperatorFamilyDescriptor> {
    let (schema, name) = names::target(&given.name, cx)?;
    let method = access_method(cx, &fold(&given.method))?;
    role::reject_superuser(cx, &format!("must be superuser to create an {}", given.kind.word()))?;
    let (oid, database, owner) = (cx.node.next_oid().await?, cx.info.database, cx.info.role);
    Ok(OperatorFamilyDescriptor { oid, database, name, schema, owner, method, ..Default::default() })
}

async fn create_class(name: &FamilyName, create: &CreateClass, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut new = empty(name, cx).await?;
    let input = resolve_type(cx, &create.input)?.oid;
    let same_name = cx.txn.catalog().snapshot().operator_family_in(
        &[new.schema],
        FamilyKind::Family,
        new.method,
        &new.name,
    );
    let family = match (create.family.clone(), same_name) {
        (Some(family), _) => {
            existing(&FamilyName { kind: FamilyKind::Family, name: family, ..name.clone() }, cx)?.oid
        }
        (None, Some(family)) => family.oid,
        (None, None) => {
            change::create(cx, Descriptor::OperatorFamily(new.clone())).await?;
            std::mem::replace(&mut new.oid, cx.node.next_oid().await?)
        }
    };
    let storage = storage(&create.items, new.method, input, cx)?;
    if create.is_default {
        check_default(&new, input, cx)?;
    }
    new.class = Some(OperatorClass { family, input, is_default: create.is_default, storage });
    change::create(cx, Descriptor::OperatorFamily(new.clone())).await?;
    member::add(&new, &create.items, cx).await
}

fn storage(items: &[ClassItem], method: AccessMethod, input: Oid, cx: &ExecContext<'_>) -> Result<Oid> {
    let mut given =
        items.iter().filter_map(|item| if let ClassItem::Storage(ty) = item { Some(ty) } else { None });
    let Some(ty) = given.next() else { return Ok(Oid::NONE) };
    match resolve_type(cx, ty)?.oid {
        _ if given.next().is_some() => Err(invalid("storage type specified more than once")),
        same if same == input => Ok(Oid::NONE),
        _ if matches!(method, AccessMethod::Btree | AccessMethod::Hash) => Err(invalid(format!(
            "storage type cannot be different from data type for access method \"{}\"",
            method.name()
        ))),
        other => Ok(other),
    }
}

/// A type has one default class, and keeps the order and the partition hash that it has without one.
fn check_default(new: &OperatorFamilyDescriptor, input: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let mut own = catalog.operator_families().filter(|it| it.method == new.method).filter_map(|it| it.class);
    let mut shipped = builtins(FamilyKind::Class, new.method, catalog);
    let ty = type_shown(input, cx);
    if own.any(|class| class.is_default && class.input == input)
        || shipped.any(|row| matches!(row[6..8], [Datum::Oid(of), Datum::Bool(true)] if of == input))
    {
        let message = format!("could not make operator class \"{}\" be default for type {ty}", new.name);
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    // As in PostgreSQL, a domain uses the default class of its base type and never its own.
    if catalog.domain(input).is_some() {
        return Ok(());
    }
    if new.method == AccessMethod::Btree || new.method == AccessMethod::Hash && is_hashable(input) {
        return Err(SqlError::not_built(format!(
            "a default {} operator class for type {ty}",
            new.method.name()
        )));
    }
    Ok(())
}

async fn alter(
    mut object: OperatorFamilyDescriptor,
    action: &AlterAction,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    change::require_owner(cx, object.kind().word(), &object.name, object.owner)?;
    match action {
        AlterAction::OwnerTo(role) => {
            return owner::hand_over(Descriptor::OperatorFamily(object), role, cx).await;
        }
        AlterAction::SetSchema(schema) => object.schema = names::new_schema(schema, cx)?,
        AlterAction::Rename(name) => object.name = fold(name),
        _ => return Err(SqlError::internal("an action of tables on an operator family")),
    }
    change::replace(cx, Descriptor::OperatorFamily(object)).await
}
