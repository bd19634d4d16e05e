//! CREATE ROLE, ALTER ROLE and DROP ROLE. Passwords are stored as SCRAM-SHA-256 verifiers only.
//!
//! - `authority`: who may act on a role. `membership`: GRANT and REVOKE of roles.
//! - `superusers`: one of them can always log in.

pub(super) mod authority;
pub(super) mod membership;
pub mod superusers;

use sql_catalog::catalog::{Descriptor, RoleDescriptor, is_md5_hash};
use sql_catalog::privilege::member;
use sql_runtime::access::ExecContext;
use sql_syntax::access::{MembershipOptions, RoleName, RoleOption};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{change, names, owner};

/// How a stored verifier begins; a password given in this form is stored as it is.
const VERIFIER_PREFIX: &str = "SCRAM-SHA-256$";

pub(super) async fn create(name: &str, options: &[RoleOption], cx: &mut ExecContext<'_>) -> Result<()> {
    authority::may_create(options, cx)?;
    reject_reserved(name)?;
    let mut role = RoleDescriptor {
        oid: cx.node.next_oid().await?,
        name: name.to_owned(),
        inherit: true,
        connection_limit: -1,
        ..Default::default()
    };
    apply(&mut role, options, cx)?;
    let oid = role.oid;
    change::create(cx, Descriptor::Role(role)).await?;
    for option in options {
        let RoleOption::InRoles(roles) = option else { continue };
        for role in roles {
            membership::join(oid, role, cx).await?;
        }
    }
    membership::add_creator(oid, cx).await?;
    for option in options {
        let (members, admin) = match option {
            RoleOption::Members(members) => (members, None),
            RoleOption::Admins(members) => (members, Some(true)),
            _ => continue,
        };
        membership::add_members(oid, members, MembershipOptions { admin, ..Default::default() }, cx).await?;
    }
    Ok(())
}

pub(super) async fn alter(name: &RoleName, options: &[RoleOption], cx: &mut ExecContext<'_>) -> Result<()> {
    let of_new_ones = |option: &RoleOption| match option {
        RoleOption::InRoles(_) => Some("in"),
        RoleOption::Admins(_) => Some("admin"),
        _ => None,
    };
    if let Some(word) = options.iter().find_map(of_new_ones) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{word}\"")));
    }
    let mut role = by_oid(resolve(name, cx)?, cx)?;
    reject_reserved_change(&role)?;
    authority::may_alter(&role, options, cx)?;
    let old = role.clone();
    apply(&mut role, options, cx)?;
    superusers::require_another(&old, Some(&role), cx).await?;
    let members = options.iter().filter_map(|option| match option {
        RoleOption::Members(members) => Some(members),
        _ => None,
    });
    let members: Vec<RoleName> = members.flatten().cloned().collect();
    let oid = role.oid;
    change::replace(cx, Descriptor::Role(role)).await?;
    membership::add_members(oid, &members, MembershipOptions::default(), cx).await
}

pub(super) async fn rename(from: &str, to: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut role = find(from, cx)?;
    if role.oid == cx.info.role {
        let message = "current user cannot be renamed";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    reject_reserved(&role.name)?;
    reject_reserved(to)?;
    authority::may_rename(&role, cx)?;
    // The name is a part of the hash.
    if role.verifier.take_if(|stored| is_md5_hash(stored)).is_some() {
        cx.notice(SqlError::new(
            SqlState::SUCCESSFUL_COMPLETION,
            "MD5 password cleared because of role rename",
        ));
    }
    role.name = to.to_owned();
    change::replace(cx, Descriptor::Role(role)).await
}

fn apply(role: &mut RoleDescriptor, options: &[RoleOption], cx: &ExecContext<'_>) -> Result<()> {
    for option in options {
        match option {
            RoleOption::Superuser(on) => role.superuser = *on,
            RoleOption::CreateDb(on) => role.create_db = *on,
            RoleOption::CreateRole(on) => role.create_role = *on,
            RoleOption::Inherit(on) => role.inherit = *on,
            RoleOption::Login(on) => role.login = *on,
            RoleOption::Replication(on) => role.replication = *on,
            RoleOption::BypassRls(on) => role.bypass_rls = *on,
            RoleOption::ConnectionLimit(limit) => role.connection_limit = connection_limit(*limit)?,
            RoleOption::Password(password) => role.verifier = verifier(password.as_deref(), &role.name),
            RoleOption::ValidUntil(text) => role.valid_until = Some(timestamp(text, cx)?),
            RoleOption::InRoles(_) | RoleOption::Members(_) | RoleOption::Admins(_) => {}
        }
    }
    Ok(())
}

fn timestamp(text: &str, cx: &ExecContext<'_>) -> Result<i64> {
    match cx.call().io().input(TypeRef::of(Oid::TIMESTAMPTZ), text)? {
        Datum::Timestamp(at) => Ok(at),
        _ => Err(SqlError::internal("a timestamp is no timestamp")),
    }
}

/// A text that only begins like a verifier is a password.
fn is_verifier(text: &str) -> bool {
    // 32 bytes in Base64.
    let is_key = |key: &str| key.len() == 44 && key.find('=') == Some(43);
    let parts: Vec<&str> = text.strip_prefix(VERIFIER_PREFIX).unwrap_or_default().split([':', '$']).collect();
    matches!(parts[..], [iterations, _, stored, server] if iterations.parse::<u32>().is_ok() && is_key(stored) && is_key(server))
}

/// The verifier of a password; `None` for the empty one, which PostgreSQL treats as no password.
fn verifier(password: Option<&str>, role: &str) -> Option<String> {
    match password? {
        text if text.is_empty() || text == postgres_protocol::password::md5(b"", role) => None,
        text if is_verifier(text) || is_md5_hash(text) => Some(text.to_owned()),
        text => Some(postgres_protocol::password::scram_sha_256(text.as_bytes())),
    }
}

pub(super) fn connection_limit(limit: i64) -> Result<i32> {
    i32::try_from(limit).ok().filter(|n| *n >= -1).ok_or_else(|| {
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {limit}"))
    })
}

pub(super) fn denied(message: &str) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

pub(super) fn reject_superuser(cx: &ExecContext<'_>, message: &str) -> Result<()> {
    if cx.info.superuser { Ok(()) } else { Err(denied(message)) }
}

fn reject_reserved(name: &str) -> Result<()> {
    if !name.starts_with("pg_") {
        return Ok(());
    }
    Err(SqlError::new(SqlState::RESERVED_NAME, format!("role name \"{name}\" is reserved"))
        .with_detail("Role names starting with \"pg_\" are reserved."))
}

pub(super) fn reject_reserved_change(role: &RoleDescriptor) -> Result<()> {
    if !role.name.starts_with("pg_") {
        return Ok(());
    }
    Err(SqlError::new(SqlState::RESERVED_NAME, format!("role name \"{}\" is reserved", role.name))
        .with_detail("Cannot alter reserved roles."))
}

/// A role by name, or 42704.
pub(super) fn find(name: &str, cx: &ExecContext<'_>) -> Result<RoleDescriptor> {
    cx.txn
        .catalog()
        .snapshot()
        .role(name)
        .cloned()
        .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist")))
}

pub(super) fn by_oid(oid: Oid, cx: &ExecContext<'_>) -> Result<RoleDescriptor> {
    let role = cx.txn.catalog().snapshot().role_by_oid(oid).cloned();
    role.ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role with OID {oid} does not exist"))
    })
}

/// The role that a name represents; PUBLIC is none.
pub(super) fn resolve(name: &RoleName, cx: &ExecContext<'_>) -> Result<Oid> {
    match name {
        RoleName::Named(name) => Ok(find(name, cx)?.oid),
        RoleName::Public => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, "role \"public\" does not exist")),
        RoleName::Current => Ok(cx.info.role),
        RoleName::Session => Ok(cx.info.session_role),
    }
}

/// Reports 42501 for a user who cannot SET ROLE to a role.
pub(super) fn require_member(of: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    if member::can_set_role(catalog, cx.info.role, of) {
        return Ok(());
    }
    let name = catalog.role_by_oid(of).map_or("", |r| &r.name);
    Err(denied(&format!("must be member of role \"{name}\"")))
}

pub(super) async fn drop_roles(names: &[RoleName], if_exists: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    authority::may_drop_any(cx)?;
    for name in names {
        let RoleName::Named(name) = name else {
            let message = "cannot use special role specifier in DROP ROLE";
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        };
        match find(name, cx) {
            Ok(role) => drop_role(role, cx).await?,
            Err(error) => names::missing(error, if_exists, cx)?,
        }
    }
    Ok(())
}

async fn drop_role(role: RoleDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    let in_use = |message: &str| SqlError::new(SqlState::OBJECT_IN_USE, message);
    if role.oid == cx.info.role {
        return Err(in_use("current user cannot be dropped"));
    }
    if role.oid == cx.info.session_role {
        return Err(in_use("session user cannot be dropped"));
    }
    authority::may_drop(&role, cx)?;
    if role.oid < Oid::FIRST_USER {
        let message = format!("cannot drop role {} because it is required by the database system", role.name);
        return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
    }
    superusers::require_another(&role, None, cx).await?;
    owner::reject_dependents(&role, cx).await?;
    let roles = cx.txn.catalog().snapshot().objects().filter_map(|d| match &**d {
        Descriptor::Role(r) if r.memberships.iter().any(|m| m.role == role.oid) => Some(r.clone()),
        _ => None,
    });
    for mut member in roles.collect::<Vec<_>>() {
        member.memberships.retain(|m| m.role != role.oid);
        change::replace(cx, Descriptor::Role(member)).await?;
    }
    let databases = cx.txn.catalog().snapshot().objects().filter_map(|d| match &**d {
        Descriptor::Database(d) if d.role_settings.iter().any(|own| own.role == role.oid) => Some(d.clone()),
        _ => None,
    });
    for mut database in databases.collect::<Vec<_>>() {
        database.role_settings.retain(|own| own.role != role.oid);
        change::replace(cx, Descriptor::Database(database)).await?;
    }
    change::remove(cx, &Descriptor::Role(role)).await
}
