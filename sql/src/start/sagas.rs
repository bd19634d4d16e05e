//! When the saga tables of older builds are upgraded (`saga::upgrade`): at the start, before any session, and from then on in
//! the background. An older node or a prepared transaction can delay an upgrade, and RESTORE can bring old tables back.

use crate::catalog::sagas::{is_protected, is_upgraded};
use crate::exec::access::ExecContext;
use crate::node::SqlNode;
use crate::parse::Isolation;
use crate::saga::upgrade;
use crate::session::Session;
use crate::shared::Sessions;
use crate::{Oid, Result};
use futures::future::BoxFuture;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Sagas queue behind the upgrade while it waits for a lock.
const LOCK_TIMEOUT: &str = "200ms";

/// By database, the reason for a delay that was logged last.
type Delays = HashMap<Oid, String>;
type Step = for<'c> fn(&'c mut ExecContext<'_>) -> BoxFuture<'c, Result<()>>;

pub(super) async fn run(node: &Arc<SqlNode>) {
    let mut delays = Delays::new();
    upgrade_all(node, &mut delays).await;
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    let retries = async move {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            let Some(node) = node.upgrade() else { return };
            upgrade_all(&node, &mut delays).await;
        }
    };
    tokio::spawn(async move {
        tokio::select! {
            () = retries => {}
            () = stops => {}
        }
    });
}

async fn upgrade_all(node: &Arc<SqlNode>, delays: &mut Delays) {
    for catalog in node.catalog.all() {
        if is_upgraded(&catalog) {
            continue;
        }
        let upgraded = async {
            if !is_protected(&catalog) {
                commit(node, catalog.database, |cx| Box::pin(upgrade::protect(cx))).await?;
            }
            commit(node, catalog.database, upgrade::complete).await
        };
        let database = catalog.get(catalog.database).map_or("", |database| database.name());
        match upgraded.await.map_err(|error| error.to_string()) {
            Ok(()) => tracing::info!(database, "the saga tables are upgraded"),
            Err(reason) if delays.get(&catalog.database) == Some(&reason) => {}
            Err(reason) => {
                tracing::warn!(database, reason, "the upgrade of the saga tables is delayed");
                delays.insert(catalog.database, reason);
            }
        }
    }
}

/// Runs a step in a transaction of its own.
async fn commit(node: &Arc<SqlNode>, database: Oid, step: Step) -> Result<()> {
    let mut session = Session::of_role(node, &Arc::new(Sessions::default()), database, Oid::BOOTSTRAP_ROLE)?;
    let timeouts = [("statement_timeout", "0"), ("lock_timeout", LOCK_TIMEOUT)];
    session.apply_startup(&[], &timeouts.map(|(name, value)| (name.to_owned(), value.to_owned())))?;
    let info = session.begin_alone(Isolation::ReadCommitted, "saga upgrade")?;
    let done = async { step(&mut session.context(&info)?).await }.await;
    session.end_alone(done).await
}
