//! CREATE, ALTER and DROP DATABASE.

mod locale;

use super::names::{self, fold};
use super::tablespace::assign;
use super::{change, owner, role, template};
use sql_catalog::catalog::store::{descriptor_key, name_key};
use sql_catalog::catalog::{DatabaseDescriptor, Descriptor, storage_of};
use sql_catalog::settings;
use sql_runtime::access::ExecContext;
use sql_runtime::access::large_object::store::spans as large_objects;
use sql_syntax::access::RoleName;
use sql_syntax::ddl::AlterAction;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

const CONNECTION_LIMIT: &str = "connection_limit";
const ALLOW_CONNECTIONS: &str = "allow_connections";
const IS_TEMPLATE: &str = "is_template";

pub(super) async fn create(
    name: &ObjectName,
    owner: Option<&RoleName>,
    options: &[(String, String)],
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    require_create_db("create", cx)?;
    options.iter().try_for_each(|(option, value)| check_option(option, value))?;
    let connection_limit = connection_limit(options)?;
    let template = options.iter().find(|(option, _)| option == "template");
    let template = template::named(template.map_or("template1", |(_, name)| name), cx)?;
    let owner = owner.map_or(Ok(cx.info.role), |owner| role::resolve(owner, cx))?;
    role::require_member(owner, cx)?;
    let name = names::parts(name)?.pop().unwrap_or_default();
    let locale = locale::chosen(options, &template, cx)?;
    let named = options.iter().find(|(option, _)| option == "tablespace").map(|(_, name)| &name[..]);
    let tablespace = assign::of_database(cx, named, template.tablespace).await?;
    let oid = cx.node.next_oid().await?;
    let (default_acls, casts) = (template.default_acls.clone(), template.casts.clone());
    let database = DatabaseDescriptor {
        oid,
        name,
        owner,
        default_acls,
        casts,
        locale,
        connection_limit,
        marked_template: flag(options, IS_TEMPLATE)? == Some(true),
        refuses_connections: flag(options, ALLOW_CONNECTIONS)? == Some(false),
        tablespace,
        ..Default::default()
    };
    change::create(cx, Descriptor::Database(database)).await?;
    template::copy(template.oid, oid, cx).await?;
    Ok("CREATE DATABASE")
}

/// Reports 42501 for a role that may not create databases.
fn require_create_db(doing: &str, cx: &ExecContext<'_>) -> Result<()> {
    let role = cx.txn.catalog().snapshot().role_by_oid(cx.info.role);
    if cx.info.superuser || role.is_some_and(|role| role.create_db) {
        return Ok(());
    }
    let message = format!("permission denied to {doing} database");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// Whether a database may be copied while it has sessions.
pub fn is_builtin_template(name: &str) -> bool {
    matches!(name, "template0" | "template1")
}

/// Reports 0A000 for what no database has here.
fn check_option(option: &str, value: &str) -> Result<()> {
    let plain: String = value.chars().filter(char::is_ascii_alphanumeric).collect();
    let fits = match option {
        "template" | "tablespace" | CONNECTION_LIMIT | ALLOW_CONNECTIONS | IS_TEMPLATE => true,
        "encoding" => matches!(&*plain.to_ascii_lowercase(), "utf8" | "unicode" | "6"),
        _ if locale::OPTIONS.contains(&option) => true,
        "strategy" => matches!(&*value.to_ascii_lowercase(), "wal_log" | "file_copy"),
        _ => return Err(unknown_option(option)),
    };
    if fits {
        return Ok(());
    }
    Err(SqlError::not_built(format!("a database with {} {value}", option.to_uppercase())))
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

/// The value of an option, unless it is missing or DEFAULT.
fn value_of<'o>(options: &'o [(String, String)], name: &str) -> Result<Option<&'o String>> {
    let mut values = options.iter().filter(|(option, _)| option == name).map(|(_, value)| value);
    match (values.next(), values.next()) {
        (_, Some(_)) => Err(invalid("conflicting or redundant options")),
        (value, None) => Ok(value.filter(|value| *value != "default")),
    }
}

fn flag(options: &[(String, String)], name: &str) -> Result<Option<bool>> {
    let Some(value) = value_of(options, name)? else { return Ok(None) };
    settings::boolean(value).map(Some).ok_or_else(|| invalid(format!("{name} requires a Boolean value")))
}

/// The value of CONNECTION LIMIT among the options; `None`: no limit.
fn connection_limit(options: &[(String, String)]) -> Result<Option<u32>> {
    let Some(value) = value_of(options, CONNECTION_LIMIT)? else { return Ok(None) };
    let limit: i32 = value.parse().map_err(|_| invalid("connection_limit requires an integer value"))?;
    Ok(u32::try_from(role::connection_limit(limit.into())?).ok())
}

/// `current` is the session's database.
pub(super) fn set_options(
    database: &mut DatabaseDescriptor,
    options: &[(String, String)],
    current: Oid,
) -> Result<()> {
    for (option, _) in options {
        match option.as_str() {
            CONNECTION_LIMIT => database.connection_limit = connection_limit(options)?,
            ALLOW_CONNECTIONS | IS_TEMPLATE
                if matches!(database.oid, DatabaseDescriptor::TEMPLATE0 | DatabaseDescriptor::TEMPLATE1) =>
            {
                return Err(SqlError::not_built(format!(
                    "changing {} of a built-in template",
                    option.to_uppercase()
                )));
            }
            IS_TEMPLATE => database.marked_template = flag(options, IS_TEMPLATE)? == Some(true),
            ALLOW_CONNECTIONS => {
                database.refuses_connections = flag(options, ALLOW_CONNECTIONS)? == Some(false);
                if database.refuses_connections && database.oid == current {
                    let message = "cannot disallow connections for current database";
                    return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
            }
            "tablespace" => {
                return Err(SqlError::not_built("this form of ALTER DATABASE"));
            }
            _ => return Err(unknown_option(option)),
        }
    }
    Ok(())
}

fn unknown_option(option: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, format!("option \"{option}\" not recognized"))
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = names::parts(name)?.pop().unwrap_or_default();
    let found = cx.txn.catalog().snapshot().database(&name).cloned();
    let mut database = found.ok_or_else(|| names::no_database(&name))?;
    change::require_owner(cx, "database", &name, database.owner)?;
    match action {
        AlterAction::Rename(to) => {
            require_create_db("rename", cx)?;
            if database.oid == cx.info.database {
                let message = "current database cannot be renamed";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            database.name = fold(to);
        }
        AlterAction::SetOptions(options) => set_options(&mut database, options, cx.info.database)?,
        AlterAction::SetTablespace(name) => {
            database.tablespace = assign::of_database(cx, Some(name), database.tablespace).await?;
        }
        AlterAction::OwnerTo(owner) => {
            role::require_member(role::resolve(owner, cx)?, cx)?;
            require_create_db("change owner of", cx)?;
            return owner::hand_over(Descriptor::Database(database), owner, cx).await;
        }
        _ => return Err(SqlError::not_built("this form of ALTER DATABASE")),
    }
    change::replace(cx, Descriptor::Database(database)).await
}

/// Drops a database with all its objects; the session has checked that no session is connected to it.
pub(super) async fn drop(oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let found = cx.txn.catalog().snapshot().get(oid).cloned();
    let found = found.ok_or_else(|| SqlError::internal("database vanished during DDL"))?;
    let Descriptor::Database(database) = &*found else { return Err(SqlError::internal("not a database")) };
    change::require_owner(cx, "database", &database.name, database.owner)?;
    if oid == cx.info.database {
        return Err(SqlError::new(SqlState::OBJECT_IN_USE, "cannot drop the currently open database"));
    }
    if database.marked_template || oid < Oid::FIRST_USER && database.name.starts_with("template") {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot drop a template database"));
    }
    super::subscription::reject_in(oid, &database.name, cx.node)?;
    if let Some(inside) = cx.node.catalog.snapshot(oid) {
        for object in inside.objects().filter(|object| object.database() == oid) {
            if let Descriptor::Table(table) = &**object {
                let span = storage_of(table);
                super::truncate::drop_storage(cx, span).await?;
            }
            let txn = cx.txn.write(cx.node, "DROP DATABASE")?;
            txn.delete(descriptor_key(oid, object.oid()).into());
            txn.delete(name_key(object)?.into());
        }
    }
    for span in large_objects(oid) {
        super::truncate::drop_storage(cx, span).await?;
    }
    change::remove(cx, &found).await
}
