//! Brings every file under the active key, and drops the keys that no file has.

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use encryption::{Keyring, Mode};

use super::scan::ScannedFile;
use super::shared_file::{STEP_BYTES, SharedFile, Zeros};
use super::{EncryptedDir, cipher_file};
use crate::vfs::{DiskSpace, RealVfs, Vfs, VfsFile, io_error, real, unless_gone};
use crate::{Error, Result};

/// The name of a copy beside its original. `RealVfs::list` hides it.
pub(in crate::vfs) const COPY: &str = "REWRITE.tmp";
/// A copy is synced after this many steps, so that no sync of it holds up the log's for long.
const STEPS_PER_SYNC: u64 = 16;

/// Is told the size of the next step, may sleep, and may stop the work.
type Throttle<'t> = &'t mut dyn FnMut(u64) -> ControlFlow<()>;

impl EncryptedDir {
    /// Rewrites the files that do not have the active key, one at a time. A file that fails does not stop the others. Call it
    /// again while the keyring has retired keys or allows plaintext.
    pub fn rewrite_files(&self, throttle: Throttle<'_>) -> Result<()> {
        let _alone = self.maintenance.lock();
        let (scan, active) = (self.scan()?, self.keyring().active.id);
        scan.directories.iter().try_for_each(|dir| unless_gone(real::remove(&dir.join(COPY))))?;
        let mut outcome = Ok(());
        for file in scan.files.iter().filter(|file| file.key != Some(active)) {
            match self.rewrite(file, throttle) {
                Ok(ControlFlow::Break(())) => return outcome,
                rewritten => outcome = outcome.and(unless_gone(rewritten.map(|_| ()))),
            }
        }
        outcome.and(self.drop_unused_keys())
    }

    fn rewrite(&self, found: &ScannedFile, throttle: Throttle<'_>) -> Result<ControlFlow<()>> {
        let file = self.share(&found.path, found.mode)?;
        let outcome = self.copy_and_switch(found, &file, throttle);
        file.abandon_copy();
        unless_gone(real::remove(&found.path.with_file_name(COPY))).and(outcome)
    }

    fn copy_and_switch(
        &self,
        found: &ScannedFile,
        file: &Arc<SharedFile>,
        throttle: Throttle<'_>,
    ) -> Result<ControlFlow<()>> {
        let (path, dir) = (&found.path, found.path.parent().unwrap_or(&self.root));
        check_room(path, found.bytes)?;
        let copy = cipher_file::create_as(&dir.join(COPY), path, found.mode, &self.keyring().active)?;
        let copy: Arc<dyn VfsFile> = copy.into();
        let is_sparse = found.has_holes && found.mode == Mode::Overwrite;
        file.begin_copy(copy.clone(), if is_sparse { Zeros::Skip } else { Zeros::Write })?;
        for step in 1_u64.. {
            if throttle(STEP_BYTES as u64).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            if !file.copy_step()? {
                break;
            }
            if step.is_multiple_of(STEPS_PER_SYNC) {
                copy.sync_data().and_then(|()| check_room(path, 0))?;
            }
        }
        copy.sync_data()?;
        file.switch_to_copy(dir, || self.rename_copy(path, file)).map(ControlFlow::Continue)
    }

    /// Fails as for a missing file if the original has been removed, renamed or replaced meanwhile.
    fn rename_copy(&self, path: &Path, original: &Arc<SharedFile>) -> Result<()> {
        let names = self.names.lock();
        match names.get(path).is_some_and(|file| Arc::ptr_eq(&file, original)) && RealVfs.exists(path)? {
            true => real::rename(&path.with_file_name(COPY), path),
            false => Err(io_error("rewrite", path, ErrorKind::NotFound.into())),
        }
    }

    /// A key goes only if a scan that can have missed no file finds none with it, and no removed file can return in a crash.
    fn drop_unused_keys(&self) -> Result<()> {
        let moves = self.names.lock().moves;
        let (scan, old) = (self.scan()?, self.keyring());
        if self.names.lock().moves != moves {
            return Ok(());
        }
        let is_used = |key| scan.files.iter().any(|file| file.key == key && file.bytes > 0);
        let mut new = Keyring::clone(&old);
        // A damaged header may name any key, and somebody may repair it.
        new.retired.retain(|key| is_used(Some(key.id)) || is_used(None));
        new.may_have_plaintext &= is_used(None);
        if new.retired.len() == old.retired.len() && new.may_have_plaintext == old.may_have_plaintext {
            return Ok(());
        }
        scan.sync_directories()?;
        self.store(new)
    }
}

/// A copy must not take the space that commits need.
fn check_room(path: &Path, bytes: u64) -> Result<()> {
    let disk = DiskSpace::at(path)?;
    let after = DiskSpace { free: disk.free.saturating_sub(bytes), ..disk };
    if after.is_scarce() { Err(Error::DiskFull { op: "rewrite", path: path.to_owned() }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use encryption::MasterKeys;

    use super::*;
    use crate::vfs::read_file;

    fn layout(path: &Path) -> Option<Mode> {
        match path.to_str()? {
            "pages" => Some(Mode::Overwrite),
            "records" => Some(Mode::Append),
            _ => None,
        }
    }

    #[test]
    fn open_files_keep_what_is_written_between_the_steps_of_their_copies() {
        let (root, masters) = (tempfile::tempdir().unwrap(), MasterKeys::parse(&"07".repeat(32)).unwrap());
        let mount = || EncryptedDir::load_or_create(root.path(), layout, &masters, 0).unwrap().mount();
        let (dir, paths) = (mount(), ["pages", "records"].map(|name| root.path().join(name)));
        let [pages, records] = paths.each_ref().map(|path| RealVfs.create(path).unwrap());
        let (mut overwritten, mut appended, mut step) =
            (vec![0xff; 3 * STEP_BYTES], vec![0xff; STEP_BYTES], 0);
        pages.write_at(0, &overwritten).unwrap();
        records.write_at(0, &appended).unwrap();
        dir.rotate(masters.newest(), 1).unwrap();
        let mut write = |_: u64| -> ControlFlow<()> {
            step += 1_u8;
            for at in [0, STEP_BYTES - 1500, 2 * STEP_BYTES].map(|at| at + 613 * usize::from(step)) {
                pages.write_at(at as u64, &[step; 700]).unwrap();
                overwritten[at..at + 700].fill(step);
            }
            records.write_at(appended.len() as u64, &[step; 7]).unwrap();
            appended.extend([step; 7]);
            ControlFlow::Continue(())
        };
        dir.rewrite_files(&mut write).unwrap();
        assert!(write(0).is_continue());
        assert!(records.write_at(0, b"the keystream would repeat").is_err());
        assert!(mount().keyring().retired.is_empty());
        assert!(paths.map(|path| read_file(&RealVfs, &path).unwrap()) == [overwritten, appended]);
    }
}
