//! Raw encryption: `encrypt`, `decrypt` and their variants with an initialization vector.
//!
//! A method is the cipher's name, with an optional mode and padding: `aes-cbc/pad:pkcs`.

use crate::args::{bytes, invalid, text};
use crate::{KernelContext, Table};
use aes::cipher::{Block, BlockCipherDecrypt, BlockCipherEncrypt, BlockSizeUser, KeyInit};
use aes::{Aes128, Aes192, Aes256};
use blowfish::Blowfish;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

/// A cipher under its key.
pub(super) trait Cipher {
    /// Bytes of a block.
    fn size(&self) -> usize;
    fn encrypt(&self, block: &mut [u8]);
    fn decrypt(&self, block: &mut [u8]);
}

impl<C: BlockCipherEncrypt + BlockCipherDecrypt> Cipher for C {
    fn size(&self) -> usize {
        <C as BlockSizeUser>::block_size()
    }

    fn encrypt(&self, block: &mut [u8]) {
        if let Ok(block) = <&mut Block<C>>::try_from(block) {
            self.encrypt_block(block);
        }
    }

    fn decrypt(&self, block: &mut [u8]) {
        if let Ok(block) = <&mut Block<C>>::try_from(block) {
            self.decrypt_block(block);
        }
    }
}

/// 39000, as for everything that goes wrong in `pgcrypto`.
pub(super) fn failed(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::EXTERNAL_ROUTINE_INVOCATION_EXCEPTION, message)
}

fn keyed<C: KeyInit + Cipher + 'static>(key: &[u8]) -> Option<Box<dyn Cipher>> {
    Some(Box::new(C::new_from_slice(key).ok()?))
}

/// AES with the shortest of its keys that holds this one; zeros fill it up, and what is beyond the longest is left out.
pub(super) fn aes(key: &[u8]) -> Option<Box<dyn Cipher>> {
    let length = [16, 24, 32].into_iter().find(|length| key.len() <= *length).unwrap_or(32);
    let key: Vec<u8> = key.iter().copied().chain(std::iter::repeat(0)).take(length).collect();
    match length {
        16 => keyed::<Aes128>(&key),
        24 => keyed::<Aes192>(&key),
        _ => keyed::<Aes256>(&key),
    }
}

/// Blowfish cycles through its key, so a short one is the same as its repetition.
pub(super) fn blowfish(key: &[u8]) -> Option<Box<dyn Cipher>> {
    let repeated = if key.len() < 4 { key.repeat(4) } else { key.to_vec() };
    keyed::<Blowfish>(&repeated)
}

struct Method {
    cipher: Box<dyn Cipher>,
    /// Whether the mode is CBC.
    is_chained: bool,
    /// Whether PKCS padding is used.
    is_padded: bool,
}

impl Method {
    fn named(name: &str, key: &[u8], task: &str) -> Result<Method> {
        let rejected = |why: &str| invalid(format!("Cannot use \"{name}\": {why}"));
        let unknown = || rejected("No such cipher algorithm");
        let lower = name.to_ascii_lowercase();
        let mut parts = lower.split('/');
        let (cipher, chaining) = match parts.next().unwrap_or_default().split_once('-') {
            Some((cipher, chaining)) => (cipher.to_owned(), chaining.to_owned()),
            None => (lower.split('/').next().unwrap_or_default().to_owned(), "cbc".to_owned()),
        };
        let mut is_padded = true;
        for option in parts {
            is_padded = match option.split_once(':') {
                Some(("pad", "pkcs")) => true,
                Some(("pad", "none")) => false,
                Some(("pad", _)) => return Err(unknown()),
                _ => return Err(rejected("Unknown option")),
            };
        }
        let is_chained = match &*chaining {
            "cbc" => true,
            "ecb" => false,
            _ => return Err(unknown()),
        };
        let cipher = match &*cipher {
            "aes" | "rijndael" => aes(key),
            "bf" | "blowfish" => blowfish(key),
            "des" | "3des" | "cast5" => {
                return Err(SqlError::not_built(format!("the cipher {cipher}")).with_hint("Use aes."));
            }
            _ => return Err(unknown()),
        };
        let cipher = cipher.ok_or_else(|| failed(format!("{task} error: Cipher cannot be initialized")))?;
        Ok(Method { cipher, is_chained, is_padded })
    }

    /// The initialization vector, padded with zeros.
    fn first_block(&self, given: &[u8]) -> Vec<u8> {
        given.iter().copied().chain(std::iter::repeat(0)).take(self.cipher.size()).collect()
    }

    fn encrypt(&self, data: &[u8], given: &[u8]) -> Result<Vec<u8>> {
        let (size, mut before) = (self.cipher.size(), self.first_block(given));
        let mut data = data.to_vec();
        if self.is_padded {
            let missing = size - data.len() % size;
            data.extend(std::iter::repeat_n(missing as u8, missing));
        }
        if !data.len().is_multiple_of(size) {
            return Err(failed("encrypt error: Encryption failed"));
        }
        for block in data.chunks_exact_mut(size) {
            if self.is_chained {
                mix(block, &before);
            }
            self.cipher.encrypt(block);
            before.copy_from_slice(block);
        }
        Ok(data)
    }

    fn decrypt(&self, data: &[u8], given: &[u8]) -> Result<Vec<u8>> {
        let broken = || failed("decrypt error: Decryption failed");
        let (size, mut before) = (self.cipher.size(), self.first_block(given));
        if !data.len().is_multiple_of(size) || (self.is_padded && data.is_empty()) {
            return Err(broken());
        }
        let mut plain = data.to_vec();
        for (block, encrypted) in plain.chunks_exact_mut(size).zip(data.chunks_exact(size)) {
            self.cipher.decrypt(block);
            if self.is_chained {
                mix(block, &before);
            }
            before.copy_from_slice(encrypted);
        }
        if self.is_padded {
            let missing = plain.last().map_or(0, |last| usize::from(*last));
            let is_filled = (1..=size).contains(&missing)
                && plain.iter().rev().take(missing).all(|byte| usize::from(*byte) == missing);
            if !is_filled {
                return Err(broken());
            }
            plain.truncate(plain.len() - missing);
        }
        Ok(plain)
    }
}

pub(super) fn mix(block: &mut [u8], with: &[u8]) {
    block.iter_mut().zip(with).for_each(|(byte, other)| *byte ^= other);
}

/// `encrypt(data, key, [iv,] method)`.
fn encrypt(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (method, first) = method(args, "encrypt")?;
    Ok(Datum::Bytes(method.encrypt(bytes(&args[0])?, first)?.into()))
}

fn decrypt(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (method, first) = method(args, "decrypt")?;
    Ok(Datum::Bytes(method.decrypt(bytes(&args[0])?, first)?.into()))
}

fn method<'a>(args: &'a [Datum], task: &str) -> Result<(Method, &'a [u8])> {
    let first = if args.len() == 4 { bytes(&args[2])? } else { &[] };
    Ok((Method::named(text(&args[args.len() - 1])?, bytes(&args[1])?, task)?, first))
}

pub(super) const TABLE: Table = &[
    ("pg_encrypt", encrypt),
    ("pg_encrypt_iv", encrypt),
    ("pg_decrypt", decrypt),
    ("pg_decrypt_iv", decrypt),
];
