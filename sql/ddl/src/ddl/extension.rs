//! CREATE and ALTER EXTENSION. `drop` drops them with their members.
//!
//! The built-in extensions are here. `external` installs and updates those from control files, `script` runs their scripts,
//! and `member` tracks their objects.

mod external;
pub(super) mod member;
mod script;

use super::names::{fold, new_schema, parts, schema_named, target};
use super::{builtin, change, function, language, schema, view};
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, ExtensionDescriptor, FunctionDescriptor, PLPGSQL_EXTENSION, ViewDescriptor,
};
use sql_runtime::access::ExecContext;
use sql_state::info::SessionInfo;
use sql_state::shared::extension_files::ExtensionFiles;
use sql_syntax::ddl::{AlterAction, CreateExtension, CreateFunction, CreateView};
use sql_syntax::{Body, DdlStatement};
use sql_types::registry::extension::{self, Known, PLPGSQL};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};
use std::pin::Pin;
use std::sync::Arc;

pub(super) async fn create(create: &CreateExtension, cx: &mut ExecContext<'_>) -> Result<()> {
    create_for(create, &[], cx).await
}

/// `dependents` are the extensions whose CASCADE has led to this one.
async fn create_for(create: &CreateExtension, dependents: &[&str], cx: &mut ExecContext<'_>) -> Result<()> {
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
    reject_nested("CREATE", cx)?;
    let known = if name == PLPGSQL.name { Some(&PLPGSQL) } else { extension::named(&name) };
    let Some(known) = known else {
        return Box::pin(external::create(&files_of(&name, cx)?, create, dependents, cx)).await;
    };
    if let Some(version) = create.version.as_ref().filter(|version| !known.has_version(version)) {
        return Err(no_version(&name, version));
    }
    require_installer(&name, "create", known.is_trusted(), cx)?;
    if name == PLPGSQL.name {
        return language::create_plpgsql(cx).await;
    }
    let schema = match &create.schema {
        Some(schema) => new_schema(schema, cx)?,
        None => target(&ObjectName::from(vec![create.name.clone()]), cx)?.0,
    };
    if let Some(required) = known.requires() {
        require(required, create, dependents, cx).await?;
    }
    let extension = ExtensionDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name,
        version: create.version.clone().unwrap_or_else(|| known.version.to_owned()),
        schema,
        owner: cx.info.role,
        comment: Some(known.comment.to_owned()),
        external: None,
    };
    let oid = extension.oid;
    change::create(cx, Descriptor::Extension(extension.clone())).await?;
    builtin::apply_default_privileges(&extension, known, cx).await?;
    run_script(known, oid, schema, cx).await
}

fn reject_nested(verb: &str, cx: &ExecContext<'_>) -> Result<()> {
    match cx.txn.catalog().snapshot().running_script() {
        Some(_) => Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("nested {verb} EXTENSION is not supported"),
        )),
        None => Ok(()),
    }
}

fn no_version(name: &str, version: &str) -> SqlError {
    let message =
        format!("extension \"{name}\" has no installation script nor update path for version \"{version}\"");
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// Fails with 42501 unless the role is a superuser, or the extension is trusted and the role has CREATE on the database.
fn require_installer(name: &str, verb: &str, is_trusted: bool, cx: &ExecContext<'_>) -> Result<()> {
    if cx.info.superuser || is_trusted && schema::require_create(cx).is_ok() {
        return Ok(());
    }
    let needed = if is_trusted { "have CREATE privilege on current database" } else { "be superuser" };
    Err(SqlError::new(
        SqlState::INSUFFICIENT_PRIVILEGE,
        format!("permission denied to {verb} extension \"{name}\""),
    )
    .with_hint(format!("Must {needed} to {verb} this extension.")))
}

/// Returns the OID of a required extension, or 42704.
fn required(name: &str, cx: &ExecContext<'_>) -> Result<Oid> {
    let installed = cx.txn.catalog().snapshot().extension(name).map(|it| it.oid);
    installed.or(language::is_plpgsql(name, cx).then_some(PLPGSQL_EXTENSION)).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("required extension \"{name}\" is not installed"))
    })
}

/// Installs a missing extension that `given` requires, if that has CASCADE.
fn require<'f>(
    name: &'f str,
    given: &'f CreateExtension,
    dependents: &'f [&'f str],
    cx: &'f mut ExecContext<'_>,
) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'f>> {
    Box::pin(async move {
        let (Err(missing), dependent) = (required(name, cx), fold(&given.name)) else { return Ok(()) };
        if !given.cascade {
            return Err(
                missing.with_hint("Use CREATE EXTENSION ... CASCADE to install required extensions too.")
            );
        }
        if dependents.contains(&name) {
            let message =
                format!("cyclic dependency detected between extensions \"{name}\" and \"{dependent}\"");
            return Err(SqlError::new(SqlState::INVALID_RECURSION, message));
        }
        let message = format!("installing required extension \"{name}\"");
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
        let create = CreateExtension { name: Ident::with_quote('"', name), version: None, ..given.clone() };
        let mut dependents = dependents.to_vec();
        dependents.push(&dependent);
        create_for(&create, &dependents, cx).await
    })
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

fn files_of(name: &str, cx: &ExecContext<'_>) -> Result<ExtensionFiles> {
    ExtensionFiles::find(&cx.info.sessions, name)?.ok_or_else(|| {
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("extension \"{name}\" is not available"))
            .with_detail(
                "It is not built in, and this node has no control file for it in its --extension-dir.",
            )
            .with_hint("pg_available_extensions lists the available ones. See docs/using/extensions.md.")
    })
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let name = parts(name)?.pop().unwrap_or_default();
    let mut extension = named(&name, cx)?;
    change::require_owner(cx, "extension", &name, extension.owner)?;
    match action {
        AlterAction::AddMember(object) => member::add(extension, object, cx).await,
        AlterAction::DropMember(object) => member::release(extension, object, cx).await,
        AlterAction::Update(version) if extension.external.is_some() => {
            reject_nested("ALTER", cx)?;
            Box::pin(external::update(&files_of(&name, cx)?, &extension, version.as_deref(), cx)).await
        }
        AlterAction::Update(version) => update(&extension, version.as_deref(), cx).await,
        AlterAction::SetSchema(schema) => {
            extension.schema = move_members(&extension, schema, cx).await?;
            change::replace(cx, Descriptor::Extension(extension)).await
        }
        _ => Err(SqlError::not_built("this form of ALTER EXTENSION")),
    }
}

/// The only update path leads to the current version.
pub(super) async fn update(
    extension: &ExtensionDescriptor,
    to: Option<&str>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (name, version) = (&extension.name, &extension.version);
    let is_wanted = |known: &&Known| known.has_version(version) && to.is_none_or(|to| to == known.version);
    if let Some(known) = extension::named(name).filter(is_wanted).filter(|known| known.version != version) {
        run_script(known, extension.oid, extension.schema, cx).await?;
        let updated = ExtensionDescriptor { version: known.version.to_owned(), ..extension.clone() };
        return change::replace(cx, Descriptor::Extension(updated)).await;
    }
    report_no_update(extension, to, cx)
}

/// Fails with 22023 unless the extension already has the wanted version.
fn report_no_update(
    extension: &ExtensionDescriptor,
    to: Option<&str>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (name, version) = (&extension.name, &extension.version);
    if let Some(to) = to.filter(|to| to != version) {
        let message =
            format!("extension \"{name}\" has no update path from version \"{version}\" to version \"{to}\"");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let message = format!("version \"{version}\" of extension \"{name}\" is already installed");
    cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    Ok(())
}

/// Moves an extension's members to another schema.
async fn move_members(
    extension: &ExtensionDescriptor,
    schema: &Ident,
    cx: &mut ExecContext<'_>,
) -> Result<Oid> {
    let schema = match &*fold(schema) {
        same if schema_named(same, cx)? == extension.schema => return Ok(extension.schema),
        _ => new_schema(schema, cx)?,
    };
    member::relocate(extension, schema, cx).await?;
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
    let made = |statement: sql_syntax::Statement| match statement.body {
        Body::OwnDdl(definition) => Ok(*definition),
        _ => Err(SqlError::internal("an extension's script has statements other than DDL")),
    };
    sql_syntax::parse(known.script)?.into_iter().map(made).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::registry::extension::{ALL, lacking};
    use std::ops::Range;

    #[test]
    fn objects_have_oids_of_their_own() {
        let mut taken: Vec<Range<Oid>> = vec![];
        for known in ALL {
            let Some(objects) = known.objects() else { continue };
            let free = [Oid(11_000)..Oid(12_000), Oid(15_200)..Oid::FIRST_USER];
            assert!(
                free.iter().any(|it| it.contains(&objects.start) && it.contains(&objects.end)),
                "{}",
                known.name
            );
            let apart = |other: &Range<Oid>| other.end <= objects.start || objects.end <= other.start;
            assert!(taken.iter().all(apart), "{}", known.name);
            taken.push(objects);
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
