//! Privilege lists changed by GRANT and REVOKE.
//!
//! An item belongs to one grantee and one grantor. The owner may always grant, whatever the list says; revoking a grant option
//! cascades to dependent grants, or fails.

use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::object::{EffectivePrivileges, Object};
use crate::catalog::{AclItem, CatalogSnapshot};

/// What a GRANT or REVOKE does to the items of one grantor.
#[derive(Clone, Copy, Debug)]
pub struct AclChange<'a> {
    /// `Oid::NONE`: PUBLIC.
    pub grantees: &'a [Oid],
    pub grantor: Oid,
    pub privileges: Privileges,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Grant { with_option: bool },
    Revoke { only_option: bool, cascade: bool },
}

/// The default ACL of an object that has none.
pub fn default_list(kind: ObjectKind, owner: Oid) -> Vec<AclItem> {
    let item = |grantee, privileges| AclItem { grantee, grantor: owner, privileges, ..AclItem::default() };
    let own = if kind == ObjectKind::Column { Privileges::NONE } else { kind.all() };
    let items = [item(Oid::NONE, kind.public()), item(owner, own)];
    items.into_iter().filter(|item| !item.privileges.is_empty()).collect()
}

/// A list being changed, with what is needed to follow its grant options.
struct List<'a> {
    catalog: &'a CatalogSnapshot,
    kind: ObjectKind,
    owner: Oid,
    items: Vec<AclItem>,
}

/// The object's list after the change.
pub fn changed(
    catalog: &CatalogSnapshot,
    object: &Object<'_>,
    change: &AclChange<'_>,
) -> Result<Vec<AclItem>> {
    let items = match object.acl {
        Some(items) => items.to_vec(),
        None => default_list(object.kind, object.owner),
    };
    let mut list = List { catalog, kind: object.kind, owner: object.owner, items };
    for grantee in change.grantees {
        // The owner has MAINTAIN without an entry, so that its list is the same under every version.
        let named = if *grantee == object.owner {
            change.privileges.without(Privileges::MAINTAIN)
        } else {
            change.privileges
        };
        let (privileges, options) = match change.action {
            Action::Grant { with_option: true } => (named, named),
            Action::Grant { with_option: false } => (named, Privileges::NONE),
            Action::Revoke { only_option: true, .. } => (Privileges::NONE, named),
            Action::Revoke { only_option: false, .. } => (named, named),
        };
        let item = AclItem { grantee: *grantee, grantor: change.grantor, privileges, grant_options: options };
        match change.action {
            Action::Grant { .. } => list.grant(item)?,
            Action::Revoke { cascade, .. } => list.revoke(item, cascade)?,
        }
    }
    Ok(list.items)
}

impl List<'_> {
    fn effective_privileges(&self, role: Oid) -> EffectivePrivileges {
        Object::new(self.kind, self.owner, Some(&self.items)).effective_privileges(self.catalog, role)
    }

    fn position(&self, item: &AclItem) -> Option<usize> {
        self.items.iter().position(|i| i.grantee == item.grantee && i.grantor == item.grantor)
    }

    fn grant(&mut self, item: AclItem) -> Result<()> {
        if !item.grant_options.is_empty() {
            self.reject_circle(&item)?;
        }
        match self.position(&item) {
            Some(at) => {
                let old = &mut self.items[at];
                old.privileges = old.privileges.with(item.privileges);
                old.grant_options = old.grant_options.with(item.grant_options);
            }
            None => self.items.push(item),
        }
        Ok(())
    }

    /// Rejects circular grant options with 0LP01.
    fn reject_circle(&self, item: &AclItem) -> Result<()> {
        if item.grantor == self.owner {
            return Ok(());
        }
        let items = self.items.clone();
        let mut without = List { items, ..*self };
        while let Some(given) =
            without.items.iter().find(|i| i.grantee == item.grantee && !i.grant_options.is_empty())
        {
            let taken = AclItem { privileges: Privileges::NONE, ..given.clone() };
            without.revoke(taken, true)?;
        }
        if without.effective_privileges(item.grantor).grantable.contains(item.grant_options) {
            return Ok(());
        }
        let message = "grant options cannot be granted back to your own grantor";
        Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message))
    }

    fn revoke(&mut self, item: AclItem, cascade: bool) -> Result<()> {
        let Some(at) = self.position(&item) else { return Ok(()) };
        let old = &mut self.items[at];
        let lost = old.grant_options.and(item.grant_options);
        old.privileges = old.privileges.without(item.privileges);
        old.grant_options = old.grant_options.without(item.grant_options);
        if old.privileges.is_empty() && old.grant_options.is_empty() {
            self.items.remove(at);
        }
        if lost.is_empty() || item.grantee == Oid::NONE {
            Ok(())
        } else {
            self.revoke_granted(item.grantee, lost, cascade)
        }
    }

    /// Revokes what `grantor` granted through grant options that it no longer holds from any role.
    fn revoke_granted(&mut self, grantor: Oid, lost: Privileges, cascade: bool) -> Result<()> {
        if grantor == self.owner {
            return Ok(());
        }
        let lost = lost.without(self.effective_privileges(grantor).grantable);
        let hanging = |i: &&AclItem| i.grantor == grantor && i.privileges.intersects(lost);
        while let Some(item) = self.items.iter().find(hanging).cloned() {
            if !cascade {
                return Err(SqlError::new(
                    SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
                    "dependent privileges exist",
                )
                .with_hint("Use CASCADE to revoke them too."));
            }
            self.revoke(AclItem { privileges: lost, grant_options: lost, ..item }, cascade)?;
        }
        Ok(())
    }
}

/// The grantor that a role acts as, and what it can grant of `wanted`: the owner where it may act as one, else the role among
/// its own that can grant the most.
pub fn best_grantor(
    catalog: &CatalogSnapshot,
    object: &Object<'_>,
    role: Oid,
    wanted: Privileges,
) -> (Oid, Privileges) {
    use super::member::{MembershipKind, is_superuser, roles_of};
    if role == object.owner || is_superuser(catalog, role) {
        return (object.owner, wanted);
    }
    let mut best = (role, Privileges::NONE);
    for candidate in roles_of(catalog, role, MembershipKind::Inherited) {
        let can = object.direct(&[candidate]).grantable.and(wanted);
        if can.count() > best.1.count() {
            best = (candidate, can);
        }
        if can == wanted {
            break;
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: Oid = Oid(20_000);
    const A: Oid = Oid(20_001);
    const B: Oid = Oid(20_002);

    fn change(items: Vec<AclItem>, grantor: Oid, grantee: Oid, action: Action) -> Result<Vec<AclItem>> {
        let object = Object::new(ObjectKind::Table, OWNER, Some(&items));
        let change = AclChange { grantees: &[grantee], grantor, privileges: Privileges::SELECT, action };
        changed(&CatalogSnapshot::default(), &object, &change)
    }

    #[test]
    fn what_hangs_on_a_grant_option_goes_with_it() {
        let grant = Action::Grant { with_option: true };
        let own = default_list(ObjectKind::Table, OWNER);
        let one = change(own.clone(), OWNER, A, grant).unwrap();
        let two = change(one, A, B, grant).unwrap();
        assert_eq!(two.len(), 3);
        let keep = Action::Revoke { only_option: false, cascade: false };
        let error = change(two.clone(), OWNER, A, keep).unwrap_err();
        assert_eq!(error.code(), SqlState::DEPENDENT_OBJECTS_STILL_EXIST);
        let cascade = Action::Revoke { only_option: false, cascade: true };
        assert_eq!(change(two.clone(), OWNER, A, cascade).unwrap(), own);
        assert_eq!(change(two, B, A, grant).unwrap_err().code(), SqlState::INVALID_GRANT_OPERATION);
    }
}
