//! The file of pages behind its cache. No byte is handed out before its checksum was compared.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use xxhash_rust::xxh3::xxh3_64;

use super::cache::{Cache, Cached};
use super::format::{self, Extent, FIRST_PAGE};
use super::leaf::{Leaf, Overflow};
use super::node::{Child, Link, Node};
use crate::engine::{ReadMode, Value};
use crate::vfs::{DirLock, VfsFile};
use crate::{Error, Result};

pub(super) struct Pages {
    file: Box<dyn VfsFile>,
    path: PathBuf,
    pub(super) page_bytes: usize,
    pub(super) cache: Cache,
    /// A sync has failed: nobody knows which of the pages before it are on the disk.
    is_broken: AtomicBool,
    /// Snapshots read the file after the engine is gone.
    _lock: DirLock,
}

impl Pages {
    pub(super) fn new(
        file: Box<dyn VfsFile>,
        path: PathBuf,
        lock: DirLock,
        page_bytes: usize,
        cache: Cache,
    ) -> Pages {
        Pages { file, path, page_bytes, cache, is_broken: AtomicBool::new(false), _lock: lock }
    }

    pub(super) fn offset(&self, page: u64) -> u64 {
        FIRST_PAGE + page * self.page_bytes as u64
    }

    pub(super) fn node(&self, child: &Child, mode: ReadMode) -> Result<Arc<Node>> {
        let extent = match &child.link {
            Link::Dirty(node) => return Ok(node.clone()),
            Link::Stored(extent) => extent,
        };
        if let Some(Cached::Node(node)) = self.cache.get(extent.page) {
            return Ok(node);
        }
        may_wait(mode)?;
        let node = Arc::new(self.read_node(extent)?);
        self.cache.insert(extent.page, Cached::Node(node.clone()));
        Ok(node)
    }

    /// The value of an entry, if it is not in the leaf.
    pub(super) fn overflow(&self, leaf: &Leaf, at: usize, mode: ReadMode) -> Result<Option<Value>> {
        let extent = match leaf.overflow(at) {
            None => return Ok(None),
            Some(Overflow::Dirty(value)) => return Ok(Some(value.clone())),
            Some(Overflow::Stored(extent)) => extent,
        };
        if let Some(Cached::Value(value)) = self.cache.get(extent.page) {
            return Ok(Some(value));
        }
        may_wait(mode)?;
        let value = Value::from(self.read(extent)?);
        self.cache.insert(extent.page, Cached::Value(value.clone()));
        Ok(Some(value))
    }

    /// Bypasses the cache.
    pub(super) fn read_node(&self, extent: &Extent) -> Result<Node> {
        format::decode_node(&self.read(extent)?).ok_or_else(|| self.damaged(extent.page, "is no node"))
    }

    /// Bypasses the cache.
    pub(super) fn read(&self, extent: &Extent) -> Result<Vec<u8>> {
        let mut bytes = vec![0; extent.bytes as usize];
        if self.file.read_at(self.offset(extent.page), &mut bytes)? < bytes.len() {
            return Err(self.damaged(extent.page, "is cut short"));
        }
        if xxh3_64(&bytes) != extent.checksum {
            return Err(self.damaged(extent.page, "has a wrong checksum"));
        }
        Ok(bytes)
    }

    pub(super) fn write(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        if self.is_broken.load(SeqCst) {
            let path = self.path.display();
            return Err(Error::Engine(format!("\"{path}\" takes no more writes after a failed fsync")));
        }
        self.file.write_at(offset, bytes)
    }

    pub(super) fn sync(&self) -> Result<()> {
        self.file.sync_data().inspect_err(|_| self.is_broken.store(true, SeqCst))
    }

    /// Cuts off what lies behind the first `pages`, if that is an eighth of the file: less would soon be needed again.
    pub(super) fn trim(&self, pages: u64) -> Result<()> {
        let (len, needed) = (self.file.len()?, self.offset(pages));
        if needed < len - len / 8 { self.file.set_len(needed) } else { Ok(()) }
    }

    pub(super) fn discard(&self, first: u64, count: u64) -> Result<()> {
        self.file.discard(self.offset(first), count * self.page_bytes as u64)
    }

    pub(super) fn damaged(&self, page: u64, what: &str) -> Error {
        corruption(&self.path, format!("the page at offset {} {what}", self.offset(page)))
    }
}

pub(super) fn corruption(path: &Path, what: String) -> Error {
    Error::Corruption { path: path.to_owned(), what }
}

pub(super) fn may_wait(mode: ReadMode) -> Result<()> {
    match mode {
        ReadMode::Block => Ok(()),
        ReadMode::CacheOnly => Err(Error::WouldBlock),
    }
}
