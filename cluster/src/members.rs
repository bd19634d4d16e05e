//! The nodes of the cluster: records of the meta group (`keys`), and the copy that each node keeps in memory.
//!
//! A record is the JSON of a [`Member`]. An empty one represents a node that has never had a network. Beside them lie the
//! cluster's `format`, as a JSON array of names, and the record of a `rotation`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use arc_swap::ArcSwap;
use serde::{Deserialize, Serialize};
use storage::engine::{AnySnapshot, Iter as _, ReadMode, Snapshot as _, Space, WriteBatch};
use storage::mvcc::read_version;

use crate::rotation::Rotation;
use crate::{Format, NodeId, Result, keys};

/// A node, as the cluster knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: NodeId,
    pub state: MemberState,
    #[serde(flatten)]
    pub profile: Profile,
    /// The last start that it has announced.
    pub start: Start,
}

/// What a node says of itself at every start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Profile {
    /// `host:port`, where other nodes reach it.
    pub address: String,
    pub sql_address: String,
    pub locality: Locality,
    /// The version of its program.
    pub version: String,
    /// The [`Format::known_names`] of its program.
    #[serde(serialize_with = "put_names", deserialize_with = "names")]
    pub knows: Arc<[String]>,
    /// Whether its data directory is encrypted. The previous release neither sends nor keeps this.
    pub is_encrypted: bool,
}

impl Profile {
    /// The highest format that the node can read.
    pub fn format(&self) -> Format {
        Format::of_names(self.knows.iter())
    }
}

fn put_names<S: serde::Serializer>(names: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    names.serialize(serializer)
}

fn names<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Arc<[String]>, D::Error> {
    Vec::<String>::deserialize(deserializer).map(Arc::from)
}

/// Distinguishes the starts of a node, and so its data directory from an older copy of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    pub count: u64,
    pub nonce: u64,
}

impl Start {
    /// Whether a node that comes with this start has been where the cluster saw it last.
    pub fn follows(self, known: Start) -> bool {
        self.count > known.count || self == known
    }
}

/// Each state leads to its end by itself, under whichever leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    Active,
    /// Takes no new clients and transfers leadership, until it starts again. It keeps its vote.
    Draining,
    /// As draining; its vote goes to another node, then it leaves all ranges.
    Decommissioning,
    /// Permanent: the id is never reused.
    Removed,
}

impl MemberState {
    pub fn name(self) -> &'static str {
        match self {
            MemberState::Active => "active",
            MemberState::Draining => "draining",
            MemberState::Decommissioning => "decommissioning",
            MemberState::Removed => "removed",
        }
    }

    /// Whether the node is to hold replicas from now on.
    pub fn stays(self) -> bool {
        matches!(self, MemberState::Active | MemberState::Draining)
    }
}

/// The failure domain. Empty: not configured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Locality {
    pub region: String,
    pub zone: String,
}

impl FromStr for Locality {
    type Err = String;

    /// `region=R,zone=Z`, or one of the two, or nothing. An empty name is none.
    fn from_str(text: &str) -> Result<Locality, String> {
        const MAX_LENGTH: usize = 63;
        let is_name = |name: &str| {
            let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
            is_plain && name.len() <= MAX_LENGTH
        };
        let mut locality = Locality::default();
        for pair in text.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
            match pair.split_once('=') {
                Some(("region", name)) if is_name(name) => name.clone_into(&mut locality.region),
                Some(("zone", name)) if is_name(name) => name.clone_into(&mut locality.zone),
                _ => return Err(format!("{pair:?} is neither region=NAME nor zone=NAME")),
            }
        }
        Ok(locality)
    }
}

impl fmt::Display for Locality {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reported =
            [("region", &self.region), ("zone", &self.zone)].into_iter().filter(|(_, n)| !n.is_empty());
        f.write_str(&reported.map(|(kind, name)| format!("{kind}={name}")).collect::<Vec<_>>().join(","))
    }
}

impl TryFrom<String> for Locality {
    type Error = String;

    fn try_from(text: String) -> Result<Locality, String> {
        text.parse()
    }
}

impl From<Locality> for String {
    fn from(locality: Locality) -> String {
        locality.to_string()
    }
}

impl Member {
    /// An active node of which nothing else is known.
    pub fn new(id: NodeId) -> Member {
        Member { id, state: MemberState::Active, profile: Profile::default(), start: Start::default() }
    }

    /// Whether this node has joined at the address of `other`, which has lost its directory.
    pub(crate) fn replaces(&self, other: &Member) -> bool {
        !other.state.stays()
            && self.state.stays()
            && other.id < self.id
            && !self.profile.address.is_empty()
            && self.profile.address == other.profile.address
    }

    /// Adds its record to a batch for the meta group.
    pub fn put(&self, batch: &mut WriteBatch) {
        let record = serde_json::to_vec(self).expect("texts and numbers are JSON");
        keys::put(batch, keys::node(self.id), &record);
    }
}

/// All records that this node has applied. The loop thread alone changes it.
#[derive(Default)]
pub struct Members {
    records: ArcSwap<BTreeMap<NodeId, Member>>,
    format: AtomicU32,
    rotation: ArcSwap<Option<Rotation>>,
}

/// Adds the cluster's format to a batch for the meta group.
pub fn put_format(batch: &mut WriteBatch, format: Format) {
    keys::put(batch, keys::format(), &serde_json::to_vec(&format.known_names()).expect("texts are JSON"));
}

impl Members {
    /// The removed ones too.
    pub fn all(&self) -> Arc<BTreeMap<NodeId, Member>> {
        self.records.load_full()
    }

    pub fn get(&self, id: NodeId) -> Option<Member> {
        self.records.load().get(&id).cloned()
    }

    /// Those that are not removed.
    pub fn present(&self) -> Vec<Member> {
        self.records.load().values().filter(|member| member.state != MemberState::Removed).cloned().collect()
    }

    /// The members that have a master key, and stay. One of them makes the cluster an encrypted one.
    pub fn encrypted(&self) -> Vec<Member> {
        let records = self.records.load();
        records.values().filter(|it| it.state.stays() && it.profile.is_encrypted).cloned().collect()
    }

    /// The format that every member must be able to read.
    pub fn format(&self) -> Format {
        Format(self.format.load(SeqCst)).max(Format::OLDER)
    }

    pub(crate) fn rotation(&self) -> Option<Rotation> {
        **self.rotation.load()
    }

    pub(crate) fn load(&self, snapshot: &AnySnapshot) -> Result<()> {
        let malformed = || storage::Error::Malformed { what: "record of a node" };
        let (span, mut all) = (keys::nodes(), BTreeMap::new());
        let mut records = snapshot.iter(Space::Data, &span, ReadMode::Block)?;
        let mut more = records.seek_ge(&span.lo)?;
        while more {
            let id = keys::node_of(records.key()).ok_or_else(malformed)?;
            let member = match read_version(records.value())?.row.ok_or_else(malformed)? {
                [] => Member::new(id),
                record => serde_json::from_slice(record).map_err(|_| malformed())?,
            };
            all.insert(id, member);
            more = records.next()?;
        }
        let names = keys::get(snapshot, &keys::format())?.map(|names| serde_json::from_slice(&names));
        let names: Vec<String> = names.transpose().map_err(|_| malformed())?.unwrap_or_default();
        self.format.store(Format::of_names(names).0, SeqCst);
        let rotation = keys::get(snapshot, &keys::rotation())?.map(|record| serde_json::from_slice(&record));
        self.rotation.store(Arc::new(rotation.transpose().map_err(|_| malformed())?));
        self.records.store(Arc::new(all));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locality_is_a_region_and_a_zone() {
        let both: Locality = "zone=a, region=eu-1".parse().unwrap();
        assert_eq!(both.to_string(), "region=eu-1,zone=a");
        assert_eq!("region=,zone=".parse(), Ok(Locality::default()));
        assert_eq!("".parse(), Ok(Locality::default()));
        for bad in ["eu", "rack=3", "zone", "zone=a\nb", "region=a=b"] {
            assert!(bad.parse::<Locality>().is_err(), "{bad}");
        }
    }

    #[test]
    fn an_older_copy_does_not_follow_the_start_that_is_known() {
        let start = |count, nonce| Start { count, nonce };
        assert!(start(4, 7).follows(start(4, 7)) && start(5, 1).follows(start(4, 7)));
        assert!(!start(4, 8).follows(start(4, 7)) && !start(3, 7).follows(start(4, 7)));
    }
}
