//! Key identifiers, random bytes and key derivation.

use std::fmt;

use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SecureRandom, SystemRandom};

pub(crate) type Secret = [u8; 32];

/// The public name of a master key or a data key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub(crate) [u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

/// Returns bytes from the operating system's secure generator.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the operating system has a random generator");
    bytes
}

/// HKDF-SHA256 (RFC 5869).
pub(crate) fn derive(secret: &Secret, salt: &[u8], purpose: &str) -> Secret {
    let (extracted, mut derived) = (Salt::new(HKDF_SHA256, salt).extract(secret), [0; 32]);
    let filled = extracted.expand(&[purpose.as_bytes()], HKDF_SHA256).and_then(|key| key.fill(&mut derived));
    filled.expect("a key is as long as the hash");
    derived
}

/// Removes the first `N` bytes, and returns them.
pub(crate) fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

pub(crate) fn from_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    (digits.len() == 2 * N)
        .then(|| std::array::from_fn(|at| (16 * digits[2 * at] + digits[2 * at + 1]) as u8))
}
