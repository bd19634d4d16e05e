//! Puts the layers of a node together.

use crate::session::{migration, repair};
use crate::{commit_mark, distributed, replication};
use futures::future::BoxFuture;
use sql_ddl::jobs;
use sql_runtime::analyze;
use sql_runtime::node::{SqlNode, SqlOptions};
use sql_runtime::resources::Engine;
use sql_types::Result;
use std::sync::Arc;
use txn::TxnDb;

/// Opens the SQL layer over a store, and lets the jobs continue that were in progress when the node stopped.
pub fn start(db: Arc<TxnDb>, options: SqlOptions) -> BoxFuture<'static, Result<Arc<SqlNode>>> {
    Box::pin(async move {
        let engine = Engine::new(&options.memory, sql_batch::with_planner)?;
        let node = SqlNode::load(db, options, engine).await?;
        migration::before_gateways(&node).await;
        distributed::resume_gateways(&node).await?;
        jobs::invalidate::after_torn_recovery(&node).await?;
        migration::at_start(&node).await?;
        replication::retention::start(&node).await?;
        jobs::start(&node);
        repair::start(&node);
        sql_batch::columnar::start(&node)?;
        analyze::automatic::start(&node);
        commit_mark::start(&node);
        Ok(node)
    })
}
