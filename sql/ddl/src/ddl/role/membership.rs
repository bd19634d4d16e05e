//! GRANT and REVOKE of roles. A member's descriptor holds its grants.
//!
//! Under PostgreSQL 15 a statement concerns all grants of a role to a member. Under 18 it concerns those of one grantor, and a grant
//! depends on the ADMIN option of its grantor (`privilege::grantor`).

use super::authority::{has_role_administrators, may_change_members};
use super::{by_oid, denied, find, reject_superuser, resolve};
use crate::ddl::change;
use sql_catalog::catalog::{Descriptor, Membership, RoleDescriptor, is_newer_role};
use sql_catalog::privilege::grantor::{RoleGrant, best_admin, role_grants, valid_grantors};
use sql_catalog::privilege::member::{self, DATABASE_OWNER, MembershipKind};
use sql_catalog::settings::split_identifiers;
use sql_runtime::access::ExecContext;
use sql_syntax::access::{MembershipChange, MembershipOptions, RoleName};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;

/// GRANT role TO member, REVOKE role FROM member.
pub(in crate::ddl) async fn run(change: &MembershipChange, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    let named = change.granted_by.as_ref().filter(|_| !change.revoke || has_role_administrators(cx));
    let named = named.map(|by| resolve(by, cx)).transpose()?;
    let verb = if change.revoke { "revoke" } else { "grant" };
    for name in &change.roles {
        let role = find(name, cx)?;
        may_change_members(&role, verb, cx)?;
        let grantor = match named {
            Some(named) => named_grantor(&role, named, change, cx)?,
            None => default_grantor(&role, cx)?,
        };
        let members = change.members.iter().map(|it| resolve(it, cx)).collect::<Result<Vec<_>>>()?;
        if change.revoke {
            revoke(&role, &members, grantor, change, cx).await?;
            continue;
        }
        for member in members {
            grant(role.oid, member, change.options, grantor, cx).await?;
        }
    }
    Ok(change.tag)
}

/// The clause IN ROLE of a new role.
pub(super) async fn join(member: Oid, name: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let role = find(name, cx)?;
    may_change_members(&role, "grant", cx)?;
    grant(role.oid, member, MembershipOptions::default(), default_grantor(&role, cx)?, cx).await
}

/// The clauses ROLE and ADMIN of a role.
pub(super) async fn add_members(
    role: Oid,
    members: &[RoleName],
    options: MembershipOptions,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    for member in members {
        let grantor = default_grantor(&by_oid(role, cx)?, cx)?;
        grant(role, resolve(member, cx)?, options, grantor, cx).await?;
    }
    Ok(())
}

/// Under 18, a creator that is no superuser administers its new role, and joins it as `createrole_self_grant` says.
pub(super) async fn add_creator(role: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let creator = cx.info.role;
    if !has_role_administrators(cx) || member::is_superuser(cx.txn.catalog().snapshot(), creator) {
        return Ok(());
    }
    let options = MembershipOptions { admin: Some(true), inherit: Some(false), set: Some(false) };
    grant(role, creator, options, Oid::BOOTSTRAP_ROLE, cx).await?;
    let words = cx
        .info
        .settings
        .get("createrole_self_grant")
        .and_then(|it| split_identifiers(it))
        .unwrap_or_default();
    if words.is_empty() {
        return Ok(());
    }
    let has = |word: &str| Some(words.iter().any(|it| it.eq_ignore_ascii_case(word)));
    grant(
        role,
        creator,
        MembershipOptions { admin: None, inherit: has("inherit"), set: has("set") },
        creator,
        cx,
    )
    .await
}

fn default_grantor(role: &RoleDescriptor, cx: &ExecContext<'_>) -> Result<Oid> {
    let catalog = cx.txn.catalog().snapshot();
    if !has_role_administrators(cx) {
        return Ok(cx.info.role);
    }
    if member::is_superuser(catalog, cx.info.role) {
        return Ok(Oid::BOOTSTRAP_ROLE);
    }
    best_admin(catalog, cx.info.role, role.oid).ok_or_else(|| {
        let detail = format!("The current user does not inherit the ADMIN option on role \"{}\".", role.name);
        denied("no possible grantors").with_detail(detail)
    })
}

/// Checks the role of GRANTED BY.
fn named_grantor(
    role: &RoleDescriptor,
    named: Oid,
    change: &MembershipChange,
    cx: &ExecContext<'_>,
) -> Result<Oid> {
    if !has_role_administrators(cx) {
        if named != cx.info.role {
            reject_superuser(cx, "must be superuser to set grantor")?;
        }
        return Ok(named);
    }
    let (catalog, name) = (cx.txn.catalog().snapshot(), by_oid(named, cx)?.name);
    let (act, as_whom) =
        if change.revoke { ("revoke privileges", "granted by") } else { ("grant privileges", "as") };
    let detail = if !member::has_privileges_of(catalog, cx.info.role, named) {
        format!("Only roles with privileges of role \"{name}\" may {act} {as_whom} this role.")
    } else if change.revoke
        || named == Oid::BOOTSTRAP_ROLE
        || best_admin(catalog, named, role.oid) == Some(named)
    {
        return Ok(named);
    } else {
        format!("The grantor must have the ADMIN option on role \"{}\".", role.name)
    };
    Err(denied(&format!("permission denied to {act} {as_whom} role \"{name}\"")).with_detail(detail))
}

async fn grant(
    role: Oid,
    member: Oid,
    options: MembershipOptions,
    grantor: Oid,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (role, mut joined) = (by_oid(role, cx)?, by_oid(member, cx)?);
    reject_impossible(&role, &joined, cx)?;
    let is_by_grantor = has_role_administrators(cx);
    let known = if is_by_grantor {
        let grants = grants_of(role.oid, cx);
        if options.admin == Some(true) {
            reject_circular_admin(&grants, member, grantor)?;
        }
        grants.iter().find(|it| (it.member, it.membership.grantor) == (member, grantor)).map(|it| it.position)
    } else {
        joined.memberships.iter().position(|it| it.role == role.oid)
    };
    match known.map(|position| &mut joined.memberships[position]) {
        Some(known) if with_options(known, options) == *known => {
            let state = if is_by_grantor {
                let by = by_oid(grantor, cx)?.name;
                format!("has already been granted membership in role \"{}\" by role \"{by}\"", role.name)
            } else {
                format!("is already a member of role \"{}\"", role.name)
            };
            cx.notice(SqlError::new(
                SqlState::SUCCESSFUL_COMPLETION,
                format!("role \"{}\" {state}", joined.name),
            ));
            return Ok(());
        }
        Some(known) => *known = Membership { grantor, ..with_options(known, options) },
        None => {
            let inherit = is_by_grantor.then_some(joined.inherit);
            joined
                .memberships
                .push(with_options(&Membership { inherit, ..Membership::new(role.oid, grantor) }, options));
        }
    }
    change::replace(cx, Descriptor::Role(joined)).await?;
    if is_by_grantor && grantor != Oid::BOOTSTRAP_ROLE {
        // This write conflicts with a concurrent REVOKE of the grantor's option, so that one of the two sees the other.
        change::replace(cx, Descriptor::Role(by_oid(grantor, cx)?)).await?;
    }
    Ok(())
}

fn reject_impossible(role: &RoleDescriptor, member: &RoleDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if member.oid == DATABASE_OWNER || is_newer_role(member.oid) {
        let message = format!("role \"{}\" cannot be a member of any role", member.name);
        return Err(SqlError::new(SqlState::INTERNAL_ERROR, message));
    }
    if role.oid == DATABASE_OWNER {
        let message = format!("role \"{}\" cannot have explicit members", role.name);
        return Err(SqlError::new(SqlState::INTERNAL_ERROR, message));
    }
    if member::roles_of(cx.txn.catalog().snapshot(), role.oid, MembershipKind::Any).contains(&member.oid) {
        let message = format!("role \"{}\" is a member of role \"{}\"", role.name, member.name);
        return Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message));
    }
    Ok(())
}

/// A grantor cannot give the ADMIN option to a role on which its own option depends.
fn reject_circular_admin(grants: &[RoleGrant], member: Oid, grantor: Oid) -> Result<()> {
    let others: Vec<RoleGrant> = grants.iter().filter(|it| it.member != member).cloned().collect();
    if grantor == Oid::BOOTSTRAP_ROLE
        || (member != Oid::BOOTSTRAP_ROLE && valid_grantors(&others).contains(&grantor))
    {
        return Ok(());
    }
    Err(SqlError::new(
        SqlState::INVALID_GRANT_OPERATION,
        "ADMIN option cannot be granted back to your own grantor",
    ))
}

fn with_options(grant: &Membership, options: MembershipOptions) -> Membership {
    Membership {
        admin: options.admin.unwrap_or(grant.admin),
        inherit: options.inherit.or(grant.inherit),
        no_set: options.set.map_or(grant.no_set, |set| !set),
        ..grant.clone()
    }
}

fn grants_of(role: Oid, cx: &ExecContext<'_>) -> Vec<RoleGrant> {
    role_grants(cx.txn.catalog().snapshot()).remove(&role).unwrap_or_default()
}

async fn revoke(
    role: &RoleDescriptor,
    members: &[Oid],
    grantor: Oid,
    change: &MembershipChange,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (before, is_by_grantor) = (grants_of(role.oid, cx), has_role_administrators(cx));
    let mut after = before.clone();
    for member in members {
        let is_meant =
            |it: &RoleGrant| it.member == *member && (!is_by_grantor || it.membership.grantor == grantor);
        if !after.iter().any(is_meant) {
            let state = if is_by_grantor {
                let by = by_oid(grantor, cx)?.name;
                format!("has not been granted membership in role \"{}\" by role \"{by}\"", role.name)
            } else {
                format!("is not a member of role \"{}\"", role.name)
            };
            let message = format!("role \"{}\" {state}", by_oid(*member, cx)?.name);
            cx.warning(SqlError::new(SqlState::WARNING, message));
        } else if change.options == MembershipOptions::default() {
            after.retain(|it| !is_meant(it));
        } else {
            for grant in after.iter_mut().filter(|it| is_meant(it)) {
                grant.membership = with_options(&grant.membership, change.options);
            }
        }
        if is_by_grantor && remove_dependents(&mut after) && !change.cascade {
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, "dependent privileges exist")
                .with_hint("Use CASCADE to revoke them too."));
        }
    }
    write(&before, &after, cx).await
}

/// Removes the grants whose grantors have lost the ADMIN option, and returns whether there were any.
fn remove_dependents(grants: &mut Vec<RoleGrant>) -> bool {
    let grantors = valid_grantors(grants);
    grants.extract_if(.., |it| !grantors.contains(&it.membership.grantor)).count() > 0
}

/// Writes the members whose grants of one role differ between two lists.
async fn write(before: &[RoleGrant], after: &[RoleGrant], cx: &mut ExecContext<'_>) -> Result<()> {
    let changed: BTreeSet<(Oid, Oid)> =
        before.iter().filter(|it| !after.contains(it)).map(|it| (it.member, it.membership.role)).collect();
    for (member, role) in changed {
        let mut left = by_oid(member, cx)?;
        let kept = |(position, old): (usize, Membership)| {
            let new = after.iter().find(|it| (it.member, it.position) == (member, position));
            if old.role == role { new.map(|it| it.membership.clone()) } else { Some(old) }
        };
        left.memberships = left.memberships.into_iter().enumerate().filter_map(kept).collect();
        change::replace(cx, Descriptor::Role(left)).await?;
    }
    Ok(())
}

/// DROP OWNED: under 18, revokes the grants that these roles have made, with those that depend on them.
pub(in crate::ddl) async fn revoke_granted_by(grantors: &[Oid], cx: &mut ExecContext<'_>) -> Result<()> {
    if !has_role_administrators(cx) {
        return Ok(());
    }
    let mut granted = role_grants(cx.txn.catalog().snapshot());
    granted.retain(|_, grants| grants.iter().any(|it| grantors.contains(&it.membership.grantor)));
    for role in granted.into_keys() {
        // Each write moves the positions of the member's other grants.
        let before = grants_of(role, cx);
        let mut after = before.clone();
        after.retain(|it| !grantors.contains(&it.membership.grantor));
        remove_dependents(&mut after);
        write(&before, &after, cx).await?;
    }
    Ok(())
}

/// Under 18, the grants to other roles that keep their grantor from being dropped.
pub(in crate::ddl) fn ties(grantor: Oid, cx: &ExecContext<'_>) -> Result<Vec<String>> {
    if !has_role_administrators(cx) {
        return Ok(vec![]);
    }
    let all = role_grants(cx.txn.catalog().snapshot()).into_values().flatten();
    all.filter(|it| it.membership.grantor == grantor && it.member != grantor)
        .map(|it| {
            let (member, role) = (by_oid(it.member, cx)?.name, by_oid(it.membership.role, cx)?.name);
            Ok(format!("privileges for membership of role {member} in role {role}"))
        })
        .collect()
}
