//! The envelope around the body of every file of a repository. Integers are little-endian.
//!
//! | part | bytes | meaning |
//! |---|---|---|
//! | magic | 8 | `PHBACK\r\n` |
//! | version | u32 | 1 |
//! | format | u16, then so many | the names that state the format of the rows (`cluster::format`), with blanks between |
//! | cipher | u8 | 0: none; 1: AES-256-GCM |
//! | salt | 32, with a cipher | random: the file's key is HKDF-SHA256 of it and the repository's key; the nonce is zero |
//! | body | | with a cipher encrypted, its tag behind it; the tag also covers all before the body, then the file's name |
//! | checksum | 16 | XXH3-128 of all before, seeded with the XXH3-64 of the file's name |
//!
//! So a file is valid only under its own name, and damage is distinguished from a wrong key.

use std::num::NonZeroU32;

use cluster::Format;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::{hkdf, pbkdf2};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

const MAGIC: &[u8; 8] = b"PHBACK\r\n";
const VERSION: u32 = 1;
const PLAIN: u8 = 0;
const GCM: u8 = 1;
const SALT: usize = 32;

/// A repository's key.
pub(crate) struct Key([u8; 32]);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Damaged(&'static str),
    /// The file has this format, which belongs to a later release.
    Newer(String),
    /// The file is intact, but was encrypted with another key.
    OtherKey,
}

impl Key {
    /// Slow on purpose.
    pub(crate) fn derive(passphrase: &[u8], salt: &[u8], rounds: NonZeroU32) -> Key {
        let mut key = [0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, salt, passphrase, &mut key);
        Key(key)
    }

    /// It encrypts one message, so the nonce needs no care.
    fn of_file(&self, salt: &[u8]) -> (LessSafeKey, Nonce) {
        let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(&self.0);
        let key = extracted.expand(&[MAGIC], &AES_256_GCM).expect("a key is shorter than HKDF's limit");
        (LessSafeKey::new(UnboundKey::from(key)), Nonce::assume_unique_for_key([0; 12]))
    }
}

pub(crate) fn close(name: &str, format: Format, key: Option<&Key>, body: &[u8]) -> Vec<u8> {
    let names = format.name();
    let length = u16::try_from(names.len()).expect("a format has a short name").to_le_bytes();
    let salt: [u8; SALT] = rand::random();
    let cipher: [&[u8]; 2] = if key.is_some() { [&[GCM], &salt] } else { [&[PLAIN], &[]] };
    let head = [MAGIC, &VERSION.to_le_bytes()[..], &length, names.as_bytes(), cipher[0], cipher[1]].concat();
    let mut file = Vec::with_capacity(head.len() + body.len() + 32);
    file.extend_from_slice(&head);
    file.extend_from_slice(body);
    if let Some((key, nonce)) = key.map(|key| key.of_file(&salt)) {
        let covered = Aad::from([&head, name.as_bytes()].concat());
        let tag = key.seal_in_place_separate_tag(nonce, covered, &mut file[head.len()..]);
        file.extend_from_slice(tag.expect("a file is far below GCM's limit").as_ref());
    }
    file.extend_from_slice(&checksum(name, &file));
    file
}

/// Returns the format and the body.
pub(crate) fn open(name: &str, key: Option<&Key>, mut file: Vec<u8>) -> Result<(Format, Vec<u8>), Fault> {
    let short = || Fault::Damaged("it is cut short");
    let (checked, sum) = file.split_last_chunk::<16>().ok_or_else(short)?;
    if checksum(name, checked) != *sum {
        return Err(Fault::Damaged("its checksum does not match"));
    }
    let rest = checked.strip_prefix(MAGIC).ok_or(Fault::Damaged("it is no file of a backup"))?;
    let (version, rest) = rest.split_first_chunk().ok_or_else(short)?;
    if u32::from_le_bytes(*version) != VERSION {
        return Err(Fault::Newer(format!("an envelope of version {}", u32::from_le_bytes(*version))));
    }
    let (length, rest) = rest.split_first_chunk().ok_or_else(short)?;
    let (names, rest) = rest.split_at_checked(u16::from_le_bytes(*length).into()).ok_or_else(short)?;
    let format = Format::of_names(String::from_utf8_lossy(names).split_whitespace());
    if format > Format::CURRENT {
        return Err(Fault::Newer(format!("format {}", format.0)));
    }
    let (cipher, body) = match (rest.split_first().ok_or_else(short)?, key) {
        ((&PLAIN, body), None) => (None, body),
        ((&GCM, rest), Some(key)) => {
            let (salt, body) = rest.split_at_checked(SALT).ok_or_else(short)?;
            (Some(key.of_file(salt)), body)
        }
        _ => return Err(Fault::OtherKey),
    };
    let (head, end) = (checked.len() - body.len(), checked.len());
    let mut len = end - head;
    if let Some((key, nonce)) = cipher {
        let covered = Aad::from([&file[..head], name.as_bytes()].concat());
        len = key.open_in_place(nonce, covered, &mut file[head..end]).map_err(|_| Fault::OtherKey)?.len();
    }
    file.truncate(head + len);
    file.drain(..head);
    Ok((format, file))
}

fn checksum(name: &str, bytes: &[u8]) -> [u8; 16] {
    xxh3_128_with_seed(bytes, xxh3_64(name.as_bytes())).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(passphrase: &str) -> Key {
        Key::derive(passphrase.as_bytes(), b"salt", NonZeroU32::MIN)
    }

    #[test]
    fn a_plain_file_is_the_documented_picture() {
        let file = close("name", Format(3), None, b"body");
        assert_eq!(&file[..file.len() - 16], b"PHBACK\r\n\x01\0\0\0\x08\0format-3\0body");
        assert_eq!(open("name", None, file).unwrap(), (Format(3), b"body".to_vec()));
        let later = Format(Format::CURRENT.0 + 1);
        let refused = open("name", None, close("name", later, None, b"body"));
        assert_eq!(refused, Err(Fault::Newer(format!("format {}", later.0))));
    }

    #[test]
    fn every_flipped_byte_every_cut_and_another_name_are_damage() {
        for key in [None, Some(&key("one"))] {
            let file = close("name", Format::CURRENT, key, b"body");
            let is_damaged = |name, file| matches!(open(name, key, file), Err(Fault::Damaged(_)));
            for at in 0..file.len() {
                let mut flipped = file.clone();
                flipped[at] ^= 1;
                assert!(is_damaged("name", flipped) && is_damaged("name", file[..at].to_vec()));
            }
            assert!(is_damaged("other", file));
        }
    }

    #[test]
    fn only_its_key_opens_a_file_and_a_key_opens_no_plain_one() {
        let file = close("name", Format::CURRENT, Some(&key("one")), b"secret");
        assert!(!file.windows(6).any(|bytes| bytes == b"secret"));
        assert_eq!(open("name", Some(&key("one")), file.clone()).unwrap().1, b"secret");
        assert_eq!(open("name", Some(&key("two")), file.clone()), Err(Fault::OtherKey));
        assert_eq!(open("name", None, file), Err(Fault::OtherKey));
        let plain = close("name", Format::CURRENT, None, b"spoofed");
        assert_eq!(open("name", Some(&key("one")), plain), Err(Fault::OtherKey));
    }
}
