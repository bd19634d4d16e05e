//! AES-256-XTS (IEEE 1619) on sectors of 512 bytes. The tweak is the sector's number in the file.
//!
//! A sector of zeros stays zeros in both directions, so that holes and preallocated space read as they do in a plaintext file.

use aes::Aes256;
use aes::cipher::KeyInit;
use xts_mode::{Xts128, get_tweak_default};

/// A disk writes this many bytes atomically.
pub const SECTOR_BYTES: usize = 512;

/// The cipher of a file that is overwritten in place. Offsets and lengths must be multiples of `SECTOR_BYTES`.
pub struct Xts(Xts128<Aes256>);

impl Xts {
    pub(crate) fn new(data_key: [u8; 32], tweak_key: [u8; 32]) -> Xts {
        Xts(Xts128::new(Aes256::new(&data_key.into()), Aes256::new(&tweak_key.into())))
    }

    pub fn encrypt(&self, offset: u64, bytes: &mut [u8]) {
        sectors(offset, bytes)
            .for_each(|(sector, number)| self.0.encrypt_sector(sector, get_tweak_default(number)));
    }

    pub fn decrypt(&self, offset: u64, bytes: &mut [u8]) {
        sectors(offset, bytes)
            .for_each(|(sector, number)| self.0.decrypt_sector(sector, get_tweak_default(number)));
    }
}

fn sectors(offset: u64, bytes: &mut [u8]) -> impl Iterator<Item = (&mut [u8; SECTOR_BYTES], u128)> {
    let (sectors, rest) = bytes.as_chunks_mut();
    assert!(rest.is_empty() && offset.is_multiple_of(SECTOR_BYTES as u64), "XTS takes whole sectors");
    let numbered = sectors.iter_mut().zip(u128::from(offset / SECTOR_BYTES as u64)..);
    numbered.filter(|(sector, _)| **sector != [0; SECTOR_BYTES])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::from_hex;

    #[test]
    fn vector_10_of_ieee_1619_holds_beside_a_hole() {
        let xts = Xts::new(
            from_hex("2718281828459045235360287471352662497757247093699959574966967627").unwrap(),
            from_hex("3141592653589793238462643383279502884197169399375105820974944592").unwrap(),
        );
        let plain = Vec::from_iter([0; 512].into_iter().chain(0..=255).chain(0..=255));
        let mut bytes = plain.clone();
        xts.encrypt(0xfe * 512, &mut bytes);
        assert_eq!(bytes[..512], [0; 512]);
        assert_eq!(bytes[512..528], from_hex::<16>("1c3b3a102f770386e4836c99e370cf9b").unwrap());
        xts.decrypt(0xfe * 512, &mut bytes);
        assert_eq!(bytes, plain);
    }
}
