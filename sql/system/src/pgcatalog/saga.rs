//! `pg_saga_definitions`, which PostgreSQL does not have.

use super::{CatalogCx, privilege};
use crate::Result;
use crate::catalog::SagaDescriptor;
use crate::catalog::builtin::Row;
use crate::catalog::builtin::value::{name, optional};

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
