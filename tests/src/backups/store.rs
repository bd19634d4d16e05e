//! Where backups go: a directory, or an S3 server that can be killed.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use launcher::Server;
use launcher::s3::Minio;

/// How long a killed S3 server stays away: more than one archive interval.
const OUTAGE: Duration = Duration::from_millis(1500);

/// A store that is ready for backups.
#[derive(Debug)]
pub enum Store {
    Directory(PathBuf),
    S3(S3),
}

/// A running S3 server.
#[derive(Debug)]
pub struct S3 {
    minio: Minio,
    server: Server,
}

impl Store {
    /// A directory below `dir`.
    pub fn directory(dir: &Path) -> Result<Store, String> {
        let directory = std::path::absolute(dir.join("store"));
        directory.map(Store::Directory).map_err(|error| format!("{}: {error}", dir.display()))
    }

    /// Starts `program`, which is MinIO, with its objects below `dir`.
    pub fn s3(program: &Path, dir: &Path) -> Result<Store, String> {
        let minio = Minio::new(program, &dir.join("s3"))?;
        let server = minio.start()?;
        Ok(Store::S3(S3 { minio, server }))
    }

    /// The location with this name.
    pub(super) fn location(&self, name: &str) -> String {
        match self {
            Store::Directory(directory) => directory.join(name).display().to_string(),
            Store::S3(s3) => s3.minio.location(name),
        }
    }

    /// What servers and commands need in their environment.
    pub fn environment(&self) -> Vec<(String, String)> {
        match self {
            Store::Directory(_) => Vec::new(),
            Store::S3(s3) => s3.minio.environment(),
        }
    }

    /// The store's process, if it has one.
    pub(super) fn process(&mut self) -> Option<&mut S3> {
        match self {
            Store::Directory(_) => None,
            Store::S3(s3) => Some(s3),
        }
    }
}

impl S3 {
    /// kill -9, a pause, and a new start.
    pub(super) fn outage(&mut self) -> Result<(), String> {
        self.server.kill();
        std::thread::sleep(OUTAGE);
        self.server = self.minio.start()?;
        Ok(())
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Store::Directory(_) => "directory",
            Store::S3(_) => "s3",
        })
    }
}
