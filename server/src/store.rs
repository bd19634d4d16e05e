//! The metadata of a data directory, read before anything in it is opened.
//!
//! | File | Content |
//! |---|---|
//! | `STORE` | `phantomdb-store <format>`: 1 or 2. Written when the first start is done |
//! | `FEATURES` | for each feature that a reader must know, of its catalog or `cluster`, a line: its name, a blank, the version of PhantomDB that named it |
//! | `INITIALIZED` | nothing: this cluster node has held a catalog. Its `STORE` does not say so, since it is written when the node joins |
//! | `RESTORING` | nothing: a restore has begun and not ended |
//!
//! Builds that read format 1 alone do not look at `FEATURES`, and cannot read the versions that rows leave when their key
//! changes. So a directory becomes format 2 when it is opened; nothing else in it has to change for that.
//!
//! Each file is replaced as a whole, before the record that needs it. A crash in between leaves a directory that requires more
//! than it needs.

use cluster::placement::PARTIAL_REPLICAS;
use cluster::rotation::CREDENTIAL_ROTATION;
use parking_lot::Mutex;
use sql::catalog::{FEATURES, Feature, Requirements};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use storage::vfs::{KEYS, RealVfs, Vfs, read_file, replace_file};

const WORD: &str = "phantomdb-store";
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The directory belongs to a cluster node. A build that does not know that would take it for the whole database.
pub(crate) const CLUSTER: &str = "cluster";
/// Nodes other than the meta leader may run sessions and lead ranges. Like `CLUSTER`, it says nothing about the rows.
pub(crate) const RANGE_LEADERS: &str = "range-leaders";
/// Gateways coordinate commits, and their records and intents name their epochs.
pub(crate) const DIRECT_COMMITS: &str = "direct-commits";
/// The spill area of a large transaction lies in the ranges of its rows. Gateways know no other.
pub(crate) const RANGE_SPILLS: &str = "range-spills";
/// The meta group stores the epochs of gateways. A meta leader that ignored them would give their locks away.
pub(crate) const STORED_EPOCHS: &str = "stored-epochs";
/// What a cluster needs before it spreads, the newest first.
pub(crate) const GATEWAY_FEATURES: [&str; 3] = [STORED_EPOCHS, RANGE_SPILLS, DIRECT_COMMITS];
/// The rows of the tables may still be in a backup. A node that did not know that would serve them as empty.
pub(crate) const PENDING_RESTORE: &str = "pending-restore";
/// The files are encrypted. This concerns neither other nodes nor backups.
pub(crate) const ENCRYPTION: &str = "encryption";
pub(crate) const RESTORING: &str = "RESTORING";
const INITIALIZED: &str = "INITIALIZED";

/// The features that this build can read.
pub(crate) fn known() -> impl Iterator<Item = &'static str> {
    FEATURES.iter().map(|feature| feature.name).chain([
        CLUSTER,
        RANGE_LEADERS,
        DIRECT_COMMITS,
        RANGE_SPILLS,
        STORED_EPOCHS,
        PENDING_RESTORE,
        PARTIAL_REPLICAS,
        CREDENTIAL_ROTATION,
    ])
}

/// Whether a node that knows these features has this build's transaction protocol.
pub(crate) fn knows_gateways(known: &[String]) -> bool {
    GATEWAY_FEATURES.iter().all(|feature| known.iter().any(|name| name == feature))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Format {
    One = 1,
    Two = 2,
}

/// A data directory that this build may open.
#[derive(Debug)]
pub(crate) struct Store {
    dir: PathBuf,
    state: Mutex<StoreState>,
}

#[derive(Debug)]
struct StoreState {
    /// There is no `STORE` yet.
    is_new: bool,
    has_initialized_file: bool,
    /// By name: the version that named it.
    features: BTreeMap<String, String>,
}

impl Store {
    /// Returns the names and the metadata of the Raft log's files.
    pub(crate) fn log_files(&self) -> std::io::Result<Vec<(String, std::fs::Metadata)>> {
        let mut files = vec![];
        for entry in std::fs::read_dir(self.dir.join(crate::node::LOG))? {
            let entry = entry?;
            match entry.metadata() {
                // Compaction has just deleted the segment.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                metadata => files.push((entry.file_name().to_string_lossy().into_owned(), metadata?)),
            }
        }
        Ok(files)
    }

    pub(crate) fn disk_space(&self) -> Option<storage::vfs::DiskSpace> {
        storage::vfs::DiskSpace::at(&self.dir).ok()
    }

    /// Rejects what a newer version wrote, and what is no data directory.
    pub(crate) fn open(dir: &Path) -> Result<Store, String> {
        if read(&dir.join(RESTORING))?.is_some() {
            return Err(format!("the restore into {} has not ended: run it again", dir.display()));
        }
        let format = match read(&dir.join("STORE"))? {
            None => None,
            Some(text) => Some(format_of(dir, &text)?),
        };
        let mut features = BTreeMap::new();
        for line in read(&dir.join("FEATURES"))?.unwrap_or_default().lines() {
            let (name, version) = line.split_once(' ').unwrap_or((line, "of another version"));
            if name != ENCRYPTION && !known().any(|known| known == name) {
                return Err(format!(
                    "{} was written by a newer version: it has {name}, written by PhantomDB {version}, which this \
                     PhantomDB {VERSION} does not know",
                    dir.display()
                ));
            }
            features.insert(name.to_owned(), version.to_owned());
        }
        let has_initialized_file = read(&dir.join(INITIALIZED))?.is_some();
        let state = StoreState { is_new: format.is_none(), has_initialized_file, features };
        let store = Store { dir: dir.to_owned(), state: Mutex::new(state) };
        if format == Some(Format::One) {
            write_format(dir).map_err(|error| error.to_string())?;
        }
        Ok(store)
    }

    /// A restore has made the directory whole. Its first start names the features of its catalog, but cannot see the `others`.
    pub(crate) fn restored<'n>(dir: &Path, others: impl Iterator<Item = &'n str>) -> storage::Result<()> {
        let names = others.chain(RealVfs.exists(&dir.join(KEYS))?.then_some(ENCRYPTION));
        let lines: String = names.map(|name| format!("{name} {VERSION}\n")).collect();
        if !lines.is_empty() {
            replace_file(&RealVfs, &dir.join("FEATURES"), lines.as_bytes())?;
        }
        write_format(dir)?;
        RealVfs.remove(&dir.join(RESTORING))?;
        RealVfs.sync_dir(dir)
    }

    #[cfg(test)]
    fn is_new(&self) -> bool {
        self.state.lock().is_new
    }

    /// Whether the directory has ever held a catalog. It then never gets a new one.
    pub(crate) fn is_initialized(&self) -> bool {
        let state = self.state.lock();
        state.has_initialized_file || !state.is_new && !state.features.contains_key(CLUSTER)
    }

    /// The directory holds a catalog, from its first start or from another node.
    pub(crate) fn complete(&self) -> storage::Result<()> {
        self.write_first_format()?;
        if self.is_initialized() { Ok(()) } else { self.write_initialized_file() }
    }

    fn write_initialized_file(&self) -> storage::Result<()> {
        let mut state = self.state.lock();
        if !state.has_initialized_file {
            match replace_file(&RealVfs, &self.dir.join(INITIALIZED), &[]) {
                // A node must start on a full disk. Its next start or lease writes the file.
                Err(error @ storage::Error::DiskFull { .. }) => {
                    tracing::warn!(%error, "{INITIALIZED} is not written")
                }
                written => state.has_initialized_file = written.map(|()| true)?,
            }
        }
        Ok(())
    }

    /// Why a node does not start on an initialized directory that lacks `what`.
    pub(crate) fn has_lost(&self, what: &str) -> String {
        format!(
            "{} has held a database, but its {what} is missing. No new one was created: keep the directory, and \
             replace this node or restore a backup",
            self.dir.display()
        )
    }

    fn write_first_format(&self) -> storage::Result<()> {
        let mut state = self.state.lock();
        if state.is_new {
            write_format(&self.dir)?;
            state.is_new = false;
        }
        Ok(())
    }

    /// The directory now belongs to a cluster node, which may receive its data without a first start.
    pub(crate) fn joins(&self) -> storage::Result<()> {
        if self.is_initialized() {
            self.write_initialized_file()?;
        }
        self.name(CLUSTER).and_then(|()| self.write_first_format())
    }

    /// Whether `FEATURES` says so. It needs no lock.
    pub(crate) fn is_encrypted(dir: &Path) -> Result<bool, String> {
        let features = read(&dir.join("FEATURES"))?.unwrap_or_default();
        Ok(features.lines().any(|line| line.split(' ').next() == Some(ENCRYPTION)))
    }

    /// The features that a reader of this node's data must know.
    pub(crate) fn features(&self) -> Vec<String> {
        self.state.lock().features.keys().filter(|name| *name != ENCRYPTION).cloned().collect()
    }

    pub(crate) fn name(&self, feature: &str) -> storage::Result<()> {
        let mut state = self.state.lock();
        if state.features.contains_key(feature) {
            return Ok(());
        }
        let mut features = state.features.clone();
        features.insert(feature.to_owned(), VERSION.to_owned());
        let lines: String = features.iter().map(|(name, version)| format!("{name} {version}\n")).collect();
        replace_file(&RealVfs, &self.dir.join("FEATURES"), lines.as_bytes())?;
        state.features = features;
        Ok(())
    }
}

impl Requirements for Store {
    fn require(&self, feature: &'static Feature) -> storage::Result<()> {
        self.name(feature.name)
    }
}

fn write_format(dir: &Path) -> storage::Result<()> {
    let text = format!("{WORD} {}\n", Format::Two as u32);
    replace_file(&RealVfs, &dir.join("STORE"), text.as_bytes())
}

/// `None`: there is no such file.
fn read(file: &Path) -> Result<Option<String>, String> {
    let failed = |error: storage::Error| format!("cannot read {}: {error}", file.display());
    if !RealVfs.exists(file).map_err(failed)? {
        return Ok(None);
    }
    let bytes = read_file(&RealVfs, file).map_err(failed)?;
    String::from_utf8(bytes).map(Some).map_err(|_| format!("{} is not a text", file.display()))
}

fn format_of(dir: &Path, text: &str) -> Result<Format, String> {
    let number = text.trim().strip_prefix(WORD).and_then(|rest| rest.trim().parse::<u32>().ok());
    match number {
        Some(1) => Ok(Format::One),
        Some(2) => Ok(Format::Two),
        Some(newer) if newer > Format::Two as u32 => Err(format!(
            "{} was written by a newer version (format {newer}, this binary knows {})",
            dir.display(),
            Format::Two as u32
        )),
        _ => Err(format!("{} is not a PhantomDB store file", dir.join("STORE").display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const LATER: Feature = Feature { name: "later", is_in: |_, _| false };

    #[test]
    fn a_newer_format_and_other_files_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        assert!(store.is_new());
        store.complete().unwrap();
        assert!(!Store::open(dir.path()).unwrap().is_new());
        fs::write(dir.path().join("STORE"), "phantomdb-store 3\n").unwrap();
        let rejected = Store::open(dir.path()).unwrap_err();
        assert!(rejected.ends_with("a newer version (format 3, this binary knows 2)"), "{rejected}");
        fs::write(dir.path().join("STORE"), "\0\0").unwrap();
        assert!(Store::open(dir.path()).is_err());
    }

    #[test]
    fn joining_neither_initializes_a_directory_nor_undoes_that() {
        for has_run_alone in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let open = || Store::open(dir.path()).unwrap();
            if has_run_alone {
                open().complete().unwrap();
            }
            open().joins().unwrap();
            assert_eq!(open().is_initialized(), has_run_alone);
            open().complete().unwrap();
            assert!(open().is_initialized());
        }
    }

    #[test]
    fn a_feature_is_named_once() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        let store = Store::open(dir.path()).unwrap();
        store.complete().unwrap();
        store.require(&FEATURES[0]).unwrap();
        let first = format!("{} {VERSION}\n", FEATURES[0].name);
        assert_eq!((file("STORE"), file("FEATURES")), ("phantomdb-store 2\n".into(), first.clone()));
        // The version that first recorded the feature is preserved.
        fs::write(dir.path().join("FEATURES"), first.replace(VERSION, "0.0.1")).unwrap();
        let store = Store::open(dir.path()).unwrap();
        store.require(&FEATURES[0]).unwrap();
        assert_eq!(file("FEATURES"), first.replace(VERSION, "0.0.1"));
        store.require(&LATER).unwrap();
        let rejected = Store::open(dir.path()).unwrap_err();
        let expected = format!("later, written by PhantomDB {VERSION}, which this PhantomDB {VERSION}");
        assert!(rejected.contains(&expected), "{rejected}");
    }
}
