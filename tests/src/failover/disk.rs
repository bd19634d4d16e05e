//! Disks that can be made to hang, one for each node: the switches of `failover/hang.c`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::shim;

const SHIM: &str = include_str!("../../failover/hang.c");

/// The compiled shim, and where its switches lie.
#[derive(Debug)]
pub struct Disks {
    library: PathBuf,
    dir: PathBuf,
}

impl Disks {
    /// Compiles the shim in `dir`.
    pub fn new(dir: &Path) -> Result<Disks, String> {
        let dir = dir.canonicalize().map_err(|error| format!("{}: {error}", dir.display()))?;
        Ok(Disks { library: shim::compile(&dir, "hang", SHIM)?, dir })
    }

    /// What the process of a node needs to run under the shim.
    pub fn environment(&self, at: usize) -> Vec<(String, String)> {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        vec![("LD_PRELOAD".into(), text(&self.library)), ("HANG_SWITCH".into(), text(&self.switch(at)))]
    }

    /// No sync of this node returns from now on.
    pub fn hang(&self, at: usize) -> Result<(), String> {
        fs::write(self.switch(at), "").map_err(|error| format!("switching a disk off: {error}"))
    }

    /// Lets them go on. Fails if none was held: then the node has met no fault.
    pub fn release(&self, at: usize) -> Result<(), String> {
        let switch = self.switch(at);
        let held = fs::metadata(&switch).and_then(|file| fs::remove_file(&switch).map(|()| file.len()));
        match held.map_err(|error| format!("switching a disk on: {error}"))? {
            0 => Err(format!("node {} called neither fsync nor fdatasync while its disk hung", at + 1)),
            _ => Ok(()),
        }
    }

    fn switch(&self, at: usize) -> PathBuf {
        self.dir.join(format!("node{}.hangs", at + 1))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_sync_is_held_until_the_release() {
        let dir = tempfile::tempdir().expect("a directory");
        let disks = Disks::new(dir.path()).expect("a C compiler");
        disks.hang(0).expect("a switch");
        assert!(disks.release(0).is_err(), "nobody has synced");

        disks.hang(0).expect("a switch");
        let mut sync = Command::new("sync");
        let mut sync = sync.arg(dir.path()).envs(disks.environment(0)).spawn().expect("coreutils");
        while fs::metadata(disks.switch(0)).expect("the switch").len() == 0 {
            assert_eq!(sync.try_wait().expect("our child"), None, "the sync was not held");
            std::thread::yield_now();
        }
        disks.release(0).expect("one was held");
        assert!(sync.wait().expect("our child").success());
    }
}
