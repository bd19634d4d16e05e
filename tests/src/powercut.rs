//! Power cuts of a real process: [`Harness`] builds the shim, sets the environment, and after kill -9 takes unsynced
//! changes back. The model is in the header of `powercut/shim.c`, the choice of what is lost in [`restore`].

pub mod journal;
pub mod restore;

use std::fs;
use std::path::{Path, PathBuf};

pub use restore::{Loss, restore};

const SHIM: &str = include_str!("../powercut/shim.c");

/// Whether fsync and fdatasync do what they should.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syncs {
    /// They do.
    Honest,
    /// They return success and make nothing durable: what a test must notice.
    Lying,
}

/// One directory under the shim.
#[derive(Debug)]
pub struct Harness {
    library: PathBuf,
    /// The directory whose changes are noted.
    pub directory: PathBuf,
    journal: PathBuf,
    trash: PathBuf,
}

impl Harness {
    /// Compiles the shim in `dir` and prepares `dir/DIRECTORY`. The path is resolved: the shim compares paths.
    pub fn new(dir: &Path, directory: &str) -> Result<Harness, String> {
        let dir = dir.canonicalize().map_err(|error| format!("{}: {error}", dir.display()))?;
        let library = crate::shim::compile(&dir, "shim", SHIM)?;
        let harness = Harness {
            library,
            directory: dir.join(directory),
            journal: dir.join("journal"),
            trash: dir.join("trash"),
        };
        for path in [&harness.directory, &harness.trash] {
            fs::create_dir_all(path).map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(harness)
    }

    /// What a process needs to run under the shim.
    pub fn environment(&self, syncs: Syncs, sync_us: u32) -> Vec<(String, String)> {
        let path = |path: &Path| path.to_string_lossy().into_owned();
        vec![
            ("LD_PRELOAD".into(), path(&self.library)),
            ("POWERCUT_DIR".into(), path(&self.directory)),
            ("POWERCUT_JOURNAL".into(), path(&self.journal)),
            ("POWERCUT_TRASH".into(), path(&self.trash)),
            ("POWERCUT_IGNORE_SYNC".into(), if syncs == Syncs::Lying { "1" } else { "0" }.into()),
            ("POWERCUT_SYNC_US".into(), sync_us.to_string()),
        ]
    }

    /// More environment, by which `cut_at_step` controls the thread of this name.
    pub fn stepping(&self, thread: &str) -> [(String, String); 2] {
        let file = self.journal.with_extension("step").to_string_lossy().into_owned();
        [("POWERCUT_THREAD".into(), thread.into()), ("POWERCUT_STEP".into(), file)]
    }

    /// Has the process killed before that thread's sync of this number, from 1. With `None` its first sync waits for a number.
    pub fn cut_at_step(&self, step: Option<usize>) -> std::io::Result<()> {
        fs::File::create(self.journal.with_extension("step"))?.set_len(step.unwrap_or(0) as u64)
    }

    /// The power cut itself, after the process was killed: returns what was lost and clears the journal.
    pub fn cut(&self, rng: &mut impl rand::RngExt) -> Result<Loss, String> {
        let records = journal::read(&self.journal)?;
        let loss = restore(&records, &[&self.directory, &self.trash], rng)?;
        for path in [&self.journal, &self.trash] {
            let gone = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            gone.map_err(|error| format!("{}: {error}", path.display()))?;
        }
        fs::create_dir_all(&self.trash).map_err(|error| error.to_string())?;
        Ok(loss)
    }
}
