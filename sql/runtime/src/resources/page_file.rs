//! A temporary file whose pages are appended once and read in any order.

use super::encrypted_spill::encrypts_spills;
use super::error::{from_df, of_file};
use datafusion::execution::disk_manager::DiskManager;
use datafusion::execution::spill_file::{SpillFile, SpillWriter};
use encryption::Ctr;
use parking_lot::Mutex;
use sql_types::{Result, SqlError};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// `encrypted_spill` leaves a file with this description alone. A page file is read by its path, and so encrypts itself.
pub(super) const DESCRIPTION: &str = "storing rows";

/// The file is removed when this is dropped.
pub struct PageFile {
    reader: File,
    writer: Mutex<Box<dyn SpillWriter>>,
    file: Arc<dyn SpillFile>,
    cipher: Option<Box<Ctr>>,
}

/// Where the bytes of a page lie in its file.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    offset: u64,
    length: usize,
}

impl PageFile {
    pub fn create(disk: &Arc<DiskManager>) -> Result<PageFile> {
        let file = disk.create_tmp_file(DESCRIPTION).map_err(from_df)?;
        let path = file.path().ok_or_else(|| SqlError::internal("a temporary file without a path"))?;
        let reader = File::open(path).map_err(|error| of_file(&error))?;
        let cipher = encrypts_spills().then(|| Box::new(Ctr::ephemeral()));
        Ok(PageFile { reader, writer: Mutex::new(file.open_writer().map_err(from_df)?), file, cipher })
    }

    /// Fails with 53400 or 53100 beyond the limits of temporary files. The file stays usable after that.
    pub fn append(&self, page: &[u8]) -> Result<Extent> {
        let mut writer = self.writer.lock();
        let offset = self.reader.metadata().map_err(|error| of_file(&error))?.len();
        let encrypted = self.cipher.as_ref().map(|cipher| cipher.applied(offset, page));
        let page = encrypted.as_deref().unwrap_or(page);
        writer.write_all(page).and_then(|()| writer.flush()).map_err(|error| of_file(&error))?;
        Ok(Extent { offset, length: page.len() })
    }

    pub fn read(&self, extent: Extent) -> Result<Vec<u8>> {
        let mut page = vec![0; extent.length];
        self.reader.read_exact_at(&mut page, extent.offset).map_err(|error| of_file(&error))?;
        if let Some(cipher) = &self.cipher {
            cipher.apply(extent.offset, &mut page);
        }
        Ok(page)
    }

    pub fn bytes(&self) -> u64 {
        self.file.size().unwrap_or(0)
    }
}
