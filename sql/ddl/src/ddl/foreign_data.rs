//! Foreign-data wrappers without a handler, their servers, and what sets foreign tables apart from other tables.

use super::names::{display, fold};
use super::{change, owner, role};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, ForeignDescriptor, ForeignTable, Persistence};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::is_superuser;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, CreateForeign, CreateTable, ObjectKind, OptionChange, ServerClause};
use sql_syntax::words::ObjectKind::{ForeignDataWrapper, ForeignServer};
use sql_syntax::words::{self, Privileges, ReplicaIdentity};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

pub(super) async fn create(create: &CreateForeign, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = create.name.clone();
    if create.if_not_exists
        && let Ok(existing) = cx.txn.catalog().snapshot().foreign_named(ForeignServer, &name)
    {
        super::extension::member::reject_foreign(existing.oid, cx)?;
        cx.notice(SqlError::new(
            SqlState::DUPLICATE_OBJECT,
            format!("server \"{name}\" already exists, skipping"),
        ));
        return Ok(());
    }
    let wrapper = match &create.wrapper {
        Some(wrapper) => Some(depend_on(ForeignDataWrapper, wrapper, cx).await?),
        None => require_superuser("create", &name, cx).map(|()| None)?,
    };
    let mut new = ForeignDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name,
        owner: cx.info.role,
        wrapper,
        server_type: create.server_type.clone(),
        version: create.version.clone(),
        options: vec![],
        acl: None,
        comment: None,
    };
    change_options(&mut new.options, &create.options)?;
    change::create(cx, Descriptor::Foreign(new)).await
}

pub(super) async fn new_table(
    create: &CreateTable,
    server: &ServerClause,
    cx: &mut ExecContext<'_>,
) -> Result<Box<ForeignTable>> {
    if create.using.is_some() || create.tablespace.is_some() || create.partition_by.is_some() {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"SERVER\""));
    }
    let mut options = vec![];
    change_options(&mut options, &server.options)?;
    Ok(Box::new(ForeignTable { server: depend_on(ForeignServer, &server.name, cx).await?, options }))
}

/// Checks USAGE on the wrapper or server of a new object. Rewriting it makes a concurrent DROP wait and restart.
async fn depend_on(kind: words::ObjectKind, name: &str, cx: &mut ExecContext<'_>) -> Result<Oid> {
    let catalog = cx.txn.catalog().shared().clone();
    let found = catalog.foreign_named(kind, name)?;
    Object::foreign(found).require(&catalog, cx.info.role, Privileges::USAGE, name)?;
    change::annotate(cx, Descriptor::Foreign(found.clone())).await.map(|()| found.oid)
}

pub(super) fn named<'c>(
    kind: ObjectKind,
    name: &ObjectName,
    catalog: &'c CatalogSnapshot,
) -> Result<&'c ForeignDescriptor> {
    let kind = if kind == ObjectKind::ForeignServer { ForeignServer } else { ForeignDataWrapper };
    catalog.foreign_named(kind, &display(name))
}

pub(super) async fn alter(
    kind: ObjectKind,
    name: &ObjectName,
    action: &AlterAction,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut object = named(kind, name, cx.txn.catalog().snapshot())?.clone();
    match object.wrapper {
        Some(_) => change::require_owner(cx, "foreign server", &object.name, object.owner)?,
        None => require_superuser("alter", &object.name, cx)?,
    }
    match action {
        AlterAction::Rename(to) => object.name = fold(to),
        AlterAction::ForeignOptions(changes) => change_options(&mut object.options, changes)?,
        AlterAction::OwnerTo(new) => {
            check_owner(&object, role::resolve(new, cx)?, cx)?;
            return owner::hand_over(Descriptor::Foreign(object), new, cx).await;
        }
        _ => {
            let message = format!("a {} has neither a schema nor parts", object.word());
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
    }
    change::replace(cx, Descriptor::Foreign(object)).await
}

fn denied(verb: &str, wrapper: &str) -> SqlError {
    let message = format!("permission denied to {verb} foreign-data wrapper \"{wrapper}\"");
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

fn require_superuser(verb: &str, wrapper: &str, cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser {
        return Ok(());
    }
    Err(denied(verb, wrapper).with_hint(format!("Must be superuser to {verb} a foreign-data wrapper.")))
}

/// Fails with 42501 unless the new owner could have created the object. A superuser may give a server to any role.
pub(super) fn check_owner(object: &ForeignDescriptor, new: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    match object.wrapper.and_then(|wrapper| catalog.foreign(wrapper)) {
        Some(wrapper) if !cx.info.superuser => {
            Object::foreign(wrapper).require(catalog, new, Privileges::USAGE, &wrapper.name)
        }
        None if !is_superuser(catalog, new) => Err(denied("change owner of", &object.name)
            .with_hint("The owner of a foreign-data wrapper must be a superuser.")),
        _ => Ok(()),
    }
}

pub(super) fn change_options(options: &mut Vec<(String, String)>, changes: &[OptionChange]) -> Result<()> {
    for change in changes {
        let (OptionChange::Add(name, _) | OptionChange::Set(name, _) | OptionChange::Drop(name)) = change;
        let rejected = |code, why: &str| Err(SqlError::new(code, format!("option \"{name}\" {why}")));
        match (change, options.iter().position(|(known, _)| known == name)) {
            _ if name.contains('=') => {
                return rejected(SqlState::INVALID_PARAMETER_VALUE, "must not contain \"=\"");
            }
            (OptionChange::Add(_, value), None) => options.push((name.clone(), value.clone())),
            (OptionChange::Set(_, value), Some(at)) => options[at].1.clone_from(value),
            (OptionChange::Drop(_), Some(at)) => drop(options.remove(at)),
            (_, Some(_)) => return rejected(SqlState::DUPLICATE_OBJECT, "provided more than once"),
            (_, None) => return rejected(SqlState::UNDEFINED_OBJECT, "not found"),
        }
    }
    Ok(())
}

/// Rejects a descriptor that gives a foreign table what only stored rows can have, whichever statement writes it.
pub(super) fn check(object: &Descriptor, catalog: &CatalogSnapshot) -> Result<()> {
    let is_foreign = |table: Oid| catalog.table(table).is_some_and(|it| it.foreign.is_some());
    let (code, what) = match object {
        Descriptor::Index(index) if is_foreign(index.table) => match index.constraint {
            Oid::NONE => (SqlState::WRONG_OBJECT_TYPE, "indexes"),
            _ if index.primary => (SqlState::FEATURE_NOT_SUPPORTED, "primary key constraints"),
            _ => (SqlState::FEATURE_NOT_SUPPORTED, "unique and exclusion constraints"),
        },
        Descriptor::Rule(rule) if is_foreign(rule.relation) => (SqlState::WRONG_OBJECT_TYPE, "rules"),
        Descriptor::Table(table) if table.parents().any(|it| table.foreign.is_some() || is_foreign(it)) => {
            return Err(SqlError::not_built("inheritance or partitioning with a foreign table"));
        }
        Descriptor::Table(table) if table.foreign.is_some() => {
            let security = &table.row_security;
            if !table.foreign_keys.is_empty() {
                (SqlState::FEATURE_NOT_SUPPORTED, "foreign key constraints")
            } else if security.enabled || security.forced || !security.policies.is_empty() {
                (SqlState::WRONG_OBJECT_TYPE, "policies")
            } else if table.triggers.iter().any(|it| it.constraint.is_some()) {
                (SqlState::WRONG_OBJECT_TYPE, "constraint triggers")
            } else if table.triggers.iter().any(|it| it.old_table.is_some() || it.new_table.is_some()) {
                (SqlState::WRONG_OBJECT_TYPE, "transition tables")
            } else if table.replica_identity == ReplicaIdentity::Full {
                (SqlState::WRONG_OBJECT_TYPE, "replica identities")
            } else if table.persistence == Persistence::Unlogged
                || table.tablespace.is_some()
                || !table.options.is_empty()
            {
                (SqlState::WRONG_OBJECT_TYPE, "storage options")
            } else {
                return Ok(());
            }
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(code, format!("{what} are not supported on foreign tables")))
}
