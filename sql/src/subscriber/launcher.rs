//! Starts and stops workers as the catalog changes.

use super::local::Subscription;
use super::worker;
use sql_runtime::node::SqlNode;
use sql_state::shared::Sessions;
use std::collections::HashMap;
use std::sync::Arc;
use storage::Ts;
use tokio_util::task::AbortOnDropHandle;

/// Runs the subscriptions until the node stops. Their sessions are among `sessions`.
pub fn start(node: &Arc<SqlNode>, sessions: &Arc<Sessions>) {
    let (stops, launcher) = (node.stops(), launch(node.clone(), sessions.clone()));
    tokio::spawn(async move {
        tokio::select! {
            () = stops => {}
            () = launcher => {}
        }
    });
}

async fn launch(node: Arc<SqlNode>, sessions: Arc<Sessions>) {
    let mut workers: HashMap<_, AbortOnDropHandle<()>> = HashMap::new();
    loop {
        let version = Ts(node.catalog.last_published());
        let mut earlier = std::mem::take(&mut workers);
        for catalog in node.catalog.all() {
            for it in catalog.subscriptions().filter(|it| it.enabled) {
                let key = (it.oid, it.revision, it.owner);
                let worker = earlier.remove(&key).unwrap_or_else(|| {
                    let of = Subscription {
                        node: node.clone(),
                        sessions: sessions.clone(),
                        definition: it.clone(),
                    };
                    AbortOnDropHandle::new(tokio::spawn(worker::supervise(Arc::new(of))))
                });
                workers.insert(key, worker);
            }
        }
        drop(earlier);
        while !node.catalog.await_newer(version).await {}
    }
}
