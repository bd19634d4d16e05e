//! Disks that can hang or fill up, one for each node of a cluster: the switches of `disk/shim.c`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::shim;

const SHIM: &str = include_str!("../disk/shim.c");

#[derive(Clone, Copy, Debug)]
pub enum DiskFault {
    /// No sync returns.
    Hang,
    /// The disk reports no free space, but writes succeed, as they do while the node has its reserve.
    Low,
    /// The disk reports no free space, and no file can grow.
    Full,
}

/// The compiled shim, and where its switches lie.
#[derive(Debug)]
pub struct Disks {
    library: PathBuf,
    dir: PathBuf,
}

impl Disks {
    /// Compiles the shim in `dir`, which holds the nodes' data directories.
    pub fn new(dir: &Path) -> Result<Disks, String> {
        let dir = dir.canonicalize().map_err(|error| format!("{}: {error}", dir.display()))?;
        Ok(Disks { library: shim::compile(&dir, "disk", SHIM)?, dir })
    }

    /// What the process of a node needs to run under the shim.
    pub fn environment(&self, at: usize) -> Vec<(String, String)> {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        vec![("LD_PRELOAD".into(), text(&self.library)), ("DISK_DIR".into(), text(&self.data_dir(at)))]
    }

    /// The fault lasts until its `release`.
    pub fn inject(&self, at: usize, fault: DiskFault) -> Result<(), String> {
        fs::write(self.switch(at, fault), "").map_err(|error| format!("injecting a disk fault: {error}"))
    }

    /// Whether a call of the node has met the fault.
    pub fn has_struck(&self, at: usize, fault: DiskFault) -> bool {
        fs::metadata(self.switch(at, fault)).is_ok_and(|file| file.len() > 0)
    }

    /// Ends the fault. Fails if the node has not met it.
    pub fn release(&self, at: usize, fault: DiskFault) -> Result<(), String> {
        let has_struck = self.has_struck(at, fault);
        fs::remove_file(self.switch(at, fault)).map_err(|error| format!("ending a disk fault: {error}"))?;
        has_struck
            .then_some(())
            .ok_or_else(|| format!("node {} has not met the disk fault {fault:?}", at + 1))
    }

    fn data_dir(&self, at: usize) -> PathBuf {
        self.dir.join(format!("node{}", at + 1))
    }

    fn switch(&self, at: usize, fault: DiskFault) -> PathBuf {
        self.data_dir(at).with_extension(match fault {
            DiskFault::Hang => "hangs",
            DiskFault::Low => "low",
            DiskFault::Full => "full",
        })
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
        disks.inject(0, DiskFault::Hang).expect("a switch");
        assert!(disks.release(0, DiskFault::Hang).is_err(), "nobody has synced");

        disks.inject(0, DiskFault::Hang).expect("a switch");
        let mut sync = Command::new("sync");
        let mut sync = sync.arg(dir.path()).envs(disks.environment(0)).spawn().expect("coreutils");
        while !disks.has_struck(0, DiskFault::Hang) {
            assert_eq!(sync.try_wait().expect("our child"), None, "the sync was not held");
            std::thread::yield_now();
        }
        disks.release(0, DiskFault::Hang).expect("one was held");
        assert!(sync.wait().expect("our child").success());
    }

    #[test]
    fn a_full_disk_rejects_only_growth_in_the_data_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let disks = Disks::new(dir.path()).expect("a C compiler");
        fs::create_dir(disks.data_dir(0)).expect("a directory");
        let writes = |file: &str, blocks: u32| {
            let mut dd = Command::new("dd");
            dd.args(["if=/dev/zero", "conv=notrunc"]).args([format!("of={file}"), format!("count={blocks}")]);
            dd.current_dir(dir.path())
                .envs(disks.environment(0))
                .output()
                .expect("coreutils")
                .status
                .success()
        };
        assert!(writes("node1/file", 1));
        disks.inject(0, DiskFault::Full).expect("a switch");
        assert!(writes("node1/file", 1) && writes("node1.out", 1) && !writes("node1/file", 2));
        disks.release(0, DiskFault::Full).expect("a write has failed");
        assert!(writes("node1/file", 2));
    }
}
