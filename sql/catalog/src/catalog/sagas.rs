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

/// This view is a barrier, as `saga_steps` is: an error in a predicate of the reader would quote a row of another role.
pub const VISIBLE_SAGAS_VIEW: &str = "CREATE VIEW pg_saga.visible_sagas WITH (security_barrier = true) AS
    SELECT s.id, s.name, d.version, s.state, s.idempotency_key, s.role, s.next_run, s.deadline, s.started, s.ended,
        s.schemaname
    FROM pg_saga.saga s JOIN pg_saga.definition d ON d.id = s.definition
    WHERE pg_has_role(s.role, 'MEMBER')";

/// `error` is outside the barrier, so that only the queries that read it compute it. A step that is over keeps the error of
/// its last failed attempt, but that is no error of the saga.
pub const SAGAS_VIEW: &str = "CREATE OR REPLACE VIEW pg_saga.sagas WITH (security_barrier = false) AS
    SELECT s.id, s.name, s.version, s.state, s.idempotency_key, pg_get_userbyid(s.role) AS started_by,
        (SELECT t.error FROM pg_saga.step t WHERE t.saga = s.id AND t.error IS NOT NULL
            AND t.state NOT IN ('done', 'skipped')
            ORDER BY t.began DESC LIMIT 1) AS error,
        s.next_run, s.deadline, s.started, s.ended, s.schemaname
    FROM pg_saga.visible_sagas s";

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
