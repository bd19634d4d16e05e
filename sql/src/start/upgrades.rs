//! Runs the upgrades of `sagas` and `indexes`: once before any session, and from then on in the background.

use super::{indexes, sagas};
use crate::access::ExecContext;
use crate::node::SqlNode;
use crate::session::Session;
use crate::shared::Sessions;
use crate::syntax::Isolation;
use crate::{Oid, Result};
use futures::future::BoxFuture;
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
