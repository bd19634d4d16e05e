//! What sessions write to the server's log (`docs/operating/logs.md`): its targets, who a line is about, and the `audit` of DDL.
//!
//! Users' text goes into fields, never into a line's message, and through [`bounded`]; statements pass through
//! `syntax::secrets` first.

pub mod audit;

use crate::shared::{Peer, SessionHandle};
use std::borrow::Cow;

/// Target of logins, rejections and disconnections.
pub const CONNECTION: &str = "connection";
/// Target of errors, statements, their durations and their waits for locks.
pub const STATEMENT: &str = "statement";
/// Target of DDL and of changes to roles and grants.
pub const AUDIT: &str = "audit";

/// Bytes of a statement or a message in the log.
const MAX_TEXT_LENGTH: usize = 8 << 10;
/// Bytes of a name: a client that has not logged in may send any.
const MAX_NAME_LENGTH: usize = 128;

/// A statement or a message, cut to the length that the log takes.
pub fn bounded(text: &str) -> Cow<'_, str> {
    cut(text, MAX_TEXT_LENGTH)
}

/// The same for a name.
pub fn bounded_name(name: &str) -> String {
    cut(name, MAX_NAME_LENGTH).into_owned()
}

fn cut(text: &str, max: usize) -> Cow<'_, str> {
    let Some(end) = (0..=max).rfind(|end| text.is_char_boundary(*end)).filter(|end| *end < text.len()) else {
        return text.into();
    };
    format!("{}… ({} bytes)", &text[..end], text.len()).into()
}

/// The session that a log line is about, as far as it is known.
#[derive(Clone, Debug, Default)]
pub struct LogContext {
    /// The process id, as in `pg_stat_activity`.
    pub session: Option<i32>,
    /// The role that logged in.
    pub user: Option<String>,
    pub database: Option<String>,
    /// Also when another node relays its bytes.
    pub client: Option<Peer>,
    pub application: Option<String>,
}

impl LogContext {
    pub fn of(session: &SessionHandle) -> LogContext {
        let activity = session.activity.lock();
        let name = |name: &str| (!name.is_empty()).then(|| bounded_name(name));
        LogContext {
            session: Some(session.pid),
            user: name(&activity.role_name),
            database: name(&activity.database_name),
            client: activity.client,
            application: name(&activity.application_name),
        }
    }
}

/// A line about a [`LogContext`]: target, level, who, and then what `tracing::event!` takes. A macro, since `tracing` wants the names of
/// all fields at the place of the call.
#[macro_export]
macro_rules! session_line {
    ($target:expr, $level:ident, $who:expr, $($rest:tt)+) => {{
        let who: &$crate::log::LogContext = $who;
        tracing::event!(
            target: $target,
            tracing::Level::$level,
            session = who.session,
            user = who.user.as_deref(),
            database = who.database.as_deref(),
            client = who.client.map(tracing::field::display),
            application = who.application.as_deref(),
            $($rest)+
        )
    }};
}

/// Milliseconds, to the microsecond.
pub fn millis(time: std::time::Duration) -> f64 {
    time.as_micros() as f64 / 1000.0
}
