//! A role of the backup is the role of the same name here; the built-in ones are themselves.
//!
//! What belonged to a role that is gone belongs to the current user, and what was granted to it is forgotten.

use super::notice;
use crate::catalog::{AclItem, CatalogSnapshot, Column, DefaultAcl, Descriptor, TableDescriptor};
use crate::ddl::owner::rename_in;
use crate::exec::access::ExecContext;
use crate::{Oid, SqlError};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) struct Roles<'s> {
    then: &'s CatalogSnapshot,
    here: Arc<CatalogSnapshot>,
    current: Oid,
    /// Those that were asked for and are not here.
    gone: BTreeSet<Oid>,
    notices: Vec<SqlError>,
}

impl<'s> Roles<'s> {
    pub(super) fn new(then: &'s CatalogSnapshot, cx: &ExecContext<'_>) -> Roles<'s> {
        let here = cx.txn.catalog().shared().clone();
        Roles { then, here, current: cx.info.role, gone: BTreeSet::new(), notices: vec![] }
    }

    /// `Oid::NONE`, which is PUBLIC, stays.
    fn find(&mut self, role: Oid) -> Option<Oid> {
        if role < Oid::FIRST_USER {
            return Some(role);
        }
        let found =
            self.then.role_by_oid(role).and_then(|then| self.here.role(&then.name)).map(|here| here.oid);
        if found.is_none() {
            self.gone.insert(role);
        }
        found
    }

    /// Whether the OID of each role of the backup is that role here, or it is gone and nobody's.
    pub(super) fn keep_their_oids(&self) -> bool {
        let roles = self.then.objects().filter_map(|object| self.then.role_by_oid(object.oid()));
        roles.filter(|then| then.oid >= Oid::FIRST_USER).all(|then| match self.here.role(&then.name) {
            Some(here) => here.oid == then.oid,
            None => self.here.role_by_oid(then.oid).is_none(),
        })
    }

    pub(super) fn owner(&mut self, then: Oid) -> Oid {
        self.find(then).unwrap_or(self.current)
    }

    pub(super) fn apply(&mut self, object: &mut Descriptor) {
        let Some(owner) = object.owner_mut() else { return };
        let then = *owner;
        let found = self.find(then);
        *owner = found.unwrap_or(self.current);
        if let Some(Some(items)) = object.acl_mut() {
            self.privileges(items, then);
        }
        match object {
            Descriptor::Table(table) => self.table(table, then),
            Descriptor::View(view) => self.columns(&mut view.columns, then),
            Descriptor::Schema(schema) => self.defaults(&mut schema.default_acls),
            Descriptor::Database(database) => {
                self.defaults(&mut database.default_acls);
                database.role_settings.retain_mut(|own| self.follow(&mut own.role));
            }
            _ => {}
        }
        if found.is_none() {
            self.withhold(object);
        }
    }

    /// `false`: the role is gone.
    fn follow(&mut self, role: &mut Oid) -> bool {
        self.find(*role).map(|here| *role = here).is_some()
    }

    /// The list of an object that `owner` had then. What a role that is gone has granted, the owner has.
    pub(super) fn privileges(&mut self, items: &mut Vec<AclItem>, owner: Oid) {
        let new_owner = self.owner(owner);
        items.retain_mut(|item| {
            item.grantor = self.find(item.grantor).unwrap_or(new_owner);
            if item.grantee == owner {
                item.grantee = new_owner;
                return true;
            }
            self.follow(&mut item.grantee)
        });
        // Items may have fallen together.
        rename_in(items, new_owner, new_owner);
    }

    fn columns(&mut self, columns: &mut [Column], owner: Oid) {
        columns
            .iter_mut()
            .filter_map(|column| column.acl.as_mut())
            .for_each(|items| self.privileges(items, owner));
    }

    fn defaults(&mut self, lists: &mut Vec<DefaultAcl>) {
        lists.retain_mut(|list| {
            self.privileges(&mut list.acl, list.role);
            self.follow(&mut list.role)
        });
    }

    fn table(&mut self, table: &mut TableDescriptor, owner: Oid) {
        self.columns(&mut table.columns, owner);
        table.statistics.iter_mut().for_each(|statistics| statistics.owner = self.owner(statistics.owner));
        let name = &table.name;
        table.row_security.policies.retain_mut(|policy| {
            policy.roles.retain_mut(|role| self.follow(role));
            if policy.roles.is_empty() {
                let policy = &policy.name;
                let message =
                    format!("policy \"{policy}\" of table \"{name}\" is left out: none of its roles exists");
                self.notices.push(notice(message));
            }
            !policy.roles.is_empty()
        });
    }

    /// What lends its owner's rights to others must not lend them a superuser's.
    fn withhold(&mut self, object: &mut Descriptor) {
        let (what, name) = match object {
            Descriptor::View(view) => {
                view.acl = None;
                view.columns.iter_mut().for_each(|column| column.acl = None);
                ("view", &view.name)
            }
            Descriptor::Function(function) if function.for_owner => {
                function.acl = Some(vec![]);
                ("function", &function.name)
            }
            _ => return,
        };
        let message =
            format!("{what} \"{name}\" is granted to nobody: it would run with the rights of its new owner");
        self.notices.push(notice(message));
    }

    /// Tells the client what has changed.
    pub(super) fn tell(self, cx: &mut ExecContext<'_>) {
        for role in self.gone {
            let name = self.then.role_by_oid(role).map_or_else(|| role.to_string(), |role| role.name.clone());
            let detail = format!(
                "What it owned belongs to \"{}\", and its privileges are left out.",
                cx.info.role_name
            );
            cx.notice(notice(format!("role \"{name}\" of the backup does not exist")).with_detail(detail));
        }
        self.notices.into_iter().for_each(|notice| cx.notice(notice));
    }
}
