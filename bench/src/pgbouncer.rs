//! PgBouncer in front of a PostgreSQL, with transaction pooling.

use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use launcher::wire::Target;
use launcher::{Server, free_port, postgres};

/// The connections on both sides of PgBouncer.
#[derive(Clone, Copy, Debug)]
pub struct Pool {
    /// To PostgreSQL.
    pub size: u32,
    /// From clients.
    pub max_clients: u32,
}

/// Starts `program` on a free port of loopback. Its files go into `dir`, which other users must be able to read.
pub fn start(program: &Path, dir: &Path, server: &Target, pool: Pool) -> Result<Server, Box<dyn Error>> {
    let (port, config) = (free_port()?, dir.join("pgbouncer.ini"));
    let lines = [
        "[databases]".to_owned(),
        format!("{} = host={} port={} user={}", server.database, server.host, server.port, server.user),
        "[pgbouncer]".to_owned(),
        format!("listen_addr = 127.0.0.1\nlisten_port = {port}\nlisten_backlog = 4096\nunix_socket_dir ="),
        "auth_type = any\npool_mode = transaction\nlog_connections = 0\nlog_disconnections = 0".to_owned(),
        format!("default_pool_size = {}\nmax_client_conn = {}\n", pool.size, pool.max_clients),
    ];
    std::fs::write(&config, lines.join("\n"))?;
    let mut command = Command::new(program);
    command.arg("--quiet").arg(&config).stdin(Stdio::null());
    postgres::run_unprivileged(&mut command);
    let mut pooler = Server::spawn("pgbouncer", command, Target { port, ..server.clone() })?;
    pooler.wait_ready(Duration::from_secs(30))?;
    Ok(pooler)
}
