//! A hash of each table: over all columns of all rows, in whatever order they come.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};

use launcher::wire::{Target, Wire, WireError, frontend};

use super::schedule::{Timestamp, connect, rows};

/// Signature, flags and length of the extension: they come in one message with the first row of a binary COPY.
const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const COPY_TRAILER: &[u8] = b"\xff\xff";
/// Connections that read at once, at most.
const READERS: usize = 4;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Hash {
    rows: u64,
    /// Of the rows' hashes. Unlike with XOR, two equal rows do not cancel each other.
    sum: u64,
}

impl Hash {
    /// Takes in a message of a binary COPY, which holds one row at most.
    fn add(&mut self, message: &[u8]) {
        let row = message.strip_prefix(COPY_HEADER).unwrap_or(message);
        if row.is_empty() || row == COPY_TRAILER {
            return;
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(row);
        self.rows += 1;
        self.sum = self.sum.wrapping_add(hasher.finish());
    }
}

/// The tables of the schema `public`, by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hashes(BTreeMap<String, Hash>);

impl Hashes {
    /// Of a server on which nobody writes.
    pub(super) fn now(target: &Target) -> Result<Hashes, String> {
        Hashes::read(target, "BEGIN READ ONLY")
    }

    pub(super) fn at(target: &Target, instant: &Timestamp) -> Result<Hashes, String> {
        Hashes::read(target, &format!("BEGIN READ ONLY AS OF SYSTEM TIME {}", instant.literal()))
    }

    fn read(target: &Target, begin: &str) -> Result<Hashes, String> {
        let open = || -> Result<Wire, String> {
            let mut wire = connect(target)?;
            rows(&mut wire, begin)?;
            Ok(wire)
        };
        let sql = "SELECT quote_ident(tablename) FROM pg_tables WHERE schemaname = 'public' ORDER BY 1";
        let tables: Vec<String> = rows(&mut open()?, sql)?.into_iter().flatten().flatten().collect();
        let next = AtomicUsize::new(0);
        let reader = || -> Result<Vec<(String, Hash)>, String> {
            let mut wire = open()?;
            let mine = std::iter::from_fn(|| tables.get(next.fetch_add(1, Ordering::Relaxed)));
            mine.map(|table| match hash(&mut wire, table) {
                Ok(hash) => Ok((table.clone(), hash)),
                Err(error) => Err(format!("{begin}; COPY {table}: {error}")),
            })
            .collect()
        };
        let count = std::thread::available_parallelism().map_or(1, usize::from).min(READERS);
        std::thread::scope(|scope| {
            let mut hashes = BTreeMap::new();
            for thread in (0..count).map(|_| scope.spawn(reader)).collect::<Vec<_>>() {
                hashes.extend(thread.join().map_err(|_| "a reader panicked".to_owned())??);
            }
            Ok(Hashes(hashes))
        })
    }

    pub(super) fn tables(&self) -> usize {
        self.0.len()
    }

    pub(super) fn rows(&self) -> u64 {
        self.0.values().map(|hash| hash.rows).sum()
    }

    /// Only this table's.
    pub(super) fn only(mut self, table: &str) -> Hashes {
        self.0.retain(|name, _| name == table);
        self
    }

    /// Fails with each table that differs or that only one side has, and if there is no row to compare.
    pub(super) fn must_equal(&self, expected: &Hashes) -> Result<(), String> {
        if expected.rows() == 0 {
            return Err("no rows were hashed".into());
        }
        let tables: BTreeSet<&String> = self.0.keys().chain(expected.0.keys()).collect();
        let difference = |table: &String| {
            let (found, expected) = (self.0.get(table), expected.0.get(table));
            (found != expected).then(|| format!("{table} has {found:?}, not {expected:?}"))
        };
        let differences: Vec<String> = tables.into_iter().filter_map(difference).collect();
        if differences.is_empty() { Ok(()) } else { Err(differences.join("; ")) }
    }
}

fn hash(wire: &mut Wire, table: &str) -> Result<Hash, WireError> {
    wire.send(&frontend::query(&format!("COPY public.{table} TO STDOUT (FORMAT binary)")))?;
    let (mut hash, mut tag) = (Hash::default(), String::new());
    loop {
        let message = wire.receive()?;
        match message.tag {
            b'd' => hash.add(&message.body),
            b'C' => tag = message.command_tag()?,
            b'E' => return Err(WireError::Db(Box::new(message.error()?))),
            b'Z' if tag == format!("COPY {}", hash.rows) => return Ok(hash),
            b'Z' => return Err(WireError::Protocol(format!("{tag:?} after {} rows", hash.rows))),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copied(rows: &[&str]) -> Hashes {
        let mut hash = Hash::default();
        hash.add(&[COPY_HEADER, rows[0].as_bytes()].concat());
        rows[1..].iter().for_each(|row| hash.add(row.as_bytes()));
        hash.add(COPY_TRAILER);
        Hashes([("t".to_owned(), hash)].into())
    }

    #[test]
    fn order_does_not_count_and_all_else_does() {
        let expected = copied(&["a", "b", "b"]);
        assert_eq!(expected.rows(), 3);
        assert_eq!(copied(&["b", "a", "b"]).must_equal(&expected), Ok(()));
        for other in [&["a", "b"][..], &["a", "c", "c"], &["a", "a", "b"]] {
            assert!(copied(other).must_equal(&expected).is_err(), "{other:?}");
        }
        let none = expected.clone().only("other");
        assert!(none.must_equal(&expected).is_err() && none.must_equal(&none).is_err());
    }
}
