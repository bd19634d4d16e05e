//! Security contexts: the session state for running a statement as an object's owner.

use super::effects::{Effect, SettingChange};
use super::role::check_identity;
use super::{SessionInfo, schemas_of};
use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor};
use sql_catalog::privilege::member::{has_privileges_of, is_superuser};
use sql_catalog::settings::{SettingSource, Settings};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// The search path of maintenance that must not use the path of the role that started it.
const MAINTENANCE_PATH: &str = "pg_catalog, pg_temp";

impl SessionInfo {
    /// The context of a table's owner for a job, which may outlive the session of `issuer`, whose settings it has.
    pub fn of_absent_owner(
        catalog: &CatalogSnapshot,
        owner: Oid,
        (issuer, settings): (Oid, &[(String, String)]),
    ) -> SessionInfo {
        let now = sql_types::types::now();
        let issuer = SessionInfo {
            role: issuer,
            security_context: SecurityContext::Owner,
            settings: Settings::default().picture(),
            transaction_start: now,
            statement_start: now,
            ..SessionInfo::neutral()
        };
        let changes = settings.iter().cloned().map(|(name, value)| SettingChange {
            name,
            value,
            local: true,
            resets: false,
        });
        issuer.changed(&changes.collect::<Vec<_>>(), catalog).of_owner(catalog, owner)
    }

    /// The context of a relation's owner during maintenance of the relation.
    ///
    /// The search path chooses the code that runs as the owner. So it stays only for a role that has the owner's privileges
    /// anyway, and only under PostgreSQL 15: the version that brought MAINTAIN fixes the path for every role.
    pub fn of_owner(&self, catalog: &CatalogSnapshot, owner: Oid) -> SessionInfo {
        let is_trusted = self.security_context != SecurityContext::Delegated
            && has_privileges_of(catalog, self.role, owner);
        let context = if is_trusted { SecurityContext::Maintenance } else { SecurityContext::Delegated };
        let info = SessionInfo { effects: Arc::default(), ..self.acting_as(catalog, owner, context) };
        if is_trusted && !self.behavior().has_maintain_privilege {
            return info;
        }
        let (name, value) = ("search_path".to_owned(), MAINTENANCE_PATH.to_owned());
        info.changed(&[SettingChange { name, value, local: true, resets: false }], catalog)
    }

    /// The session with the privileges of the server itself, for statements on the server's own tables.
    pub fn as_server(&self) -> Arc<SessionInfo> {
        Arc::new(SessionInfo {
            role: Oid::BOOTSTRAP_ROLE,
            superuser: true,
            search_path: Arc::from([]),
            ..SessionInfo::clone(self)
        })
    }

    pub fn acting_as(
        &self,
        catalog: &CatalogSnapshot,
        owner: Oid,
        security_context: SecurityContext,
    ) -> SessionInfo {
        let role_name: Arc<str> = catalog.role_by_oid(owner).map_or("", |role| &role.name).into();
        SessionInfo {
            search_path: schemas_of(catalog, &self.settings, owner, &role_name),
            superuser: is_superuser(catalog, owner),
            role: owner,
            role_name,
            security_context,
            changed_from: None,
            saga: None,
            ..SessionInfo::clone(self)
        }
    }

    /// The context of a function body. 42501 for what its caller, or the owner, may not set.
    pub fn of_function(
        self: &Arc<SessionInfo>,
        function: &FunctionDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<SessionInfo> {
        let caller = self.current(catalog);
        let info = match function.for_owner {
            true => {
                let security_context = if caller.security_context.is_restricted() {
                    caller.security_context
                } else {
                    SecurityContext::Owner
                };
                SessionInfo {
                    saga: caller.saga.clone(),
                    ..caller.acting_as(catalog, function.owner, security_context)
                }
            }
            false => SessionInfo { changed_from: None, ..SessionInfo::clone(&caller) },
        };
        match &function.settings[..] {
            [] => Ok(info),
            settings => {
                Ok(SessionInfo { effects: Arc::default(), ..info.under_settings(settings, catalog)? })
            }
        }
    }

    /// The session with changed settings, which its role must be allowed to set.
    pub fn under_settings(
        &self,
        settings: &[(String, String)],
        catalog: &CatalogSnapshot,
    ) -> Result<SessionInfo> {
        let change = |(name, value): &(String, String)| {
            check_identity(self, catalog, name, value)?;
            Settings::preview(name, value, SettingSource::Session { superuser: self.superuser })?;
            Ok(SettingChange { name: name.clone(), value: value.clone(), local: true, resets: false })
        };
        let changes = settings.iter().map(change).collect::<Result<Vec<_>>>()?;
        Ok(self.clone().changed(&changes, catalog))
    }

    /// Passes on the effects of a function body. The function's own settings are restored, unless the body has set them for the
    /// session.
    pub fn end_function(&self, body: &SessionInfo, function: &FunctionDescriptor) {
        if Arc::ptr_eq(&self.effects, &body.effects) {
            return;
        }
        let is_own = |name: &str| function.settings.iter().any(|(own, _)| own.eq_ignore_ascii_case(name));
        let ends = |effect: &Effect| matches!(effect, Effect::Setting(c) if c.local && is_own(&c.name));
        let requested = body.effects.take().into_iter();
        requested.filter(|effect| !ends(effect)).for_each(|effect| self.effects.request(effect));
    }

    /// Passes on the effects of work done as the owner. Its settings are discarded.
    pub fn end_security_context(&self, owner: &SessionInfo) {
        let lasting = |effect: &Effect| !matches!(effect, Effect::Setting(_));
        owner.effects.take().into_iter().filter(lasting).for_each(|effect| self.effects.request(effect));
    }
}

/// The security context in which a statement runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SecurityContext {
    /// That of the session's role.
    #[default]
    Session,
    /// That of an owner: of a table, during referential actions, or of a SECURITY DEFINER function.
    Owner,
    /// That of a relation's owner during maintenance: PostgreSQL's security-restricted operation.
    Maintenance,
    /// The same, started by a role that lacks the owner's privileges. The session's temporary objects are hidden.
    Delegated,
}

impl SecurityContext {
    /// Whether it is a security-restricted operation, whose code must not change session state.
    pub fn is_restricted(self) -> bool {
        matches!(self, SecurityContext::Maintenance | SecurityContext::Delegated)
    }

    /// Where the session's roles cannot be changed, in the words of PostgreSQL's errors; `None`: they can.
    pub(crate) fn keeps_role(self) -> Option<&'static str> {
        match self {
            SecurityContext::Session => None,
            SecurityContext::Owner => Some("security-definer function"),
            SecurityContext::Maintenance | SecurityContext::Delegated => {
                Some("security-restricted operation")
            }
        }
    }
}
