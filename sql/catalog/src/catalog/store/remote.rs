//! The catalog on several nodes: the meta leader commits every change, and each gateway repeats it on a copy.

use super::CatalogStore;
use crate::catalog::Change;
use std::pin::Pin;
use storage::Ts;

type Acknowledged = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The gateways, as the meta leader's catalog sees them. A future ends when none of them can answer a client without the news.
pub trait Subscribers: Send + Sync {
    /// A commit is about to take its timestamp.
    fn begin_commit(&self) -> Acknowledged;
    /// `ts` is `None` if nothing has committed.
    fn end_commit(&self, changes: &[Change], ts: Option<Ts>) -> Acknowledged;
}

impl CatalogStore {
    /// At the meta leader. Only the first call counts.
    pub fn subscribe(&self, gateways: Box<dyn Subscribers>) {
        self.subscribers.get_or_init(|| gateways);
    }

    /// Waits until the commit in progress, if there is one, is published.
    pub async fn await_commit(&self) {
        drop(self.committing.lock().await);
        drop(self.is_committing_remotely.subscribe().wait_for(|is_committing| !is_committing).await);
    }

    /// At a gateway: `Subscribers::begin_commit`.
    pub fn begin_remote_commit(&self) {
        self.is_committing_remotely.send_replace(true);
    }

    /// At a gateway: `Subscribers::end_commit`, in the order of the commits. The copy may have been loaded after this one.
    pub fn end_remote_commit(&self, changes: &[Change], ts: Option<Ts>, safe_point: Ts) {
        if let Some(ts) = ts.filter(|ts| ts.0 > self.last_published()) {
            self.history.note(&self.databases.load(), changes, ts, safe_point);
            self.publish(self.with(changes), ts);
        }
        self.is_committing_remotely.send_replace(false);
    }
}
