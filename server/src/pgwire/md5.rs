//! The MD5 challenge, for roles whose password was imported as an MD5 hash.
//!
//! The stored hash is `md5` and the digest of password and role name. The client answers with `md5` and the digest of those 32
//! digits and a random salt. So the hash is as good as the password, and only a rule with the method `md5` accepts it.

use md5::{Digest, Md5};

pub(crate) type Salt = [u8; 4];

fn hashed(first: &[u8], second: &[u8]) -> String {
    let digest = Md5::new().chain_update(first).chain_update(second).finalize();
    digest.iter().fold("md5".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

/// What a role stores.
pub(crate) fn hash(password: &str, role: &str) -> String {
    hashed(password.as_bytes(), role.as_bytes())
}

/// What a client sends.
pub(crate) fn response(hash: &str, salt: Salt) -> String {
    hashed(hash.strip_prefix("md5").unwrap_or(hash).as_bytes(), &salt)
}

/// Whether a PasswordMessage is right. It takes the same time wherever it differs.
pub(super) fn is_right(message: &[u8], hash: &str, salt: Salt) -> bool {
    let expected = response(hash, salt) + "\0";
    let difference = message.iter().zip(expected.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
    message.len() == expected.len() && difference == 0
}
