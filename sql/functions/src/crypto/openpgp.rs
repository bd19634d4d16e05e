//! Messages of OpenPGP under a password (RFC 4880).
//!
//! A message is a packet with the string-to-key specifier, and one with the encrypted content: a prefix by which a wrong
//! password shows, a packet of the text or the bytes, and a digest of it all. Contents are not compressed.

use super::algorithm;
use super::cipher::{Cipher, aes, blowfish, failed, mix};
use crate::args::{bytes, text};
use crate::{KernelContext, Table};
use rand::{Rng, RngExt};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

/// Tags of packets.
const SESSION_KEY: u8 = 3;
const COMPRESSED: u8 = 8;
const ENCRYPTED: u8 = 9;
const LITERAL: u8 = 11;
const PROTECTED: u8 = 18;
const DIGEST: u8 = 19;

/// Bytes of the digest (SHA-1) at the end of a content.
const DIGEST_BYTES: usize = 20;

/// Ciphers: their numbers, names and bytes of key.
const CIPHERS: [(u8, &str, usize); 5] =
    [(4, "bf", 16), (4, "blowfish", 16), (7, "aes128", 16), (8, "aes192", 24), (9, "aes256", 32)];
/// Digests: their numbers and names.
const DIGESTS: [(u8, &str); 6] =
    [(1, "md5"), (2, "sha1"), (8, "sha256"), (9, "sha384"), (10, "sha512"), (11, "sha224")];

fn corrupt() -> SqlError {
    failed("Wrong key or corrupt data")
}

/// The string-to-key specifier: how a key is derived from a password.
struct KeyRecipe {
    /// 0: the password's digest; 1: with a salt; 3: of both many times.
    mode: u8,
    digest: u8,
    salt: [u8; 8],
    /// The count of bytes that go into the digest, as RFC 4880 packs it.
    count: u8,
}

impl KeyRecipe {
    fn bytes(&self) -> Vec<u8> {
        let mut out = vec![self.mode, self.digest];
        if self.mode > 0 {
            out.extend(self.salt);
        }
        if self.mode == 3 {
            out.push(self.count);
        }
        out
    }

    fn read(bytes: &mut &[u8]) -> Result<KeyRecipe> {
        let [mode, digest] = take(bytes)?;
        let salt = if mode > 0 { take(bytes)? } else { [0; 8] };
        let [count] = if mode == 3 { take(bytes)? } else { [0] };
        match mode {
            0 | 1 | 3 => Ok(KeyRecipe { mode, digest, salt, count }),
            _ => Err(failed("Bad S2K mode")),
        }
    }

    /// A key that is longer than a digest takes several, each after one more zero.
    fn key(&self, password: &[u8], length: usize) -> Result<Vec<u8>> {
        let name = DIGESTS.iter().find(|(number, _)| *number == self.digest).map(|(_, name)| *name);
        let digest = algorithm(name.ok_or_else(|| failed("Unsupported digest algorithm"))?)?.digest;
        let once = if self.mode > 0 { [&self.salt, password].concat() } else { password.to_vec() };
        let count = match self.mode {
            3 => (16 + usize::from(self.count & 15)) << ((self.count >> 4) + 6),
            _ => 0,
        };
        let all: Vec<u8> = once.iter().copied().cycle().take(count.max(once.len())).collect();
        let mut key = vec![];
        for zeros in 0.. {
            if key.len() >= length {
                break;
            }
            key.extend(digest(&[&vec![0; zeros], &*all].concat()));
        }
        key.truncate(length);
        Ok(key)
    }
}

/// The cipher of a number under its key, and the key's length.
fn cipher(number: u8, key: &[u8]) -> Result<Box<dyn Cipher>> {
    let cipher = if number == 4 { blowfish(key) } else { aes(key) };
    cipher.ok_or_else(|| failed("Unsupported cipher algorithm"))
}

fn key_length(number: u8) -> Result<usize> {
    let found = CIPHERS.iter().find(|(own, ..)| *own == number);
    found.map(|(.., length)| *length).ok_or_else(|| failed("Unsupported cipher algorithm"))
}

/// Encrypts in CFB mode with a zero initialization vector.
fn feed_back(cipher: &dyn Cipher, data: &mut [u8], decrypts: bool) {
    let mut before = vec![0; cipher.size()];
    for block in data.chunks_mut(cipher.size()) {
        cipher.encrypt(&mut before);
        let encrypted = block.to_vec();
        mix(block, &before);
        let next = if decrypts { &encrypted } else { &*block };
        before[..next.len()].copy_from_slice(next);
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N]> {
    let (taken, rest) = bytes.split_first_chunk::<N>().ok_or_else(corrupt)?;
    *bytes = rest;
    Ok(*taken)
}

fn push_packet(out: &mut Vec<u8>, tag: u8, content: &[u8]) {
    out.push(0xc0 | tag);
    match content.len() {
        length @ 0..192 => out.push(length as u8),
        length @ 192..8384 => out.extend(((length - 192) as u16 + 0xc000).to_be_bytes()),
        length => {
            out.push(0xff);
            out.extend((length as u32).to_be_bytes());
        }
    }
    out.extend(content);
}

/// The next packet: its tag and its content, whose parts may have lengths of their own.
fn take_packet(bytes: &mut &[u8]) -> Result<(u8, Vec<u8>)> {
    let [head] = take(bytes)?;
    if head & 0x80 == 0 {
        return Err(corrupt());
    }
    let mut content = vec![];
    if head & 0x40 == 0 {
        let length = match head & 3 {
            0 => usize::from(u8::from_be_bytes(take(bytes)?)),
            1 => usize::from(u16::from_be_bytes(take(bytes)?)),
            2 => u32::from_be_bytes(take(bytes)?) as usize,
            _ => bytes.len(),
        };
        take_part(bytes, length, &mut content)?;
        return Ok((head >> 2 & 15, content));
    }
    loop {
        let (length, is_last) = match take(bytes)? {
            [short @ 0..192] => (usize::from(short), true),
            [high @ 192..224] => {
                let [low] = take(bytes)?;
                (((usize::from(high) - 192) << 8) + usize::from(low) + 192, true)
            }
            [255] => (u32::from_be_bytes(take(bytes)?) as usize, true),
            [power] => (1 << (power & 31), false),
        };
        take_part(bytes, length, &mut content)?;
        if is_last {
            return Ok((head & 0x3f, content));
        }
    }
}

fn take_part(bytes: &mut &[u8], length: usize, content: &mut Vec<u8>) -> Result<()> {
    let (part, rest) = bytes.split_at_checked(length).ok_or_else(corrupt)?;
    content.extend(part);
    *bytes = rest;
    Ok(())
}

/// The options in the functions' last argument: `cipher-algo=aes256, s2k-mode=1`.
struct Options {
    cipher: u8,
    key_cipher: Option<u8>,
    recipe: KeyRecipe,
    /// Whether the content has a key of its own, which the password's key encrypts.
    has_session_key: bool,
    /// Whether texts are marked as UTF-8.
    is_unicode: bool,
    converts_lines: bool,
}

impl Options {
    fn read(text: &str) -> Result<Options> {
        let mut salt = [0; 8];
        rand::rng().fill_bytes(&mut salt);
        let count = rand::rng().random_range(0x60..0x80);
        let mut options = Options {
            cipher: 7,
            key_cipher: None,
            recipe: KeyRecipe { mode: 3, digest: 2, salt, count },
            has_session_key: false,
            is_unicode: false,
            converts_lines: false,
        };
        for option in text.split(',').map(str::trim).filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').ok_or_else(illegal)?;
            options.set(&name.trim().to_ascii_lowercase(), &value.trim().to_ascii_lowercase())?;
        }
        Ok(options)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let number = || value.parse::<u32>().map_err(|_| illegal());
        let flag = || number().map(|number| number != 0);
        let cipher = || {
            let found = CIPHERS.iter().find(|(_, name, _)| *name == value);
            found.map(|(number, ..)| *number).ok_or_else(|| failed("Unsupported cipher algorithm"))
        };
        match name {
            "cipher-algo" => self.cipher = cipher()?,
            "s2k-cipher-algo" => self.key_cipher = Some(cipher()?),
            "s2k-digest-algo" => {
                let found = DIGESTS.iter().find(|(_, name)| *name == value);
                self.recipe.digest =
                    found.map(|(number, _)| *number).ok_or_else(|| failed("Unsupported digest algorithm"))?;
            }
            "s2k-mode" => {
                self.recipe.mode = match number()? {
                    mode @ (0 | 1 | 3) => mode as u8,
                    _ => return Err(illegal()),
                };
            }
            "s2k-count" => self.recipe.count = packed_count(number()?)?,
            "sess-key" => self.has_session_key = flag()?,
            "unicode-mode" => self.is_unicode = flag()?,
            "convert-crlf" => self.converts_lines = flag()?,
            "compress-algo" if number()? != 0 => return Err(compressed()),
            "compress-algo" | "compress-level" => drop(number()?),
            "disable-mdc" if flag()? => {
                return Err(SqlError::not_built("an OpenPGP message without a digest"));
            }
            "disable-mdc" => {}
            _ => return Err(illegal()),
        }
        Ok(())
    }
}

fn illegal() -> SqlError {
    failed("Illegal argument to function")
}

fn compressed() -> SqlError {
    SqlError::not_built("a compressed OpenPGP message")
        .with_hint("GnuPG writes others with --compress-algo none.")
}

/// The least packed count that means as many bytes.
fn packed_count(wanted: u32) -> Result<u8> {
    if !(1024..=65_011_712).contains(&wanted) {
        return Err(illegal());
    }
    let means = |packed: &u8| (16 + u32::from(packed & 15)) << ((packed >> 4) + 6) >= wanted;
    (0..=u8::MAX).find(means).ok_or_else(illegal)
}

/// `pgp_sym_encrypt(data, password [, options])`.
fn encrypt(args: &[Datum], kind: ContentKind) -> Result<Datum> {
    let options = Options::read(args.get(2).map_or(Ok(""), text)?)?;
    let (mut data, password) = match kind {
        ContentKind::Text => (text(&args[0])?.as_bytes().to_vec(), text(&args[1])?),
        ContentKind::Bytes => (bytes(&args[0])?.to_vec(), text(&args[1])?),
    };
    if password.is_empty() {
        return Err(illegal());
    }
    if options.converts_lines && matches!(kind, ContentKind::Text) {
        data = String::from_utf8_lossy(&data).replace('\n', "\r\n").into_bytes();
    }
    let key_cipher = options.key_cipher.unwrap_or(options.cipher);
    let mut key = options.recipe.key(password.as_bytes(), key_length(key_cipher)?)?;
    let mut head = vec![4, key_cipher];
    head.extend(options.recipe.bytes());
    if options.has_session_key {
        let mut own = vec![options.cipher; 1 + key_length(options.cipher)?];
        rand::rng().fill_bytes(&mut own[1..]);
        let session = own[1..].to_vec();
        feed_back(&*cipher(key_cipher, &key)?, &mut own, false);
        head.extend(own);
        key = session;
    } else if key_cipher != options.cipher {
        return Err(illegal());
    }
    let cipher = cipher(options.cipher, &key)?;
    let mut content = vec![0; cipher.size() + 2];
    rand::rng().fill_bytes(&mut content[..cipher.size()]);
    content.copy_within(cipher.size() - 2..cipher.size(), cipher.size());
    let mark = match kind {
        ContentKind::Bytes => b'b',
        ContentKind::Text if options.is_unicode => b'u',
        ContentKind::Text => b't',
    };
    push_packet(&mut content, LITERAL, &[&[mark, 0, 0, 0, 0, 0], &*data].concat());
    content.extend([0xc0 | DIGEST, DIGEST_BYTES as u8]);
    content.extend((algorithm("sha1")?.digest)(&content));
    feed_back(&*cipher, &mut content, false);
    let mut message = vec![];
    push_packet(&mut message, SESSION_KEY, &head);
    push_packet(&mut message, PROTECTED, &[&[1], &*content].concat());
    Ok(Datum::Bytes(message.into()))
}

#[derive(Clone, Copy)]
enum ContentKind {
    Text,
    Bytes,
}

/// `pgp_sym_decrypt(message, password [, options])`.
fn decrypt(args: &[Datum], kind: ContentKind) -> Result<Datum> {
    let (mut message, password) = (bytes(&args[0])?, text(&args[1])?);
    let options = Options::read(args.get(2).map_or(Ok(""), text)?)?;
    let (mut number, mut key) = (0, vec![]);
    loop {
        let (tag, packet) = take_packet(&mut message)?;
        match tag {
            SESSION_KEY => (number, key) = session_key(&packet, password)?,
            PROTECTED if !key.is_empty() => {
                let content = opened(&packet, number, &key)?;
                return literal(&content, kind, &options);
            }
            ENCRYPTED => return Err(SqlError::not_built("an OpenPGP message without a digest")),
            1 => return Err(SqlError::not_built("an OpenPGP message under a public key")),
            10 => {}
            _ => return Err(corrupt()),
        }
    }
}

/// The number of the content's cipher, and its key.
fn session_key(mut packet: &[u8], password: &str) -> Result<(u8, Vec<u8>)> {
    let [4, number] = take(&mut packet)? else { return Err(corrupt()) };
    let recipe = KeyRecipe::read(&mut packet)?;
    let key = recipe.key(password.as_bytes(), key_length(number)?)?;
    if packet.is_empty() {
        return Ok((number, key));
    }
    let mut own = packet.to_vec();
    feed_back(&*cipher(number, &key)?, &mut own, true);
    let number = own.remove(0);
    let is_its = key_length(number).is_ok_and(|length| length == own.len());
    if is_its { Ok((number, own)) } else { Err(corrupt()) }
}

/// The packets of a content whose digest is right.
fn opened(packet: &[u8], number: u8, key: &[u8]) -> Result<Vec<u8>> {
    let [1, content @ ..] = packet else { return Err(corrupt()) };
    let cipher = cipher(number, key)?;
    let (size, mut content) = (cipher.size(), content.to_vec());
    feed_back(&*cipher, &mut content, true);
    if content.len() < size + 4 + DIGEST_BYTES || content[size - 2..size] != content[size..size + 2] {
        return Err(corrupt());
    }
    let digest = content.split_off(content.len() - DIGEST_BYTES);
    if !content.ends_with(&[0xc0 | DIGEST, DIGEST_BYTES as u8])
        || (algorithm("sha1")?.digest)(&content) != digest
    {
        return Err(corrupt());
    }
    content.truncate(content.len() - 2);
    Ok(content.split_off(size + 2))
}

fn literal(mut content: &[u8], kind: ContentKind, options: &Options) -> Result<Datum> {
    let (tag, packet) = take_packet(&mut content)?;
    match tag {
        LITERAL => {}
        COMPRESSED => return Err(compressed()),
        _ => return Err(corrupt()),
    }
    let mut data = &packet[..];
    let [mark, name] = take(&mut data)?;
    let data = data.get(usize::from(name) + 4..).ok_or_else(corrupt)?;
    match kind {
        ContentKind::Bytes => Ok(Datum::Bytes(data.to_vec().into())),
        ContentKind::Text if mark == b'b' => Err(failed("Not text data")),
        ContentKind::Text => {
            let text = sql_types::types::text::check_utf8(data)?;
            Ok(Datum::text(if options.converts_lines { text.replace("\r\n", "\n") } else { text.to_owned() }))
        }
    }
}

/// `pgp_key_id(message)`: which key opens it.
fn key_id(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut message = bytes(&args[0])?;
    match take_packet(&mut message)?.0 {
        SESSION_KEY => Ok(Datum::text("SYMKEY")),
        _ => Err(SqlError::not_built("pgp_key_id() of a public key")),
    }
}

pub(super) const TABLE: Table = &[
    ("pgp_sym_encrypt_text", |_, args| encrypt(args, ContentKind::Text)),
    ("pgp_sym_encrypt_bytea", |_, args| encrypt(args, ContentKind::Bytes)),
    ("pgp_sym_decrypt_text", |_, args| decrypt(args, ContentKind::Text)),
    ("pgp_sym_decrypt_bytea", |_, args| decrypt(args, ContentKind::Bytes)),
    ("pgp_key_id_w", key_id),
];
