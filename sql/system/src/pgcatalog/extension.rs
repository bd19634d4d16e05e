//! Extensions: those that a database has, and those that it could have.

use super::CatalogCx;
use crate::catalog::builtin::Row;
use crate::catalog::builtin::value::{flag, name, named, oid, optional};
use crate::catalog::{Descriptor, ExtensionDescriptor, PLPGSQL_EXTENSION, VirtualTable};
use crate::registry::extension::{ALL, Known, PLPGSQL};
use crate::{Oid, Result};

/// The catalog `pg_extension`.
pub(crate) const PG_EXTENSION: Oid = Oid(3079);

fn created<'c>(cx: &'c CatalogCx<'_>) -> impl Iterator<Item = &'c ExtensionDescriptor> {
    cx.catalog.objects().filter_map(|object| match &**object {
        Descriptor::Extension(extension) => Some(extension),
        _ => None,
    })
}

/// `pg_extension`.
pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |id, extension: &str, owner, schema, version: &str, relocatable| {
        let known = [
            ("oid", oid(id)),
            ("extname", name(extension)),
            ("extowner", oid(owner)),
            ("extnamespace", oid(schema)),
            ("extrelocatable", flag(relocatable)),
            ("extversion", name(version)),
        ];
        named(view, &known)
    };
    // PL/pgSQL has no descriptor, but PostgreSQL's OID.
    let own =
        row(PLPGSQL_EXTENSION, PLPGSQL.name, Oid::BOOTSTRAP_ROLE, Oid::PG_CATALOG, PLPGSQL.version, false);
    let created = created(cx).map(|e| row(e.oid, &e.name, e.owner, e.schema, &e.version, true));
    Ok(cx.catalog.has_plpgsql().then_some(own).into_iter().chain(created).collect())
}

/// `pg_available_extensions` and `pg_available_extension_versions`.
pub(super) fn available(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |known: &Known| {
        let is_own = known.name == PLPGSQL.name;
        let installed = created(cx).find(|e| e.name == known.name).map(|e| e.version.as_str());
        let installed = installed.or((is_own && cx.catalog.has_plpgsql()).then_some(known.version));
        let known = [
            ("name", name(known.name)),
            ("default_version", name(known.version)),
            ("installed_version", optional(installed)),
            ("comment", name(known.comment)),
            ("version", name(known.version)),
            ("installed", flag(installed == Some(known.version))),
            ("superuser", flag(true)),
            ("trusted", flag(known.is_trusted())),
            ("relocatable", flag(!is_own)),
            ("schema", optional(is_own.then_some("pg_catalog"))),
        ];
        named(view, &known)
    };
    Ok(ALL.iter().chain([&PLPGSQL]).map(row).collect())
}
