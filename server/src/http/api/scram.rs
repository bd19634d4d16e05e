//! SCRAM-SHA-256 (RFC 5802), the client side. A login keeps the client key instead of the password, which the client of
//! `postgres-protocol` cannot do. The server's signature needs no check: the server is this cluster.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;

pub(super) const MECHANISM: &str = "SCRAM-SHA-256";
/// A role chooses its own verifier, and this node pays for the iterations. pgjdbc and rust-postgres have the same limit.
const MAX_ITERATIONS: u32 = 100_000;

type Key = [u8; digest::SHA256_OUTPUT_LEN];

#[derive(Clone)]
pub(super) enum Secret {
    Password(String),
    /// Valid until the role's verifier changes.
    ClientKey(Key),
    /// The same for a role with an MD5 hash.
    Md5Hash(String),
    /// The server has asked for no password.
    None,
}

pub(super) struct Exchange {
    client_first_bare: String,
}

impl Exchange {
    pub(super) fn new() -> Exchange {
        Exchange { client_first_bare: format!("n=,r={}", super::random_token()) }
    }

    pub(super) fn client_first(&self) -> String {
        format!("n,,{}", self.client_first_bare)
    }

    /// The client's final message, and the secret for later exchanges. Takes milliseconds of CPU for a password.
    pub(super) fn client_final(
        &self,
        secret: &Secret,
        server_first: &str,
    ) -> Result<(String, Secret), &'static str> {
        let attribute = |name| server_first.split(',').find_map(|part| part.strip_prefix(name));
        let (Some(nonce), Some(Ok(salt)), Some(Ok(iterations))) = (
            attribute("r="),
            attribute("s=").map(|salt| STANDARD.decode(salt)),
            attribute("i=").map(str::parse),
        ) else {
            return Err("malformed SCRAM message");
        };
        let key = match secret {
            Secret::Password(password) => client_key(password, &salt, iterations)?,
            Secret::ClientKey(key) => *key,
            Secret::Md5Hash(_) | Secret::None => return Err("a password is required"),
        };
        let without_proof = format!("c=biws,r={nonce}");
        let message = format!("{},{server_first},{without_proof}", self.client_first_bare);
        let signature = sign(digest::digest(&digest::SHA256, &key).as_ref(), message.as_bytes());
        let proof: Vec<u8> = key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        Ok((format!("{without_proof},p={}", STANDARD.encode(proof)), Secret::ClientKey(key)))
    }
}

fn client_key(password: &str, salt: &[u8], iterations: NonZeroU32) -> Result<Key, &'static str> {
    if iterations.get() > MAX_ITERATIONS {
        return Err("the password's verifier has too many iterations for the HTTP API");
    }
    // As in libpq, a password that SASLprep rejects is used as it is.
    let password = stringprep::saslprep(password).unwrap_or(password.into());
    let mut salted = Key::default();
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, salt, password.as_bytes(), &mut salted);
    Ok(sign(&salted, b"Client Key"))
}

fn sign(key: &[u8], message: &[u8]) -> Key {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message);
    tag.as_ref().try_into().expect("HMAC-SHA-256 has the length of SHA-256")
}
