//! The free space of a real disk.

use std::path::Path;

use super::io_error;
use crate::{Result, os};

/// A disk is scarce with less than this part free, or than so many bytes if that is less.
const SCARCE_PART: u64 = 10;
const SCARCE_BYTES: u64 = 4 << 30;

/// Bytes of a file system.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// Without what is reserved for root.
    pub free: u64,
    pub total: u64,
}

impl DiskSpace {
    /// Of the file system that `dir` is on.
    pub fn at(dir: &Path) -> Result<DiskSpace> {
        os::disk_space(dir).map_err(|error| io_error("measure the room for", dir, error))
    }

    /// Whether what is left belongs to commits, and to nothing that can be done without.
    pub fn is_scarce(self) -> bool {
        self.free < (self.total / SCARCE_PART).min(SCARCE_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_disk_keeps_a_tenth_and_a_large_one_four_gibibytes() {
        let is_scarce =
            |free: u64, total: u64| DiskSpace { free: free << 20, total: total << 20 }.is_scarce();
        assert_eq!([is_scarce(99, 1000), is_scarce(101, 1000)], [true, false]);
        assert_eq!([is_scarce(4000, 1_000_000), is_scarce(4100, 1_000_000)], [true, false]);
    }
}
