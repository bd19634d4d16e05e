//! The roles that a session may assume.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::privilege::disclosure::Viewer;
use sql_catalog::privilege::member;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::SessionInfo;

/// The value of `role` that stands for the session's own.
pub const NONE: &str = "none";

impl SessionInfo {
    /// Returns the session as the recipient of diagnostic output.
    pub fn viewer<'c>(&self, catalog: &'c CatalogSnapshot) -> Viewer<'c> {
        Viewer { catalog, role: self.role, session_role: Some(self.session_role) }
    }
}

/// 42501 unless a role may become another one by SET ROLE; 22023 for a name without a role. The role's OID.
pub fn may_become(catalog: &CatalogSnapshot, session: Oid, name: &str) -> Result<Oid> {
    let role = role_named(catalog, name)?;
    if member::can_set_role(catalog, session, role) {
        return Ok(role);
    }
    Err(denied(format!("permission denied to set role \"{name}\"")))
}

/// Fails with 42501 unless the authenticated role may assume the other role's identity.
pub fn may_authorize(catalog: &CatalogSnapshot, authenticated: Oid, name: &str) -> Result<Oid> {
    let role = role_named(catalog, name)?;
    if role == authenticated || member::is_superuser(catalog, authenticated) {
        return Ok(role);
    }
    Err(denied(format!("permission denied to set session authorization \"{name}\"")))
}

/// Checks a function's role settings. Fails with 42501 for a role that the session may not assume.
pub fn check_identity(
    session: &SessionInfo,
    catalog: &CatalogSnapshot,
    setting: &str,
    value: &str,
) -> Result<()> {
    let setting = setting.to_ascii_lowercase();
    if !matches!(&*setting, "role" | "session_authorization") {
        return Ok(());
    }
    if let Some(place) = session.security_context.keeps_role() {
        return Err(denied(format!("cannot set parameter \"{setting}\" within {place}")));
    }
    match &*setting {
        "role" if value == NONE => Ok(()),
        "role" => may_become(catalog, session.session_role, value).map(drop),
        _ => may_authorize(catalog, session.authenticated, value).map(drop),
    }
}

fn role_named(catalog: &CatalogSnapshot, name: &str) -> Result<Oid> {
    catalog.role(name).map(|role| role.oid).ok_or_else(|| {
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("role \"{name}\" does not exist"))
    })
}

fn denied(message: String) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}
