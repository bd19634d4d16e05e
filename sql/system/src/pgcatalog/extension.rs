//! Extensions: those that a database has, and those that it could have.

use super::{CatalogCx, depend, privilege};
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, letter, name, named, oid, oids, optional, texts};
use sql_catalog::catalog::{AclItem, ExtensionDescriptor, PLPGSQL_EXTENSION, VirtualTable};
use sql_state::shared::extension_files::{Control, ExtensionFiles};
use sql_types::registry::extension::{ALL, Known, PLPGSQL};
use sql_types::types::{ArrayValue, Datum};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// The catalog `pg_extension`.
pub(crate) const PG_EXTENSION: Oid = Oid(3079);

/// `pg_extension`.
pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |extension: &ExtensionDescriptor| {
        let external = extension.external.as_ref();
        let config = external.map(|it| &it.config).filter(|config| !config.is_empty());
        let known = [
            ("oid", oid(extension.oid)),
            ("extname", name(&extension.name)),
            ("extowner", oid(extension.owner)),
            ("extnamespace", oid(extension.schema)),
            (
                "extrelocatable",
                flag(external.map_or(extension.oid != PLPGSQL_EXTENSION, |it| it.relocatable)),
            ),
            ("extversion", name(&extension.version)),
            ("extconfig", config.map_or(Datum::Null, |all| oids(all.iter().map(|(relation, _)| *relation)))),
            (
                "extcondition",
                config.map_or(Datum::Null, |all| texts(all.iter().map(|(_, condition)| condition))),
            ),
        ];
        named(view, &known)
    };
    // PL/pgSQL has no descriptor, but PostgreSQL's OID.
    let plpgsql = cx.catalog.has_plpgsql().then(|| ExtensionDescriptor {
        oid: PLPGSQL_EXTENSION,
        database: cx.catalog.database,
        name: PLPGSQL.name.to_owned(),
        version: PLPGSQL.version.to_owned(),
        schema: Oid::PG_CATALOG,
        owner: Oid::BOOTSTRAP_ROLE,
        comment: None,
        external: None,
    });
    Ok(plpgsql.iter().chain(cx.catalog.extensions()).map(row).collect())
}

/// Returns the rows of `pg_init_privs` for the members of external extensions, without the roles that are gone.
pub(super) fn initial_privileges(cx: &CatalogCx<'_>) -> Vec<Row> {
    let exists = |role: Oid| role < Oid::FIRST_USER || cx.catalog.role_by_oid(role).is_some();
    let row = |(member, column, items): &(Oid, i16, Vec<AclItem>)| {
        let (class, object) = depend::address(cx.catalog.get(*member)?)?;
        let mut items = items.clone();
        items.retain(|item| exists(item.grantee) && exists(item.grantor));
        Some(vec![
            oid(object),
            oid(class),
            Datum::Int4((*column).into()),
            letter('e'),
            privilege::acl(&cx.names(), Some(&items)),
        ])
    };
    cx.catalog.external_extensions().flat_map(|(_, it)| &it.initial_privileges).filter_map(row).collect()
}

/// `pg_available_extensions`.
pub(super) fn available(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let external = all_files(cx)?.into_iter().map(|it| available_row(view, cx, &it.name, "", &it.control));
    Ok(builtin_rows(view, cx).into_iter().chain(external).collect())
}

/// `pg_available_extension_versions`.
pub(super) fn available_versions(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin_rows(view, cx);
    for files in all_files(cx)? {
        for version in files.versions().into_iter().filter(|version| files.install_path(version).is_some()) {
            rows.push(available_row(view, cx, &files.name, version, &files.control_of(version)?));
        }
    }
    Ok(rows)
}

fn all_files(cx: &CatalogCx<'_>) -> Result<Vec<ExtensionFiles>> {
    let node = &cx.session.sessions;
    ExtensionFiles::names(node)?
        .iter()
        .filter_map(|name| ExtensionFiles::find(node, name).transpose())
        .collect()
}

fn builtin_rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Vec<Row> {
    let row = |known: &Known| {
        let control = Control {
            default_version: Some(known.version.to_owned()),
            comment: Some(known.comment.to_owned()),
            schema: (known.name == PLPGSQL.name).then(|| "pg_catalog".to_owned()),
            requires: Vec::from_iter(known.requires().map(str::to_owned)),
            relocatable: known.name != PLPGSQL.name,
            superuser: true,
            trusted: known.is_trusted(),
            directory: None,
        };
        available_row(view, cx, known.name, known.version, &control)
    };
    ALL.iter().chain([&PLPGSQL]).map(row).collect()
}

/// Returns a row of either view.
fn available_row(
    view: &VirtualTable,
    cx: &CatalogCx<'_>,
    extension: &str,
    version: &str,
    control: &Control,
) -> Row {
    let plpgsql = (extension == PLPGSQL.name && cx.catalog.has_plpgsql()).then_some(PLPGSQL.version);
    let installed = cx.catalog.extension(extension).map(|it| it.version.as_str()).or(plpgsql);
    let requires =
        Datum::Array(Arc::new(ArrayValue::of(Oid::NAME, control.requires.iter().map(name).collect())));
    let known = [
        ("name", name(extension)),
        ("default_version", optional(control.default_version.as_ref())),
        ("installed_version", optional(installed)),
        ("comment", optional(control.comment.as_ref())),
        ("version", name(version)),
        ("installed", flag(installed == Some(version))),
        ("superuser", flag(control.superuser)),
        ("trusted", flag(control.trusted)),
        ("relocatable", flag(control.relocatable)),
        ("schema", optional(control.schema.as_ref())),
        ("requires", if control.requires.is_empty() { Datum::Null } else { requires }),
    ];
    named(view, &known)
}
