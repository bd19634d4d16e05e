//! Drains the sessions of a leader before a planned leadership transfer, without making all clients wait for the slowest one.
//!
//! The gateways give back their ranges first, and keep their sessions; only one on this node leaves. Until then, and while a long
//! transaction is open, the leader serves everybody as usual. Then it *pauses*: a session migrates at the end of
//! its transaction, and waits for the next leader. If a session outlasts the pause, the leader takes the others back and retries.
//! After `DRAIN` it terminates the long transactions, and then the sessions that outlast the pause.

use super::{Admission, DRAIN, Role, Services, Serving, until};
use cluster::Leader;
use sql::shared::activity::Activity;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The maximum time for which clients wait for the transactions of others: half of what a crash costs them.
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// A transaction of this age is not expected to end within a pause.
const LONG_TRANSACTION_MICROS: i64 = 250_000;
/// Time of normal service between two pauses.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Each poll copies the activity of all sessions.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time for terminated sessions to acknowledge a commit in progress. The end of the lease stops those that take longer.
pub(super) const TERMINATION_TIMEOUT: Duration = Duration::from_millis(50);

impl Role {
    /// Returns whether to hand the lease over now. `false`: the lease, the successor or the reason to go is gone.
    pub(super) async fn drain(&self, leading: &Arc<Services>, leader: &Leader) -> bool {
        let (deadline, mut next_pause) = (Instant::now() + DRAIN, Instant::now());
        let own = leading.of_leader().expect("only the meta leader hands a lease over");
        while self.should_hand_over(leader) {
            own.balancer.set_stepping_down(true);
            let (now, long) = (Instant::now(), long_transactions(leading));
            if now < deadline && (now < next_pause || !long.is_empty() || needs_gateways(leading)) {
                sleep_until(now + POLL_INTERVAL).await;
                continue;
            }
            long.into_iter()
                .filter_map(|pid| leading.sessions.find(pid))
                .for_each(|session| session.terminate());
            self.serving.send_replace(Serving::Soon);
            leading.set_admission(Admission::Leaving);
            let is_drained = || leading.sessions.clients() == 0 && own.resumption.is_saved();
            if until(MAX_PAUSE, is_drained).await {
                return true;
            }
            if Instant::now() >= deadline {
                tracing::warn!(
                    sessions = leading.sessions.clients(),
                    "terminating sessions for the handover"
                );
                leading.sessions.terminate_all();
                until(TERMINATION_TIMEOUT, is_drained).await;
                return true;
            }
            self.open(leading);
            next_pause = Instant::now() + RETRY_INTERVAL;
        }
        false
    }

    fn should_hand_over(&self, leader: &Leader) -> bool {
        (self.is_closing() || self.is_draining()) && !leader.lease().is_over() && super::has_successor(leader)
    }
}

/// Whether another node still leads a range, or this one still has a gateway.
fn needs_gateways(leading: &Services) -> bool {
    let db = &leading.sql.db;
    !db.leaders().is_empty() || db.gateways().iter().any(|(_, channel)| channel.peer() == leading.node)
}

/// The process ids of the clients that are in one.
fn long_transactions(leading: &Services) -> Vec<i32> {
    let threshold = sql::types::now() - LONG_TRANSACTION_MICROS;
    let is_long = |session: &Activity| session.transaction_start.is_some_and(|start| start < threshold);
    let clients = leading.sessions.activity().into_iter().filter(|(_, session)| session.client.is_some());
    clients.filter(|(_, session)| is_long(session)).map(|(pid, _)| pid).collect()
}
