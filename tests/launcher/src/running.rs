//! One node of PhantomDB that is running: its metrics, its size on disk, and its next start.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::http::Metrics;
use crate::phantomdb::Phantomdb;
use crate::wire::Target;
use crate::{LaunchError, Server};

/// How long a start or a clean shutdown may take.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A node and its current process. Its ports change with every start.
pub struct Running {
    node: Phantomdb,
    server: Server,
    http: u16,
}

impl Running {
    /// Starts the node and waits until it responds.
    pub fn start(node: Phantomdb) -> Result<Running, LaunchError> {
        let (mut server, http) = node.start_with_http()?;
        server.wait_ready(TIMEOUT)?;
        Ok(Running { node, server, http })
    }

    /// Shuts it down cleanly.
    pub fn stop(&mut self) -> Result<(), LaunchError> {
        match self.server.stop(TIMEOUT)? {
            status if status.success() => Ok(()),
            status => Err(LaunchError::Failed(format!("phantomdb ended with {status}"))),
        }
    }

    /// kill -9.
    pub fn kill(&mut self) {
        self.server.kill();
    }

    /// Restarts the node after `stop` or `kill`.
    pub fn restart(&mut self) -> Result<(), LaunchError> {
        *self = Running::start(self.node.clone())?;
        Ok(())
    }

    pub fn pid(&self) -> u32 {
        self.server.pid()
    }

    pub fn target(&self) -> &Target {
        &self.server.target
    }

    pub fn data_dir(&self) -> &Path {
        &self.node.data_dir
    }

    pub fn metrics(&self) -> Result<Metrics, LaunchError> {
        Metrics::read((Ipv4Addr::LOCALHOST, self.http).into())
    }
}

/// All files below a directory, with their lengths. Files that a running server removes meanwhile are left out.
pub fn files_below(directory: &Path) -> Vec<(PathBuf, u64)> {
    let files = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => files_below(&entry.path()),
        Ok(found) => vec![(entry.path(), found.len())],
        Err(_) => vec![],
    };
    fs::read_dir(directory).into_iter().flatten().flatten().flat_map(files).collect()
}

/// The lengths of all files below a directory.
pub fn size_of_directory(directory: &Path) -> u64 {
    files_below(directory).iter().map(|(_, length)| length).sum()
}
