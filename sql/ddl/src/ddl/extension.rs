//! CREATE and ALTER EXTENSION. `drop` drops them with their functions and views.

use super::names::{fold, new_schema, parts, schema_named, target};
use super::{builtin, change, function, language, view};
use crate::access::ExecContext;
use crate::catalog::{CatalogSnapshot, Descriptor, ExtensionDescriptor, FunctionDescriptor, ViewDescriptor};
use crate::info::SessionInfo;
use crate::privilege::Object;
use crate::registry::extension::{self, Known, PLPGSQL};
use crate::syntax::ddl::{AlterAction, CreateExtension, CreateFunction, CreateView};
use crate::syntax::{self, Body, DdlStatement};
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};
use std::sync::Arc;

pub(super) async fn create(create: &CreateExtension, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = fold(&create.name);
    let catalog = cx.txn.catalog().snapshot();
    if language::is_plpgsql(&name, cx) || catalog.extension(&name).is_some() {
        let message = format!("extension \"{name}\" already exists");
        if !create.if_not_exists {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        cx.notice(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping")));
        return Ok(());
    }
    let known = if name == PLPGSQL.name { Some(&PLPGSQL) } else { extension::named(&name) };
    let known = known.ok_or_else(|| not_available(&name))?;
    if let Some(version) = create.version.as_ref().filter(|version| !known.has_version(version)) {
        let message = format!(
            "extension \"{name}\" has no installation script nor update path for version \"{version}\""
        );
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let denied = || {
        SqlError::new(
            SqlState::INSUFFICIENT_PRIVILEGE,
            format!("permission denied to create extension \"{name}\""),
        )
    };
    if !known.is_trusted() && !cx.info.superuser {
        return Err(denied().with_hint("Must be superuser to create this extension."));
    }
    let database = catalog.get(cx.info.database).ok_or_else(|| SqlError::internal("no database"))?;
    let object = Object::of(database);
    if object
        .is_some_and(|o| !o.effective_privileges(catalog, cx.info.role).held.contains(Privileges::CREATE))
    {
        return Err(
            denied().with_hint("Must have CREATE privilege on current database to create this extension.")
        );
    }
    if name == PLPGSQL.name {
        return language::create_plpgsql(cx).await;
    }
    let schema = match &create.schema {
        Some(schema) => new_schema(schema, cx)?,
        None => target(&ObjectName::from(vec![create.name.clone()]), cx)?.0,
    };
    create_required(known, create, cx).await?;
    let extension = ExtensionDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name,
        version: create.version.clone().unwrap_or_else(|| known.version.to_owned()),
        schema,
        owner: cx.info.role,
        comment: Some(known.comment.to_owned()),
    };
    let oid = extension.oid;
    change::create(cx, Descriptor::Extension(extension.clone())).await?;
    builtin::apply_default_privileges(&extension, known, cx).await?;
    run_script(known, oid, schema, cx).await
}

async fn create_required(known: &Known, given: &CreateExtension, cx: &mut ExecContext<'_>) -> Result<()> {
    let is_missing = |name: &&str| cx.txn.catalog().snapshot().extension(name).is_none();
    let Some(name) = known.requires().filter(is_missing) else { return Ok(()) };
    if !given.cascade {
        let message = format!("required extension \"{name}\" is not installed");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message)
            .with_hint("Use CREATE EXTENSION ... CASCADE to install required extensions too."));
    }
    let message = format!("installing required extension \"{name}\"");
    cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    Box::pin(create(&CreateExtension { name: Ident::new(name), version: None, ..given.clone() }, cx)).await
}

/// The installing role must not be able to replace the extension's objects, so the bootstrap superuser owns them all.
async fn run_script(known: &Known, extension: Oid, schema: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    for definition in script_of(known)? {
        match definition {
            DdlStatement::CreateFunction(create) => add_function(&create, extension, schema, cx).await?,
            DdlStatement::CreateView(create) => add_view(&create, extension, schema, cx).await?,
            _ => return Err(SqlError::internal("an extension's script makes more than functions and views")),
        }
    }
    Ok(())
}

async fn add_function(
    create: &CreateFunction,
    extension: Oid,
    schema: Oid,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let name = parts(&create.name)?.pop().unwrap_or_default();
    let mut function = function::described(create, schema, name, cx)?;
    function.extension = Some(extension);
    function.owner = Oid::BOOTSTRAP_ROLE;
    let earlier = functions_of(cx.txn.catalog().snapshot(), extension);
    // An update keeps the OID and the privileges of a function that the earlier version has.
    if let Some(old) =
        earlier.into_iter().find(|old| old.name == function.name && old.arg_types() == function.arg_types())
    {
        return change::replace(cx, Descriptor::Function(FunctionDescriptor { body: function.body, ..old }))
            .await;
    }
    function.oid = cx.node.next_oid().await?;
    reject_taken(&function, cx)?;
    change::create(cx, Descriptor::Function(function)).await
}

/// The names in its query are the extension's.
async fn add_view(create: &CreateView, extension: Oid, schema: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let inside = Arc::new(SessionInfo { search_path: [schema].into(), ..SessionInfo::clone(cx.info) });
    let (query, stored) = view::bound(&cx.with_info(&inside), &create.query)?;
    let view = ViewDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name: parts(&create.name)?.pop().unwrap_or_default(),
        schema,
        owner: Oid::BOOTSTRAP_ROLE,
        columns: view::columns(cx, &query, &[], "")?,
        query: stored,
        extension: Some(extension),
        ..Default::default()
    };
    change::create(cx, Descriptor::View(view)).await
}

/// Fails with 42723 when a schema has such a function.
fn reject_taken(function: &FunctionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let types = function.arg_types();
    if !catalog.functions_named(function.schema, &function.name).any(|other| other.arg_types() == types) {
        return Ok(());
    }
    let message = format!("function \"{}\" already exists with same argument types", function.name);
    Err(SqlError::new(SqlState::DUPLICATE_FUNCTION, message))
}

fn not_available(name: &str) -> SqlError {
    let known: Vec<&str> = extension::ALL.iter().map(|known| known.name).collect();
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("extension \"{name}\" is not available"))
        .with_hint(format!("PhantomDB has {}. See docs/limits.md.", known.join(", ")))
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = parts(name)?.pop().unwrap_or_default();
    let mut extension = named(&name, cx)?;
    change::require_owner(cx, "extension", &name, extension.owner)?;
    match action {
        AlterAction::Update(version) => update(&extension, version.as_deref(), cx).await,
        AlterAction::SetSchema(schema) => {
            extension.schema = move_members(&extension, schema, cx).await?;
            change::replace(cx, Descriptor::Extension(extension)).await
        }
        _ => Err(SqlError::not_built("this form of ALTER EXTENSION")),
    }
}

/// The only update path leads to the current version.
async fn update(extension: &ExtensionDescriptor, to: Option<&str>, cx: &mut ExecContext<'_>) -> Result<()> {
    let (name, version) = (&extension.name, &extension.version);
    let is_wanted = |known: &&Known| known.has_version(version) && to.is_none_or(|to| to == known.version);
    if let Some(known) = extension::named(name).filter(is_wanted).filter(|known| known.version != version) {
        run_script(known, extension.oid, extension.schema, cx).await?;
        let updated = ExtensionDescriptor { version: known.version.to_owned(), ..extension.clone() };
        return change::replace(cx, Descriptor::Extension(updated)).await;
    }
    if let Some(to) = to.filter(|to| to != version) {
        let message =
            format!("extension \"{name}\" has no update path from version \"{version}\" to version \"{to}\"");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let message = format!("version \"{version}\" of extension \"{name}\" is already installed");
    cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    Ok(())
}

/// Moves an extension's functions and views to another schema.
async fn move_members(
    extension: &ExtensionDescriptor,
    schema: &Ident,
    cx: &mut ExecContext<'_>,
) -> Result<Oid> {
    let schema = match &*fold(schema) {
        same if schema_named(same, cx)? == extension.schema => return Ok(extension.schema),
        _ => new_schema(schema, cx)?,
    };
    for mut function in functions_of(cx.txn.catalog().snapshot(), extension.oid) {
        function.schema = schema;
        reject_taken(&function, cx)?;
        change::replace(cx, Descriptor::Function(function)).await?;
    }
    for view in views_of(cx.txn.catalog().snapshot(), extension.oid) {
        change::replace(cx, Descriptor::View(ViewDescriptor { schema, ..view })).await?;
    }
    Ok(schema)
}

fn views_of(catalog: &CatalogSnapshot, extension: Oid) -> Vec<ViewDescriptor> {
    let views = catalog.objects().filter_map(|object| match &**object {
        Descriptor::View(view) if view.extension == Some(extension) => Some(view.clone()),
        _ => None,
    });
    views.collect()
}

fn functions_of(catalog: &CatalogSnapshot, extension: Oid) -> Vec<FunctionDescriptor> {
    let functions = catalog.objects().filter_map(|object| match &**object {
        Descriptor::Function(function) if function.extension == Some(extension) => Some(function.clone()),
        _ => None,
    });
    functions.collect()
}

/// The extension of that name, or 42704.
pub(super) fn named(name: &str, cx: &ExecContext<'_>) -> Result<ExtensionDescriptor> {
    let missing =
        || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("extension \"{name}\" does not exist"));
    cx.txn.catalog().snapshot().extension(name).cloned().ok_or_else(missing)
}

/// The statements of an extension's script.
fn script_of(known: &Known) -> Result<Vec<DdlStatement>> {
    let made = |statement: syntax::Statement| match statement.body {
        Body::OwnDdl(definition) => Ok(*definition),
        _ => Err(SqlError::internal("an extension's script has statements other than DDL")),
    };
    syntax::parse(known.script)?.into_iter().map(made).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::FEATURES;

    use crate::registry::extension::{ALL, lacking};
    use std::ops::Range;

    #[test]
    fn objects_have_oids_of_their_own_and_a_feature() {
        let mut taken: Vec<Range<Oid>> = vec![];
        for known in ALL {
            let Some(objects) = known.objects() else { continue };
            assert!(objects.start > Oid(15_199) && objects.end < Oid::FIRST_USER, "{}", known.name);
            let apart = |other: &Range<Oid>| other.end <= objects.start || objects.end <= other.start;
            assert!(taken.iter().all(apart), "{}", known.name);
            taken.push(objects);
            // Older builds know this one, with fewer functions.
            if known.name == "pgcrypto" {
                continue;
            }
            let feature = format!("extension-{}", known.name);
            assert!(FEATURES.iter().any(|known| known.name == feature), "{feature}");
        }
    }

    #[test]
    fn scripts_make_functions_that_are_not_missing() {
        for known in ALL {
            for definition in script_of(known).unwrap() {
                let DdlStatement::CreateFunction(function) = definition else { continue };
                assert!(lacking(&function.name.to_string()).is_none(), "{}", function.name);
            }
        }
    }
}
