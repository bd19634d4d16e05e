//! AES-256 in counter mode (NIST SP 800-38A). The counter is the block's number in the file, big-endian.

use aes::Aes256Enc;
use aes::cipher::{InnerIvInit, KeyInit, StreamCipher, StreamCipherSeek};
use ctr::{Ctr128BE, CtrCore};

use crate::key::random;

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
    pub fn apply(&self, offset: u64, bytes: &mut [u8]) {
        let mut stream = Ctr128BE::from_core(CtrCore::inner_iv_init(&self.0, &[0; 16].into()));
        stream.seek(offset);
        stream.apply_keystream(bytes);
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
