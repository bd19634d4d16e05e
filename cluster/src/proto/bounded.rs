//! Decoding with a bound on memory. Two bytes can encode an element of a repeated field that takes a hundred times as much, so
//! a limit on a message's length does not suffice.

use bytes::{Buf, Bytes};

/// The longest varint. A decoder reads the last bytes of its input one by one, and must find all that it has counted on.
const MAX_VARINT_BYTES: usize = 10;

/// `None` if the message is malformed, or has more than about `max_fields` fields at all depths together. Each element of a
/// repeated field counts. Fields of type `bytes` share the memory of the input.
pub fn decode<M: prost::Message + Default>(bytes: Bytes, max_fields: usize) -> Option<M> {
    // A field is read in two steps or, if it is a string, three.
    let mut input = Bounded { bytes, reads_left: 2 * max_fields, is_cut_off: false };
    M::decode(&mut input).ok().filter(|_| !input.is_cut_off)
}

/// Input that ends early when it has been read too often.
struct Bounded {
    bytes: Bytes,
    reads_left: usize,
    is_cut_off: bool,
}

impl Buf for Bounded {
    #[inline]
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    #[inline]
    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    #[inline]
    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        match self.reads_left.checked_sub(1) {
            Some(left) => self.reads_left = left,
            None if self.bytes.len() > MAX_VARINT_BYTES => {
                self.bytes.clear();
                self.is_cut_off = true;
            }
            None => {}
        }
    }

    #[inline]
    fn copy_to_bytes(&mut self, length: usize) -> Bytes {
        self.bytes.split_to(length)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;
    use crate::proto::admin::{NodeStatus, Status};

    #[test]
    fn too_many_elements_are_refused_and_never_cut_short() {
        let node = NodeStatus { id: 300, role: "voter".to_owned(), ..NodeStatus::default() };
        let status = Status { cluster: 7, nodes: vec![node; 20], ..Status::default() };
        let decoded = |max_fields| decode::<Status>(status.encode_to_vec().into(), max_fields);
        assert_eq!((decoded(50), decoded(80).as_ref()), (None, Some(&status)));
        assert!((0..80).filter_map(decoded).all(|whole| whole == status));
    }

    proptest! {
        #[test]
        fn a_bound_changes_no_result_but_to_refuse(
            bytes in prop::collection::vec(prop::sample::select(&b"\0\x01\x02\x08\x09\x10\x12\x2a\x80"[..]), 0..40),
            max_fields in 0..8_usize,
        ) {
            if let Some(status) = decode::<Status>(bytes.clone().into(), max_fields) {
                prop_assert_eq!(Status::decode(&bytes[..]).ok(), Some(status));
            }
        }
    }
}
