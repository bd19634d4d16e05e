//! Where a database keeps its sagas.

use crate::catalog::{CatalogSnapshot, Descriptor, SagaDescriptor};
use sql_types::{Oid, SqlError, SqlState};
use std::sync::Arc;

/// Only the server creates schemas with this prefix.
pub const SAGA_SCHEMA: &str = "pg_saga";

/// The view behind `pg_sagas` or `pg_saga_steps`. `None`: the name is another one, or the database has had no saga.
pub fn view(catalog: &CatalogSnapshot, relation: &str) -> Option<Arc<Descriptor>> {
    let name = match relation {
        "pg_sagas" => "sagas",
        "pg_saga_steps" => "saga_steps",
        _ => return None,
    };
    catalog.relation(catalog.schema(SAGA_SCHEMA)?, name).cloned()
}

/// False until the first step of `saga::upgrade` has run on the tables of an older build.
pub fn is_protected(catalog: &CatalogSnapshot) -> bool {
    !matches!(view(catalog, "pg_saga_steps").as_deref(), Some(Descriptor::View(view)) if !view.is_security_barrier())
}

/// False until its second step has run: until then sagas have no descriptors.
pub fn is_upgraded(catalog: &CatalogSnapshot) -> bool {
    let table = catalog.schema(SAGA_SCHEMA).and_then(|schema| catalog.relation(schema, "definition"));
    table
        .and_then(|table| catalog.table(table.oid()))
        .is_none_or(|table| table.column_named("scope").is_some())
}

pub fn no_saga(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("saga \"{name}\" does not exist"))
}

impl CatalogSnapshot {
    fn saga(&self, oid: Oid) -> Option<&SagaDescriptor> {
        match &**self.get(oid)? {
            Descriptor::Saga(saga) => Some(saga),
            _ => None,
        }
    }

    /// By schema, then by name.
    pub fn sagas(&self) -> impl Iterator<Item = &SagaDescriptor> {
        self.sagas.values().filter_map(|oid| self.saga(*oid))
    }

    pub fn saga_in(&self, schema: Oid, name: &str) -> Option<&SagaDescriptor> {
        self.saga(*self.sagas.get(&(schema, name.to_owned()))?)
    }

    /// The saga that an unqualified name means. `pg_saga` is searched after the path.
    pub fn saga_along(&self, path: &[Oid], name: &str) -> Option<&SagaDescriptor> {
        path.iter().copied().chain(self.schema(SAGA_SCHEMA)).find_map(|schema| self.saga_in(schema, name))
    }
}
