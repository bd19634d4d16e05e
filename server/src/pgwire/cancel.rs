//! Cancel requests in a cluster. A request is forwarded to the leader like any client, but its target statement may be elsewhere.
//!
//! - It runs on a leader that is leaving and takes no clients: every node notifies the last sessions that it had.
//! - It waits, with its session, for the next leader: its node queues the requests received meanwhile, and they arrive with
//!   the session. Only the leader knows which key is whose.

use sql::shared::SessionHandle;
use tokio::sync::broadcast::{Receiver, Sender, error::TryRecvError};

/// The maximum number of requests queued for a waiting session; older ones are dropped.
const MAX_QUEUED: usize = 64;

/// What a cancel request names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CancelKey {
    pub(crate) pid: i32,
    pub(crate) secret: [u8; 4],
}

impl CancelKey {
    pub(crate) fn is_of(&self, session: &SessionHandle) -> bool {
        session.pid == self.pid && session.secret == self.secret
    }
}

/// The requests that clients bring to this node.
pub(crate) struct Cancels(Sender<CancelKey>);

impl Default for Cancels {
    fn default() -> Cancels {
        Cancels(Sender::new(MAX_QUEUED))
    }
}

impl Cancels {
    pub(super) fn notify(&self, key: CancelKey) {
        // An error says that no session waits.
        drop(self.0.send(key));
    }

    pub(crate) fn listen(&self) -> PendingCancels {
        PendingCancels(self.0.subscribe())
    }
}

/// The requests since a session began to wait.
pub(crate) struct PendingCancels(Receiver<CancelKey>);

impl PendingCancels {
    pub(crate) fn add_to(&mut self, keys: &mut Vec<CancelKey>) {
        loop {
            match self.0.try_recv() {
                Ok(key) => keys.push(key),
                Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        keys.drain(..keys.len().saturating_sub(MAX_QUEUED));
    }
}
