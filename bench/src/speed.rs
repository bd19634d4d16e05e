//! What a cluster costs, in pgbench's transactions a second, always as two sides alternately.
//!
//! - [`pairs`] compares one node with an earlier build, three nodes with PostgreSQL and its standbys, and a follower's
//!   address with the leader's.
//! - [`analytics`] compares the leader with and without TPC-H on its followers; [`cores`] keeps them apart for that.
//! - [`Sizes`] is what all of them share. `src/commands/cluster_speed.rs` is the command.

pub mod analytics;
pub mod cores;
pub mod pairs;

use std::path::PathBuf;

use launcher::wire::Target;

use crate::pgbench::{self, Cell, Protocol, Script};

/// How much is measured.
#[derive(Debug, Clone)]
pub struct Sizes {
    /// PostgreSQL 15's programs, pgbench among them.
    pub programs: PathBuf,
    /// pgbench's scale.
    pub scale: u32,
    pub clients: Vec<u32>,
    /// Of each run.
    pub seconds: u32,
    /// Of each cell on each side.
    pub runs: u32,
    /// Seconds of reading after the load.
    pub warm_up: u32,
}

impl Sizes {
    fn pgbench(&self) -> PathBuf {
        self.programs.join("pgbench")
    }

    fn cells(&self, script: Script) -> impl Iterator<Item = Cell> {
        self.clients.iter().map(move |clients| Cell {
            script,
            protocol: Protocol::Prepared,
            clients: *clients,
        })
    }

    /// Fills pgbench's tables, and reads until the caches are full and what the load left is done.
    pub fn load(&self, target: &Target) -> Result<(), String> {
        pgbench::initialize(&self.pgbench(), target, self.scale, "dtgpf")?;
        let reading = Cell { script: Script::SelectOnly, protocol: Protocol::Prepared, clients: 8 };
        pgbench::run(&self.pgbench(), target, reading, self.warm_up.max(1)).map(drop)
    }
}
