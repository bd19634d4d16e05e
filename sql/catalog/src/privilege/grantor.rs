//! The grantors of role grants. From PostgreSQL 16 on, a member has one grant from each grantor, and a grant lasts only as long as
//! its grantor has the ADMIN option. Grants of the first superuser depend on nothing.
//!
//! A grant under the rules of PostgreSQL 15 records whoever ran the statement. If that role has no ADMIN option, the grant counts
//! as one of the first superuser, as it does after `pg_upgrade`.

use super::member::{MembershipKind, roles_of};
use crate::catalog::{CatalogSnapshot, Descriptor, Membership};
use sql_types::Oid;
use std::collections::{BTreeMap, BTreeSet};

/// One grant of a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleGrant {
    pub member: Oid,
    /// Its position among the member's memberships.
    pub position: usize,
    pub membership: Membership,
}

/// All grants by the role that they give, each with the grantor on which it depends.
pub fn role_grants(catalog: &CatalogSnapshot) -> BTreeMap<Oid, Vec<RoleGrant>> {
    let mut all: BTreeMap<Oid, Vec<RoleGrant>> = BTreeMap::new();
    for object in catalog.objects() {
        let Descriptor::Role(member) = &**object else { continue };
        for (position, membership) in member.memberships.iter().cloned().enumerate() {
            all.entry(membership.role).or_default().push(RoleGrant {
                member: member.oid,
                position,
                membership,
            });
        }
    }
    all.values_mut().for_each(|grants| settle_grantors(grants));
    all
}

fn settle_grantors(grants: &mut [RoleGrant]) {
    let admins: BTreeSet<Oid> = grants.iter().filter(|it| it.membership.admin).map(|it| it.member).collect();
    for grant in grants.iter_mut().filter(|it| !admins.contains(&it.membership.grantor)) {
        grant.membership.grantor = Oid::BOOTSTRAP_ROLE;
    }
    // An option that still has no chain to the first superuser has been granted in a circle.
    let valid = valid_grantors(grants);
    for grant in grants.iter_mut().filter(|it| it.membership.admin && !valid.contains(&it.membership.grantor))
    {
        grant.membership.grantor = Oid::BOOTSTRAP_ROLE;
    }
}

/// The first superuser, and the roles whose ADMIN option goes back to it through these grants of one role.
pub fn valid_grantors(grants: &[RoleGrant]) -> BTreeSet<Oid> {
    let mut found = BTreeSet::from([Oid::BOOTSTRAP_ROLE]);
    loop {
        let known = found.len();
        for grant in grants.iter().filter(|it| it.membership.admin) {
            if found.contains(&grant.membership.grantor) {
                found.insert(grant.member);
            }
        }
        if found.len() == known {
            return found;
        }
    }
}

/// The nearest role whose privileges `role` has, and which holds the ADMIN option on `of`.
pub fn best_admin(catalog: &CatalogSnapshot, role: Oid, of: Oid) -> Option<Oid> {
    let holds = |member: &Oid| {
        catalog.role_by_oid(*member).is_some_and(|it| it.memberships.iter().any(|m| m.role == of && m.admin))
    };
    roles_of(catalog, role, MembershipKind::Inherited).into_iter().find(holds)
}
