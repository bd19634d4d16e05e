//! Makes a subscription's list of tables equal to that of its publications.

use sql_catalog::catalog::SubscriptionDescriptor;
use sql_runtime::access::ExecContext;
use sql_runtime::access::subscription::Publisher;
use sql_runtime::access::subscription::progress::{self, TableProgress, TableState};
use sql_runtime::node::ConnectionMode;
use sql_syntax::ddl::Parameters;
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeMap;

/// Returns the connection that it has opened.
pub(super) async fn refresh(
    of: &SubscriptionDescriptor,
    given: &Parameters,
    cx: &mut ExecContext<'_>,
) -> Result<Publisher> {
    let state = if given.flag("copy_data")? == Some(false) { TableState::Ready } else { TableState::Waiting };
    let mut publisher = Publisher::connect(cx.node, of, ConnectionMode::Replication).await?;
    for name in publisher.missing_publications(&of.publications).await? {
        let message = format!("publication \"{name}\" does not exist on the publisher");
        cx.warning(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    }
    let mut added = BTreeMap::new();
    for published in publisher.tables(&of.publications).await? {
        added.insert(published.name.resolve(cx.txn.catalog().snapshot())?.oid, published.estimated_rows);
    }
    for known in progress::newest_tables(cx, of.oid).await? {
        if added.remove(&known.table).is_none() {
            progress::remove_table(cx, of.oid, known.table).await?;
        }
    }
    for (table, estimated_rows) in added {
        progress::put_table(cx, of.oid, &TableProgress { table, state, rows: 0, bytes: 0, estimated_rows })
            .await?;
    }
    Ok(publisher)
}
