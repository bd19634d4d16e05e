//! Puts the layers of a node together. `migration`, `upgrades`: what it does to the tables of older builds first.

mod indexes;
mod migration;
mod sagas;
mod upgrades;

use crate::batch;
use crate::node::{SqlNode, SqlOptions};
use crate::resources::Engine;
use crate::{Result, analyze, commit_mark, distributed, jobs, replication};
use futures::future::BoxFuture;
use std::sync::Arc;
use txn::TxnDb;

/// Opens the SQL layer over a store, and lets the jobs continue that were in progress when the node stopped.
pub fn start(db: Arc<TxnDb>, options: SqlOptions) -> BoxFuture<'static, Result<Arc<SqlNode>>> {
    Box::pin(async move {
        let engine = Engine::new(&options.memory, batch::with_planner)?;
        let node = SqlNode::load(db, options, engine).await?;
        distributed::resume_gateways(&node).await?;
        migration::run(&node).await;
        upgrades::run(&node).await;
        replication::retention::start(&node).await?;
        jobs::start(&node);
        batch::columnar::start(&node)?;
        analyze::automatic::start(&node);
        commit_mark::start(&node);
        Ok(node)
    })
}
