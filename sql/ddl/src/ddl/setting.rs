//! ALTER ROLE … SET and ALTER DATABASE … SET: the defaults of new sessions. Sessions apply them without rechecking the
//! privileges of the role that set them, so those are checked here. A function's SET clause is stored likewise.

use sql_catalog::catalog::{Descriptor, RoleDescriptor};
use sql_catalog::settings::{self, SettingSource, Settings, find, unknown};
use sql_runtime::access::ExecContext;
use sql_state::info::role::{NONE, may_authorize, may_become};
use sql_syntax::access::{RoleName, SettingOwner};
use sql_syntax::ddl::SettingClause;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::role::authority::may_configure;
use super::role::{by_oid, denied, reject_reserved_change, reject_superuser, resolve};
use super::{change, names};

pub(super) async fn keep(
    of: &SettingOwner,
    name: Option<&str>,
    values: Option<&[String]>,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let (mut holder, member) = holder(of, cx)?;
    let value = match (name, values) {
        (Some(name), Some(values)) => {
            let value = settings::joined(name, values)?;
            check_setting(name, &value, cx)?;
            Some(value)
        }
        _ => None,
    };
    let settings = match &mut holder {
        Descriptor::Role(role) if matches!(of, SettingOwner::Everybody) => &mut role.settings_of_all,
        Descriptor::Role(role) => &mut role.settings,
        Descriptor::Database(database) if member != Oid::NONE => database.settings_of(member),
        Descriptor::Database(database) => &mut database.settings,
        _ => return Err(SqlError::internal("settings of neither role nor database")),
    };
    match (name, value) {
        (Some(name), Some(value)) => put(settings, name, value),
        (Some(name), None) => reset(settings, name, cx)?,
        (None, _) => reset_all(settings, cx),
    }
    if let Descriptor::Database(database) = &mut holder {
        database.role_settings.retain(|own| !own.settings.is_empty());
    }
    change::replace(cx, holder).await?;
    Ok(if matches!(of, SettingOwner::Database(_)) { "ALTER DATABASE" } else { "ALTER ROLE" })
}

/// The object whose record has the settings, and the role that they are for among those of a database.
fn holder(of: &SettingOwner, cx: &ExecContext<'_>) -> Result<(Descriptor, Oid)> {
    let database = |name: &String| {
        let found = cx.txn.catalog().snapshot().database(name).cloned();
        found.ok_or_else(|| names::no_database(name))
    };
    Ok(match of {
        SettingOwner::Role(name) => (Descriptor::Role(role(name, cx)?), Oid::NONE),
        SettingOwner::RoleIn(name, place) => {
            let role = role(name, cx)?;
            (Descriptor::Database(database(place)?), role.oid)
        }
        SettingOwner::Everybody => {
            reject_superuser(cx, "must be superuser to alter settings globally")?;
            (Descriptor::Role(by_oid(Oid::BOOTSTRAP_ROLE, cx)?), Oid::NONE)
        }
        SettingOwner::Database(name) | SettingOwner::EverybodyIn(name) => {
            let database = database(name)?;
            change::require_owner(cx, "database", &database.name, database.owner)?;
            (Descriptor::Database(database), Oid::NONE)
        }
    })
}

/// A role whose settings may be changed.
fn role(name: &RoleName, cx: &ExecContext<'_>) -> Result<RoleDescriptor> {
    let role = by_oid(resolve(name, cx)?, cx)?;
    reject_reserved_change(&role)?;
    may_configure(&role, cx)?;
    Ok(role)
}

/// Changes what the definition of a function says of settings.
pub(super) fn change_clause(
    settings: &mut Vec<(String, String)>,
    clause: &SettingClause,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (name, value) = match clause {
        SettingClause::ResetAll => {
            reset_all(settings, cx);
            return Ok(());
        }
        SettingClause::Reset(name) => return reset(settings, name, cx),
        SettingClause::Set { name, values } => (name, settings::joined(name, values)?),
        SettingClause::Current(name) => {
            let value = cx.info.settings.get(&name.to_lowercase()).cloned();
            (name, value.ok_or_else(|| unknown(name))?)
        }
    };
    check_setting(name, &value, cx)?;
    put(settings, name, value);
    Ok(())
}

fn put(settings: &mut Vec<(String, String)>, name: &str, value: String) {
    match settings.iter_mut().find(|(known, _)| name.eq_ignore_ascii_case(known)) {
        Some((_, stored)) => *stored = value,
        None => {
            let name = find(name).map_or(name, |id| id.definition().name);
            settings.push((name.to_owned(), value));
        }
    }
}

fn reset(settings: &mut Vec<(String, String)>, name: &str, cx: &ExecContext<'_>) -> Result<()> {
    if !settings.is_empty() {
        may_keep(name, cx)?;
        settings.retain(|(known, _)| !name.eq_ignore_ascii_case(known));
    }
    Ok(())
}

/// RESET ALL leaves the settings that the role may not change.
fn reset_all(settings: &mut Vec<(String, String)>, cx: &ExecContext<'_>) {
    settings.retain(|(known, _)| may_keep(known, cx).is_err());
}

/// Whether the role may say what a setting is to be in later sessions.
fn may_keep(name: &str, cx: &ExecContext<'_>) -> Result<()> {
    let superuser = cx.info.superuser;
    match find(name) {
        Some(id) => id.definition().may_change(SettingSource::Session { superuser }),
        // Whoever reads a setting of an application's own may rely on it.
        None if !superuser && name.contains('.') => {
            Err(denied(&format!("permission denied to set parameter \"{name}\"")))
        }
        None => Ok(()),
    }
}

/// Rejects what SET rejects. A role that the next session may not become is a notice: it may have the privilege by then.
fn check_setting(name: &str, value: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    may_keep(name, cx)?;
    Settings::preview(name, value, SettingSource::Session { superuser: cx.info.superuser })?;
    let catalog = cx.txn.catalog().snapshot();
    let (found, what) = match name.to_ascii_lowercase().as_str() {
        "role" if value == NONE => return Ok(()),
        "role" => (may_become(catalog, cx.info.session_role, value), "role"),
        "session_authorization" => {
            (may_authorize(catalog, cx.info.authenticated, value), "session authorization")
        }
        "transaction_isolation" => {
            return Err(SqlError::new(
                SqlState::ACTIVE_SQL_TRANSACTION,
                "SET TRANSACTION ISOLATION LEVEL must be called before any query",
            ));
        }
        _ => return Ok(()),
    };
    match found {
        Err(error) if error.code() == SqlState::INSUFFICIENT_PRIVILEGE => {
            cx.notice(denied(&format!("permission will be denied to set {what} \"{value}\"")));
        }
        Err(error) => cx.notice(SqlError::new(SqlState::UNDEFINED_OBJECT, error.message())),
        Ok(_) => {}
    }
    Ok(())
}
