//! The bytes of terms.
//!
//! | term | bytes |
//! |---|---|
//! | trigram | its three characters |
//! | lexeme | its text; one of more than 16 bytes: the first 16, then the hash of all |
//! | array without elements | none |
//! | range, network, shape, `ltree` | see `range`, `bounding_box`, `label_path` |
//! | all others | the hash of their parts |
//!
//! The hash is FNV-1a of 64 bits, big-endian, over each part's tag byte, its length as a big-endian u32 and its bytes. Values
//! that share a hash cost time and change no result: the candidates of a hash are checked.

use smallvec::SmallVec;

pub(crate) type Term = SmallVec<u8, 24>;

/// Bytes of a lexeme that are in its term.
pub(super) const LEXEME_PREFIX_BYTES: usize = 16;

/// What a part of a term is. The numbers are on disk.
#[derive(Clone, Copy)]
pub(super) enum Tag {
    /// The key encoding of a value; of an integer of any size, its eight bytes.
    Value = 0,
    /// What `?` finds.
    Key = 1,
    /// A step on the way to a scalar.
    Member = 2,
    Null = 3,
    Bool = 4,
    Number = 5,
    Text = 6,
}

/// The hash of the parts so far.
#[derive(Clone, Copy)]
pub(super) struct Hashed(u64);

impl Hashed {
    pub(super) const EMPTY: Hashed = Hashed(0xcbf2_9ce4_8422_2325);

    pub(super) fn and(self, tag: Tag, part: &[u8]) -> Hashed {
        let head = std::iter::once(tag as u8).chain((part.len() as u32).to_be_bytes());
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        Hashed(head.chain(part.iter().copied()).fold(self.0, mix))
    }

    pub(super) fn term(self) -> Term {
        Term::from(&self.0.to_be_bytes())
    }
}

pub(super) fn of_key(key: &str) -> Term {
    Hashed::EMPTY.and(Tag::Key, key.as_bytes()).term()
}

pub(super) fn of_lexeme(word: &str) -> Term {
    let word = word.as_bytes();
    let mut term = Term::from(&word[..word.len().min(LEXEME_PREFIX_BYTES)]);
    if word.len() > LEXEME_PREFIX_BYTES {
        term.extend_from_slice_copy(&Hashed::EMPTY.and(Tag::Text, word).term());
    }
    term
}

/// The different terms of a value, unless they are too many. It never holds more than twice as many.
pub(super) struct Terms {
    /// `None`: too many.
    all: Option<Vec<Term>>,
    max: usize,
}

impl Terms {
    pub(super) fn at_most(max: usize) -> Terms {
        Terms { all: Some(vec![]), max }
    }

    pub(super) fn add(&mut self, term: Term) {
        let Some(all) = &mut self.all else { return };
        all.push(term);
        if all.len() > 2 * self.max {
            self.settle();
        }
    }

    /// In their order; `None`: too many.
    pub(super) fn finish(mut self) -> Option<Vec<Term>> {
        self.settle();
        self.all
    }

    fn settle(&mut self) {
        let Some(all) = &mut self.all else { return };
        all.sort_unstable();
        all.dedup();
        if all.len() > self.max {
            self.all = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries that are on disk have these.
    #[test]
    fn terms_are_the_documented_picture() {
        assert_eq!(of_key("a")[..], 0xfb52_5dc7_3baf_2f9a_u64.to_be_bytes());
        assert_eq!(of_lexeme("sixteen-of-bytes")[..], *b"sixteen-of-bytes");
        let long = [&b"sixteen-of-bytes"[..], &0x858f_2127_d0db_e17d_u64.to_be_bytes()].concat();
        assert_eq!(of_lexeme("sixteen-of-bytes!")[..], long[..]);
    }
}
