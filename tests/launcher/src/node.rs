//! A server that is started many times on the same data: PhantomDB, or PostgreSQL 15 to validate a harness itself.

use std::path::Path;
use std::time::Duration;

use crate::phantomdb::Phantomdb;
use crate::postgres::{Postgres, open_to_others};
use crate::{LaunchError, Server};

/// How long a start may take, from the process to the first response.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// Backends of a killed postmaster end their statement first and keep the next one from starting.
const POSTGRES_ATTEMPTS: u32 = 60;
const POSTGRES_PAUSE: Duration = Duration::from_millis(500);

/// What is started.
pub enum Node {
    Phantomdb(Phantomdb),
    Postgres(Postgres),
}

impl Node {
    /// PhantomDB if there is a binary, with its data below `dir`.
    pub fn new(binary: Option<&Path>, dir: &Path) -> Result<Node, LaunchError> {
        let data = dir.join("data");
        if let Some(binary) = binary {
            return Ok(Node::Phantomdb(Phantomdb::new(binary, &data)));
        }
        open_to_others(dir)?;
        let missing = "give --binary, or install PostgreSQL 15 to validate the harness on it";
        let programs = Postgres::find().ok_or_else(|| LaunchError::Failed(missing.into()))?;
        let mut postgres = Postgres::new(&programs, &data);
        postgres.settings = vec!["max_prepared_transactions=100".into()];
        postgres.init()?;
        Ok(Node::Postgres(postgres))
    }

    /// Starts it and waits until it responds.
    pub fn start(&self) -> Result<Server, LaunchError> {
        match self {
            Node::Phantomdb(node) => ready(node.start()?),
            Node::Postgres(postgres) => {
                for _ in 1..POSTGRES_ATTEMPTS {
                    match ready(postgres.start()?) {
                        Err(LaunchError::Ended(..)) => std::thread::sleep(POSTGRES_PAUSE),
                        other => return other,
                    }
                }
                ready(postgres.start()?)
            }
        }
    }
}

fn ready(mut server: Server) -> Result<Server, LaunchError> {
    server.wait_ready(READY_TIMEOUT)?;
    Ok(server)
}
