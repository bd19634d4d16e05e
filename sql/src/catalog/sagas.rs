//! Where a database keeps its sagas.

use crate::catalog::{CatalogSnapshot, Descriptor};
use std::sync::Arc;

/// Only the server makes schemas whose names begin so.
pub(crate) const SAGA_SCHEMA: &str = "pg_saga";

/// The view behind `pg_sagas` or `pg_saga_steps`. `None`: the name is another one, or the database has had no saga.
pub(crate) fn view(catalog: &CatalogSnapshot, relation: &str) -> Option<Arc<Descriptor>> {
    let name = match relation {
        "pg_sagas" => "sagas",
        "pg_saga_steps" => "saga_steps",
        _ => return None,
    };
    catalog.relation(catalog.schema(SAGA_SCHEMA)?, name).cloned()
}
