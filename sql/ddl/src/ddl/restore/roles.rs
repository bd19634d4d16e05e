//! A role of the backup is the role of the same name here; the built-in ones are themselves.
//!
//! What was granted to a role that is gone is forgotten. What belonged to it is rejected: its triggers, views and functions
//! would run with the privileges of whoever took it over.

use super::notice;
use super::oids::map_role_literals;
use crate::ddl::owner::rename_in;
use sql_catalog::catalog::{AclItem, CatalogSnapshot, Column, DefaultAcl, Descriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) struct Roles<'s> {
    then: &'s CatalogSnapshot,
    here: Arc<CatalogSnapshot>,
    /// Those that were requested and are not here.
    gone: BTreeSet<Oid>,
    notices: Vec<SqlError>,
}

impl<'s> Roles<'s> {
    pub(super) fn new(then: &'s CatalogSnapshot, cx: &ExecContext<'_>) -> Roles<'s> {
        let here = cx.txn.catalog().shared().clone();
        Roles { then, here, gone: BTreeSet::new(), notices: vec![] }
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

    fn name(&self, role: Oid) -> String {
        self.then.role_by_oid(role).map_or_else(|| role.to_string(), |role| role.name.clone())
    }

    pub(super) fn owner(&mut self, then: Oid) -> Result<Oid> {
        self.find(then).ok_or_else(|| {
            let message =
                format!("role \"{}\" does not exist, and owns objects of the backup", self.name(then));
            SqlError::new(SqlState::UNDEFINED_OBJECT, message)
                .with_hint("Create it first; REASSIGN OWNED gives them to another role afterwards.")
        })
    }

    pub(super) fn apply(&mut self, object: &mut Descriptor) -> Result<()> {
        map_role_literals(object, &mut |role| self.find(role).unwrap_or(Oid::NONE));
        let Some(owner) = object.owner_mut() else { return Ok(()) };
        *owner = self.owner(*owner)?;
        let owner = *owner;
        if let Some(Some(items)) = object.acl_mut() {
            self.privileges(items, owner);
        }
        match object {
            Descriptor::Table(table) => self.table(table)?,
            Descriptor::View(view) => self.columns(&mut view.columns, owner),
            Descriptor::Extension(extension) => {
                let initial = extension.external.iter_mut().flat_map(|it| &mut it.initial_privileges);
                initial.for_each(|(_, _, items)| self.privileges(items, owner));
            }
            Descriptor::Schema(schema) => self.defaults(&mut schema.default_acls),
            Descriptor::Database(database) => {
                self.defaults(&mut database.default_acls);
                database.role_settings.retain_mut(|own| self.follow(&mut own.role));
            }
            _ => {}
        }
        Ok(())
    }

    /// `false`: the role is gone.
    fn follow(&mut self, role: &mut Oid) -> bool {
        self.find(*role).map(|here| *role = here).is_some()
    }

    /// The ACL of an object that `owner` owns here. Grants of a missing role become grants of the owner.
    pub(super) fn privileges(&mut self, items: &mut Vec<AclItem>, owner: Oid) {
        items.retain_mut(|item| {
            item.grantor = self.find(item.grantor).unwrap_or(owner);
            self.follow(&mut item.grantee)
        });
        // Items may have fallen together.
        rename_in(items, owner, owner);
    }

    fn columns(&mut self, columns: &mut [Column], owner: Oid) {
        columns
            .iter_mut()
            .filter_map(|column| column.acl.as_mut())
            .for_each(|items| self.privileges(items, owner));
    }

    fn defaults(&mut self, lists: &mut Vec<DefaultAcl>) {
        lists.retain_mut(|list| {
            let is_here = self.follow(&mut list.role);
            self.privileges(&mut list.acl, list.role);
            is_here
        });
    }

    fn table(&mut self, table: &mut TableDescriptor) -> Result<()> {
        self.columns(&mut table.columns, table.owner);
        self.columns(&mut table.system_columns, table.owner);
        for statistics in &mut table.statistics {
            statistics.owner = self.owner(statistics.owner)?;
        }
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
        Ok(())
    }

    /// Reports the changes to the client.
    pub(super) fn report(self, cx: &mut ExecContext<'_>) {
        for role in &self.gone {
            let message = format!("role \"{}\" of the backup does not exist", self.name(*role));
            cx.notice(notice(message).with_detail("Its privileges are left out."));
        }
        self.notices.into_iter().for_each(|notice| cx.notice(notice));
    }
}
