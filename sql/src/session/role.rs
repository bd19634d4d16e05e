//! A session's current roles: SET SESSION AUTHORIZATION and SET ROLE. Both are settings, so that they end with their
//! transaction like any other; `acting` reads them back when the settings changed.
//!
//! Settings hold names, which may later be reused by other roles. `Roles` records which role each name meant when it was set.

use super::lifecycle::Session;
use super::run;
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::privilege::member;
use sql_catalog::settings::{SettingSource, Settings, find};
use sql_state::info::role::{NONE, may_authorize, may_become};
use sql_types::error::Notice;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The role that the client logged in as, and those that its settings have named since.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Roles {
    authenticated: Oid,
    named: BTreeMap<String, Oid>,
}

impl Roles {
    pub(super) fn new(authenticated: Oid, name: &str) -> Roles {
        Roles { authenticated, named: BTreeMap::from([(name.to_owned(), authenticated)]) }
    }

    pub(super) fn authenticated(&self) -> Oid {
        self.authenticated
    }

    /// Without the names that no setting has any more.
    pub(super) fn in_use(&self, settings: &Settings) -> Roles {
        let names = ["session_authorization", "role"].map(|setting| settings.first_and_present(setting));
        let mut roles = self.clone();
        roles.named.retain(|name, _| names.as_flattened().contains(&name.as_str()));
        roles
    }

    /// 42501 unless the session could set the roles now that it acts as, and those that RESET gives it.
    pub(super) fn check(&self, settings: &Settings, catalog: &CatalogSnapshot) -> Result<()> {
        let present_name = |set: &str| {
            let gone =
                || SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("role \"{set}\" does not exist"));
            catalog.role_by_oid(self.of(set)).map(|role| role.name.as_str()).ok_or_else(gone)
        };
        let sessions = settings.first_and_present("session_authorization");
        for (session, role) in sessions.into_iter().zip(settings.first_and_present("role")) {
            let session = may_authorize(catalog, self.authenticated, present_name(session)?)?;
            if role != NONE {
                may_become(catalog, session, present_name(role)?)?;
            }
        }
        Ok(())
    }

    /// The role that a setting names; every one was looked up before it was set.
    fn of(&self, name: &str) -> Oid {
        self.named.get(name).copied().unwrap_or(self.authenticated)
    }
}

/// The roles of a session as its settings name them.
pub(super) struct Acting {
    pub(super) session_role: Oid,
    pub(super) session_name: Arc<str>,
    pub(super) role: Oid,
    pub(super) name: Arc<str>,
}

impl Session {
    fn named(&self, setting: &str) -> &str {
        find(setting).map_or("", |id| self.settings.value(id))
    }

    /// The roles in force, under the names that they have now.
    pub(super) fn acting(&self, catalog: &CatalogSnapshot) -> Acting {
        let name = |role: Oid, set: &str| -> Arc<str> {
            catalog.role_by_oid(role).map_or(set, |role| &role.name).into()
        };
        let session = self.named("session_authorization");
        let own = match self.named("role") {
            NONE => session,
            role => role,
        };
        let (session_role, role) = (self.roles.of(session), self.roles.of(own));
        Acting { session_role, session_name: name(session_role, session), role, name: name(role, own) }
    }

    /// The catalog entries as the next statement sees them.
    fn visible_catalog(&mut self) -> Result<Arc<CatalogSnapshot>> {
        match &self.txn.handle {
            Some(handle) => Ok(run::snapshot(handle).clone()),
            None => self.newest_catalog().cloned(),
        }
    }

    /// Looks up a value of `role`, which the session's role has to belong to.
    fn find_role(&mut self, name: &str) -> Result<()> {
        if name == NONE {
            return Ok(());
        }
        let catalog = self.visible_catalog()?;
        let session = self.roles.of(self.named("session_authorization"));
        let role = may_become(&catalog, session, name)?;
        self.roles.named.insert(name.to_owned(), role);
        Ok(())
    }

    fn is_superuser(&mut self) -> Result<&'static str> {
        let catalog = self.visible_catalog()?;
        let role = self.acting(&catalog).role;
        Ok(if member::is_superuser(&catalog, role) { "on" } else { "off" })
    }

    fn report_superuser(&mut self, local: bool) -> Result<()> {
        let on = self.is_superuser()?;
        self.settings.set("is_superuser", Some(on), local, SettingSource::Server)
    }

    /// SET ROLE: one that the session's role belongs to, or `none` for that one. `None`: what the session began with.
    pub(super) fn change_role(&mut self, value: Option<&str>, local: bool) -> Result<()> {
        if let Some(name) = value {
            self.find_role(name)?;
        }
        self.settings.set("role", value, local, SettingSource::Server)?;
        self.report_superuser(local)
    }

    /// SET SESSION AUTHORIZATION: any role, if the client logged in as a superuser. `None`: as the session began.
    pub(super) fn change_authorization(&mut self, value: Option<&str>, local: bool) -> Result<()> {
        if let Some(name) = value {
            let catalog = self.visible_catalog()?;
            let role = may_authorize(&catalog, self.roles.authenticated, name)?;
            self.roles.named.insert(name.to_owned(), role);
        }
        self.settings.set("session_authorization", value, local, SettingSource::Server)?;
        self.settings.set("role", value.map(|_| NONE), local, SettingSource::Server)?;
        self.report_superuser(local)
    }

    /// Applies the settings of the database and the role, then those of the startup packet. The former were authorized when
    /// stored; one that is no longer valid is skipped with a warning. The client's must be valid and permitted.
    pub fn apply_startup(&mut self, stored: &[(String, String)], client: &[(String, String)]) -> Result<()> {
        self.join_pool(stored);
        let source = SettingSource::Startup { superuser: self.info.superuser };
        for (name, value) in stored {
            if let Err(error) = self.begin_with(name, value, SettingSource::Stored) {
                self.notices.push(Notice { severity: "WARNING", error });
            }
        }
        client.iter().try_for_each(|(name, value)| self.begin_with(name, value, source))
    }

    fn begin_with(&mut self, name: &str, value: &str, source: SettingSource) -> Result<()> {
        match name.to_ascii_lowercase().as_str() {
            "role" => {
                self.find_role(value)?;
                self.settings.set_base("role", value, SettingSource::Server)?;
                let on = self.is_superuser()?;
                self.settings.set_base("is_superuser", on, SettingSource::Server)
            }
            // The session is the client's, whatever it requests; it may not request everything.
            "session_authorization" => {
                let catalog = self.visible_catalog()?;
                may_authorize(&catalog, self.roles.authenticated, value).map(drop)
            }
            "replication" if value == "database" => self.become_walsender(),
            "transaction_isolation" => Err(SqlError::new(
                SqlState::ACTIVE_SQL_TRANSACTION,
                "SET TRANSACTION ISOLATION LEVEL must be called before any query",
            )),
            _ => self.settings.set_base(name, value, source),
        }
    }
}
