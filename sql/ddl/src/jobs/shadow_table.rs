//! Rows that a shadow table cannot have.

use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::TableCodec;
use sql_runtime::access::out_of_line::ValueSource;
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::shared::JobRecord;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use storage::engine::Direction;
use txn::{KvBlock, ReadView};

/// The error of a row that `view` shows and that has no next version.
pub(super) async fn reject_unfit(node: &SqlNode, record: &JobRecord, view: &ReadView) -> Result<()> {
    let Some(catalog) = node.catalog.snapshot(record.database) else { return Ok(()) };
    let Some(table) = catalog.table(record.table) else { return Ok(()) };
    let codec = TableCodec::of(&catalog, record.table)?;
    let Some(shadow_table) = codec.shadow_table() else { return Ok(()) };
    let mut rejections = KvBlock::default();
    view.scan(shadow_table.rejections(), Direction::Forward)
        .next_block(1, 1 << 10, &mut rejections)
        .await
        .map_err(txn_error)?;
    let Some((rejection, _)) = rejections.iter().next() else { return Ok(()) };
    let key = codec.key_from_suffix(shadow_table.rejected(rejection));
    let row = view.get(&key).await.map_err(txn_error)?;
    let row = row.ok_or_else(|| SqlError::internal("a rejection without its row"))?;
    let mut values = vec![Datum::Null; codec.width()];
    ValueSource::View(view).decode(&codec, (&key, &row), codec.live_columns(), &mut values).await?;
    let info = SessionInfo::of_absent_owner(&catalog, table.owner, (record.owner, &record.settings));
    shadow_table.row(&values, &EvalContext { call: CallContext::new(&info, &catalog), params: &[] })?;
    Err(SqlError::internal("a rejection of a row that fits"))
}
