//! The file `ELECTION_TIMEOUT`, which makes it safe to restart a node with a shorter `--election-timeout`.
//!
//! It holds the milliseconds, in decimal, of the longest lease acknowledgement that a leader may still count. A missing file means
//! the default. The number rises before the node acknowledges anything, and falls only when the old acknowledgements have expired.

use cluster::limits::{ELECTION_TIMEOUT, MAX_ELECTION_TIMEOUT};
use cluster::liveness::Timeouts;
use std::path::Path;
use std::time::Duration;
use storage::vfs::{RealVfs, Vfs, read_file, replace_file};

const FILE: &str = "ELECTION_TIMEOUT";

/// Must be called before the node starts.
pub(super) fn raise(dir: &Path, election: Duration) -> storage::Result<Timeouts> {
    let before_restart = read(dir)?;
    if before_restart < election {
        write(dir, election)?;
    }
    Ok(Timeouts { election, before_restart })
}

/// Called when the node stops, after it has run for `uptime`.
pub(super) fn lower(dir: &Path, timeouts: Timeouts, uptime: Duration) -> storage::Result<()> {
    let is_due = timeouts.election < timeouts.before_restart && timeouts.before_restart <= uptime;
    if is_due { write(dir, timeouts.election) } else { Ok(()) }
}

/// A file that makes no sense counts as the longest timeout, which is always safe.
fn read(dir: &Path) -> storage::Result<Duration> {
    if !RealVfs.exists(&dir.join(FILE))? {
        return Ok(ELECTION_TIMEOUT);
    }
    let millis = String::from_utf8_lossy(&read_file(&RealVfs, &dir.join(FILE))?).trim().parse();
    Ok(Duration::from_millis(millis.unwrap_or(u64::MAX)).clamp(ELECTION_TIMEOUT, MAX_ELECTION_TIMEOUT))
}

fn write(dir: &Path, timeout: Duration) -> storage::Result<()> {
    replace_file(&RealVfs, &dir.join(FILE), format!("{}\n", timeout.as_micros().div_ceil(1000)).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_timeout_is_remembered_until_it_has_been_waited_out() {
        let (dir, seconds) = (tempfile::tempdir().unwrap(), Duration::from_secs);
        let run = |election, uptime| {
            let timeouts = raise(dir.path(), seconds(election)).unwrap();
            lower(dir.path(), timeouts, seconds(uptime)).unwrap();
            timeouts.before_restart.as_millis()
        };
        assert_eq!([run(5, 60), run(1, 2), run(1, 60), run(1, 60)], [500, 5000, 5000, 1000]);
    }
}
