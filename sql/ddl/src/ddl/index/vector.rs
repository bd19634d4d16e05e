//! `hnsw` and `ivfflat` indexes: pgvector's rules for them, and their build inside a transaction.

use sql_catalog::catalog::{AccessMethod, CatalogSnapshot, TableDescriptor};
use sql_plan::expr::{CallContext, EvalContext};
use sql_runtime::access::ExecContext;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::ddl::rewrite::codec;
use crate::ddl::storage_parameter::invalid;
use crate::jobs::vector_index;

/// Fails for a type that such an index does not take, whatever its operator class.
pub(super) fn check_type(method: AccessMethod, ty: TypeRef, catalog: &CatalogSnapshot) -> Result<()> {
    match catalog.base_type(ty) {
        _ if !matches!(method, AccessMethod::Hnsw | AccessMethod::IvfFlat) => Ok(()),
        TypeRef { oid: Oid::VARBIT, .. } => {
            let message = format!("type not supported for {} index", method.name());
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
        TypeRef { oid: Oid::VECTOR | Oid::HALFVEC | Oid::SPARSEVEC, typmod: ..0, .. } => Err(no_dimensions()),
        _ => Ok(()),
    }
}

fn no_dimensions() -> SqlError {
    invalid("column does not have dimensions".to_owned())
}

/// These options of `hnsw` have no effect, but pgvector would not restore a dump that breaks its rule.
pub(super) fn check_options(options: &[(String, String)]) -> Result<()> {
    let option = |name: &str, default: f64| {
        options
            .iter()
            .find(|(own, _)| own == name)
            .and_then(|(_, value)| value.parse().ok())
            .unwrap_or(default)
    };
    if option("ef_construction", 64.0) < 2.0 * option("m", 16.0) {
        return Err(invalid("ef_construction must be greater than or equal to 2 * m".to_owned()));
    }
    Ok(())
}

/// Builds the segments of an index that is in the transaction's catalog.
pub(super) async fn build(cx: &mut ExecContext<'_>, table: &TableDescriptor, index: Oid) -> Result<()> {
    if table.partitioned.is_some() {
        return Ok(());
    }
    let (codec, catalog) = (codec(cx, table.oid)?, cx.txn.catalog().shared().clone());
    // ALTER COLUMN TYPE may have removed them.
    if !codec.vector_indexes.iter().any(|own| own.oid == index) {
        return Err(no_dimensions());
    }
    let owner = cx.info.of_owner(&catalog, table.owner);
    let eval = EvalContext { call: CallContext::new(&owner, &catalog), params: &[] };
    let view = cx.txn.fresh_view(cx.node).await?;
    vector_index::check_rows(&codec, index, view, &eval, cx.cancel).await?;
    vector_index::build(cx.node, &catalog, index, cx.cancel, |_| {}).await
}
