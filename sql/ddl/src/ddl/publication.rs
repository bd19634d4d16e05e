//! CREATE and ALTER PUBLICATION. `members` adds and removes tables and schemas; `filter` checks row filters.

mod filter;
mod members;

pub(super) use members::remove as remove_member;

use super::names::{display, fold};
use super::storage_parameter::invalid;
use super::{change, role, schema};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, PublicationDescriptor};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::is_superuser;
use sql_runtime::access::ExecContext;
use sql_runtime::node::require_format;
use sql_syntax::ddl::{AlterAction, CreatePublication, PublicationChange};
use sql_syntax::words::{Privileges, TriggerEvent};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

const ACTIONS: [(&str, TriggerEvent); 4] = [
    ("insert", TriggerEvent::Insert),
    ("update", TriggerEvent::Update),
    ("delete", TriggerEvent::Delete),
    ("truncate", TriggerEvent::Truncate),
];

pub(super) async fn create(create: &CreatePublication, cx: &mut ExecContext<'_>) -> Result<()> {
    schema::require_create(cx)?;
    if !cx.info.superuser && (create.all_tables || !create.objects.schemas.is_empty()) {
        let kind = if create.all_tables { "ALL TABLES" } else { "TABLES IN SCHEMA" };
        return Err(role::denied(&format!("must be superuser to create FOR {kind} publication")));
    }
    let mut publication = PublicationDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name: fold(&create.name),
        owner: cx.info.role,
        all_tables: create.all_tables,
        actions: ACTIONS.map(|(_, action)| action).to_vec(),
        via_root: false,
        sends_generated: false,
        comment: None,
    };
    set_options(&mut publication, &create.options, cx)?;
    change::create(cx, Descriptor::Publication(publication.clone())).await?;
    members::alter(&publication, PublicationChange::Add, &create.objects, cx).await
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut publication = cx.txn.catalog().snapshot().require_publication(&display(name))?.clone();
    change::require_owner(cx, "publication", &publication.name, publication.owner)?;
    match action {
        AlterAction::Rename(to) => publication.name = fold(to),
        AlterAction::OwnerTo(owner) => {
            let owner = role::resolve(owner, cx)?;
            if std::mem::replace(&mut publication.owner, owner) != owner {
                check_owner(&publication, cx)?;
            }
        }
        AlterAction::SetOptions(options) => {
            set_options(&mut publication, options, cx)?;
            check_partitioned(&publication, cx.txn.catalog().snapshot())?;
        }
        AlterAction::Publish(how, objects) => {
            // Writing the descriptor makes a concurrent ALTER or DROP wait, and restart with the new members.
            change::replace(cx, Descriptor::Publication(publication.clone())).await?;
            return members::alter(&publication, *how, objects, cx).await;
        }
        _ => return Err(syntax_error("a publication has neither a schema nor parts")),
    }
    change::replace(cx, Descriptor::Publication(publication)).await
}

/// Checks that the session may give a publication to the owner that it names.
pub(super) fn check_owner(publication: &PublicationDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser {
        return Ok(());
    }
    let (catalog, owner) = (cx.txn.catalog().snapshot(), publication.owner);
    role::require_member(owner, cx)?;
    if let Some(database) = catalog.get(publication.database).and_then(|it| Object::of(it)) {
        database.require(catalog, owner, Privileges::CREATE, &cx.info.database_name)?;
    }
    if is_superuser(catalog, owner) || !publication.all_tables && !has_schema(publication, catalog) {
        return Ok(());
    }
    let kind = if publication.all_tables { "ALL TABLES" } else { "TABLES IN SCHEMA" };
    Err(role::denied(&format!("permission denied to change owner of publication \"{}\"", publication.name))
        .with_hint(format!("The owner of a FOR {kind} publication must be a superuser.")))
}

fn has_schema(publication: &PublicationDescriptor, catalog: &CatalogSnapshot) -> bool {
    catalog
        .schemas()
        .any(|(_, oid)| catalog.get(oid).is_some_and(|it| it.membership(publication.oid).is_some()))
}

fn set_options(
    publication: &mut PublicationDescriptor,
    options: &[(String, String)],
    cx: &ExecContext<'_>,
) -> Result<()> {
    for (at, (name, value)) in options.iter().enumerate() {
        if options[..at].iter().any(|(earlier, _)| earlier == name) {
            return Err(syntax_error("conflicting or redundant options"));
        }
        match (&name[..], &value.to_ascii_lowercase()[..]) {
            ("publish", list) => publication.actions = actions(list)?,
            ("publish_via_partition_root", "true" | "on" | "1") => publication.via_root = true,
            ("publish_via_partition_root", "false" | "off" | "0") => publication.via_root = false,
            ("publish_via_partition_root", _) => {
                return Err(syntax_error(format!("{name} requires a Boolean value")));
            }
            ("publish_generated_columns", "none") => publication.sends_generated = false,
            ("publish_generated_columns", "stored") => {
                require_format(&cx.node.db, "a published generated column")?;
                publication.sends_generated = true;
            }
            ("publish_generated_columns", _) => {
                return Err(syntax_error(format!(
                    "invalid value for publication parameter \"{name}\": \"{value}\""
                ))
                .with_detail("Valid values are \"none\" and \"stored\"."));
            }
            _ => return Err(syntax_error(format!("unrecognized publication parameter: \"{name}\""))),
        }
    }
    Ok(())
}

fn actions(list: &str) -> Result<Vec<TriggerEvent>> {
    let action = |word: &str| match ACTIONS.iter().find(|(known, _)| *known == word.trim_matches('"')) {
        Some((_, action)) => Ok(*action),
        None if word.is_empty() || word.contains(' ') => {
            Err(syntax_error("invalid list syntax for \"publish\" option"))
        }
        None => {
            Err(syntax_error(format!("unrecognized value for publication option \"publish\": \"{word}\"")))
        }
    };
    if list.trim().is_empty() { Ok(vec![]) } else { list.split(',').map(str::trim).map(action).collect() }
}

/// A partitioned table has a row filter or a column list only while it is the target of its partitions.
fn check_partitioned(publication: &PublicationDescriptor, catalog: &CatalogSnapshot) -> Result<()> {
    for (holder, member) in catalog.publication_members(publication.oid) {
        let part = match (&member.filter, &member.columns) {
            _ if publication.via_root
                || catalog.table(holder.oid()).is_none_or(|it| it.partitioned.is_none()) =>
            {
                continue;
            }
            (None, None) => continue,
            (Some(_), _) => "WHERE clause",
            (None, Some(_)) => "column list",
        };
        let (option, name, table) = ("\"publish_via_partition_root\"", &publication.name, holder.name());
        let detail = format!(
            "The publication contains a {part} for partitioned table \"{table}\", which is not allowed when {option} is false."
        );
        return Err(invalid(format!("cannot set parameter {option} to false for publication \"{name}\""))
            .with_detail(detail));
    }
    Ok(())
}

fn syntax_error(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message.into())
}
