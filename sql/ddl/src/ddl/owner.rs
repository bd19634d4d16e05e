//! Ownership: ALTER … OWNER TO, REASSIGN OWNED, DROP OWNED, and what keeps a role from being dropped.

use super::{change, dependency, drop, large_object, role};
use sql_bind::bind::Names;
use sql_catalog::catalog::{
    AclItem, BuiltinClass, CatalogSnapshot, DefaultAcl, Descriptor, ExtendedStatistics, Policy,
    RoleDescriptor,
};
use sql_catalog::privilege::acl::default_list;
use sql_catalog::privilege::object::require_schema;
use sql_catalog::privilege::{Object, default, member};
use sql_runtime::access::ExecContext;
use sql_state::info::SessionInfo;
use sql_syntax::access::RoleName;
use sql_syntax::words::Privileges;
use sql_types::types::TypeLookup;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// ALTER … OWNER TO of an object that nothing goes along with.
pub(super) async fn hand_over(
    mut object: Descriptor,
    new: &RoleName,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let new = role::resolve(new, cx)?;
    give(&mut object, new, cx)?;
    change::replace(cx, object).await
}

/// Gives an object to another role, after the checks of ALTER … OWNER TO.
pub(super) fn give(object: &mut Descriptor, new: Oid, cx: &ExecContext<'_>) -> Result<()> {
    require_child(new, object.schema(), cx)?;
    replace_owner(object, new);
    Ok(())
}

/// Fails with 42501 unless a role may be given an object of that schema.
pub(super) fn require_child(new: Oid, schema: Option<Oid>, cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser {
        return Ok(());
    }
    role::require_member(new, cx)?;
    schema
        .map_or(Ok(()), |schema| require_schema(cx.txn.catalog().snapshot(), new, schema, Privileges::CREATE))
}

/// The statistics objects of a table that the roles own: they need not own the table.
fn statistics_of<'o>(
    object: &'o Descriptor,
    roles: &'o [Oid],
) -> impl Iterator<Item = &'o ExtendedStatistics> {
    let all = if let Descriptor::Table(table) = object { &table.statistics[..] } else { &[] };
    all.iter().filter(|it| roles.contains(&it.owner))
}

fn replace_owner(object: &mut Descriptor, new: Oid) {
    let Some(old) = object.owner_mut().map(|owner| std::mem::replace(owner, new)) else { return };
    if let Some(Some(items)) = object.acl_mut() {
        rename_in(items, old, new);
    }
    let Some((.., columns)) = super::grant::columns_of(object) else { return };
    columns.into_iter().filter_map(|c| c.acl.as_mut()).for_each(|items| rename_in(items, old, new));
}

/// Privileges that the old owner held or granted pass to the new owner; equal ACL items are merged.
pub(super) fn rename_in(items: &mut Vec<AclItem>, old: Oid, new: Oid) {
    let renamed = |oid: Oid| if oid == old { new } else { oid };
    let mut merged: Vec<AclItem> = vec![];
    for item in items.drain(..) {
        let (grantee, grantor) = (renamed(item.grantee), renamed(item.grantor));
        match merged.iter_mut().find(|i| i.grantee == grantee && i.grantor == grantor) {
            Some(found) => {
                found.privileges = found.privileges.with(item.privileges);
                found.grant_options = found.grant_options.with(item.grant_options);
            }
            None => merged.push(AclItem { grantee, grantor, ..item }),
        }
    }
    *items = merged;
}

fn is_owned_by(object: &Descriptor, roles: &[Oid]) -> bool {
    let owner = Object::of(object).map(|found| found.owner).or_else(|| owner_without_acl(object));
    owner.is_some_and(|owner| roles.contains(&owner))
}

/// The owner of an object whose kind has no privileges.
fn owner_without_acl(object: &Descriptor) -> Option<Oid> {
    match object {
        Descriptor::Collation(it) => Some(it.owner),
        Descriptor::Publication(it) => Some(it.owner),
        Descriptor::Operator(it) => Some(it.owner),
        Descriptor::TextSearchConfiguration(it) => Some(it.owner),
        Descriptor::TextSearchDictionary(it) => Some(it.owner),
        Descriptor::OperatorFamily(it) => Some(it.owner),
        Descriptor::Extension(it) if it.external.is_some() => Some(it.owner),
        Descriptor::EventTrigger(it) => Some(it.owner),
        Descriptor::Subscription(it) => Some(it.owner),
        _ => None,
    }
}

/// Objects of the snapshot in OID order, so that messages and effects come in one order.
fn all(catalog: &CatalogSnapshot) -> Vec<Arc<Descriptor>> {
    catalog.objects().cloned().collect()
}

/// Fails with 42501 without the privileges of a role that gives objects away, or gets them.
fn require_privileges(of: Oid, cx: &ExecContext<'_>, doing: &str) -> Result<()> {
    if member::has_privileges_of(cx.txn.catalog().snapshot(), cx.info.role, of) {
        return Ok(());
    }
    let message = format!("permission denied to {doing} objects");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// Only a role that has the privileges of all the roles may dispose of what they own.
fn owners(names: &[RoleName], cx: &ExecContext<'_>, doing: &str) -> Result<Vec<Oid>> {
    let mut owners = vec![];
    for name in names {
        let owner = role::resolve(name, cx)?;
        require_privileges(owner, cx, doing)?;
        if owner == Oid::BOOTSTRAP_ROLE {
            let name = cx.txn.catalog().snapshot().role_by_oid(owner).map_or("", |r| &r.name);
            let message = format!(
                "cannot {doing} objects owned by role {name} because they are required by the database system"
            );
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
        owners.push(owner);
    }
    Ok(owners)
}

pub(super) async fn reassign(names: &[RoleName], to: &RoleName, cx: &mut ExecContext<'_>) -> Result<()> {
    let owners = owners(names, cx, "reassign")?;
    let new = role::resolve(to, cx)?;
    require_privileges(new, cx, "reassign")?;
    // Functions and index expressions can run as their owner, which a grant WITH SET FALSE forbids.
    role::require_member(new, cx)?;
    for object in all(cx.txn.catalog().snapshot()) {
        let is_owned = is_owned_by(&object, &owners);
        if !is_owned && statistics_of(&object, &owners).next().is_none() {
            continue;
        }
        let mut object = Descriptor::clone(&object);
        if is_owned {
            replace_owner(&mut object, new);
        }
        if let Descriptor::Publication(publication) = &object {
            super::publication::check_owner(publication, cx)?;
        }
        if let Descriptor::Foreign(foreign) = &object {
            super::foreign_data::check_owner(foreign, new, cx)?;
        }
        if let Descriptor::Subscription(subscription) = &object {
            super::subscription::check_owner(subscription, cx)?;
        }
        if let Descriptor::EventTrigger(trigger) = &object {
            super::event_trigger::require_superuser(trigger, cx)?;
        }
        if let Descriptor::Table(table) = &mut object {
            table.statistics.iter_mut().filter(|it| owners.contains(&it.owner)).for_each(|it| it.owner = new);
        }
        change::replace(cx, object).await?;
    }
    large_object::reassign(&owners, new, cx).await
}

/// Drops what the roles own in this database, and takes what they were granted in it.
pub(super) async fn drop_owned(names: &[RoleName], cascade: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let owners = owners(names, cx, "drop")?;
    let all = all(cx.txn.catalog().snapshot());
    let is_owned = |object: &&Arc<Descriptor>| {
        !matches!(
            ***object,
            Descriptor::Database(_) | Descriptor::Tablespace(_) | Descriptor::Subscription(_)
        ) && is_owned_by(object, &owners)
    };
    let owned: Vec<_> =
        all.iter().filter(is_owned).map(|object| dependency::Object::Whole(object.oid())).collect();
    drop::with_dependents(&owned, cascade, cx).await?;
    for object in all {
        // What went with an object before it is not there any more.
        let Some(object) = cx.txn.catalog().snapshot().get(object.oid()).cloned() else { continue };
        let mut without = Descriptor::clone(&object);
        if forget(&mut without, &owners) {
            change::replace(cx, without).await?;
        }
    }
    role::membership::revoke_granted_by(&owners, cx).await?;
    large_object::drop_owned(&owners, cx).await
}

/// Removes the roles, and the grants that they made, from all ACLs of an object; returns whether any ACL had them.
fn forget(object: &mut Descriptor, roles: &[Oid]) -> bool {
    let owner = Object::of(object).map_or(Oid::NONE, |found| found.owner);
    let mut found = false;
    let mut clean = |acl: &mut Option<Vec<AclItem>>| {
        found |= acl.as_mut().is_some_and(|items| forget_in(items, owner, roles));
    };
    object.acl_mut().into_iter().for_each(&mut clean);
    match object {
        Descriptor::Table(t) => {
            t.columns.iter_mut().chain(&mut t.system_columns).for_each(|c| clean(&mut c.acl));
            found |= forget_policies(&mut t.row_security.policies, roles);
            found |= t.statistics.extract_if(.., |it| roles.contains(&it.owner)).count() > 0;
        }
        Descriptor::View(v) => v.columns.iter_mut().for_each(|c| clean(&mut c.acl)),
        Descriptor::Schema(s) => found |= forget_defaults(&mut s.default_acls, roles, |_| vec![]),
        Descriptor::Database(d) => {
            found |= forget_defaults(&mut d.default_acls, roles, |list| default_list(list.kind, list.role));
        }
        _ => {}
    }
    found
}

/// The same for one list.
pub(super) fn forget_in(items: &mut Vec<AclItem>, owner: Oid, roles: &[Oid]) -> bool {
    let before = items.len();
    let granted_on = |item: &AclItem| item.grantor != owner && roles.contains(&item.grantor);
    items.retain(|item| !roles.contains(&item.grantee) && !granted_on(item));
    items.len() != before
}

/// `usual` is the default ACL. An ACL that equals it is removed.
fn forget_defaults(
    lists: &mut Vec<DefaultAcl>,
    roles: &[Oid],
    usual: impl Fn(&DefaultAcl) -> Vec<AclItem>,
) -> bool {
    let mut found = false;
    lists.retain_mut(|list| {
        let before = list.acl.len();
        list.acl.retain(|item| !roles.contains(&item.grantee));
        let (changed, mut usual) = (list.acl.len() != before, usual(list));
        default::sort(&mut usual);
        let goes = roles.contains(&list.role) || (changed && list.acl == usual);
        found |= changed || goes;
        !goes
    });
    found
}

/// A policy for nobody goes.
fn forget_policies(policies: &mut Vec<Policy>, roles: &[Oid]) -> bool {
    let mut found = false;
    for policy in policies.iter_mut() {
        let before = policy.roles.len();
        policy.roles.retain(|role| !roles.contains(role));
        found |= policy.roles.len() != before;
    }
    policies.retain(|policy| !policy.roles.is_empty());
    found
}

/// Fails with 2BP01 while a role owns something or has privileges, in any database.
pub(super) async fn reject_dependents(role: &RoleDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    /// Further objects are only counted.
    const MAX_LINES: usize = 100;
    let view = cx.txn.view(cx.node);
    let catalog = cx.txn.catalog().shared().clone();
    let mut lines = role::membership::ties(role.oid, cx)?;
    for object in all(&catalog) {
        lines.extend(ties(&object, role.oid, &catalog, cx.info));
    }
    lines.extend(large_object::ties(&view, cx.info.database, role.oid).await?);
    for (database, other) in cx.node.catalog.others(cx.info.database) {
        let shared = |d: &Descriptor| d.database() == Oid::NONE;
        let tied =
            other.objects().filter(|d| !shared(d) && !ties(d, role.oid, &other, cx.info).is_empty()).count();
        let tied = tied + large_object::ties(&view, database, role.oid).await?.len();
        let name = catalog.get(database).map_or("", |d| d.name());
        match tied {
            0 => {}
            1 => lines.push(format!("1 object in database {name}")),
            more => lines.push(format!("{more} objects in database {name}")),
        }
    }
    if lines.is_empty() {
        return Ok(());
    }
    let others = lines.len().saturating_sub(MAX_LINES);
    if others > 0 {
        lines.truncate(MAX_LINES);
        lines.push(format!("and {others} other objects"));
    }
    let message = format!("role \"{}\" cannot be dropped because some objects depend on it", role.name);
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).with_detail(lines.join("\n")))
}

/// What ties a role to an object: ownership, privileges, policies, default privileges.
fn ties(object: &Descriptor, role: Oid, catalog: &CatalogSnapshot, session: &SessionInfo) -> Vec<String> {
    let mut lines = vec![];
    let names = Names { catalog, session };
    if owner_without_acl(object) == Some(role) {
        lines.push(format!(
            "owner of {}",
            dependency::describe(&names, dependency::Object::Whole(object.oid()))
        ));
    }
    let Some(found) = Object::of(object) else { return lines };
    let name = match object {
        Descriptor::Builtin(it) if it.class == BuiltinClass::Function => {
            names.reg_output(Oid::REGPROCEDURE, it.object)
        }
        _ => names.relation_shown(object.oid()),
    };
    let name = name.unwrap_or_else(|| object.name().to_owned());
    let shown = format!("{} {name}", object.as_foreign().map_or(found.kind.word(), |it| it.word()));
    let is_named = |items: &[AclItem]| items.iter().any(|i| i.grantee == role || i.grantor == role);
    if found.owner == role {
        lines.push(format!("owner of {shown}"));
    } else if found.acl.is_some_and(is_named) {
        lines.push(format!("privileges for {shown}"));
    }
    for statistics in statistics_of(object, &[role]) {
        let part = dependency::Object::Statistics(object.oid(), statistics.oid);
        lines.push(format!("owner of {}", dependency::describe(&names, part)));
    }
    if let Descriptor::Table(t) = object {
        let policies = t.row_security.policies.iter().filter(|policy| policy.roles.contains(&role));
        lines.extend(policies.map(|policy| format!("target of policy {} on {shown}", policy.name)));
    }
    let defaults = match object {
        Descriptor::Schema(s) => &s.default_acls[..],
        Descriptor::Database(d) => &d.default_acls,
        _ => &[],
    };
    let granted =
        object.grantable_columns().filter(|c| found.owner != role && c.acl.as_deref().is_some_and(is_named));
    lines.extend(granted.map(|c| format!("privileges for column {} of {shown}", c.name)));
    for list in defaults {
        let owner = names.role(list.role).unwrap_or_default();
        let place = match object {
            Descriptor::Schema(s) => format!(" in schema {}", s.name),
            _ => String::new(),
        };
        let new = match list.kind.word() {
            "table" => "relations".to_owned(),
            word => format!("{word}s"),
        };
        let shown = format!("default privileges on new {new} belonging to role {owner}{place}");
        if list.role == role {
            lines.push(format!("owner of {shown}"));
        } else if is_named(&list.acl) {
            lines.push(format!("privileges for {shown}"));
        }
    }
    lines
}
