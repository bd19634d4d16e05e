//! What NOTIFY sends.

use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;

/// Maximum lengths of a channel name and a payload, as in PostgreSQL.
const MAX_CHANNEL: usize = 63;

const MAX_PAYLOAD: usize = 7999;

/// What NOTIFY and `pg_notify` reject.
pub fn check_notification(channel: &str, payload: &str) -> Result<()> {
    check_channel(channel)?;
    if payload.len() > MAX_PAYLOAD {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "payload string too long"));
    }
    Ok(())
}

pub fn check_channel(channel: &str) -> Result<()> {
    if channel.is_empty() {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "channel name cannot be empty"));
    }
    if channel.len() > MAX_CHANNEL {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "channel name too long"));
    }
    Ok(())
}

/// One NOTIFY on its way to a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    pub pid: i32,
    pub channel: Arc<str>,
    pub payload: Arc<str>,
}
