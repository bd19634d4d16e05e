//! The identity of a node, stored in its data directory when it joins.
//!
//! | file | content |
//! |---|---|
//! | `NODE` | JSON: cluster, id, address, last start, and in a secure cluster the certificates and their keys |
//! | `join-token` | in a secure cluster: what guests have to know. After a rotation of the token, it is a copy of that in `NODE` |

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use storage::vfs::{RealVfs, Vfs as _, read_file, replace_file};

use super::SqlTrust;
use super::rotation::{Connection, Connections};
use super::tls::{Credentials, MemberTls};
use crate::NodeId;
use crate::members::Start;
use crate::rotation::RotationStep;

const NODE: &str = "NODE";
const TOKEN: &str = "join-token";

/// Drawn by the first node, and by a recovery; never zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterId(pub(super) u64);

impl ClusterId {
    pub(super) fn draw() -> ClusterId {
        ClusterId(rand::random_range(1..=u64::MAX))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// How nodes and operators prove who they are. The same on all nodes of a cluster, for its life.
#[derive(Clone, PartialEq, Eq)]
pub enum Security {
    Insecure,
    /// The join token, if one was given.
    Token(Option<String>),
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Security::Insecure { "Insecure" } else { "Token" })
    }
}

/// The file `NODE`.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) cluster: ClusterId,
    pub(super) id: NodeId,
    pub(super) address: String,
    pub(super) start: Start,
    /// The cluster has `start` on record. Until then every start is that one, so that an old copy never catches up.
    pub(super) is_announced: bool,
    pub(super) credentials: Option<Credentials>,
}

/// A member of a cluster, ready to prove it.
pub struct Identity {
    dir: PathBuf,
    cluster: ClusterId,
    id: NodeId,
    pub(super) start: Start,
    /// Locked while the file is written.
    record: Mutex<Record>,
    pub(super) secrets: Option<Secrets>,
}

pub(super) struct Secrets {
    /// The join token that the node has started with.
    pub(super) start_token: String,
    pub(super) tls: MemberTls,
    pub(super) connections: Connections,
}

impl Secrets {
    /// The join tokens that guests may prove.
    pub(super) fn tokens(&self) -> impl Iterator<Item = String> {
        let own = self.tls.credentials();
        let new = own.successor_after(RotationStep::Trust).and_then(|successor| successor.token.clone());
        new.into_iter().chain([own.token.unwrap_or_else(|| self.start_token.clone())])
    }
}

impl Record {
    /// `None`: the directory has never been in a cluster.
    pub(super) fn read(dir: &Path) -> io::Result<Option<Record>> {
        let damaged = |error| io::Error::other(format!("{} is damaged: {error}", dir.join(NODE).display()));
        read(dir, NODE)?.map(|bytes| serde_json::from_slice(&bytes).map_err(damaged)).transpose()
    }

    fn write(&self, dir: &Path) -> io::Result<()> {
        write(dir, NODE, &serde_json::to_vec_pretty(self)?)
    }

    /// How the node's guests prove themselves; `given` takes the place of the stored token, unless a rotation has set that:
    /// a stale configuration must not bring a retired token back.
    pub(super) fn security(&self, dir: &Path, given: Option<String>) -> io::Result<Security> {
        let Some(credentials) = &self.credentials else { return Ok(Security::Insecure) };
        let stored = read(dir, TOKEN)?.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
        Ok(Security::Token(credentials.rotated_token().or(given).or(stored)))
    }
}

impl Identity {
    /// Which node a data directory is; `None`: it has never been in a cluster.
    pub fn of_directory(dir: &Path) -> io::Result<Option<NodeId>> {
        Ok(Record::read(dir)?.map(|record| record.id))
    }

    /// Moves this directory's node into a new cluster with new certificates. The node and its former peers then reject each
    /// other. Clients go on trusting it.
    pub fn secede(dir: &Path) -> io::Result<ClusterId> {
        let mut record = Record::read(dir)?.ok_or(io::ErrorKind::NotFound)?;
        record.cluster = ClusterId::draw();
        if let Some(old) = record.credentials.take() {
            let (token, sql_authority) = (old.rotated_token(), old.sql_trust().signer);
            record.credentials =
                Some(Credentials { token, sql_authority, ..Credentials::found(record.cluster, record.id)? });
        }
        record.write(dir).map(|()| record.cluster)
    }

    /// A new start of a member, durably.
    pub(super) fn begin(
        dir: &Path,
        mut record: Record,
        address: &str,
        security: &Security,
    ) -> io::Result<Identity> {
        let secrets = match (&record.credentials, security) {
            (None, Security::Insecure) => None,
            (Some(credentials), Security::Token(given)) => {
                let Security::Token(Some(token)) = record.security(dir, given.clone())? else {
                    return Err(io::Error::other(format!(
                        "{} is missing: give --join-token",
                        dir.join(TOKEN).display()
                    )));
                };
                write_token(dir, &token)?;
                let tls = MemberTls::new(credentials.clone(), record.cluster, record.id)?;
                let secrets = Secrets { start_token: token, tls, connections: Connections::default() };
                if given.as_ref().is_some_and(|given| secrets.tokens().all(|token| token != *given)) {
                    tracing::warn!("the configured join token is ignored: a rotation has set another one");
                }
                Some(secrets)
            }
            (None, _) => {
                return Err(io::Error::other(
                    "this node's cluster was bootstrapped with --insecure, and stays so",
                ));
            }
            (Some(_), _) => {
                return Err(io::Error::other("this node's cluster is secure: it cannot run with --insecure"));
            }
        };
        if std::mem::take(&mut record.is_announced) {
            record.start = Start { count: record.start.count + 1, nonce: rand::random() };
        }
        address.clone_into(&mut record.address);
        record.write(dir)?;
        let (cluster, id, start) = (record.cluster, record.id, record.start);
        Ok(Identity { dir: dir.to_owned(), cluster, id, start, record: record.into(), secrets })
    }

    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    pub fn sql_trust(&self) -> SqlTrust {
        self.secrets.as_ref().map(|secrets| secrets.tls.credentials().sql_trust()).unwrap_or_default()
    }

    /// Whether the cluster has known this node at an earlier start: its directory has had a log since.
    pub fn has_run_before(&self) -> bool {
        self.start.count > 1
    }

    pub(super) fn register_connection(&self) -> Option<Arc<Connection>> {
        self.secrets.as_ref().map(|secrets| secrets.connections.register(secrets.tls.credentials().serial))
    }

    /// The change takes effect once it is durable.
    pub(super) fn change_credentials(
        &self,
        change: impl FnOnce(&mut Credentials) -> io::Result<()>,
    ) -> io::Result<()> {
        let tls = &self.secrets.as_ref().ok_or(io::ErrorKind::Unsupported)?.tls;
        let mut record = self.record.lock();
        let mut changed = tls.credentials();
        change(&mut changed)?;
        if record.credentials.as_ref() == Some(&changed) {
            return Ok(());
        }
        let changed = changed.issue(self.cluster, self.id)?;
        changed.rotated_token().map_or(Ok(()), |token| write_token(&self.dir, &token))?;
        let next = Record { credentials: Some(changed.clone()), ..record.clone() };
        next.write(&self.dir)?;
        *record = next;
        tls.replace(changed);
        Ok(())
    }

    pub(super) fn announced(&self) -> io::Result<()> {
        let mut record = self.record.lock();
        record.is_announced = true;
        record.write(&self.dir)
    }
}

fn write_token(dir: &Path, token: &str) -> io::Result<()> {
    write(dir, TOKEN, format!("{token}\n").as_bytes())
}

fn write(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    replace_file(&RealVfs, &dir.join(name), bytes).map_err(io::Error::other)
}

fn read(dir: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    let path = dir.join(name);
    let is_there = RealVfs.exists(&path).map_err(io::Error::other)?;
    is_there.then(|| read_file(&RealVfs, &path).map_err(io::Error::other)).transpose()
}
