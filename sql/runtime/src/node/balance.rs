//! The store and queries share one memory budget. Memory of the row cache, open transactions and sessions is unavailable to queries,
//! and so is any use of the process beyond its limit, since some memory is not tracked: batches in flight between operators,
//! and memory that the allocator retains. The balance is updated a few times per second, to stay off the hot paths.

use super::SqlNode;
use crate::resources::memory::OutsideUsage;
use std::sync::Arc;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(100);

/// Bytes taken from queries for each byte beyond the limit, up to half of theirs: what they do not count grows with
/// what they do.
const WEIGHT: usize = 3;

/// Goes on until the node is gone.
pub(super) fn start(node: &Arc<SqlNode>) {
    let node = Arc::downgrade(node);
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(PAUSE).await;
            // The meta leader's own SQL layer keeps the balance for both.
            let Some(node) = node.upgrade().filter(|node| !node.db.is_beside_meta_leader()) else { return };
            let excess = || resident().saturating_sub(node.options.limit_bytes);
            let mut beyond = excess();
            if beyond > 0 {
                (node.options.release_memory)();
                beyond = excess();
            }
            let sessions = node.session_memory.bytes() + node.plans.bytes();
            node.engine.others_hold(OutsideUsage { store: node.db.held_bytes(), sessions }, WEIGHT * beyond);
        }
    });
}

/// Bytes of memory that the process has for itself, without the pages of files; 0 where the system does not report it.
pub fn resident() -> usize {
    if !storage::os::uses_linux_calls() {
        return 0;
    }
    let text = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    anonymous_bytes(&text).unwrap_or(0)
}

/// `status` counts in KiB, whatever the size of a page is.
fn anonymous_bytes(status: &str) -> Option<usize> {
    let size = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    size.strip_suffix("kB")?.trim().parse::<usize>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_leaves_out_files() {
        assert_eq!(
            anonymous_bytes("VmRSS:\t  900 kB\nRssAnon:\t  640 kB\nRssFile:\t  260 kB\n"),
            Some(640 << 10)
        );
        assert_eq!(resident() > 0, cfg!(target_os = "linux"));
    }
}
