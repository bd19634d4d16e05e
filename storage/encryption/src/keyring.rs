//! A node's data keys, and the file `KEYS` that stores them.
//!
//! | Bytes | Content |
//! |---|---|
//! | 7 | `PHKEYS\0` |
//! | 1 | version: 1 |
//! | 8 | the id of the master key |
//! | 32 | a random salt |
//! | 1 | encrypted: 1 while the directory may have plaintext files, else 0 |
//! | 48 each | encrypted: the data keys, the active one first: id (8), Unix time of its creation (u64 LE), key (32) |
//! | 16 | the tag of AES-256-GCM, which covers all of the above |
//!
//! The GCM key is derived from the master key and the salt. It encrypts one message, so the nonce is zero.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

use crate::key::{KeyId, Secret, derive, random, take};
use crate::{Error, MasterKey, MasterKeys};

const MAGIC: [u8; 7] = *b"PHKEYS\0";
const VERSION: u8 = 1;
const DAMAGED: Error = Error::Damaged("content");

/// A key from which the keys of files are derived.
#[derive(Clone)]
pub struct DataKey {
    pub id: KeyId,
    /// Unix time in seconds.
    pub created: u64,
    pub(crate) secret: Secret,
}

impl DataKey {
    pub fn generate(created: u64) -> DataKey {
        DataKey { id: KeyId(random()), created, secret: random() }
    }

    fn decode(bytes: &mut &[u8]) -> Option<DataKey> {
        Some(DataKey {
            id: KeyId(take(bytes)?),
            created: u64::from_le_bytes(take(bytes)?),
            secret: take(bytes)?,
        })
    }
}

/// The content of `KEYS`, and the master key that it is stored under.
#[derive(Clone)]
pub struct Keyring {
    pub master: MasterKey,
    /// New files get this key.
    pub active: DataKey,
    /// Older keys, which some files may still have.
    pub retired: Vec<DataKey>,
    pub may_have_plaintext: bool,
}

impl Keyring {
    pub fn new(master: &MasterKey, now: u64) -> Keyring {
        Keyring {
            master: master.clone(),
            active: DataKey::generate(now),
            retired: vec![],
            may_have_plaintext: true,
        }
    }

    /// Returns the keyring with a new active key, under `master`.
    pub fn rotated(&self, master: &MasterKey, now: u64) -> Keyring {
        let retired = self.keys().cloned().collect();
        Keyring { retired, may_have_plaintext: self.may_have_plaintext, ..Keyring::new(master, now) }
    }

    /// The newest comes first.
    pub fn keys(&self) -> impl Iterator<Item = &DataKey> {
        std::iter::once(&self.active).chain(&self.retired)
    }

    pub fn find(&self, id: KeyId) -> Result<&DataKey, Error> {
        self.keys().find(|key| key.id == id).ok_or(Error::UnknownDataKey(id))
    }

    pub fn seal(&self) -> Vec<u8> {
        let salt: [u8; 32] = random();
        let head = [&MAGIC[..], &[VERSION], &self.master.id().0, &salt[..]].concat();
        let mut body = vec![u8::from(self.may_have_plaintext)];
        for key in self.keys() {
            body.extend([&key.id.0[..], &key.created.to_le_bytes(), &key.secret].concat());
        }
        let (key, nonce) = gcm(&self.master, &salt);
        key.seal_in_place_append_tag(nonce, Aad::from(&head), &mut body).expect("the message is short");
        [head, body].concat()
    }

    pub fn open(bytes: &[u8], masters: &MasterKeys) -> Result<Keyring, Error> {
        let mut rest = bytes.strip_prefix(&MAGIC).ok_or(DAMAGED)?;
        if take(&mut rest).ok_or(DAMAGED)? > [VERSION] {
            return Err(Error::NewerFormat);
        }
        let master = masters.find(KeyId(take(&mut rest).ok_or(DAMAGED)?))?.clone();
        let (key, nonce) = gcm(&master, &take(&mut rest).ok_or(DAMAGED)?);
        let (head, mut body) = (&bytes[..bytes.len() - rest.len()], rest.to_vec());
        let mut body = &*key.open_in_place(nonce, Aad::from(head), &mut body).map_err(|_| DAMAGED)?;
        let may_have_plaintext = take(&mut body) == Some([1]);
        let mut keys = std::iter::from_fn(|| DataKey::decode(&mut body));
        Ok(Keyring {
            master,
            active: keys.next().ok_or(DAMAGED)?,
            retired: keys.collect(),
            may_have_plaintext,
        })
    }
}

fn gcm(master: &MasterKey, salt: &[u8; 32]) -> (LessSafeKey, Nonce) {
    let key = UnboundKey::new(&AES_256_GCM, &derive(&master.0, salt, "phantomdb keyring"));
    (LessSafeKey::new(key.expect("the key has 256 bits")), Nonce::assume_unique_for_key([0; 12]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_master_key_opens_an_undamaged_keyring() {
        let [old, new] = ["01", "02"].map(|byte| MasterKeys::parse(&byte.repeat(32)).unwrap());
        let keyring = Keyring::new(old.newest(), 5).rotated(new.newest(), 9);
        let bytes = keyring.seal();
        let keys = |ring: &Keyring| Vec::from_iter(ring.keys().map(|key| (key.id, key.created, key.secret)));
        assert_eq!(bytes.len(), 48 + 1 + 2 * 48 + 16);
        assert_eq!(keys(&Keyring::open(&bytes, &new).unwrap()), keys(&keyring));
        assert_eq!(Keyring::open(&bytes, &old).err(), Some(Error::WrongMasterKey(new.newest().id())));
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(Keyring::open(&flipped, &new).is_err() && Keyring::open(&bytes[..at], &new).is_err());
        }
    }
}
