//! The backups at one location.
//!
//! | file | content |
//! |---|---|
//! | `PHANTOMDB-BACKUPS` | JSON of `Marker`, in an `envelope` that is never encrypted |
//! | `OWNER` | the cluster that may write here (`owner`) |
//! | `manifests/<id>` | a complete backup (`manifest`) |
//! | `backups/<id>/rows-<n>`, `chunks-<n>` | its parts (`take`) |
//! | `archive/<epoch>/<segment>` | commits (`archive`) |
//! | `PRUNED`, `ends/<epoch>` | where the archive begins and ends (`archive::bounds`) |
//! | `probe-<random>/probe` | for a moment, a file that all nodes have to see (`service::probe`) |
//!
//! Only `OWNER` and the bounds change once they are there.

use std::io::Read;
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;

use cluster::Format;
use object_store::PutMode;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use storage::kvf::KvfReader;
use storage::vfs::MemoryFile;

use crate::envelope::{self, Fault, Key};
use crate::error::wrong;
use crate::manifest::Hex;
use crate::store::{Location, Store};
use crate::{Error, Result, Work};

const MARKER: &str = "PHANTOMDB-BACKUPS";
/// Of PBKDF2-HMAC-SHA256, as OWASP advises: a fifth of a second.
const ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).expect("not zero");
const MAX_PASSPHRASE_LENGTH: u64 = 4096;
/// Files, and their bytes, that are fetched at once.
const FILES_AT_ONCE: usize = 32;
const BYTES_AT_ONCE: u64 = 32 << 20;

/// A location, and where its passphrase is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryConfig {
    pub location: String,
    pub passphrase_file: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Marker {
    /// Random: the salt of the key, and what distinguishes the repository from a later one at its location.
    id: Hex,
    encryption: Option<Encryption>,
}

#[derive(Serialize, Deserialize)]
struct Encryption {
    rounds: NonZeroU32,
    /// An empty file under the key.
    probe: Hex,
}

/// See the module documentation.
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) id: Hex,
    key: Option<Key>,
    /// Tells the format of the database whose rows are written here.
    format_of_source: Box<dyn Fn() -> Format + Send + Sync>,
    /// The highest format of the files that were read. A file that is written may be made of them.
    format_read: Mutex<Format>,
}

impl Repository {
    pub fn open(work: &Work, place: &RepositoryConfig) -> Result<Repository> {
        let store = Store::open(&Location::parse(&place.location)?)?;
        let marker = marker(work, &store)?.ok_or_else(|| no_backups(&store))?;
        let key = match (&marker.encryption, &place.passphrase_file) {
            (None, None) => None,
            (Some(encryption), Some(file)) => {
                let key = Key::derive(&passphrase(file)?, &marker.id.0, encryption.rounds);
                if envelope::open(MARKER, Some(&key), encryption.probe.0.clone()).is_err() {
                    return wrong(format!("the passphrase is not that of the backups at {}", store.name()));
                }
                Some(key)
            }
            (Some(_), None) => {
                return wrong(format!(
                    "the backups at {} are encrypted: name a passphrase file",
                    store.name()
                ));
            }
            (None, Some(_)) => return wrong(format!("the backups at {} are not encrypted", store.name())),
        };
        let (format_of_source, format_read) = (Box::new(|| Format::OLDER), Mutex::new(Format::OLDER));
        Ok(Repository { store, id: marker.id, key, format_of_source, format_read })
    }

    /// Prepares the repository to take rows of a database. Its format may rise while they are written.
    pub(crate) fn for_source(self, format: impl Fn() -> Format + Send + Sync + 'static) -> Repository {
        Repository { format_of_source: Box::new(format), ..self }
    }

    /// Creates a repository, unless the location has one.
    pub(crate) fn create(work: &Work, place: &RepositoryConfig) -> Result<()> {
        let store = Store::open(&Location::parse(&place.location)?)?;
        if marker(work, &store)?.is_some() {
            return Ok(());
        }
        let id = Hex(rand::random::<[u8; 32]>().into());
        let encryption = place.passphrase_file.as_deref().map(passphrase).transpose()?.map(|passphrase| {
            let key = Key::derive(&passphrase, &id.0, ROUNDS);
            Encryption { rounds: ROUNDS, probe: Hex(envelope::close(MARKER, Format::OLDER, Some(&key), &[])) }
        });
        let json = serde_json::to_vec(&Marker { id, encryption }).expect("a marker is plain data");
        store.put(work, MARKER, envelope::close(MARKER, Format::OLDER, None, &json), PutMode::Create)
    }

    /// Whether the location still holds this repository. It is an error if it holds none: a disk that is not mounted.
    pub(crate) fn is_there(&self, work: &Work) -> Result<bool> {
        Ok(marker(work, &self.store)?.ok_or_else(|| no_backups(&self.store))?.id == self.id)
    }

    pub fn is_encrypted(&self) -> bool {
        self.key.is_some()
    }

    /// Returns the bytes of the file.
    pub(crate) fn put(&self, work: &Work, name: &str, body: &[u8]) -> Result<u64> {
        let format = self.format_read().max((self.format_of_source)());
        let file = envelope::close(name, format, self.key.as_ref(), body);
        let bytes = file.len() as u64;
        self.store.put(work, name, file, PutMode::Overwrite).map(|()| bytes)
    }

    /// Writes a file that holds no rows, and which every release may therefore read.
    pub(crate) fn put_json(
        &self,
        work: &Work,
        name: &str,
        value: &impl Serialize,
        mode: PutMode,
    ) -> Result<()> {
        let json = serde_json::to_vec(value).expect("the value is plain data");
        self.store.put(work, name, envelope::close(name, Format::OLDER, self.key.as_ref(), &json), mode)
    }

    pub(crate) fn get(&self, work: &Work, name: &str) -> Result<Vec<u8>> {
        self.body(name, self.store.get(work, &[name])?.pop().flatten())
    }

    /// Shows the bodies of many files, given with their bytes, in order.
    pub(crate) fn get_each(
        &self,
        work: &Work,
        mut files: &[(&str, u64)],
        mut show: impl FnMut(&str, Result<Vec<u8>>) -> Result<()>,
    ) -> Result<()> {
        while !files.is_empty() {
            let (mut names, mut bytes) = (vec![], 0);
            while let Some((name, size)) = files.split_off_first() {
                names.push(*name);
                bytes += size;
                if names.len() == FILES_AT_ONCE || bytes >= BYTES_AT_ONCE {
                    break;
                }
            }
            for (name, file) in names.iter().zip(self.store.get(work, &names)?) {
                show(name, self.body(name, file))?;
            }
        }
        Ok(())
    }

    /// A body that is a sorted export file.
    pub(crate) fn sorted(&self, name: &str, body: Vec<u8>) -> Result<KvfReader> {
        Ok(KvfReader::over(Arc::new(MemoryFile::from(body)), Path::new(&self.store.show(name)))?)
    }

    pub(crate) fn format_read(&self) -> Format {
        *self.format_read.lock()
    }

    pub(crate) fn damaged(&self, name: &str, what: impl ToString) -> Error {
        Error::Damaged { file: self.store.show(name), what: what.to_string() }
    }

    fn body(&self, name: &str, file: Option<Vec<u8>>) -> Result<Vec<u8>> {
        let file = file.ok_or_else(|| Error::Missing { file: self.store.show(name) })?;
        let opened = envelope::open(name, self.key.as_ref(), file);
        let (format, body) = opened.map_err(|fault| error_of(fault, self.store.show(name)))?;
        let mut highest = self.format_read.lock();
        *highest = format.max(*highest);
        Ok(body)
    }
}

fn marker(work: &Work, store: &Store) -> Result<Option<Marker>> {
    let Some(file) = store.get(work, &[MARKER])?.pop().flatten() else { return Ok(None) };
    let (_, json) =
        envelope::open(MARKER, None, file).map_err(|fault| error_of(fault, store.show(MARKER)))?;
    serde_json::from_slice(&json)
        .map_err(|error| Error::Damaged { file: store.show(MARKER), what: error.to_string() })
}

/// Fails unless a location holds a repository.
pub(crate) fn require_repository(work: &Work, store: &Store) -> Result<()> {
    marker(work, store)?.map(drop).ok_or_else(|| no_backups(store))
}

fn no_backups(store: &Store) -> Error {
    Error::Wrong(format!("there are no backups at {}: it has no file {MARKER}", store.name()))
}

fn error_of(fault: Fault, file: String) -> Error {
    match fault {
        Fault::Damaged(what) => Error::Damaged { file, what: what.to_owned() },
        Fault::OtherKey => Error::Damaged { file, what: "it is not of this location's key".to_owned() },
        Fault::Newer(what) => Error::Newer { file, what },
    }
}

/// The file's bytes without the line end.
pub(crate) fn passphrase(file: &str) -> Result<Vec<u8>> {
    let (mut bytes, shown) = (vec![], file.escape_debug());
    // Opening a pipe would block forever.
    let read = std::fs::metadata(file).and_then(|metadata| match metadata.is_file() {
        true => std::fs::File::open(file)?.take(MAX_PASSPHRASE_LENGTH + 1).read_to_end(&mut bytes),
        false => Ok(0),
    });
    read.map_err(|error| Error::Wrong(format!("could not read the passphrase file \"{shown}\": {error}")))?;
    let is_long = bytes.len() as u64 > MAX_PASSPHRASE_LENGTH;
    while bytes.pop_if(|last| matches!(last, b'\n' | b'\r')).is_some() {}
    if bytes.is_empty() || is_long {
        return wrong(format!(
            "the passphrase file \"{shown}\" must be a file of 1 to {MAX_PASSPHRASE_LENGTH} bytes"
        ));
    }
    Ok(bytes)
}
