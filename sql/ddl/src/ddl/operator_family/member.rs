//! The operators and support functions of an operator family.

use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Descriptor, FamilyMember, OperatorFamilyDescriptor,
};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{ClassItem, MemberSlot, OperatorName, RoutineName};
use sql_syntax::words::MemberKind;
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{invalid, type_shown};
use crate::ddl::binding::resolve_type;
use crate::ddl::names::display;
use crate::ddl::{builtin, change, dependency, function, operator};

/// Adds the items of CREATE OPERATOR CLASS, or of ALTER OPERATOR FAMILY.
pub(super) async fn add(
    to: &OperatorFamilyDescriptor,
    items: &[ClassItem],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut members: Vec<FamilyMember> = vec![];
    for item in items {
        let member = match item {
            ClassItem::Operator(slot, name) => operator_member(to, slot, name, cx)?,
            ClassItem::Function(slot, name) => function_member(to, slot, name, cx)?,
            ClassItem::Storage(_) if to.class.is_some() => continue,
            ClassItem::Storage(_) => {
                return Err(syntax("STORAGE cannot be specified in ALTER OPERATOR FAMILY"));
            }
        };
        if members.iter().any(|other| other.key() == member.key()) {
            return Err(invalid(format!("{} appears more than once", shown(member.key(), cx))));
        }
        members.push(member);
    }
    for member in members {
        let catalog = cx.txn.catalog().snapshot();
        if catalog.family_members(to.family()).any(|other| other.key() == member.key()) {
            let message =
                format!("{} already exists in operator family \"{}\"", shown(member.key(), cx), to.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let holder = class_of(&member, to, catalog).unwrap_or(to.family());
        let holder = catalog.operator_family(holder).cloned();
        let mut holder = holder.ok_or_else(|| SqlError::internal("an operator class without its family"))?;
        holder.members.push(member);
        change::replace(cx, Descriptor::OperatorFamily(holder)).await?;
    }
    Ok(())
}

/// The class that cannot be without a member. This decides in which statement `pg_dump` writes it.
fn class_of(member: &FamilyMember, to: &OperatorFamilyDescriptor, catalog: &CatalogSnapshot) -> Option<Oid> {
    let is_function = member.kind == MemberKind::Function;
    let required: &[i16] = match to.method {
        AccessMethod::Btree | AccessMethod::Hash => {
            let is_of_type = |it: &&OperatorFamilyDescriptor| {
                it.class.is_some_and(|class| class.family == to.family() && member.types == [class.input; 2])
            };
            let class = catalog.operator_families().find(is_of_type);
            return class.filter(|_| !is_function || member.number == 1).map(|class| class.oid);
        }
        AccessMethod::Gin => &[2, 3],
        AccessMethod::Gist => &[1, 2, 5, 6, 7],
        AccessMethod::SpGist => &[1, 2, 3, 4, 5],
        _ => return Some(to.oid),
    };
    (is_function && required.contains(&member.number)).then_some(to.oid)
}

pub(super) async fn remove(
    mut family: OperatorFamilyDescriptor,
    slots: &[MemberSlot],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    for slot in slots {
        let key = (slot.kind, number(slot, family.method)?, types(slot, cx)?.ok_or_else(wrong_type_count)?);
        let Some(member) = catalog.family_members(family.oid).find(|member| member.key() == key) else {
            let message = format!("{} does not exist in operator family \"{}\"", shown(key, cx), family.name);
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        };
        let hashes_with_it = |class: &OperatorFamilyDescriptor| {
            class.family() == family.oid && catalog.partition_hash_function(class.oid) == Some(member.object)
        };
        let is_used = dependency::partitioned_by(catalog, hashes_with_it).next().is_some();
        let Some(at) = family.members.iter().position(|member| member.key() == key).filter(|_| !is_used)
        else {
            let message = format!("cannot drop {} because other objects depend on it", shown(key, cx));
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
        };
        family.members.remove(at);
    }
    change::replace(cx, Descriptor::OperatorFamily(family)).await
}

/// Removes the members of families whose operator, function or type has been dropped.
pub(in crate::ddl) async fn forget(cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let exists = |oid: Oid| match oid < Oid::FIRST_USER {
        true => catalog.has(oid),
        false => catalog.get(catalog.defining_object(oid)).is_some(),
    };
    let mut changed: Vec<_> =
        catalog.operator_families().filter(|it| !it.references().all(exists)).cloned().collect();
    for family in &mut changed {
        family.members.retain(|member| member.references().into_iter().all(exists));
    }
    for family in changed {
        change::replace(cx, Descriptor::OperatorFamily(family)).await?;
    }
    Ok(())
}

fn syntax(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

fn wrong_type_count() -> SqlError {
    syntax("one or two argument types must be specified")
}

fn shown((kind, number, types): (MemberKind, i16, [Oid; 2]), cx: &ExecContext<'_>) -> String {
    format!("{} {number}({})", kind.word(), types.map(|ty| type_shown(ty, cx)).join(","))
}

fn number(slot: &MemberSlot, method: AccessMethod) -> Result<i16> {
    let most = match (slot.kind, method) {
        (_, AccessMethod::Btree) => 5,
        (MemberKind::Operator, AccessMethod::Hash) => 1,
        (MemberKind::Operator, _) => i16::MAX,
        (_, AccessMethod::Hash) => 3,
        (_, AccessMethod::Gin | AccessMethod::SpGist) => 7,
        (_, AccessMethod::Gist) => 11,
        _ => 15,
    };
    i16::try_from(slot.number).ok().filter(|number| (1..=most).contains(number)).ok_or_else(|| {
        invalid(format!("invalid {} number {}, must be between 1 and {most}", slot.kind.word(), slot.number))
    })
}

fn types(slot: &MemberSlot, cx: &ExecContext<'_>) -> Result<Option<[Oid; 2]>> {
    match &slot.types[..] {
        [] => Ok(None),
        [both] => Ok(Some([resolve_type(cx, both)?.oid; 2])),
        [left, right] => Ok(Some([resolve_type(cx, left)?.oid, resolve_type(cx, right)?.oid])),
        _ => Err(wrong_type_count()),
    }
}

fn operator_member(
    to: &OperatorFamilyDescriptor,
    slot: &MemberSlot,
    name: &OperatorName,
    cx: &ExecContext<'_>,
) -> Result<FamilyMember> {
    let number = number(slot, to.method)?;
    let types = types(slot, cx)?.or(to.class.map(|class| [class.input; 2]));
    let types =
        types.ok_or_else(|| syntax("operator argument types must be specified in ALTER OPERATOR FAMILY"))?;
    let object = operator::resolve(name, types, cx)?;
    let own = cx.txn.catalog().snapshot().operator(object).map(|it| it.result);
    if own.or(Registry::get().operator(object).map(|it| it.result)) != Some(Oid::BOOL) {
        return Err(invalid("index search operators must return boolean"));
    }
    Ok(FamilyMember { kind: slot.kind, number, types, object })
}

fn function_member(
    to: &OperatorFamilyDescriptor,
    slot: &MemberSlot,
    name: &RoutineName,
    cx: &ExecContext<'_>,
) -> Result<FamilyMember> {
    let number = number(slot, to.method)?;
    let own = function::find(&name.name, name.args.as_deref(), cx)?
        .map(|it| (it.oid, it.arg_types(), it.returns.oid));
    let builtin = builtin::function(name, cx)?.map(|row| (row.oid, row.args.to_vec(), row.ret));
    let (object, args, returns) = builtin.or(own).ok_or_else(|| {
        SqlError::new(
            SqlState::UNDEFINED_FUNCTION,
            format!("function {} does not exist", display(&name.name)),
        )
    })?;
    let implied = match (to.method, number, &args[..], returns) {
        (AccessMethod::Btree, 1, &[left, right], Oid::INT4)
        | (AccessMethod::Btree, 3, &[left, _, right, _, _], Oid::BOOL) => Some([left, right]),
        (AccessMethod::Hash, 1, &[ty], Oid::INT4) | (AccessMethod::Hash, 2, &[ty, _], Oid::INT8) => {
            Some([ty; 2])
        }
        (AccessMethod::Btree, 1 | 3, ..) | (AccessMethod::Hash, 1 | 2, ..) => {
            let (method, name) = (to.method.name(), display(&name.name));
            return Err(invalid(format!(
                "{name} does not have the signature of {method} support function {number}"
            )));
        }
        _ => to.class.map(|class| [class.input; 2]),
    };
    let types = types(slot, cx)?.or(implied);
    let types =
        types.ok_or_else(|| invalid("associated data types must be specified for index support function"))?;
    Ok(FamilyMember { kind: slot.kind, number, types, object })
}
