//! The settings that say what a session writes to the log, in typed form.

use std::time::Duration;

/// A session's logging settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Logging {
    pub connections: bool,
    pub disconnections: bool,
    pub statements: Statements,
    /// `log_duration`.
    pub durations: bool,
    /// `log_min_duration_statement`; `None`: no statement is logged for its time.
    pub slow: Option<Duration>,
    pub lock_waits: bool,
    /// `deadlock_timeout`: from when on a wait for a lock is long.
    pub long_wait: Duration,
    /// `log_min_error_statement`.
    pub statement_from: ErrorLevel,
}

/// `log_statement`: each value includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Statements {
    None,
    Ddl,
    Mod,
    All,
}

/// Error severity, ascending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorLevel {
    Error,
    Fatal,
    Panic,
}

impl Default for Logging {
    fn default() -> Logging {
        Logging {
            connections: false,
            disconnections: false,
            statements: Statements::None,
            durations: false,
            slow: None,
            lock_waits: false,
            long_wait: Duration::from_secs(1),
            statement_from: ErrorLevel::Error,
        }
    }
}

impl Logging {
    /// Whether statements have to be timed.
    pub fn takes_time(&self) -> bool {
        self.durations || self.slow.is_some()
    }

    /// Applies a changed, already accepted value, if it is one of these.
    pub(super) fn apply(&mut self, name: &str, value: &str) {
        let time = || value.parse().ok().map(Duration::from_millis);
        match name {
            "log_connections" => self.connections = value == "on",
            "log_disconnections" => self.disconnections = value == "on",
            "log_duration" => self.durations = value == "on",
            "log_lock_waits" => self.lock_waits = value == "on",
            "log_min_duration_statement" => self.slow = time(),
            "deadlock_timeout" => self.long_wait = time().unwrap_or(self.long_wait),
            "log_statement" => {
                self.statements = match value {
                    "ddl" => Statements::Ddl,
                    "mod" => Statements::Mod,
                    "all" => Statements::All,
                    _ => Statements::None,
                }
            }
            "log_min_error_statement" => {
                self.statement_from = match value {
                    // For the log, PostgreSQL ranks LOG above ERROR.
                    "log" | "fatal" => ErrorLevel::Fatal,
                    "panic" => ErrorLevel::Panic,
                    _ => ErrorLevel::Error,
                }
            }
            _ => {}
        }
    }
}
