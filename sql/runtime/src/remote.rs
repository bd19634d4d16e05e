//! Work for the sessions of other nodes, as follower reads and distributed queries share it.
//!
//! A statement's `origin` is its session and its snapshot. A [`Reader`] is a node that has reached that snapshot. Errors go back as
//! a `report`. `workers` are the channels to the other nodes that run tasks.

mod origin;
mod report;
mod workers;

pub use origin::{Origin, closed_timestamp, context_of, snapshot_of, transaction_of, with_catalog};
pub use report::{broken, decode_report, encode_report, is_of_node};
pub use workers::Workers;
pub use workers::{Peer, TaskHost};

use crate::node::SqlNode;
use sql_catalog::catalog::CatalogSnapshot;
use sql_types::{Oid, Result};
use std::sync::Arc;
use storage::Ts;

/// A node that can read at the snapshot of an origin.
pub struct Reader {
    pub node: Arc<SqlNode>,
    pub catalog: Arc<CatalogSnapshot>,
    /// Fails unless what has been read so far is what the snapshot holds.
    pub check: Box<dyn Fn() -> Result<()> + Send + Sync>,
}

impl Reader {
    /// Of the meta leader or a gateway. Their own reads wait for commits, and fail when their lease is over.
    pub async fn of_sessions(node: Arc<SqlNode>, origin: &Origin) -> Result<Reader> {
        let at = Ts(origin.snapshot.catalog_at);
        node.catalog.await_published(at).await;
        let catalog = node.catalog.as_of(Oid(origin.context.database), at);
        let catalog = catalog.ok_or_else(|| broken("this node does not have the catalog of the query"))?;
        Ok(Reader { node, catalog, check: Box::new(|| Ok(())) })
    }
}
