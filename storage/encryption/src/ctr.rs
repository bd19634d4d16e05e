//! AES-256 in counter mode (NIST SP 800-38A). The counter is the block's number in the file, big-endian.

use aes::cipher::{BlockCipherEncrypt, KeyInit};
use aes::{Aes256Enc, Block};

use crate::key::random;

const BLOCK_BYTES: usize = 16;
/// The processor encrypts the blocks of one call in parallel.
const BATCH_BLOCKS: usize = 128;

/// The keystream of one file. The caller must never store two different bytes for one offset.
pub struct Ctr(Aes256Enc);

impl Ctr {
    pub fn new(key: [u8; 32]) -> Ctr {
        Ctr(Aes256Enc::new(&key.into()))
    }

    /// Makes a cipher for a temporary file, whose key is stored nowhere.
    pub fn ephemeral() -> Ctr {
        Ctr::new(random())
    }

    /// Encrypts or decrypts the bytes at `offset` of the file.
    pub fn apply(&self, offset: u64, mut bytes: &mut [u8]) {
        let (mut counter, mut skipped) = (offset / BLOCK_BYTES as u64, offset as usize % BLOCK_BYTES);
        let mut batch = [Block::default(); BATCH_BLOCKS];
        while !bytes.is_empty() {
            let part;
            (part, bytes) = bytes.split_at_mut(bytes.len().min(BATCH_BLOCKS * BLOCK_BYTES - skipped));
            let blocks = &mut batch[..(skipped + part.len()).div_ceil(BLOCK_BYTES)];
            for block in blocks.iter_mut() {
                *block = u128::from(counter).to_be_bytes().into();
                counter += 1;
            }
            self.0.encrypt_blocks(blocks);
            let keystream = &Block::slice_as_flattened(blocks)[std::mem::take(&mut skipped)..];
            part.iter_mut().zip(keystream).for_each(|(byte, key)| *byte ^= key);
        }
    }

    /// Like `apply`, on a copy.
    pub fn applied(&self, offset: u64, bytes: &[u8]) -> Vec<u8> {
        let mut copy = bytes.to_vec();
        self.apply(offset, &mut copy);
        copy
    }
}

#[cfg(test)]
mod tests {
    use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

    use super::*;

    /// GCM with a zero nonce is counter mode from block 2 on.
    #[test]
    fn every_part_agrees_with_the_counter_mode_of_ring() {
        let plain = Vec::from_iter((0..9000).map(|at| (at % 251) as u8));
        let (gcm, mut expected) =
            (LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[7; 32]).unwrap()), plain.clone());
        gcm.seal_in_place_append_tag(Nonce::assume_unique_for_key([0; 12]), Aad::empty(), &mut expected)
            .unwrap();
        for start in 0..40 {
            for end in [0, 1, 15, 16, 17, 2047, 2048, 2049, 8900].map(|length| start + length) {
                assert_eq!(
                    Ctr::new([7; 32]).applied(32 + start as u64, &plain[start..end]),
                    expected[start..end]
                );
            }
        }
    }
}
