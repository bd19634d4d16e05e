//! Who may create, change, grant and drop a role.
//!
//! Under PostgreSQL 15, CREATEROLE gives power over every role but the superusers. Under 18 it gives power only over the roles on
//! which its holder has the ADMIN option, and the holder cannot pass on an attribute that it lacks.

use super::{denied, reject_superuser};
use sql_catalog::catalog::RoleDescriptor;
use sql_catalog::privilege::member::is_admin;
use sql_catalog::settings::find;
use sql_runtime::access::ExecContext;
use sql_syntax::access::RoleOption;
use sql_types::version::PostgresVersion;
use sql_types::{Result, SqlError};

/// Whether the rules of PostgreSQL 18 apply. Any role can select an earlier version for its session, so the server's default
/// counts too.
pub(super) fn has_role_administrators(cx: &ExecContext<'_>) -> bool {
    let (_, defaults) = cx.node.system.defaults();
    let of_server = find(PostgresVersion::SETTING).and_then(|id| defaults.known(id));
    let of_server = of_server.map(|value| PostgresVersion::of_setting(value)).unwrap_or_default();
    cx.info.postgres_version().max(of_server).behavior().has_role_administrators
}

/// Whether the current role has an attribute. A superuser has all of them.
fn has(cx: &ExecContext<'_>, attribute: impl Fn(&RoleDescriptor) -> bool) -> bool {
    cx.txn.catalog().snapshot().role_by_oid(cx.info.role).is_some_and(|own| own.superuser || attribute(own))
}

fn has_createrole(cx: &ExecContext<'_>) -> bool {
    has(cx, |own| own.create_role)
}

fn administers(role: &RoleDescriptor, cx: &ExecContext<'_>) -> bool {
    is_admin(cx.txn.catalog().snapshot(), cx.info.role, role.oid)
}

/// The name of the attribute that an option sets and its new value, if the current role lacks that attribute.
fn lacked(option: &RoleOption, cx: &ExecContext<'_>) -> Option<(&'static str, bool)> {
    let (name, on, is_held) = match *option {
        RoleOption::Superuser(on) => ("SUPERUSER", on, has(cx, |_| false)),
        RoleOption::CreateDb(on) => ("CREATEDB", on, has(cx, |own| own.create_db)),
        RoleOption::Replication(on) => ("REPLICATION", on, has(cx, |own| own.replication)),
        RoleOption::BypassRls(on) => ("BYPASSRLS", on, has(cx, |own| own.bypass_rls)),
        _ => return None,
    };
    (!is_held).then_some((name, on))
}

fn refused(verb: &str, detail: String) -> SqlError {
    denied(&format!("permission denied to {verb} role")).with_detail(detail)
}

fn only_with(attribute: &str, verb: &str) -> String {
    format!("Only roles with the {attribute} attribute may {verb} roles with the {attribute} attribute.")
}

/// Under 18: only a superuser may act on a superuser.
fn protect_superuser(role: &RoleDescriptor, verb: &str, cx: &ExecContext<'_>) -> Result<()> {
    if role.superuser && !has(cx, |_| false) {
        Err(refused(verb, only_with("SUPERUSER", verb)))
    } else {
        Ok(())
    }
}

/// Under 18: acting on another role takes CREATEROLE and the ADMIN option.
fn require_manager(role: &RoleDescriptor, verb: &str, cx: &ExecContext<'_>) -> Result<()> {
    protect_superuser(role, verb, cx)?;
    if has_createrole(cx) && administers(role, cx) {
        return Ok(());
    }
    let holders = format!("the CREATEROLE attribute and the ADMIN option on role \"{}\"", role.name);
    Err(refused(verb, format!("Only roles with {holders} may {verb} this role.")))
}

/// Under 15: `of_superuser` is the message if the role is a superuser, `of_other` if it is none.
fn require_createrole(
    role: &RoleDescriptor,
    of_superuser: &str,
    of_other: &str,
    cx: &ExecContext<'_>,
) -> Result<()> {
    if role.superuser {
        return reject_superuser(cx, of_superuser);
    }
    if has_createrole(cx) { Ok(()) } else { Err(denied(of_other)) }
}

pub(super) fn may_create(options: &[RoleOption], cx: &ExecContext<'_>) -> Result<()> {
    if has_role_administrators(cx) {
        if !has_createrole(cx) {
            return Err(refused(
                "create",
                "Only roles with the CREATEROLE attribute may create roles.".into(),
            ));
        }
        let missing = options.iter().filter_map(|option| lacked(option, cx)).find(|(_, on)| *on);
        return missing.map_or(Ok(()), |(name, _)| Err(refused("create", only_with(name, "create"))));
    }
    for option in options {
        let kind = match option {
            RoleOption::Superuser(true) => "superusers",
            RoleOption::Replication(true) => "replication users",
            RoleOption::BypassRls(true) => "bypassrls users",
            _ => continue,
        };
        reject_superuser(cx, &format!("must be superuser to create {kind}"))?;
    }
    if has_createrole(cx) { Ok(()) } else { Err(denied("permission denied to create role")) }
}

pub(super) fn may_alter(role: &RoleDescriptor, options: &[RoleOption], cx: &ExecContext<'_>) -> Result<()> {
    if has_role_administrators(cx) {
        return may_alter_as_administrator(role, options, cx);
    }
    let is_own = role.oid == cx.info.role && options.iter().all(|o| matches!(o, RoleOption::Password(_)));
    if role.superuser || options.iter().any(|o| matches!(o, RoleOption::Superuser(_))) {
        reject_superuser(cx, "must be superuser to alter superuser roles or change superuser attribute")
    } else if role.replication || options.iter().any(|o| matches!(o, RoleOption::Replication(_))) {
        reject_superuser(cx, "must be superuser to alter replication roles or change replication attribute")
    } else if options.iter().any(|o| matches!(o, RoleOption::BypassRls(_))) {
        reject_superuser(cx, "must be superuser to change bypassrls attribute")
    } else if is_own || has_createrole(cx) {
        Ok(())
    } else {
        Err(denied("permission denied"))
    }
}

fn may_alter_as_administrator(
    role: &RoleDescriptor,
    options: &[RoleOption],
    cx: &ExecContext<'_>,
) -> Result<()> {
    protect_superuser(role, "alter", cx)?;
    let require_attribute = |option: &RoleOption| {
        let detail = |name| format!("Only roles with the {name} attribute may change the {name} attribute.");
        lacked(option, cx).map_or(Ok(()), |(name, _)| Err(refused("alter", detail(name))))
    };
    options.iter().filter(|it| matches!(it, RoleOption::Superuser(_))).try_for_each(require_attribute)?;
    if options.iter().any(|it| !matches!(it, RoleOption::Password(_) | RoleOption::Members(_))) {
        require_manager(role, "alter", cx)?;
    }
    let sets_password = options.iter().any(|it| matches!(it, RoleOption::Password(_)));
    if sets_password && role.oid != cx.info.role && require_manager(role, "alter", cx).is_err() {
        let detail = "To change another role's password, the current user must have the CREATEROLE attribute and the \
                      ADMIN option on the role.";
        return Err(refused("alter", detail.into()));
    }
    if options.iter().any(|it| matches!(it, RoleOption::Members(_))) && !administers(role, cx) {
        let detail =
            format!("Only roles with the ADMIN option on role \"{}\" may add or drop members.", role.name);
        return Err(refused("alter", detail));
    }
    options.iter().try_for_each(require_attribute)
}

/// ALTER ROLE … SET.
pub(in crate::ddl) fn may_configure(role: &RoleDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if role.oid == cx.info.role {
        Ok(())
    } else if has_role_administrators(cx) {
        require_manager(role, "alter", cx)
    } else {
        require_createrole(role, "must be superuser to alter superusers", "permission denied", cx)
    }
}

pub(super) fn may_rename(role: &RoleDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if has_role_administrators(cx) {
        return require_manager(role, "rename", cx);
    }
    require_createrole(role, "must be superuser to rename superusers", "permission denied to rename role", cx)
}

pub(in crate::ddl) fn may_comment(role: &RoleDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if !has_role_administrators(cx) {
        return require_createrole(role, "must be superuser", "must have CREATEROLE privilege", cx);
    }
    let missing = if role.superuser && !has(cx, |_| false) {
        "SUPERUSER attribute".to_owned()
    } else if !has_createrole(cx) {
        "CREATEROLE attribute".to_owned()
    } else if !administers(role, cx) {
        format!("ADMIN option on role \"{}\"", role.name)
    } else {
        return Ok(());
    };
    Err(denied("permission denied").with_detail(format!("The current user must have the {missing}.")))
}

/// This check precedes the lookup of the roles.
pub(super) fn may_drop_any(cx: &ExecContext<'_>) -> Result<()> {
    let detail =
        "Only roles with the CREATEROLE attribute and the ADMIN option on the target roles may drop roles.";
    if has_createrole(cx) {
        Ok(())
    } else if has_role_administrators(cx) {
        Err(refused("drop", detail.into()))
    } else {
        Err(denied("permission denied to drop role"))
    }
}

pub(super) fn may_drop(role: &RoleDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if has_role_administrators(cx) {
        return require_manager(role, "drop", cx);
    }
    require_createrole(role, "must be superuser to drop superusers", "permission denied to drop role", cx)
}

/// `verb` is `grant` or `revoke`.
pub(super) fn may_change_members(role: &RoleDescriptor, verb: &str, cx: &ExecContext<'_>) -> Result<()> {
    let name = &role.name;
    if !has_role_administrators(cx) {
        if !role.superuser && administers(role, cx) {
            return Ok(());
        }
        let of_other = format!("must have admin option on role \"{name}\"");
        return require_createrole(role, "must be superuser to alter superusers", &of_other, cx);
    }
    let detail = if role.superuser && !has(cx, |_| false) {
        only_with("SUPERUSER", verb)
    } else if !administers(role, cx) {
        format!("Only roles with the ADMIN option on role \"{name}\" may {verb} this role.")
    } else {
        return Ok(());
    };
    Err(denied(&format!("permission denied to {verb} role \"{name}\"")).with_detail(detail))
}
