//! Installs and updates an extension from its control file and scripts.

use super::{member, named, no_version, report_no_update, require, require_installer, required, script};
use crate::ddl::names::{fold, schema_named};
use crate::ddl::{change, schema};
use sql_catalog::catalog::{Descriptor, ExtensionDescriptor, ExternalExtension};
use sql_runtime::access::ExecContext;
use sql_state::shared::extension_files::{Control, ExtensionFiles};
use sql_syntax::ddl::CreateExtension;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, SchemaName};
use std::sync::Arc;

pub(super) async fn create(
    files: &ExtensionFiles,
    given: &CreateExtension,
    dependents: &[&str],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let version = wanted_version(files, given.version.as_deref())?;
    let path = files.install_path(version).ok_or_else(|| no_version(&files.name, version))?;
    let control = files.control_of(path[0])?;
    let schema = target_schema(&control, given, cx).await?;
    for version in &path {
        for name in files.control_of(version)?.requires {
            require(&name, given, dependents, cx).await?;
        }
    }
    let extension = ExtensionDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name: files.name.clone(),
        version: path[0].to_owned(),
        schema,
        owner: cx.info.role,
        comment: control.comment,
        external: Some(ExternalExtension::default()),
    };
    change::create(cx, Descriptor::Extension(extension)).await?;
    apply(files, &path[..1], cx).await?;
    follow(files, &path, cx).await
}

pub(super) async fn update(
    files: &ExtensionFiles,
    extension: &ExtensionDescriptor,
    to: Option<&str>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let to = wanted_version(files, to)?;
    match files.update_path(&extension.version, to) {
        Some(path) if path.len() > 1 => follow(files, &path, cx).await,
        _ => report_no_update(extension, Some(to), cx),
    }
}

fn wanted_version<'v>(files: &'v ExtensionFiles, given: Option<&'v str>) -> Result<&'v str> {
    let version = given.or(files.control.default_version.as_deref());
    version.ok_or_else(|| {
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "version to install must be specified")
    })
}

/// A schema that the control file names is created if it is missing. Each statement of the script checks its own privileges.
async fn target_schema(control: &Control, given: &CreateExtension, cx: &mut ExecContext<'_>) -> Result<Oid> {
    let catalog = cx.txn.catalog().shared().clone();
    let schema = match (&control.schema, given.schema.as_ref().map(fold)) {
        (Some(own), Some(other)) if *own != other && !given.cascade => {
            let message =
                format!("extension \"{}\" must be installed in schema \"{own}\"", fold(&given.name));
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        (Some(own), _) => {
            if catalog.schema(own).is_none() {
                schema::create(&SchemaName::Simple(vec![Ident::with_quote('"', own)].into()), false, cx)
                    .await?;
            }
            schema_named(own, cx)?
        }
        (None, Some(name)) => schema_named(&name, cx)?,
        (None, None) => *cx.info.schemas(&cx.info.search_path, &catalog).first().ok_or_else(|| {
            SqlError::new(SqlState::INVALID_SCHEMA_NAME, "no schema has been selected to create in")
        })?,
    };
    if catalog.is_temporary(schema) {
        Err(SqlError::not_built("an extension in a temporary schema"))
    } else {
        Ok(schema)
    }
}

async fn follow(files: &ExtensionFiles, path: &[&str], cx: &mut ExecContext<'_>) -> Result<()> {
    for versions in path.windows(2) {
        apply(files, versions, cx).await?;
    }
    Ok(())
}

/// Runs the script that installs one version, or leads from one to another.
async fn apply(files: &ExtensionFiles, versions: &[&str], cx: &mut ExecContext<'_>) -> Result<()> {
    let (verb, version) = if let [_, to] = versions { ("update", *to) } else { ("create", versions[0]) };
    let control = files.control_of(version)?;
    if control.superuser {
        require_installer(&files.name, verb, control.trusted, cx)?;
    }
    let mut extension = ExtensionDescriptor { version: version.to_owned(), ..named(&files.name, cx)? };
    let external = extension.external.get_or_insert_default();
    external.requires = control.requires.iter().map(|name| required(name, cx)).collect::<Result<_>>()?;
    (external.relocatable, external.running) = (control.relocatable, Some(Arc::default()));
    let (before, schema) = (cx.txn.catalog().shared().clone(), extension.schema);
    change::replace(cx, Descriptor::Extension(extension)).await?;

    script::run(&files.script(versions)?, &control, schema, cx).await?;

    let mut extension = named(&files.name, cx)?;
    member::end_script(extension.external.get_or_insert_default(), &before, cx.txn.catalog().snapshot());
    change::replace(cx, Descriptor::Extension(extension)).await
}
