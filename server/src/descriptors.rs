//! Divides the file descriptor limit among sessions, logins, the row engine and the rest. No consumer may use another's share,
//! because the node stops if the engine cannot open a file.

/// Connections that have not logged in, beside all sessions.
pub(crate) const LOGINS: usize = 64;
/// The log, the HTTP port, event queues, files of large sorts, calls of sagas.
const OTHERS: usize = 192;
/// Fewer make the engine open its files repeatedly.
const MIN_ENGINE: usize = 128;

/// The bounds of the default of `--max-connections`.
const DEFAULT_SESSIONS: (usize, usize) = (1000, 10_000);
/// Bytes of `--memory` for each session of that default: at rest, they then take less than a quarter.
const MEMORY_PER_SESSION: u64 = 128 << 10;

/// A relayed client needs two descriptors.
pub(crate) fn per_client(is_in_cluster: bool) -> usize {
    if is_in_cluster { 2 } else { 1 }
}

/// The default of `--max-connections`, for a process whose descriptors would do for `clients`. Half of them stay with the engine.
pub(crate) fn default_sessions(memory: u64, clients: usize) -> usize {
    let by_memory = usize::try_from(memory / MEMORY_PER_SESSION).unwrap_or(usize::MAX);
    by_memory.min(clients / 2).clamp(DEFAULT_SESSIONS.0, DEFAULT_SESSIONS.1)
}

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
    fn the_default_follows_memory_and_files() {
        let cases =
            [(64 << 20, 524_288), (512 << 20, 524_288), (8 << 30, 524_288), (8 << 30, 4096), (8 << 30, 1024)];
        assert_eq!(
            cases.map(|(memory, files)| default_sessions(memory, files)),
            [1000, 4096, 10_000, 2048, 1000]
        );
    }

    #[test]
    fn clients_get_what_the_engine_can_spare() {
        assert_eq!(Shares::of(1024, 1000), Shares { sessions: 640, engine: 256 });
        assert_eq!(Shares::of(524_288, 1000), Shares { sessions: 1000, engine: 523_032 });
        assert_eq!(Shares::of(256, 1000), Shares { sessions: 128, engine: 64 });
    }
}
