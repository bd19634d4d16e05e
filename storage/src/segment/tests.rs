use std::path::Path;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryViewArray, BooleanArray, FixedSizeBinaryArray, Float64Array, Int16Array, Int64Array,
    StringViewArray, UInt32Array,
};
use arrow::compute::concat;

use super::contents::Extent;
use super::*;
use crate::Error;
use crate::vfs::{RealVfs, Vfs, read_file};

fn id(number: usize) -> ColumnId {
    ColumnId { number: number as u32, version: 7 }
}

fn written(path: &Path, arrays: &[ArrayRef]) -> Contents {
    let column = |(at, array): (usize, &ArrayRef)| {
        // Batches of another size than those that are read.
        let batches = vec![array.slice(0, 3), array.slice(3, array.len() - 3)];
        NewColumn { id: id(at), format: 0, ascending: at == 0, batches }
    };
    write(&RealVfs, path, &arrays.iter().enumerate().map(column).collect::<Vec<_>>()).unwrap()
}

fn of_every_type(rows: u64) -> Vec<ArrayRef> {
    let all = || (0..rows).map(|row| (row % 7 != 1).then_some(row));
    let uuids = all().map(|row| row.map(|row| u128::from(row).to_be_bytes()));
    vec![
        Arc::new(BinaryViewArray::from_iter_values((0..rows).map(u64::to_be_bytes))),
        Arc::new(Int16Array::from_iter(all().map(|row| row.map(|row| row as i16 % 100 - 50)))),
        Arc::new(Int64Array::from_iter((0..rows).map(|row| if row < 9 { i64::MIN } else { i64::MAX }))),
        Arc::new(UInt32Array::from_iter(all().map(|row| row.map(|row| u32::MAX - row as u32)))),
        Arc::new(Float64Array::from_iter(
            all().map(|row| row.map(|row| [0.0, -0.0, f64::NAN][row as usize % 3])),
        )),
        Arc::new(BooleanArray::from_iter(all().map(|row| row.map(|row| row % 2 == 0)))),
        Arc::new(StringViewArray::from_iter(all().map(|row| row.map(|row| format!("é{row:0>90}"))))),
        Arc::new(FixedSizeBinaryArray::try_from_sparse_iter_with_size(uuids, 16).unwrap()),
        Arc::new(StringViewArray::from_iter((0..rows).map(|_| None::<&str>))),
    ]
}

#[test]
fn every_type_reads_back_and_has_its_bounds() {
    let dir = tempfile::tempdir().unwrap();
    let (path, arrays) = (dir.path().join("s"), of_every_type(20_000));
    let contents = written(&path, &arrays);
    assert_eq!((contents.rows, contents.bytes()), (20_000, std::fs::metadata(&path).unwrap().len()));
    for (at, array) in arrays.iter().enumerate() {
        let batches = read_column(&RealVfs, &path, &contents, id(at)).unwrap();
        assert_eq!(batches.iter().map(|batch| batch.len()).collect::<Vec<_>>(), [8192, 8192, 3616]);
        assert_eq!(
            &concat(&batches.iter().map(|batch| &**batch).collect::<Vec<_>>()).unwrap(),
            array,
            "{at}"
        );
    }
    let zone = |at| contents.chunk(id(at)).unwrap().zone.clone();
    assert_eq!((zone(1), zone(2)), (Zone::Integers(-50, 49), Zone::Integers(i64::MIN, i64::MAX)));
    assert_eq!((zone(4), zone(8)), (Zone::Unknown, Zone::Unknown));
    let cut = |last: &str| format!("é{}{last}", "0".repeat(29)).into_bytes();
    assert_eq!(zone(6), Zone::Bytes(cut("0"), cut("1")));
    assert!(contents.chunk(ColumnId { version: 8, ..id(1) }).is_none());
}

#[test]
fn a_flipped_byte_is_reported_with_its_offset_or_is_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let (path, arrays) = (dir.path().join("s"), of_every_type(20));
    let contents = written(&path, &arrays);
    let (bytes, file) = (read_file(&RealVfs, &path).unwrap(), RealVfs.open(&path).unwrap());
    // The first four are Parquet's magic number, which nobody reads.
    for at in (4..bytes.len()).step_by(5) {
        file.write_at(at as u64, &[bytes[at] ^ 0x10]).unwrap();
        let mut detected = 0;
        for (column, array) in arrays.iter().enumerate() {
            match read_column(&RealVfs, &path, &contents, id(column)) {
                Ok(batches) => assert_eq!(&batches[0], array),
                Err(Error::Corruption { path: of, what }) if of == path && what.contains("at offset") => {
                    detected += 1
                }
                Err(other) => panic!("{other}"),
            }
        }
        assert!(detected > 0, "byte {at}");
        file.write_at(at as u64, &bytes[at..=at]).unwrap();
    }
}

#[test]
fn contents_are_the_documented_picture() {
    let chunk = |number, zone| Chunk {
        id: id(number),
        format: 3,
        nulls: 1,
        zone,
        extent: Extent { offset: 4, len: 5, crc: 6 },
    };
    let chunks = vec![chunk(0, Zone::Integers(1, 2)), chunk(9, Zone::Bytes(b"a".to_vec(), b"bc".to_vec()))];
    let contents = Contents { rows: 200, footer: Extent { offset: 10, len: 11, crc: 12 }, chunks };
    let mut bytes = vec![];
    contents.pack(&mut bytes);
    let picture = [
        &[0xC8, 1, 10, 11, 12, 2][..],
        &[0, 7, 3, 1, 4, 5, 6, 1, 1, 2],
        &[9, 7, 3, 1, 4, 5, 6, 2],
        b"\x01a\x02bc",
    ];
    assert_eq!(bytes, picture.concat());
    assert_eq!(Unpacker(&bytes).contents(), Some(contents));
    assert!((0..bytes.len()).all(|len| Unpacker(&bytes[..len]).contents().is_none()));
}
