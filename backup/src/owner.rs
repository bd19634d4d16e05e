//! One cluster writes to a repository. The file `OWNER`, JSON of `Owner`, names it.
//!
//! A writer reads the file before each backup, manifest, segment, compaction and prune. Another cluster becomes the owner
//! when the operator says so (`OwnershipPolicy::TakeOver`), or when it was restored from here and the owner's archive has stopped.
//!
//! The file also has the timeline of each owner, which the writer brings up to date on the same occasions (`plan::times`).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use cluster::Timeline;
use object_store::PutMode;
use serde::{Deserialize, Serialize};
use storage::Ts;

use crate::contents::Written;
use crate::error::wrong;
use crate::manifest::{Hex, number};
use crate::state::BackupState;
use crate::{Contents, Error, Repository, Result, Work};

pub(crate) const OWNER: &str = "OWNER";
/// An archive without a segment for this long has stopped: an idle one writes every ten seconds.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);
const HEARTBEAT_POLL: Duration = Duration::from_secs(2);

/// Identifies a cluster as a writer of backups. It is random and in no backup's rows, so a restored cluster has a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterId(pub(crate) u64);

/// What a statement does about a location that belongs to another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnershipPolicy {
    IfFree,
    TakeOver,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Owner {
    /// Distinguishes the file from that of another repository.
    repository: Hex,
    pub(crate) cluster: ClusterId,
    /// Their backups belong here too.
    previous: Vec<ClusterId>,
    #[serde(default)]
    timelines: Vec<(ClusterId, Timeline)>,
}

/// A repository as it was when a cluster was restored from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    repository: Hex,
    owner: Option<ClusterId>,
    #[serde(with = "number")]
    last_write: Ts,
}

/// A cluster that wants to write, and what it remembers.
pub(crate) struct Writer {
    pub(crate) cluster: ClusterId,
    pub(crate) origin: Option<Origin>,
    pub(crate) state: BackupState,
    pub(crate) now: Ts,
    pub(crate) timeline: Arc<Timeline>,
    pub(crate) is_encrypted: bool,
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Owner {
    /// `None`: the repository is new, or of version 0.1.
    pub(crate) fn read(work: &Work, repository: &Repository) -> Result<Option<Owner>> {
        let body = match repository.get(work, OWNER) {
            Err(Error::Missing { .. }) => return Ok(None),
            body => body?,
        };
        match serde_json::from_slice::<Owner>(&body) {
            Ok(owner) if owner.repository == repository.id => Ok(Some(owner)),
            Ok(_) => Err(repository.damaged(OWNER, "it belongs to another location")),
            Err(error) => Err(repository.damaged(OWNER, error)),
        }
    }

    pub(crate) fn timeline(&self, cluster: ClusterId) -> Option<&Timeline> {
        self.timelines.iter().find(|(of, _)| *of == cluster).map(|(_, timeline)| timeline)
    }

    fn with_timeline(mut self, timeline: &Timeline) -> Owner {
        self.timelines.retain(|(of, _)| *of != self.cluster);
        self.timelines.push((self.cluster, timeline.clone()));
        self
    }

    /// All that have owned the repository.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = ClusterId> {
        self.previous.iter().copied().chain([self.cluster])
    }
}

impl Origin {
    /// `None`: the newest backup has no archive, so nothing here shows whether its cluster still runs.
    pub(crate) fn of(repository: &Repository, contents: &Contents) -> Option<Origin> {
        contents.backups.iter().rfind(|backup| backup.database.is_none())?.epoch?;
        let backups = contents.backups.iter().map(|backup| backup.ts);
        let last_write = contents.epochs.values().map(Written::end).chain(backups).max()?;
        Some(Origin { repository: repository.id.clone(), owner: contents.owner(), last_write })
    }
}

impl Writer {
    /// Makes this cluster the owner, or fails with `Error::NotOwner`. For the owner it costs one read.
    pub(crate) fn claim(
        &self,
        work: &Work,
        repository: &Repository,
        ownership: OwnershipPolicy,
    ) -> Result<()> {
        require_passphrase(self.is_encrypted, repository.is_encrypted())?;
        let owner = match Owner::read(work, repository) {
            Ok(Some(owner)) if owner.cluster == self.cluster => {
                if owner.timeline(self.cluster) == Some(&*self.timeline) {
                    return Ok(());
                }
                return repository.put_json(
                    work,
                    OWNER,
                    &owner.with_timeline(&self.timeline),
                    PutMode::Overwrite,
                );
            }
            Err(Error::Damaged { .. }) if ownership == OwnershipPolicy::TakeOver => None,
            owner => owner?,
        };
        let timelines = owner.as_ref().map(|owner| owner.timelines.clone()).unwrap_or_default();
        let (mut previous, is_free): (Vec<_>, _) = match owner {
            Some(owner) => (owner.clusters().collect(), false),
            None => {
                let contents = Contents::read_manifests(work, repository)?;
                (contents.clusters().collect(), self.may_adopt(repository, &contents))
            }
        };
        let mode = match ownership {
            OwnershipPolicy::TakeOver => PutMode::Overwrite,
            OwnershipPolicy::IfFree if is_free => PutMode::Create,
            OwnershipPolicy::IfFree if self.is_successor(work, repository)? => PutMode::Overwrite,
            OwnershipPolicy::IfFree => return Err(not_owner(repository, previous.pop())),
        };
        previous.dedup();
        let owner = Owner { repository: repository.id.clone(), cluster: self.cluster, previous, timelines };
        repository.put_json(work, OWNER, &owner.with_timeline(&self.timeline), mode)?;
        require_owner(work, repository, self.cluster)?;
        tracing::info!(location = repository.store.name(), cluster = %self.cluster, "this cluster owns a backup location");
        Ok(())
    }

    /// Whether a repository without an owner is empty, or has this cluster's backups.
    fn may_adopt(&self, repository: &Repository, contents: &Contents) -> bool {
        if let Some(last) = contents.clusters().last() {
            return last == self.cluster;
        }
        contents.backups.is_empty()
            || contents.backups.iter().any(|backup| self.state.has_taken(&backup.id))
            || self.state.schedules.iter().any(|own| own.repository.as_ref() == Some(&repository.id))
    }

    /// Whether this cluster was restored from here, and the owner has written nothing since. Waits for its heartbeat.
    fn is_successor(&self, work: &Work, repository: &Repository) -> Result<bool> {
        let Some(origin) = self.origin.as_ref().filter(|origin| origin.repository == repository.id) else {
            return Ok(false);
        };
        // This cluster has measured only the time since its restore. The rest would depend on two wall clocks.
        let mut silence = self.timeline.elapsed(origin.last_write, self.now);
        while Origin::of(repository, &Contents::read(work, repository)?) == self.origin {
            if silence >= HEARTBEAT_TIMEOUT {
                return Ok(true);
            }
            work.wait(async {
                tokio::time::sleep(HEARTBEAT_POLL).await;
                Ok(())
            })?;
            silence += HEARTBEAT_POLL;
        }
        Ok(false)
    }
}

/// The rows of a cluster that encrypts them at rest never reach a location as plaintext.
pub(crate) fn require_passphrase(is_cluster_encrypted: bool, has_passphrase: bool) -> Result<()> {
    if is_cluster_encrypted && !has_passphrase {
        return wrong(
            "the data is encrypted at rest, so its backups must be too: use a location with a passphrase_file",
        );
    }
    Ok(())
}

pub(crate) fn require_owner(work: &Work, repository: &Repository, cluster: ClusterId) -> Result<()> {
    match Owner::read(work, repository)? {
        Some(owner) if owner.cluster == cluster => Ok(()),
        Some(owner) => Err(not_owner(repository, Some(owner.cluster))),
        None => Err(Error::Missing { file: repository.store.show(OWNER) }),
    }
}

fn not_owner(repository: &Repository, owner: Option<ClusterId>) -> Error {
    let id = owner.map(|id| format!(" ({id})")).unwrap_or_default();
    Error::NotOwner { location: repository.store.name().to_owned(), owner: format!("another cluster{id}") }
}
