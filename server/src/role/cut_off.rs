//! A gateway that has lost its epoch and reaches no leader goes on serving the sessions that accept staleness, until its snapshot is
//! too old for all of them. They come and go by migration, as between two leases.

use super::services::{DRAIN, Services, until};
use super::{Role, Serving};
use crate::spread::MetaLeaderClient;
use std::sync::Arc;
use std::time::Duration;

/// Well below the time for which one renewal holds.
const RENEW_INTERVAL: Duration = Duration::from_millis(500);
/// Process ids lie below those of any term, and apart for each node.
const PIDS_PER_NODE: u64 = 1_000;
const PID_BLOCKS: u64 = 999;

impl Role {
    pub(crate) fn cut_off(&self) -> Option<Arc<Services>> {
        self.cut_off.read().clone()
    }

    /// Takes over from the services of an epoch that has ended. Returns at once if there is a leader, or no stale snapshot.
    pub(super) async fn serve_stale_reads(&self, ended: &Services, client: &MetaLeaderClient) {
        let (db, mut serving) = (&ended.sql.db, self.serving());
        let is_vacant = |serving: &Serving| matches!(serving, Serving::Nobody);
        let Some(lease) = db.renew_stale_lease().filter(|_| is_vacant(&serving.borrow())) else { return };
        let services = ended.cut_off(self.new_sessions(), lease.clone(), client.clone());
        let first_pid = (1 + services.node.0 % PID_BLOCKS) * PIDS_PER_NODE;
        services.sessions.begin_pids_at(i32::try_from(first_pid).expect("below a million"));
        *self.sessions.write() = Arc::downgrade(&services.sessions);
        *self.gateway.write() = None;
        *self.cut_off.write() = Some(services.clone());
        tracing::warn!("this node reaches no leader, and serves only stale reads");
        let renew = async {
            while db.renew_stale_lease().is_some() {
                tokio::time::sleep(RENEW_INTERVAL).await;
            }
        };
        // A session migrates between two statements, so a stale read that is running has to finish first.
        let drain = async {
            ended.sessions.wake_all();
            until(DRAIN, || ended.is_vacant()).await;
            ended.end_sessions().await;
        };
        tokio::select! {
            _ = futures::future::join(renew, drain) => {}
            _ = serving.wait_for(|serving| !is_vacant(serving)) => {}
            () = self.closes() => {}
        }
        lease.end();
        *self.cut_off.write() = None;
        self.ending.spawn(async move { services.end_sessions().await });
    }
}
