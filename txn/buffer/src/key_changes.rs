//! The rows that one transaction took away from one key, in their order. Several may pass through a key: one that others are
//! parked under, or all of them when keys are shifted twice.
//!
//! A list is its entries one behind the other, numbers little endian:
//!
//! | part | format |
//! |---|---|
//! | when | the write's position in its transaction, u64 |
//! | where to | length u32, the new key; no bytes: the row was deleted |

use txn_keys::Key;

use crate::{Expect, Position, Write};

pub fn push(list: &mut Vec<u8>, at: Position, to: &[u8]) {
    list.extend(at.0.to_le_bytes());
    list.extend((to.len() as u32).to_le_bytes());
    list.extend_from_slice(to);
}

pub fn read(mut list: &[u8]) -> impl Iterator<Item = (Position, &[u8])> {
    std::iter::from_fn(move || {
        let (at, rest) = list.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (to, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        list = rest;
        Some((Position(u64::from_le_bytes(*at)), to))
    })
}

/// The list for all writes of a key, oldest first; `None` where the last write is sufficient.
pub fn of<'w>(writes: impl Iterator<Item = &'w Write>) -> Option<Box<Key>> {
    let mut list = vec![];
    // Of deletes without a move between them the last represents all. One at the very end needs no entry.
    let (mut deleted, mut replaced, mut has_row) = (None, None, false);
    for write in writes {
        has_row = write.row.is_some();
        match &write.key_changes {
            Some(follow_row) => {
                replaced.take().into_iter().for_each(|at| push(&mut list, at, &[]));
                list.extend_from_slice(follow_row);
                deleted = None;
            }
            None if has_row => replaced = deleted.take().or(replaced),
            None => deleted = (write.expect != Expect::Own).then_some(write.at),
        }
    }
    replaced.filter(|_| has_row).into_iter().for_each(|at| push(&mut list, at, &[]));
    (!list.is_empty()).then(|| Box::new(Key::from(list)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_as_documented() {
        let mut list = vec![];
        push(&mut list, Position(5), b"k");
        assert_eq!(list, [5, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, b'k']);
        push(&mut list, Position(7), b"");
        assert_eq!(read(&list).collect::<Vec<_>>(), [(Position(5), &b"k"[..]), (Position(7), b"")]);
    }
}
