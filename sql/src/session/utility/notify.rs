//! LISTEN, UNLISTEN, NOTIFY.

use super::{Outcome, done};
use crate::session::deferred::Deferred;
use crate::session::lifecycle::Session;
use sql_state::shared::check_notification;
use sql_state::shared::notification::check_channel;
use sql_types::Result;
use std::sync::Arc;

impl Session {
    pub(super) fn listen(&mut self, channel: &str) -> Result<Outcome> {
        check_channel(channel)?;
        self.txn.deferred.push(Deferred::Listen(Arc::from(channel)));
        done("LISTEN")
    }

    pub(in crate::session) fn notify(&mut self, channel: &str, payload: &str) -> Result<Outcome> {
        check_notification(channel, payload)?;
        self.txn.deferred.push(Deferred::Notify { channel: Arc::from(channel), payload: Arc::from(payload) });
        done("NOTIFY")
    }

    pub(super) fn unlisten(&mut self, channel: Option<&str>) -> Result<Outcome> {
        self.txn.deferred.push(Deferred::Unlisten(channel.map(Arc::from)));
        done("UNLISTEN")
    }
}
