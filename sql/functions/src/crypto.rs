//! Digests, passwords and random bytes: what the extension `pgcrypto` is made of, under its error messages.
//!
//! `cipher`: encryption under a key; `openpgp`: messages under a password; `armor`: these as text.

mod armor;
mod cipher;
mod openpgp;

use super::args::{bytes, integer, invalid, text};
use super::{KernelContext, Table};
use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;
use rand::Rng;
use sha1::{Digest, Sha1};
use sha2::{Sha224, Sha256, Sha384, Sha512};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

struct Algorithm {
    digest: fn(&[u8]) -> Vec<u8>,
    /// Of a key and a message.
    keyed: fn(&[u8], &[u8]) -> Option<Vec<u8>>,
}

macro_rules! algorithm {
    ($hash:ty) => {
        Algorithm {
            digest: |message| <$hash>::digest(message).to_vec(),
            keyed: |key, message| {
                let hmac = Hmac::<$hash>::new_from_slice(key).ok()?;
                Some(hmac.chain_update(message).finalize().into_bytes().to_vec())
            },
        }
    };
}

fn algorithm(name: &str) -> Result<Algorithm> {
    Ok(match &*name.to_ascii_lowercase().replace("sha-", "sha") {
        "md5" => algorithm!(Md5),
        "sha1" => algorithm!(Sha1),
        "sha224" => algorithm!(Sha224),
        "sha256" => algorithm!(Sha256),
        "sha384" => algorithm!(Sha384),
        "sha512" => algorithm!(Sha512),
        _ => return Err(invalid(format!("Cannot use \"{name}\": No such hash algorithm"))),
    })
}

fn digest(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let algorithm = algorithm(text(&args[1])?)?;
    Ok(Datum::Bytes((algorithm.digest)(bytes(&args[0])?).into()))
}

/// `message_hmac(message, key, algorithm)`.
fn keyed_digest(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let algorithm = algorithm(text(&args[2])?)?;
    let digest = (algorithm.keyed)(bytes(&args[1])?, bytes(&args[0])?);
    let digest = digest.ok_or_else(|| SqlError::internal("a key that HMAC does not take"))?;
    Ok(Datum::Bytes(digest.into()))
}

fn random_bytes(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let count = usize::try_from(integer(&args[0])?).unwrap_or_default();
    if !(1..=1024).contains(&count) {
        return Err(SqlError::new(SqlState::EXTERNAL_ROUTINE_INVOCATION_EXCEPTION, "Length not in range"));
    }
    let mut random = vec![0; count];
    rand::rng().fill_bytes(&mut random);
    Ok(Datum::Bytes(random.into()))
}

/// A salt is `$2a$`, the binary logarithm of the rounds in two digits, `$`, and 16 bytes in bcrypt's own base 64.
const BLOWFISH: &str = "$2a$";
/// Where the bytes of the salt begin, and where they end.
const SALT: std::ops::Range<usize> = 7..29;
/// A hash of more rounds takes seconds in which nothing can cancel it.
const MAX_ROUNDS: u32 = 15;

fn base_64() -> GeneralPurpose {
    let config = GeneralPurposeConfig::new().with_encode_padding(false).with_decode_allow_trailing_bits(true);
    GeneralPurpose::new(
        &BCRYPT,
        config.with_decode_padding_mode(base64::engine::DecodePaddingMode::Indifferent),
    )
}

/// `password_salt(algorithm, rounds)`; 0: as many as PostgreSQL takes by itself.
fn salt(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let rounds = match (text(&args[0])?.to_ascii_lowercase().as_str(), integer(&args[1])?) {
        ("bf", 0) => 6,
        ("bf", rounds @ 4..=31) => rounds,
        ("bf", _) => return Err(invalid("gen_salt: Incorrect number of rounds")),
        (other @ ("md5" | "des" | "xdes"), _) => return Err(not_built(other)),
        _ => return Err(invalid("gen_salt: Unknown salt algorithm")),
    };
    let mut random = [0; 16];
    rand::rng().fill_bytes(&mut random);
    Ok(Datum::text(format!("{BLOWFISH}{rounds:02}${}", base_64().encode(random))))
}

/// `password_hash(password, salt)`; a hash is its own salt.
fn password(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (password, salt) = (text(&args[0])?, text(&args[1])?);
    if !salt.starts_with(BLOWFISH) {
        return Err(not_built("md5, des or xdes"));
    }
    let rounds = salt.get(4..6).and_then(|digits| digits.parse().ok()).filter(|n| (4..=31).contains(n));
    let bytes = salt.get(SALT).and_then(|salt| base_64().decode(salt).ok()?.try_into().ok());
    let (Some(rounds), Some(bytes), Some("$")) = (rounds, bytes, salt.get(6..7)) else {
        return Err(invalid("invalid salt"));
    };
    if rounds > MAX_ROUNDS {
        return Err(SqlError::not_built(format!("crypt() of 2^{rounds} rounds")));
    }
    let hash = bcrypt::hash_with_salt(password, rounds, bytes);
    let hash = hash.map_err(|error| SqlError::internal(format!("bcrypt: {error}")))?;
    Ok(Datum::text(hash.format_for_version(bcrypt::Version::TwoA)))
}

fn not_built(algorithm: &str) -> SqlError {
    SqlError::not_built(format!("a password hash by {algorithm}")).with_hint("Use gen_salt('bf').")
}

pub(crate) const TABLES: &[Table] = &[TABLE, armor::TABLE, cipher::TABLE, openpgp::TABLE];
pub(crate) use armor::SETS;

const TABLE: Table = &[
    ("message_digest", digest),
    ("message_hmac", keyed_digest),
    ("random_bytes", random_bytes),
    ("password_salt", salt),
    ("password_hash", password),
];
