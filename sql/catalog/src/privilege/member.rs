//! Membership in roles, direct or through other roles.

use sql_types::Oid;

use crate::catalog::{CatalogSnapshot, Descriptor, Membership, SubscriptionDescriptor};

/// Everybody who owns the current database belongs to this role.
pub const DATABASE_OWNER: Oid = Oid(6171);
/// May read every table, and use every schema.
pub const READ_ALL_DATA: Oid = Oid(6181);
/// May write every table, and use every schema.
pub const WRITE_ALL_DATA: Oid = Oid(6182);
/// May cancel and terminate other roles' sessions.
pub const SIGNAL_BACKEND: Oid = Oid(4200);
/// Sees every setting.
pub const READ_ALL_SETTINGS: Oid = Oid(3374);
/// Sees what all sessions do.
pub const READ_ALL_STATS: Oid = Oid(3375);
pub const CHECKPOINT: Oid = Oid(4544);
/// These roles give access to the server's host.
pub const READ_SERVER_FILES: Oid = Oid(4569);
pub const WRITE_SERVER_FILES: Oid = Oid(4570);
pub const EXECUTE_SERVER_PROGRAM: Oid = Oid(4571);

/// What a membership has to give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipKind {
    /// The privileges of the role: only through grants that INHERIT.
    Inherited,
    /// The possibility of SET ROLE.
    Settable,
    /// Nothing: every grant counts.
    Any,
}

/// `role` and all roles that it belongs to, nearest first.
pub fn roles_of(catalog: &CatalogSnapshot, role: Oid, through: MembershipKind) -> Vec<Oid> {
    let owner = match catalog.get(catalog.database).map(|d| &**d) {
        Some(Descriptor::Database(database)) => database.owner,
        _ => Oid::NONE,
    };
    let mut found = vec![role];
    let mut at = 0;
    while let Some(next) = found.get(at).copied() {
        at += 1;
        let Some(member) = catalog.role_by_oid(next) else { continue };
        let gives = |grant: &&Membership| match through {
            MembershipKind::Inherited => grant.inherit.unwrap_or(member.inherit),
            MembershipKind::Settable => !grant.no_set,
            MembershipKind::Any => true,
        };
        let implied = (next == owner).then(|| Membership::new(DATABASE_OWNER, owner));
        for parent in member.memberships.iter().chain(&implied).filter(gives).map(|m| m.role) {
            if !found.contains(&parent) {
                found.push(parent);
            }
        }
    }
    found
}

/// Whether a role may do all that `of` may: a superuser may always.
pub fn has_privileges_of(catalog: &CatalogSnapshot, role: Oid, of: Oid) -> bool {
    role == of
        || is_superuser(catalog, role)
        || roles_of(catalog, role, MembershipKind::Inherited).contains(&of)
}

/// Whether a role may become `of` by SET ROLE.
pub fn can_set_role(catalog: &CatalogSnapshot, role: Oid, of: Oid) -> bool {
    role == of
        || is_superuser(catalog, role)
        || roles_of(catalog, role, MembershipKind::Settable).contains(&of)
}

/// Whether a role belongs to `of`, whatever the options of the grants.
pub fn is_member(catalog: &CatalogSnapshot, role: Oid, of: Oid) -> bool {
    role == of || is_superuser(catalog, role) || roles_of(catalog, role, MembershipKind::Any).contains(&of)
}

/// Whether a role may make others members of `of`.
pub fn is_admin(catalog: &CatalogSnapshot, role: Oid, of: Oid) -> bool {
    let admin = |member: &Oid| {
        let memberships = catalog.role_by_oid(*member).map_or(&[][..], |m| &m.memberships);
        memberships.iter().any(|m| m.role == of && m.admin)
    };
    is_superuser(catalog, role) || roles_of(catalog, role, MembershipKind::Any).iter().any(admin)
}

pub fn is_superuser(catalog: &CatalogSnapshot, role: Oid) -> bool {
    catalog.role_by_oid(role).is_some_and(|r| r.superuser)
}

/// Whether the publisher must ask for the password. Otherwise the owner could log in with the server's own address or files.
pub fn must_use_password(catalog: &CatalogSnapshot, subscription: &SubscriptionDescriptor) -> bool {
    subscription.options.password_required && !is_superuser(catalog, subscription.owner)
}
