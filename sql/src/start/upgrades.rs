//! Runs the upgrades of `sagas` and `indexes`: once before any session, and from then on in the background.

use super::{indexes, sagas};
use crate::session::Session;
use futures::future::BoxFuture;
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use sql_syntax::Isolation;
use sql_types::{Oid, Result};
use std::sync::Arc;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Sessions queue behind an upgrade while it waits for a lock.
const LOCK_TIMEOUT: &str = "200ms";

pub(super) async fn run(node: &Arc<SqlNode>) {
    let (mut delays, mut rebuilds) = (sagas::Delays::new(), indexes::IndexRebuilds::default());
    sagas::upgrade_all(node, &mut delays).await;
    rebuilds.run(node).await;
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    let retries = async move {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            let Some(node) = node.upgrade() else { return };
            sagas::upgrade_all(&node, &mut delays).await;
            rebuilds.run(&node).await;
        }
    };
    tokio::spawn(async move {
        tokio::select! {
            () = retries => {}
            () = stops => {}
        }
    });
}

/// Runs a step in a transaction of its own.
pub(super) async fn commit(
    node: &Arc<SqlNode>,
    database: Oid,
    step: impl for<'c> FnOnce(&'c mut ExecContext<'_>) -> BoxFuture<'c, Result<()>>,
) -> Result<()> {
    let mut session = Session::of_role(node, &Arc::new(Sessions::default()), database, Oid::BOOTSTRAP_ROLE)?;
    let timeouts = [("statement_timeout", "0"), ("lock_timeout", LOCK_TIMEOUT)];
    session.apply_startup(&[], &timeouts.map(|(name, value)| (name.to_owned(), value.to_owned())))?;
    let info = session.begin_alone(Isolation::ReadCommitted, "upgrade").await?;
    let done = async { step(&mut session.context(&info)?).await }.await;
    session.end_alone(done).await
}
