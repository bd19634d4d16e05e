//! What is locked beside rows, and its place in the lock table.
//!
//! The key of an entry, numbers big endian; no row has a key that begins with 0:
//!
//! | object | bytes |
//! |---|---|
//! | table | `00 01 · database u32 · table u32` |
//! | advisory key | `00 02 · database u32 · high u32 · low u32 · 01 (one key of 64 bits) or 02 (two of 32)` |

use txn_keys::Key;

/// A table or an advisory key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockObject {
    Table {
        database: u32,
        table: u32,
    },
    /// `pair` tells the key spaces of one 64-bit number and of two 32-bit numbers apart.
    Advisory {
        database: u32,
        high: u32,
        low: u32,
        pair: bool,
    },
}

const TABLE: u8 = 1;
const ADVISORY: u8 = 2;
/// Bytes of a table's key.
const TABLE_LENGTH: usize = 10;
/// Bytes of the longest key.
const MAX_LENGTH: usize = 15;

impl LockObject {
    /// Its key in the lock table.
    pub fn key(self) -> Key {
        let (kind, numbers, space, length) = match self {
            LockObject::Table { database, table } => (TABLE, [database, table, 0], 0, TABLE_LENGTH),
            LockObject::Advisory { database, high, low, pair } => {
                (ADVISORY, [database, high, low], 1 + u8::from(pair), MAX_LENGTH)
            }
        };
        let mut key = [0; MAX_LENGTH];
        key[2..MAX_LENGTH - 1].copy_from_slice(numbers.map(u32::to_be_bytes).as_flattened());
        (key[1], key[MAX_LENGTH - 1]) = (kind, space);
        Key::copy_from_slice(&key[..length])
    }

    /// The object of a key; `None`: it is a row's.
    pub fn of_key(key: &[u8]) -> Option<LockObject> {
        let [0, kind, rest @ ..] = key else { return None };
        let number = |at: usize| rest.get(at..at + 4)?.try_into().ok().map(u32::from_be_bytes);
        match (*kind, rest.len()) {
            (TABLE, 8) => Some(LockObject::Table { database: number(0)?, table: number(4)? }),
            (ADVISORY, 13) => Some(LockObject::Advisory {
                database: number(0)?,
                high: number(4)?,
                low: number(8)?,
                pair: rest[12] == 2,
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_as_documented_and_read_back() {
        let table = LockObject::Table { database: 5, table: 0x4001 };
        assert_eq!(&table.key()[..], [0, 1, 0, 0, 0, 5, 0, 0, 0x40, 1]);
        let pair = LockObject::Advisory { database: 5, high: 1, low: 2, pair: true };
        assert_eq!(&pair.key()[..], [0, 2, 0, 0, 0, 5, 0, 0, 0, 1, 0, 0, 0, 2, 2]);
        for object in [table, pair, LockObject::Advisory { database: 5, high: 1, low: 2, pair: false }] {
            assert_eq!(LockObject::of_key(&object.key()), Some(object));
        }
        assert_eq!(LockObject::of_key(&[3, 1, 1, 9]), None);
    }
}
