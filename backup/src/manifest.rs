//! The manifest of a backup: JSON of `Manifest`. Keys are hexadecimal, timestamps numbers.

use std::fmt;

use serde::{Deserialize, Serialize};
use storage::Ts;

use crate::ClusterId;

pub(crate) const MANIFESTS: &str = "manifests";
pub(crate) const BACKUPS: &str = "backups";

/// The second at which it was taken, in UTC, and a random number: `20261223-101507-5f3a9c01`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BackupId(pub String);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Manifest {
    pub id: BackupId,
    /// The cluster that took it; version 0.1 did not record that.
    pub cluster: Option<ClusterId>,
    /// It holds the state at this timestamp.
    #[serde(with = "number")]
    pub ts: Ts,
    /// The backup that an incremental one is laid over.
    pub parent: Option<BackupId>,
    /// The name of the one database that it holds; `None`: all.
    pub database: Option<String>,
    /// The start of the epoch of the archive in which it was taken.
    #[serde(rename = "stint")]
    pub(crate) epoch: Option<u64>,
    /// Of the program that wrote it.
    pub version: String,
    /// Rows and index entries that were read for it; older builds did not record that.
    pub entries_read: Option<u64>,
    /// The file `OWNER` had the timeline of its cluster. The timestamps of earlier releases are times, and need none.
    #[serde(default)]
    pub(crate) has_timeline: bool,
    /// Keys ascending.
    pub(crate) parts: Vec<Part>,
}

/// The keys from `first` to the next part's.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) first: Hex,
    /// In the names of its files; `None`: its position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) number: Option<usize>,
    pub(crate) entries: u64,
    /// Of its two files.
    pub(crate) bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Hex(pub(crate) Vec<u8>);

impl BackupId {
    pub(crate) fn new(time: Ts) -> BackupId {
        BackupId(format!("{}-{:08x}", second(time), rand::random::<u32>()))
    }

    /// Whether a name could be one that `new` has made: other files are not ours.
    pub(crate) fn parse(name: &str) -> Option<BackupId> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        (is_plain && name.split('-').map(str::len).eq([8, 6, 8])).then(|| BackupId(name.to_owned()))
    }

    pub(crate) fn manifest_file(&self) -> String {
        format!("{MANIFESTS}/{self}")
    }

    pub(crate) fn directory(&self) -> String {
        format!("{BACKUPS}/{self}")
    }

    pub(crate) fn rows_file(&self, part: usize) -> String {
        format!("{}/rows-{part:06}", self.directory())
    }

    pub(crate) fn chunks_file(&self, part: usize) -> String {
        format!("{}/chunks-{part:06}", self.directory())
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Manifest {
    /// Rows and index entries in its own files.
    pub fn entries(&self) -> u64 {
        self.parts.iter().map(|part| part.entries).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.bytes).sum()
    }

    pub(crate) fn rows_file(&self, part: usize) -> String {
        self.id.rows_file(self.parts[part].number.unwrap_or(part))
    }

    pub(crate) fn chunks_file(&self, part: usize) -> String {
        self.id.chunks_file(self.parts[part].number.unwrap_or(part))
    }

    /// The part in which a key lies.
    pub(crate) fn part_of(&self, key: &[u8]) -> usize {
        self.parts.partition_point(|part| &part.first.0[..] <= key).saturating_sub(1)
    }
}

impl From<Hex> for String {
    fn from(Hex(bytes): Hex) -> String {
        bytes
            .iter()
            .flat_map(|byte| [byte >> 4, byte & 15])
            .filter_map(|digit| char::from_digit(digit.into(), 16))
            .collect()
    }
}

impl TryFrom<String> for Hex {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Hex, &'static str> {
        let byte = |at| text.get(at..at + 2).and_then(|pair| u8::from_str_radix(pair, 16).ok());
        (0..text.len()).step_by(2).map(byte).collect::<Option<_>>().map(Hex).ok_or("not hexadecimal")
    }
}

fn date_time(ts: Ts) -> jiff::Timestamp {
    jiff::Timestamp::from_millisecond(ts.millis() as i64).unwrap_or(jiff::Timestamp::MAX)
}

fn second(time: Ts) -> String {
    date_time(time).strftime("%Y%m%d-%H%M%S").to_string()
}

/// A time as people read it, and may give it back.
pub fn time(ts: Ts) -> String {
    date_time(ts).strftime("%Y-%m-%d %H:%M:%S%.3f+00").to_string()
}

pub(crate) mod number {
    use serde::{Deserialize, Deserializer, Serializer};
    use storage::Ts;

    pub(crate) fn serialize<S: Serializer>(ts: &Ts, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(ts.0)
    }

    pub(crate) fn deserialize<'d, D: Deserializer<'d>>(from: D) -> Result<Ts, D::Error> {
        u64::deserialize(from).map(Ts)
    }
}
