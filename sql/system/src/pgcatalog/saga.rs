//! `pg_saga_definitions`, which PostgreSQL does not have.

use sql_catalog::catalog::SagaDescriptor;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, optional};
use sql_types::Result;

use super::{CatalogCx, privilege};

pub(super) fn definitions(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |saga: &SagaDescriptor| {
        vec![
            optional(names.schema(saga.schema)),
            name(&saga.name),
            optional(names.role(saga.owner)),
            privilege::acl(&names, saga.acl.as_ref()),
            optional(saga.comment.as_deref()),
        ]
    };
    Ok(cx.catalog.sagas().map(row).collect())
}
