//! Disk space that a node holds back, so that a full disk still has room for a checkpoint, an election and `DROP TABLE`.
//!
//! The reserve is a ballast file, which other programs cannot take. The node releases it when the free space beside it falls
//! below its size: the disk is *low* from then on, until there is room for both again. The file has no name. So it is in no
//! copy of the directory, and its space is free for the next start, however the process ends.

use std::path::PathBuf;
use std::sync::Arc;

use storage::vfs::{Vfs, VfsFile};
use storage::{Error, Result};

const NAME: &str = "RESERVE";

/// See the module documentation.
#[derive(Clone)]
pub struct ReserveOptions {
    pub vfs: Arc<dyn Vfs>,
    pub dir: PathBuf,
    /// Size of the ballast file.
    pub bytes: u64,
}

pub(crate) struct Reserve {
    options: ReserveOptions,
    ballast: Option<Box<dyn VfsFile>>,
}

impl Reserve {
    /// Holds nothing before the first `measure`.
    pub(crate) fn new(options: ReserveOptions) -> Reserve {
        Reserve { options, ballast: None }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.options.bytes
    }

    /// Takes or releases the ballast as the free space demands. Returns the bytes that can be written before the disk is low;
    /// `None`: it is.
    pub(crate) fn measure(&mut self) -> Result<Option<u64>> {
        let (bytes, mut free) = (self.bytes(), self.options.vfs.room(&self.options.dir)?.free);
        // With a margin, so that the disk is not low again after the next write.
        if self.ballast.is_none() && free >= 2 * bytes + bytes / 4 {
            match self.allocate() {
                Ok(file) => (self.ballast, free) = (Some(file), free - bytes),
                // A quota, or another writer was faster.
                Err(Error::DiskFull { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        if free < bytes {
            self.release()?;
        }
        Ok(self.ballast.is_some().then(|| free - bytes))
    }

    /// Whether there was a ballast to release.
    pub(crate) fn release(&mut self) -> Result<bool> {
        // Some file systems free the blocks of a closed file only later.
        match self.ballast.take().map(|file| file.set_len(0)) {
            None => Ok(false),
            Some(Ok(()) | Err(Error::DiskFull { .. })) => Ok(true),
            Some(Err(error)) => Err(error),
        }
    }

    fn allocate(&self) -> Result<Box<dyn VfsFile>> {
        let ReserveOptions { vfs, dir, bytes } = &self.options;
        let file = vfs.create(&dir.join(NAME))?;
        vfs.remove(&dir.join(NAME))?;
        file.allocate(*bytes).map(|()| file)
    }
}

#[cfg(test)]
mod tests {
    use storage::vfs::{Faults, SimVfs};

    use super::*;

    #[test]
    fn the_ballast_goes_when_the_disk_is_low_and_returns_with_a_margin() {
        let disk = SimVfs::new(1);
        disk.create_dir_all("/data".as_ref()).unwrap();
        let mut reserve =
            Reserve::new(ReserveOptions { vfs: Arc::new(disk.clone()), dir: "/data".into(), bytes: 100 });
        let steps = [1000, 200, 199, 224, 225].map(|space| {
            disk.set_faults(Faults { space: Some(space), ..Faults::default() });
            (reserve.measure().unwrap(), disk.used())
        });
        assert_eq!(steps, [(Some(800), 100), (Some(0), 100), (None, 0), (None, 0), (Some(25), 100)]);
        drop(reserve);
        assert_eq!(disk.used(), 0);
    }
}
