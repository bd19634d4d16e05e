//! Divides the file descriptor limit among sessions, logins, the row engine and the rest. No consumer may use another's share,
//! because the node stops if the engine cannot open a file.

/// Connections that have not logged in, beside all sessions.
pub(crate) const LOGINS: usize = 64;
/// The log, the HTTP port, event queues, files of large sorts, calls of sagas.
const OTHERS: usize = 192;
/// Fewer make the engine open its files repeatedly.
const MIN_ENGINE: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shares {
    /// Sessions of clients: what was requested, or fewer.
    pub sessions: usize,
    /// Files that the row engine keeps open.
    pub engine: usize,
}

impl Shares {
    /// The shares of a process that may have `limit` open files and is configured for this many sessions.
    pub(crate) fn of(limit: usize, sessions: usize) -> Shares {
        // Where everything is scarce, half of it is for the clients.
        let left = limit.saturating_sub(LOGINS + OTHERS + MIN_ENGINE).max(limit / 2);
        let sessions = sessions.min(left);
        Shares { sessions, engine: limit.saturating_sub(sessions + LOGINS + OTHERS).max(limit / 4) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_engine_can_spare() {
        assert_eq!(Shares::of(1024, 1000), Shares { sessions: 640, engine: 256 });
        assert_eq!(Shares::of(524_288, 1000), Shares { sessions: 1000, engine: 523_032 });
        assert_eq!(Shares::of(256, 1000), Shares { sessions: 128, engine: 64 });
    }
}
