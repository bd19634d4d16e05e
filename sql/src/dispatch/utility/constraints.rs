//! SET CONSTRAINTS: when the constraints that it names are checked.

use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_exec::write::check_waiting;
use sql_runtime::access::{ExecContext, Timing};
use sql_state::info::SessionInfo;
use sql_syntax::words::Deferral;
use sql_types::{Oid, Result, SqlError, SqlState};

/// `None`: all constraints.
pub(crate) async fn set_constraints(
    names: Option<&[Vec<String>]>,
    deferred: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let timing = if deferred { Timing::Deferred } else { Timing::Immediate };
    let constraints =
        names.map(|names| deferrable(cx.txn.catalog().snapshot(), cx.info, names)).transpose()?;
    cx.txn.constraints.set(constraints.as_deref(), timing);
    if !deferred && cx.txn.constraints.has_waiting() {
        check_waiting(cx, false).await?;
    }
    Ok(())
}

/// OIDs of constraints by name: in the named schema, or in the first of the search path that has one.
/// 42704 for a name without constraint, 42809 for one that cannot be deferred.
fn deferrable(catalog: &CatalogSnapshot, info: &SessionInfo, names: &[Vec<String>]) -> Result<Vec<Oid>> {
    let mut found = vec![];
    for name in names {
        let (schemas, last) = match &name[..] {
            [last] => (info.searched(&info.search_path, catalog), last),
            [.., schema, last] => {
                let oid = catalog.schema(schema).ok_or_else(|| {
                    SqlError::new(
                        SqlState::INVALID_SCHEMA_NAME,
                        format!("schema \"{schema}\" does not exist"),
                    )
                })?;
                (vec![oid], last)
            }
            [] => return Err(SqlError::internal("a constraint without name")),
        };
        let keys = schemas.iter().map(|schema| keys_named(catalog, *schema, last)).find(|k| !k.is_empty());
        let keys = keys.ok_or_else(|| {
            let shown = name.join(".");
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("constraint \"{shown}\" does not exist"))
        })?;
        if keys.iter().any(|(_, deferral)| !deferral.is_deferrable()) {
            let message = format!("constraint \"{last}\" is not deferrable");
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        found.extend(keys.iter().map(|(oid, _)| *oid));
    }
    Ok(with_copies(catalog, found))
}

/// Constraints, and their counterparts in partitions.
fn with_copies(catalog: &CatalogSnapshot, mut all: Vec<Oid>) -> Vec<Oid> {
    let mut copies: FxHashMap<Oid, Vec<Oid>> = FxHashMap::default();
    for table in catalog.objects().filter_map(|object| catalog.table(object.oid())) {
        let Some(above) = catalog.partitioned_above(table).next() else { continue };
        let keys = table.foreign_keys.iter().map(|key| (key.parent, key.oid));
        let indexes = catalog.indexes_of(table.oid);
        let indexes =
            indexes.filter_map(|part| Some((catalog.index(part.parent)?.constraint, part.constraint)));
        let triggers = table.triggers.iter().filter_map(|copy| {
            let original = above.triggers.iter().find(|trigger| trigger.oid == copy.parent)?;
            Some((original.constraint.as_ref()?.oid, copy.constraint.as_ref()?.oid))
        });
        keys.chain(indexes).chain(triggers).for_each(|(of, copy)| copies.entry(of).or_default().push(copy));
    }
    let mut at = 0;
    while let Some(constraint) = all.get(at).copied() {
        all.extend(copies.remove(&constraint).unwrap_or_default());
        at += 1;
    }
    all.sort_unstable();
    all.dedup();
    all
}

/// Constraints of that name, other than checks, of the tables in a schema.
fn keys_named(catalog: &CatalogSnapshot, schema: Oid, name: &str) -> Vec<(Oid, Deferral)> {
    let tables = catalog.relations_in(schema).filter_map(|d| match &**d {
        Descriptor::Table(table) => Some(table),
        _ => None,
    });
    let keys = tables.flat_map(|table| {
        let foreign = table.foreign_keys.iter().map(|key| (&key.name, key.oid, key.deferral()));
        let indexes = catalog.indexes_of(table.oid).filter(|index| index.constraint != Oid::NONE);
        let triggers = table.triggers.iter().filter_map(|trigger| {
            trigger.constraint.as_ref().map(|constraint| (&trigger.name, constraint.oid, constraint.deferral))
        });
        let indexes = indexes.map(|index| (&index.name, index.constraint, index.deferral));
        foreign.chain(indexes).chain(triggers)
    });
    keys.filter(|(own, ..)| *own == name).map(|(_, oid, deferral)| (oid, deferral)).collect()
}
