//! The first build of a vector index, on this node. The other replicas build theirs when they see its descriptor.

use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::expr::EvalContext;
use sql_plan::table::TableCodec;
use sql_runtime::access::TableReader;
use sql_runtime::node::SqlNode;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::sync::Arc;
use txn::ReadView;

/// Fails if the index's expressions fail for a row. The build itself would leave that error to queries.
pub(crate) async fn check_rows(
    codec: &TableCodec,
    index: Oid,
    view: ReadView,
    eval: &EvalContext<'_>,
    cancel: &CancelToken,
) -> Result<()> {
    let index = codec.vector_indexes.iter().find(|own| own.oid == index && own.write_check().is_some());
    let Some(index) = index else { return Ok(()) };
    let mut rows = TableReader::over(view, codec.span(), &index.columns, 1);
    let mut values = vec![Datum::Null; codec.width()];
    while rows.refill(codec).await? {
        cancel.check()?;
        for (key, row) in rows.block().iter() {
            codec.decode(key, row, &index.columns, &mut values)?;
            index.value(&values, eval)?;
        }
    }
    Ok(())
}

/// Encodes the committed rows. `progress` gets the number of those that are done.
pub(crate) async fn build(
    node: &SqlNode,
    catalog: &Arc<CatalogSnapshot>,
    index: Oid,
    cancel: &CancelToken,
    progress: impl FnMut(u64) + Send,
) -> Result<()> {
    match &node.options.vectors {
        Some(store) => store.build(&node.db, catalog, index, cancel, progress).await,
        None => Ok(()),
    }
}
