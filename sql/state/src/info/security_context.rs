//! Security contexts: the session state for running a statement as an object's owner.

use super::effects::{Effect, SettingChange};
use super::role::check_identity;
use super::{SessionInfo, schemas_of};
use crate::catalog::{CatalogSnapshot, FunctionDescriptor};
use crate::privilege::member::is_superuser;
use crate::settings::{SettingSource, Settings};
use crate::{Oid, Result};
use std::sync::Arc;

impl SessionInfo {
    /// The context of a table's owner for a job, which may outlive the session whose settings it has.
    pub fn of_absent_owner(
        catalog: &CatalogSnapshot,
        owner: Oid,
        settings: &[(String, String)],
    ) -> SessionInfo {
        let now = crate::types::now();
        let nobody = SessionInfo {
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
        nobody.of_owner(catalog, owner).changed(&changes.collect::<Vec<_>>(), catalog)
    }

    /// The context of a relation's owner during maintenance of the relation.
    pub fn of_owner(&self, catalog: &CatalogSnapshot, owner: Oid) -> SessionInfo {
        SessionInfo {
            effects: Arc::default(),
            ..self.acting_as(catalog, owner, SecurityContext::Maintenance)
        }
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
                let security_context = if caller.security_context == SecurityContext::Maintenance {
                    SecurityContext::Maintenance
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
    /// That of a relation's owner during maintenance, whichever role started it: PostgreSQL's security-restricted operation.
    /// Code that runs in it must not change session state.
    Maintenance,
}

impl SecurityContext {
    /// Where the session's roles cannot be changed, in the words of PostgreSQL's errors; `None`: they can.
    pub(crate) fn keeps_role(self) -> Option<&'static str> {
        match self {
            SecurityContext::Session => None,
            SecurityContext::Owner => Some("security-definer function"),
            SecurityContext::Maintenance => Some("security-restricted operation"),
        }
    }
}
