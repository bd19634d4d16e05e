//! A file that is not as it was written is rejected, with its name and the place; never is it read as something else.

use std::path::Path;

use storage::Error;
use storage::engine::Engine;
use storage::engine::btree::BtreeOptions;
use storage::vfs::{SimVfs, Vfs, read_file};
use xxhash_rust::xxh3::xxh3_64;

use crate::run::{FILE, Model, Run, open};

const OPTIONS: BtreeOptions = BtreeOptions { cache_bytes: 1 << 20, dirty_bytes: 1 << 20, page_bytes: 256 };

/// A run whose last step was a checkpoint, and what that holds.
fn finished(seed: u64) -> (Run, Model) {
    let mut run = Run::new(seed);
    run.steps(150).unwrap();
    run.checkpoint().unwrap();
    let contents = Model::of(&run.engine.snapshot()).unwrap();
    (run, contents)
}

fn read_all(vfs: &SimVfs) -> storage::Result<Model> {
    Model::of(&open(vfs, &OPTIONS)?.snapshot())
}

/// The offset that an error names.
fn reported_offset(error: &Error) -> u64 {
    let Error::Corruption { path, what } = error else { panic!("{error}") };
    assert_eq!(path, Path::new(FILE));
    what.split_once("offset ").unwrap().1.split(' ').next().unwrap().parse().unwrap()
}

#[test]
fn flipped_bytes() {
    let mut rejected = 0;
    for seed in 0..crate::cases("PHANTOM_RUNS", 2) {
        let (run, contents) = finished(seed);
        let len = run.vfs.open(Path::new(FILE)).unwrap().len().unwrap();
        for offset in (0..len).step_by((len as usize / 500) | 1) {
            let vfs = run.vfs.power_cut();
            assert!(vfs.flip(Path::new(FILE), offset, 1 << (offset % 8)));
            match read_all(&vfs) {
                Ok(found) => {
                    assert!(found == contents, "seed {seed}: byte {offset} has changed the contents")
                }
                Err(error) => {
                    let extent =
                        reported_offset(&error)..reported_offset(&error) + 16 * run.options.page_bytes as u64;
                    assert!(extent.contains(&offset), "byte {offset}: {error}");
                    rejected += 1;
                }
            }
        }
    }
    assert!(rejected > 50, "{rejected}");
}

#[test]
fn a_superblock_is_repaired_from_its_twin() {
    let (run, contents) = finished(1);
    let vfs = run.vfs.power_cut();
    for offset in [20, 4096 + 20, 511, 4096] {
        vfs.flip(Path::new(FILE), offset, 4);
        assert!(read_all(&vfs).unwrap() == contents);
    }
    assert!([20, 4096 + 20].into_iter().all(|offset| vfs.flip(Path::new(FILE), offset, 4)));
    assert_eq!(reported_offset(&read_all(&vfs).err().unwrap()), 0);
}

/// The pages of before are sound in themselves.
#[test]
fn lost_writes_and_a_lost_end() {
    let (mut run, _) = finished(1);
    let before = read_file(&run.vfs, Path::new(FILE)).unwrap();
    run.steps(150).unwrap();
    run.checkpoint().unwrap();
    let vfs = run.vfs.power_cut();
    vfs.open(Path::new(FILE)).unwrap().write_at(8192, &before[8192..]).unwrap();
    assert!(reported_offset(&read_all(&vfs).err().unwrap()) >= 8192);
    for len in [0, 100, 8192, 8500] {
        let vfs = run.vfs.power_cut();
        vfs.open(Path::new(FILE)).unwrap().set_len(len).unwrap();
        reported_offset(&read_all(&vfs).err().unwrap());
    }
}

#[test]
fn a_file_in_use_or_of_a_newer_version_is_rejected() {
    let vfs = SimVfs::new(1);
    let snapshot = open(&vfs, &OPTIONS).unwrap().snapshot();
    assert!(matches!(open(&vfs, &OPTIONS), Err(Error::InUse { .. })));
    drop(snapshot);
    let mut superblock = read_file(&vfs, Path::new(FILE)).unwrap()[..504].to_vec();
    superblock[8] = 2;
    superblock.extend(xxh3_64(&superblock).to_le_bytes());
    vfs.open(Path::new(FILE)).unwrap().write_at(0, &superblock).unwrap();
    assert!(matches!(open(&vfs, &OPTIONS), Err(Error::NewerFormat { found: 2, supported: 1, .. })));
}
