//! Access control statements: GRANT, REVOKE, ALTER DEFAULT PRIVILEGES, roles, and the ownership of everything that a role has.
//! `role` reads those about roles.

mod role;

use super::cursor::Cursor;
use super::ddl::{RoutineKind, RoutineName, routine_kind, routine_name};
use crate::words::{ObjectKind, Privileges};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub enum AccessStatement {
    Grant(Grant),
    /// GRANT role TO member, and ALTER GROUP.
    Membership(MembershipChange),
    DefaultPrivileges {
        /// Empty: the current role.
        roles: Vec<RoleName>,
        /// Empty: every schema.
        schemas: Vec<String>,
        change: Grant,
    },
    CreateRole {
        name: String,
        options: Vec<RoleOption>,
    },
    AlterRole {
        role: RoleName,
        options: Vec<RoleOption>,
    },
    RenameRole {
        from: String,
        to: String,
    },
    /// ALTER ROLE … SET and RESET, ALTER DATABASE … SET and RESET.
    Setting {
        of: SettingOwner,
        /// `None`: RESET ALL.
        name: Option<String>,
        /// `None`: DEFAULT, or RESET.
        values: Option<Vec<String>>,
    },
    DropRoles {
        names: Vec<RoleName>,
        if_exists: bool,
    },
    DropOwned {
        roles: Vec<RoleName>,
        cascade: bool,
    },
    ReassignOwned {
        roles: Vec<RoleName>,
        to: RoleName,
    },
}

/// A role as GRANT and its relatives name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleName {
    Named(String),
    Public,
    Current,
    Session,
}

/// GRANT or REVOKE of privileges on objects.
#[derive(Clone, Debug)]
pub struct Grant {
    pub revoke: bool,
    /// Empty: ALL PRIVILEGES. A privilege with columns is one on them alone. `NONE` stands for PostgreSQL 17's MAINTAIN.
    pub privileges: Vec<(Privileges, Vec<String>)>,
    /// ALL PRIVILEGES (columns).
    pub all_on_columns: Vec<String>,
    pub targets: Targets,
    pub grantees: Vec<RoleName>,
    /// WITH GRANT OPTION, or GRANT OPTION FOR.
    pub option: bool,
    pub granted_by: Option<RoleName>,
    pub cascade: bool,
}

/// What privileges are given on.
#[derive(Clone, Debug)]
pub enum Targets {
    Named {
        kind: ObjectKind,
        names: Vec<Vec<String>>,
    },
    Routines {
        kind: RoutineKind,
        routines: Vec<RoutineName>,
    },
    AllInSchemas {
        kind: ObjectKind,
        /// Which ones `ObjectKind::Function` means.
        routines: RoutineKind,
        schemas: Vec<String>,
    },
    /// The kind alone, in ALTER DEFAULT PRIVILEGES.
    Future(ObjectKind),
}

/// The options of a role grant that a statement names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MembershipOptions {
    pub admin: Option<bool>,
    pub inherit: Option<bool>,
    pub set: Option<bool>,
}

#[derive(Clone, Debug)]
pub struct MembershipChange {
    pub revoke: bool,
    pub roles: Vec<String>,
    pub members: Vec<RoleName>,
    /// `REVOKE … OPTION FOR` turns one of them off.
    pub options: MembershipOptions,
    pub granted_by: Option<RoleName>,
    pub cascade: bool,
    /// The command tag of the statement.
    pub tag: &'static str,
}

#[derive(Clone, Debug)]
pub enum RoleOption {
    Superuser(bool),
    CreateDb(bool),
    CreateRole(bool),
    Inherit(bool),
    Login(bool),
    Replication(bool),
    BypassRls(bool),
    ConnectionLimit(i64),
    /// `None`: PASSWORD NULL.
    Password(Option<String>),
    ValidUntil(String),
    InRoles(Vec<String>),
    Members(Vec<RoleName>),
    Admins(Vec<RoleName>),
}

#[derive(Clone, Debug)]
pub enum SettingOwner {
    Role(RoleName),
    /// ALTER ROLE ALL.
    Everybody,
    Database(String),
    /// ALTER ROLE … IN DATABASE.
    RoleIn(RoleName, String),
    EverybodyIn(String),
}

/// Parses an access control statement; `None` for any other.
pub(super) fn access(c: &mut Cursor<'_>) -> Result<Option<AccessStatement>> {
    let starts = |words: &[&str]| words.iter().enumerate().all(|(i, word)| c.word_at(i) == Some(word));
    let statement = if starts(&["grant"]) || starts(&["revoke"]) {
        grant(c)?
    } else if starts(&["alter", "default", "privileges"]) {
        default_privileges(c)?
    } else if starts(&["drop", "owned"]) {
        c.at += 2;
        c.expect(&["by"])?;
        let roles = role_names(c)?;
        AccessStatement::DropOwned { roles, cascade: c.cascade() }
    } else if starts(&["reassign", "owned"]) {
        c.at += 2;
        c.expect(&["by"])?;
        let roles = role_names(c)?;
        c.expect(&["to"])?;
        AccessStatement::ReassignOwned { roles, to: role_name(c)? }
    } else {
        match role::role(c)? {
            Some(statement) => statement,
            None => return Ok(None),
        }
    };
    c.finish()?;
    Ok(Some(statement))
}

pub(super) fn role_name(c: &mut Cursor<'_>) -> Result<RoleName> {
    c.take(&["group"]);
    let name = match c.word() {
        Some("public") => RoleName::Public,
        Some("current_user" | "current_role" | "user") => RoleName::Current,
        Some("session_user") => RoleName::Session,
        Some("none") => {
            let error = SqlError::new(SqlState::RESERVED_NAME, "role name \"none\" is reserved");
            return Err(error.at(c.offset()));
        }
        _ => return c.name().map(RoleName::Named),
    };
    c.at += 1;
    Ok(name)
}

fn role_names(c: &mut Cursor<'_>) -> Result<Vec<RoleName>> {
    c.list(role_name)
}

/// A word of the list after GRANT: a privilege with its columns, or a role.
struct Item {
    word: String,
    columns: Vec<String>,
}

fn items(c: &mut Cursor<'_>) -> Result<Vec<Item>> {
    c.list(|c| {
        let mut word = c.label()?;
        if word == "alter" && c.take(&["system"]) {
            word.push_str(" system");
        }
        Ok(Item { word, columns: columns(c)? })
    })
}

fn columns(c: &mut Cursor<'_>) -> Result<Vec<String>> {
    if !c.take_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let columns = c.names()?;
    c.expect_token(&Token::RParen)?;
    Ok(columns)
}

fn grant(c: &mut Cursor<'_>) -> Result<AccessStatement> {
    let revoke = c.label()? == "revoke";
    let option = revoke && c.take(&["grant", "option", "for"]);
    let mut off = |name: &str| (revoke && !option && c.take(&[name, "option", "for"])).then_some(false);
    let revoked = MembershipOptions { admin: off("admin"), inherit: off("inherit"), set: off("set") };
    if c.take(&["all"]) {
        c.take(&["privileges"]);
        let all_on_columns = columns(c)?;
        return rest_of_grant(c, revoke, option, vec![], all_on_columns, false).map(AccessStatement::Grant);
    }
    let items = items(c)?;
    if revoked == MembershipOptions::default() && c.word() == Some("on") {
        let privileges = items.into_iter().map(privilege).collect::<Result<_>>()?;
        return rest_of_grant(c, revoke, option, privileges, vec![], false).map(AccessStatement::Grant);
    }
    if items.iter().any(|item| !item.columns.is_empty()) {
        let message = "column names cannot be included in GRANT/REVOKE ROLE";
        return Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message));
    }
    c.expect(&[if revoke { "from" } else { "to" }])?;
    let members = role_names(c)?;
    let options = if !revoke && c.take(&["with"]) { membership_options(c)? } else { revoked };
    let granted_by = granted_by(c)?;
    let cascade = c.cascade();
    Ok(AccessStatement::Membership(MembershipChange {
        revoke,
        roles: items.into_iter().map(|item| item.word).collect(),
        members,
        options,
        granted_by,
        cascade,
        tag: if revoke { "REVOKE ROLE" } else { "GRANT ROLE" },
    }))
}

fn membership_options(c: &mut Cursor<'_>) -> Result<MembershipOptions> {
    let mut options = MembershipOptions::default();
    c.list(|c| {
        let name =
            c.word().filter(|word| matches!(*word, "admin" | "inherit" | "set")).ok_or_else(|| c.error())?;
        c.at += 1;
        let is_on = c.take(&["option"]) || c.take(&["true"]);
        if !is_on {
            c.expect(&["false"])?;
        }
        match name {
            "admin" => options.admin = Some(is_on),
            "inherit" => options.inherit = Some(is_on),
            _ => options.set = Some(is_on),
        }
        Ok(())
    })?;
    Ok(options)
}

fn privilege(item: Item) -> Result<(Privileges, Vec<String>)> {
    Privileges::named(&item.word).map(|one| (one, item.columns)).ok_or_else(|| {
        let message = format!("unrecognized privilege type \"{}\"", item.word);
        SqlError::new(SqlState::SYNTAX_ERROR, message)
    })
}

fn granted_by(c: &mut Cursor<'_>) -> Result<Option<RoleName>> {
    if c.take(&["granted", "by"]) { role_name(c).map(Some) } else { Ok(None) }
}

/// From ON to the end.
fn rest_of_grant(
    c: &mut Cursor<'_>,
    revoke: bool,
    option: bool,
    privileges: Vec<(Privileges, Vec<String>)>,
    all_on_columns: Vec<String>,
    future: bool,
) -> Result<Grant> {
    c.expect(&["on"])?;
    let targets = match future {
        true if c.take(&["large", "objects"]) => Targets::Future(ObjectKind::LargeObject),
        true => Targets::Future(kinds(c)?),
        false => targets(c)?,
    };
    c.expect(&[if revoke { "from" } else { "to" }])?;
    let grantees = role_names(c)?;
    let option = option || (!revoke && c.take(&["with", "grant", "option"]));
    let granted_by = granted_by(c)?;
    let cascade = revoke && c.cascade();
    Ok(Grant { revoke, privileges, all_on_columns, targets, grantees, option, granted_by, cascade })
}

/// The plural of a kind of object.
fn kinds(c: &mut Cursor<'_>) -> Result<ObjectKind> {
    let kind = match c.word() {
        Some("tables") => ObjectKind::Table,
        Some("sequences") => ObjectKind::Sequence,
        Some("functions" | "routines" | "procedures") => ObjectKind::Function,
        Some("sagas") => ObjectKind::Saga,
        Some("types") => ObjectKind::Type,
        Some("schemas") => ObjectKind::Schema,
        _ => return Err(c.error()),
    };
    c.at += 1;
    Ok(kind)
}

fn targets(c: &mut Cursor<'_>) -> Result<Targets> {
    if c.take(&["all"]) {
        let routines = match c.word() {
            Some("functions") => RoutineKind::Function,
            Some("procedures") => RoutineKind::Procedure,
            _ => RoutineKind::Any,
        };
        let kind = kinds(c)?;
        c.expect(&["in", "schema"])?;
        return Ok(Targets::AllInSchemas { kind, routines, schemas: c.names()? });
    }
    let kind = match (c.word(), c.word_at(1)) {
        (Some("large"), Some("object")) => {
            c.at += 2;
            let names = c.list(Cursor::number)?.into_iter().map(|number| vec![number]).collect();
            return Ok(Targets::Named { kind: ObjectKind::LargeObject, names });
        }
        (Some("foreign"), Some("data")) => {
            c.expect(&["foreign", "data", "wrapper"])?;
            return Ok(Targets::Named { kind: ObjectKind::ForeignDataWrapper, names: names(c)? });
        }
        (Some("foreign"), Some("server")) => {
            c.at += 2;
            return Ok(Targets::Named { kind: ObjectKind::ForeignServer, names: names(c)? });
        }
        (Some("parameter"), behind) if !is_table(c, behind) => {
            return Err(SqlError::not_built("GRANT on a parameter"));
        }
        (Some("table"), _) => ObjectKind::Table,
        (Some("sequence"), _) => ObjectKind::Sequence,
        (Some("database"), _) => ObjectKind::Database,
        (Some("schema"), _) => ObjectKind::Schema,
        (Some("function" | "routine" | "procedure"), behind) if !is_table(c, behind) => {
            let kind = routine_kind(c).ok_or_else(|| c.error())?;
            return Ok(Targets::Routines { kind, routines: c.list(routine_name)? });
        }
        (Some("saga"), _) => ObjectKind::Saga,
        (Some("language"), _) => ObjectKind::Language,
        (Some("tablespace"), _) => ObjectKind::Tablespace,
        (Some("type" | "domain"), _) => ObjectKind::Type,
        _ => return Ok(Targets::Named { kind: ObjectKind::Table, names: names(c)? }),
    };
    let is_name = is_table(c, c.word_at(1));
    if !is_name {
        c.at += 1;
    }
    let kind = if is_name { ObjectKind::Table } else { kind };
    let names = names(c)?;
    Ok(Targets::Named { kind, names })
}

/// A table may be called by the word for a kind: then a comma, a dot or TO comes after it.
fn is_table(c: &Cursor<'_>, behind: Option<&str>) -> bool {
    matches!(behind, None | Some("to" | "from")) && !is_quoted(c)
}

fn is_quoted(c: &Cursor<'_>) -> bool {
    matches!(c.tokens.get(c.at + 1).map(|t| &t.token), Some(Token::Word(_))) && c.word_at(1).is_none()
}

fn names(c: &mut Cursor<'_>) -> Result<Vec<Vec<String>>> {
    c.list(Cursor::qualified)
}

fn default_privileges(c: &mut Cursor<'_>) -> Result<AccessStatement> {
    c.at += 3;
    let (mut roles, mut schemas) = (vec![], vec![]);
    loop {
        if c.take(&["in", "schema"]) {
            schemas = c.names()?;
        } else if c.take(&["for", "role"]) || c.take(&["for", "user"]) {
            roles = role_names(c)?;
        } else {
            break;
        }
    }
    let revoke = match c.word() {
        Some("grant") => false,
        Some("revoke") => true,
        _ => return Err(c.error()),
    };
    c.at += 1;
    let option = revoke && c.take(&["grant", "option", "for"]);
    let privileges = if c.take(&["all"]) {
        c.take(&["privileges"]);
        vec![]
    } else {
        items(c)?.into_iter().map(privilege).collect::<Result<_>>()?
    };
    let change = rest_of_grant(c, revoke, option, privileges, vec![], true)?;
    Ok(AccessStatement::DefaultPrivileges { roles, schemas, change })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Body, parse};

    fn read(text: &str) -> AccessStatement {
        match parse(text).unwrap().remove(0).body {
            Body::Access(statement) => *statement,
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn privileges_and_roles_are_distinguished() {
        assert!(
            matches!(read("GRANT a, b TO c WITH ADMIN OPTION"), AccessStatement::Membership(m) if m.options.admin == Some(true))
        );
        let AccessStatement::Grant(grant) = read("grant select (a, b), insert on s.t to public, x") else {
            panic!("not a grant");
        };
        assert_eq!(grant.privileges[0], (Privileges::SELECT, vec!["a".to_owned(), "b".to_owned()]));
        assert_eq!(grant.grantees[0], RoleName::Public);
        assert!(parse("GRANT fly ON t TO x").is_err());
    }

    #[test]
    fn a_table_may_be_called_like_a_kind() {
        for (text, wanted, name) in [
            ("GRANT ALL ON schema TO x", ObjectKind::Table, "schema"),
            ("GRANT ALL ON SCHEMA s TO x", ObjectKind::Schema, "s"),
            ("GRANT ALL ON SCHEMA \"S\" TO x", ObjectKind::Schema, "S"),
        ] {
            let AccessStatement::Grant(Grant { targets: Targets::Named { kind, names }, .. }) = read(text)
            else {
                panic!("{text}");
            };
            assert_eq!((kind, names[0][0].as_str()), (wanted, name), "{text}");
        }
    }
}
