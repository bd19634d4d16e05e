//! Wall clocks that can jump, one for each node of a cluster: the controls of `clock/shim.c`. The machine's clock stays true.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::shim;

const SHIM: &str = include_str!("../clock/shim.c");

/// The time since 1970 by the machine's clock.
#[expect(clippy::disallowed_methods, reason = "the nodes' clocks are compared with this one")]
pub fn true_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The compiled shim, and where its files lie.
#[derive(Debug)]
pub struct Clocks {
    library: PathBuf,
    dir: PathBuf,
}

impl Clocks {
    /// Compiles the shim in `dir`, which must be absolute.
    pub fn new(dir: &Path) -> Result<Clocks, String> {
        Ok(Clocks { library: shim::compile(dir, "clock", SHIM)?, dir: dir.to_owned() })
    }

    /// What the process of a node needs to run under the shim.
    pub fn environment(&self, at: usize) -> Vec<(String, String)> {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        vec![("LD_PRELOAD".into(), text(&self.library)), ("CLOCK_FILE".into(), text(&self.file(at)))]
    }

    /// Puts a node's clock so many seconds ahead of the true time. The node must have run before.
    pub fn set(&self, at: usize, seconds: i32) -> Result<(), String> {
        let file = File::options().write(true).open(self.file(at));
        file.and_then(|mut file| file.write_all(&seconds.to_ne_bytes()))
            .map_err(|error| format!("setting the clock of node {}: {error}", at + 1))
    }

    /// Whether the node has read its clock since that was set.
    pub fn has_struck(&self, at: usize) -> bool {
        fs::read(self.file(at))
            .is_ok_and(|bytes| matches!(bytes.as_chunks::<4>().0, [wanted, shown] if wanted == shown))
    }

    fn file(&self, at: usize) -> PathBuf {
        self.dir.join(format!("node{}.clock", at + 1))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_process_reads_the_clock_that_was_set() {
        let dir = tempfile::tempdir().expect("a directory");
        let clocks = Clocks::new(dir.path()).expect("a C compiler");
        let assert_ahead = |seconds: i32| {
            let before = true_time().as_secs();
            let date = Command::new("date").arg("+%s").envs(clocks.environment(0)).output();
            let shown = String::from_utf8(date.expect("coreutils").stdout).expect("digits");
            let read = shown.trim().parse::<i64>().expect("a number") - i64::from(seconds);
            assert!((before..=true_time().as_secs()).contains(&read.cast_unsigned()), "{seconds}: {shown}");
        };
        assert_ahead(0);
        for seconds in [86_400, -86_400, 0] {
            clocks.set(0, seconds).expect("its file exists");
            assert!(!clocks.has_struck(0));
            assert_ahead(seconds);
            assert!(clocks.has_struck(0));
        }
    }
}
