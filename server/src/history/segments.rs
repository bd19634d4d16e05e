//! A ring of records: the files `history/NAME.NUMBER`, each of about 1 MiB. The oldest file goes when they are too large together.
//!
//! | Bytes of a record | Content |
//! |---|---|
//! | 4 | the length of the message, u32 LE |
//! | 4 | CRC-32C of the message, u32 LE |
//! | length | a `Record` of `history.proto` |
//!
//! The files are never synced. A file is read up to its first damaged record; a restart or a failed write begins a new one.

use cluster::proto::history::{Page, Record};
use prost::Message;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use storage::vfs::{RealVfs, Vfs, VfsFile, read_file, unless_gone};

const SEGMENT_BYTES: u64 = 1 << 20;
/// Every start of the node adds one, however small.
const MAX_SEGMENTS: usize = 256;

pub(super) struct Ring {
    dir: PathBuf,
    name: &'static str,
    max_bytes: u64,
    segments: BTreeMap<u64, Segment>,
    /// Whether the last segment is this process's own, and whole.
    is_open: bool,
    /// That segment, once it has bytes. Only its creator can append to an encrypted file.
    file: Option<Box<dyn VfsFile>>,
}

#[derive(Default)]
struct Segment {
    bytes: u64,
    /// The first and the last time in it, once they are known.
    times: std::cell::Cell<Option<(i64, i64)>>,
}

impl Segment {
    fn add_time(&self, time: i64) {
        self.times.set(Some(
            self.times.get().map_or((time, time), |(first, last)| (first.min(time), last.max(time))),
        ));
    }
}

impl Ring {
    pub(super) fn new(dir: PathBuf, name: &'static str, max_bytes: u64) -> Ring {
        let segment = |entry: fs::DirEntry| {
            let number = entry.file_name().to_str()?.strip_prefix(name)?.strip_prefix('.')?.parse().ok()?;
            Some((number, Segment { bytes: entry.metadata().ok()?.len(), ..Segment::default() }))
        };
        let segments = fs::read_dir(&dir).into_iter().flatten().flatten().filter_map(segment).collect();
        Ring { dir, name, max_bytes, segments, is_open: false, file: None }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{}.{number:08}", self.name))
    }

    pub(super) fn append<'r>(&mut self, records: impl Iterator<Item = &'r Record>) -> io::Result<()> {
        let mut records = records.peekable();
        while records.peek().is_some() {
            let number = self.open()?;
            let (path, segment, mut bytes) =
                (self.path(number), self.segments.entry(number).or_default(), vec![]);
            while let Some(record) = records.next_if(|_| segment.bytes + (bytes.len() as u64) < SEGMENT_BYTES)
            {
                let message = record.encode_to_vec();
                bytes.extend(
                    [message.len() as u32, crc32c::crc32c(&message)].into_iter().flat_map(u32::to_le_bytes),
                );
                bytes.extend(message);
                segment.add_time(record.time);
            }
            if let Err(error) = write(&mut self.file, &path, segment.bytes, &bytes) {
                // An empty segment is tried again: a full disk must not push the old ones out.
                self.is_open = segment.bytes == 0;
                if self.is_open {
                    drop(RealVfs.remove(&path));
                }
                return Err(io::Error::other(error));
            }
            segment.bytes += bytes.len() as u64;
        }
        Ok(())
    }

    /// The number of the segment to write to.
    fn open(&mut self) -> io::Result<u64> {
        let (last, bytes) =
            self.segments.last_key_value().map_or((0, 0), |(number, last)| (*number, last.bytes));
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        if self.is_open && bytes < SEGMENT_BYTES && (bytes == 0 || self.path(last).exists()) {
            return Ok(last);
        }
        while (self.segments.len() >= MAX_SEGMENTS
            || self.segments.values().map(|it| it.bytes).sum::<u64>() + SEGMENT_BYTES > self.max_bytes)
            && let Some((oldest, _)) = self.segments.pop_first()
        {
            or_empty(RealVfs.remove(&self.path(oldest)))?;
        }
        (self.is_open, self.file) = (true, None);
        Ok(last.saturating_add(1))
    }

    /// The records with these times of the first segment, from number `from` on, that may have any.
    pub(super) fn page(&self, times: &Range<i64>, from: u64) -> io::Result<Page> {
        let may_have = |segment: &Segment| {
            segment.times.get().is_none_or(|(first, last)| first < times.end && last >= times.start)
        };
        let mut wanted = self.segments.range(from..).filter(|(_, segment)| may_have(segment));
        let Some((number, segment)) = wanted.next() else { return Ok(Page::default()) };
        let bytes = or_empty(read_file(&RealVfs, &self.path(*number)))?;
        let mut rest = &bytes[..];
        let all = std::iter::from_fn(|| decode(&mut rest)).inspect(|record| segment.add_time(record.time));
        let records = all.filter(|record| times.contains(&record.time)).collect();
        Ok(Page { records, next: wanted.next().map(|(number, _)| *number), ..Page::default() })
    }
}

/// Creates the file unless it is open, and closes it after an error.
fn write(open: &mut Option<Box<dyn VfsFile>>, path: &Path, offset: u64, bytes: &[u8]) -> storage::Result<()> {
    let file = open.take().map_or_else(|| RealVfs.create(path), Ok)?;
    file.write_at(offset, bytes)?;
    *open = Some(file);
    Ok(())
}

/// An operator may delete the files.
fn or_empty<T: Default>(result: storage::Result<T>) -> io::Result<T> {
    unless_gone(result).map_err(io::Error::other)
}

fn decode(bytes: &mut &[u8]) -> Option<Record> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (message, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *bytes = rest;
    // A crash can leave zeros, which pass the checksum.
    let is_intact = !message.is_empty() && crc32c::crc32c(message) == u32::from_le_bytes(*checksum);
    is_intact.then(|| Record::decode(message).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::proto::history::{LogLine, record::Body};

    fn records(times: Range<i64>) -> Vec<Record> {
        let body = Some(Body::LogLine(LogLine { message: "x".repeat(10_000), ..LogLine::default() }));
        times.map(|time| Record { time, body: body.clone(), ..Record::default() }).collect()
    }

    fn times(ring: &Ring, wanted: Range<i64>) -> Vec<i64> {
        let (mut all, mut next) = (vec![], Some(0));
        while let Some(from) = next {
            let page = ring.page(&wanted, from).unwrap();
            all.extend(page.records.iter().map(|record| record.time));
            next = page.next;
        }
        all
    }

    #[test]
    fn the_oldest_records_go_and_the_size_holds() {
        let dir = tempfile::tempdir().unwrap();
        let mut ring = Ring::new(dir.path().into(), "log", 4 << 20);
        ring.append(records(0..1000).iter()).unwrap();
        let kept = times(&ring, 0..1000);
        assert!(kept.len() > 200 && kept.iter().copied().eq(kept[0]..1000), "{kept:?}");
        let bytes: u64 =
            fs::read_dir(dir.path()).unwrap().map(|it| it.unwrap().metadata().unwrap().len()).sum();
        assert!(bytes <= 4 << 20);
        assert_eq!(times(&Ring::new(dir.path().into(), "log", 4 << 20), 900..903), [900, 901, 902]);
    }

    #[test]
    fn a_torn_end_hides_nothing_that_is_written_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let mut ring = Ring::new(dir.path().into(), "log", 4 << 20);
        ring.append(records(0..3).iter()).unwrap();
        RealVfs.open(&ring.path(1)).unwrap().set_len(25_000).unwrap();
        let mut ring = Ring::new(dir.path().into(), "log", 4 << 20);
        ring.append(records(3..5).iter()).unwrap();
        assert_eq!(times(&ring, 0..9), [0, 1, 3, 4]);
    }
}
