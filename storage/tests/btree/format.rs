//! A file, decoded by the picture in `engine/btree/format.rs` and by nothing of the engine.

use std::path::Path;

use storage::engine::btree::BtreeOptions;
use storage::engine::{ApplyState, Engine, RangeId, Space, WriteBatch};
use storage::vfs::{SimVfs, read_file};
use xxhash_rust::xxh3::xxh3_64;

use crate::run::{FILE, open, version, version_key};

const PAGE: usize = 256;

struct Reader<'f> {
    file: &'f [u8],
    rest: &'f [u8],
}

impl<'f> Reader<'f> {
    fn bytes(&mut self, len: usize) -> &'f [u8] {
        self.rest.split_off(..len).unwrap()
    }

    fn number(&mut self, len: usize) -> u64 {
        self.bytes(len).iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    fn longs<const N: usize>(&mut self) -> [u64; N] {
        [(); N].map(|()| self.number(8))
    }

    /// Its first page and birth, and a reader of its bytes.
    fn extent(&mut self) -> ([u64; 2], Reader<'f>) {
        let (page, len, [birth, checksum]) = (self.number(8), self.number(4) as usize, self.longs());
        let (bytes, filling) =
            self.file[8192 + page as usize * PAGE..][..len.next_multiple_of(PAGE)].split_at(len);
        assert_eq!(xxh3_64(bytes), checksum);
        assert!(filling.iter().all(|byte| *byte == 0));
        ([page, birth], Reader { file: self.file, rest: bytes })
    }

    fn child(&mut self, page_and_birth: [u64; 2], summary: [u64; 3]) -> Reader<'f> {
        let (place, node) = self.extent();
        assert_eq!((place, self.longs()), (page_and_birth, summary));
        node
    }

    fn strings(&mut self) -> Vec<&'f [u8]> {
        let ends: Vec<usize> = (0..self.number(4)).map(|_| self.number(4) as usize).collect();
        let mut start = 0;
        ends.into_iter().map(|end| self.bytes(end - std::mem::replace(&mut start, end))).collect()
    }

    fn leaf(&mut self, keys: &[&[u8]], values: &[&[u8]], overflows: u64) {
        assert_eq!(self.number(1), 0);
        assert_eq!(self.strings(), keys);
        assert_eq!(self.strings(), values);
        assert_eq!(self.number(4), overflows);
    }
}

#[test]
fn the_file_is_the_documented_picture() {
    let (vfs, mut batch) = (SimVfs::new(1), WriteBatch::new());
    let engine = open(&vfs, &BtreeOptions { page_bytes: PAGE, ..BtreeOptions::within(1 << 20) }).unwrap();
    let (marker_key, marker) = (version_key(1, 40), version(None));
    batch.put(Space::Data, &marker_key, &marker);
    batch.put(Space::Intent, b"ant", &[1; 128]);
    batch.put(Space::Intent, b"ape", &[2; 128]);
    batch.put(Space::Intent, b"bee", &[3; 300]);
    engine.apply(&[(RangeId(5), &batch, ApplyState { applied: 9, term: 2 })]).unwrap();
    engine.checkpoint().unwrap();
    let file = read_file(&vfs, Path::new(FILE)).unwrap();
    assert_eq!(file.len(), 8192 + 10 * PAGE);
    assert_eq!(file[..512], file[4096..4096 + 512]);

    let mut superblock = Reader { file: &file, rest: &file[..512] };
    assert_eq!(superblock.bytes(16), b"PHBTREE\0\x01\0\0\0\0\x01\0\0");
    // The iteration was change 1, and writing its nodes change 2. Pages 0 to 2 were those of the empty engine.
    let (place, mut manifest) = superblock.extent();
    assert_eq!(place, [9, 2]);
    assert_eq!(superblock.bytes(460), [0; 460]);
    assert_eq!(superblock.number(8), xxh3_64(&file[..504]));

    let mut data = manifest.child([3, 2], [13 + 9, 0, 40]);
    let mut intent = manifest.child([8, 2], [9 + 128 + 128 + 300, 1, u64::MAX]);
    assert_eq!((manifest.number(4), manifest.longs()), (1, [5, 9, 2]));
    assert_eq!((manifest.number(8), manifest.number(4), manifest.longs()), (9, 1, [0, 3]));
    data.leaf(&[&marker_key], &[&marker], 0);

    assert_eq!((intent.number(1), intent.strings()), (1, vec![&b"ap"[..]]));
    let mut left = intent.child([4, 2], [3 + 128, 0, u64::MAX]);
    let mut right = intent.child([7, 2], [6 + 128 + 300, 1, u64::MAX]);
    left.leaf(&[b"ant"], &[&[1; 128]], 0);
    right.leaf(&[b"ape", b"bee"], &[&[2; 128], &[]], 1);
    assert_eq!(right.number(4), 1);
    let (place, overflow) = right.extent();
    assert_eq!((place, overflow.rest), ([5, 2], &[3; 300][..]));
    assert!([superblock, manifest, data, intent, left, right].iter().all(|part| part.rest.is_empty()));
}
