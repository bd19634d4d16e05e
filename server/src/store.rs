//! The metadata of a data directory, read before anything in it is opened.
//!
//! | File | Content |
//! |---|---|
//! | `STORE` | `phantomdb-store <format>` (`cluster::format`). It is written when the first start is done |
//! | `FEATURES` | a line for each state of the directory, such as `cluster`: its name, a blank, and the version that wrote it |
//! | `INITIALIZED` | nothing: this cluster node has held a catalog. Its `STORE` does not say so, since it is written when the node joins |
//! | `RESTORING` | nothing: a restore has begun and not ended |
//!
//! The releases before format 3 also list names of features in `FEATURES`, and refuse one that they do not know. Several of them write
//! 2 into `STORE`, so during a rolling upgrade such a name keeps out all but the previous one.
//!
//! Each file is replaced as a whole.

use cluster::Format;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use storage::vfs::{KEYS, RealVfs, Vfs, read_file, replace_file};

const WORD: &str = "phantomdb-store";
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The directory belongs to a cluster node, and so may not hold the whole database.
const CLUSTER: &str = "cluster";
/// The rows of the tables may still be in a backup.
const PENDING_RESTORE: &str = "pending-restore";
/// The files are encrypted. This concerns neither other nodes nor backups.
pub(crate) const ENCRYPTION: &str = "encryption";
pub(crate) const RESTORING: &str = "RESTORING";
const INITIALIZED: &str = "INITIALIZED";
/// Format 1 has no `FEATURES`, and its builds cannot read the versions that rows leave when their key changes.
const LOWEST_WRITTEN: Format = Format(2);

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
    /// The number in `STORE`, or the one that it will get.
    format: Format,
    /// The lines of `FEATURES`: each name with the version that wrote it.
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
            features.insert(name.to_owned(), version.to_owned());
        }
        let has_initialized_file = read(&dir.join(INITIALIZED))?.is_some();
        if format.is_some_and(|format| format < LOWEST_WRITTEN) {
            write_format(dir, LOWEST_WRITTEN).map_err(|error| error.to_string())?;
        }
        let (is_new, format) = (format.is_none(), format.map_or(LOWEST_WRITTEN, |it| it.max(LOWEST_WRITTEN)));
        let state = StoreState { is_new, has_initialized_file, format, features };
        Ok(Store { dir: dir.to_owned(), state: Mutex::new(state) })
    }

    /// From now on, no release below this format opens the directory.
    pub(crate) fn raise(&self, format: Format) -> storage::Result<()> {
        if format == LOWEST_WRITTEN {
            return self.name(&format.name());
        }
        let mut state = self.state.lock();
        if format > state.format && !state.is_new {
            write_format(&self.dir, format)?;
        }
        state.format = format.max(state.format);
        Ok(())
    }

    /// A restore has made the directory whole, except for the rows that `is_pending` leaves to the cluster.
    pub(crate) fn restored(dir: &Path, is_pending: bool) -> storage::Result<()> {
        let states = [(PENDING_RESTORE, is_pending), (ENCRYPTION, RealVfs.exists(&dir.join(KEYS))?)];
        let lines: String =
            states.iter().filter(|it| it.1).map(|(name, _)| format!("{name} {VERSION}\n")).collect();
        if !lines.is_empty() {
            replace_file(&RealVfs, &dir.join("FEATURES"), lines.as_bytes())?;
        }
        write_format(dir, Format::CURRENT)?;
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
            write_format(&self.dir, state.format)?;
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

    /// Adds a line to `FEATURES`.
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

fn write_format(dir: &Path, format: Format) -> storage::Result<()> {
    let text = format!("{WORD} {}\n", format.0);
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
        Some(newer) if newer > Format::CURRENT.0 => Err(format!(
            "{} was written by a newer version (format {newer}, this binary knows {})",
            dir.display(),
            Format::CURRENT.0
        )),
        Some(number @ 1..) => Ok(Format(number)),
        _ => Err(format!("{} is not a PhantomDB store file", dir.join("STORE").display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_newer_format_and_other_files_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        assert!(store.is_new());
        store.complete().unwrap();
        assert!(!Store::open(dir.path()).unwrap().is_new());
        fs::write(dir.path().join("STORE"), "phantomdb-store 4\n").unwrap();
        let rejected = Store::open(dir.path()).unwrap_err();
        assert!(rejected.ends_with("a newer version (format 4, this binary knows 3)"), "{rejected}");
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
    fn the_format_only_rises() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        fs::write(dir.path().join("STORE"), "phantomdb-store 1\n").unwrap();
        fs::write(dir.path().join("FEATURES"), "cluster 0.1.0\n").unwrap();
        let raise = |format| Store::open(dir.path()).unwrap().raise(format).unwrap();
        raise(Format::PREVIOUS);
        assert_eq!(file("STORE"), "phantomdb-store 2\n");
        assert_eq!(file("FEATURES"), format!("cluster 0.1.0\n{} {VERSION}\n", Format::PREVIOUS.name()));
        [Format::CURRENT, Format::PREVIOUS, Format::OLDER].into_iter().for_each(raise);
        assert_eq!(file("STORE"), "phantomdb-store 3\n");
    }
}
