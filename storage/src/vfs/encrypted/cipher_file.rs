//! One encrypted file: a [`Header`], zeros up to 4,096 bytes, and the ciphertext, which is as long as the plaintext.

use std::io;
use std::path::{Path, PathBuf};

use encryption::{Cipher, DataKey, Header, Keyring, Mode, SECTOR_BYTES, Xts};
use parking_lot::Mutex;

use crate::vfs::{VfsFile, io_error, real};
use crate::{Error, Result};

/// The content begins here, so that pages stay aligned with the blocks of the device.
const START: u64 = 4096;
const SECTOR: u64 = SECTOR_BYTES as u64;
/// A longer write is encrypted in parts, to bound its memory.
const WRITE_BYTES: usize = 256 << 10;

struct CipherFile {
    file: Box<dyn VfsFile>,
    path: PathBuf,
    cipher: Cipher,
    /// Where the unused keystream of CTR begins. That is unknown after a failed write, and in a file that was opened: a crash may
    /// have cut off bytes that the device still has.
    unused_from: Mutex<Option<u64>>,
}

/// After an error there is no file.
pub(super) fn create(path: &Path, mode: Mode, key: &DataKey) -> Result<Box<dyn VfsFile>> {
    create_as(path, path, mode, key)
}

/// Creates a file at `path` that messages call `name`.
pub(super) fn create_as(path: &Path, name: &Path, mode: Mode, key: &DataKey) -> Result<Box<dyn VfsFile>> {
    let (file, header) = (real::create_as(path, name)?, Header::generate(mode, key));
    let mut bytes = header.encode();
    bytes.resize(START as usize, 0);
    file.write_at(0, &bytes).or_else(|error| real::remove(path).and(Err(error)))?;
    let (cipher, unused_from) = (header.cipher(key), Mutex::new(Some(0)));
    Ok(Box::new(CipherFile { file, path: name.to_owned(), cipher, unused_from }))
}

/// Opens an encrypted file or a plaintext one.
pub(super) fn open(path: &Path, mode: Mode, keyring: &Keyring) -> Result<Box<dyn VfsFile>> {
    let file = real::open(path)?;
    let Some(header) = read_header(&*file, path)? else {
        // Such a file grows only after its header is durable. The log would take the ciphertext for a torn first write.
        if mode == Mode::Overwrite && !keyring.may_have_plaintext && file.len()? > START {
            return Err(unreadable(path, encryption::Error::Damaged("encryption header")));
        }
        return Ok(file);
    };
    let cipher = header.cipher(keyring.find(header.key).map_err(|error| unreadable(path, error))?);
    Ok(Box::new(CipherFile { file, path: path.to_owned(), cipher, unused_from: Mutex::new(None) }))
}

/// Returns `None` for a plaintext file.
pub(super) fn read_header(file: &dyn VfsFile, path: &Path) -> Result<Option<Header>> {
    let mut bytes = [0; Header::BYTES];
    if file.read_at(0, &mut bytes)? < bytes.len() {
        return Ok(None);
    }
    Header::decode(&bytes).map_err(|error| unreadable(path, error))
}

pub(super) fn unreadable(path: &Path, error: encryption::Error) -> Error {
    match error {
        encryption::Error::Damaged(_) => Error::Corruption { path: path.to_owned(), what: error.to_string() },
        _ => io_error("decrypt", path, io::Error::other(error)),
    }
}

pub(super) fn not_an_append(path: &Path) -> Error {
    io_error("change", path, io::Error::other("this encrypted file can only be appended to, by its creator"))
}

impl CipherFile {
    /// Returns the bytes of the whole sectors that there were, and zeros the rest.
    fn read_sectors(&self, xts: &Xts, offset: u64, sectors: &mut [u8]) -> Result<usize> {
        let read = self.file.read_at(START + offset, sectors)? / SECTOR_BYTES * SECTOR_BYTES;
        xts.decrypt(offset, &mut sectors[..read]);
        sectors[read..].fill(0);
        Ok(read)
    }

    fn read_unaligned(&self, xts: &Xts, offset: u64, buf: &mut [u8]) -> Result<usize> {
        let (first, skipped, mut sectors) = sectors_around(offset, buf.len());
        let read = self.read_sectors(xts, first, &mut sectors)?.saturating_sub(skipped).min(buf.len());
        buf[..read].copy_from_slice(&sectors[skipped..skipped + read]);
        Ok(read)
    }

    /// The first and the last sector keep their other bytes. Those are safe in a power cut, because a sector is written whole.
    fn write_unaligned(&self, xts: &Xts, offset: u64, data: &[u8]) -> Result<()> {
        let (first, skipped, mut sectors) = sectors_around(offset, data.len());
        let (end, last) = (skipped + data.len(), sectors.len() - SECTOR_BYTES);
        if skipped > 0 {
            self.read_sectors(xts, first, &mut sectors[..SECTOR_BYTES])?;
        }
        if end < sectors.len() && (last > 0 || skipped == 0) {
            self.read_sectors(xts, first + last as u64, &mut sectors[last..])?;
        }
        sectors[skipped..end].copy_from_slice(data);
        xts.encrypt(first, &mut sectors);
        self.file.write_at(START + first, &sectors)
    }

    fn write_part(&self, offset: u64, data: &[u8]) -> Result<()> {
        let ctr = match &self.cipher {
            Cipher::Xts(xts) => return self.write_unaligned(xts, offset, data),
            Cipher::Ctr(ctr) => ctr,
        };
        let mut unused_from = self.unused_from.lock();
        unused_from.take_if(|from| *from == offset).ok_or_else(|| not_an_append(&self.path))?;
        self.file.write_at(START + offset, &ctr.applied(offset, data))?;
        *unused_from = Some(offset + data.len() as u64);
        Ok(())
    }

    /// Returns the first sector boundary from `offset` on, as a position on the disk.
    fn boundary(&self, offset: u64) -> Result<u64> {
        match self.cipher {
            Cipher::Xts(_) => Ok(START + offset.next_multiple_of(SECTOR)),
            Cipher::Ctr(_) => Err(not_an_append(&self.path)),
        }
    }
}

/// Returns the offset of the first sector, the bytes in it before `offset`, and a buffer for all sectors.
fn sectors_around(offset: u64, len: usize) -> (u64, usize, Vec<u8>) {
    let skipped = (offset % SECTOR) as usize;
    (offset - skipped as u64, skipped, vec![0; (skipped + len).next_multiple_of(SECTOR_BYTES)])
}

impl VfsFile for CipherFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize> {
        match &self.cipher {
            Cipher::Xts(xts) if offset.is_multiple_of(SECTOR) && buf.len().is_multiple_of(SECTOR_BYTES) => {
                self.read_sectors(xts, offset, buf)
            }
            Cipher::Xts(xts) => self.read_unaligned(xts, offset, buf),
            Cipher::Ctr(ctr) => {
                let read = self.file.read_at(offset.saturating_add(START), buf)?;
                ctr.apply(offset, &mut buf[..read]);
                Ok(read)
            }
        }
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> Result<()> {
        let mut parts = data.chunks(WRITE_BYTES).zip((offset..).step_by(WRITE_BYTES));
        parts.try_for_each(|(part, offset)| self.write_part(offset, part))
    }

    fn set_len(&self, len: u64) -> Result<()> {
        let end = self.boundary(len)?;
        self.file.set_len(end)?;
        self.write_at(len, &[0; SECTOR_BYTES][..(end - START - len) as usize])
    }

    fn allocate(&self, len: u64) -> Result<()> {
        self.file.allocate(self.boundary(len)?)
    }

    fn discard(&self, offset: u64, len: u64) -> Result<()> {
        let (from, to) = (self.boundary(offset)?, self.boundary((offset + len) / SECTOR * SECTOR)?);
        if from < to { self.file.discard(from, to - from) } else { Ok(()) }
    }

    fn len(&self) -> Result<u64> {
        let len = self.file.len()?.saturating_sub(START);
        Ok(if matches!(self.cipher, Cipher::Xts(_)) { len - len % SECTOR } else { len })
    }

    fn sync_data(&self) -> Result<()> {
        self.file.sync_data()
    }
}
