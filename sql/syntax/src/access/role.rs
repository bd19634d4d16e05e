//! CREATE, ALTER and DROP of roles, under their three names.

use super::{AccessStatement, MembershipChange, RoleName, RoleOption, SettingOwner, role_name, role_names};
use crate::cursor::Cursor;
use crate::session::assignment;
use sql_types::{Result, SqlError, SqlState};

const KINDS: [&str; 3] = ["role", "user", "group"];

pub(super) fn role(c: &mut Cursor<'_>) -> Result<Option<AccessStatement>> {
    let is_role = c.word_at(1).is_some_and(|kind| KINDS.contains(&kind)) && c.word_at(2) != Some("mapping");
    match c.word() {
        Some("create") if is_role => create(c).map(Some),
        Some("alter") if is_role => alter(c).map(Some),
        Some("alter") if c.word_at(1) == Some("database") => alter_database(c),
        Some("drop") if is_role => {
            c.at += 2;
            let if_exists = c.take(&["if", "exists"]);
            let names = role_names(c)?;
            c.cascade();
            Ok(Some(AccessStatement::DropRoles { names, if_exists }))
        }
        _ => Ok(None),
    }
}

fn create(c: &mut Cursor<'_>) -> Result<AccessStatement> {
    let can_log_in = c.word_at(1) == Some("user");
    c.at += 2;
    let name = match role_name(c)? {
        RoleName::Named(name) => name,
        RoleName::Public => {
            return Err(SqlError::new(SqlState::RESERVED_NAME, "role name \"public\" is reserved"));
        }
        _ => return Err(c.error()),
    };
    let mut all = vec![RoleOption::Login(can_log_in)];
    all.extend(options(c)?);
    Ok(AccessStatement::CreateRole { name, options: all })
}

fn alter(c: &mut Cursor<'_>) -> Result<AccessStatement> {
    let is_group = c.word_at(1) == Some("group");
    c.at += 2;
    if c.take(&["all"]) {
        let of = in_database(c)?.map_or(SettingOwner::Everybody, SettingOwner::EverybodyIn);
        return setting(c, of)?.ok_or_else(|| c.error());
    }
    let role = role_name(c)?;
    if c.take(&["rename", "to"]) {
        let to = c.name()?;
        let RoleName::Named(from) = role else { return Err(c.error()) };
        return Ok(AccessStatement::RenameRole { from, to });
    }
    if is_group {
        let revoke = c.take(&["drop"]);
        if !revoke {
            c.expect(&["add"])?;
        }
        c.expect(&["user"])?;
        let members = role_names(c)?;
        let RoleName::Named(group) = role else { return Err(c.error()) };
        let roles = vec![group];
        let change = MembershipChange {
            revoke,
            roles,
            members,
            options: Default::default(),
            granted_by: None,
            cascade: false,
            tag: "ALTER ROLE",
        };
        return Ok(AccessStatement::Membership(change));
    }
    if let Some(database) = in_database(c)? {
        return setting(c, SettingOwner::RoleIn(role, database))?.ok_or_else(|| c.error());
    }
    if let Some(statement) = setting(c, SettingOwner::Role(role.clone()))? {
        return Ok(statement);
    }
    Ok(AccessStatement::AlterRole { role, options: options(c)? })
}

fn in_database(c: &mut Cursor<'_>) -> Result<Option<String>> {
    if c.take(&["in", "database"]) { c.name().map(Some) } else { Ok(None) }
}

/// ALTER DATABASE is read here for its settings only.
fn alter_database(c: &mut Cursor<'_>) -> Result<Option<AccessStatement>> {
    let start = c.at;
    c.at += 2;
    let name = c.name()?;
    let moves = c.take(&["set", "tablespace"]);
    let found = if moves { None } else { setting(c, SettingOwner::Database(name))? };
    if found.is_none() {
        c.at = start;
    }
    Ok(found)
}

/// SET name TO value, or RESET.
fn setting(c: &mut Cursor<'_>, of: SettingOwner) -> Result<Option<AccessStatement>> {
    if c.take(&["reset"]) {
        let name = if c.take(&["all"]) { None } else { Some(c.qualified()?.join(".")) };
        return Ok(Some(AccessStatement::Setting { of, name, values: None }));
    }
    if !c.take(&["set"]) {
        return Ok(None);
    }
    let (name, values) = assignment(c)?;
    Ok(Some(AccessStatement::Setting { of, name: Some(name), values }))
}

fn options(c: &mut Cursor<'_>) -> Result<Vec<RoleOption>> {
    c.take(&["with"]);
    let mut options = vec![];
    while !c.at_end() {
        // Taken for old scripts and without effect, as PostgreSQL does it.
        if c.take(&["sysid"]) {
            c.integer()?;
            continue;
        }
        options.push(option(c)?);
    }
    Ok(options)
}

fn option(c: &mut Cursor<'_>) -> Result<RoleOption> {
    type Flag = fn(bool) -> RoleOption;
    const FLAGS: [(&str, Flag); 7] = [
        ("superuser", RoleOption::Superuser),
        ("createdb", RoleOption::CreateDb),
        ("createrole", RoleOption::CreateRole),
        ("inherit", RoleOption::Inherit),
        ("login", RoleOption::Login),
        ("replication", RoleOption::Replication),
        ("bypassrls", RoleOption::BypassRls),
    ];
    let Some(word) = c.word() else { return Err(c.error()) };
    for (name, flag) in FLAGS {
        if word == name || word.strip_prefix("no") == Some(name) {
            c.at += 1;
            return Ok(flag(word == name));
        }
    }
    Ok(if c.take(&["connection", "limit"]) {
        RoleOption::ConnectionLimit(c.integer()?.ok_or_else(|| c.error())?)
    } else if c.take(&["encrypted", "password"]) || c.take(&["password"]) {
        RoleOption::Password(if c.take(&["null"]) { None } else { Some(c.string()?) })
    } else if c.take(&["valid", "until"]) {
        RoleOption::ValidUntil(c.string()?)
    } else if c.take(&["in", "role"]) || c.take(&["in", "group"]) {
        RoleOption::InRoles(c.names()?)
    } else if c.take(&["role"]) || c.take(&["user"]) {
        RoleOption::Members(role_names(c)?)
    } else if c.take(&["admin"]) {
        RoleOption::Admins(role_names(c)?)
    } else {
        return Err(c.error());
    })
}
