//! What one session, or a CancelRequest, does to another session.

use sql_catalog::cancel::CancelReason;

use super::SessionHandle;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Stops its statement.
    Cancel,
    Terminate,
}

impl Signal {
    pub fn send(self, to: &SessionHandle) {
        match self {
            Signal::Cancel => to.interrupt(CancelReason::UserRequest),
            Signal::Terminate => to.terminate(),
        }
    }
}
