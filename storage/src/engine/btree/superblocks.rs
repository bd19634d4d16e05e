//! Superblocks: the switch from one durable tree to the next, and recovery of the last one after a crash.
//!
//! A checkpoint syncs its pages, then writes and syncs the first superblock, then the second. At every point in time one of the
//! two is whole, and names a tree whose pages are on the disk and are not written again (`free`). At rest both name the same
//! tree: a damaged one is repaired from its twin. If they took turns instead, a flipped bit would silently bring back the
//! checkpoint before, for which the log is gone.

use std::path::Path;

use super::BtreeOptions;
use super::cache::Cache;
use super::format::{self, Extent, FIRST_PAGE, Manifest, SUPERBLOCK_BYTES, SUPERBLOCKS, Superblock, VERSION};
use super::leaf::Leaf;
use super::node::{Child, Link, Node};
use super::pages::{Pages, corruption};
use crate::vfs::{self, Vfs, VfsFile};
use crate::{Error, Result};

pub(super) const FILE: &str = "pages";

/// Opens the file in `dir`, or makes one with empty trees. Returns its manifest, and where that lies.
pub(super) fn open(vfs: &dyn Vfs, dir: &Path, options: &BtreeOptions) -> Result<(Pages, Manifest, Extent)> {
    vfs.create_dir_all(dir)?;
    let (lock, path) = (vfs.lock(&dir.join("LOCK"))?, dir.join(FILE));
    if !vfs.exists(&path)? {
        vfs::replace_file(vfs, &path, &empty_file(options.page_bytes)?)?;
    }
    let file = vfs.open(&path)?;
    // What a killed process has left may not be on the disk yet, and from now on it counts as durable.
    file.sync_data()?;
    vfs.sync_dir(dir)?;
    vfs.sync_dir(dir.parent().unwrap_or(dir))?;
    let found = [read(&*file, SUPERBLOCKS[0])?, read(&*file, SUPERBLOCKS[1])?];
    let newest = newest(&path, found)?;
    let pages = Pages::new(file, path, lock, newest.page_bytes as usize, Cache::new(options.cache_bytes));
    let manifest = Manifest::decode(&pages.read(&newest.manifest)?);
    let manifest = manifest.ok_or_else(|| pages.damaged(newest.manifest.page, "is no manifest"))?;
    for (offset, _) in SUPERBLOCKS.into_iter().zip(found).filter(|(_, found)| *found != Some(newest)) {
        pages.write(offset, &newest.encode())?;
        pages.sync()?;
    }
    Ok((pages, manifest, newest.manifest))
}

/// Makes the trees of a manifest the durable ones. All their pages have been written.
pub(super) fn commit(pages: &Pages, manifest: Extent) -> Result<()> {
    let superblock = Superblock { version: VERSION, page_bytes: pages.page_bytes as u32, manifest }.encode();
    pages.sync()?;
    SUPERBLOCKS.into_iter().try_for_each(|offset| {
        pages.write(offset, &superblock)?;
        pages.sync()
    })
}

fn read(file: &dyn VfsFile, offset: u64) -> Result<Option<Superblock>> {
    let mut bytes = [0; SUPERBLOCK_BYTES];
    file.read_at(offset, &mut bytes)?;
    Ok(Superblock::decode(&bytes))
}

fn newest(path: &Path, found: [Option<Superblock>; 2]) -> Result<Superblock> {
    let sound = found.into_iter().flatten();
    if let Some(found) = sound.clone().map(|superblock| superblock.version).find(|found| *found > VERSION) {
        return Err(Error::NewerFormat { path: path.to_owned(), found, supported: VERSION });
    }
    let newest = sound.filter(|it| is_page_size(it.page_bytes as usize)).max_by_key(|it| it.manifest.birth);
    let [first, second] = SUPERBLOCKS;
    let newest = newest.ok_or_else(|| {
        corruption(path, format!("the superblocks at offset {first} and {second} are damaged"))
    })?;
    for (offset, _) in SUPERBLOCKS.into_iter().zip(found).filter(|(_, found)| found.is_none()) {
        tracing::warn!(file = %path.display(), offset, "a superblock is damaged and is repaired from the second copy");
    }
    Ok(newest)
}

fn is_page_size(bytes: usize) -> bool {
    bytes.is_power_of_two() && (256..=65_536).contains(&bytes)
}

/// An empty leaf for each space, and the manifest.
fn empty_file(page_bytes: usize) -> Result<Vec<u8>> {
    if !is_page_size(page_bytes) {
        return Err(Error::Malformed { what: "page size" });
    }
    let mut file = vec![0; FIRST_PAGE as usize + 3 * page_bytes];
    let mut place = |page: usize, bytes: &[u8]| {
        file[FIRST_PAGE as usize + page * page_bytes..][..bytes.len()].copy_from_slice(bytes);
        Extent::of(page as u64, 0, bytes)
    };
    let leaf = Node::Leaf(Leaf::empty());
    let roots = [0, 1].map(|page| Child {
        link: Link::Stored(place(page, &format::encode_node(&leaf))),
        summary: leaf.summary(),
    });
    let manifest = place(2, &Manifest { roots, states: vec![], pages: 2, free: vec![] }.encode());
    let superblock = Superblock { version: VERSION, page_bytes: page_bytes as u32, manifest }.encode();
    for offset in SUPERBLOCKS {
        file[offset as usize..][..SUPERBLOCK_BYTES].copy_from_slice(&superblock);
    }
    Ok(file)
}
