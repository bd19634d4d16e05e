//! SET CONSTRAINTS: when the constraints that it names are checked.

use super::lifecycle::Session;
use super::run;
use super::utility::{Outcome, done};
use crate::catalog::{CatalogSnapshot, Descriptor};
use crate::exec::access::Timing;
use crate::exec::write::check_waiting;
use crate::info::SessionInfo;
use crate::words::Deferral;
use crate::{Oid, Result, SqlError, SqlState};

impl Session {
    pub(super) async fn set_constraints(
        &mut self,
        names: Option<&[Vec<String>]>,
        deferred: bool,
    ) -> Result<Outcome> {
        if !self.txn.in_block() {
            self.warn(
                SqlState::NO_ACTIVE_SQL_TRANSACTION,
                "SET CONSTRAINTS can only be used in transaction blocks",
            );
        }
        self.ensure_handle()?;
        let timing = if deferred { Timing::Deferred } else { Timing::Immediate };
        let info = self.info()?;
        let handle = self.txn.handle.as_mut().expect("ensured above");
        let constraints = names.map(|names| deferrable(run::snapshot(handle), &info, names)).transpose()?;
        handle.constraints.set(constraints.as_deref(), timing);
        if !deferred && handle.constraints.has_waiting() {
            self.with_context(async |cx| check_waiting(cx, false).await).await?;
        }
        done("SET CONSTRAINTS")
    }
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
    Ok(found)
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
