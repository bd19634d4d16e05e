//! The header of an encrypted file. It lies in one sector, so a power cut does not tear it.
//!
//! | Bytes | Content |
//! |---|---|
//! | 7 | `\x89PHENC\0` |
//! | 1 | mode: 1 for AES-256-CTR, 2 for AES-256-XTS |
//! | 8 | the id of the data key |
//! | 32 | a random salt |
//! | 16 | the beginning of the SHA-256 of the above |

use ring::digest::{SHA256, digest};

use crate::key::{KeyId, derive, random, take};
use crate::{Ctr, DataKey, Error, Xts};

const MAGIC: [u8; 7] = *b"\x89PHENC\0";
const CHECKSUM_BYTES: usize = 16;
const DAMAGED: Error = Error::Damaged("encryption header");

/// How a file is written, which decides its cipher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Each byte is written once.
    Append = 1,
    Overwrite = 2,
}

/// A cipher with the key of one file.
pub enum Cipher {
    Ctr(Ctr),
    Xts(Xts),
}

#[derive(Debug, PartialEq, Eq)]
pub struct Header {
    pub mode: Mode,
    pub key: KeyId,
    salt: [u8; 32],
}

impl Header {
    pub const BYTES: usize = 64;

    pub fn generate(mode: Mode, key: &DataKey) -> Header {
        Header { mode, key: key.id, salt: random() }
    }

    pub fn encode(&self) -> Vec<u8> {
        let body = [&[self.mode as u8][..], &self.key.0, &self.salt].concat();
        [&MAGIC[..], &body, &checksum(&body)].concat()
    }

    /// Returns `None` for the first bytes of a plaintext file. One of magic and checksum is enough to recognize a damaged header.
    pub fn decode(bytes: &[u8; Header::BYTES]) -> Result<Option<Header>, Error> {
        let (mut body, stored) = bytes[MAGIC.len()..].split_at(Header::BYTES - MAGIC.len() - CHECKSUM_BYTES);
        match (bytes.starts_with(&MAGIC), stored == checksum(body)) {
            (true, true) => {}
            (false, false) => return Ok(None),
            _ => return Err(DAMAGED),
        }
        let mode = match take(&mut body) {
            Some([1]) => Mode::Append,
            Some([2]) => Mode::Overwrite,
            _ => return Err(Error::NewerFormat),
        };
        let (key, salt) = take(&mut body).zip(take(&mut body)).ok_or(DAMAGED)?;
        Ok(Some(Header { mode, key: KeyId(key), salt }))
    }

    /// Derives the file's cipher from the data key that the header names.
    pub fn cipher(&self, key: &DataKey) -> Cipher {
        assert_eq!(key.id, self.key);
        let key = |purpose| derive(&key.secret, &self.salt, purpose);
        match self.mode {
            Mode::Append => Cipher::Ctr(Ctr::new(key("phantomdb ctr"))),
            Mode::Overwrite => Cipher::Xts(Xts::new(key("phantomdb xts data"), key("phantomdb xts tweak"))),
        }
    }
}

fn checksum(body: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let hash = digest(&SHA256, &[&MAGIC, body].concat());
    std::array::from_fn(|at| hash.as_ref()[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_header_does_not_pass_for_plaintext() {
        let header = Header::generate(Mode::Overwrite, &DataKey::generate(0));
        let bytes = header.encode().try_into().unwrap();
        assert_eq!(Header::decode(&bytes), Ok(Some(header)));
        assert_eq!(Header::decode(&[0; Header::BYTES]), Ok(None));
        for at in 0..Header::BYTES {
            let mut flipped = bytes;
            flipped[at] ^= 1;
            assert_eq!(Header::decode(&flipped), Err(DAMAGED));
        }
    }
}
