//! A listener that stays connected gets every committed notification. Notifications are not stored, so if the outcome of their
//! commit is unknown, or a node on their way fails, the listeners of their channels are disconnected and so know to look for changes.

use super::{SessionHandle, Sessions};
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Covers a commit that notifies. Drop it when the notifications have been sent, or the commit has certainly failed.
pub struct NotifyIntent {
    sessions: Arc<Sessions>,
    database: u32,
    channels: Vec<String>,
    /// Keeps the intent known to the other nodes.
    announced: Option<Box<dyn Send + Sync>>,
}

impl NotifyIntent {
    /// Must be awaited before the commit.
    pub async fn announce(&mut self) -> Result<()> {
        if let Some(all) = self.sessions.all_nodes() {
            self.announced = Some(all.intend_notify(self.database, &self.channels).await?);
        }
        Ok(())
    }

    /// Ends the listeners on all nodes, because the outcome of the commit is unknown.
    pub fn lose(&self) {
        match self.sessions.all_nodes() {
            Some(all) => all.end_listeners(self.database, &self.channels),
            None => self.sessions.end_listeners(self.database, &self.channels),
        }
    }
}

impl Sessions {
    /// Must be called before a commit that notifies these channels. Returns `None` if there are none.
    pub fn intend_notify(
        self: &Arc<Sessions>,
        database: u32,
        channels: BTreeSet<&str>,
    ) -> Option<Box<NotifyIntent>> {
        if channels.is_empty() {
            return None;
        }
        let channels: Vec<String> = channels.into_iter().map(str::to_owned).collect();

        Some(Box::new(NotifyIntent { sessions: self.clone(), database, channels, announced: None }))
    }

    /// Ends this node's sessions that listen to one of the channels.
    pub fn end_listeners(&self, database: u32, channels: &[String]) {
        for channel in channels {
            for listener in self.listeners(database, channel.as_str().into()) {
                listener.miss_notification(channel);
            }
        }
    }
}

impl SessionHandle {
    pub(super) fn miss_notification(&self, channel: &str) {
        let message = format!(
            "terminating connection because a notification on channel \"{channel}\" may have been lost"
        );
        let error = SqlError::new(SqlState::ADMIN_SHUTDOWN, message);
        self.terminate_with(error.with_hint("Connect again, run LISTEN, and then look for changes."));
    }
}
