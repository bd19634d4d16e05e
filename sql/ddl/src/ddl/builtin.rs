//! The built-in objects that statements name, and the records of their changes (`catalog::BuiltinDescriptor`).

use super::binding::resolve_type;
use super::{change, names};
use sql_bind::bind::Names;
use sql_catalog::catalog::{
    BuiltinClass, BuiltinDescriptor, CatalogSnapshot, Descriptor, ExtensionDescriptor, virtual_tables,
};
use sql_catalog::privilege::builtin::class_of;
use sql_catalog::privilege::default;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::RoutineName;
use sql_syntax::words::ObjectKind;
use sql_types::registry::extension::{self, Known};
use sql_types::registry::{ProcRow, Registry};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::DataType;

pub(super) async fn store(mut record: BuiltinDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    if record.oid != Oid::NONE {
        return change::replace(cx, Descriptor::Builtin(record)).await;
    }
    record.oid = cx.node.next_oid().await?;
    // The name is taken only by a concurrent transaction's record of the same object.
    change::add(cx, Descriptor::Builtin(record)).await.map_err(|error| match error.code() {
        SqlState::DUPLICATE_TABLE => SqlError::schema_changed(),
        _ => error,
    })
}

fn schema_of(row: &ProcRow, catalog: &CatalogSnapshot) -> Option<Oid> {
    if row.namespace == Oid::NONE { catalog.schema_by_extension(row.oid) } else { Some(row.namespace) }
}

/// The schemas that a name is looked for in, and its last part.
fn searched(name: &RoutineName, cx: &ExecContext<'_>) -> Result<(Vec<Oid>, String)> {
    Ok(match names::qualified(names::parts(&name.name)?, cx)? {
        (Some(schema), last) => (vec![names::usable_schema(&schema, cx)?], last),
        (None, last) => (Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.path(), last),
    })
}

/// The function of PostgreSQL's or of an extension that a statement names.
pub(super) fn function(name: &RoutineName, cx: &ExecContext<'_>) -> Result<Option<&'static ProcRow>> {
    let ((schemas, last), catalog) = (searched(name, cx)?, cx.txn.catalog().snapshot());
    let resolve = |args: &Vec<DataType>| args.iter().map(|ty| Ok(resolve_type(cx, ty)?.oid)).collect();
    let types: Option<Result<Vec<Oid>>> = name.args.as_ref().map(resolve);
    let (types, registry) = (types.transpose()?, Registry::get());
    let named = registry
        .procs_named_in(cx.info.postgres_version(), &last)
        .chain(registry.extension_procs_named(&last));
    let mut found = named.filter(|row| {
        schema_of(row, catalog).is_some_and(|schema| schemas.contains(&schema))
            && types.as_ref().is_none_or(|types| *row.args == types[..])
    });
    match (found.next(), found.next()) {
        (Some(_), Some(_)) => {
            let message = format!("function name \"{}\" is not unique", names::display(&name.name));
            Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message)
                .with_hint("Specify the argument list to select the function unambiguously."))
        }
        (one, _) => Ok(one.copied()),
    }
}

/// Whether an extension of the database has the function only in PostgreSQL. Nobody can call it, whatever is granted.
pub(super) fn is_omitted(name: &RoutineName, cx: &ExecContext<'_>) -> bool {
    let Ok((schemas, last)) = searched(name, cx) else { return false };
    let created = cx.txn.catalog().snapshot().extensions().filter(|it| schemas.contains(&it.schema));
    created.filter_map(|it| extension::named(&it.name)).any(|known| known.omits(&last))
}

/// For GRANT … ON ALL … IN SCHEMA.
pub(super) fn all_in(kind: ObjectKind, schema: Oid, catalog: &CatalogSnapshot) -> Vec<BuiltinDescriptor> {
    match kind {
        ObjectKind::Function => {
            // A dump for PostgreSQL 15 could not name the newer ones.
            let inside = Registry::get()
                .procs()
                .iter()
                .filter(|row| row.since == PostgresVersion::V15 && schema_of(row, catalog) == Some(schema));
            inside.filter_map(|row| catalog.builtin(BuiltinClass::Function, row.oid)).collect()
        }
        ObjectKind::Table => {
            let inside = virtual_tables().iter().filter(|table| table.schema == schema);
            inside.filter_map(|table| catalog.builtin(class_of(table), table.oid)).collect()
        }
        _ => vec![],
    }
}

/// Gives the functions among a new extension's rows the default privileges of their owner, as those of its script get.
pub(super) async fn apply_default_privileges(
    created: &ExtensionDescriptor,
    known: &Known,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let acl = default::for_kind(&catalog, ObjectKind::Function, Oid::BOOTSTRAP_ROLE, Some(created.schema));
    if acl.is_none() {
        return Ok(());
    }
    for function in known.objects_in("pg_proc").filter_map(|oid| catalog.builtin(BuiltinClass::Function, oid))
    {
        store(BuiltinDescriptor { acl: acl.clone(), ..function }, cx).await?;
    }
    Ok(())
}
