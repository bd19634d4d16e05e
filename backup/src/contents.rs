//! The contents of a repository: its owner, its manifests, and the names in its archive.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use storage::Ts;

use crate::archive::bounds::Bounds;
use crate::archive::{ARCHIVE, ArchiveEpoch, SegmentFile};
use crate::manifest::MANIFESTS;
use crate::owner::Owner;
use crate::store::Listed;
use crate::{BackupId, ClusterId, Error, Manifest, Repository, Result, Work};

/// See the module documentation.
#[derive(Default)]
pub struct Contents {
    /// Oldest first.
    pub backups: Vec<Manifest>,
    /// Why manifests could not be read.
    pub unreadable: Vec<Error>,
    /// Backups with a file that has turned out to be missing or damaged, each with that error.
    pub(crate) damaged: BTreeMap<BackupId, Error>,
    /// Backups of clusters that have never owned the repository: somebody has copied them here.
    pub(crate) foreign: Vec<Manifest>,
    /// `None`: there is no such file.
    pub(crate) owner: Option<Result<Owner>>,
    /// By start. Each has a segment.
    pub(crate) epochs: BTreeMap<Ts, Written>,
    /// All files of the archive, whether they count or not.
    pub(crate) archive: Vec<Listed>,
    pub(crate) bounds: Bounds,
}

/// An epoch with its complete segments.
pub(crate) struct Written {
    pub(crate) epoch: ArchiveEpoch,
    /// By their last files, ascending; without those that another one covers.
    pub(crate) segments: Vec<(SegmentFile, u64)>,
    /// The spans of timestamps `(from, to]` that they cover, ascending, with gaps between.
    pub(crate) runs: Vec<(Ts, Ts)>,
}

impl Contents {
    pub fn read(work: &Work, repository: &Repository) -> Result<Contents> {
        let mut contents = Contents::read_manifests(work, repository)?;
        // After the manifests: the cluster of each had become the owner by then.
        contents.owner = match Owner::read(work, repository) {
            Err(error) if error.lost_file().is_none() => return Err(error),
            owner => owner.transpose(),
        };
        if let Some(Ok(owner)) = &contents.owner {
            let is_foreign = |cluster| owner.clusters().all(|owner| owner != cluster);
            contents.foreign =
                contents.backups.extract_if(.., |backup| backup.cluster.is_some_and(is_foreign)).collect();
        }
        let (bounds, archive) = Bounds::around(work, repository, || repository.store.list(work, ARCHIVE))?;
        contents.add_archive(archive);
        Ok(Contents { bounds, ..contents })
    }

    pub(crate) fn read_manifests(work: &Work, repository: &Repository) -> Result<Contents> {
        let mut contents = Contents::default();
        let listed = repository.store.list(work, MANIFESTS)?;
        let is_manifest =
            |file: &&Listed| file.name.split_once('/').and_then(|(_, id)| BackupId::parse(id)).is_some();
        let files: Vec<_> =
            listed.iter().filter(is_manifest).map(|file| (&file.name[..], file.bytes)).collect();
        repository.get_each(work, &files, |name, body| {
            match body.and_then(|body| manifest(repository, name, &body)) {
                Ok(manifest) => contents.backups.push(manifest),
                // Pruned since it was listed.
                Err(Error::Missing { .. }) => {}
                Err(error) => contents.unreadable.push(error),
            }
            Ok(())
        })?;
        contents.backups.sort_by_key(|backup| backup.ts);
        Ok(contents)
    }

    pub(crate) fn add_archive(&mut self, archive: Vec<Listed>) {
        let parsed = archive.iter().filter_map(|file| Some((SegmentFile::parse(&file.name)?, file.bytes)));
        let mut segments: Vec<_> = parsed.filter(|(file, _)| file.is_last).collect();
        segments.sort_unstable_by_key(|(file, _)| (file.epoch, file.to, Reverse(file.from), file.number));
        for (file, bytes) in segments {
            let empty = || Written { epoch: file.epoch, segments: vec![], runs: vec![] };
            let written = self.epochs.entry(file.epoch.start).or_insert_with(empty);
            while written.segments.pop_if(|(before, _)| file.covers(before)).is_some() {}
            written.segments.push((file, bytes));
            let mut from = file.from;
            while let Some((before, _)) = written.runs.pop_if(|(_, to)| *to >= from) {
                from = from.min(before);
            }
            written.runs.push((from, file.to));
        }
        self.archive = archive;
    }

    /// The cluster that may write here, if that is known.
    pub fn owner(&self) -> Option<ClusterId> {
        Some(self.owner.as_ref()?.as_ref().ok()?.cluster)
    }

    /// Of each backup that names one.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = ClusterId> {
        self.backups.iter().filter_map(|backup| backup.cluster)
    }

    /// Whether there are backups of several clusters, and no owner determines which of them belong here.
    pub(crate) fn is_ambiguous(&self) -> bool {
        self.owner().is_none() && !self.clusters().is_sorted_by(|one, next| one == next)
    }

    /// Excludes from plans the backup whose file caused the error. Returns any other error.
    pub(crate) fn mark_damaged(&mut self, repository: &Repository, error: Error) -> Result<()> {
        let has_file = |id: &&BackupId| {
            error.lost_file().is_some_and(|file| file.starts_with(&repository.store.show(&id.directory())))
        };
        match self.backups.iter().map(|backup| &backup.id).find(has_file) {
            Some(id) if !self.damaged.contains_key(id) => self.damaged.insert(id.clone(), error),
            _ => return Err(error),
        };
        Ok(())
    }

    pub fn archive_bytes(&self) -> u64 {
        self.archive.iter().map(|file| file.bytes).sum()
    }

    pub(crate) fn backup(&self, id: &BackupId) -> Option<&Manifest> {
        self.backups.iter().find(|backup| backup.id == *id)
    }

    /// A backup and its ancestors, the full backup first.
    pub(crate) fn chain(&self, backup: &Manifest) -> Result<Vec<Manifest>> {
        let mut chain = vec![backup.clone()];
        while let Some(Manifest { parent: Some(id), ts, .. }) = chain.last() {
            let parent =
                self.backup(id).filter(|parent| parent.ts <= *ts && chain.len() <= self.backups.len());
            let what = || format!("{} needs it, and it is missing or cannot be read", backup.id);
            chain.push(
                parent.ok_or_else(|| Error::Damaged { file: id.manifest_file(), what: what() })?.clone(),
            );
        }
        chain.reverse();
        match chain.iter().find_map(|backup| self.damaged.get(&backup.id)) {
            None => Ok(chain),
            Some(Error::Damaged { file, what }) => {
                Err(Error::Damaged { file: file.clone(), what: what.clone() })
            }
            Some(lost) => Err(Error::Missing { file: lost.lost_file().unwrap_or_default().to_owned() }),
        }
    }
}

impl Written {
    pub(crate) fn end(&self) -> Ts {
        self.runs.last().map_or(self.epoch.from, |(_, to)| *to)
    }
}

pub(crate) fn manifest(repository: &Repository, name: &str, body: &[u8]) -> Result<Manifest> {
    let read: Manifest = serde_json::from_slice(body).map_err(|error| repository.damaged(name, error))?;
    let is_sound = read.id.manifest_file() == name && !read.parts.is_empty();
    if is_sound { Ok(read) } else { Err(repository.damaged(name, "it is not of this backup")) }
}
